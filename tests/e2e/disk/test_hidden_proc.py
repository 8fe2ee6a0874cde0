#!/usr/bin/python3
"""Nodes that see only the processes in /proc, as under systemd's ProcSubset=pid."""

import os
import pathlib
import shutil
import subprocess

import e2e_path  # noqa: F401
import cluster
import harness
from test_lost_page_cache import KEYS, LAX, NotesCase

HIDE = ["unshare", "--mount", "sh", "-c",
        'mount -t proc -o subset=pid proc /proc && exec "$@"', "-"]
SUSPECT = "event=replicas_suspect "


def hide_proc(node):
    plain = node.command_line
    node.command_line = lambda: [*HIDE, *plain()]
    return node


class HiddenCase(NotesCase):
    def setUp(self):
        super().setUp()
        if subprocess.run([*HIDE, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("mount namespaces are not permitted here (root is needed)")


class Standalone(HiddenCase):
    def test_the_offline_check_judges_as_a_start_does(self):
        def check():
            return subprocess.run([*HIDE, harness.MINIDB, "--check", data], capture_output=True,
                                  check=False).returncode

        server = self.enterContext(hide_proc(harness.Server("--appendfsync", "no")))
        data = pathlib.Path(server.directory, "data")
        server.command("SET", "key", "first value")
        log, = data.glob("*.log")
        heads = set()

        def has_new_watermarks():
            server.command("SET", "key", "later value")
            heads.add(log.read_bytes().partition(b"first value")[0])
            return len(heads) > 2
        harness.await_true("the log's header counts that write", has_new_watermarks, pause_s=0.1)
        server.kill()
        log.write_bytes(log.read_bytes().replace(b"first value", b"other value"))
        # Only a power loss would explain that, and the note rules one out at each check.
        self.assertEqual([check(), check()], [3, 3])
        shutil.rmtree(self.folder)
        self.assertEqual(check(), 0)


class Members(HiddenCase):
    def setUp(self):
        super().setUp()
        self.nodes = cluster.Quick(3, *LAX)
        for node in self.nodes.nodes:
            hide_proc(node)
        self.enterContext(self.nodes)

    def write_and_kill_all(self):
        for key in KEYS:
            self.assertEqual(cluster.ask_until_node(self.nodes[0], "SET", key, 1), "OK")
        for node in self.nodes.nodes:
            node.kill()

    def test_no_lease_is_on_and_a_killed_majority_needs_no_third_node(self):
        self.assertEqual(self.nodes[0].command("CONFIG", "GET", "strong-reads")[1], "readindex")
        self.write_and_kill_all()
        for node in self.nodes[:2]:
            node.start()
            self.assertNotIn(SUSPECT, node.log())
        self.assertEqual(cluster.ask_until_node(self.nodes[1], "EXISTS", *KEYS), len(KEYS))

    def test_a_reboot_takes_the_notes_and_is_remembered_through_a_crash(self):
        self.write_and_kill_all()
        shutil.rmtree(self.folder)
        first = self.nodes[0]
        for _ in range(2):
            os.truncate(first.log_path, 0)
            first.start()
            self.assertRegex(first.log(), f"{SUSPECT}.* power_loss=true")
            first.kill()
        for node in self.nodes.nodes:
            node.start()
        self.assertEqual(cluster.ask_until_node(first, "EXISTS", *KEYS), len(KEYS))


if __name__ == "__main__":
    harness.main()
