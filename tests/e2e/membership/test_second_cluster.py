"""test_second_cluster.py - a first node that has lost its disk founds no second cluster by mistake
(src/node/founding_guard.h), and says so if it has founded one."""

import json
import os
import re
import shutil
import socket
import sys
import tempfile
import unittest

import e2e_path  # noqa: F401
import certificates
import cluster
import harness
from cluster import await_true
from test_metrics import get

sys.path.insert(0, os.path.join(harness.ROOT, "tests", "released"))
import builds  # noqa: E402

SMALL = ("--partitions", "16")
# This undoes what spares the tests' clusters the wait.
AS_DEFAULT = ["--found-anyway", "no"]
OTHER = "0123456789abcdef" * 2


def greet(port, node="stranger"):
    """Sends the HELLO of a member of the cluster OTHER, and returns the answer's code."""
    hello = {"type": "HELLO", "protocol": 1, "channel": "raft", "node": node, "cluster": OTHER,
             "number": 5, "incarnation": 6, "boot": 1, "host": "127.0.0.1", "cluster_port": 1,
             "port": 2, "slot_port": 0, "weight": 1, "heartbeat": 50, "election_timeout": 250,
             "zone": "", "version": "0.9.0", "cluster_version": 9, "version_min": 2,
             "version_max": 9}
    with socket.create_connection(("127.0.0.1", port), harness.WAIT_S) as link:
        link.sendall(json.dumps(hello).encode() + b"\n")
        with link.makefile("rb") as lines:
            return json.loads(lines.readline())["code"]


def lose_disk(node):
    node.kill()
    shutil.rmtree(node.directory)
    os.remove(node.log_path)
    node.program, node.options = harness.MINIDB, AS_DEFAULT


def is_paging(node):
    return "raft_second_cluster:1" in node.command("INFO", "raft")


class LostDisk(harness.TestCase):
    def assert_refused(self, node):
        node.start(wait=False)
        self.assertEqual(node.process.wait(harness.WAIT_S), 1)
        self.assertRegex(node.log().splitlines()[-1], r"is empty, but node 'n[23]' .* of cluster "
                         r"[0-9a-f]{32} .*--seed .*--found-anyway yes$")
        self.assertNotIn("event=listening", node.log())

    def test_it_stays_out_until_it_has_a_seed(self):
        with cluster.Quick(3, *SMALL, is_steady=False) as nodes:
            first = nodes[0]
            self.assertEqual(first.command("SET", "k", "v"), "OK")
            first.await_dispensable()
            lose_disk(first)
            self.assert_refused(first)

            # A service manager goes on trying, also while the others are down.
            nodes[1].kill()
            nodes[2].kill()
            self.assert_refused(first)

            nodes[1].start()
            nodes[2].start()
            first.options = [*AS_DEFAULT, "--seed", f"127.0.0.1:{nodes[1].cluster_port}"]
            first.start()
            self.assertEqual(cluster.ask_until_node(first, "GET", "k"), "v")
            self.assertNotIn("cluster-exists", os.listdir(first.directory))

    def test_without_a_cluster_port(self):
        first = harness.Server(*SMALL, *AS_DEFAULT, "--node-id", "n1")
        self.addCleanup(shutil.rmtree, first.directory)
        self.addCleanup(first.kill)
        first.start()
        seed = f"127.0.0.1:{first.port + harness.CLUSTER_PORT_OFFSET}"
        for name in "n2", "n3":
            self.enterContext(harness.Server(*SMALL, "--node-id", name, "--seed", seed))
        first.kill()
        # A member that backed off would be missed in most of these starts.
        for _ in range(8):
            shutil.rmtree(os.path.join(first.directory, "data"))
            os.remove(first.log_path)
            first.launch()
            harness.await_true("it decides", lambda: first.process.poll() is not None
                               or "event=listening" in first.log())
            self.assertRegex(first.log(), "is empty, but node 'n[23]'")
            self.assertEqual(first.process.wait(harness.WAIT_S), 1)

    def test_with_a_secret_and_tls_and_threads(self):
        nodes = cluster.Cluster(2, *SMALL, "--cluster-secret", "known to all", is_steady=False)
        authority = certificates.Authority(os.path.join(nodes.directory, "tls"))
        nodes.options += ["--tls-cluster", "yes", "--tls-ca-cert-file", authority.file,
                          "--tls-cert-file", authority.path("n1.crt"),
                          "--tls-key-file", authority.path("n1.key"), "--io-threads", "2"]
        nodes[0].options = AS_DEFAULT
        with nodes:
            lose_disk(nodes[0])
            self.assert_refused(nodes[0])

    @unittest.skipIf(builds.missing(), builds.missing())
    def test_members_of_the_release_before_are_noticed(self):
        nodes = cluster.Cluster(2, *SMALL, is_steady=False)
        nodes[0].program = nodes[1].program = builds.server()
        with nodes:
            lose_disk(nodes[0])
            self.assert_refused(nodes[0])

    def test_a_file_that_keeps_the_option_is_named(self):
        with tempfile.TemporaryDirectory() as home:
            path = os.path.join(home, "minidb.conf")
            with open(path, "w", encoding="ascii") as file:
                file.write("found-anyway yes\n")
            for has_data in False, True:
                with harness.Server(path, directory=home) as server:
                    self.assertEqual("event=found_anyway_left" in server.log(), has_data)

    def test_told_so_it_founds_one_and_pages(self):
        with cluster.Cluster(2, *SMALL, is_steady=False) as nodes:
            first, port = nodes[0], harness.free_port()
            lose_disk(first)
            self.assert_refused(first)
            old = re.search(r"of cluster (\w+)", first.log())[1]
            first.options = ["--found-anyway", "yes", "--metrics-port", str(port)]
            first.start()
            await_true("it pages", lambda: is_paging(first))
            self.assertIn("\nminidb_second_cluster 1\n", get(port, "/metrics")[2])
            own, = re.findall(rf"level=error event=second_cluster cluster=(\w{{32}}) "
                              rf"other_cluster={old} node=n2 ", first.log())
            self.assertNotEqual(own, old)
            doctor = certificates.run(harness.MINIDB_CLI, "-p", first.port, "doctor")
            self.assertIn("second-cluster", doctor.stdout)
            self.assertEqual(first.command("SET", "k", "v"), "OK")

            # With data it neither waits nor refuses.
            first.stop()
            os.remove(first.log_path)
            first.options = AS_DEFAULT
            first.start()
            self.assertEqual(first.command("GET", "k"), "v")
            self.assertNotIn("founding_waits", first.log())


class FirstStart(harness.TestCase):
    def waiting(self):
        """Returns a node that listens for members, and its cluster port."""
        port = harness.free_port()
        server = harness.Server("--cluster-port", str(port), *AS_DEFAULT)
        self.addCleanup(shutil.rmtree, server.directory)
        self.addCleanup(server.kill)
        server.launch()
        await_true("it listens", lambda: "event=founding_waits" in server.log())
        return server, port

    def test_nodes_that_start_together_form_a_cluster(self):
        nodes = cluster.Cluster(2, *SMALL, *AS_DEFAULT)
        self.addCleanup(nodes.__exit__)
        nodes[1].start(wait=False)
        nodes[0].start()
        nodes[1].wait_serving()
        self.assertIn("this node is about to found the cluster", nodes[1].log())

        # A node that is not alone only logs a greeting.
        await_true("it is logged", lambda: greet(nodes[0].cluster_port) == "CLUSTER"
                   and "stranger" in nodes[0].log())
        self.assertFalse(is_paging(nodes[0]))
        self.assertNotIn("second_cluster", nodes[0].log())

    def test_a_standalone_node_only_pages_at_a_later_greeting(self):
        with harness.Server(*AS_DEFAULT) as server:
            self.assertNotIn("founding_waits", server.log())
            self.assertIn(b"raft_second_cluster:0", server.command("INFO", "raft"))
            self.assertEqual(greet(server.port + harness.CLUSTER_PORT_OFFSET), "CLUSTER")
            await_true("it pages", lambda: f"other_cluster={OTHER} node=stranger" in server.log())
            self.assertIn(b"raft_second_cluster:1", server.command("INFO", "raft"))
            self.assertEqual(server.command("SET", "k", "v"), b"OK")

    def test_a_standalone_node_starts_although_its_cluster_port_is_taken(self):
        server = harness.Server(*AS_DEFAULT)
        with socket.create_server(("127.0.0.1", server.port + harness.CLUSTER_PORT_OFFSET)), server:
            self.assertIn("event=cluster_port_closed", server.log())

    def test_a_name_with_control_characters_is_not_printed(self):
        server, port = self.waiting()
        self.assertEqual(greet(port, "a\nb"), "CLUSTER")
        self.assertEqual(server.process.wait(harness.WAIT_S), 1)
        self.assertIn(f"node 'a?b' (127.0.0.1 port 1) of cluster {OTHER}", server.log())

    def test_a_stop_while_it_waits_founds_nothing(self):
        server, _ = self.waiting()
        self.assertEqual(server.stop(), 0)
        self.assertEqual(os.listdir(server.directory), ["log"])

    def test_a_start_that_failed_does_not_spare_the_next_one_the_wait(self):
        port = harness.free_port()
        server = harness.Server("--cluster-port", str(port), *AS_DEFAULT)
        self.addCleanup(shutil.rmtree, server.directory)
        self.addCleanup(server.kill)
        for taken, words in (port, "cluster port"), (server.port, "127.0.0.1 port"):
            with socket.create_server(("127.0.0.1", taken)):
                server.launch()
                self.assertEqual(server.process.wait(harness.WAIT_S), 1)
            self.assertRegex(server.log().splitlines()[-1], f"cannot listen on .*{words} {taken}")
        server.launch()
        await_true("it waits again", lambda: server.log().count("event=founding_waits") == 2)


if __name__ == "__main__":
    harness.main()
