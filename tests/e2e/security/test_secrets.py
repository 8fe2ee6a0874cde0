#!/usr/bin/python3
"""Secret options are shown only to users who may change them, and get into no file that everybody
may read."""

import os
import pathlib
import re
import shutil
import stat
import subprocess
import tempfile
import unittest

import e2e_path  # noqa: F401
import cluster
import harness
import wire

SMALL = ("--partitions", "16")
SECRETS = {"requirepass": "hush-1", "requirepass-also": "hush-2", "cluster-secret": "hush-3",
           "cluster-secret-also": "hush-4", "tls-key-file-pass": "hush-5",
           "tls-client-key-file-pass": "hush-6"}
NOBODY, STAFF = 65534, 50


class Shown(harness.TestCase):
    @classmethod
    def setUpClass(cls):
        flags = [word for name, value in SECRETS.items() if not name.startswith("requirepass")
                 for word in (f"--{name}", value)]
        cls.nodes = cls.enterClassContext(cluster.Cluster(3, *SMALL, *flags))
        for name, rules in (("reader", "+@all -config|set"),
                            ("setter", "+config|get (+config|set)")):
            assert cluster.ask_until_node(cls.nodes[0], "ACL", "SETUSER", name, "on", ">word", "~*",
                                          *rules.split()) == "OK"
        admin = cluster.Connection(cls.nodes[0])
        cls.addClassCleanup(admin.close)
        admin.command("CONFIG", "SET", "slowlog-log-slower-than", 0, "ON", "ALL")
        admin.command("CONFIG", "SET", "requirepass", "hush-1", "requirepass-also", "hush-2",
                      "ON", "ALL")

    def connect(self, name, password="word", kind=cluster.Connection):
        connection = kind(self.nodes[1])
        self.addCleanup(connection.close)
        self.assertEqual(connection.command("AUTH", name, password), "OK")
        return connection

    def test_who_may_set_them_reads_them(self):
        for user in self.connect("setter"), self.connect("default", "hush-1"):
            for name, value in SECRETS.items():
                self.assertEqual(user.command("CONFIG", "GET", name), [name, value])
                self.assertEqual(str(user.command("CONFIG", "GET", name, "ON", "ALL")).count(value),
                                 3)

    def test_to_others_they_are_empty(self):
        user = self.connect("reader")
        for name in (*SECRETS, "REQUIREPASS"):
            self.assertEqual(user.command("CONFIG", "GET", name), [name, ""])
        self.assertEqual(user.command("CONFIG", "GET", "partitions"), ["partitions", "16"])
        for kind in cluster.Connection, cluster.JsonConnection:
            user = self.connect("reader", kind=kind)
            for clause, count in ((), 1), (("ON", "ALL"), 3):
                shown = str(user.command("CONFIG", "GET", "*", *clause))
                self.assertEqual(shown.count("cluster-secret-also"), count)
                self.assertNotIn("hush", shown)

    def test_exactly_the_passwords_of_the_table_are_hidden(self):
        table = pathlib.Path(harness.ROOT, "src/config/config_table.def").read_text()
        shown, whole = (self.connect(name).command("CONFIG", "GET", "*")
                        for name in ("reader", "setter"))
        self.assertCountEqual([whole[at - 1] for at in range(len(whole)) if shown[at] != whole[at]],
                              re.findall(r'OPTION\(CONFIG_PASSWORD,\s+\w+,\s+"(.*?)"', table))

    def test_no_other_command_shows_them(self):
        user = self.connect("reader")
        for line in ("MULTI", "CONFIG GET *", "EXEC", "ONCE c 1 CONFIG GET *",
                     "CONFIG GET CLUSTER *", "INFO everything checkup ON ALL",
                     "CLUSTER REPORT ON ALL", "SLOWLOG GET -1 ON ALL", "ACL LIST", "NODES",
                     "EVAL return(redis.call('CONFIG','GET','*')) 0"):
            self.assertNotIn("hush", str(user.command(*line.split())), line)

    def test_the_tools_need_none_and_keep_none(self):
        work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        login = (harness.MINIDB_CLI, "-u", f"redis://reader:word@127.0.0.1:{self.nodes[1].port}")
        subprocess.run([*login, "backup", "b"], cwd=work, timeout=60, capture_output=True,
                       check=True, umask=0)
        self.assertIn(b"replication-factor", (work / "b/settings").read_bytes())
        for path in (work / "b").iterdir():
            self.assertNotRegex(path.read_bytes(), b"hush|requirepass|secret", path)
            self.assertEqual(path.stat().st_mode & 0o77, 0, path)
        doctor = subprocess.run([*login, "doctor"], timeout=60, capture_output=True, text=True,
                                check=False)
        self.assertIn("The cluster-secret is short.", doctor.stdout)


class Unprivileged(harness.Server):
    """It runs as nobody, and is also in the group STAFF."""

    def command_line(self):
        program, *options = super().command_line()
        os.chown(self.directory, NOBODY, NOBODY)
        return ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", f"--groups={STAFF}",
                shutil.copy(program, self.directory), *options]


class Written(harness.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o777)
        self.path = self.folder / "minidb.conf"
        self.path.write_text("hz 5\n")

    def rewrite(self, client, mode, *option):
        """Returns the new mode of a file that had `mode`."""
        self.path.chmod(mode)
        self.assertEqual(client.call("CONFIG", "SET", *option), b"OK")
        self.assertEqual(client.call("CONFIG", "REWRITE"), b"OK")
        return stat.S_IMODE(self.path.stat().st_mode)

    def connect(self, *options, kind=harness.Server):
        server = self.enterContext(kind("--config", str(self.path), *SMALL, *options))
        return self.enterContext(wire.Client(server.port))

    def test_a_file_that_gets_a_secret_is_closed(self):
        client = self.connect()
        self.assertEqual(self.rewrite(client, 0o644, "hz", 6, "requirepass", ""), 0o644)
        self.assertEqual(self.rewrite(client, 0o644, "tls-key-file-pass", "hush"), 0o640)
        self.assertEqual(self.rewrite(client, 0o666, "tls-key-file-pass", "", "requirepass", "x"),
                         0o660)

    def test_a_secret_that_an_included_file_has_closes_nothing(self):
        (self.folder / "secrets.conf").write_text("tls-key-file-pass hush\n")
        self.path.write_text(f"include {self.folder}/secrets.conf\n")
        self.assertEqual(self.rewrite(self.connect(), 0o644, "hz", 6, "tls-key-file-pass", "hush"),
                         0o644)
        self.assertNotIn("hush", self.path.read_text())

    def test_acl_save_closes_its_file(self):
        users = self.folder / "users.acl"
        users.write_text("user ann on >hush\n")
        users.chmod(0o664)
        self.assertEqual(self.connect("--aclfile", str(users)).call("ACL", "SAVE"), b"OK")
        self.assertEqual(stat.S_IMODE(users.stat().st_mode), 0o660)

    @unittest.skipUnless(os.geteuid() == 0 and shutil.which("setpriv"), "it needs root and setpriv")
    def test_the_group_stays_or_its_rights_go(self):
        client = self.connect(kind=Unprivileged)
        for number, (group, after) in enumerate(((STAFF, (0o640, STAFF)), (0, (0o600, NOBODY)))):
            os.chown(self.path, 0, group)
            mode = self.rewrite(client, 0o644, "tls-key-file-pass", f"hush-{number}")
            self.assertEqual((mode, self.path.stat().st_gid), after)


if __name__ == "__main__":
    harness.main()
