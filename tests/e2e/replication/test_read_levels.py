#!/usr/bin/python3
"""Reads at QUORUM and ALL: the same answers as at STRONG from any node and for any type, in the
order of a pipeline, without a leader, and an error that names who is missing."""
import contextlib
import functools
import glob
import os
import pathlib
import re
import signal
import unittest

import e2e_path  # noqa: F401
import cluster
import harness

ROUNDS = 60
KEYS = 60


def fields(node):
    lines = node.command("INFO", "raft").split("\r\n")
    return dict(line.split(":", 1) for line in lines if ":" in line)


def total(nodes, field):
    return sum(int(fields(node)[field]) for node in nodes)


class Levels(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = cluster.Cluster(3)
        cls.nodes.__enter__()
        cls.addClassCleanup(cls.nodes.__exit__)

    def connect(self, node, level=None):
        connection = cluster.Connection(node)
        self.addCleanup(connection.close)
        if level is not None:
            self.assertEqual(connection.command("CONSISTENCY", level), "OK")
        return connection

    def test_every_type(self):
        writer = self.connect(self.nodes[0])
        for call in (("SET", "t:text", "v"), ("HSET", "t:hash", "a", "1", "b", "2"),
                     ("RPUSH", "t:list", "x", "y"), ("SADD", "t:set", "m"),
                     ("ZADD", "t:zset", "1", "m"), ("PFADD", "t:hll", "m"),
                     ("SETBIT", "t:bits", "7", "1"), ("GEOADD", "t:geo", "13.4", "52.5", "berlin"),
                     ("MSET", "t:1", "1", "t:2", "2", "t:3", "3")):
            writer.command(*call)
        reads = (("GET", "t:text"), ("GETV", "t:text"), ("STRLEN", "t:text"), ("HGETALL", "t:hash"),
                 ("LRANGE", "t:list", "0", "-1"), ("SMEMBERS", "t:set"), ("TYPE", "t:zset"),
                 ("ZRANGE", "t:zset", "0", "-1", "WITHSCORES"), ("PFCOUNT", "t:hll"),
                 ("BITCOUNT", "t:bits"), ("GEOPOS", "t:geo", "berlin"), ("EXISTS", "t:1", "t:2"),
                 ("MGET", "t:1", "nothing", "t:2", "t:3"), ("TTL", "t:text"), ("DBSIZE",),
                 ("OBJECT", "ENCODING", "t:text"), ("GET", "t:hash"))
        asked = total(self.nodes.nodes, "quorum_reads")
        for node in self.nodes.nodes:
            strong = self.connect(node, "STRONG")
            for level in ("QUORUM", "ALL"):
                connection = self.connect(node, level)
                for read in reads:
                    self.assertEqual(connection.command(*read), strong.command(*read),
                                     f"n{node.number} {level} {read}")
                self.assertEqual(sorted(connection.command("KEYS", "t:*")),
                                 sorted(strong.command("KEYS", "t:*")))
        self.assertGreater(total(self.nodes.nodes, "quorum_reads"), asked)
        self.assertEqual(total(self.nodes.nodes, "replica_contradictions"), 0)

    def test_of_a_request(self):
        writer = self.connect(self.nodes[0])
        for i in range(20):
            writer.command("SET", "once", i)
            for node in self.nodes.nodes:
                for level in ("QUORUM", "ALL"):
                    self.assertEqual(node.command("GET", "once", level), str(i))
                    reply = node.json({"type": "CLIENT", "command": "GET once",
                                       "consistency": level})
                    self.assertEqual((reply["success"], reply["data"]), (True, str(i)))
                    self.assertGreater(reply["version"], 0)

    def test_a_pipeline_keeps_its_order(self):
        """A read sees what was sent before it, and nothing that was sent behind it."""
        for node in self.nodes.nodes:
            for level in ("QUORUM", "ALL"):
                connection = self.connect(node, level)
                connection.command("SET", "piped", "first")
                for i in range(ROUNDS):
                    for call in (("GET", "piped"), ("SET", "piped", i), ("GET", "piped"),
                                 ("GET", "piped", "ANY"), ("GET", "piped", "STRONG"),
                                 ("MGET", "other", "piped")):
                        connection.send(*call)
                for i in range(ROUNDS):
                    before = str(i - 1) if i > 0 else "first"
                    replies = [connection.reply() for _ in range(6)]
                    now = str(i)
                    self.assertEqual(replies, [before, "OK", now, now, now, [None, now]],
                                     f"n{node.number} {level}")

    def test_what_is_acknowledged_is_seen_everywhere(self):
        writer = self.connect(self.nodes[0])
        readers = [self.connect(node, "QUORUM") for node in self.nodes.nodes]
        for i in range(ROUNDS):
            writer.command("SET", "seen", i)
            for reader in readers:
                self.assertEqual(reader.command("GET", "seen"), str(i))


class WithoutLeader(unittest.TestCase):
    """Nobody is elected for a long time after a leader was killed."""

    def test_quorum_goes_on_and_all_names_who_is_missing(self):
        with cluster.Cluster(3) as nodes:
            for key in range(KEYS):
                self.assertEqual(nodes[0].command("SET", f"k{key}", key), "OK")
            cluster.await_true("no write is under way", lambda: all(
                node.command("GET", f"k{key}", "ANY") == str(key)
                for node in nodes.nodes for key in range(KEYS)))
            dead = nodes.leader_of("k0")
            orphans = [key for key in range(KEYS) if nodes.leader_of(f"k{key}", dead) is dead]
            dead.kill()
            alive = [node for node in nodes.nodes if node is not dead]
            for node in alive:
                with cluster.Connection(node, timeout_s=5) as connection:
                    for key in orphans:
                        self.assertEqual(connection.command("GET", f"k{key}", "QUORUM"), str(key))
                    self.assertEqual(fields(node)["quorum_reads_to_leader"], "0")
                    for key in range(KEYS):     # a leader that lives is asked after a heartbeat
                        self.assertEqual(connection.command("GET", f"k{key}", "QUORUM"), str(key))
                error = node.command("GET", "k0", "ALL")
                self.assertTrue(error.startswith("NOQUORUM"), error)
                self.assertIn(f"n{dead.number}", error)
            self.assertEqual(total(alive, "replica_contradictions"), 0)
            dead.start()
            cluster.await_true("ALL is answered again",
                               lambda: alive[0].command("GET", "k0", "ALL") == "0")


class NotEverywhere(unittest.TestCase):
    """Nodes that do not hold a partition ask those who do, also for the value."""

    def test_through_every_node(self):
        large = "x" * (3 << 20)     # more than one replica tells another in this way
        with cluster.Quick(4) as nodes:
            writer = cluster.Connection(nodes[0])
            self.addCleanup(writer.close)
            for key in range(KEYS):
                writer.command("SET", f"k{key}", key)
            writer.command("SET", "large", large)
            for dead in (None, nodes[3]):
                if dead is not None:
                    dead.kill()
                alive = [node for node in nodes.nodes if node is not dead]
                for node in alive:
                    with cluster.Connection(node) as connection:
                        for key in range(KEYS):
                            self.assertEqual(connection.command("GET", f"k{key}", "QUORUM"),
                                             str(key), f"n{node.number}")
                        self.assertEqual(connection.command("GET", "large", "QUORUM"), large)
                        if dead is None:
                            self.assertEqual(connection.command("GET", "k1", "ALL"), "1")
                            self.assertEqual(connection.command("GET", "large", "ALL"), large)
                            connection.command("CONSISTENCY", "QUORUM")
                            self.assertEqual(connection.command("DBSIZE"), KEYS + 1)
            self.assertEqual(total(alive, "replica_contradictions"), 0)


def is_all(node, key, value):
    return node.command("GET", key, "ALL") == value


@contextlib.contextmanager
def stopped(node):
    def has_stopped():
        states = [pathlib.Path(thread).read_bytes().rpartition(b") ")[2][:1]
                  for thread in glob.glob(f"/proc/{node.process.pid}/task/*/stat")]
        return set(states) == {b"T"} or states
    node.signal(signal.SIGSTOP)
    try:
        harness.await_true("all threads have stopped", has_stopped, despite=(OSError,))
        yield
    finally:
        node.signal(signal.SIGCONT)


def damage(node, old, new):
    """Changes bytes in the memory of a process that this test has started, wherever they stand.
    Some of those places are buffers that it uses again, so it stands still while they change."""
    places = []
    with open(f"/proc/{node.process.pid}/maps", encoding="ascii") as maps, \
            open(f"/proc/{node.process.pid}/mem", "r+b", buffering=0) as memory:
        for line in maps:
            span, rights, _, _, inode = line.split()[:5]
            if rights[:2] != "rw" or inode != "0":
                continue
            begin, end = (int(part, 16) for part in span.split("-"))
            if end - begin > 1 << 30:       # a sanitizer's map of the memory
                continue
            try:
                content = os.pread(memory.fileno(), end - begin, begin)
            except OSError:     # the kernel's own
                continue
            places += [begin + found.start() for found in re.finditer(re.escape(old), content)]
        changed = 0
        with stopped(node):
            for place in places:
                with contextlib.suppress(OSError):      # it has been given back
                    if os.pread(memory.fileno(), len(old), place) == old:
                        changed += os.pwrite(memory.fileno(), new, place) > 0
    return changed


def key_to_damage(asked, victim):
    key, value = f"bad{victim.number}", f"the value of node {victim.number} is right"
    assert asked.command("SET", key, value) == "OK"
    for other in range(50):     # so that nothing but the key itself has it
        asked.command("SET", f"{{{key}}}{other}", other)
    return key, value


class Contradictions(unittest.TestCase):
    """The memory of one replica goes bad."""

    def test_what_a_majority_has_is_served(self):
        with cluster.Cluster(3) as nodes:
            for victim in nodes.nodes:
                key, value = key_to_damage(nodes[0], victim)
                self.assertEqual(nodes[0].command("GET", key, "ALL"), value)
                self.assertGreater(damage(victim, value.encode(), value.upper().encode()), 0)
                for node in [victim, *nodes.nodes]:
                    self.assertEqual(node.command("GET", key, "QUORUM"), value)
                    answer = node.command("GET", key, "ALL")
                    if answer != value:     # it has not been mended yet
                        self.assertTrue(answer.startswith("CLUSTERDOWN"), answer)
                        self.assertIn(f"n{victim.number}", answer)
                cluster.await_true("the replica is mended", functools.partial(is_all, victim, key,
                                                                              value))
            self.assertGreater(total(nodes.nodes, "replica_contradictions"), 0)
            logs = "".join(node.log() for node in nodes.nodes)
            self.assertIn("event=replicas_contradict", logs)


class TwoNodes(unittest.TestCase):
    """At this cluster version the second node does not vote."""

    def test_both_are_asked_and_either_is_mended(self):
        with cluster.Cluster(2, "--initial-cluster-version", "0.8") as nodes:
            for victim in nodes.nodes:
                key, value = key_to_damage(nodes[0], victim)
                is_whole = functools.partial(is_all, nodes[1], key, value)
                cluster.await_true("both have the key", is_whole)
                self.assertGreater(damage(victim, value.encode(), value.upper().encode()), 0)
                cluster.await_true("the replica is mended", is_whole)
                self.assertIn("event=replica_mended", victim.log())
            nodes[1].kill()
            answer = nodes[0].command("GET", key, "ALL")
            self.assertTrue(answer.startswith("NOQUORUM") and answer.endswith("n2"), answer)
            self.assertEqual(nodes[0].command("GET", key, "QUORUM"), value)


if __name__ == "__main__":
    harness.main()
