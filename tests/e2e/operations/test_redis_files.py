"""test_redis_files.py - a first start beside the dump or log of Redis or Valkey does not serve an
empty database, and the commands that it prints work in a shell (src/node/redis_files.h)."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import e2e_path  # noqa: F401
import certificates
import cluster
import harness
import wire

SOURCES = Path(harness.ROOT, "tests/e2e/sources")
DUMP = b"REDIS0009\xfe\x00\x00\x08greeting\x05hello\xff" + bytes(8)
LOG = wire.encode("SET", "greeting", "logged")


def files_in(directory):
    return {path: path.is_file() and path.read_bytes() for path in directory.rglob("*")}


class Beside(harness.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="minidb-beside-")))
        self.work = self.home / "work"
        self.work.mkdir()
        (self.home / "minidb").symlink_to(harness.MINIDB)
        (self.home / "minidb-cli").symlink_to(harness.MINIDB_CLI)
        self.env = {**os.environ, "XDG_STATE_HOME": str(self.home / "state")}
        self.port = harness.free_port()

    def put(self, name, data):
        path = self.work / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)

    def line(self, lines, *flags):
        (self.home / "my redis.conf").write_text(f"port {self.port}\n{lines}\n")
        return [self.home / "minidb", self.home / "my redis.conf", *flags]

    def refused(self, name, lines="", *flags, words="minidb: {} is a file of Redis"):
        """Demands that the start is refused twice, for this file, and that it changes nothing.
        Returns what it has printed."""
        before = files_in(self.work)
        for _ in range(2):
            done = subprocess.run(self.line(lines, *flags), cwd=self.work, env=self.env, text=True,
                                  capture_output=True, timeout=20, check=False)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn(words.format(name), done.stderr)
        self.assertEqual(files_in(self.work), before)
        return done.stderr

    @contextlib.contextmanager
    def running(self, line, typed=""):
        """Yields a process.  At the end, it stops that and all that it has started."""
        def is_over():
            return harness.is_free(self.port + harness.CLUSTER_PORT_OFFSET)

        with open(self.home / "out", "w", encoding="utf-8") as out:
            process = subprocess.Popen(line, cwd=self.work, env=self.env, stdout=out, stderr=out,
                                       stdin=subprocess.PIPE, start_new_session=True)
        with process.stdin:
            process.stdin.write(typed.encode())
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            harness.await_true("the node is gone", is_over)

    def pasted(self, said, number, typed=""):
        """Gives the message's first or second block of commands to a shell."""
        blocks = re.findall(r"(?s)run:\n\n(.*?)\n\n", said)
        self.assertEqual(len(blocks), 2, said)
        return self.running(["sh", "-c", blocks[number]], typed)

    def output(self):
        return (self.home / "out").read_text()

    def ask(self, *words):
        with wire.Client(self.port) as client:
            return client.call(*words)

    def await_serving(self):
        harness.await_true("it serves", lambda: "event=ready" in self.output() or self.output())

    def imports(self, said, value=None):
        with self.pasted(said, 0) as shell:
            self.assertEqual(shell.wait(harness.WAIT_S), 0, self.output())
            self.assertRegex(self.output(), r"compared: [1-9]\d* key")
            if value:
                self.assertEqual(self.ask("GET", "greeting"), value)

    def test_the_import_works_whatever_the_names(self):
        folder, name = "-it's $HOME", "a `b` \\ *.rdb"
        self.put(f"{folder}/{name}", DUMP)
        lines = f'dir "{folder}"\ndbfilename "a `b` \\\\ *.rdb"\nappendfsync always'
        self.imports(self.refused(f"./{folder}/{name}", lines), b"hello")

        # A node that has data logs the file, and goes on.
        with self.running(self.line(lines)):
            self.await_serving()
            self.assertEqual(self.ask("GET", "greeting"), b"hello")
            self.assertRegex(self.output(), "level=warn event=redis_files_ignored file=.*rdb")
        self.assertEqual((self.work / folder / name).read_bytes(), DUMP)

    def test_a_start_without_it(self):
        self.put("dump.rdb", DUMP)
        with self.pasted(self.refused("./dump.rdb"), 1):
            self.await_serving()
            self.assertEqual(self.ask("DBSIZE"), 0)

    @harness.needs("setpriv")
    def test_a_directory_that_this_user_may_not_read(self):
        self.put("redis/dump.rdb", DUMP)
        (self.work / "redis").chmod(0)
        self.addCleanup((self.work / "redis").chmod, 0o700)
        as_user = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] * (os.getuid() == 0)
        done = subprocess.run([*as_user, *self.line("dir redis", "--data-dir", "own")],
                              cwd=self.work, text=True, capture_output=True, timeout=20,
                              check=False)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("redis/dump.rdb lies where this user may not look", done.stderr)

    def test_the_files_of_real_servers(self):
        for server in "redis-8.8", "valkey-9.1":
            with self.subTest(server):
                shutil.copytree(SOURCES / server, self.work / server)
                log = f"{server}/appendonlydir/appendonly.aof.manifest"
                dump = f"{server}/dump.rdb"
                self.assertIn(f"place: {log}", self.refused(dump, f"dir {server}\nappendonly no"))
                said = self.refused(log, f"dir {server}\nappendonly yes")
                self.assertIn(f"place: {dump}", said)
                self.imports(said)

    def test_where_it_looks(self):
        manifest = b"file x seq 1 type i\n"
        for name, lines, flags in (
                ("a/dump.rdb", "", ("--dir", "a")),
                ("b/appendonly.aof", "dir b/", ()),
                ("c/6379.aof", "dir c\nappendfilename 6379.aof", ()),
                ("d/logs/6379.aof.manifest", "dir d\nappenddirname logs", ()),
                ("e/dump.rdb", "dir e", ("--data-dir", "own")),
                ("f/dump.rdb", 'dir f\nsave ""\nappendonly no', ()),
                ("./6379.rdb", "dbfilename 6379.rdb", ("--data-dir", "own"))):
            with self.subTest(name):
                self.put(name, manifest)
                self.refused(name, lines, *flags)
        self.put("d/logs/6380.aof.manifest", manifest)
        self.refused("d/logs/6380.aof.manifest",
                     "dir d\nappenddirname logs\nappendfilename 6380.aof")

    def test_what_does_not_count(self):
        self.put("dump.rdb", DUMP)              # The node has a directory of its own.
        self.put("own/dump.rdb", b"")
        (self.work / "own/appendonlydir").mkdir()
        with self.running(self.line("data-dir own")):
            self.await_serving()
            self.assertNotIn("redis_files", self.output())

    def test_secrets_are_not_printed(self):
        self.put("appendonly.aof", LOG)
        said = self.refused("./appendonly.aof", "", "--requirepass", "sesame",
                            "--rename-command", "KEYS", "sesame2", "--cluster-secret=sesame3")
        self.assertNotIn("sesame", said)
        self.env |= {"MINIDB_PASSWORD": "one word", "SECRET_1": "mine", "SECRET_2": "ours"}
        with self.pasted(said, 0) as shell, contextlib.ExitStack() as stack:
            self.assertEqual(shell.wait(harness.WAIT_S), 0, self.output())
            client = stack.enter_context(wire.Client(self.port))
            self.assertEqual(client.call("AUTH", "one word"), b"OK")
            self.assertEqual(client.call("mine", "*"), [b"greeting"])

    def test_the_password_is_asked_for_and_a_failed_import_is_remembered(self):
        self.put("dump.rdb", DUMP)
        lines = "requirepass 'open sesame'"
        said = self.refused("./dump.rdb", lines)
        for typed in "\n", "wrong\n":
            with self.pasted(said, 0, typed) as shell:
                self.assertEqual(shell.wait(harness.WAIT_S), 1, self.output())
                self.assertTrue(harness.is_free(self.port + harness.CLUSTER_PORT_OFFSET))
            said = self.refused("./dump.rdb", lines, words="import of {} has not finished")
        with self.pasted(said, 0, "open sesame\n") as shell:
            self.assertEqual(shell.wait(harness.WAIT_S), 0, self.output())
            self.assertNotIn("sesame", said + self.output())
        with self.running(self.line(lines)):
            self.await_serving()
            with wire.Client(self.port) as client:
                client.call("AUTH", "open sesame")
                self.assertEqual(client.call("GET", "greeting"), b"hello")

    def test_an_interrupted_import_is_repeated_or_given_up(self):
        self.put("dump.rdb", DUMP)
        # This client writes a key, and then ends all as a power failure would.
        (self.home / "minidb-cli").unlink()
        (self.home / "minidb-cli").write_text(
            f'#!/bin/sh\n"{harness.MINIDB_CLI}" -p {self.port} SET greeting half && kill -9 0\n')
        (self.home / "minidb-cli").chmod(0o700)
        with self.pasted(self.refused("./dump.rdb"), 0) as shell:
            self.assertEqual(shell.wait(harness.WAIT_S), -signal.SIGKILL)
        (self.home / "minidb-cli").unlink()
        (self.home / "minidb-cli").symlink_to(harness.MINIDB_CLI)
        said = self.refused("./dump.rdb", words="import of {} has not finished")
        mark, = self.work.rglob("import-unfinished")
        with self.pasted(said, 1):
            self.await_serving()
            self.assertEqual(self.ask("GET", "greeting"), b"half")
        self.assertFalse(mark.exists())
        mark.touch()
        self.imports(said, b"hello")

    def test_a_node_with_only_a_socket(self):
        self.put("dump.rdb", DUMP)
        self.imports(self.refused("./dump.rdb", "port 0\nunixsocket 'the socket'"))

    def test_a_node_with_only_tls(self):
        self.put("dump.rdb", DUMP)
        authority = certificates.Authority(str(self.home / "t l s"))
        self.imports(self.refused(
            "./dump.rdb", f"port 0\ntls-port {self.port}", "--tls-ca-cert-file", authority.file,
            "--tls-cert-file", authority.path("n1.crt"),
            "--tls-key-file", authority.path("n1.key")))

    @harness.needs("redis-server")
    def test_redis_still_has_the_port(self):
        """The commands end and leave Redis alone, and their failed start counts for nothing."""
        with harness.Server(kind="redis", directory=str(self.work)) as redis:
            self.port = redis.port
            redis.command("SET", "greeting", "hello")
            redis.command("SAVE")
            redis.command("DEL", "greeting")
            with self.pasted(self.refused("./dump.rdb"), 0) as shell:
                self.assertNotEqual(shell.wait(harness.WAIT_S), 0, self.output())
            self.assertEqual(redis.command("DBSIZE"), 0)
            self.assertEqual(list(self.work.rglob("import-unfinished")), [])
        self.imports(self.refused("./dump.rdb"), b"hello")

    def test_a_node_that_joins_logs_it(self):
        nodes = cluster.Cluster(2, "--partitions", "16", is_steady=False)
        os.mkdir(nodes[1].directory)
        Path(nodes[1].directory, "dump.rdb").write_bytes(DUMP)
        with nodes:
            self.assertIn(f"event=redis_files_ignored file={nodes[1].directory}/dump.rdb",
                          nodes[1].log())
            self.assertIsNone(nodes[1].command("GET", "greeting"))


if __name__ == "__main__":
    harness.main()
