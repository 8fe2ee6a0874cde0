#!/usr/bin/python3
"""Nodes whose clients have to speak TLS speak it with each other too, although no option says so:
in a new cluster, and in one that release 0.8.0 has left with plain links."""

import contextlib
import os
import shutil
import signal
import socket
import tempfile
import time

import e2e_path  # noqa: F401
import cluster
import harness
from certificates import Authority, ask, must

SMALL = ("--partitions", "16", "--aof-segment-size", "1mb")
BEHIND = ("--initial-cluster-version", "0.8")
REFUSAL = "this node speaks TLS only"
REMEDIES = ("certificates that serve between nodes", "tls-cluster no")


def field(node, name):
    lines = node.command("INFO", "everything").splitlines()
    return next(line for line in lines if line.startswith(name + ":")).partition(":")[2]


def modes(nodes):
    return [node.command("CONFIG", "GET", "tls-cluster")[1] for node in nodes.running()]


def await_modes(nodes, *wanted):
    cluster.await_true("the modes", lambda: modes(nodes) == list(wanted) or modes(nodes))


def await_links(nodes, *plain):
    """Waits until each node has its four links with each other one, `plain` of them without TLS."""
    wanted = [(4 * len(plain) - 4, count) for count in plain]

    def are_there():
        seen = [(int(field(node, "cluster_links_up")), int(field(node, "cluster_plain_links")))
                for node in nodes.running()]
        return seen == wanted or seen
    cluster.await_true("the links", are_there)


def await_line(node, line):
    cluster.await_true(line, lambda: line in node.log())


def plain_answer(node):
    with socket.create_connection((node.host, node.cluster_port), 10) as link:
        return ask(link, "hello")


def restart(node):
    node.stop()
    node.start()


@harness.needs("openssl")
class Case(harness.TestCase):
    def setUp(self):
        self.home = tempfile.mkdtemp(prefix="minidb-tls-")
        self.addCleanup(shutil.rmtree, self.home)
        self.ours = Authority(os.path.join(self.home, "ours"))

    def close_port(self, node, files=None):
        """Gives the node `port 0` from its next start on, and its own copy of the certificate."""
        self.give(node, f"n{min(node.number, 3)}")
        node.options = ["--port", "0", "--tls-port", str(node.port), "--tls-auth-clients", "no",
                        *(files or self.ours.for_node(f"own{node.number}"))]
        node.ssl_context = self.ours.context(None)
        node.ssl_context.check_hostname = False

    def give(self, node, name):
        for end in "crt", "key":
            shutil.copy(self.ours.path(f"{name}.{end}"), self.ours.path(f"own{node.number}.{end}"))

    def closed(self, count, *options, **more):
        nodes = cluster.Quick(count, *SMALL, *options, **more)
        for node in nodes.nodes:
            self.close_port(node)
        return nodes

    def await_refusal(self, node, *words):
        def is_refused():
            answer = node.command("CLUSTER", "UPGRADE")
            self.assertNotEqual(answer, "OK")
            return all(word in answer for word in (*words, *REMEDIES)) or answer
        cluster.await_true("the upgrade is refused", is_refused)

    def upgrade(self, nodes):
        cluster.await_true("it is done", lambda: nodes[0].command("CLUSTER", "UPGRADE") == "OK")
        cluster.await_true("all know", lambda: all(field(node, "minidb_upgrade") == "none"
                                                   for node in nodes.running()))

    def assert_closed(self, nodes):
        count = len(nodes.running())
        await_modes(nodes, *["yes"] * count)
        await_links(nodes, *[0] * count)
        for node in nodes.running():
            self.assertIn(REFUSAL, plain_answer(node))

    @contextlib.contextmanager
    def loaded(self, nodes):
        load = cluster.Load(nodes, clients=3, counters=1, pause_s=0.01)
        load.start()
        try:
            yield load
        finally:
            load.stopped.set()
            load.join()
        load.check(self)


class NewCluster(Case):
    def test_plain_links_are_refused_from_the_first_moment_of_each_start(self):
        with self.closed(1, spare=2) as nodes:
            nodes[1].options, nodes[1].ssl_context = [], None
            nodes[1].start(wait=False)
            await_line(nodes[1], REFUSAL + ", because of port 0")
            nodes[1].kill()
            for node in nodes.nodes[1:]:
                self.close_port(node)
                node.start()
            self.assert_closed(nodes)
            for node in nodes.nodes:
                node.kill()
            for node in nodes[0], nodes[2]:
                node.start()
                self.assertIn(REFUSAL, plain_answer(node))
                node.kill()
            # A plain port for clients does not cut a member off.
            nodes[1].options = ["--tls-port", str(harness.free_port()), *self.ours.for_node("n2")]
            nodes[1].ssl_context = None
            for node in nodes.nodes:
                node.start()
            self.assert_closed(nodes)

    def test_a_plain_seed_gets_nothing_readable(self):
        nodes = self.closed(1, "--requirepass", "open sesame", spare=1)
        self.addCleanup(nodes.__exit__)
        with socket.create_server(("127.0.0.1", nodes[0].cluster_port)) as seed:
            seed.settimeout(harness.WAIT_S)
            nodes[1].start(wait=False)
            for _ in range(2):
                with seed.accept()[0] as link:
                    self.assertEqual(link.recv(1 << 16)[:1], b"\x16")
                    link.sendall(b'{"success":false,"error":"no JSON","code":"HELLO"}\n')
            await_line(nodes[1], "allow plain links with tls-cluster optional or no")

    def test_a_certificate_replaces_the_password_only_with_tls_cluster(self):
        with self.closed(1, spare=2) as nodes, cluster.Connection(nodes[0], 10) as first:
            self.assertEqual(first.command("CONFIG", "SET", "requirepass", "right"), "OK")
            nodes[1].start(wait=False)
            await_line(nodes[1], "password of `default`")
            nodes[2].options += ["--requirepass", "right"]
            nodes[2].start(wait=False)
            await_line(nodes[2], "event=joined")
            self.assertNotIn("event=joined", nodes[1].log())
            self.assertNotIn("event=join_refused node=n3", nodes[0].log())
            cluster.await_true("both trust certificates", lambda: str(first.command(
                "CONFIG", "SET", "tls-cluster", "yes", "ON", "ALL")).count("OK") == 2)
            await_line(nodes[1], "event=joined")

    def test_unfit_nodes_start_and_say_why_they_stay_apart(self):
        nodes = self.closed(1, spare=1)
        self.close_port(nodes[0], self.ours.for_node()[:4])
        self.give(nodes[1], self.ours.sign("far", "DNS:far.test"))
        with nodes:
            self.assertIn("do not serve between nodes", plain_answer(nodes[0]))
            self.assertEqual(nodes[0].command("CONFIG", "SET", "timeout", "100"), "OK")
            nodes[1].start(wait=False)
            cluster.await_true("it says why", lambda: any(
                "join_waits" in line and "is for far.test, not for 127.0.0.1" in line
                for line in nodes[1].log().splitlines()))
            self.assertEqual(nodes[0].command("CONFIG", "SET", "tls-ca-cert-file", self.ours.file),
                             "OK")
            self.give(nodes[1], "n2")
            nodes[1].signal(signal.SIGHUP)
            nodes[1].wait_serving()
            self.assert_closed(nodes)

    def test_reloads_keep_the_links_possible_and_can_replace_the_authority(self):
        with self.closed(2) as nodes:
            node = nodes[1]
            self.give(node, self.ours.sign("bare"))
            self.assertIn("would no longer serve between nodes",
                          node.command("CONFIG", "SET", "tls-auto-reload-interval", "0"))
            node.signal(signal.SIGHUP)
            await_line(node, "tls_reload_failed")
            restart(nodes[0])
            self.assert_closed(nodes)
            self.give(node, "n2")

            def reload():
                for one in nodes.nodes:
                    self.assertEqual(one.command("CONFIG", "SET", "tls-protocols", ""), "OK")
            new = Authority(os.path.join(self.home, "new"))
            both = must("cat", self.ours.file, new.file)
            with open(self.ours.file, "w", encoding="ascii") as file:
                file.write(both)
            reload()
            for one in nodes.nodes:
                one.ssl_context.load_verify_locations(new.file)
                self.give(one, f"../new/n{one.number}")
            reload()
            shutil.copy(new.file, self.ours.file)
            reload()
            restart(node)
            self.assert_closed(nodes)

    def test_a_rewrite_saves_only_what_was_set(self):
        path = os.path.join(self.home, "conf")
        must("touch", path)
        with self.closed(1, "--config", path) as nodes:
            for mode in None, "no":
                if mode:
                    self.assertEqual(nodes[0].command("CONFIG", "SET", "tls-cluster", mode), "OK")
                self.assertEqual(nodes[0].command("CONFIG", "REWRITE"), "OK")
                self.assertEqual("tls-cluster" in must("cat", path), bool(mode))
                restart(nodes[0])
                self.assertEqual(modes(nodes), [mode or "yes"])
                self.assertEqual(REFUSAL in plain_answer(nodes[0]), not mode)


class RunningCluster(Case):
    def test_port_0_node_by_node_and_the_way_back(self):
        with cluster.Quick(3, *SMALL) as nodes:
            for node, plain in zip(nodes.nodes, ([8, 8, 8], [4, 4, 8], [0, 0, 0])):
                node.stop()
                self.close_port(node)
                node.start()
                await_links(nodes, *plain)
            self.assert_closed(nodes)
            for node in nodes.nodes:
                self.assertEqual(node.command("CONFIG", "SET", "tls-cluster", "optional"), "OK")
            nodes[2].stop()
            nodes[2].options, nodes[2].ssl_context = [], None
            nodes[2].start()
            await_links(nodes, 4, 4, 8)
            restart(nodes[0])
            await_links(nodes, 4, 4, 8)

    def test_a_member_with_a_plain_port_keeps_its_links_through_the_upgrade(self):
        nodes = self.closed(3, *BEHIND)
        nodes[2].options, nodes[2].ssl_context = [], None
        with nodes:
            self.upgrade(nodes)
            restart(nodes[0])
            await_links(nodes, 4, 4, 8)
            self.assertEqual(modes(nodes), ["optional", "optional", "no"])

    def test_authorities_that_differ_hold_an_automatic_upgrade_and_cut_no_link(self):
        """Each certificate passes its own node's check, and n1 even gets along with both others."""
        theirs = Authority(os.path.join(self.home, "theirs"))
        both = os.path.join(self.home, "both.crt")
        with open(both, "w", encoding="ascii") as file:
            file.write(must("cat", self.ours.file, theirs.file))
        nodes = self.closed(3, *BEHIND)
        nodes[0].options += ["--tls-ca-cert-file", both]
        nodes[2].options += ["--tls-ca-cert-file", both]
        with nodes:
            await_links(nodes, 0, 0, 0)
            nodes[2].ssl_context.load_verify_locations(theirs.file)
            self.give(nodes[2], "../theirs/n3")
            restart(nodes[2])
            await_links(nodes, 0, 4, 4)
            self.await_refusal(nodes[0], "n2, n3")
            await_line(nodes[1], "which is not a trusted authority")
            for node in nodes.nodes:
                self.assertEqual(node.command("CONFIG", "SET", "auto-upgrade", "yes"), "OK")
            time.sleep(0.5)
            self.assertIn("tls-cluster no", field(nodes[0], "minidb_upgrade"))
            self.assertEqual(nodes[1].command("CONFIG", "SET", "tls-ca-cert-file", both), "OK")
            self.assert_closed(nodes)


if __name__ == "__main__":
    harness.main()
