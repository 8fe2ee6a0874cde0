#!/usr/bin/python3
"""rename-command: it means what it means to Redis, it holds wherever a command is named, and
nothing behind a node's edge learns of it."""

import json
import os
import subprocess
import tempfile
from typing import Any

import e2e_path  # noqa: F401
import cluster
import harness
import wire

SECRET = "s3cret"
NAMES = (("FLUSHALL", ""), ("del", ""), ("CONFIG", f"{SECRET}-Config"), ("lpop", f"{SECRET}-pop"),
         ("SET", f"{SECRET}-set"), ("blpop", f"{SECRET} wait"),
         ("incr", "spare"), ("decr", "incr"), ("spare", "decr"),
         ("echo", "spare"), ("spare", "ECHO"), ("pfdebug", ""))
SET, CONFIG, LPOP = f"{SECRET}-set", f"{SECRET}-config", f"{SECRET}-pop"
DEL_BY_OPCODE = bytes([0, 33])
APPLY = ("STANDBY", "APPLY", 7, 1, "consistent", f"{1:016x}-{1:016x}", 0, 1000)


def flags(*names: tuple[str, str]) -> list[str]:
    return [word for pair in names for word in ("--rename-command", *pair)]


def calls(*commands: tuple[Any, ...]) -> list[Any]:
    return ["EXEC", *(word for command in commands for word in (len(command), *command))]


def cli(port: int, *words: str) -> tuple[int, str]:
    done = subprocess.run([harness.MINIDB_CLI, "-p", str(port), *words], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=harness.WAIT_S, check=False)
    return done.returncode, done.stdout


def in_json(port: int, **request: Any) -> Any:
    with wire.Client(port) as client:
        client.send(json.dumps(request).encode() + b"\n")
        answer = json.loads(client.file.readline())
    return answer["data"] if answer["success"] else answer["error"]


class Case(harness.TestCase):
    def start(self, *options: str, **more: Any) -> tuple[harness.Server, wire.Client]:
        server = self.enterContext(harness.Server(*options, **more))
        return server, self.enterContext(wire.Client(server.port))

    def file(self, text: str) -> str:
        path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "r.conf")
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        return path


class LikeRedis(Case):
    LINES: list[tuple[Any, ...]] = [
        (SET.upper(), "k", 5), ("SET", "k", 6), ("FlushAll",), ("DEL", "k"), ("",), (SET,),
        ("INCR", "k"), ("DECR", "k"), ("DECR", "k"), ("spare", "k"), ("ECHO", "set"), ("GET", "k"),
        (CONFIG, "GET", "maxmemory"), ("CONFIG", "GET", "maxmemory"), (CONFIG,),
        (CONFIG, "GET", "rename-command"),
        ("MULTI",), (SET, "k", 7), ("FLUSHALL",), ("EXEC",),
        ("MULTI",), (SET, "k", 8), ("INCR", "k"), ("EXEC",),
        ("RPUSH", "l", 1, 2, 3), (f"{SECRET} wait", "l", 0), ("DEL", "l"), ("INCR", "k"),
        (f"{SECRET} wait", "l", 0), ("INCR", "k"), (LPOP, "l"),
        ("EVAL", "return redis.call(ARGV[1], KEYS[1], 9)", 1, "k", SET),
        ("EVAL", "return redis.pcall('flushall').err:match('Unknown')", 0),
        ("EVAL", "return redis.call('incr', KEYS[1])", 1, "k"),
        ("EVAL", "return (pcall(redis.acl_check_cmd, 'del', 'k'))", 0),
        ("EVAL", "return redis.acl_check_cmd(ARGV[1], 'k', 1)", 0, SET),
        ("COMMAND", "GETKEYS", SET, "a", "b"), ("COMMAND", "GETKEYS", "set", "a", "b"),
        ("COMMAND", "GETKEYSANDFLAGS", "del", "a"),
        ("COMMAND", "INFO", "flushall", "set", "config|get"), ("COMMAND", "DOCS", "del", "set"),
        ("COMMAND", "LIST", "FILTERBY", "PATTERN", "flush*"),
        ("COMMAND", "LIST", "FILTERBY", "PATTERN", "set"),
        ("COMMAND", "LIST", "FILTERBY", "PATTERN", f"{SECRET}*"), ("LATENCY", "HISTOGRAM", "set"),
        ("ACL", "SETUSER", "u", "on", "nopass", "~*", "+@all", "-set", "-flushall"),
        ("ACL", "SETUSER", "u", f"+{SET}"), ("ACL", "DRYRUN", "default", SET, "k", 1),
        ("ACL", "DRYRUN", "default", "SET", "k", 1), ("AUTH", "u", "x"), (SET, "k", 1),
        ("GET", "k")]

    def compare(self, peer: str) -> None:
        program = os.environ.get(harness.PEERS[peer][0])
        if not program:
            self.skipTest(f"not installed: {peer}")
        _, theirs = self.start(*flags(*NAMES), kind="redis", program=program)
        _, ours = self.start(*flags(*NAMES))
        # Redis accepts an old name right behind a call of that command, so a PING parts them.
        lines = [one for line in self.LINES for one in (line, ("PING",))]
        for line, got, wanted in zip(lines, ours.pipeline(lines), theirs.pipeline(lines)):
            # Without arguments, Redis ends the error for an unknown command earlier.
            got, wanted = (str(one).removesuffix(", with args beginning with: ")
                           for one in (got, wanted))
            self.assertEqual(got, wanted, line)

    def test_valkey(self) -> None:
        self.compare("valkey-9.1")

    def test_redis(self) -> None:
        self.compare("redis-8.8")


class Configuration(Case):
    def check(self, *options: str) -> tuple[int, str]:
        done = subprocess.run([harness.MINIDB, *options, "--check-config"], capture_output=True,
                              text=True, timeout=harness.WAIT_S, check=False)
        return done.returncode, done.stderr

    def test_wrong_lines_are_named_without_the_new_name(self) -> None:
        path = self.file(f'rename-command flushal {SECRET}\nrename-command get {SECRET}\n'
                         f'rename-command set {SECRET.upper()}\nrename-command get ""\n'
                         'rename-command config|set ""\nrename-command "" ""\n'
                         'rename-command ft.dropindx ""\nrename-command ft.dropindex ""\n')
        self.assertEqual(self.check(path), (1, "".join(
            f"minidb: {path}:{line}: rename-command: {text}\n" for line, text in (
                (1, "there is no command 'flushal'"),
                (3, "the new name already belongs to the command 'get'"),
                (4, "an earlier line has taken the name 'get' away"),
                (5, "a subcommand keeps its name; deny it in the users' rules"),
                (6, "there is no command ''"),
                (7, "there is no command 'ft.dropindx'")))))
        with self.assertRaisesRegex(RuntimeError, "r.conf:1: rename-command: there is no command"):
            server = harness.Server(path)
            self.addCleanup(server.__exit__, RuntimeError)
            server.start()
        self.assertEqual(self.check("--rename-command", "get")[0], 2)

    def test_lines_without_a_name_still_start_and_keep_the_data(self) -> None:
        for line in "rename-command", 'rename-command ""':
            _, client = self.start(self.file(f"{line}\nappendonly no\n"))
            self.assertEqual(client.call("CONFIG", "GET", "appendonly"), [b"appendonly", b"yes"])

    def test_includes_flags_and_a_rewrite(self) -> None:
        inner = self.file("rename-command config first\n")
        server, client = self.start(self.file(f'include {inner}\nrename-command keys ""\n'),
                                    *flags(("first", SECRET)))
        self.assertEqual(client.pipeline([(SECRET, "SET", "timeout", 99), (SECRET, "REWRITE")]),
                         [b"OK", b"OK"])
        assert server.process is not None
        with open(f"/proc/{server.process.pid}/cmdline", encoding="utf-8") as shown:
            self.assertNotIn(SECRET, shown.read())
        server.stop()
        server.start()
        self.assertIn(b"unknown command 'KEYS'", server.command("KEYS", "*"))
        self.assertEqual(server.command(SECRET, "RESETSTAT"), b"OK")


class WaysIn(Case):
    def test_no_way_in_knows_an_old_name(self) -> None:
        slot_port = harness.free_port()
        server, client = self.start(*flags(*NAMES), "--slot-port", str(slot_port))
        client.pipeline([(SET, "k", 1), ("RPUSH", "l", "a", "b", "c")])
        for line in (("ONCE", "c", 1, "DEL", "k"), calls(("GET", "k"), ("del", "k")),
                     ("ONCE", "c", 2, *calls(("FLUSHALL",))), ("REDELIVER", 1, "r", "LPOP", "l"),
                     ("ONCE", "c", 3) * 100000 + ("FLUSHALL",), calls(APPLY, ("DEL", "k"))):
            self.assertIsInstance(client.call(*line), wire.Error, line[:9])
        for request in ({"args": ["DEL", "k"]}, {"command": "del k"}, {"multi": [["FLUSHALL"]]},
                        {"args": ["DEL", "k"], "client": "c", "seq": 4},
                        {"args": ["DEL", "k"], "if_version": 0}):
            self.assertRegex(str(in_json(server.port, **request)), "^(ERR|EXECABORT)", request)
        with wire.Client(slot_port) as other:
            other.send(b"FLUSHALL\r\n")
            self.assertIn("unknown command 'FLUSHALL'", str(other.reply()))
        self.assertEqual(client.pipeline([("GET", "k"), ("LLEN", "l")]), [b"1", 3])

        # Inside EXEC, a zero byte and an opcode also name a command.
        _, plain = self.start()
        plain.call("SET", "k", 1)
        self.assertEqual(plain.call(*calls((DEL_BY_OPCODE, "k"))), [1])
        self.assertIsInstance(client.call(*calls((DEL_BY_OPCODE, "k"))), wire.Error)

    def test_a_watch_does_not_turn_a_standbys_changes_into_a_transaction(self) -> None:
        _, client = self.start(*flags(("flushall", "")))
        client.pipeline([("SET", "k", 1), ("WATCH", "other")])
        said = client.call(*calls(APPLY, ("FLUSHALL",)))
        self.assertEqual(client.call("GET", "k"), b"1")
        self.assertIn("STANDBY APPLY must come first", str(said))

    def test_every_way_in_knows_a_new_name(self) -> None:
        server, client = self.start(*flags(*NAMES, ("once", "one"), ("exec", "run")))
        self.assertEqual(client.pipeline([
            ("one", "c", 1, "decr", "n"), ("one", "c", 1, "decr", "n"),
            ("one", "c", 2, "run", 3, SET, "k", "del", 2, "GET", "k"),
            ("run", 5, "COMMAND", "GETKEYS", SET, "a", "b"), ("MULTI",), (SET, "k", 1), ("run",)]),
            [1, 1, [b"OK", b"del"], [[b"a"]], b"OK", b"QUEUED", [b"OK"]])
        self.assertEqual(in_json(server.port, command=f"{SET} j 1", if_version=0), "OK")
        self.assertEqual(in_json(server.port, args=["incr", "j"], consistency="ALL"), 0)
        rows = client.call("COMMAND", "INFO", SET, f"{CONFIG}|get", f"{CONFIG}|none")
        self.assertEqual([row and row[0] for row in rows], [b"set", b"config|get", None])

    def test_a_busy_node_knows_the_names(self) -> None:
        server, client = self.start(*flags(("script", SECRET)), "--busy-reply-threshold", "1")
        client.send(wire.encode("EVAL", "while true do end", 0))
        harness.await_true("it is busy", lambda: server.command("PING").startswith(b"-BUSY"))
        self.assertRegex(server.command("SCRIPT", "KILL"), b"^-BUSY")
        self.assertEqual(server.command(SECRET, "KILL"), b"OK")
        self.assertIn("Script killed", str(client.reply()))

    def test_no_reply_reveals_a_new_name(self) -> None:
        server, client = self.start(*flags(*NAMES, ("auth", f"{SECRET}-auth")),
                                    "--slowlog-log-slower-than", "0")
        monitor = self.enterContext(wire.Client(server.port))
        monitor.call("MONITOR")
        said = client.pipeline([
            (SET, "k", 1), (SET,), (CONFIG, "none"), (CONFIG, "HELP"), (CONFIG, "GET", "*"),
            (f"{SECRET}-auth", "nobody", f"{SECRET}-password"), ("ONCE", "c", 1, SET, "k", 2),
            calls((SET, "k", 3)), ("COMMAND", "GETKEYS", SET, "k", 4), ("COMMAND", "INFO", SET),
            ("COMMAND", "DOCS", f"{CONFIG}|get"), ("ACL", "DRYRUN", "default", SET, "k", 5),
            ("LATENCY", "HISTOGRAM", SET), ("EVAL", "redis.call('s3' .. 'cret-set', 'k', 6)", 0),
            ("COMMAND",), ("COMMAND", "DOCS"), ("ACL", "CAT", "write"), ("ACL", "LOG"),
            ("INFO", "everything"), ("CLIENT", "LIST"), ("CLUSTER", "REPORT"),
            ("SLOWLOG", "GET", -1), ("ECHO", "the end")])
        shown = b""
        while b"the end" not in shown:
            shown += monitor.reply()
        self.assertIn(b'"set" "k" "6"', shown)
        self.assertIn("b'set', b'k', b'1'", str(said[-2]))
        self.assertNotIn(SECRET, f"{said}{shown!r}{server.log()}".lower())
        listed = [row[0] for row in client.call("COMMAND")]
        self.assertEqual((b"set" in listed, b"del" in listed), (True, False))
        self.assertEqual(client.call("COMMAND", "COUNT"), len(listed))
        self.assertEqual(client.call("COMMAND", "DOCS")[::2], listed)


class Behind(Case):
    def test_the_log_is_replayed_under_other_names(self) -> None:
        server, client = self.start(*flags(*NAMES))
        client.pipeline([(SET, "k", 5), calls(("incr", "k")), ("FLUSHALL",),
                         ("EVAL", "redis.call('incr', 'k')", 0)])
        server.kill()
        server.options = flags(("set", ""), ("decr", ""), ("exec", ""), ("eval", ""))
        self.assertEqual(server.start().command("GET", "k"), b"3")

    def test_a_standby_takes_real_names(self) -> None:
        _, client = self.start(*flags(*NAMES, ("select", "")))
        client.call("STANDBY", "BEGIN", 7)
        self.assertEqual(client.call(*calls(APPLY, ("SET", "gone", 1), ("FLUSHALL",),
                                            ("SELECT", 0), ("INCR", "k"))), b"OK")
        self.assertEqual(client.call("MGET", "gone", "k"), [None, b"1"])

    def test_tools_say_what_they_lack(self) -> None:
        source, client = self.start(*flags(("config", ""), ("flushall", "")))
        target, _ = self.start(*flags(("standby", "")))
        client.call("SET", "k", 1)
        backup = os.path.join(source.directory, "backup")
        status, said = cli(source.port, "backup", backup)
        self.assertEqual((status, "unknown command 'CONFIG'" in said), (0, True), said)
        self.assertIn("unknown command 'CONFIG'", cli(source.port, "doctor")[1])
        self.assertIn("taken STANDBY away", cli(target.port, "import", "--follow", "--standby",
                                                f"127.0.0.1:{source.port}")[1])
        self.assertIn("no command STANDBY", cli(target.port, "restore", backup)[1])
        self.assertEqual(target.command("GET", "k"), b"1")
        self.assertEqual(cli(target.port, "backup", f"{backup}-1")[0], 0)
        said = cli(source.port, "restore", "--replace", f"{backup}-1")[1]
        self.assertIn("the target has no command CONFIG", said)
        self.assertNotIn("--with-settings", said)
        status, said = cli(source.port, "restore", "--replace", "--with-settings", f"{backup}-1")
        self.assertEqual((status, "restored: 0 settings" in said), (1, True), said)
        blind, _ = self.start(*flags(("shards", "")))
        self.assertIn("SHARDS", cli(blind.port, "backup", f"{backup}-2")[1])

    def test_nodes_whose_files_differ(self) -> None:
        nodes = cluster.Cluster(3, "--partitions", "16", *flags(("flushall", "")), groups="1")
        nodes[0].options = flags(("incr", f"{SECRET}-0"), ("lastsave", f"{SECRET}-last"))
        nodes[1].options = nodes[2].options = flags(("incr", f"{SECRET}-1"),
                                                    ("lastsave", f"{SECRET}-last"))
        self.enterContext(nodes)
        nodes.hand_to(nodes[1])
        first = self.enterContext(wire.Client(nodes[0].port))
        script = "return redis.pcall(ARGV[1], KEYS[1])"
        self.assertEqual(first.pipeline([
            (f"{SECRET}-0", "k"), calls((f"{SECRET}-0", "k")), ("ONCE", "c", 1, f"{SECRET}-0", "k"),
            ("EVAL", script, 1, "k", f"{SECRET}-1")]), [1, [2], 3, 4])
        self.assertIn("Unknown", str(first.call("EVAL", script, 1, "k", "flushall")))
        self.assertIn("unknown command", str(first.call(f"{SECRET}-1", "k")))
        self.assertIsInstance(first.call(f"{SECRET}-last", "ON", "n2"), int)
        for node in nodes.nodes:
            cluster.await_true("it has applied all",
                               lambda: node.command("GET", "k", "ANY") == "4")  # noqa: B023
        said = cli(nodes[2].port, "doctor", "--json")[1]
        found = [one for one in json.loads(said)["findings"] if "rename-command" in one["seen"]]
        self.assertEqual([one["nodes"] for one in found], [[f"n{nodes[0].number}"]])
        self.assertIn("hides flushall, renames", found[0]["seen"])
        self.assertNotIn(SECRET, said)


if __name__ == "__main__":
    harness.main()
