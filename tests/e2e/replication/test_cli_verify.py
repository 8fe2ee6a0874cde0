#!/usr/bin/python3
"""minidb-cli verify: it finds nothing wrong with a cluster whose nodes are killed, and finds what
is wrong with Redis and its replicas, and with a minidb that has a known bug."""

import contextlib
import os
import signal
import subprocess
import sys
import unittest.mock
import xml.dom.minidom

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from relay import Relay

sys.path.insert(0, os.path.join(harness.ROOT, "tests", "mutants"))

import mutants                                                     # noqa: E402

KEYS = 3                                            # in use at a time
ROUNDS = 10                                         # one is enough, but nothing promises it
BRISK = ("--keys", str(KEYS), "--rate", "5000")
TORN = r"reads that saw a part of one +[1-9]"


@contextlib.contextmanager
def mutant(name):
    """Servers that are started within it have this bug."""
    with unittest.mock.patch.object(harness, "MINIDB", *mutants.build("minidb")), \
         unittest.mock.patch.dict(os.environ, MINIDB_MUTANT=name):
        yield


class Verify:
    """The command, running until the test has seen enough."""

    def __init__(self, test, port, *options):
        self.process = subprocess.Popen(
            [harness.MINIDB_CLI, "-p", str(port), "verify", "--duration", "600", *options],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        test.addCleanup(self.process.stdout.close)
        test.addCleanup(self.process.wait)
        test.addCleanup(self.process.kill)

    def end(self):
        """(exit status, what it said)"""
        said = self.process.communicate(timeout=harness.WAIT_S * 2)[0]
        return self.process.returncode, said

    def interrupt(self):
        self.process.send_signal(signal.SIGINT)
        return self.end()


def await_load(server):
    """Until keys have been used up and replaced, which takes hundreds of operations."""
    def newest():
        with wire.Client(server.port) as client:
            keys = client.call("KEYS", "minidb-verify:*")
        return keys if isinstance(keys, wire.Error) else max(
            (int(key.split(b":")[-1]) for key in keys), default=0)
    seen = []

    def has_gone_on():
        number = newest()
        if isinstance(number, wire.Error):
            return number
        seen.append(number)
        return number > seen[0] + KEYS
    cluster.await_true("the load goes on", has_gone_on)


def await_ledger(server, name):
    """A key of the transactions whose name goes on like this."""
    found = []

    def is_there():
        with wire.Client(server.port) as client:
            keys = client.call("KEYS", f"minidb-verify:*:{name}*")
        found.extend(keys if isinstance(keys, list) else [])
        return bool(found)
    cluster.await_true(f"a key of {name}", is_there)
    return found[0]


class Sound(harness.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = cluster.Quick(5, "--partitions", "32", "--chaos", "yes").__enter__()
        cls.addClassCleanup(cls.nodes.__exit__)

    def test_nodes_that_are_killed(self):
        nodes = self.nodes
        picture = os.path.join(nodes.directory, "picture.svg")
        verify = Verify(self, nodes[1].port, *BRISK, "--faults", "none", "--svg", picture)
        for at in (0, 1):
            await_load(nodes[2])
            nodes[at].kill()
            nodes[at].start()
        await_load(nodes[2])
        status, said = verify.interrupt()
        self.assertEqual(status, 0, said)
        self.assertRegex(said, r"SOUND: every promise was kept \(seed \d+\)")
        self.assertRegex(said, r" [1-9]\d* answered")
        self.assertRegex(said, r"jobs that a queue handed out +[1-9]")
        self.assertRegex(said, r"reads pipelined before a write +[1-9]")
        self.assertRegex(said, r"transactions over several keys +[1-9]\d*\n")
        xml.dom.minidom.parse(picture)
        self.assertEqual(cluster.ask_until(nodes, "DBSIZE"), 0, "its keys are deleted")

    def test_nodes_that_harm_themselves(self):
        """Whoever stops it stops the faults, too: also on a node that no other can reach."""
        nodes = self.nodes
        verify = Verify(self, nodes[0].port, "--faults", "partition", "--seed", "1")
        cluster.await_true("a fault is there", lambda: any(
            node.command("FAULT", "LIST") for node in nodes.nodes[1:]))
        status, said = verify.interrupt()
        self.assertEqual(status, 0, said)
        self.assertRegex(said, r"partition n[2-5]")
        for node in nodes.nodes:
            self.assertEqual(cluster.ask_until_node(node, "FAULT", "LIST"), [])

    def test_one_group_that_loses_its_leader_and_is_split(self):
        with cluster.Quick(3, "--partitions", "32", is_sharded=False) as nodes:
            leader = nodes.leader_of("a")
            other = next(node for node in nodes if node is not leader)
            verify = Verify(self, other.port, *BRISK, "--faults", "none")
            await_load(other)
            leader.kill()
            leader.start()
            await_load(other)
            await_ledger(other, "ledger-")
            cluster.ask_until(nodes, "CONFIG", "SET", "CLUSTER", "groups", 32)
            cluster.await_true("transactions span groups", lambda: any(
                "txn_writes:0" not in node.command("INFO", "transactions") for node in nodes))
            status, said = verify.interrupt()
            self.assertEqual(status, 0, said)
            self.assertEqual(cluster.ask_until(nodes, "DBSIZE"), 0, "its keys are deleted")

    def test_it_ends_by_itself(self):
        with harness.Server() as server:
            status, said = Verify(self, server.port, "--duration", "1").end()
            self.assertEqual(status, 0, said)
            self.assertIn("SOUND", said)
            self.assertRegex(said, r"transactions over several keys +[1-9]\d*\n")
            self.assertEqual(server.command("DBSIZE"), 0)

    def test_wrong_use(self):
        with harness.Server() as server:
            for words, expected in ((("--faults", "flood"), "no such fault: flood"),
                                    (("--levels", "most"), '--levels "most"'),
                                    (("--duration", "0"), '--duration "0"'),
                                    (("--keys",), "--keys")):
                status, said = Verify(self, server.port, *words).end()
                self.assertEqual(status, 2, said)
                self.assertIn(expected, said)
            status, said = Verify(self, server.port, "--faults", "partition").end()
            self.assertEqual(status, 1, said)
            self.assertIn("these faults are not possible", said)
            self.assertEqual(Verify(self, server.port, "--help").end()[0], 0)


class Teeth(harness.TestCase):
    def test_a_redis_primary_with_an_asynchronous_replica(self):
        """The replica hears nothing any more; the primary acknowledges, and is killed; the replica
        takes its place, as Sentinel would have it."""
        with harness.Server("--repl-diskless-sync", "no", kind="redis") as primary, \
             Relay(primary.port) as link:
            with harness.Server("--replicaof", f"127.0.0.1 {link.port}", kind="redis") as replica:
                harness.await_true("the replica follows",
                                   lambda: b"master_link_status:up" in replica.command("INFO"))
                verify = Verify(self, primary.port, *BRISK, "--nodes", f"127.0.0.1:{replica.port}")
                await_load(replica)
                link.is_cut = True
                await_load(primary)
                primary.kill()
                self.assertEqual(replica.command("REPLICAOF", "NO", "ONE"), b"OK")
                status, said = verify.interrupt()
                self.assertEqual(status, 1, said)
                self.assertRegex(said, r"acknowledged writes that were lost   [1-9]")
                self.assertIn("No order of the operations explains", said)
                self.assertIn("VIOLATED", said)
                self.assertIn("transactions over several keys were skipped", said)
                self.assertEqual(replica.command("DBSIZE"), 0)

    def test_a_job_that_is_stolen_and_one_that_is_repeated(self):
        with harness.Server() as server, wire.Client(server.port) as client:
            verify = Verify(self, server.port, *BRISK)
            await_load(server)
            queue = client.call("KEYS", "minidb-verify:*")[0].split(b":")[1]
            queue = b"minidb-verify:%s:queue:0" % queue
            stolen = int(client.call("BLPOP", queue, 0)[1])
            client.call("RPUSH", queue, stolen - 1)
            status, said = verify.interrupt()
            self.assertEqual(status, 1, said)
            self.assertRegex(said, r"acknowledged and lost +1\n +twice, or never pushed +1\n")

    def test_each_key_of_a_transaction_is_watched(self):
        """A list that has lost an entry, an account, a set, a hash and a sorted set."""
        for key, command, found in (
                (0, "LPOP", r"were lost +1\n(.*\n)+ +sets of keys without one order +1\n"),
                (3, "INCR", TORN), (7, "SPOP", TORN), (8, "DEL", TORN),
                (9, "ZPOPMIN", TORN)):
            with self.subTest(key), harness.Server("--partitions", "16") as server:
                verify = Verify(self, server.port, *BRISK)
                name = await_ledger(server, f"ledger-{key}:")
                server.command(command, name)
                status, said = verify.interrupt()
                self.assertEqual(status, 1, said)
                self.assertRegex(said, found)

    def test_transactions_that_do_not_wait_for_each_other(self):
        with mutant("MUT_OVERLAY_UNDRAINED"), \
             cluster.Quick(3, "--partitions", "32", "--chaos", "yes", is_sharded=False) as nodes:
            for node in nodes.nodes:        # commits are always under way
                self.assertEqual(node.command("FAULT", "DELAY", 2, "FOR", "1h"), "OK")
            for _ in range(ROUNDS):
                verify = Verify(self, nodes[0].port, *BRISK, "--faults", "none")
                await_load(nodes[0])
                status, said = verify.interrupt()
                if status != 0:
                    break
            self.assertEqual(status, 1, said)
            self.assertRegex(said, r"(a part of one|without one order) +[1-9]")

    def test_a_write_that_overtakes_the_read_before_it(self):
        with mutant("MUT_LOCAL_READ_OVERTAKEN"), \
             cluster.Quick(3, "--partitions", "32", "--chaos", "yes", is_sharded=False) as nodes:
            for node in nodes.nodes:        # a read index takes as long as a commit
                self.assertEqual(node.command("FAULT", "DELAY", 2, "FOR", "1h"), "OK")
            for _ in range(ROUNDS):
                verify = Verify(self, nodes[0].port, *BRISK, "--levels", "strong",
                                "--faults", "none")
                await_load(nodes[0])
                status, said = verify.interrupt()
                if status != 0:
                    break
            self.assertEqual(status, 1, said)
            self.assertRegex(said, r"that showed it +[1-9]")

    def test_a_minidb_with_a_known_bug(self):
        """Followers answer reads that ask the leader."""
        with mutant("MUT_READ_LOCAL"), \
             cluster.Quick(3, "--partitions", "32", "--chaos", "yes") as nodes:
            for node in nodes.nodes:        # followers are always behind
                self.assertEqual(node.command("FAULT", "DELAY", 2, "FOR", "1h"), "OK")
            for _ in range(ROUNDS):
                verify = Verify(self, nodes[0].port, *BRISK, "--levels", "strong",
                                "--faults", "none")
                await_load(nodes[0])
                status, said = verify.interrupt()
                if status != 0:
                    break
            self.assertEqual(status, 1, said)
            self.assertRegex(said, r"STRONG +[1-9]")


if __name__ == "__main__":
    harness.main()
