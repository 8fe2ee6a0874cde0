#!/usr/bin/python3
"""A sample whose time is in the wrong unit is refused where it would erase a series."""

import os
import pathlib
import subprocess
import tempfile
import time
import unittest

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from test_backup_restore import run
from test_timeseries import OPTIONS, SERVER, Case, script

NOW, DAY = int(time.time() * 1000), 86400000
FAR = NOW * 1000
OLD = (*OPTIONS, "--initial-cluster-version", "0.8")
REFUSAL = "far in the future"


def setUpModule() -> None:
    unittest.enterModuleContext(SERVER)


def times(client: wire.Client, key: str) -> list[int]:
    return [at for at, _ in client.call("TS.RANGE", key, "-", "+")]


class Far(Case):
    def every_write_is_refused(self, client: wire.Client, key: str) -> None:
        client.pipeline([("TS.ADD", key, NOW, 1, "RETENTION", DAY), ("TS.CREATE", "other")])
        for words in (("TS.ADD", key, FAR, 1), ("TS.MADD", "other", FAR, 1, key, FAR, 1),
                      ("TS.INCRBY", key, 1, "TIMESTAMP", FAR),
                      ("TS.DECRBY", key, 1, "TIMESTAMP", 2 ** 63 - 1)):
            for way in [words], [script(words)], [("MULTI",), ("SET", "x", 1), words, ("EXEC",)]:
                self.assertIn(REFUSAL, repr(client.pipeline(way)[-1]), way)
        self.assertEqual((times(client, key), times(client, "other")), ([NOW], [FAR]))

    def destination_outlasts(self, client: wire.Client, source: str, key: str) -> None:
        start = NOW - NOW % 10
        client.pipeline([("TS.CREATE", source), ("TS.CREATE", key, "RETENTION", DAY),
                         ("TS.CREATERULE", source, key, "AGGREGATION", "sum", 10)])
        for at in start, start + 10, FAR, FAR + 10000, FAR + 20000, FAR + 1:
            self.assertEqual(client.call("TS.ADD", source, at, 1), at)
        self.assertEqual(times(client, key), [start, start + 10])
        self.assertEqual(client.call("TS.DEL", source, FAR, "+"), 4)
        client.call("TS.ADD", source, start + 20, 1)
        self.assertEqual(times(client, key), [start, start + 10])

    def test_on_one_node(self) -> None:
        self.every_write_is_refused(self.client, "k")
        self.destination_outlasts(self.client, "source", "destination")

    def test_across_groups(self) -> None:
        nodes = self.enterContext(cluster.Cluster(3, *OPTIONS, groups=4, is_steady=False))
        client = self.enterContext(wire.Client(nodes[1].port))
        for n in range(4):
            self.every_write_is_refused(client, f"k{n}")
            self.destination_outlasts(client, f"source{n}", f"destination{n}")

    def test_each_condition_is_needed(self) -> None:
        for retention, newest, at, is_taken in (
                (DAY, FAR, 100 * FAR + 1, False), (DAY, FAR, 100 * FAR, True),
                (DAY, 5, 101 * NOW, False), (DAY, 5, 99 * NOW, True),
                (FAR - NOW - 1, NOW, FAR, False), (FAR - NOW, NOW, FAR, True),
                (0, NOW, FAR, True), (DAY, None, FAR, True)):
            self.client.pipeline([("DEL", "k"), ("TS.CREATE", "k", "RETENTION", retention)])
            if newest is not None:
                self.call("TS.ADD", "k", newest, 1)
            self.assertEqual(self.call("TS.ADD", "k", at, 1) == at, is_taken,
                             (retention, newest, at))

    def test_a_log_of_the_version_before_keeps_its_meaning(self) -> None:
        server = self.enterContext(harness.Server(*OLD))
        server.command("TS.ADD", "k", NOW, 1, "RETENTION", DAY)
        self.assertEqual(server.command("TS.ADD", "k", FAR, 1), FAR)
        self.assertEqual(server.command("CLUSTER", "UPGRADE"), b"OK")
        self.assertIn(REFUSAL.encode(), server.command("TS.ADD", "k", FAR * 1000, 1))
        server.kill()
        self.assertEqual(times(self.enterContext(wire.Client(server.start().port)), "k"), [FAR])

    def test_a_standby_repeats_what_its_source_has_taken(self) -> None:
        source = self.enterContext(harness.Server(*OLD))
        standby = self.enterContext(harness.Server(*OPTIONS))
        copy = self.enterContext(wire.Client(standby.port))
        source.command("TS.ADD", "k", NOW, 1, "RETENTION", DAY)
        process = self.enterContext(subprocess.Popen(
            [harness.MINIDB_CLI, "-p", str(standby.port), "import", "--follow",
             f"127.0.0.1:{source.port}"], stdout=subprocess.DEVNULL,
            env={**os.environ, "XDG_STATE_HOME": standby.directory}))
        self.addCleanup(process.kill)
        for at in NOW + 1, FAR:
            source.command("TS.ADD", "k", at, 1)
            harness.await_true("it has come", lambda: copy.call("TS.GET", "k") == [at, b"1"])
        self.assertEqual(times(copy, "k"), [FAR])

    def test_a_replay_repeats_what_its_source_has_taken(self) -> None:
        """A restore of a continuous backup replays in the same way."""
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "appendonly.aof")
        path.write_bytes(wire.encode("TS.ADD", "k", NOW, 1, "RETENTION", DAY) +
                         wire.encode("TS.ADD", "k", FAR, 1))
        status, _, errors = run(SERVER.port, "import", str(path))
        self.assertEqual(status, 0, errors)
        self.assertEqual(times(self.client, "k"), [FAR])


if __name__ == "__main__":
    harness.main()
