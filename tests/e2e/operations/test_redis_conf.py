#!/usr/bin/python3
"""People come with their redis.conf: minidb starts with it, and says what has no effect.

Debian's file and all settings of its redis-server are read by both; what minidb does not name in
its list must be in force as Redis has it.
"""

import os
import re
import subprocess
import tempfile
import unittest

import e2e_path  # noqa: F401
import harness
import wire

DEBIANS = "/etc/redis/redis.conf"
HEADING = "Settings of Redis that have no effect here:"
# Settings that Redis 7.2 has, and Debian's 7.0 has not.
NEWER = """locale-collate ""
set-max-listpack-entries 128
set-max-listpack-value 64
cluster-announce-human-nodename ""
loglevel nothing
"""


def without_effect(text):
    """The names in the list at the start."""
    names = set()
    if HEADING in text:
        for line in text.split(HEADING)[1].splitlines()[1:]:
            if not line.startswith("  "):
                break
            names.update(line.split(":")[0].strip().split(", "))
    return names


def settings_of(path):
    with open(path, encoding="utf-8") as file:
        return {line.split()[0] for line in file if re.match(r"[a-z]", line)}


class RedisConf(harness.TestCase):
    def setUp(self):
        home = tempfile.TemporaryDirectory(prefix="minidb-redis-conf-")
        self.addCleanup(home.cleanup)
        self.home = home.name
        self.path = os.path.join(self.home, "redis.conf")

    def write(self, text):
        with open(self.path, "w", encoding="utf-8") as file:
            file.write(text)

    def read_by_both(self):
        """What CONFIG GET says of each setting: (redis-server's values, minidb's)."""
        answers = []
        for kind in ("redis", "minidb"):
            server = harness.Server(kind=kind, is_synced=True)
            words = server.command_line()
            server.command_line = lambda words=words, kind=kind: (
                [words[0], self.path, "--port", words[2], "--dir", server.directory]
                if kind == "redis" else [words[0], self.path, *words[1:]])
            with server, wire.Client(server.port) as client:
                pairs = client.call("CONFIG", "GET", "*")
                self.assertEqual(client.call("SET", "k", "v"), b"OK")
                answers.append(dict(zip(pairs[::2], pairs[1::2])))
                log = server.log()
        self.without = without_effect(log)
        return answers

    @unittest.skipUnless(os.access(DEBIANS, os.R_OK), "no redis.conf of Debian's")
    def test_debians(self):
        with open(DEBIANS, encoding="utf-8") as file:
            text = file.read()
        # Where these point to is the system's server.
        text = re.sub(r"(?m)^(daemonize|pidfile|logfile|dir|port) .*", "", text)
        self.write(text + f"pidfile {self.home}/pid\ndaemonize no\n")
        redis, minidb = self.read_by_both()
        redis[b"loglevel"] = redis[b"loglevel"].replace(b"notice", b"info")
        names = {name.encode() for name in settings_of(self.path) - self.without} & set(minidb)
        self.assertEqual({name: minidb[name] for name in names},
                         {name: redis[name] for name in names})
        self.assertIn(b"appendonly", minidb)
        self.assertEqual(minidb[b"appendonly"], b"yes")      # Redis would keep snapshots
        self.assertEqual(minidb[b"appendfsync"], b"always")  # Redis would keep no log to sync
        self.assertLessEqual({"pidfile", "appendonly", "appendfsync"}, self.without)

    def sync_of(self, *flags, then=()):
        """Starts a node with the file, and returns its appendfsync.  `then` is set and saved."""
        with harness.Server("--config", self.path, *flags) as server, \
                wire.Client(server.port) as client:
            sync = client.call("CONFIG", "GET", "appendfsync")[1].decode()
            self.assertEqual("event=appendfsync_relaxed" in server.log(), sync != "always")
            self.without = without_effect(server.log())
            if then:
                self.assertEqual(client.call("CONFIG", "SET", *then), b"OK")
                self.assertEqual(client.call("CONFIG", "REWRITE"), b"OK")
        return sync

    def test_only_a_chosen_everysec_holds(self):
        stock = "tcp-backlog 511\nappendonly no\nappendfsync everysec\n"
        inner = os.path.join(self.home, "inner.conf")
        with open(inner, "w", encoding="utf-8") as file:
            file.write(stock)
        for text in (stock, stock.replace("appendonly no\n", ""), f"include {inner}\n",
                     f"appendonly yes\ninclude {inner}\n"):
            with self.subTest(text):
                self.write(text)
                for flags in ("--appendfsync", "everysec"), ("--appendonly", "yes"):
                    self.assertEqual(self.sync_of(*flags, then=("hz", "7")), "everysec")
                    self.assertNotIn("appendfsync", self.without)
                self.assertEqual(self.sync_of(then=("appendfsync", "everysec")), "always")
                self.assertIn("appendfsync", self.without)
                self.assertEqual(self.sync_of(then=("appendfsync", "always")), "everysec")
                self.assertEqual(self.sync_of(), "always")

    def test_a_rewrite_that_adds_a_setting_of_redis_keeps_everysec(self):
        self.write("appendfsync everysec\n")
        self.assertEqual(self.sync_of(then=("maxmemory-samples", "10")), "everysec")
        self.assertEqual(self.sync_of(), "everysec")

    def test_appendonly_no_keeps_what_redis_keeps(self):
        for text in "appendonly no\n", 'appendonly no\nsave ""\n':
            self.write(text)
            kept = []
            for kind in "redis", "minidb":
                server = harness.Server(kind=kind, directory=tempfile.mkdtemp(dir=self.home))
                words = [server.program, self.path, "--port", str(server.port), "--bind",
                         "127.0.0.1", "--dir", server.directory]
                server.command_line = lambda words=words: words
                with server:
                    self.assertEqual(server.command("SET", "k", "v"), b"OK")
                with server:
                    kept.append(server.command("GET", "k"))
            self.assertEqual(kept, [None if "save" in text else b"v"] * 2)

    def test_every_setting_is_known(self):
        with harness.Server(kind="redis") as server, wire.Client(server.port) as client:
            pairs = client.call("CONFIG", "GET", "*")
        lines = [f'{name.decode()} "{value.decode()}"' if b" " not in value else
                 f"{name.decode()} {value.decode()}"
                 for name, value in zip(pairs[::2], pairs[1::2]) if name != b"dir"]
        self.assertGreater(len(lines), 150)
        self.write("\n".join(lines) + "\n" + NEWER)
        result = subprocess.run([harness.MINIDB, "--check-config", self.path], capture_output=True,
                                text=True, timeout=60, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_numbers_are_taken_as_redis_takes_them(self):
        numbers = ("0", "1", "10", "-1", " 5", "5 ", "+5", "05", "0x10", "1e3", "", "abc",
                   "1000000", "2147483647", "9223372036854775807", "9223372036854775808")
        sizes = ("0", "100b", "1k", "1K", "1kb", "1KB", "1m", "1mb", "1g", "1GB", "1tb", "1.5gb",
                 "-1", "-1kb", "10 mb", "9223372036854775807", "50%")
        most = {"slowlog-max-len": 65536, "latency-monitor-threshold": 2147483647}
        cases = [("maxmemory", size) for size in sizes]
        cases += [(name, number) for name in ("timeout", "slowlog-log-slower-than", *most)
                  for number in numbers]
        with harness.Server(kind="redis") as redis, harness.Server() as minidb, \
                wire.Client(redis.port) as theirs, wire.Client(minidb.port) as ours:
            for name, value in cases:
                answers = [one.call("CONFIG", "SET", name, value) for one in (theirs, ours)]
                self.assertEqual(type(answers[0]), type(answers[1]), (name, value, answers))
                values = [int(one.call("CONFIG", "GET", name)[1]) for one in (theirs, ours)]
                self.assertEqual(values[1], min(values[0], most.get(name, values[0])), name)

    def test_optional_address(self):
        # An address that stands in documentation, and on no machine.
        self.write("bind 127.0.0.1 -203.0.113.7\ninsecure yes\n")
        with harness.Server(self.path) as server, wire.Client(server.port) as client:
            self.assertEqual(client.call("CONFIG", "GET", "bind"), [b"bind", b"127.0.0.1"])
            self.assertIn("event=host_left_out host=203.0.113.7", server.log())


if __name__ == "__main__":
    harness.main()
