#!/usr/bin/python3
"""Replicas whose memory goes bad: found, mended, and never read above ANY."""
import re
import threading
import unittest

import cluster
import harness

LONG = "x" * 9000
# Nodes compare their replicas all the time, and may repair a key before the test has looked.
ATTEMPTS = 3


def fields(flat):
    return dict(zip(flat[::2], flat[1::2]))


def await_held(node, key):
    """Waits until the node's own replica has the key.  A read at ANY would not show that, because
    the leader may answer it."""
    harness.await_true(f"n{node.number} holds {key}", lambda: not isinstance(
        node.command("DEBUG", "OBJECT", key), cluster.Error))


class Replicas(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = cluster.Quick(3, "--strong-reads", "lease", *cluster.PATIENT, is_steady=True)
        cls.nodes.__enter__()
        cls.addClassCleanup(cls.nodes.__exit__)
        cls.asker = cluster.Connection(cls.nodes[0], timeout_s=60)
        cls.addClassCleanup(cls.asker.close)
        for i in range(500):
            cluster.ask_until_node(cls.nodes[0], "SET", f"key:{i}", f"value {i}")

    def route(self, key):
        route = {}

        def has_leader():
            route.update(fields(self.asker.command("ROUTE", key)))
            return bool(route["leader"])
        harness.await_true("it has a leader", has_leader)
        return route

    def node_of(self, name):
        return self.nodes[int(name[1:]) - 1]

    def followers(self, key):
        route = self.route(key)
        return [self.node_of(name) for name in route["replicas"] if name != route["leader"]]

    def verify(self, *arguments):
        report = fields(self.asker.command("VERIFY", *arguments))
        self.assertEqual(report["missing"], 0)
        return report

    def test_equal_replicas(self):
        report = self.verify()
        self.assertEqual((report["partitions"], report["wrong"], report["disputed"]), (256, 0, 0))
        self.assertGreaterEqual(report["keys"], 500)
        partition = self.route("key:1")["partition"]
        for node in self.nodes.nodes:
            tree = fields(node.command("MERKLE", "ROOT", partition))
            self.assertEqual(len(set(fields(tree["roots"]).values())), 1)
        tree = fields(self.asker.command("MERKLE", "TREE", partition, "n2"))
        self.assertEqual(len(tree["leaves"]), 64)
        root = sum(int(fields(leaf)["n2"], 16) for leaf in tree["leaves"]) % 2 ** 64
        self.assertEqual(fields(tree["roots"]), {"n2": f"{root:016x}"})
        self.assertEqual(fields(self.asker.command("MERKLE", "DIFF", partition))["leaves"], [])

    def test_every_kind_of_value(self):
        """The damaged node itself is asked, because a follower answers reads at ANY from its
        replica."""
        many = [str(i) for i in range(600)]
        self.asker.command("SET", "text", "short")
        self.asker.command("SET", "number", 1234567890123)
        self.asker.command("SET", "long", LONG)
        self.asker.command("RPUSH", "small list", "a", "b", "c")
        self.asker.command("RPUSH", "large list", *many)
        self.asker.command("HSET", "large hash", *many)
        reads = {"text": ("GET", "text"), "number": ("GET", "number"), "long": ("GET", "long"),
                 "small list": ("LRANGE", "small list", 0, -1),
                 "large list": ("LRANGE", "large list", 0, -1),
                 "large hash": ("HVALS", "large hash")}
        for key, read in reads.items():
            with self.subTest(key):
                right = self.asker.command(*read)
                follower = self.followers(key)[0]
                with cluster.Connection(follower) as own:
                    own.command("CONSISTENCY", "ANY")
                    await_held(follower, key)
                    self.assertEqual(own.command(*read), right)
                    partition = self.route(key)["partition"]
                    for _ in range(ATTEMPTS):
                        self.assertEqual(own.command("DEBUG", "CORRUPT", key), "OK")
                        found = fields(self.asker.command("MERKLE", "DIFF", partition))
                        if found["leaves"]:
                            break
                    self.assertEqual(len(found["leaves"]), 1)
                    finding = fields(found["findings"][0])
                    self.assertEqual((finding["key"], finding["node"], finding["outcome"]),
                                     (key, f"n{follower.number}", "mended"))
                    self.assertEqual(own.command(*read), right)

    def test_found_without_being_asked(self):
        follower = self.followers("key:2")[0]
        self.assertEqual(follower.command("DEBUG", "CORRUPT", "key:2"), "OK")
        harness.await_true("the key is mended",
                           lambda: follower.command("GET", "key:2", "ANY") == "value 2",
                           pause_s=0.1)
        harness.await_true("it is logged", lambda: "event=replica_mended" in follower.log())
        info = follower.command("INFO", "partitions")
        self.assertIn("partitions_disputed:0", info)

    def test_a_wrong_leader_hands_over(self):
        for _ in range(ATTEMPTS):
            route = self.route("key:3")
            leader = self.node_of(route["leader"])
            self.assertEqual(leader.command("DEBUG", "CORRUPT", "key:3"), "OK")
            report = self.verify(route["partition"])
            # The damaged node was still the leader when it was compared.
            if report["wrong"] and "event=wrong_leader" in leader.log():
                break
        self.assertEqual((report["wrong"], report["mended"]), (1, 1))
        self.assertEqual(self.asker.command("GET", "key:3"), "value 3")
        harness.await_true("it is mended",
                           lambda: leader.command("GET", "key:3", "ANY") == "value 3")
        self.assertIn("event=wrong_leader", leader.log())

    def test_a_wrong_answer_is_forgotten(self):
        """A replica with a wrong number answers wrongly, and would do so again when it leads."""
        self.asker.command("SET", "counter", 17)
        partition = self.route("counter")["partition"]
        self.verify(partition)
        follower = self.followers("counter")[0]
        await_held(follower, "counter")

        def version():
            return self.nodes[0].json({"type": "CLIENT", "command": "GET counter"})["version"]

        def is_forgotten():
            return f"partition={partition} answers=true" in follower.log()

        def is_mended_between(first, end):
            found = re.findall(rf"event=replica_mended partition={partition} keys=\d+ index=(\d+)",
                               follower.log())
            return any(first <= int(index) < end for index in found)
        for seq in range(1, ATTEMPTS + 1):
            once = ("ONCE", "7", seq, "INCR", "counter")
            before = version()
            self.assertEqual(follower.command("DEBUG", "CORRUPT", "counter"), "OK")
            self.assertEqual(self.asker.command(*once), 17 + seq)
            after = version()
            harness.await_true("what it remembers is mended, or the key was before the write",
                               lambda: is_forgotten() or is_mended_between(before, after))
            if is_forgotten():
                break
        self.assertTrue(is_forgotten())
        leader = self.node_of(self.route("counter")["leader"])
        self.assertEqual(leader.command("FAILOVER", f"n{follower.number}"), "OK")
        harness.await_true("it leads",
                           lambda: self.node_of(self.route("counter")["leader"]) is follower)
        self.assertEqual(self.asker.command(*once), 17 + seq)

    def test_no_majority(self):
        """Two of three replicas disagree about a value.  The dispute stays open until the third is
        back, or the operator settles it."""
        for key, settle in (("third", False), ("operator", True)):
            self.asker.command("SET", key, LONG)
            self.verify(self.route(key)["partition"])
            away, wrong = sorted(self.followers(key), key=lambda node: -node.number)
            if away is self.nodes[0]:
                away, wrong = wrong, away
            # This node keeps the right value, whichever node leads later.
            right, = set(self.nodes.nodes) - {away, wrong}
            for node in (right, wrong):
                await_held(node, key)
            away.kill()
            partition = self.route(key)["partition"]
            for _ in range(ATTEMPTS):
                self.assertEqual(wrong.command("DEBUG", "CORRUPT", key, "DROP"), "OK")
                self.asker.command("APPEND", key, "")
                if self.verify(partition)["disputed"]:
                    break
            cluster.await_true("reads are refused", lambda k=key: str(
                self.asker.command("GET", k)).startswith("CLUSTERDOWN"))
            # The leader must not serve the disputed key under its lease either.
            leader = self.node_of(self.route(key)["leader"])
            cluster.await_true("by the leader, too", lambda k=key, n=leader: str(
                n.command("GET", k)).startswith("CLUSTERDOWN"))
            self.assertIn(self.asker.command("GET", key, "ANY"), (LONG, ""))
            if settle:
                report = fields(self.asker.command("REPAIR", partition, "FROM", f"n{right.number}"))
                self.assertEqual((report["disputed"], report["mended"]), (0, 1))
                self.assertEqual(self.asker.command("GET", key), LONG)
            away.start()
            cluster.await_true("reads are answered",
                               lambda k=key: self.asker.command("GET", k) == LONG)
            cluster.await_true("it is mended",
                               lambda k=key, n=wrong: n.command("GET", k, "ANY") == LONG)

    def test_arguments(self):
        for words, error in ((("VERIFY", 256), "partition must be from"),
                             (("VERIFY", "x"), "partition must be from"),
                             (("REPAIR", 1, "FROM", "nobody"), "there is no node 'nobody'"),
                             (("REPAIR", 1, "AND", "n1"), "syntax error"),
                             (("MERKLE", "ROOT", 1, "nobody"), "there is no node 'nobody'")):
            self.assertIn(error, self.asker.command(*words))


class LoneNode(unittest.TestCase):
    def test_restart_mends(self):
        """A lone node has no replica to repair a value from, but a restart reloads it from disk."""
        with cluster.Cluster(1) as nodes:
            node = nodes[0]
            node.command("SET", "k", "value")
            self.assertEqual(fields(node.command("VERIFY"))["disputed"], 0)
            self.assertEqual(node.command("DEBUG", "CORRUPT", "k"), "OK")
            self.assertEqual(fields(node.command("VERIFY"))["disputed"], 1)
            self.assertIn("CLUSTERDOWN", node.command("GET", "k"))
            self.assertIn("TRYAGAIN", node.command("GET", "k", "ANY"))
            node.stop()
            node.start()
            self.assertEqual(node.command("GET", "k"), "value")

    def test_writes_during_a_comparison_are_no_damage(self):
        """The partition is so large that a step of the comparison would end within a leaf."""
        batches, done = 100, threading.Event()

        def write(connection, turn):
            keys = (f"{{one}}{turn % batches}.{i}" for i in range(1000))
            return connection.command("MSET", *(word for key in keys for word in (key, turn)))

        def go_on(connection):
            for turn in range(batches, 1000 * batches):
                if done.is_set() or write(connection, turn) != "OK":
                    return
        with cluster.Cluster(1) as nodes, cluster.Connection(nodes[0], 60) as writer, \
                cluster.Connection(nodes[0], 60) as asker:
            self.assertEqual({write(writer, turn) for turn in range(batches)}, {"OK"})
            thread = threading.Thread(target=go_on, args=(writer,))
            thread.start()
            try:
                reports = [fields(asker.command("VERIFY")) for _ in range(20)]
            finally:
                done.set()
                thread.join()
            self.assertEqual({report["disputed"] for report in reports}, {0})
            self.assertNotIn("replicas_disputed", nodes[0].log())


if __name__ == "__main__":
    harness.main()
