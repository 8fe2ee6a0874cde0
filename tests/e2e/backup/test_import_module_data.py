#!/usr/bin/python3
"""import --skip-module-data, from each kind of source.  Redis 8's vector sets are a real module."""

import os
import unittest

import e2e_path  # noqa: F401
import harness
import test_import_from_redis
import wire
from sources import lines, send, state
from test_import_from_redis import NODE, text

SKIP = "--skip-module-data"


def setUpModule():
    unittest.enterModuleContext(NODE)


class Modules(test_import_from_redis.Case):
    name = "redis-8.8"

    def rdb(self, *more):
        module = b"\x07" + text(b"doc") + b"\x81module-1\x02\x07\x05" + text(b"opaque") + b"\x00"
        plain = b"\x00" + text(b"k") + text(b"v")
        return b"".join([b"REDIS0011", module, plain, *more, b"\xff", bytes(8)])

    def test_a_key_in_a_file(self):
        path = self.path("dump.rdb", self.rdb())
        for options, status in ([], 1), ([SKIP], 0):
            self.assertIn('"doc": modules', self.cli("import", *options, path, status=status))
            self.assertEqual((NODE.command("GETDEL", "k"), NODE.command("DBSIZE")), (b"v", 0))

    def test_a_resumed_run_remembers_them(self):
        keys = (b"\x00" + text(b"k%d" % n) + text(b"v") for n in range(2000))
        path = self.path("dump.rdb", self.rdb(*keys))
        self.addCleanup(NODE.command, "ACL", "SETUSER", "default", "allkeys")
        for options, status in ([SKIP], 0), ([], 1):
            NODE.command("FLUSHALL")
            NODE.command("ACL", "SETUSER", "default", "resetkeys", "~k", "~k?", "~k??", "~k???")
            self.fails("NOPERM", "import", SKIP, path)
            NODE.command("ACL", "SETUSER", "default", "allkeys")
            said = self.cli("import", *options, path, status=status)
            self.assertIn("goes on behind", said)
            self.assertEqual(NODE.command("DBSIZE"), 2001)
            self.assertIn("not taken: 1 keys: modules", said)

    def test_other_losses_are_still_failures(self):
        path = self.path("dump.rdb", self.rdb(b"\xfe\x50\x00\x00" + text(b"far") + text(b"v")))
        self.assertIn("databases 0 to 4095", self.cli("import", SKIP, path, status=1))

    def test_commands_in_a_file(self):
        commands = lines("AI.ADD new 1 1; SET a 1; RENAME new a; DEL doc; RPUSH doc x")
        path = self.path("appendonly.aof",
                         self.rdb() + b"".join(wire.encode(*words) for words in commands))
        self.fails(SKIP, "import", path)
        self.assertIn('1 commands, the first is "AI.ADD"', self.cli("import", SKIP, path))
        self.assertEqual(sorted(state(NODE.port)), ["0 doc", "0 k"])

    def test_an_index_in_a_file(self):
        commands = lines("FT.CREATE i SCHEMA t TEXT; HSET h t word")
        path = self.path("appendonly.aof", b"".join(wire.encode(*words) for words in commands))
        self.fails("indexes are not imported; pass " + SKIP, "import", path)
        self.assertRegex(self.cli("import", SKIP, path), '"FT.CREATE": .* indexes are not imported')
        self.assertEqual(list(state(NODE.port)), ["0 h"])

    def test_every_way_from_a_server(self):
        source = self.source("--appendonly", "yes", "--appendfsync", "always")
        send(source.port, lines("""MSET stays 1 renamed 1 copied 1 restored 1 other 1
                                   VADD v VALUES 2 1 1 a; VADD again VALUES 2 1 1 a"""))
        process = self.follow(source, SKIP)
        send(source.port, [("RESTORE", "restored", 0, source.command("DUMP", "v"), "REPLACE"),
                           *lines("""PEXPIREAT v FAR; RENAME v renamed; VREM again a
                                     APPEND again text; COPY stays copied REPLACE; DEL other
                                     VADD other VALUES 2 1 1 a; MOVE other 1""")])
        self.assertIn("modules are not supported", self.stop(process))
        expected = {key: value for key, value in state(source.port).items()
                    if key in ("0 stays", "0 copied", "0 again")}
        self.assertEqual((state(NODE.port), len(expected)), (expected, 3))
        harness.await_true("it is saved", lambda: source.command("SAVE") == b"OK")
        files = [os.path.join(source.directory, name) for name in ("dump.rdb", "appendonlydir")]
        for where in source.address, *files:
            NODE.command("FLUSHALL")
            self.assertIn("modules are not supported", self.cli("import", SKIP, where))
            self.assertEqual(state(NODE.port), expected, where)


if __name__ == "__main__":
    harness.main()
