#!/usr/bin/python3
"""A node's files and options change its logins only where they were edited, and a directory of the
last release keeps its logins through the upgrade."""

import os
import sys
import tempfile
from pathlib import Path

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from test_backup_restore import run

sys.path.insert(0, os.path.join(harness.ROOT, "tests", "released"))
import builds  # noqa: E402

SMALL = ("--partitions", "16")
WORDS = ("old", "new", "newer")
ALL = "~* &* +@all"


def valid(server, user="default"):
    """Returns the WORDS with which the user logs in, or "open" if anybody is `default`."""
    with wire.Client(server.port) as client:
        if user == "default" and client.call("PING") == b"PONG":
            return "open"
        return " ".join(word for word in WORDS if client.call("AUTH", user, word) == b"OK")


def send(server, *words):
    with wire.Client(server.port) as client:
        client.call("AUTH", valid(server).split()[0])
        return client.call(*words)


class Case(harness.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.conf, self.users = self.home / "minidb.conf", self.home / "users.acl"

    def start(self, text, *options, **more):
        self.conf.write_text(text, "ascii")
        self.server = self.enterContext(
            harness.Server("--config", str(self.conf), *SMALL, *options, **more))

    def restart(self, text=None, path=None):
        self.server.kill()
        if text is not None:
            (path or self.conf).write_text(text, "ascii")
        self.server.start()

    def send(self, *lines):
        for line in lines:
            self.assertEqual(send(self.server, *line.split(" ")), b"OK", line)

    def takes(self, **wanted):
        self.assertEqual({user: valid(self.server, user) for user in wanted}, wanted)


class Passwords(Case):
    def test_a_replaced_password_does_not_come_back_and_a_lost_one_can_be_replaced(self):
        self.start("requirepass old\n")
        self.send("CONFIG SET requirepass new")
        self.restart()
        self.takes(default="new")
        self.assertRegex(self.server.log(), "event=users_differ names=requirepass ")
        self.restart("requirepass newer\n")
        self.takes(default="newer")
        self.restart("hz 11\n")
        self.takes(default="newer")
        self.send("CONFIG SET requirepass ")
        self.restart()
        self.takes(default="open")
        self.restart("requirepass newer\n")
        self.takes(default="newer")

    def test_a_rewritten_file_can_be_edited(self):
        self.start("requirepass old\n")
        for _ in range(2):
            self.send("CONFIG SET requirepass new requirepass-also newer", "CONFIG REWRITE")
            self.restart("requirepass new\n")
            self.takes(default="new")
        for line in "requirepass newer\n", "requirepass old\n":  # a command has ended "old"
            self.restart(line)
            self.takes(default="newer")

    def test_a_rewritten_file_with_only_the_second_password_starts(self):
        self.start("requirepass old\nrequirepass-also new\n")
        self.send("CONFIG SET requirepass ", "CONFIG REWRITE")
        self.restart()
        self.takes(default="new")

    def test_a_flag_or_variable_that_overrides_the_rewritten_file_is_no_edit(self):
        for options, env in (((), {"MINIDB_REQUIREPASS": "old"}), (("--requirepass", "old"), {})):
            self.start("hz 11\n", *options, env=env)
            self.send("CONFIG SET requirepass new", "CONFIG REWRITE")
            self.restart()
            self.takes(default="new")

    def test_a_password_moves_between_the_option_and_the_line(self):
        self.start("requirepass old\n")
        for text, words in ((f"requirepass old\nuser default on >new {ALL}\n", "old new"),
                            (f"requirepass newer\nuser default on >new {ALL}\n", "new newer"),
                            (f"user default on >new {ALL}\n", "new"),
                            (f"user default on nopass {ALL}\n", "new"),
                            ("requirepass old\n", "old")):
            self.restart(text)
            self.takes(default=words)

    def test_a_rescue_leaves_no_password_behind(self):
        self.start("requirepass old\n")
        self.send("ACL SETUSER default resetpass >lost")
        self.restart("requirepass newer\nacl-rescue yes\n")
        self.takes(default="newer")
        self.send("ACL SETUSER default resetpass >new")
        self.restart("requirepass old\n")
        self.takes(default="new")


class Files(Case):
    def test_a_missing_or_empty_file_changes_nothing(self):
        text = f"user default on >old {ALL}\nuser ann on >old\nuser bob on >old\n"
        self.users.write_text(text, "ascii")
        self.start(f"aclfile {self.users}\n")
        self.send("ACL SETUSER ann resetpass >new")

        def is_kept(warnings):
            self.takes(default="old", ann="new", bob="old")
            harness.await_true("the node warns",
                               lambda: self.server.log().count("is missing or empty") == warnings)
        self.restart("\n", self.users)
        is_kept(1)
        self.users.unlink()
        self.restart()
        is_kept(2)
        self.restart("hz 11\n")
        is_kept(3)
        self.users.write_text("user ann on >old\n", "ascii")
        self.restart(f"aclfile {self.users}\n")
        self.takes(default="old", ann="new", bob="")
        self.send("ACL LOAD")
        self.takes(default="old", ann="old")

    def test_a_first_start_needs_its_file(self):
        server = harness.Server(*SMALL, "--aclfile", str(self.users))
        self.addCleanup(server.__exit__, RuntimeError)
        self.assertRaisesRegex(RuntimeError, "users.acl: No such file", server.start)

    def test_the_last_user_line_can_be_deleted(self):
        self.start("user ann on >old\n")
        for text, words in (("", "old"), (f"include {self.home}/none/*.conf\n", "old"),
                            ("hz 11\n", "")):
            self.restart(text)
            self.takes(ann=words)

    def test_an_edit_locks_out_whom_commands_have_let_in_again(self):
        self.start("user ann on >old\nuser bob on >old\n")
        self.assertEqual(send(self.server, "ACL", "DELUSER", "bob"), 1)
        self.send("ACL SETUSER ann off", "ACL SETUSER ann on", "ACL SETUSER bob on >new")
        self.restart("user ann off >old\n")
        self.takes(ann="", bob="")

    def test_a_saved_file_is_no_edit_but_can_be_edited(self):
        self.users.touch()
        self.start(f"aclfile {self.users}\nrequirepass old\n")
        self.send("ACL SETUSER ann on >old", "ACL SETUSER bob on >old", "ACL SAVE",
                  "ACL SETUSER ann resetpass >new", "CONFIG SET requirepass new")
        lines = self.users.read_text("ascii").splitlines(keepends=True)
        self.assertEqual([line.split()[1] for line in lines], ["ann", "bob", "default"])
        self.restart(lines[0] + lines[2].replace("+@all", "+@all -flushall"), self.users)
        self.takes(default="new", ann="new", bob="")
        self.assertIn("NOPERM", str(send(self.server, "FLUSHALL")))
        harness.await_true("it is logged", lambda: "event=users_file_loaded" in self.server.log())
        self.assertRegex(self.server.log(), r"audit_users .*\(file\).* via=start")


class Upgrade(Case):
    def setUp(self):
        super().setUp()
        if why := builds.missing():
            self.skipTest(why)
        self.users.write_text("user ann on >old\nuser bob on >old\n", "ascii")

    def test_a_standalone_node(self):
        for lines, words in (((), "old"), (("ACL SETUSER default >new",), "old new"),
                             (("ACL SETUSER default resetpass >new",), "new")):
            self.users.write_text("user ann on >old\nuser bob on >old\n", "ascii")
            self.start(f"aclfile {self.users}\nrequirepass old\n", program=builds.server())
            self.send(*lines)
            for program in harness.MINIDB, builds.server(), harness.MINIDB:
                self.server.program = program
                self.restart()
                self.takes(default=words, bob="old")
            self.send("CLUSTER UPGRADE")
            self.takes(default=words, bob="old")
            self.users.write_text("user ann on >new\n", "ascii")
            self.restart(f"aclfile {self.users}\n")
            self.takes(default=words, ann="new", bob="")

    def test_a_cluster(self):
        nodes = cluster.Quick(3, *SMALL, "--aclfile", str(self.users))
        self.addCleanup(nodes.__exit__)

        def restart(node, program, *options):
            if node.process is not None:
                self.assertEqual(node.stop(), 0)
            node.program, node.options = program, options
            node.start(wait=False)
            cluster.await_true("it writes", lambda: send(node, "SET", "k", "v") == b"OK")

        def upgrade():
            return str(send(nodes[0], "CLUSTER", "UPGRADE"))
        for program in builds.server(), harness.MINIDB:
            for node in nodes:
                restart(node, program, "--requirepass", "old")
            cluster.await_true("all vote", lambda: run(
                nodes[0].port, "-a", "old", "safe-to-stop", "n1")[0] == 0)
        self.assertEqual(send(nodes[2], "CONFIG", "SET", "requirepass-also", "new"), b"OK")
        cluster.await_true("it is named", lambda: "same users" in upgrade() and "n3" in upgrade())
        cluster.await_true("the doctor knows", lambda: "logins differ" in run(
            nodes[0].port, "-a", "old", "doctor")[1], within_s=10)
        self.assertEqual(send(nodes[2], "CONFIG", "SET", "requirepass-also", ""), b"OK")
        self.assertIn("OK", upgrade())
        self.assertEqual(send(nodes[1], "CONFIG", "SET", "requirepass", "new"), b"OK")
        self.users.write_text("user ann on >old\n", "ascii")
        restart(nodes[2], harness.MINIDB)
        cluster.await_true("bob is out", lambda: not any(valid(node, "bob") for node in nodes))
        self.assertEqual([(valid(node), valid(node, "ann")) for node in nodes],
                         [("new", "old")] * 3)


if __name__ == "__main__":
    harness.main()
