#!/usr/bin/python3
"""test_slips.py - a slip in the options, or one that was left behind, destroys no data."""

import shutil
import subprocess
import tempfile
from pathlib import Path

import e2e_path  # noqa: F401
import cluster
import harness
import wire


class Case(harness.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="minidb-slips-")))
        self.data = self.home / "data"

    def server(self, *flags, lines="", **env):
        (self.home / "conf").write_text(lines + "\n")
        server = harness.Server("--config", str(self.home / "conf"), "--partitions", "16", *flags,
                                directory=str(self.home), env=env)
        (self.home / "log").unlink(missing_ok=True)
        self.addCleanup(server.kill)
        return server

    def refused(self, server):
        server.launch()
        self.assertEqual(server.process.wait(harness.START_S), 1)
        return server.log()


class LeftBehind(Case):
    def test_a_node_that_has_joined_founds_no_cluster(self):
        nodes = cluster.Quick(3)
        nodes[2].options = ["--force-new-cluster", "yes"]
        with nodes:
            nodes[2].stop()
            nodes[2].start()
            self.assertNotIn("cluster_refounded", nodes[2].log())
            nodes.wait_settled()

    def lose_the_end_of_the_log(self):
        """A clean stop leaves a mark, which the next start misses."""
        log = sorted(self.data.glob("aof-*.log"))[-1]
        text = log.read_bytes()
        at = text.rindex(b"the last value")
        log.write_bytes(text[:at] + bytes(len(text) - at))

    def run_and_be_damaged(self, *flags, **how):
        with self.server(*flags, **how) as server:
            self.assertEqual(server.command("SET", "k", "the last value"), b"OK")
        self.lose_the_end_of_the_log()

    def test_a_salvage_that_was_needless_is_spent(self):
        self.run_and_be_damaged(lines="recover salvage")
        for how in {"lines": "recover salvage"}, {"MINIDB_RECOVER": "salvage"}:
            self.assertRegex(self.refused(self.server(**how)),
                             r"(?s)event=option_spent.*is missing.*--recover salvage")
        self.run_and_be_damaged("--recover", "salvage", lines="recover salvage")

    def test_a_salvage_lasts_until_it_is_saved(self):
        def is_marked():
            return any(path.read_bytes()[44] & 128 for path in self.data.glob("meta-[ab]"))

        self.run_and_be_damaged()
        self.server(lines="recover salvage").start().kill()
        self.assertFalse(is_marked())
        with self.server(lines="recover salvage") as server:
            self.assertNotIn("option_spent", server.log())
            self.assertEqual(server.command("SAVE"), b"OK")
            harness.await_true("it is spent", is_marked)
        self.run_and_be_damaged(lines="recover salvage")
        self.assertIn("option_spent", self.refused(self.server(lines="recover salvage")))

    def test_a_later_copy_is_not_the_original(self):
        def passes(*flags, lines="data-moved yes"):
            self.data.rename(self.home / "original")
            shutil.copytree(self.home / "original", self.data)
            shutil.rmtree(self.home / "original")
            with self.server(*flags, lines=lines) as server:
                return "event=data_moved" in server.log()

        self.server().start().stop()
        self.assertEqual([passes(), passes(), passes("--data-moved", "yes"), passes(),
                          passes(lines=""), passes()], [True, False, True, False, False, True])


class Directory(Case):
    def test_a_missing_dir_is_not_made(self):
        volume = self.home / "my volume"
        server = self.server(lines=f'dir "{volume}/redis"')
        server.command_line = lambda: [harness.MINIDB, self.home / "conf", f"--port={server.port}"]
        said = self.refused(server)
        self.assertFalse(volume.exists())
        subprocess.run(said[said.index("mkdir"):], shell=True, check=True)
        with server:
            self.assertEqual(server.command("SET", "k", "v"), b"OK")
        self.assertTrue((volume / "redis/meta-a").exists())

    def test_a_data_dir_is_made_whatever_dir_says(self):
        with self.server(lines=f"dir {self.home}/missing"):
            self.assertTrue(self.data.exists())

    def test_appendonly_no_does_not_hide_data(self):
        with self.server() as server:
            self.assertEqual(server.command("SET", "k", "v"), b"OK")
        for server in (self.server("--appendonly", "no"), self.server(MINIDB_APPENDONLY="no")):
            self.assertIn(f"{self.data} has data", self.refused(server))
        with self.server("--appendonly", "no", "--data-dir", "other") as server:
            self.assertEqual(server.command("DBSIZE"), 0)
        with self.server("--appendonly", "yes", MINIDB_APPENDONLY="no") as server:
            self.assertEqual(server.command("GET", "k"), b"v")


CACHE = ("--maxmemory-policy", "allkeys-lru")


class Cache(Case):
    def keeps_its_keys(self, port):
        with wire.Client(port) as client:
            client.pipeline([("SET", number, "v") for number in range(100)])
            for words in (("SET", "large", bytes(34 << 20)), ("SET", "large", bytes(80 << 20)),
                          ("RPUSH", "large", *[bytes(1 << 20)] * 34)):
                self.assertIn("OOM", str(client.call(*words)))
                self.assertIn("OOM", str(client.pipeline([("MULTI",), words, ("EXEC",)])))
            self.assertEqual(client.call("SET", "large", bytes(4 << 20)), b"OK")
            self.assertEqual(client.call("DBSIZE"), 101)

    def test_a_value_that_cannot_fit_evicts_nothing(self):
        with self.server(*CACHE, "--maxmemory", "32mb") as server:
            self.keeps_its_keys(server.port)

    def test_nor_one_that_does_not_fit_into_the_replicas(self):
        with cluster.Quick(3, *CACHE, "--maxmemory", "32mb") as nodes:
            self.keeps_its_keys(nodes[1].port)

    def test_a_mistyped_limit_evicts_nothing(self):
        with self.server(*CACHE, "--maxmemory", "16gb") as server:
            for number in range(300):
                self.assertEqual(server.command("SETRANGE", number, 499999, "v"), 500000)
            self.assertEqual(server.command("SET", "session", "v", "EX", 3600), b"OK")
        slip = (*CACHE, "--maxmemory", "16mb")
        self.assertIn("most keys would be evicted", self.refused(self.server(*slip)))
        with self.server(*slip, "--maxmemory-policy", "volatile-lru") as server:
            self.assertEqual(server.command("EXISTS", *range(300)), 300)
        with self.server(*slip, "--maxmemory-policy", "noeviction") as server:
            self.assertEqual(server.command("CONFIG", "SET", "maxmemory-policy", CACHE[1]), b"OK")
            harness.await_true("it shrinks", lambda: server.command("DBSIZE") < 40)
        with self.server(*slip) as server:
            self.assertLess(server.command("DBSIZE"), 40)


if __name__ == "__main__":
    harness.main()
