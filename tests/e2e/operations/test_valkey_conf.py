#!/usr/bin/python3
"""Settings and rules of Valkey 9.1 and Redis 8.8.  Tests that ask those servers are skipped unless
$VALKEY_SERVER and $REDIS_8_SERVER name them."""

import os
import shlex
import tempfile

import e2e_path  # noqa: F401
import harness
import wire

DENIED = "NOPERM No permissions to access database"
TENANT = ("ann", "on", "nopass", "~*", "&*", "+@all", "db=2,1", "(db=3 +select +get ~shared)")
# What that user sends, and a part of each reply.
DIALOGUE = [
    ("GET k", DENIED), ("DBSIZE", DENIED), ("SCAN 0", DENIED), ("MOVE k 1", DENIED),
    ("EVAL 'return 1' 0", DENIED), ("PING", "PONG"), ("PUBLISH c m", "0"), ("SWAPDB 1 2", "OK"),
    ("SWAPDB 1 0", DENIED), ("SELECT 4", DENIED), ("ACL LOG 1", "database"), ("SELECT 1", "OK"),
    ("SELECT 99", "out of range"), ("SET k v", "OK"), ("COPY k c DB 2", "1"),
    ("COPY k c DB 2 REPLACE DB 0", DENIED), ("MOVE k 0", DENIED), ("MOVE k 2", "1"),
    ("FLUSHDB", "OK"), ("FLUSHALL", DENIED), ("ACL DRYRUN ann GET k", "OK"),
    ("ACL DRYRUN ann EVAL x 0", "OK"), ("ACL DRYRUN ann SELECT 7", "access database 7"),
    ("EVAL \"redis.call('select', 0)\" 0", "No permissions to access database"),
    ("EVAL \"redis.call('select', 2) return redis.call('strlen', 'k') + 76\" 0", "77"),
    ("MULTI", "OK"), ("SELECT 3", "QUEUED"), ("SET k v", "NOPERM"), ("EXEC", "EXECABORT"),
    ("SELECT 3", "OK"), ("GET shared", "None"), ("GET k", "access a key"),
    ("ACL GETUSER ann", "db=1,2"), ("ACL LIST", "&* db=1,2 +@all"),
    ("ACL SETUSER ann db=", "Syntax"), ("ACL SETUSER ann db=1,", "Syntax"),
    ("ACL SETUSER ann db=-1", "out of range"), ("ACL SETUSER ann clearselectors resetdbs", "OK"),
    ("SELECT 1", DENIED), ("FUNCTION FLUSH", DENIED), ("ACL LIST", "&* resetdbs +@all"),
    ("ACL SETUSER ann alldbs", "OK"), ("FLUSHALL", "OK"),
]
# Valkey 9.1.0 allows these by mistake; 9.1.2 has corrected that.
CORRECTED = ("MOVE k 1", "COPY k c DB 2 REPLACE DB 0")


class Files(harness.TestCase):
    def setUp(self):
        self.home = self.enterContext(tempfile.TemporaryDirectory())

    def write(self, name, text):
        path = os.path.join(self.home, name)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        return path

    def connect(self, server):
        return self.enterContext(wire.Client(self.enterContext(server).port))

    def peer(self, variable, *arguments):
        program = os.environ.get(variable) or self.skipTest(f"${variable} is not set")
        server = harness.Server(kind="redis")
        line = [program, *arguments, "--bind", "127.0.0.1", "--port", str(server.port), "--dir",
                server.directory]
        server.command_line = lambda: line
        return self.connect(server)

    def check_dialogue(self, client, without=()):
        self.assertEqual(client.call("ACL", "SETUSER", *TENANT), b"OK")
        client.call("AUTH", "ann", "any")
        for line, part in (row for row in DIALOGUE if row[0] not in without):
            with self.subTest(line):
                self.assertIn(part, str(client.call(*shlex.split(line))))

    def test_rules_for_databases(self):
        self.check_dialogue(self.connect(harness.Server()))

    def test_the_stored_form_of_a_key_opens_no_other_database(self):
        client = self.connect(harness.Server())
        mark = b"\xff\xc4\x57\x92\xcb\xb6\x88\x01"      # of database 1
        client.pipeline([("SELECT", 1), ("SET", "k", "secret"), ("SELECT", 0),
                         ("ACL", "SETUSER", "default", "db=0"), ("RPUSH", "l", "k", mark + b"k")])
        self.assertEqual(client.pipeline([
            ("GET", mark + b"k"), ("SORT", "l", "ALPHA", "GET", mark + b"*", "GET", "*"),
            ("EVAL", "return redis.call('get', 'k')", 0, mark)]), [None, [None] * 4, None])

    def test_valkey_agrees_on_them(self):
        self.check_dialogue(self.peer("VALKEY_SERVER"), without=CORRECTED)

    def check_what_it_writes(self, variable):
        for has_acl_file in (False, True):
            path = self.write("server.conf", f"aclfile {self.write('acl', '')}\n" * has_acl_file)
            peer = self.peer(variable, path)
            rules = [b"-@" + name for name in peer.call("ACL", "CAT")]
            rules += [b"+" + name for name in peer.call("COMMAND", "LIST")]
            settings = {"maxmemory-clients": b"5%", "hash-max-listpack-value": b"1024",
                        "slowlog-max-len": b"7", "client-query-buffer-limit": b"2097152"}
            lines = [("ACL", "SETUSER", f"u{number}", "on", ">word", rule)
                     for number, rule in enumerate(rules)]
            lines += [("CONFIG", "SET", *pair) for pair in settings.items()]
            lines += [("CONFIG", "REWRITE")] + [("ACL", "SAVE")] * has_acl_file
            self.assertEqual(peer.pipeline(lines), [b"OK"] * len(lines))
            pairs = [word.decode() for word in peer.call("CONFIG", "GET", "*")]
            listed = self.write("all.conf", "".join(
                f"{name} {value}\n" if " " in value else f'{name} "{value}"\n'
                for name, value in zip(pairs[::2], pairs[1::2])))
            for file in [path] + [listed] * has_acl_file:
                ours = self.connect(harness.Server(file))
                self.assertEqual(ours.call("ACL", "USERS"), peer.call("ACL", "USERS"))
                self.assertEqual({name: ours.call("CONFIG", "GET", name)[1] for name in settings},
                                 settings)
                self.assertEqual(ours.call("CONFIG", "GET", "appendfsync")[1], b"always")
                self.assertEqual(ours.call("AUTH", "u7", "word"), b"OK")

    def test_what_valkey_writes(self):
        self.check_what_it_writes("VALKEY_SERVER")

    def test_what_redis_8_writes(self):
        self.check_what_it_writes("REDIS_8_SERVER")

    def test_limits_for_clients_are_honoured(self):
        server = harness.Server(self.write("valkey.conf", (
            "hide-user-data-from-log yes\ndual-channel-replication-enabled no\nlog-format legacy\n"
            "client-query-buffer-limit 1mb\nclient-output-buffer-limit normal 0 64kb 0\n")))
        client = self.connect(server)
        self.assertIn("client-query-buffer-limit 1048576",
                      str(client.call("SET", "k", "x" * (2 << 20))))
        self.assertEqual(client.call("SET", "k", "x" * 500000), b"OK")
        client.send(wire.encode("GET", "k") * 200)
        harness.await_true("the soft limit", lambda: b"output_buffer_limit_disconnections:1\r" in
                           server.command("INFO", "stats"))


if __name__ == "__main__":
    harness.main()
