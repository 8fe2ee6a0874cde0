#!/usr/bin/python3
"""Clusters below the oldest version at which this build runs (src/node/conversion.h), made by the
real releases.  disk/test_released_data.py converts the directories that each release has left."""

import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import threading

import e2e_path  # noqa: F401
import certificates
import cluster
import harness
from test_upgrade import (BEFORE, NEWEST, SMALL, await_version, builds, info, lines,
                          needs_release)

OLD, OLD_VERSION = "0.7.0", "0.7"
BEHIND = ("--initial-cluster-version", OLD_VERSION)
DIST = pathlib.Path(harness.ROOT, "dist")
BOTH_WAYS = r"(?s)0\.8\.0 and send\sCLUSTER UPGRADE first, or (stop all nodes|scale the)"


def files_of(node: cluster.Node) -> dict[str, bytes]:
    return {str(path): path.read_bytes() for path in pathlib.Path(node.directory).rglob("*")
            if path.is_file()}


def kill_all(nodes: cluster.Cluster) -> None:
    for node in nodes.running():
        node.signal(signal.SIGKILL)
    for node in nodes.running():
        node.kill()


def start_all(nodes: cluster.Cluster) -> None:
    """Starts them with this build, all at the same time."""
    for node in nodes.running():
        node.program = harness.MINIDB
        node.start(wait=False)
    for node in nodes.running():
        node.wait_serving()


def run(*words: object, **env: str) -> tuple[int, str]:
    done = subprocess.run([str(word) for word in words], text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, env={**os.environ, **env}, timeout=60,
                          check=False)
    return done.returncode, done.stdout


class Case(harness.TestCase):
    def released(self, release: str, *options: str, count: int = 3, **more) -> cluster.Cluster:
        nodes = cluster.Quick(count, *SMALL, *options, **more)
        for node in nodes.nodes[:count]:
            node.program = builds.server(release)
        self.enterContext(nodes)
        self.assertEqual(cluster.ask_until(nodes, "SET", "k", "before"), "OK")
        return nodes

    def certificates(self) -> list[str]:
        return certificates.Authority(self.enterContext(tempfile.TemporaryDirectory())).for_node()

    def assert_refuses(self, node: cluster.Node, why: str = "still runs below that") -> None:
        """This build exits, and leaves the stopped node's directory as it is."""
        files, program = files_of(node), node.program
        node.program = harness.MINIDB
        node.start(wait=False)
        self.assertEqual(node.process.wait(60), 1, node.log()[-2000:])
        said = node.log().splitlines()[-1]
        self.assertRegex(said, "^minidb: to go back, install the release that this node ran before")
        self.assertIn(why, said)
        self.assertRegex(said, BOTH_WAYS)
        self.assertTrue(files_of(node) == files, "the directory has changed")
        node.program = program

    def assert_held_back(self, nodes: cluster.Cluster) -> None:
        """One node cannot change to this build, and comes back with its release."""
        nodes[2].kill()
        self.assert_refuses(nodes[2])
        self.assertEqual(cluster.ask_until(nodes, "SET", "k", "after"), "OK")
        nodes[2].start()
        self.assertEqual(cluster.ask_until_node(nodes[2], "GET", "k", "ALL"), "after")


@needs_release(OLD)
class BesideRunningMembers(Case):
    def test_a_node_exits_and_goes_back(self) -> None:
        nodes = self.released(OLD)
        self.assert_held_back(nodes)
        # One member is enough, also without a majority.
        nodes[0].kill()
        nodes[2].kill()
        self.assert_refuses(nodes[2])

    def test_with_a_cluster_secret(self) -> None:
        nodes = self.released(OLD, "--cluster-secret", "a secret that is long enough")
        self.assert_held_back(nodes)
        nodes[2].kill()
        nodes[2].options = ["--cluster-secret", "another secret that is long enough"]
        self.assert_refuses(nodes[2])
        nodes[2].options = ["--cluster-secret", ""]
        self.assert_refuses(nodes[2], "differ in their cluster-secret")

    def test_with_tls_between_the_nodes(self) -> None:
        self.assert_held_back(self.released(OLD, *self.certificates(), "--tls-cluster", "yes"))

    def test_a_node_that_would_turn_to_tls_asks_without_it(self) -> None:
        nodes = self.released(OLD)
        nodes[2].kill()
        nodes[2].options = [*self.certificates(), "--tls-port", str(nodes[2].port), "--port", "0"]
        self.assert_refuses(nodes[2])

    def test_a_new_node_is_told_why_it_cannot_join(self) -> None:
        nodes = self.released(OLD, spare=1)
        nodes[3].start(wait=False)
        told = f"runs minidb {builds.THIS}, too new for cluster version {OLD_VERSION}"
        cluster.await_true("it says why", lambda: bool(lines(nodes[3], told)))
        self.assertEqual(len(nodes[0].asked("NODES")), 3)

    def test_a_node_that_founds_a_new_cluster_asks_nobody(self) -> None:
        nodes = self.released(OLD)
        self.assertEqual(nodes[0].command("GET", "k", "ALL"), "before")
        nodes[0].stop()
        nodes[0].program, nodes[0].options = harness.MINIDB, ["--force-new-cluster", "yes"]
        nodes[0].start()
        self.assertEqual(cluster.ask_until_node(nodes[0], "GET", "k"), "before")
        self.assertEqual([info(node, "cluster_version") for node in nodes],
                         [BEFORE, OLD_VERSION, OLD_VERSION])

    def test_tools_refuse_before_a_node_stops(self) -> None:
        nodes = self.released(OLD)
        tools = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (tools / "minidb-cli").symlink_to(harness.MINIDB_CLI)
        # tests/containers/test_refused_upgrade.py has the real systemd.
        for name, script in (("systemctl", 'echo "$MAIN_PID"'), ("systemd-run", "exit 1")):
            (tools / name).write_text(f"#!/bin/sh\n{script}\n")
            (tools / name).chmod(0o755)
        path = f"{tools}:{os.environ['PATH']}"

        def install(pid: int) -> tuple[int, str]:
            return run("sh", DIST / "debian/minidb-server.preinst", "upgrade", OLD, builds.THIS,
                       PATH=path, MAIN_PID=str(pid), DPKG_ROOT=str(tools))

        def ask_all() -> list[tuple[int, str]]:
            return [run(harness.MINIDB_CLI, "-p", nodes[0].port, "safe-to-stop", "--wait", "n2"),
                    run(DIST / "container/shrink.sh", 3, nodes[0].host, PATH=path,
                        MINIDB_PORT=str(nodes[0].port)),
                    install(nodes[0].process.pid)]
        for status, said in ask_all():
            self.assertEqual(status, 1, said)
            self.assertRegex(said, BOTH_WAYS)
        self.assertEqual(install(0), (0, ""))       # The service does not run.
        with harness.Server(program=builds.server(OLD)) as standalone:
            self.assertEqual(install(standalone.process.pid), (0, ""))
        kill_all(nodes)
        start_all(nodes)
        for status, said in ask_all():
            self.assertEqual(status, 0, said)


@needs_release(OLD)
class AfterAllHaveStopped(Case):
    def test_killed_under_load_with_a_member_that_lags(self) -> None:
        """That member gets the old entries only after the conversion."""
        nodes = self.released(OLD)
        load = cluster.Load(nodes, clients=4, counters=2, timeout_s=60)

        def serve() -> None:
            done = load.operations()
            cluster.await_true("clients are served", lambda: load.operations() > done + 300)
        load.start()
        try:
            serve()
            nodes[2].kill()
            serve()
            kill_all(nodes)
            start_all(nodes)
            serve()
        finally:
            load.stopped.set()
            load.join()
        load.check(self)
        self.assert_converted(nodes)

    def test_killed_with_transactions_in_doubt_between_groups(self) -> None:
        nodes = self.released(OLD, "--appendfsync", "always", is_sharded=True)
        acknowledged = [0] * 24

        def transfer(number: int) -> None:
            with contextlib.suppress(OSError, EOFError), \
                    cluster.Connection(nodes[number % 3], 60) as connection:
                while isinstance(reply := connection.command(
                        "EXEC", 2, "DECR", f"from:{number}", 2, "INCR", f"to:{number}"), list):
                    acknowledged[number] = reply[1]
        clients = [threading.Thread(target=transfer, args=(number,))
                   for number in range(len(acknowledged))]
        for client in clients:
            client.start()
        try:
            harness.await_true("transfers are done", lambda: min(acknowledged) >= 5)
            self.assertEqual(nodes[0].command("SAVE", timeout_s=60), "OK")
        finally:
            kill_all(nodes)
            for client in clients:
                client.join()
        start_all(nodes)
        for number, count in enumerate(acknowledged):
            keys = f"from:{number}", f"to:{number}"
            source, target = map(int, cluster.ask_until(nodes, "MGET", *keys))
            self.assertEqual(source + target, 0)
            self.assertIn(target, (count, count + 1))
            self.assertEqual(cluster.ask_until(nodes, "DEL", *keys), 2)
        self.assertTrue(any("txn_resolved:0" not in node.command("INFO", "transactions")
                            for node in nodes))
        self.assert_converted(nodes)

    def assert_converted(self, nodes: cluster.Cluster) -> None:
        for node in nodes:
            self.assertEqual(len(lines(node, "event=directory_converted")), 1)
            self.assertEqual(info(node, "cluster_version"), BEFORE)
        cluster.await_true("all hold the same", lambda: len(
            {node.command("DEBUG", "DIGEST") for node in nodes}) == 1)
        self.assertEqual(cluster.ask_until(nodes, "CLUSTER", "UPGRADE"), "OK")
        await_version(nodes.nodes, NEWEST)

    def test_the_last_surviving_directory(self) -> None:
        """One member is gone, and the other takes connections and says nothing."""
        nodes = self.released(OLD)
        last = nodes[0]
        self.assertEqual(last.command("GET", "k", "ALL"), "before")
        last.stop()
        nodes[1].kill()
        nodes[2].signal(signal.SIGSTOP)
        last.program = harness.MINIDB
        last.start()
        self.assertEqual(len(lines(last, "event=member_taken_for_stopped")), 2)
        nodes[2].kill()
        last.stop()
        last.options = ["--force-new-cluster", "yes"]
        last.start()
        self.assertEqual(cluster.ask_until_node(last, "GET", "k"), "before")

    def test_a_member_converts_beside_those_that_have(self) -> None:
        nodes = self.released(OLD, "--cluster-secret", "a secret that is long enough")
        kill_all(nodes)
        for node in nodes:
            node.program = harness.MINIDB
            node.start()
        self.assertEqual([len(lines(node, "event=member_taken_for_stopped")) for node in nodes],
                         [2, 1, 0])
        self.assert_converted(nodes)

    def test_a_start_that_is_refused_before_loading_leaves_the_way_back(self) -> None:
        with harness.Server(program=builds.server(OLD)) as server:
            self.assertEqual(server.command("SET", "k", "v"), b"OK")
            server.kill()
            server.program = harness.MINIDB
            with socket.create_server(("127.0.0.1", harness.free_port())) as taken:
                server.options = ["--slot-port", str(taken.getsockname()[1])]
                self.assertRaisesRegex(RuntimeError, "cannot listen", server.start)
            server.program, server.options = builds.server(OLD), []
            server.start()
            self.assertEqual(server.command("GET", "k"), b"v")

    def test_a_copy_stays_one_if_the_start_goes_no_further(self) -> None:
        nodes = self.released(OLD, "--replication-factor", "2")
        kill_all(nodes)
        node = nodes[1]
        node.directory = shutil.copytree(node.directory, node.directory + "-copy")
        files, node.program = files_of(node), harness.MINIDB
        for _ in range(2):
            self.assertRaisesRegex(RuntimeError, "is a copy", node.start)
        self.assertTrue(files_of(node) == files, "the directory has changed")

    def test_an_old_initial_version_is_refused_only_for_an_empty_directory(self) -> None:
        empty = harness.Server(*BEHIND)
        self.assertRaisesRegex(RuntimeError, "begins no cluster below 0.8", empty.__enter__)
        with harness.Server(*BEHIND, "--appendonly", "no") as server:
            self.assertEqual(info(server, "cluster_version"), BEFORE)
        with harness.Server(*BEHIND, program=builds.server(OLD)) as server:
            self.assertEqual(server.command("SET", "k", "v"), b"OK")
            server.kill()
            server.program = harness.MINIDB
            server.start()
            self.assertEqual((server.command("GET", "k"), info(server, "cluster_version")),
                             (b"v", BEFORE))
            server.kill()
            server.program = builds.server(OLD)
            for lost in ("meta-a", "meta-b"):       # Each copy says so by itself.
                path = pathlib.Path(server.directory, "data", lost)
                aside = path.rename(pathlib.Path(server.directory, "aside"))
                self.assertRaisesRegex(RuntimeError, "later format", server.start)
                aside.rename(path)
            server.program = harness.MINIDB
            server.start()


@needs_release(builds.ANY_VERSION)
class ByWayOfTheLastRelease(Case):
    def replace(self, node: cluster.Node, program: str) -> None:
        node.await_dispensable()
        self.assertEqual(node.stop(), 0)
        node.program = program
        node.start()
        self.assertEqual(cluster.ask_until_node(node, "GET", "k", "ALL"), "before")

    def test_node_by_node_only_after_its_own_upgrade(self) -> None:
        nodes, old = self.released(builds.ANY_VERSION, *BEHIND), builds.server(builds.ANY_VERSION)
        nodes[2].kill()
        self.assert_refuses(nodes[2])
        nodes[2].start()
        self.assertEqual([info(node, "cluster_version") for node in nodes], [OLD_VERSION] * 3)
        self.assertEqual(cluster.ask_until(nodes, "CLUSTER", "UPGRADE"), "OK")
        await_version(nodes.nodes, BEFORE)
        for program in harness.MINIDB, old, harness.MINIDB:
            for node in nodes:
                self.replace(node, program)
        self.assertEqual([lines(node, "event=directory_converted") for node in nodes], [[]] * 3)
        self.assertEqual(cluster.ask_until(nodes, "CLUSTER", "UPGRADE"), "OK")
        await_version(nodes.nodes, NEWEST)
        nodes[0].stop()
        nodes[0].program = old
        self.assertRaisesRegex(RuntimeError, "later format", nodes[0].start)

    def test_a_member_that_has_missed_the_upgrade_follows_it(self) -> None:
        nodes = self.released(builds.ANY_VERSION, *BEHIND)
        self.assertEqual(nodes[2].command("GET", "k", "ALL"), "before")
        # The link to it still stands, so the upgrade does not wait.
        nodes.hand_to(nodes[0])
        nodes[2].signal(signal.SIGSTOP)
        self.assertEqual(nodes[0].command("CLUSTER", "UPGRADE"), "OK")
        await_version(nodes.nodes[:2], BEFORE)
        nodes[2].kill()
        nodes[2].program = harness.MINIDB
        nodes[2].start()
        self.assertEqual(len(lines(nodes[2], "event=directory_converted")), 1)
        self.assertEqual(lines(nodes[2], "event=member_taken_for_stopped"), [])
        self.assertEqual(cluster.ask_until_node(nodes[2], "GET", "k", "ALL"), "before")

    def test_the_chunks_of_version_0_3_are_replayed(self) -> None:
        """That version logs a large change, and a large prepared transaction, in its own way."""
        nodes = self.released(builds.ANY_VERSION, "--initial-cluster-version", "0.3",
                              "--request-timeout", "30000", *cluster.PATIENT, is_sharded=True)
        script = ("for _, key in ipairs(KEYS) do redis.call('SET', key, 1) end for i = 1, 1000 do "
                  "redis.call('SET', KEYS[1] .. i, string.rep('x', 10000) .. i) end return 1")
        for keys in ("{a}",), ("{b}", "{c}"):
            self.assertEqual(nodes[0].command("EVAL", script, len(keys), *keys, timeout_s=60), 1)
        kill_all(nodes)
        start_all(nodes)
        self.assertIn(" snapshots=0 ", lines(nodes[0], "event=recovered")[-1])
        for tag in "{a}", "{b}":
            found = cluster.ask_until(nodes, "MGET", *(f"{tag}{i}" for i in range(1, 1001)))
            self.assertTrue(found == ["x" * 10000 + str(i) for i in range(1, 1001)], tag)


class BesideTheFirstReleases(Case):
    """They check no version, so the node judges their greetings."""

    @needs_release("0.1.0")
    def test_0_1_0(self) -> None:
        nodes = self.released("0.1.0")
        self.assert_held_back(nodes)
        self.assertIn("Release 0.1.0 has only the second way", nodes[2].log())

    @needs_release("0.2.0")
    def test_0_2_0(self) -> None:
        nodes = self.released("0.2.0", "--cluster-secret", "a secret that is long enough")
        self.assert_held_back(nodes)
        nodes[2].kill()
        nodes[2].options = ["--cluster-secret", "another secret that is long enough"]
        self.assert_refuses(nodes[2], "differ in their cluster-secret")


if __name__ == "__main__":
    harness.main()
