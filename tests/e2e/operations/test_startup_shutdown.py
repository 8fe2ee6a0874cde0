#!/usr/bin/python3
"""How a node begins and ends: what it answers while it loads its data, what its log says of its
end, and secrets that change while all nodes run.

A loading that lasts as long as a test wants: among the snapshots lies a pipe, of a partition that
does not exist.  Who measures the files waits there until somebody writes to it.
"""
import json
import os
import pathlib
import re
import resource
import signal
import socket
import subprocess
import tempfile
import threading
import time
import unittest
import urllib.error
import urllib.request

import e2e_path  # noqa: F401
import cluster
import harness
from cluster import await_true

OLD, NEW = "the old one", "the new one"
PATIENCE_S = 0.5    # LOADING_HOLD_MS in node/node_loading.h
SUBSCRIPTIONS = {"subscribe": "c", "psubscribe": "c", "ssubscribe": "c", "monitor": ""}

SANITIZER = "the sanitizer has the last word itself"


class Standstill:
    """The next start from this data directory loads until `release`."""

    def __init__(self, directory):
        self.path = os.path.join(directory, "snap-04095-000000000000001.mdb")
        os.mkfifo(self.path)

    def release(self):
        with open(self.path, "wb"):
            os.unlink(self.path)


def http(port, path):
    """Status and body."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/{path}", timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


def ask_json(server, request):
    with socket.create_connection(("127.0.0.1", server.port), 10) as connection:
        connection.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(connection.makefile("rb").readline())


def start_and_ask(server, *words):
    """Begins to start it; a client asks as soon as somebody listens.  Returns both."""
    answer = []

    def ask():
        def is_answered():
            answer[:] = [server.command(*words)]
            return True
        harness.await_true("it listens", is_answered, despite=(OSError,))
    client = threading.Thread(target=ask)
    server.launch()
    client.start()
    return client, answer


class Loading(harness.TestCase):
    def begin(self, server):
        """A server that loads, and stands still."""
        standstill = Standstill(os.path.join(server.directory, "data"))
        starting = threading.Thread(target=server.start)
        starting.start()
        self.addCleanup(starting.join)
        loads = b"-LOADING minidb is loading the dataset in memory"
        harness.await_true("it says that it loads", lambda: server.command("PING") == loads,
                           despite=(OSError,))
        return standstill, starting

    def ask_everything(self, server):
        """Each command, with as many arguments as it wants: nothing brings the node down."""
        class Node:
            host, port = "127.0.0.1", server.port
        with cluster.Connection(Node) as connection:
            known = connection.command("COMMAND")
            known += [sub for command in known for sub in command[9]]
        for command in known:
            words = command[0].split("|") + ["1"] * 9
            if words[0] not in ("shutdown", "quit", *SUBSCRIPTIONS):
                with cluster.Connection(Node) as connection:
                    connection.command(*words[:max(abs(command[1]), command[0].count("|") + 1)])
        self.assertIn(b"\nloading:1\r\n", server.command("INFO"))

    def check_subscribers_get_no_error(self, server):
        """A library sends all this once for a connection, so it succeeds or the connection ends."""
        connections = [socket.create_connection(("127.0.0.1", server.port), 10)
                       for _ in SUBSCRIPTIONS]
        for connection, words in zip(connections, SUBSCRIPTIONS.items()):
            connection.sendall(b"SELECT 1\r\nCLIENT SETNAME mine\r\nCLIENT TRACKING on\r\n"
                               + " ".join(words).encode() + b"\r\n")
        for connection in connections:
            with connection, connection.makefile("rb") as file:
                self.assertEqual(file.read(), b"+OK\r\n" * 3)

    def test_who_asks_for_data_is_told_to_wait(self):
        metrics, sentinel = harness.free_port(), harness.free_port()
        with harness.Server("--metrics-port", str(metrics),
                            "--sentinel-port", str(sentinel)) as server:
            for i in range(100):
                self.assertEqual(server.command("SET", f"key:{i}", i), b"OK")
            self.assertEqual(server.stop(), 0)
            standstill, starting = self.begin(server)
            for words in (["GET", "key:1"], ["SET", "key:1", "x"], ["DBSIZE"], ["FLUSHALL"],
                          ["BGSAVE"], ["CONFIG", "SET", "CLUSTER", "databases", "32"]):
                self.assertIn(b"-LOADING ", server.command(*words), words)
            self.assertEqual(server.command("ECHO", "here"), b"here")
            self.assertIn(b"\nloading:1\r\n", server.command("INFO"))
            self.assertIn(b"\nloading_eta_seconds:", server.command("INFO", "persistence"))
            answer = ask_json(server, {"type": "CLIENT", "args": ["GET", "key:1"]})
            self.assertFalse(answer["success"])
            self.assertIn("LOADING", json.dumps(answer))
            self.assertEqual(http(metrics, "healthz"), (200, "ok\n"))
            status, body = http(metrics, "readyz")
            self.assertEqual((status, body[:8]), (503, "loading:"))
            self.ask_everything(server)
            self.check_subscribers_get_no_error(server)
            for line, reply in ((b"SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", b""),
                                (b"CLIENT SETINFO LIB-NAME Lettuce", b""),
                                (b"CLIENT SETINFO LIB-NAME redis-py", b"+OK\r\n")):
                with socket.create_connection(("127.0.0.1", sentinel), 10) as connection:
                    connection.sendall(line + b"\r\n")
                    self.assertEqual(connection.recv(100), reply)
            with socket.create_connection(("127.0.0.1", server.port), 10) as connection:
                connection.sendall(b"MULTI\r\nSET key:1 x\r\nEXEC\r\nWATCH key:1\r\n")
                file = connection.makefile("rb")
                replies = [file.readline()[:9] for _ in range(4)]
                self.assertEqual(replies, [b"+OK\r\n", b"-LOADING ", b"-EXECABOR", b"+OK\r\n"])
            standstill.release()
            starting.join()
            self.assertEqual(server.command("DBSIZE"), 100)
            self.assertEqual(server.command("GET", "key:1"), b"1")
            self.assertIn(b"\nloading:0\r\n", server.command("INFO"))
            self.assertEqual(http(metrics, "readyz")[0], 200)

    def test_a_stop_while_it_loads_is_quick_and_changes_nothing(self):
        with harness.Server() as server:
            self.assertEqual(server.command("SET", "key", "value"), b"OK")
            self.assertEqual(server.stop(), 0)
            data = os.path.join(server.directory, "data")
            before = {name: os.stat(os.path.join(data, name)).st_mtime_ns
                      for name in os.listdir(data) if name != "lock"}
            standstill = Standstill(data)
            client, answer = start_and_ask(server, "PING")
            harness.await_true("it says that it loads",
                               lambda: b"LOADING" in server.command("PING"), despite=(OSError,))
            client.join()
            self.assertEqual(server.stop(), 0)
            self.assertIn(b"LOADING", answer[0])
            os.unlink(standstill.path)
            for name, changed in before.items():
                self.assertEqual(os.stat(os.path.join(data, name)).st_mtime_ns, changed, name)
            self.assertIn("event=signal name=Terminated", server.log())
            server.start()
            self.assertEqual(server.command("GET", "key"), b"value")

    def test_who_comes_early_waits_for_the_data(self):
        """A start that takes moments is noticed by nobody."""
        with harness.Server() as server:
            self.assertEqual(server.command("SET", "key", "value"), b"OK")
            for _ in range(5):
                self.assertEqual(server.stop(), 0)
                began = time.monotonic()
                client, answer = start_and_ask(server, "GET", "key")
                client.join()
                if answer != [b"value"]:     # only where the machine has made it a long start
                    self.assertIn(b"-LOADING ", answer[0])
                    self.assertGreater(time.monotonic() - began, PATIENCE_S)

    def test_a_member_loads_while_the_others_serve(self):
        with cluster.Quick(3) as nodes:
            for i in range(50):
                self.assertEqual(cluster.ask_until_node(nodes[0], "SET", f"key:{i}", i), "OK")
            nodes[2].stop()
            standstill = Standstill(nodes[2].directory)
            nodes[2].start(wait=False)
            await_true("it says that it loads",
                       lambda: nodes[2].command("GET", "key:1").startswith("LOADING"))
            self.assertIn("loading:1\r\n", nodes[2].command("INFO", "persistence"))
            self.assertIn("LOADING", nodes[2].command("CONFIG", "SET", "CLUSTER", "databases", 32))
            for i in range(50):
                self.assertEqual(nodes[0].command("INCR", f"key:{i}"), i + 1)
            standstill.release()
            nodes[2].wait_serving()
            await_true("it has followed", lambda: nodes[2].command("GET", "key:7") == "8")
            self.check_names_and_uptime(nodes)

    def test_a_member_that_saves_its_users_while_it_loads_stays_a_member(self):
        with tempfile.NamedTemporaryFile() as users, \
                cluster.Quick(3, "--aclfile", users.name) as nodes:
            self.assertEqual(cluster.ask_until_node(nodes[0], "ACL", "SETUSER", "ann"), "OK")
            await_true("n3 has her", lambda: "ann" in nodes[2].command("ACL", "USERS"))
            nodes[2].stop()
            standstill = Standstill(nodes[2].directory)
            nodes[2].start(wait=False)
            await_true("it saves", lambda: nodes[2].command("ACL", "SAVE") == "OK")
            standstill.release()
            nodes[2].wait_serving()
            self.assertEqual(nodes[2].stop(), 0)
            self.assertEqual(cluster.ask_until_node(nodes[0], "SET", "key", "new"), "OK")
            nodes[2].start()
            self.assertEqual(cluster.ask_until_node(nodes[2], "GET", "key"), "new")

    def check_names_and_uptime(self, nodes):
        """The third has just begun: what it says of the others is what they say of themselves."""
        def uptimes(node):
            members = node.json({"type": "CLUSTER", "command": "NODES"})["data"]
            return {member["id"]: member["uptime_seconds"] for member in members}
        own = uptimes(nodes[0])["n1"]
        await_true("it knows since when n1 runs", lambda: uptimes(nodes[2])["n1"] >= own > 0)
        self.assertLess(uptimes(nodes[0])["n3"], uptimes(nodes[0])["n1"])
        for node in nodes:
            named = re.findall(r" (?:node|leader|to|from)=(\S*)", node.log())
            self.assertGreater(len(named), 2)
            self.assertEqual([name for name in named if name.isdigit()], [])


class End(harness.TestCase):
    """What has ended it stands in its log file."""

    def lines(self, server):
        with open(os.path.join(server.directory, "minidb.log"), encoding="utf-8") as log:
            return log.read().splitlines()

    def server(self, *options):
        server = harness.Server(*options)
        server.options += ["--log-file", os.path.join(server.directory, "minidb.log")]
        self.addCleanup(server.__exit__, OSError)
        return server

    @unittest.skipIf("asan" in harness.MINIDB, SANITIZER)
    def test_a_signal(self):
        server = self.server().start()
        self.assertEqual(server.stop(signal.SIGSEGV), -signal.SIGSEGV)
        self.assertIn('level=error event=crashed reason="Segmentation fault"',
                      self.lines(server)[-1])
        server.start()
        self.assertEqual(server.stop(signal.SIGINT), 0)
        self.assertIn("event=signal name=Interrupt", "\n".join(self.lines(server)))

    @unittest.skipIf("asan" in harness.MINIDB, SANITIZER)
    def test_a_signal_in_another_thread(self):
        server = self.server().start()
        pid = server.process.pid
        [thread] = [int(task.name) for task in pathlib.Path(f"/proc/{pid}/task").iterdir()
                    if (task / "comm").read_text() == "minidb-log\n"]
        os.kill(thread, signal.SIGBUS)      # The kernel prefers the thread that is named.
        self.assertEqual(server.process.wait(30), -signal.SIGBUS)
        stack = self.lines(server)[-1].split('stack="')[1].rstrip('"').split()
        self.assertIn(b"writer_run",
                      subprocess.check_output(["addr2line", "-fie", server.program, *stack]))

    @unittest.skipIf("asan" in harness.MINIDB, SANITIZER)
    def test_no_memory(self):
        server = self.server("--log-format", "json").start()
        # A write that does not fit is refused. Here no allocation succeeds any more, so the node
        # cannot even read the request.
        resource.prlimit(server.process.pid, resource.RLIMIT_AS, (1 << 20, 1 << 20))
        try:
            server.command("ECHO", "x" * (8 << 20))
        except (OSError, ValueError):
            pass
        self.assertEqual(server.process.wait(30), 1)
        last = json.loads(self.lines(server)[-1])
        self.assertEqual((last["level"], last["event"]), ("error", "crashed"))
        self.assertRegex(last["reason"], "^out of memory allocating [0-9]+ bytes$")
        self.assertIn("minidb: " + last["reason"], server.log())

    def test_what_keeps_it_from_starting(self):
        server = self.server().start()
        other = harness.Server("--data-dir", os.path.join(server.directory, "data"), "--log-file",
                               os.path.join(server.directory, "minidb.log"))
        self.addCleanup(other.__exit__, OSError)
        with self.assertRaisesRegex(RuntimeError, "another process uses this data directory"):
            other.start()
        # The one that runs writes to the same file, before or behind it.
        failed, = [line for line in self.lines(server) if "event=start_failed" in line]
        self.assertIn("another process uses this data directory", failed)


class Disk(harness.TestCase):
    """What DISK.md says that a node takes at most."""

    KEYS, VALUE, BATCH, LOG_SIZE, SEGMENT = 4000, b"v" * 1000, 500, 4 << 20, 1 << 20

    def used(self, directory):
        """Bytes of snapshots, and of the log."""
        used = {"snap": 0, "aof-": 0}
        for entry in os.scandir(directory):
            try:
                used[entry.name[:4]] += entry.stat().st_blocks * 512
            except (FileNotFoundError, KeyError):
                pass
        return used

    def test_it_is_bounded(self):
        options = ["--snapshot-log-size", self.LOG_SIZE, "--aof-segment-size", self.SEGMENT,
                   "--partitions", 16, "--appendfsync", "no"]
        with harness.Server(*(str(option) for option in options)) as server:
            directory = os.path.join(server.directory, "data")
            most = {"snap": 0, "aof-": 0}
            for first in range(0, 40000, self.BATCH):
                self.write(server, first)
                while True:
                    for what, size in self.used(directory).items():
                        most[what] = max(most[what], size)
                    if b"rdb_bgsave_in_progress:0" in server.command("INFO", "persistence"):
                        break
            data = self.KEYS * (len(self.VALUE) + len("key:00000000") + 15)
            self.assertGreater(int(re.search(rb"rdb_saves:([0-9]+)",
                                             server.command("INFO", "persistence"))[1]), 3)
            self.assertLess(data, most["snap"])
            self.assertLess(most["snap"], data * (2 + 1.5 / 16) + 64 * 4096)    # whole blocks
            self.assertLess(self.LOG_SIZE, most["aof-"])
            self.assertLess(most["aof-"], 2 * self.LOG_SIZE + self.BATCH * 1100 + 4 * self.SEGMENT)

    def test_only_a_single_node_writes_the_log_in_its_loop(self):
        def written_by_loop(node):
            with open(f"/proc/{node.process.pid}/task/{node.process.pid}/io") as counts:
                return int(re.search(r"wchar: ([0-9]+)", counts.read())[1])

        def written_by_loops(nodes):
            before = sum(map(written_by_loop, nodes.running()))
            for _ in range(100):
                self.assertEqual(nodes[0].command("SET", "k", "v" * 20000), "OK")
            return sum(map(written_by_loop, nodes.running())) - before
        if not os.path.exists("/proc/self/io"):
            self.skipTest("the kernel does not count writes")
        for policy in "always", "everysec":
            with cluster.Cluster(1, "--appendfsync", policy, spare=1) as nodes:
                harness.await_true("the loop writes", lambda: written_by_loops(nodes) > 20000)
                nodes[1].start()
                nodes.wait_settled()
                self.assertLess(written_by_loops(nodes), 20000, policy)

    def write(self, server, first):
        with socket.create_connection(("127.0.0.1", server.port), 30) as connection:
            for i in range(first, first + self.BATCH):
                connection.sendall(b"*3\r\n$3\r\nSET\r\n$12\r\nkey:%08d\r\n$1000\r\n%s\r\n"
                                   % (i % self.KEYS, self.VALUE))
            replies = connection.makefile("rb")
            self.assertEqual([replies.readline() for _ in range(self.BATCH)],
                             [b"+OK\r\n"] * self.BATCH)


class Clients:
    """Each asks over a new connection every time, with the password that it knows."""

    def __init__(self, nodes, count=4):
        self.nodes, self.troubles, self.done = nodes, [], 0
        self.passwords = [OLD] * count
        self.stopped = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(i,)) for i in range(count)]
        for thread in self.threads:
            thread.start()

    def run(self, number):
        while not self.stopped.wait(0.002):
            node = self.nodes[(number + self.done) % 3]
            try:
                with cluster.Connection(node) as connection:
                    replies = [connection.command("AUTH", self.passwords[number]),
                               connection.command("SET", f"key:{number}", self.done),
                               connection.command("GET", f"key:{number}")]
                if replies[:2] != ["OK", "OK"] or isinstance(replies[2], cluster.Error):
                    self.troubles.append(replies)
            except (OSError, EOFError) as failure:
                self.troubles.append(repr(failure))
            self.done += 1

    def go_on(self):
        """Until each has asked some more."""
        done = self.done
        await_true("clients go on", lambda: self.done > done + 100)

    def stop(self):
        self.stopped.set()
        for thread in self.threads:
            thread.join()


class Secrets(harness.TestCase):
    """The procedure of SECURITY.md."""

    def ask(self, node, password, *words):
        with cluster.Connection(node) as connection:
            self.assertEqual(connection.command("AUTH", password), "OK")
            return connection.command(*words)

    def set_all(self, nodes, password, pairs):
        for node in nodes:
            words = [word for pair in pairs.items() for word in pair]
            self.assertEqual(self.ask(node, password, "CONFIG", "SET", *words), "OK")

    def await_alive(self, nodes, password):
        for node in nodes:
            await_true("the others are there", lambda node=node: "connected_slaves:2\r\n" in
                       self.ask(node, password, "INFO", "replication"))

    def test_they_change_while_all_go_on(self):
        nodes = cluster.Quick(3, "--requirepass", OLD, "--cluster-secret", OLD, *cluster.PATIENT)
        self.addCleanup(nodes.__exit__)
        for node in nodes:
            node.start(wait=False)
        self.await_alive(nodes, OLD)
        clients = Clients(nodes)
        self.addCleanup(clients.stop)
        clients.go_on()
        self.set_all(nodes, OLD, {"requirepass-also": NEW, "cluster-secret-also": NEW})
        for number, _ in enumerate(clients.passwords):
            clients.passwords[number] = NEW
            clients.go_on()
        self.set_all(nodes, NEW, {"requirepass": NEW, "requirepass-also": OLD,
                                  "cluster-secret": NEW, "cluster-secret-also": OLD})
        clients.go_on()
        self.set_all(nodes, NEW, {"requirepass-also": "", "cluster-secret-also": ""})
        clients.go_on()
        clients.stop()
        self.assertEqual(clients.troubles, [])
        for node in nodes:
            for line in node.log().splitlines():
                if "cluster-secret" in line:        # as in the refusal of a link
                    self.assertRegex(line, "event=(config_set|audit_options) ")
                    self.assertNotRegex(line, f"{OLD}|{NEW}")
        with cluster.Connection(nodes[0]) as connection:
            self.assertIn("WRONGPASS", connection.command("AUTH", OLD))
        nodes[2].stop()
        nodes.options = [NEW if word == OLD else word for word in nodes.options]
        nodes[2].start(wait=False)
        self.await_alive(nodes, NEW)

    def test_a_secret_is_neither_begun_nor_dropped_at_once(self):
        with harness.Server("--cluster-secret", OLD) as server:
            for value, why in (("", b"added or removed"), (NEW, b"cluster-secret-also")):
                self.assertIn(why, server.command("CONFIG", "SET", "cluster-secret", value))
            self.assertEqual(server.command("CONFIG", "SET", "cluster-secret", NEW,
                                            "cluster-secret-also", OLD), b"OK")
            self.assertIn(b"set requirepass, too",
                          server.command("CONFIG", "SET", "requirepass-also", NEW))


harness.main()
