#!/usr/bin/python3
"""SELECT 1 as programs do it that nobody here wrote: redis-py and node-redis, on three nodes whose
leaders die, that stop, and that give their partitions to a newcomer; and what a crash leaves of a
FLUSHDB."""

import os
import subprocess

import redis

import e2e_path  # noqa: F401
import cluster
import harness
import shares
from test_clients import NODE, SESSIONS

USED = (0, 1, 15)
KEYS = 300
MANY = 60000


def names(count: int) -> list[str]:
    return [f"key:{i}" for i in range(count)]


def values(count: int, db: int) -> list[bytes]:
    return [f"{db}:{i}".encode() for i in range(count)]


def fill(port: int, db: int, count: int) -> None:
    with redis.Redis(port=port, db=db) as client:
        client.mset(dict(zip(names(count), values(count, db))))


class Members(harness.TestCase):
    def setUp(self) -> None:
        self.nodes = cluster.Quick(3, spare=1)
        self.addCleanup(self.nodes.__exit__)
        self.nodes.start()
        for node, db in zip(self.nodes.running(), USED):
            fill(node.port, db, KEYS)
            with redis.Redis(port=node.port, db=db) as client:
                client.rpush("list", *range(db + 1))

    def node_redis(self) -> None:
        """Writes into database 2 and finds it there."""
        for node in self.nodes.running():
            done = subprocess.run(["node", os.path.join(SESSIONS, "node_databases.mjs"), NODE,
                                   str(node.port)], timeout=60, capture_output=True, text=True,
                                  check=False)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def is_whole(self) -> None:
        for node in self.nodes.running():
            for db in USED:
                with redis.Redis(port=node.port, db=db) as client:
                    self.assertEqual(client.mget(names(KEYS)), values(KEYS, db))
                    self.assertEqual(client.llen("list"), db + 1)
                    self.assertEqual(client.dbsize(), KEYS + 1)
                    found = sorted(client.scan_iter(count=50))
                    self.assertEqual(found, sorted([b"list", *map(str.encode, names(KEYS))]))

    def test_failover_restart_and_transfer(self) -> None:
        self.is_whole()
        self.node_redis()
        self.assertIn("started", self.nodes[0].command("BGSAVE"))
        self.nodes[2].kill()                                  # others lead what it led
        with redis.Redis(port=self.nodes[0].port, db=1) as client:
            for name in names(KEYS):
                harness.await_true(f"{name} has a leader",
                                   lambda key=name: client.append(key, "") > 0,
                                   despite=(redis.RedisError,))
        self.nodes[2].start()
        self.nodes.wait_settled()
        self.is_whole()
        for node in self.nodes.running():                     # all of them, from disk
            self.assertEqual(node.stop(), 0)
        for node in self.nodes.running():
            node.start(wait=False)
        for node in self.nodes.running():
            node.wait_serving()
        self.nodes.wait_settled()
        self.is_whole()
        self.nodes[3].start()                                 # snapshots go to a new node
        shares.await_shared(self.nodes)
        shares.drain(self.nodes, self.nodes[1])
        self.is_whole()
        self.node_redis()
        with redis.Redis(port=self.nodes[3].port, db=1) as client:
            client.flushdb()
            self.assertEqual((client.dbsize(), client.keys()), (0, []))
        with redis.Redis(port=self.nodes[0].port, db=15) as client:
            self.assertEqual(client.mget(names(KEYS)), values(KEYS, 15))


class Lone(harness.TestCase):
    def test_json(self) -> None:
        with harness.Server() as server:
            node = cluster.Node.__new__(cluster.Node)
            node.port = server.port
            connection = cluster.JsonConnection(node)
            self.addCleanup(connection.close)
            ask = connection.ask
            self.assertTrue(ask({"args": ["SET", "k", "one"], "db": 1})["success"])
            self.assertIsNone(ask({"args": ["GET", "k"]})["data"])
            self.assertEqual(ask({"args": ["GET", "k"], "db": 1})["data"], "one")
            self.assertEqual(ask({"multi": [["GET", "k"], ["SELECT", 2], ["SET", "k", "two"]],
                                  "db": 1})["data"], ["one", "OK", "OK"])
            self.assertEqual(ask({"args": ["GET", "k"]})["data"], "two")
            for wrong in (16, -1, "1", 1.5):
                self.assertIn('"db" must be', ask({"args": ["GET", "k"], "db": wrong})["error"])

    def test_requests_behind_an_exec_wait_for_its_database(self) -> None:
        with harness.Server() as server:
            node = cluster.Node.__new__(cluster.Node)
            node.port = server.port
            with cluster.Connection(node) as client:
                for number, touched in enumerate((False, True)):
                    commands = [["SELECT", 0], ["WATCH", "w"],
                                *([["SET", "w", 1]] if touched else []),
                                ["MULTI"], ["SELECT", 1], ["SET", "x", 1], ["EXEC"],
                                ["SET", f"behind:{number}", 1]]
                    for words in commands:
                        client.send(*words)
                    self.assertEqual([client.reply() for _ in commands][-2],
                                     [] if touched else ["OK", "OK"])     # []: null
            for db, there in ((0, 1), (1, 0)):
                with redis.Redis(port=server.port, db=db) as found:
                    self.assertEqual(found.keys("behind:*"), [f"behind:{there}".encode()])

    def test_a_copy_has_the_digest_of_its_source(self) -> None:
        with harness.Server("--enable-debug-command", "yes") as server:
            with redis.Redis(port=server.port, db=9) as client:
                client.rpush("list", "a", "b")
                client.copy("list", "copy")
                client.rpush("other", "b", "a")
                digests = client.execute_command("DEBUG DIGEST-VALUE", "list", "copy", "other")
                self.assertEqual(digests[0], digests[1])
                self.assertNotEqual(digests[0], digests[2])

    def test_crash_during_flushdb(self) -> None:
        """All keys go or none, and other databases keep everything."""
        with harness.Server() as server:
            for db in (0, 1):
                fill(server.port, db, MANY)
            node = cluster.Node.__new__(cluster.Node)
            node.port = server.port
            with cluster.Connection(node) as client:
                client.command("SELECT", 1)
                client.send("FLUSHDB")
                server.kill()
            server.start()
            with redis.Redis(port=server.port, db=1) as client:
                left = client.mget(names(MANY))
                self.assertEqual(client.dbsize(), sum(value is not None for value in left))
                self.assertTrue(left in (values(MANY, 1), [None] * MANY))
                client.flushdb()
                self.assertEqual((client.dbsize(), client.keys()), (0, []))
            with redis.Redis(port=server.port) as client:
                self.assertEqual(client.mget(names(MANY)), values(MANY, 0))


class WithoutData(harness.TestCase):
    """Flushes through a node that holds none of the keys, or only some."""

    def setUp(self) -> None:
        self.nodes = self.enterContext(cluster.Quick(3, "--groups", "1", *cluster.PATIENT, spare=1))
        self.nodes[3].start()

        def holding() -> list[cluster.Node]:
            names = {one["id"] for one in self.nodes[0].asked("REPLICAS k")}
            return [node for node in self.nodes.nodes if f"n{node.number}" in names]

        def is_still() -> bool:
            moves = [node.asked("MIGRATE STATUS") for node in self.nodes.nodes]
            held = sorted(one["partitions_held"] for one in self.nodes[0].asked("NODES"))
            return held == [0] + [256] * 3 and not any(m["running"] + m["waiting"] for m in moves)
        cluster.await_true("one node holds nothing", is_still)
        self.holder = holding()[0]
        self.empty, = set(self.nodes.nodes) - set(holding())

    def assert_atomic(self, *command: str | int) -> None:
        keys = names(12)
        with cluster.Connection(self.empty) as writer, cluster.Connection(self.holder) as reader:
            for _ in range(20):
                self.assertEqual(writer.command("MSET", *(w for k in keys for w in (k, 1))), "OK")
                writer.send(*command)
                for _ in range(10_000):
                    if (seen := set(reader.command("MGET", *keys))) != {"1"}:
                        break
                self.assertEqual((seen, writer.reply()), ({None}, "OK"), command)
                if command[0] == "SWAPDB":
                    self.assertEqual(writer.command("FLUSHALL"), "OK")

    def assert_once(self, seq: int) -> None:
        """A repetition deletes nothing, although it finds a large database."""
        self.assertEqual(self.holder.command("ONCE", "c", seq, "FLUSHDB"), "OK")
        fill(self.holder.port, 0, MANY)
        for node in self.empty, self.holder:
            self.assertEqual(node.command("ONCE", "c", seq, "FLUSHDB"), "OK")
            self.assertEqual(node.command("DBSIZE"), MANY)

    def assert_large_flush_keeps_order(self) -> None:
        with cluster.Connection(self.empty, 30) as client:
            commands = ("FLUSHDB",), ("SET", "after", 1), ("KEYS", "*"), ("SELECT", 1), ("DBSIZE",)
            for words in commands:
                client.send(*words)
            self.assertEqual([client.reply() for _ in commands],
                             ["OK", "OK", ["after"], "OK", KEYS])

    def test_flushes_are_atomic_and_happen_once(self) -> None:
        for seq, groups in enumerate((1, 16), start=1):
            cluster.ask_until(self.nodes, "CONFIG", "SET", "CLUSTER", "groups", groups)
            cluster.await_true("the groups are there", lambda groups=groups: all(
                f"raft_groups:{groups + 1}\r" in node.command("INFO", "raft")
                for node in self.nodes.nodes))
            self.assert_atomic("FLUSHALL")
            self.assert_atomic("SWAPDB", 0, 1)
            fill(self.holder.port, 1, KEYS)
            self.assert_atomic("FLUSHDB")
            self.assert_once(seq)
            self.assert_large_flush_keeps_order()


if __name__ == "__main__":
    harness.main()
