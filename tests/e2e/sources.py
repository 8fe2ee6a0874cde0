#!/usr/bin/python3
"""sources.py - the servers that users come from, what tests write into them, and what they hold.

$VALKEY_SERVER and $REDIS_8_SERVER name the programs of Valkey 9.1 and Redis 8.8.  Run by itself
it lets both write the files in tests/e2e/sources anew, with what each answers about them.
"""

import hashlib
import json
import os
import shutil
import tempfile
import unittest
from collections.abc import Sequence
from typing import Any

import harness
import wire

FAR_MS = 4102444800000
FILES = os.path.join(harness.ROOT, "tests", "e2e", "sources")
VARIABLES = {name: variable for name, (variable, _) in harness.PEERS.items()}
EDGES = 16378, 2097146      # with their headers they just fill a back length
LIBRARY = "#!lua name=mine\nredis.register_function('f', function() return 1 end)"

Command = Sequence[Any]


class Source(harness.Server):
    """name: redis-7.0, or one of VARIABLES."""

    def __init__(self, name: str, *options: str, directory: str | None = None) -> None:
        self.path = os.environ.get(VARIABLES[name]) if name in VARIABLES else "redis-server"
        if not self.path:
            raise unittest.SkipTest(f"${VARIABLES[name]} does not name the server of {name}")
        super().__init__("--repl-diskless-sync-delay", "0", *options, kind="redis",
                         directory=directory)
        self.address = f"127.0.0.1:{self.port}"

    def command_line(self) -> list[str]:
        return [str(self.path), *super().command_line()[1:]]

    def info(self, field: str) -> str:
        lines = self.command("INFO").decode().splitlines()
        return next((line.split(":", 1)[1] for line in lines if line.startswith(field + ":")), "")


def send(port: int, commands: Sequence[Command]) -> None:
    with wire.Client(port) as client:
        for words, reply in zip(commands, client.pipeline(commands)):
            assert not isinstance(reply, wire.Error), (str(words)[:200], reply)


def lines(text: str) -> list[Command]:
    return [line.split() for line in text.replace("FAR", str(FAR_MS)).replace(";", "\n").split("\n")
            if line.strip()]


def first_writes(name: str, edge: int = EDGES[0]) -> list[Command]:
    """Every type in each of its forms."""
    commands = lines("""
        SET text v; SET number 12; SET gone 1; SET expires v PXAT FAR; RPUSH list a 1 b 2
        SADD set a b c; SADD numbers 1 2 3; HSET hash a 1 b 2; ZADD zset 1.5 a 2 b; PFADD hll a b
        XADD stream 1-1 a 1; XADD stream 2-1 a 2; XADD stream 3-1 b 3; XADD stream 4-1 a 4
        XGROUP CREATE stream g 0; XREADGROUP GROUP g c COUNT 3 STREAMS stream >; XDEL stream 2-1
        XGROUP CREATE empty g $ MKSTREAM
        SELECT 3; SET other 3; SELECT 4; SET flushed 4; SELECT 0""")
    commands += [("SADD", "many", *(f"m{i}" for i in range(600))), ("HSET", "wide", "f", "x" * 99),
                 ("ZADD", "long", 1, "x" * 99), ("RPUSH", "edge-list", "x" * edge, "behind"),
                 ("XADD", "edge", "1-1", "f", "x" * edge, "g", "behind"),
                 ("XADD", "edge", "2-1", "x" * edge, "v")]
    if name != "redis-7.0":
        commands += lines("""HSET timed a 1 b 2; HPEXPIREAT timed FAR FIELDS 1 a
                             HSET wide g 1; HPEXPIREAT wide FAR FIELDS 1 f""")
    if name == "redis-8.8":
        commands += lines("""XNACK stream g FAIL IDS 1 1-1; XADD once 1-1 a 0
                             XCFGSET once IDMP-DURATION 86400
                             XADD once IDMP producer first * a 1""")
    return commands


def later_writes(name: str) -> list[Command]:
    """What a cluster could not be sent as it is: over several partitions, and databases."""
    commands = lines("""
        SET text new; DEL gone; INCR number; INCRBYFLOAT float 1.5; APPEND text er
        RENAME set renamed; LMOVE list moved LEFT RIGHT; SUNIONSTORE union renamed numbers
        ZUNIONSTORE sum 2 zset long; SORT numbers DESC STORE sorted; SPOP many 5; PERSIST expires
        PEXPIREAT hash FAR; MSET m1 1 m2 2; PFADD hll c; PFCOUNT hll; SETRANGE padded 5 x
        MULTI; SET t1 1; RPUSH t2 a; EXEC; XADD stream MAXLEN ~ 100 5-1 a 5
        XREADGROUP GROUP g d COUNT 1 STREAMS stream >; XACK stream g 3-1; XCLAIM stream g e 0 4-1
        SELECT 4; FLUSHDB; SET after 1; SELECT 0; SWAPDB 3 5; MOVE m1 5; COPY m2 copied DB 3
        SELECT 9; SET fresh 9; SELECT 0""")
    if name != "redis-7.0":
        commands += lines("""HSETEX timed PXAT FAR FIELDS 1 c 3; HINCRBYFLOAT timed a 0.5
                             HGETDEL timed FIELDS 1 b; MSETEX 2 e1 1 e2 2 PXAT FAR""")
    if name == "redis-8.8":
        commands += lines("""XADD once MINID 0-1 IDMP producer second * a 2
                             XCFGSET once IDMP-MAXSIZE 5; XADD once IDMPAUTO producer * a 3""")
    return commands


def fields_of(reply: list[Any]) -> dict[bytes, Any]:
    return dict(zip(reply[::2], reply[1::2]))


def stream_of(client: wire.Client, key: bytes) -> Any:
    head = fields_of(client.call("XINFO", "STREAM", key))
    groups = [(group[b"name"], group[b"last-delivered-id"],
               [(entry, owner, times) for entry, owner, _, times in
                client.call("XPENDING", key, group[b"name"], "-", "+", 10 ** 6)])
              for group in map(fields_of, client.call("XINFO", "GROUPS", key))]
    return [client.call("XRANGE", key, "-", "+"), groups, head[b"last-generated-id"],
            head.get(b"entries-added"), head.get(b"max-deleted-entry-id")]


def value_of(client: wire.Client, kind: bytes, key: bytes) -> Any:
    if kind == b"string":
        text = client.call("GET", key)
        return client.call("PFCOUNT", key) if text and text.startswith(b"HYLL") else text
    if kind == b"hash":
        fields = sorted(fields_of(client.call("HGETALL", key)).items())
        times = client.call("HPEXPIRETIME", key, "FIELDS", len(fields), *(f for f, _ in fields))
        return fields, [-1] * len(fields) if isinstance(times, wire.Error) else times
    if kind == b"stream":
        return stream_of(client, key)
    if kind == b"set":
        return sorted(client.call("SMEMBERS", key))
    return client.call(*{b"list": ("LRANGE", key, 0, -1),
                         b"zset": ("ZRANGE", key, 0, -1, "WITHSCORES")}.get(kind, ("TYPE", key)))


def state(port: int) -> dict[str, str]:
    """All that a server holds, as its clients see it."""
    found = {}
    with wire.Client(port) as client:
        for database in range(16):
            if client.call("SELECT", database) != b"OK":
                break
            for key in client.call("KEYS", "*"):
                text = repr((value_of(client, client.call("TYPE", key), key),
                             client.call("PEXPIRETIME", key)))
                found[f"{database} {key.decode()}"] = (
                    text if len(text) < 500 else hashlib.sha256(text.encode()).hexdigest())
    return found


def write_log(source: Source, name: str) -> None:
    """An append-only file with a base and commands behind it."""
    send(source.port, first_writes(name))
    source.command("CONFIG", "SET", "appendonly", "yes")
    harness.await_true("the base is written", lambda: source.info("aof_rewrite_in_progress") ==
                       source.info("aof_rewrite_scheduled") == "0")
    send(source.port, later_writes(name))


def write_files(name: str) -> None:
    to = os.path.join(FILES, name)
    with tempfile.TemporaryDirectory() as directory:
        with Source(name, directory=directory) as source:
            write_log(source, name)
            source.command("SAVE")
            expected = state(source.port)
        shutil.rmtree(to, ignore_errors=True)
        shutil.copytree(directory, to, ignore=shutil.ignore_patterns("log"))
    os.chmod(to, 0o755)
    with open(os.path.join(to, "state.json"), "w", encoding="utf-8") as file:
        json.dump(expected, file, indent=0, sort_keys=True)
        file.write("\n")


if __name__ == "__main__":
    for each in VARIABLES:
        write_files(each)
