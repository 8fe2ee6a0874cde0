#!/usr/bin/python3
"""Real servers that are fed the stream of changes hold what minidb holds.

Redis 8.8 and Valkey 9.1 take part when their variables are set (sources.py).  $PROPAGATE_SEED and
$PROPAGATE_ROUNDS vary the random writes.
"""

import os
import pickle
import random
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

import e2e_path  # noqa: F401
import cluster
import harness
import sources
import wire
from sources import Command, fields_of, lines

SEED = int(os.environ.get("PROPAGATE_SEED", "1"))
ROUNDS = int(os.environ.get("PROPAGATE_ROUNDS", "12"))
ROUND_COMMANDS = 400
DATABASES = 3
FLUSHED_KEYS = 30000      # so many that FLUSHDB leaves them to be swept
NOBODY = b"\0released"
RUN_ALL = """local at = 1
while at <= #ARGV do
  redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end"""
# In a process of its own, since tests/spec has another module named wire.
DRAW = f"""import differential, pickle, random_newer, sys
generator = differential.Generator({SEED}, random_newer.Everything())
pickle.dump([generator.next() for _ in range({ROUNDS * ROUND_COMMANDS})], sys.stdout.buffer)"""


def alone(commands: list[Command]) -> list[Command]:
    return commands


def script(commands: list[Command]) -> list[Command]:
    return [["EVAL", RUN_ALL, 0, *(word for words in commands for word in [len(words), *words])]]


def multi(commands: list[Command]) -> list[Command]:
    return [["MULTI"], *commands, ["EXEC"]]


def random_rounds() -> Iterator[list[Command]]:
    rng = random.Random(SEED)
    drawn = pickle.loads(subprocess.check_output(
        [sys.executable, "-c", DRAW], cwd=os.path.join(harness.ROOT, "tests", "spec")))
    for first in range(0, len(drawn), ROUND_COMMANDS):
        requests: list[Command] = []
        for at in range(first, first + ROUND_COMMANDS, 20):
            requests.append(["SELECT", rng.choice([0] * 8 + [1, 2])])
            requests += rng.choice([alone, multi, script])(drawn[at:at + 20])
        yield requests + lines("SWAPDB 0 1; SWAPDB 1 0" if rng.random() < 0.25 else "")


def library(name: str, function: str) -> str:
    return f"#!lua name={name}\nredis.register_function('{function}', function() return 1 end)"


def stream_of(client: wire.Client, key: bytes) -> Any:
    """XINFO STREAM FULL, without what log_entry_to_commands.h says is not carried over."""
    head = fields_of(client.call("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    groups = [(group[b"name"], group[b"last-delivered-id"],
               [(entry, owner or NOBODY, *rest) for entry, owner, *rest in group[b"pending"]],
               [(one[b"name"], one[b"pending"]) for one in map(fields_of, group[b"consumers"])
                if one[b"name"] != NOBODY])
              for group in map(fields_of, head[b"groups"])]
    return [head[b"entries"], head[b"last-generated-id"], head[b"entries-added"], groups,
            max(head[b"max-deleted-entry-id"], b"0-1")]


def contents(client: wire.Client) -> dict[Any, Any]:
    found: dict[Any, Any] = {}
    for one in map(fields_of, client.call("FUNCTION", "LIST", "WITHCODE")):
        found["library", one[b"library_name"]] = one[b"library_code"]
    for database in reversed(range(DATABASES)):
        client.call("SELECT", database)
        for key in client.call("KEYS", "*"):
            kind = client.call("TYPE", key)
            if kind == b"stream":
                value = stream_of(client, key)
                found["entries-read", database, key] = [
                    fields_of(one)[b"entries-read"] for one in client.call("XINFO", "GROUPS", key)]
            elif kind == b"string":
                value = client.call("GET", key)
            elif kind == b"hash":
                value, found["deadlines", database, key] = sources.value_of(client, kind, key)
            else:
                value = sources.value_of(client, kind, key)
            if kind == b"zset":
                value[1::2] = map(float, value[1::2])
            found[kind, database, key] = value, client.call("PEXPIRETIME", key)
    return found


class Fed(harness.TestCase):
    def follow(self, port: int) -> None:
        self.source = self.enterContext(wire.Client(port))
        names = ["redis-7.0", *(name for name, variable in sources.VARIABLES.items()
                                if os.environ.get(variable))]
        servers = {name: self.enterContext(sources.Source(name)) for name in names}
        self.copies = {name: self.enterContext(wire.Client(server.port))
                       for name, server in servers.items()}
        self.port = port
        self.position = b""
        self.connect()
        self.assertEqual(self.commit(), [])

    def connect(self) -> None:
        link = self.enterContext(socket.create_connection(("127.0.0.1", self.port), 120))
        link.sendall(b"CHANGES %s\r\n" % self.position)
        self.stream = self.enterContext(link.makefile("rb"))

    def commit(self) -> list[list[bytes]]:
        head = self.stream.readline()
        deadline = time.monotonic() + 120
        while head.startswith(b"-TRYAGAIN") and time.monotonic() < deadline:      # after a stall
            self.connect()
            head = self.stream.readline()
        self.assertEqual(head[:1], b"+", head)
        self.position = head[1:].split()[0]
        commands = []
        for _ in range(int(head.split()[2])):
            count = int(self.stream.readline()[1:])
            commands.append([self.stream.read(int(self.stream.readline()[1:]) + 2)[:-2]
                             for _ in range(count)])
        return commands

    def write(self, requests: list[Command]) -> list[list[bytes]]:
        """Returns the commands that the stream has for the requests, and feeds the copies."""
        self.source.pipeline([*requests, ["SELECT", 0]])
        self.assertEqual(self.source.call("SET", "the end", ""), b"OK")
        commands: list[list[bytes]] = []
        deadline = time.monotonic() + 120
        while commands[-1:] != [[b"SET", b"the end", b""]]:
            self.assertLess(time.monotonic(), deadline)
            commands += self.commit()
        for name, copy in self.copies.items():
            known = [words for words in commands if words[0] != b"XNACK"
                     and (name != "redis-7.0" or words[0] != b"HPEXPIREAT")]
            for words, reply in zip(known, copy.pipeline(known)):
                self.assertNotIsInstance(reply, wire.Error, (name, words))
        return commands[:-1]

    def compare(self) -> None:
        ours = contents(self.source)
        for name, copy in self.copies.items():
            theirs = contents(copy)
            # Newer servers cap a group's entries-read at the stream's entries-added.
            unknown = "deadlines" if name == "redis-7.0" else "entries-read"
            for key in {*ours, *theirs}:
                if key[0] != unknown:
                    self.assertEqual(ours.get(key), theirs.get(key), (name, key, SEED))

    def check_flushes(self) -> None:
        fill = lines("SELECT 1; MSET a 1 b 2 c 3; SELECT 0; MSET a 4 d 5 e 6")
        for flush, expected in (("FLUSHALL", "FLUSHALL"), ("FLUSHDB", "FLUSHDB"),
                                ("SELECT 1; FLUSHDB", "SELECT 1; FLUSHDB; SELECT 0"),
                                ("FLUSHALL; SET a 7", "FLUSHALL; SET a 7")):
            for form in (alone, multi, script):
                self.write(fill)
                commands = self.write(form(lines(flush)))
                self.assertEqual(b"; ".join(map(b" ".join, commands)).decode(), expected, form)
        self.write(fill + lines("HSET hidden f 1 g 2"))
        self.write(multi(lines("DEL hidden; SWAPDB 0 1; HSET hidden f 1 g 3")))
        self.compare()


@harness.needs("redis-server")
class Standalone(Fed):
    def setUp(self) -> None:
        self.follow(self.enterContext(harness.Server()).port)

    def test_random_writes(self) -> None:
        for requests in random_rounds():
            if any(words[0] == b"XNACK" for words in self.write(requests)):
                # Replicas do not get it, and command_propagation_test.c judges it.
                # This writes all anew.
                self.write(lines("SWAPDB 0 1; SWAPDB 1 0; SWAPDB 2 3; SWAPDB 3 2"))
            self.compare()

    def test_every_type_in_each_form(self) -> None:
        self.write(sources.first_writes("redis-8.8"))
        self.write(sources.later_writes("redis-8.8"))
        self.compare()
        self.write(lines("SWAPDB 0 2"))
        self.compare()

    def test_flushes(self) -> None:
        self.check_flushes()

    def test_a_large_flush_beside_another_database_is_one_command(self) -> None:
        keys = [b"%d" % i for i in range(FLUSHED_KEYS)]
        self.write([["MSET", *(word for key in keys for word in (key, 1))],
                    *lines("SELECT 1; SET other 1")])
        self.assertEqual(self.write([["FLUSHDB"]]), [[b"FLUSHDB"]])
        self.compare()

    def test_a_copy_that_has_counted_a_hyperloglog_counts_again(self) -> None:
        self.write([["PFADD", "log", *range(5000)]])
        for turn, form in enumerate((alone, script, alone)):
            commands = self.write(form([["PFADD", "log", *(f"{turn} {i}" for i in range(20))]]))
            self.assertEqual({words[0] for words in commands}, {b"SETRANGE"})
            for copy in self.copies.values():
                self.assertEqual(copy.call("PFCOUNT", "log"), self.source.call("PFCOUNT", "log"))

    def test_libraries_that_swap_their_functions(self) -> None:
        self.write([["FUNCTION", "LOAD", library(*names)] for names in ("af", "bg")])
        dump = self.source.call("FUNCTION", "DUMP")
        for words in (["FLUSH"], ["LOAD", library("a", "g")], ["LOAD", library("b", "f")],
                      ["RESTORE", dump, "REPLACE"], ["DELETE", "a"],
                      ["LOAD", "REPLACE", library("b", "h")]):
            self.assertNotEqual(self.write([["FUNCTION", *words]]), [])
            self.compare()
        self.assertEqual(self.write([["SCRIPT", "LOAD", "return 1"]]), [])

    def test_long_texts(self) -> None:
        text = b"x" * (9 << 20)
        self.write([["SET", "s", text], ["HSET", "h", "f", text], ["RPUSH", "l", "a", text],
                    ["XADD", "x", "*", "f", text]])
        commands = self.write(lines("APPEND s y; HSET h g 1; RPUSH l b; XADD x * f 1"))
        self.assertLess(len(repr(commands)), 200)
        self.compare()


@harness.needs("redis-server")
class Clusters(Fed):
    def test_flushes_on_three_nodes(self) -> None:
        self.follow(self.enterContext(cluster.Cluster(3, "--partitions", "16"))[1].port)
        self.check_flushes()

    def test_flushes_across_groups(self) -> None:
        self.follow(self.enterContext(cluster.Cluster(5, "--partitions", "16"))[1].port)
        self.check_flushes()


if __name__ == "__main__":
    harness.main()
