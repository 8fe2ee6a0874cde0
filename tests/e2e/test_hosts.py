#!/usr/bin/python3
"""Three hosts with a network between them that is cut: around a leader, in both directions or in
one, for all protocols or for one.

Whoever has no majority refuses, the others go on, and afterwards all have what was acknowledged.
Clients talk to all nodes meanwhile, and what they saw is judged.  ROUNDS=n repeats each cut and
wants the median of how long writes stood still within four election timeouts (`make chaos-hosts`).
"""
import os
import statistics
import time
import unittest

import cluster
import harness
import hosts
import wire

ROUNDS = int(os.environ.get("ROUNDS", "0"))
ELECTION_TIMEOUT_S = 0.25
GOES_ON_MUST_S = 4 * ELECTION_TIMEOUT_S
WITHIN_S = 30
REQUEST_TIMEOUT_MS = 1500
# A cut lasts longer than it takes to declare a node dead.
CUT_S = 3.0
KEY = "asked"


def members(node):
    """Returns this node's rows of NODES by id."""
    return {one["id"]: one for one in node.json({"type": "CLUSTER", "command": "NODES"})["data"]}


def states(node):
    return {name: one["state"] for name, one in members(node).items()}


def all_alive(nodes):
    seen = [states(node) for node in nodes]
    return all(set(one.values()) == {"ALIVE"} for one in seen) or seen


class Hosts(harness.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = hosts.HostCluster(3, "--request-timeout", str(REQUEST_TIMEOUT_MS))
        try:
            cls.nodes.start()
        except BaseException:
            cls.nodes.__exit__()
            raise

    @classmethod
    def tearDownClass(cls):
        cls.nodes.__exit__()

    def setUp(self):
        self.value = 0
        self.nodes.heal()
        self.settle()

    def tearDown(self):
        self.nodes.heal()

    def settle(self):
        cluster.await_true("all are alive", lambda: all_alive(self.nodes.nodes))
        self.nodes.wait_settled()

    def write(self, node):
        """Writes the next value, notes it if it is acknowledged, and returns the reply."""
        self.value += 1
        answer = node.command("SET", KEY, self.value)
        if answer == "OK":
            self.acknowledged = self.value
        return answer

    def leader_and_others(self):
        self.settle()
        leader = self.nodes.leader_of(KEY)
        return leader, [node for node in self.nodes.nodes if node is not leader]

    def goes_on(self, others):
        """Returns the seconds until one of the nodes acknowledges a write."""
        begin = time.monotonic()
        with cluster.Connection(others[0]) as first, cluster.Connection(others[1]) as second:
            while time.monotonic() < begin + WITHIN_S:
                for connection in first, second:
                    self.value += 1
                    if connection.command("SET", KEY, self.value) == "OK":
                        self.acknowledged = self.value
                        return time.monotonic() - begin
        raise AssertionError(f"nothing is acknowledged {WITHIN_S} s after the cut")

    def refuses(self, node):
        """Asserts that the node neither acknowledges a write nor answers a read."""
        for words in ("SET", KEY, "refused"), ("GET", KEY):
            answer = node.command(*words)
            self.assertIsInstance(answer, cluster.Error, words)
            self.assertRegex(answer, "^(NOQUORUM|UNKNOWN)")

    def is_alive(self, node, name):
        """Asserts that `node` sees `name` alive.  A late reply may make it a suspect for a
        moment."""
        def is_cleared():
            state = states(node)[name]
            self.assertIn(state, ("ALIVE", "SUSPECT"))
            return state == "ALIVE"
        cluster.await_true(f"{name} is not suspected", is_cleared)

    def heals(self):
        self.nodes.heal()
        self.settle()
        for node in self.nodes.nodes:
            cluster.await_true("a node serves", lambda n=node: self.write(n) == "OK")
        expected = str(self.acknowledged)
        for node in self.nodes.nodes:
            self.assertEqual(cluster.ask_until_node(node, "GET", KEY), expected)
            ask = {"type": "CLIENT", "command": f"GET {KEY}", "consistency": "ANY"}
            cluster.await_true("replicas converge", lambda n=node: n.json(ask)["data"] == expected)

    def under_load(self, story):
        """Runs the scenario under load, once or ROUNDS times.  The histories must be
        linearizable."""
        self.assertEqual(cluster.ask_until_node(self.nodes[0], "FLUSHALL"), "OK")
        load = cluster.Load(self.nodes, clients=6, counters=2, stay=50, timeout_s=5,
                            name=f"{self.id().rpartition('.')[2]}.")
        load.start()
        try:
            times = [story() for _ in range(max(1, ROUNDS))]
        finally:
            self.nodes.heal()
            load.stopped.set()
            load.join()
        load.check(self)
        self.assertGreater(load.operations(), 100)
        if times[0] is not None:
            print(f"{self.id()}: writes went on after {statistics.median(times):.2f} s "
                  f"(at most {max(times):.2f} s)", flush=True)
            if ROUNDS:
                self.assertLessEqual(statistics.median(times), GOES_ON_MUST_S, times)

    def cut_leader(self, *cuts, alive=False):
        """Cuts the leader off.  Each cut has a direction, "out" from the leader or "in" to it, and
        a protocol or None."""
        leader, others = self.leader_and_others()
        for other in others:
            for direction, protocol in cuts:
                self.nodes.cut(*((leader, other) if direction == "out" else (other, leader)),
                               protocol)
        took = self.goes_on(others)
        self.refuses(leader)
        if alive:
            time.sleep(CUT_S)
            for node in others:
                self.is_alive(node, f"n{leader.number}")
        self.heals()
        return took

    def test_leader_is_cut_off(self):
        self.under_load(lambda: self.cut_leader(("out", None), ("in", None)))

    def test_leader_is_deaf(self):
        self.under_load(lambda: self.cut_leader(("in", None)))

    def test_leader_is_mute(self):
        self.under_load(lambda: self.cut_leader(("out", None)))

    def test_leader_without_tcp_is_alive_and_leads_nothing(self):
        self.under_load(lambda: self.cut_leader(("out", "tcp"), ("in", "tcp"), alive=True))

    def test_without_udp_nobody_dies(self):
        def story():
            leader, _ = self.leader_and_others()
            for one in self.nodes.nodes:
                for other in self.nodes.nodes:
                    if one is not other:
                        self.nodes.cut(one, other, "udp")
            end = time.monotonic() + CUT_S
            while time.monotonic() < end:
                self.assertEqual(self.write(leader), "OK")
                for node in self.nodes.nodes:
                    self.assertNotIn("DEAD", states(node).values())
                time.sleep(0.05)
            self.heals()
        self.under_load(story)

    def test_a_replica_that_stands_still_is_named(self):
        """A replica without TCP receives no entries, although gossip sees it ALIVE."""
        one, two, lame = self.nodes.nodes
        for other in (one, two):
            self.nodes.cut(other, lame, "tcp")
            self.nodes.cut(lame, other, "tcp")
        cluster.await_true("the others go on", lambda: one.command("SET", KEY, "v") == "OK")
        for node in (one, two):
            cluster.await_true("it is named", lambda n=node: members(n)["n3"]["replicas_stuck"] > 0)
            self.is_alive(node, "n3")
            self.assertEqual(members(node)["n1"]["replicas_stuck"], 0)
            self.assertRegex(node.command("INFO", "raft"), r"raft_replicas_stuck:n3=\d+\r\n")
            cluster.await_true("the log names it",
                               lambda n=node: "event=replicas_stuck node=n3" in n.log())
        self.nodes.heal()
        for node in self.nodes.nodes:
            cluster.await_true("all move",
                               lambda n=node: members(n)["n3"]["replicas_stuck"] == 0)
        cluster.await_true("the log says so",
                           lambda: "event=replicas_move node=n3" in one.log())

    def test_everybody_alone(self):
        def story():
            for one in self.nodes.nodes:
                for other in self.nodes.nodes:
                    if one is not other:
                        self.nodes.cut(one, other)
            time.sleep(2 * ELECTION_TIMEOUT_S)
            for node in self.nodes.nodes:
                self.refuses(node)
            self.heals()
        self.under_load(story)


class Guards(harness.TestCase):
    """These tests start a node that listens beyond 127.0.0.1, in the test's own network."""

    def server(self, users, *options):
        hosts.ip("link", "set", "lo", "up")
        server = harness.Server("--host", "0.0.0.0", "--announce-host", "127.0.0.1",
                                "--partitions", "16", "--aclfile", "users.acl", *options)
        self.write(server, users)
        self.addCleanup(server.__exit__)
        return server

    def write(self, server, users):
        with open(os.path.join(server.directory, "users.acl"), "w", encoding="utf-8") as file:
            file.write(users)

    def test_no_start_with_an_open_door(self):
        member = self.server("user default off", "--cluster-port", str(harness.free_port()),
                             "--initial-cluster-version", "0.8")
        for server, why in ((self.server("user ann on"), "no password"), (member, "could join")):
            self.assertRaisesRegex(RuntimeError, why, server.start)
            server.stop()

    def test_a_files_password_guards_the_cluster_port_too(self):
        member = self.server("user default on >word ~* &* +@all",
                             "--cluster-port", str(harness.free_port()))
        self.assertRegex(member.start().command("PING"), b"^-NOAUTH")

    def test_no_command_opens_one(self):
        server = self.server("", "--requirepass", "word").start()
        with wire.Client(server.port) as admin:
            admin.call("AUTH", "word")
            self.assertIn("no password", str(admin.call("CONFIG", "SET", "requirepass", "")))
            self.assertEqual(admin.call("ACL", "SETUSER", "default", ">other"), b"OK")
            self.assertEqual(admin.call("CONFIG", "SET", "requirepass", ""), b"OK")
            self.assertIn("no password", str(admin.call("ACL", "SETUSER", "default", "nopass")))
            self.assertEqual(admin.call("ACL", "LOAD"), b"OK")
        self.assertRegex(server.command("PING"), b"^-NOAUTH")

    def test_stored_users_are_a_guard_if_they_have_a_password(self):
        server = self.server("", "--requirepass", "word").start()
        exposed = server.options[:-4]
        for options in exposed, [*exposed, "--insecure"]:
            server.stop()
            server.options = options
            self.assertRegex(server.start().command("PING"), b"^-NOAUTH")
        with wire.Client(server.port) as admin:
            admin.call("AUTH", "word")
            self.assertEqual(admin.call("CONFIG", "SET", "requirepass", ""), b"OK")
        server.stop()
        server.options = exposed
        self.assertRaisesRegex(RuntimeError, "no password", server.start)
        server.stop()


if __name__ == "__main__":
    try:
        hosts.enter()
    except unittest.SkipTest as why:
        harness.main(skip=why)
    harness.main()
