#!/usr/bin/python3
"""Three real nodes are one database: any node takes any command, and killing nodes loses nothing.

Every history is judged: per key it must be linearizable, counters over JSON must be exact.
KILLS=n repeats the kill of the leader n times (default 3).
"""
import itertools
import os
import random
import signal
import time
import unittest

import cluster
import harness
from history import INFINITY, Operation, judge

KILLS = int(os.environ.get("KILLS", "3"))


class Judge(unittest.TestCase):
    """Compares the linearizability checker with a search through all orders of small histories."""

    @staticmethod
    def brute_force(history):
        real = [op for op in history if op.kind != "NOT"]
        for size in range(len(real) + 1):
            for chosen in itertools.permutations(real, size):
                if any(op.end != INFINITY and op not in chosen for op in real):
                    continue
                if any(a.begin > b.end for i, a in enumerate(chosen) for b in chosen[i + 1:]):
                    continue
                state, right = None, True
                for op in chosen:
                    if op.kind == "SET":
                        state = op.value
                    elif op.value != state:
                        right = False
                        break
                if right:
                    return True
        return False

    def test_agrees_with_brute_force(self):
        rng = random.Random(7)
        verdicts = {True: 0, False: 0}
        for _ in range(1500):
            history, values = [], [None]
            for i in range(rng.randint(2, 6)):
                begin = rng.randint(0, 8)
                end = INFINITY if rng.random() < 0.15 else begin + rng.randint(1, 5)
                if rng.random() < 0.5:
                    values.append(f"v{i}")
                    history.append(Operation(begin, end, "SET", f"v{i}"))
                elif end != INFINITY:
                    history.append(Operation(begin, end, "GET", rng.choice(values)))
            expected = self.brute_force(history)
            verdicts[expected] += 1
            self.assertEqual(judge(history) is None, expected, history)
        self.assertGreater(min(verdicts.values()), 100)

    def test_refused_writes_are_never_seen(self):
        self.assertIsNotNone(judge([Operation(0, 1, "NOT", "a"), Operation(2, 3, "GET", "a")]))


class OneDatabase(harness.TestCase):
    """These tests need no faults, and share one cluster."""

    is_sharded = False

    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster.Cluster(3, is_sharded=cls.is_sharded)
        cls.cluster.__enter__()

    @classmethod
    def tearDownClass(cls):
        for node in cls.cluster.nodes:
            if node.process.poll() is None and node.stop() != 0:
                raise RuntimeError(node.log()[-3000:])
        cls.cluster.__exit__()

    def test_any_node_takes_any_command(self):
        for i in range(60):
            node = self.cluster[i % 3]
            self.assertEqual(node.command("SET", f"any:{i}", i), "OK")
        for i in range(60):
            for node in self.cluster.nodes:
                self.assertEqual(node.command("GET", f"any:{i}"), str(i))

    def test_commands_over_many_partitions(self):
        node = self.cluster[0]
        pairs = [str(x) for i in range(40) for x in (f"many:{i}", f"v{i}")]
        self.assertEqual(node.command("MSET", *pairs), "OK")
        keys = [f"many:{i}" for i in range(40)]
        expected = [f"v{i}" for i in range(40)]
        for other in self.cluster.nodes:
            self.assertEqual(other.command("MGET", *keys), expected)
            self.assertEqual(other.command("MGET", "many:1", "none", "many:1"), ["v1", None, "v1"])
            self.assertEqual(other.command("EXISTS", *keys, "none"), 40)
            self.assertEqual(other.command("TOUCH", "many:1", "none", *keys), 41)
        self.assertEqual(self.cluster[1].command("DEL", *keys[:20], "none"), 20)
        self.assertEqual(self.cluster[2].command("UNLINK", *keys), 20)
        self.assertEqual(self.cluster[2].command("EXISTS", *keys), 0)

    def test_pipelines_keep_their_order(self):
        for node in self.cluster.nodes:
            with cluster.Connection(node) as connection:
                for i in range(200):
                    connection.send("SET", f"order:{i % 7}", i)
                    connection.send("GET", f"order:{i % 7}")
                for i in range(200):
                    self.assertEqual(connection.reply(), "OK")
                    self.assertEqual(connection.reply(), str(i))

    def test_replies_of_every_shape_pass_through(self):
        for node in self.cluster.nodes:
            self.assertEqual(node.command("DEL", "shape"), 0)
            self.assertEqual(node.command("APPEND", "shape", "abc"), 3)
            self.assertEqual(node.command("GETRANGE", "shape", 0, 1), "ab")
            self.assertEqual(node.command("OBJECT", "ENCODING", "nokey"), None)
            answer = node.command("INCR", "shape")
            self.assertEqual(answer, "ERR value is not an integer or out of range")
            self.assertEqual(node.command("SET", "shape", "x", "NX"), None)
            self.assertEqual(node.command("GETDEL", "shape"), "abc")

    def test_what_reads_one_key_asks_its_leader(self):
        for i in range(50):
            key = f"asked:{i}"
            self.assertEqual(self.cluster[i % 3].command("SET", key, "x" * 100), "OK")
            for node in self.cluster.nodes:
                self.assertEqual(node.command("OBJECT", "ENCODING", key), "raw")
                self.assertGreater(node.command("MEMORY", "USAGE", key), 100)
                self.assertEqual(node.command("TYPE", key), "string")
            self.assertEqual(self.cluster[i % 3].command("DEL", key), 1)
            for node in self.cluster.nodes:
                self.assertIsNone(node.command("MEMORY", "USAGE", key))

    def test_expiry_happens_everywhere(self):
        self.assertEqual(self.cluster[0].command("SET", "brief", "1", "PX", "300"), "OK")
        deadline = time.monotonic() + 20
        for node in self.cluster.nodes:
            while node.command("EXISTS", "brief") and time.monotonic() < deadline:
                time.sleep(0.05)
            self.assertEqual(node.command("GET", "brief"), None)

    def test_json_repeats_are_applied_once(self):
        request = {"type": "CLIENT", "command": "INCR once", "client": "me", "seq": 1}
        for node in self.cluster.nodes:
            self.assertEqual(node.json(request)["data"], 1)
        request["seq"] = 2
        for node in self.cluster.nodes:
            self.assertEqual(node.json(request)["data"], 2)
        self.assertEqual(self.cluster[0].command("GET", "once"), "2")

    def test_any_reads_come_from_the_node_itself(self):
        self.assertEqual(self.cluster[0].command("SET", "local", "1"), "OK")
        deadline = time.monotonic() + 10
        for node in self.cluster.nodes:
            answer = None
            while answer != "1" and time.monotonic() < deadline:
                answer = node.json({"type": "CLIENT", "command": "GET local",
                                    "consistency": "ANY"})["data"]
            self.assertEqual(answer, "1")

    def test_nodes_say_who_they_are(self):
        for node in self.cluster.nodes:
            members = node.json({"type": "CLUSTER", "command": "NODES"})["data"]
            self.assertEqual(sorted(m["id"] for m in members), ["n1", "n2", "n3"])
            self.assertEqual([m["id"] for m in members if m["self"]], [f"n{node.number}"])
            cluster.await_true("nobody is suspected", lambda node=node: {"ALIVE"} == {
                m["state"] for m in node.json({"type": "CLUSTER", "command": "NODES"})["data"]})
        leaders = {node.json({"type": "CLUSTER", "command": "LEADER"})["data"]["leader"]
                   for node in self.cluster.nodes}
        self.assertEqual(len(leaders), 1)
        route = self.cluster[1].json({"type": "CLUSTER", "command": "ROUTE user:1"})["data"]
        self.assertEqual(sorted(route["replicas"]), ["n1", "n2", "n3"])

    def test_a_load_without_faults_is_linearizable(self):
        load = cluster.Load(self.cluster, pause_s=0)
        load.start()
        until = time.monotonic() + 3
        try:
            cluster.await_true("there is enough to judge",
                               lambda: time.monotonic() > until and load.operations() > 500)
        finally:
            load.stopped.set()
            load.join()
        load.check(self)
        self.assertEqual(load.errors, {})

    def test_flushall_empties_every_node(self):
        self.assertEqual(self.cluster[0].command("SET", "gone", "1"), "OK")
        self.assertEqual(self.cluster[1].command("FLUSHALL"), "OK")
        for node in self.cluster.nodes:
            self.assertEqual(node.command("GET", "gone"), None)


class SeveralGroups(OneDatabase):
    is_sharded = True

    def test_keys_of_one_tag_and_of_two(self):
        node = self.cluster[1]
        self.assertEqual(node.command("MSETNX", "{t}a", "1", "{t}b", "2"), 1)
        self.assertEqual(node.command("RENAME", "{t}a", "{t}c"), "OK")
        self.assertEqual(self.cluster[2].command("MGET", "{t}a", "{t}b", "{t}c"), [None, "2", "1"])
        self.assertEqual(node.command("RENAME", "{t}c", "{u}c"), "OK")
        self.assertEqual(self.cluster[0].command("MGET", "{t}c", "{u}c"), [None, "1"])

    def test_sort_looks_into_other_groups(self):
        self.cluster[1].command("ZADD", "{s}z", "1", "a", "2", "b")
        self.cluster[1].command("MSET", "{s}wa", "9", "{s}wb", "3", "wa", "1", "wb", "2")
        for node in self.cluster.nodes:
            with cluster.Connection(node) as connection:
                for level in ("STRONG", "ANY"):
                    connection.command("CONSISTENCY", level)
                    self.assertEqual(connection.command("SORT", "{s}z", "BY", "w*", "DESC",
                                                        "GET", "w*"), ["2", "1"])
                connection.command("CONSISTENCY", "STRONG")
                self.assertEqual(connection.command("SORT", "{s}z", "BY", "{s}w*"), ["b", "a"])
                self.assertEqual(connection.command("SORT", "{s}z", "BY", "w*", "STORE", "d"), 2)
                answer = connection.command("SORT", "{s}z", "BY", "{s}w*", "STORE", "{s}d")
                self.assertEqual(answer, 2)


class Readindex(harness.TestCase):
    is_sharded = False

    def test_a_read_does_not_find_what_its_connection_writes_after_it(self):
        """Every read waits for a round trip, and a write of the same pipeline stands behind it.
        Leaders are steady: a read that is sent again to a new one may find more."""
        with cluster.Cluster(3, "--strong-reads", "readindex", is_sharded=self.is_sharded) as nodes:
            failed = 0
            for node in nodes.nodes:
                with cluster.Connection(node, timeout_s=30) as connection:
                    for i in range(100):
                        for word in "behind:0", f"behind:{i % 9 + 1}", "{other}" + str(i % 4):
                            connection.send("GET", word)
                            connection.send("SET", word, i)
                            connection.send("GET", word)
                    last = {}
                    for i in range(100):
                        for word in "behind:0", f"behind:{i % 9 + 1}", "{other}" + str(i % 4):
                            was, wrote, now = (connection.reply() for _ in range(3))
                            self.assertEqual(wrote, "OK")
                            failed += sum(isinstance(reply, cluster.Error) for reply in (was, now))
                            if word in last and not isinstance(was, cluster.Error):
                                self.assertEqual(was, str(last[word]), word)
                            if not isinstance(now, cluster.Error):
                                self.assertEqual(now, str(i), word)
                            last[word] = i
            # Of the 1800 requests, some fail only when a partition's leader changes.
            self.assertLess(failed, 600)


class ReadindexOfSeveralGroups(Readindex):
    is_sharded = True


class Faults(harness.TestCase):
    def run_load(self, nodes, seconds, faults, **options):
        load = cluster.Load(nodes, seconds=seconds, **options)
        load.start()
        try:
            faults()
        finally:
            load.join()
        load.check(self)
        self.assertGreater(load.operations(), 100)
        return load

    def test_killing_the_leader_loses_nothing(self):
        self.kill_leaders(is_sharded=False)

    def test_killing_leaders_of_several_groups_loses_nothing(self):
        self.kill_leaders(is_sharded=True)

    def kill_leaders(self, is_sharded):
        with cluster.Quick(3, is_sharded=is_sharded) as nodes:
            def kills():
                for i in range(KILLS):
                    leader = nodes.leader_of("key:1") or nodes[i % 3]
                    leader.kill()
                    time.sleep(0.7)
                    leader.start()
                    time.sleep(0.8)
            load = self.run_load(nodes, KILLS * 2.5 + 2, kills)
            print(f"leader killed {KILLS} times: {load.operations()} operations, errors "
                  f"{load.errors}, longest wait for a write {max(load.gaps):.2f} s")

    def test_planned_moves_of_leadership_show_no_error(self):
        with cluster.Cluster(3) as nodes:
            def moves():
                moved = 0
                for i in range(45):
                    moved += not isinstance(nodes[i % 3].command("FAILOVER"), cluster.Error)
                    time.sleep(0.15)
                # Not every attempt counts, because a node that leads nothing refuses it.
                self.assertGreater(moved, 10)
            load = self.run_load(nodes, 8, moves, clients=16, pause_s=0)
            self.assertEqual(load.errors, {})

    def test_killing_all_at_once_loses_nothing(self):
        self.kill_all_at_once(is_sharded=False)

    def test_killing_all_at_once_loses_nothing_of_several_groups(self):
        self.kill_all_at_once(is_sharded=True)

    def kill_all_at_once(self, is_sharded):
        with cluster.Quick(3, is_sharded=is_sharded) as nodes:
            def kill_all():
                time.sleep(1)
                for node in nodes.nodes:
                    node.signal(signal.SIGKILL)
                for node in nodes.nodes:
                    node.process.wait(30)
                for node in nodes.nodes:
                    node.start(wait=False)
                for node in nodes.nodes:
                    node.wait_serving()
            self.run_load(nodes, 4, kill_all)

    def test_a_stopped_leader_comes_back_harmless(self):
        with cluster.Quick(3) as nodes:
            def stops():
                for seconds in (0.2, 2.0):
                    leader = nodes.leader_of("key:2") or nodes[0]
                    leader.signal(signal.SIGSTOP)
                    time.sleep(seconds)
                    leader.signal(signal.SIGCONT)
                    time.sleep(1)
            self.run_load(nodes, 6, stops)

    def test_no_old_read_of_a_node_with_a_longer_election_timeout(self):
        """A node's leases must not outlast the promises of nodes with a shorter election
        timeout."""
        keys = [f"slow:{i}" for i in range(40)]
        with cluster.Quick(3) as nodes:
            slow = nodes[0]
            slow.options = ["--election-timeout-ms", "4000"]
            slow.stop()
            slow.start()
            nodes.hand_to(slow)
            for key in keys:
                self.assertEqual(nodes[1].command("SET", key, "old"), "OK")
            readers = [cluster.Connection(slow, 30) for _ in keys]
            for reader, key in zip(readers, keys):
                self.assertEqual(reader.command("GET", key), "old")
            slow.signal(signal.SIGSTOP)
            try:
                for key in keys:
                    cluster.await_true(f"{key} has a new leader", lambda key=key:
                                       nodes[1].command("SET", key, "new") == "OK")
                for reader, key in zip(readers, keys):
                    reader.send("GET", key)
            finally:
                slow.signal(signal.SIGCONT)
            self.assertEqual({reader.reply() for reader in readers}, {"new"})
            for reader in readers:
                reader.close()
            self.assertIn("timing_differs", nodes[1].log())

    def test_a_minority_cannot_write(self):
        with cluster.Quick(3) as nodes:
            self.assertEqual(nodes[0].command("SET", "a", "1"), "OK")
            cluster.await_true("n1 has it", lambda: nodes[0].command("GET", "a", "ANY") == "1")
            self.assertEqual(nodes[0].command("CONFIG", "SET", "request-timeout", 1000), "OK")
            nodes[1].kill()
            nodes[2].kill()
            answer = nodes[0].command("SET", "a", "2")
            self.assertTrue(answer.startswith(("NOQUORUM", "UNKNOWN")), answer)
            answer = nodes[0].command("GET", "a")
            self.assertTrue(answer.startswith("NOQUORUM"), answer)
            answer = nodes[0].json({"type": "CLIENT", "command": "GET a", "consistency": "ANY"})
            self.assertEqual(answer["data"], "1")
            many = [str(i) for i in range(20)]
            for words in (("MGET", *many), ("EXISTS", *many), ("TOUCH", *many)):
                answer = nodes[0].command(*words)
                self.assertTrue(answer.startswith("NOQUORUM"), answer)
            for words in (("MSET", *many), ("DEL", *many), ("UNLINK", *many)):
                answer = nodes[0].command(*words)
                self.assertTrue(answer.startswith(("NOQUORUM", "UNKNOWN")), answer)
            nodes[1].start()
            self.assertIn(cluster.ask_until(nodes, "GET", "a"), ("1", "2"))

    def test_a_node_that_missed_much_catches_up(self):
        with cluster.Quick(3) as nodes:
            nodes[2].kill()
            with cluster.Connection(nodes[0]) as connection:
                for batch in range(40):
                    for i in range(500):
                        connection.send("SET", f"much:{batch * 500 + i}", "x" * 200)
                    for i in range(500):
                        self.assertEqual(connection.reply(), "OK")
            nodes[2].start()
            deadline = time.monotonic() + 60
            size = 0
            while size != 20000 and time.monotonic() < deadline:
                # At ANY, the node counts the keys of its own replicas.
                size = nodes[2].json({"type": "CLIENT", "command": "DBSIZE",
                                      "consistency": "ANY"})["data"]
                time.sleep(0.1)
            self.assertEqual(size, 20000)

    def test_data_of_a_lone_node_spreads_to_those_who_join(self):
        nodes = cluster.Quick(3)
        try:
            nodes[0].start()
            for i in range(500):
                self.assertEqual(nodes[0].command("SET", f"old:{i}", i, "EX", "1000"), "OK")
            nodes[1].start()
            nodes[2].start()
            nodes.wait_settled()
            nodes[0].kill()
            for i in range(0, 500, 25):
                self.assertEqual(cluster.ask_until(nodes, "GET", f"old:{i}"), str(i))
        finally:
            nodes.__exit__()


if __name__ == "__main__":
    harness.main()
