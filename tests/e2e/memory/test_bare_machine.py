#!/usr/bin/python3
"""The limit that a node gives itself without maxmemory and a container.  The machine only seems to
be small, so nothing is killed: the memory that the node holds is compared with its size instead.
"""

import os
import pathlib
import re
import subprocess
import tempfile
import unittest
import urllib.request

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from test_cgroups import MIB, info

MACHINE = 160 * MIB
OPTIONS = ("--partitions", "16", "--appendfsync", "no")
CACHE = ("--maxmemory-policy", "allkeys-lru")
VALUE = b"v" * 30000
SMALL = []


def setUpModule():
    library = unittest.enterModuleContext(tempfile.NamedTemporaryFile(suffix=".so"))
    subprocess.run(["gcc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library.name,
                    os.path.join(harness.ROOT, "tests/e2e/machine_size.c")], check=True)
    SMALL.extend(["env", f"LD_PRELOAD={library.name}", f"MACHINE_BYTES={MACHINE}"])


def make_small(node):
    plain = node.command_line
    node.command_line = lambda: [*SMALL, *plain()]
    return node


def held_by(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text("ascii")
    return int(re.search(r"RssAnon:\s*(\d+) kB", status)[1]) * 1024


class Case(harness.TestCase):
    def fill(self, client, after_each=lambda: None):
        """Writes until that is refused, or the machine would be overfull.  Returns the keys that
        were stored, and the error or None."""
        keys = []
        while len(keys) * len(VALUE) < MACHINE:
            batch = [f"key:{len(keys) + i}" for i in range(20)]
            replies = client.pipeline([("SET", key, VALUE) for key in batch])
            keys += [key for key, reply in zip(batch, replies) if reply == b"OK"]
            after_each()
            if errors := [reply for reply in replies if reply != b"OK"]:
                return keys, str(errors[0])
        return keys, None

    def takes_writes(self, client):
        harness.await_true("a write is taken", lambda: client.call("SET", "more", VALUE) == b"OK")

    def needs_bare_machine(self, node):
        if int(info(node)["total_system_memory"]) != MACHINE:
            self.skipTest("the tests' own container is smaller")


class Standalone(Case):
    def start(self, *options):
        self.server = self.enterContext(make_small(harness.Server(*OPTIONS, *options)))
        self.needs_bare_machine(self.server)
        return self.enterContext(wire.Client(self.server.port, 60))

    def test_a_full_machine_refuses_writes_and_evicts_nothing(self):
        client = self.start(*CACHE)
        keys, error = self.fill(client, lambda: self.assertLess(held_by(self.server), MACHINE))
        self.assertRegex(str(error), "OOM command not allowed .* filled the machine")
        self.assertGreater(len(keys) * len(VALUE), MACHINE * 0.6)
        self.assertIn("OOM", str(client.call("SETRANGE", "long", 100 * MIB, "x")))
        self.assertEqual(client.call("EXISTS", *keys), len(keys))
        self.assertEqual(info(self.server)["evicted_keys"], "0")
        harness.await_true("it says so", lambda: "event=machine_full" in self.server.log())
        self.assertEqual(client.call("DEL", *keys[:1000]), 1000)
        self.takes_writes(client)

    def test_what_it_shows(self):
        port = harness.free_port()
        client = self.start(*CACHE, "--metrics-port", str(port))
        shown = info(self.server)
        self.assertEqual(shown["maxmemory_effective"], shown["maxmemory_machine"])
        self.assertTrue(0.8 < int(shown["maxmemory_machine"]) / MACHINE <= 0.9, shown)
        self.assertEqual((shown["maxmemory"], client.call("CONFIG", "GET", "maxmemory")[1]),
                         ("0", b"0"))
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as page:
            metrics = page.read().decode()
        self.assertRegex(metrics, r"(?m)^minidb_machine_limit_bytes(\{.*\})? [1-9]")
        self.assertRegex(metrics, r"(?m)^minidb_memory_evicts(\{.*\})? 0")

    def test_a_maxmemory_is_never_lowered(self):
        client = self.start("--maxmemory", "1gb")
        self.assertIsNone(self.fill(client)[1])
        self.assertEqual(info(self.server)["maxmemory_effective"], str(1 << 30))
        client.call("CONFIG", "SET", "maxmemory", 0)
        harness.await_true("it is full", lambda: "OOM" in str(client.call("SET", "k", "v")))
        client.call("CONFIG", "SET", "maxmemory", "1gb")
        self.takes_writes(client)


class SmallFollower(Case):
    def start(self, *options):
        self.nodes = cluster.Cluster(3, *OPTIONS, *options, is_steady=False)
        self.small = make_small(self.nodes[2])
        self.enterContext(self.nodes)
        self.needs_bare_machine(self.small)
        self.nodes.hand_to(self.nodes[0])
        self.client = self.enterContext(wire.Client(self.nodes[0].port, 60))

    def keep_up(self):
        """The follower tells only of what has reached it."""
        cluster.ask_until_node(self.nodes[0], "GET", "k", "ALL")

    def test_it_stops_the_writes_of_its_leader_and_nobody_evicts(self):
        self.start(*CACHE)
        # A limit that is taken away must not leave the leader with an endless quota.
        for limit in "1gb", 0:
            self.small.command("CONFIG", "SET", "maxmemory", limit)
        keys, error = self.fill(self.client, self.keep_up)
        self.assertRegex(str(error), "OOM command not allowed .* n3 is full")
        self.assertLess(held_by(self.small), MACHINE)
        self.assertIn("OOM", str(self.client.call("SETRANGE", "long", 100 * MIB, "x")))
        self.assertEqual(self.client.call("EXISTS", *keys), len(keys))
        self.assertEqual(self.client.call("DEL", *keys[:1000]), 1000)
        self.takes_writes(self.client)
        self.assertEqual([info(node)["evicted_keys"] for node in self.nodes.nodes], ["0"] * 3)
        self.assertIn("OOM", str(self.client.call("SETRANGE", "long", 100 * MIB, "x")))

    def test_the_upgrade_names_it_and_waits(self):
        self.start("--initial-cluster-version", "0.8")
        keys, error = self.fill(self.client, self.keep_up)
        self.assertEqual((error, info(self.small)["maxmemory_effective"]), (None, "0"))

        def is_named(is_wanted):
            return all(("maxmemory on n3 " in info(node)["minidb_upgrade"]) == is_wanted
                       for node in self.nodes.nodes)
        for restarts in True, False:
            cluster.await_true("it is named", lambda: is_named(True))
            self.assertRegex(self.nodes[1].command("CLUSTER", "UPGRADE"), "stays at .* n3 ")
            if restarts:
                self.small.stop()
                self.small.start()
        self.assertEqual(self.client.call("DEL", *keys), len(keys))
        cluster.await_true("it has room", lambda: is_named(False))
        cluster.await_true("it rises", lambda: self.nodes[0].command("CLUSTER", "UPGRADE") == "OK")
        cluster.await_true("it has a limit",
                           lambda: info(self.small)["maxmemory_effective"] != "0")


if __name__ == "__main__":
    harness.main(skip="with a sanitizer's allocator the server does not know its memory"
                 if "asan" in harness.MINIDB else None)
