#!/usr/bin/python3
"""maxmemory in a cluster of machines that differ: the smallest limit among a partition's replicas
decides, whoever leads it, and everybody names the node that is full.  And what was deleted does not
stay in the process."""
import re
import signal
import unittest

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from cluster import await_true

VALUE = "v" * 20000
NOT_WORTH_IT = 16 << 20      # WASTED_MIN in partition/memory/defrag.c
BOOKKEEPING = 12 << 20       # the allocator keeps about 7 MiB about pages that it has had


class Churn(unittest.TestCase):
    """Most of what was written goes again, a little in each page stays."""

    def memory(self, client):
        lines = client.call("INFO", "memory").decode().splitlines()
        values = dict(line.split(":", 1) for line in lines if ":" in line)
        return int(values["used_memory"]), int(values["used_memory_rss"])

    def has_huge_pages(self, server):
        with open(f"/proc/{server.process.pid}/status", encoding="ascii") as file:
            match = re.search(r"THP_enabled:\s(\d)", file.read())
        if match is None:
            self.skipTest("this kernel does not say whether a process may have huge pages")
        return match.group(1) == "1"

    def test_memory_goes_back(self):
        with harness.Server("--appendfsync", "no") as server, wire.Client(server.port) as client:
            empty, resident = self.memory(client)
            if empty == 0:
                self.skipTest("with a sanitizer's allocator the server does not know its memory")
            program = resident - empty
            self.assertFalse(self.has_huge_pages(server))
            for i in range(0, 400000, 1000):
                client.pipeline([("SET", f"k{j}", "v" * (j % 300 + 50))
                                 for j in range(i, i + 1000)])
            await_true("huge pages for much data", lambda: self.has_huge_pages(server))
            for i in range(0, 400000, 1000):
                client.pipeline([("DEL", f"k{j}") for j in range(i, i + 1000) if j % 10 != 0])
            await_true("small ones between holes", lambda: not self.has_huge_pages(server))

            def is_back():
                used, resident = self.memory(client)
                return resident - program < used + NOT_WORTH_IT + BOOKKEEPING
            await_true("the memory of what was deleted", is_back)


def figure(client: wire.Client, name: str, *words: str) -> int:
    """The largest number of that name in INFO, or in the reply to these words."""
    reply = client.call(*(words or ["INFO"]))
    return max(int(one) for one in re.findall(rb"\b" + name.encode() + rb"[:=](\d+)", reply))


class Clients(unittest.TestCase):
    """What one client makes a node hold costs the others nothing."""

    def test_buffers_take_no_room_from_the_data(self):
        with harness.Server() as server, wire.Client(server.port) as client:
            client.pipeline([("SET", f"k{i}", VALUE) for i in range(100)])
            for policy in ("noeviction", "allkeys-lru"):
                # A new limit is followed by a new sample of the memory in use.
                client.call("CONFIG", "SET", "maxmemory", 1 << 30)
                limit = figure(client, "maxmemory_used") + (2 << 20)
                client.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", policy)
                with wire.Client(server.port) as deaf, wire.Client(server.port) as halting:
                    halting.send(wire.encode("SET", "long", VALUE * 200)[:-1])
                    deaf.send(wire.encode("MGET", *["k0"] * 400))
                    await_true("both are held",
                               lambda: figure(client, "mem_clients_normal") > 12_000_000)
                    client.call("CONFIG", "SET", "maxmemory", limit + 1)
                    self.assertEqual(client.call("PING"), b"PONG")
                    self.assertEqual(client.call("SET", "k1", VALUE), b"OK")
                    self.assertLess(figure(client, "maxmemory_used"), limit)
                    self.assertEqual(client.call("DBSIZE"), 100)
                    self.assertEqual(len(deaf.reply()), 400)
                await_true("both are gone", lambda: figure(client, "connected_clients") == 1)

    def test_a_request_of_another_node_takes_no_room_from_the_leader(self):
        with cluster.Cluster(3, "--chaos", "yes", "--maxmemory-policy", "allkeys-lru") as nodes:
            leader = nodes.leader_of("k")
            follower = next(node for node in nodes.nodes if node is not leader)
            with wire.Client(leader.port) as client, wire.Client(follower.port, 60) as sender:
                client.pipeline([("SET", f"k{i}", VALUE) for i in range(100)])
                limit = figure(client, "used_memory") + (8 << 20)
                client.call("CONFIG", "SET", "maxmemory", limit)
                sender.call("FAULT", "DELAY", 300)     # until it is cleared, the bytes trickle
                sender.send(wire.encode("EVAL", "return #ARGV", 1, "k", *[VALUE] * 2000))
                await_true("the leader holds it", lambda: figure(client, "used_memory") > limit)
                client.call("CONFIG", "SET", "maxmemory", limit + 1)
                self.assertEqual(client.call("SET", "k1", VALUE), b"OK")
                follower.command("FAULT", "CLEAR")
                self.assertEqual(sender.reply(), 2000)
                self.assertEqual(client.call("DBSIZE"), 100)

    def test_the_pubsub_limit_applies_to_subscribers_only(self):
        with (harness.Server("--client-output-buffer-limit", "pubsub 1mb 0 0") as server,
              wire.Client(server.port) as client, wire.Client(server.port) as subscriber,
              wire.Client(server.port) as monitor):
            monitor.call("MONITOR")
            subscriber.call("SUBSCRIBE", "news")
            self.assertEqual(client.pipeline([("PUBLISH", "news", VALUE)] * 1000)[-1], 0)
            await_true("the log", lambda: "limit=client-output-buffer-limit" in server.log())
            self.assertEqual(figure(client, "connected_clients"), 2)
            client.call("CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 1mb 0")
            self.assertEqual(client.call("CONFIG", "GET", "client-output-buffer-limit")[1],
                             b"normal 268435456 0 0 slave 0 0 0 pubsub 0 1048576 0")
            with wire.Client(server.port) as second:
                second.call("SUBSCRIBE", "news")
                client.pipeline([("PUBLISH", "news", VALUE)] * 1000)
                await_true("the soft limit", lambda: client.call("PUBLISH", "news", "") == 0)

    def test_requests_that_wait_are_charged_and_stop_nobody_else(self):
        """Each DBSIZE becomes a request for every partition."""
        with (cluster.Quick(3, "--groups", "4", "--request-timeout", "60000") as nodes,
              wire.Client(nodes[0].port) as client, wire.Client(nodes[0].port) as writer,
              wire.Client(nodes[0].port) as counter):
            try:
                for node in nodes.nodes[1:]:
                    node.signal(signal.SIGSTOP)
                writer.send(wire.encode("SET", "k", "v" * 1000) * 50)
                await_true("the writes are charged", lambda: figure(
                    client, "argv-mem", "CLIENT", "LIST", "ON", "n1") > 2 * 50 * 1000)
                self.assertGreater(figure(client, "clients_waiting_request_bytes"), 2 * 50 * 1000)
                counter.send(b"DBSIZE\r\n" * 4000)
                await_true("it is slowed", lambda: figure(client, "clients_held_back") > 0)
                self.assertEqual(client.call("PING"), b"PONG")
            finally:
                for node in nodes.nodes[1:]:
                    node.signal(signal.SIGCONT)


class SmallestNode(unittest.TestCase):
    def info(self, node, name):
        lines = node.command("INFO", "memory").splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)[name]

    def percents(self, node):
        nodes = node.json({"type": "CLUSTER", "command": "NODES"})["data"]
        return {one["id"]: one["maxmemory_percent"] for one in nodes}

    def write(self, client, *words):
        """What was not done because another node leads now is asked again."""
        answers = []

        def is_answered():
            answers.append(client.command(*words))
            return not str(answers[-1]).startswith("NOQUORUM") or answers[-1]
        harness.await_true(f"{words[0]} is answered", is_answered)
        return answers[-1]

    def test_it_decides_and_is_named(self):
        with cluster.Quick(3) as nodes:
            used = int(self.info(nodes[2], "used_memory"))
            if used == 0:
                self.skipTest("with a sanitizer's allocator the server does not know its memory")
            limit = used + (8 << 20)
            self.assertEqual(nodes[2].command("CONFIG", "SET", "maxmemory", limit), "OK")
            with cluster.Connection(nodes[0]) as client:
                stored = 0
                while (answer := self.write(client, "SET", f"key:{stored}", VALUE)) == "OK":
                    if stored % 50 == 0:    # n3 keeps up: it tells only of what has reached it
                        cluster.ask_until_node(nodes[0], "GET", f"key:{stored}", "ALL")
                    stored += 1
                    self.assertLess(stored, 5000, "never refused")
                self.assertRegex(answer, "^OOM command not allowed when used memory > "
                                         "'maxmemory'.* n3 ")
                self.assertIsNone(client.command("GET", f"key:{stored}"))
                # What was only used for a moment may be free again: from now on it is surely full.
                self.assertEqual(nodes[2].command("CONFIG", "SET", "maxmemory", limit // 2), "OK")
                for node in nodes.nodes:       # whoever leads refuses
                    await_true("the full node is shown",
                               lambda node=node: self.info(node, "maxmemory_full_nodes") == "n3")
                    await_true("by NODES", lambda node=node: self.percents(node)["n3"] > 100)
                    self.assertEqual(self.percents(node)["n1"], 0)
                for i in range(50):
                    self.assertRegex(client.command("SET", f"other:{i}", "v"), "^OOM .* n3 ")
                    self.assertRegex(client.command("EXEC", 3, "SET", f"other:{i}", "v"),
                                     "^OOM .* n3 ")
                self.assertLess(int(self.info(nodes[2], "used_memory")), limit + (8 << 20))
                # Deletes go on, and heal.
                self.assertEqual(nodes[2].command("CONFIG", "SET", "maxmemory", limit), "OK")
                for i in range(stored):
                    self.assertEqual(self.write(client, "DEL", f"key:{i}"), 1)
                await_true("a write after deletes",
                           lambda: client.command("SET", "after", "v") == "OK")
                # Who is gone stands in nobody's way.
                self.assertEqual(nodes[2].command("CONFIG", "SET", "maxmemory", 1), "OK")
                await_true("a refusal", lambda: client.command("SET", "after", "v")[:4] == "OOM ")
                nodes[2].kill()
                await_true("a write without it",
                           lambda: client.command("SET", "after", "v") == "OK")


if __name__ == "__main__":
    harness.main()
