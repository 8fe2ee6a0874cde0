#!/usr/bin/python3
"""Every type of the table, small and large, on every way that a value can take.

The values are those of type_samples.py, in a cluster of several groups.  A standalone twin gets the
same changes as plain commands and nothing else happens to it: it tells what the values have to be.
"""

import base64
import hashlib
import itertools
import os
import pathlib
import re
import tempfile
import unittest
from typing import Any

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from type_samples import FAR_MS, SAMPLES, Commands, texts
from test_backup_restore import Client, begin, run
from test_change_feed import Feed, commands_of, info
from test_standby import calls, catch_up

# A large value is many pieces; in a soak it is also more than an entry of the log holds.
SIZES = {"small": texts(4, 8), "large": texts(20000 if os.environ.get("SOAK") else 1200, 500)}
KEYS = {f"{{{name}:{size}}}": (name, size) for name in SAMPLES for size in SIZES}
OPTIONS = ("--partitions", "16", "--request-timeout", "60000")
NODES = cluster.Quick(3, *OPTIONS, "--aof-segment-size", "256kb", groups=4)
TWIN = harness.Server(*OPTIONS, "--appendfsync", "no")
NUMBERS = itertools.count(1)
SCRIPT = """local at = 1
            while ARGV[at] do
                redis.call(unpack(ARGV, at + 1, at + ARGV[at]))
                at = at + ARGV[at] + 1
            end"""
CHANGE_BYTES_MAX = 8 << 10


def setUpModule() -> None:
    unittest.enterModuleContext(TWIN)
    unittest.enterModuleContext(NODES)
    on_both(making())


def send(port: int, commands: Commands) -> list[Any]:
    with Client(port) as client:
        replies = [client.call(*words) for words in commands]
    for words, reply in zip(commands, replies):
        assert not isinstance(reply, wire.Error), (words[:2], reply)
    return replies


def on_both(commands: Commands) -> None:
    assert send(NODES[0].port, commands) == send(TWIN.port, commands)


def make(key: str) -> Commands:
    name, size = KEYS[key]
    return [("DEL", key), *SAMPLES[name].make(key, SIZES[size]), ("PEXPIREAT", key, FAR_MS)]


def making() -> Commands:
    return [tuple(calls(*make(key))) for key in KEYS]


def changes(*keys: str) -> Commands:
    number = next(NUMBERS)
    return [words for key in keys or KEYS for words in SAMPLES[KEYS[key][0]].change(key, number)]


def script(commands: Commands, *keys: str) -> tuple[Any, ...]:
    return ("EVAL", SCRIPT, len(keys), *keys, *calls(*commands)[1:])


def values(port: int, level: str = "STRONG", prefix: str = "") -> dict[str, Any]:
    found = {}
    for key, (name, _) in KEYS.items():
        _, kind, expiry, *replies = send(port, [
            ("CONSISTENCY", level), ("TYPE", prefix + key), ("PEXPIRETIME", prefix + key),
            *SAMPLES[name].read(prefix + key)])
        assert (kind.decode(), expiry) == (name, FAR_MS), (key, kind, expiry)
        contents = repr([SAMPLES[name].in_order(reply) for reply in replies])
        found[key] = hashlib.sha1(contents.encode()).hexdigest(), contents[:60]
    return found


def await_replicas() -> None:
    NODES.wait_settled()
    cluster.await_true("all replicas have applied the same", lambda: len(
        {node.command("DEBUG", "DIGEST") for node in NODES.nodes}) == 1)


def partitions() -> set[int]:
    return {NODES[0].asked(f"ROUTE {key}")["partition"] for key in KEYS}


def save(node: cluster.Node) -> None:
    cluster.await_true("it has saved", lambda: node.command("SAVE", timeout_s=60) == "OK")


class Types(harness.TestCase):
    def are_right(self, port: int, **how: str) -> None:
        self.assertEqual(values(port, **how), values(TWIN.port))

    def another(self, *options: str) -> harness.Server:
        server: harness.Server = self.enterContext(
            harness.Server(*OPTIONS, "--appendfsync", "no", *options))
        return server

    def change_in_every_way(self) -> None:
        """As commands in the log, as effects, and as the effects of a prepared transaction."""
        on_both(changes())
        for keys in *([key] for key in KEYS), list(KEYS):
            commands = changes(*keys)
            send(NODES[1].port, [script(commands, *keys)])
            send(TWIN.port, commands)

    def test_every_type_has_samples(self) -> None:
        table = pathlib.Path(harness.ROOT, "src/storage/types.def").read_text(encoding="utf-8")
        self.assertCountEqual(re.findall(r'(?m)^TYPE\([^"]*"([^"]+)"', table), SAMPLES)
        before = values(TWIN.port)
        on_both(changes())
        self.assertFalse(before.items() & values(TWIN.port).items(), "reads miss a change")

    def test_restart(self) -> None:
        """One node has a snapshot of the values, one a snapshot and a log, one only its log."""
        on_both(making())
        save(NODES[0])
        self.change_in_every_way()
        await_replicas()
        save(NODES[1])
        for node in NODES.nodes:
            node.kill()
        for node in NODES.nodes:
            node.start()
        await_replicas()
        self.are_right(NODES[0].port)
        for node in NODES.nodes:
            self.are_right(node.port, level="ANY")

    def test_transfer(self) -> None:
        *others, away = NODES.nodes
        away.stop()
        for _ in range(3):      # older generations of snapshots keep their log
            on_both([*changes(), ("SET", "filler", "x" * 300000)])
            for node in others:
                save(node)
        for node in others:     # nor is the log in their memory
            node.stop()
        for node in NODES.nodes:
            node.start()
        await_replicas()
        self.assertGreaterEqual(info(away, "snapshots_fetched"), len(partitions()))
        self.are_right(away.port, level="ANY")

    def test_repair(self) -> None:
        def found() -> int:
            return sum(info(node, "verify_keys_wrong") for node in NODES.nodes)
        for harm in (), ("DROP",):
            await_replicas()
            before = found()
            for key in KEYS:
                self.assertEqual(NODES[2].command("DEBUG", "CORRUPT", key, *harm), "OK")

            def is_whole() -> Any:
                report = NODES[0].json({"type": "CLIENT", "command": "VERIFY"}, 60)["data"]
                return report["missing"] + report["disputed"] + report["wrong"] == 0 or report
            cluster.await_true("the replicas agree", is_whole)
            self.assertGreaterEqual(found() - before, len(KEYS), harm)
            await_replicas()
            self.are_right(NODES[2].port, level="ANY")

    def test_eviction(self) -> None:
        cache = self.another("--maxmemory-policy", "allkeys-lru")
        # A partition keeps its table and its wheel of expiries once it has had such a key.
        send(cache.port, [*(("SET", key, 1, "PXAT", FAR_MS) for key in KEYS), ("DEL", *KEYS)])
        empty = info(cache, "used_memory_dataset")
        send(cache.port, making() + changes())
        for key, (_, size) in KEYS.items():
            self.assertGreater(cache.command("MEMORY", "USAGE", key), len("".join(SIZES[size])) / 2)
        cache.command("CONFIG", "SET", "maxmemory", 1)
        harness.await_true("all are evicted", lambda: info(cache, "evicted_keys") == len(KEYS))
        harness.await_true("their memory is free", lambda: (
            (left := info(cache, "used_memory_dataset") - empty) <= 0 or left))
        cache.stop()
        self.assertEqual(cache.start().command("DBSIZE"), 0)

    def test_scripts(self) -> None:
        """A copy keeps its value when the original changes, and only the change is logged."""
        alone = self.another()
        send(alone.port, making())
        for key in KEYS:
            logged = info(alone, "aof_current_size")
            send(alone.port, [script(changes(key), key)])
            self.assertLess(info(alone, "aof_current_size") - logged, CHANGE_BYTES_MAX, key)
        before = values(TWIN.port)
        for key in KEYS:
            commands = [("COPY", key, "copy" + key), *changes(key), *changes(key)]
            send(NODES[1].port, [script(commands, key)])
            send(TWIN.port, commands)
        self.are_right(NODES[0].port)
        self.assertEqual(values(NODES[0].port, prefix="copy"), before)
        on_both([("DEL", "copy" + key) for key in KEYS])

    def test_transactions_across_groups(self) -> None:
        self.assertEqual(len({partition // 4 for partition in partitions()}), 4)
        commands = changes()
        self.assertEqual(send(NODES[2].port, [tuple(calls(*commands))]),
                         [send(TWIN.port, commands)])
        for prefix in "{a}", "{b}":     # two groups, so each value leaves its own
            send(NODES[1].port, [("RENAME", key, prefix + key) for key in KEYS])
            self.are_right(NODES[0].port, prefix=prefix)
            commands = changes()
            send(NODES[2].port, [tuple(calls(*(("RENAME", prefix + key, key) for key in KEYS),
                                             *commands))])
            send(TWIN.port, commands)
        self.are_right(NODES[0].port)

    def test_aborted_transactions(self) -> None:
        """A script that is stopped undoes the changes before it, in one group and in several."""
        hog = ("EVAL", "while true do end", 0)
        for node in NODES.nodes:
            (_, limit), _ = send(node.port, [("CONFIG", "GET", "script-time-limit"),
                                             ("CONFIG", "SET", "script-time-limit", 5)])
            self.addCleanup(send, node.port, [("CONFIG", "SET", "script-time-limit", limit)])
        with Client(NODES[1].port) as client:
            for keys in *([key] for key in KEYS), list(KEYS):
                self.assertIn("EXECABORT", str(client.call(*calls(*changes(*keys), hog))), keys)
        on_both(changes())
        self.are_right(NODES[0].port)

    def test_dump(self) -> None:
        dumps = send(NODES[0].port, [("DUMP", key) for key in KEYS])
        send(NODES[1].port, [("RESTORE", key, FAR_MS, dump, "ABSTTL", "REPLACE")
                             for key, dump in zip(KEYS, dumps)])
        on_both(changes())
        self.are_right(NODES[0].port)

    def test_backup(self) -> None:
        target = self.another()
        path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "backup")
        for port, verb in (NODES[0].port, "backup"), (target.port, "restore"):
            status, _, errors = run(port, verb, path)
            self.assertEqual(status, 0, errors)
        self.are_right(target.port)

    def test_feed(self) -> None:
        copy, feed = self.another(), Feed(self, NODES[2].port)

        def replay() -> Commands:
            on_both([("SET", "mark", next(NUMBERS))])
            commands = [tuple(word if isinstance(word, str) else base64.b64decode(word["base64"])
                              for word in words) for words in commands_of(feed.until("mark"))]
            send(copy.port, commands)
            self.are_right(copy.port)
            return commands
        feed.line()
        on_both(making())
        replay()
        self.change_in_every_way()
        commands = replay()
        for key in KEYS:
            size = sum(len(wire.encode(*words)) for words in commands if key in words)
            self.assertLess(size, CHANGE_BYTES_MAX, key)

    def test_standby(self) -> None:
        standby = self.another()
        applier = self.enterContext(
            begin(standby.port, "import", "--follow", "--standby", f"127.0.0.1:{NODES[0].port}"))
        self.addCleanup(applier.kill)
        for write in lambda: None, self.change_in_every_way, lambda: on_both(making()):
            write()
            catch_up(NODES[0].port, standby.port)
            self.are_right(standby.port)


if __name__ == "__main__":
    harness.main()
