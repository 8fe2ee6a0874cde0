#!/usr/bin/python3
"""A node's Unix socket: its clients, its file, nodes without a port, and the tools."""

import grp
import json
import os
import re
import signal
import socket
import stat
import subprocess
import tempfile

import e2e_path  # noqa: F401
import certificates
import cluster
import harness
import sources
import wire
from certificates import run


def tcp_ports(process):
    """The ports on which the process listens, as the kernel sees them."""
    folder = f"/proc/{process.pid}/fd"
    own = {os.path.basename(os.path.realpath(f"{folder}/{name}")) for name in os.listdir(folder)}
    with open(f"/proc/{process.pid}/net/tcp", encoding="ascii") as table:
        rows = [line.split() for line in table]
    return {int(row[1].split(":")[1], 16) for row in rows
            if row[3] == "0A" and f"socket:[{row[9]}]" in own}


def ask(place, *words):
    with wire.Client(place) as client:
        return client.call(*words)


def fields(line):
    return dict(field.split("=", 1) for field in line.decode().split())


class Portless(harness.Server):
    def __init__(self, path, *options):
        super().__init__("--unixsocket", path, "--partitions", "16", *options)
        self.path, self.port = path, 0

    def start(self):
        def serves():
            if self.process.poll() is not None:
                raise RuntimeError(f"server ended at start: {self.log()}")
            return not str(ask(self.path, "DBSIZE")).startswith("-LOADING")
        self.launch()
        harness.await_true("it serves", serves, despite=(OSError,))
        return self


class Case(harness.TestCase):
    def setUp(self):
        self.home = self.enterContext(tempfile.TemporaryDirectory(dir="/tmp"))
        self.path = f"{self.home}/db.sock"

    def server(self, *options, **more):
        return self.enterContext(
            harness.Server("--unixsocket", self.path, "--partitions", "16", *options, **more))

    def portless(self, *options, path=None):
        return self.enterContext(Portless(path or self.path, *options))

    def client(self, place=None):
        return self.enterContext(wire.Client(place or self.path))

    def cli(self, *words, status=0, **variables):
        done = run(harness.MINIDB_CLI, *words, cwd=self.home,
                   env={**os.environ, "XDG_STATE_HOME": self.home, **variables})
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def refuses(self, why, *options):
        done = run(harness.MINIDB, "--port", 0, "--data-dir", tempfile.mkdtemp(dir=self.home),
                   "--unixsocket", self.path, *options)
        self.assertEqual(done.returncode, 1)
        self.assertIn(why, done.stdout + done.stderr)


class Clients(Case):
    def appearance(self):
        client, watcher = self.client(), self.client()
        client.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        watcher.call("MONITOR")
        client.call("SET", "k", "v")
        info = fields(client.call("CLIENT", "INFO"))
        return ([info[name] for name in ("addr", "laddr", "flags")],
                watcher.reply().split(b" ", 1)[1].lower(), client.call("SLOWLOG", "GET", 1)[0][4],
                [client.call("CONFIG", "GET", name) for name in ("unixsocket", "unixsocketperm")],
                client.call("CONFIG", "SET", "unixsocketperm", 700),
                client.call("DEBUG", "SLEEP", 0), stat.S_IMODE(os.stat(self.path).st_mode),
                client.call("CLIENT", "KILL", "ADDR", info["addr"]))

    @harness.needs("redis-server")
    def test_they_appear_as_in_redis(self):
        options = ("--unixsocket", self.path, "--unixsocketperm", "0760",
                   "--enable-debug-command", "local")
        with harness.Server(*options, kind="redis"):
            expected = self.appearance()
        with harness.Server(*options) as server:
            self.assertEqual(self.appearance(), expected)
            self.assertEqual(fields(server.command("CLIENT", "INFO"))["flags"], "N")

    def test_a_long_path_with_spaces_is_one_word(self):
        self.path = f"{self.home}/".ljust(100, "x") + " b\n.end"
        self.server()
        self.assertEqual(fields(ask(self.path, "CLIENT", "INFO"))["addr"],
                         "..." + "x" * 35 + "?b?.end:0")

    def test_passwords_users_and_the_audit_trail(self):
        server = self.server("--requirepass", "secret")
        client = self.client()
        self.assertRegex(str(client.call("GET", "k")), "^-NOAUTH")
        self.assertRegex(str(client.call("AUTH", "wrong")), "^-WRONGPASS")
        self.assertEqual(client.pipeline(sources.lines(
            "AUTH secret; ACL SETUSER ann on >pw ~a* +get; AUTH ann pw; GET a")),
            [b"OK", b"OK", b"OK", None])
        self.assertRegex(str(client.call("GET", "k")), "^-NOPERM")
        self.assertRegex(server.log(), f"audit_login_refused.*address={self.path}:0 ")

    def test_they_share_one_rate_limit(self):
        server = self.server()
        ask(self.path, "CONFIG", "SET", "rate-limit-address", 1)
        replies = [str(ask(self.path, "GET", "k")) for _ in range(20)]
        self.assertIn("-RATELIMIT", "".join(replies))
        self.assertIsNone(server.command("GET", "k"))

    def test_json_and_large_values_with_and_without_threads(self):
        value = os.urandom(3 << 20)
        for threads in "1", "3":
            server = self.server("--chaos", "yes", env={"MINIDB_IO_THREADS": threads})
            self.assertEqual(self.client().pipeline([("SET", "k", value), *[("GET", "k")] * 3]),
                             [b"OK", value, value, value])
            client = self.client()
            client.send(b'{"type":"CLIENT","command":"PING"}\n')
            self.assertTrue(json.loads(client.file.readline())["success"])
            self.assertEqual(server.stop(), 0)

    def test_a_job_is_redelivered_only_if_its_reply_is_lost(self):
        for threads in "1", "3":
            server = self.server("--redeliver", "jobs*", env={"MINIDB_IO_THREADS": threads})
            server.command("RPUSH", "jobs:read", *range(20))
            for number in range(20):
                self.assertEqual(ask(self.path, "LPOP", "jobs:read"), b"%d" % number)
            server.command("RPUSH", "jobs:lost", "job")
            deaf = self.client()
            deaf.socket.shutdown(socket.SHUT_RD)
            deaf.send(wire.encode("LPOP", "jobs:lost"))
            harness.await_true("one job is back, and all others are settled", lambda: {
                b"redelivered_jobs:1", b"redeliver_unsettled_pops:0"} <= set(
                    server.command("INFO", "all").split()))
            self.assertEqual([server.command("LLEN", key) for key in ("jobs:read", "jobs:lost")],
                             [0, 1])
            self.assertEqual(server.stop(), 0)


class File(Case):
    def test_a_stop_removes_it_and_a_start_replaces_that_of_a_crash(self):
        server = self.server()
        ask(self.path, "SET", "k", "v")
        server.kill()
        self.assertTrue(os.path.exists(self.path))
        server.start()
        self.assertEqual(ask(self.path, "GET", "k"), b"v")
        self.assertEqual(server.stop(), 0)
        self.assertEqual(os.listdir(self.home), [])

    def test_a_socket_that_answers_stays(self):
        self.server().command("SET", "k", "first")
        second = self.server()
        self.assertRegex(second.log(), "unix_socket_failed.*another process listens")
        second.stop()
        self.refuses("another process listens")
        self.assertEqual(ask(self.path, "GET", "k"), b"first")

    def test_a_stop_leaves_the_socket_of_a_successor(self):
        first = self.server()
        os.unlink(self.path)
        self.server().command("SET", "k", "second")
        first.stop()
        self.assertEqual(ask(self.path, "GET", "k"), b"second")

    def test_other_files_stay(self):
        with socket.socket(socket.AF_UNIX) as stale:
            stale.bind(f"{self.home}/stale")
        datagrams = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        for make in (os.mknod, os.mkfifo, lambda path: os.symlink("stale", path), datagrams.bind):
            make(self.path)
            before = os.lstat(self.path)
            self.refuses("another process" if make == datagrams.bind else "no socket is in the way")
            self.assertEqual(os.lstat(self.path), before)
            os.unlink(self.path)

    def test_its_group(self):
        groups = {entry.gr_gid: entry.gr_name for entry in grp.getgrall()
                  if entry.gr_gid != os.getegid()
                  and (os.geteuid() == 0 or entry.gr_gid in os.getgroups())}
        if not groups:
            self.skipTest("this user has no second group")
        for word in groups[min(groups)], str(min(groups)):
            with Portless(self.path, "--unixsocketgroup", word):
                self.assertEqual(os.stat(self.path).st_gid, min(groups))

    def test_wrong_options_stop_only_a_node_without_ports(self):
        for why, *options in (("does not exist", "--unixsocket", f"{self.home}/no/db.sock"),
                              ("at most 107", "--unixsocket", f"{self.home}/".ljust(108, "x")),
                              ("octal", "--unixsocketperm", "778"),
                              ("octal", "--unixsocketperm", "1000"),
                              ("names no group", "--unixsocketgroup", "no-such-group")):
            self.refuses(why, *options)
            server = self.server(*options)
            self.assertRegex(server.log(), f"unix_socket_failed.*{why}")
            self.assertFalse(os.path.exists(self.path))
            server.stop()


class WithoutPort(Case):
    def test_no_port_opens(self):
        self.assertEqual(tcp_ports(self.portless().process), set())
        self.assertIn(b"tcp_port:0\r", ask(self.path, "INFO", "server"))

    def test_a_slot_port_is_not_taken_for_the_plain_one(self):
        port = harness.free_port()
        self.assertEqual(tcp_ports(self.portless("--slot-port", str(port)).process), {port})
        self.assertIn(b"tcp_port:0\r", ask(self.path, "INFO", "server"))

    def test_only_open_ports_need_a_password(self):
        check = (harness.MINIDB, "--check-config", "--host", "0.0.0.0", "--port", 0, "--unixsocket",
                 self.path)
        self.assertEqual(run(*check).returncode, 0)
        for option in "--slot-port", "--replica-port", "--port":
            self.assertIn("there is no password", run(*check, option, 7000).stderr)

    def test_options_that_need_a_port_are_warnings(self):
        server = self.portless("--sentinel-port", str(harness.free_port()), "--announce-port", "7",
                               "--announce-sentinel-port", "8")
        self.assertEqual(tcp_ports(server.process), set())
        self.assertIn("sentinel-port stays closed", server.log())
        self.assertIn("announce-port has no effect", server.log())

    def test_it_is_plain_beside_a_tls_port(self):
        authority, port = certificates.Authority(f"{self.home}/tls"), harness.free_port()
        self.portless("--tls-port", str(port), *authority.for_node())
        self.assertEqual(self.cli("-s", self.path, *authority.for_cli(), "SET", "k", "v"), "OK\n")
        self.assertEqual(self.cli("-p", port, *authority.for_cli(), "GET", "k"), "v\n")
        self.assertIn("speaks TLS only", str(ask(port, "PING")))

    def test_a_cluster(self):
        paths = [f"{self.home}/n{number}" for number in range(3)]
        ports = [harness.free_port() for _ in paths]
        seed = "--seed", f"127.0.0.1:{ports[0]}"
        nodes = [self.portless("--node-id", f"n{at}", "--cluster-port", str(ports[at]),
                               *cluster.Cluster.TIMEOUTS, *seed * (at > 0), path=paths[at])
                 for at in range(3)]
        self.refuses("does not exist", *seed, "--node-id", "late", "--unixsocket", "no/such.sock")
        self.assertEqual([tcp_ports(node.process) for node in nodes], [{port} for port in ports])
        self.assertEqual([ask(path, "INCR", "k") for path in paths], [1, 2, 3])
        self.assertEqual([row["address"] for row in
                          json.loads(self.cli("-s", paths[1], "--json", "NODES"))],
                         ["127.0.0.1:0"] * 3)
        self.cli("-s", paths[1], "safe-to-stop", "n0", "--wait", "--timeout", harness.WAIT_S)
        self.assertRegex(self.cli("-s", paths[1], "--hotkeys"), "n2 are not counted")
        report = run(harness.MINIDB_CLI, "-s", paths[1], "doctor").stdout
        self.assertIn("There is no cluster-secret", report)
        self.assertNotIn("Clients can connect without TLS", report)
        self.assertEqual(nodes[0].stop(), 0)
        self.assertEqual(ask(paths[2], "INCR", "k"), 4)
        self.cli("-s", paths[2], "backup", "backup")
        self.portless()
        self.cli("-s", self.path, "restore", "backup")
        self.assertEqual(ask(self.path, "GET", "k"), b"4")


class Tools(Case):
    def test_options_and_the_variable(self):
        other = self.enterContext(harness.Server())
        other.command("SET", "k", "port")
        self.portless()
        self.assertEqual(self.cli("-s", "db.sock", "SET", "k", "socket",
                                  MINIDBCLI_PORT=str(other.port)), "OK\n")
        self.assertEqual(self.cli("-s", "db.sock", "-p", other.port, "GET", "k"),
                         "socket\nminidb-cli: -s wins over -p\n")
        variables = {"MINIDBCLI_SOCKET": self.path, "MINIDBCLI_PORT": str(other.port)}
        self.assertEqual(self.cli("GET", "k", **variables), "socket\n")
        self.assertEqual(self.cli("-p", other.port, "GET", "k", **variables), "port\n")
        self.assertIn("./gone: No such file", self.cli("-s", "gone", "PING", status=1))
        for path in "", "x" * 106:
            self.assertIn("not a valid value of -s", self.cli("-s", path, "PING", status=2))

    def test_the_library_with_a_path_that_needs_escapes(self):
        self.path = f"{self.home}/a b,100%.sock"
        self.portless()
        self.cli("-s", self.path, "verify", "--duration", 1, "--clients", 2, "--faults", "none")

    @harness.needs("redis-server")
    def test_import_follows_from_socket_to_socket(self):
        old = f"{self.home}/old redis.sock"
        source = self.enterContext(sources.Source("redis-7.0", "--unixsocket", old))
        source.command("SET", "before", 1)
        self.portless()
        self.assertIn("cannot import itself",
                      self.cli("-s", self.path, "import", self.path, status=1))
        self.assertRegex(self.cli("-s", self.path, "import", f"{self.home}/no%.rdb", status=1),
                         re.escape("no%.rdb: No such file"))
        following = self.enterContext(subprocess.Popen(
            [harness.MINIDB_CLI, "-s", self.path, "import", "--follow", old], text=True,
            stdout=subprocess.PIPE, env={**os.environ, "XDG_STATE_HOME": self.home}))
        self.addCleanup(following.kill)
        self.assertTrue(any("all is here" in line for line in following.stdout))
        source.command("SET", "after", 2)
        following.send_signal(signal.SIGINT)
        self.assertIn("2 keys are equal", following.communicate(timeout=harness.WAIT_S)[0])
        self.assertEqual(ask(self.path, "MGET", "before", "after"), [b"1", b"2"])


if __name__ == "__main__":
    harness.main()
