#!/usr/bin/python3
"""A standby and a continuous backup keep to their source, whatever answers at its address."""

import os
import re
import shutil
import subprocess
import sys
from typing import Any

import cluster
import harness
from test_archive import SMALL
from test_moving import all_of, begin, run
from test_standby import ask, catch_up

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "released"))
import builds  # noqa: E402


def word_in(said: str) -> list[str]:
    """What the operator is told to type."""
    found = re.search(r"--new-source [0-9a-f]{8}", said)
    assert found is not None, said
    return found[0].split()


def restart(source: cluster.Cluster, loses_disks: bool = False) -> None:
    nodes = source.running()
    for node in nodes:
        node.kill()
        if loses_disks:
            shutil.rmtree(node.directory)
    for node in nodes:
        node.start()
    source.wait_settled()


class Standby(harness.TestCase):
    def begin(self, source: cluster.Cluster) -> "subprocess.Popen[str]":
        self.source = self.enterContext(source)
        self.port = self.enterContext(harness.Server(*SMALL)).port
        self.line = ("import", "--follow", "--standby", f"127.0.0.1:{source[0].port}")
        ask(source[0].port, "SET", "order", 1)
        return self.follow("--replace")

    def follow(self, *options: str) -> "subprocess.Popen[str]":
        applier = self.launch(*options)
        self.is_copied()
        return applier

    def launch(self, *options: str) -> "subprocess.Popen[str]":
        applier: subprocess.Popen[str] = self.enterContext(begin(self.port, *self.line, *options))
        self.addCleanup(applier.kill)
        return applier

    def is_copied(self) -> None:
        catch_up(self.source[0].port, self.port)
        self.keys = all_of(self.source[0].port)
        self.assertEqual(all_of(self.port), self.keys)

    def refuses(self, applier: "subprocess.Popen[str]") -> str:
        harness.await_true("it ends", lambda: (
            applier.poll() is not None or ask(self.port, "DBSIZE") == 0), pause_s=0.05)
        self.assertEqual(all_of(self.port), self.keys)
        self.assertEqual(applier.returncode, 1)
        return applier.communicate()[1]

    def record(self) -> list[Any]:
        """Without the lag, which grows until MinidbStandbyBehind fires."""
        status = ask(self.port, "STANDBY", "STATUS")
        return [pair for pair in zip(status[::2], status[1::2]) if pair[0] != b"lag_ms"]

    def test_a_node_that_has_lost_its_disk_needs_the_word_each_time(self) -> None:
        applier = self.begin(cluster.Cluster(1, *SMALL))
        restart(self.source, loses_disks=True)
        word = word_in(self.refuses(applier))
        record = self.record()
        restart(self.source)
        for options in (), ("--replace",), ("--replace", "--new-source", "0123abcd"):
            self.assertEqual(word_in(self.refuses(self.launch(*options))), word)
        self.assertEqual(self.record(), record)

        applier = self.follow(*word)
        restart(self.source)
        self.assertIn("TOOOLD", self.refuses(applier))
        applier = self.follow("--replace", *word)
        restart(self.source, loses_disks=True)
        self.assertNotEqual(word_in(self.refuses(applier)), word)

    def test_a_node_stays_the_source_as_a_cluster_until_all_disks_are_lost(self) -> None:
        applier = self.begin(cluster.Cluster(1, *SMALL, spare=2))
        restart(self.source)
        self.is_copied()
        for node in self.source.nodes[1:]:
            node.start()
        self.source.wait_settled()
        self.is_copied()
        restart(self.source)
        self.is_copied()
        restart(self.source, loses_disks=True)
        word_in(self.refuses(applier))

    def test_a_part_of_a_base_is_kept_too(self) -> None:
        source, standby = (self.enterContext(harness.Server(*SMALL)).port for _ in range(2))
        ask(standby, "STANDBY", "BEGIN", 7)
        ask(standby, "STANDBY", "APPLY", 7, 1, "loading", f"{'ab' * 8}-{1:016x}", 0, 0)
        status, _, said = run(standby, "import", "--follow", "--replace", f"127.0.0.1:{source}")
        self.assertEqual(status, 1)
        self.assertIn("not abababab", said)

    def released(self, count: int) -> cluster.Cluster:
        if why := builds.missing("0.4.0"):
            self.skipTest(why)
        source = cluster.Cluster(count, *SMALL)
        for node in source.nodes:
            node.program = builds.server("0.4.0")
        return source

    def test_a_cluster_of_0_4_0_stays_the_source_through_its_upgrade(self) -> None:
        applier = self.begin(self.released(2))
        for node in self.source.nodes:
            node.program = harness.MINIDB
        restart(self.source)
        self.is_copied()
        restart(self.source, loses_disks=True)
        word_in(self.refuses(applier))

    def test_a_node_of_0_4_0_needs_the_word_once_at_its_upgrade(self) -> None:
        applier = self.begin(self.released(1))
        self.source[0].program = harness.MINIDB
        restart(self.source)
        self.follow(*word_in(self.refuses(applier))).kill()
        restart(self.source)
        self.follow("--replace")

    def test_a_wrong_word_is_a_usage_error(self) -> None:
        for words in (("yes", "--follow"), ("0123abcde", "--follow"), ("0123abcd",)):
            status, _, said = run(harness.free_port(), "backup", "--new-source", *words, "dir")
            self.assertEqual(status, 2)
            self.assertRegex(said, "--new-source (needs|.*8 hexadecimal digits)")


if __name__ == "__main__":
    harness.main()
