#!/usr/bin/python3
"""FAULT on real nodes: what is told to go wrong does, everybody can see it, it ends by itself, and
what clients were answered is true all the same.

The plan itself: tests/unit/chaos.  Bytes on connections and disks: tests/unit/io/io_chaos_test.c.
"""
import re

import e2e_path  # noqa: F401
import cluster
import harness
from cluster import await_true

# Small files, so that a full disk is felt after a few writes.
OPTIONS = ["--chaos", "yes", "--aof-segment-size", "65536", "--request-timeout", "2000"]


def members(node):
    """NODES as this node sees it, by id."""
    return {m["id"]: m for m in node.json({"type": "CLUSTER", "command": "NODES"})["data"]}


def info(node, section):
    lines = node.command("INFO", section).splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


class Faults(harness.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = cluster.Quick(3, *OPTIONS, is_steady=True)
        cls.nodes.__enter__()

    @classmethod
    def tearDownClass(cls):
        cls.nodes.__exit__()

    def setUp(self):
        for node in self.nodes:
            await_true("the links are back", lambda node=node: node.command(
                "FAULT", "LIST", "ON", "ALL")[1::2] == [[], [], []])

    def tearDown(self):
        for node in self.nodes:
            self.assertIsInstance(node.command("FAULT", "CLEAR"), int)

    def fault(self, node, *words):
        self.assertEqual(node.command("FAULT", *words), "OK", words)

    def test_commands(self):
        node = self.nodes[0]
        self.fault(node, "DELAY", 20, 10, "FOR", "1h", "ON", "n2")
        self.fault(node, "PARTITION", "n3", "IN", "ON", "n2", "FOR", "90s")
        self.fault(node, "DROP", 3, "ON", "n2")
        listed = node.json({"type": "CLIENT", "args": ["FAULT", "LIST", "ON", "n2"]})["data"]
        self.assertEqual([(one["fault"], one["value"]) for one in listed],
                         [("delay", "20 to 30 ms"), ("partition", "n3 in"), ("drop", "3 %")])
        self.assertTrue(listed[0]["seconds_left"] > 3500 and listed[2]["seconds_left"] <= 60)
        everywhere = node.json({"type": "CLIENT", "args": ["FAULT", "LIST", "ON", "ALL"]})["data"]
        self.assertEqual({name: len(faults) for name, faults in everywhere.items()},
                         {"n1": 0, "n2": 3, "n3": 0})
        for words in (["DELAY"], ["DELAY", "x"], ["DELAY", "-1"], ["DELAY", 5, 6, 7],
                      ["DROP", 101], ["DROP", 5, "FOR", "soon"], ["DROP", 5, "FOR", "25h"],
                      ["DISK", "SLOW"], ["DISK", "DELAY"], ["PARTITION", "n9"],
                      ["PARTITION", "n3", "UP"], ["CLOCK", "noon"], ["LIST", "ON", "n9"]):
            self.assertIsInstance(node.command("FAULT", *words), cluster.Error, words)
        self.assertEqual(node.command("FAULT", "LIST"), [])

    def test_everybody_sees_it_until_it_ends(self):
        first, second, _ = self.nodes
        await_true("earlier ones are forgotten", lambda: not members(first)["n2"]["faults"])
        self.fault(second, "DELAY", 2, "FOR", "1h")
        self.assertEqual(info(second, "server")["faults"], "delay 2 ms")
        await_true("others name it", lambda: members(first)["n2"]["faults"])
        self.assertFalse(members(first)["n1"]["faults"])
        self.fault(second, "DELAY", 2, "FOR", "1s")     # takes its place
        await_true("it ends", lambda: not members(first)["n2"]["faults"])
        self.assertEqual(info(second, "server")["faults"], "")
        self.assertIn('event=faults on_purpose="delay 2 ms"', second.log())
        await_true("it is logged", lambda: "event=no_faults" in second.log())

    def test_clients_are_told_the_truth(self):
        first, second, third = self.nodes
        load = cluster.Load(self.nodes, seconds=7, clients=6, keys=8)
        load.start()
        self.fault(first, "DELAY", 5, 10, "ON", "n1")
        self.fault(first, "DROP", 2, "ON", "n2")
        await_true("n2 goes on", lambda: first.command("SET", "x", 1) == "OK")
        for node in first, second:
            self.fault(node, "PARTITION", "n3", "FOR", "5m")
        await_true("n3 is gone", lambda: members(first)["n3"]["state"] == "DEAD")
        await_true("others lead", lambda: first.command("SET", "x", 2) == "OK")

        def is_refused():
            """What it passes on before it knows that nobody hears it is in doubt."""
            answer = third.command("SET", "x", 3)
            self.assertRegex(answer, "^(NOQUORUM|UNKNOWN) ")
            return answer.startswith("NOQUORUM")
        await_true("n3 knows that it is alone", is_refused)
        self.assertEqual([node.command("FAULT", "HEAL", "n3") for node in self.nodes], [1, 1, 0])
        await_true("n3 is back", lambda: third.command("SET", "x", 4) == "OK")
        load.join()
        load.check(self)

    def test_a_stalled_disk_gives_up_leadership(self):
        first, second, _ = self.nodes
        self.nodes.hand_to(second)
        self.fault(second, "DISK", "DELAY", 60000)
        await_true("others lead", lambda: first.command("SET", "x", 1) == "OK" and
                   members(first)["n2"]["partitions_led"] == 0)
        await_true("it says why", lambda: members(first)["n2"]["disk"] == "STALLED")
        self.assertEqual(info(second, "persistence")["disk_stalled"], "1")
        self.assertIn("event=disk_stalled", second.log())
        await_true("it passes writes on", lambda: second.command("SET", "x", 2) == "OK")
        self.assertEqual(second.command("FAULT", "CLEAR"), 1)

    def test_a_full_disk_gives_up_leadership(self):
        first, _, third = self.nodes
        self.nodes.hand_to(third)
        self.fault(third, "DISK", "FULL")

        def is_full():
            for i in range(50):
                first.command("SET", f"fill:{i}", "x" * 2000)
            return members(first)["n3"]["disk"] == "FULL"
        await_true("it is full", is_full)
        await_true("others lead", lambda: members(first)["n3"]["partitions_led"] == 0)
        self.assertEqual({first.command("SET", f"fill:{i}", "y") for i in range(100)}, {"OK"})
        self.assertEqual(third.command("SET", "x", 2), "OK")
        self.assertEqual(third.command("FAULT", "CLEAR"), 1)
        await_true("it has room", lambda: members(first)["n3"]["disk"] == "OK")
        self.nodes.hand_to(third)

    def test_the_clock_is_wrong(self):
        first, second, _ = self.nodes
        before = int(second.command("TIME")[0])
        self.fault(second, "CLOCK", -3600000)
        machine_us = re.search(r"server_time_usec:(\d+)", second.command("INFO", "server"))[1]
        self.assertLess(int(machine_us) // 1000000, before - 3000)
        self.assertGreaterEqual(int(second.command("TIME")[0]), before)     # It is overruled.
        self.assertEqual(first.command("SET", "short", "x", "EX", 5000), "OK")
        self.assertTrue(1 < first.command("TTL", "short") <= 5000)

    def test_a_bit_flips_in_memory(self):
        first = self.nodes[0]
        self.assertEqual(first.command("SET", "flipped", "as it was"), "OK")
        leader = self.nodes.leader_of("flipped")
        follower = next(node for node in self.nodes if node is not leader)
        await_true("it has it", lambda: follower.command("GET", "flipped", "ANY") == "as it was")
        self.assertEqual(first.command("FAULT", "CORRUPT", "flipped", "ON",
                                       f"n{follower.number}"), "OK")
        self.assertEqual(first.command("GET", "flipped"), "as it was")
        self.assertIsInstance(first.command("FAULT", "CORRUPT", "no such key"), cluster.Error)
        await_true("it is said", lambda: "event=keys_corrupted_on_purpose" in follower.log())
        await_true("it is mended", lambda: "event=replica_mended" in follower.log())

    def test_rate_limits(self):
        first, second, _ = self.nodes
        self.assertEqual(first.command("RATELIMIT", "CONNECTION", 20, "ON", "n2"), "OK")
        with cluster.Connection(second) as hasty:
            replies = [hasty.command("SET", f"hasty:{i}", i) for i in range(500)]
            refused = [i for i, reply in enumerate(replies) if reply != "OK"]
            self.assertTrue(refused)
            self.assertRegex(replies[refused[0]], r"^RATELIMIT more than 20 requests a second on "
                             r"this connection: try again in \d+ ms \(nothing was done\)$")
            self.assertEqual(hasty.command("RATELIMIT", "CONNECTION", 0), "OK")  # is never refused
        self.assertEqual(first.command("EXISTS", *(f"hasty:{i}" for i in refused)), 0)
        self.assertEqual(info(second, "stats")["rate_limited_requests"], str(len(refused)))

    def test_zz_a_broken_disk_ends_the_node(self):
        first, _, third = self.nodes
        self.fault(third, "DISK", "ERROR")
        self.assertEqual(third.process.wait(30), 1)
        self.assertIn("event=log_failed", third.log())
        await_true("others go on", lambda: first.command("SET", "x", "after") == "OK")
        third.start()
        await_true("it is well again", lambda: third.command("GET", "x") == "after")
        await_true("it reaches n1", lambda: third.command("FAULT", "LIST", "ON", "n1") == [])


class StalledDisk(harness.TestCase):
    def test_its_node_passes_writes_on_when_its_log_has_no_room(self):
        with cluster.Quick(3, "--chaos", "yes", "--partitions", "16", "--aof-segment-size",
                           "64kb") as nodes:
            self.assertEqual(nodes[0].command("FAULT", "DISK", "DELAY", 60000, "FOR", "5m"), "OK")
            for number in range(100):
                self.assertEqual(cluster.ask_until_node(nodes[0], "SET", number, "v" * 20000), "OK")
            self.assertEqual(nodes[0].command("FAULT", "CLEAR"), 1)


if __name__ == "__main__":
    harness.main()
