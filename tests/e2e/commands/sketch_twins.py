"""sketch_twins.py - what the tests of all kinds of sketches share.

A test module calls `start` in its setUpModule.  A `Case` has a client of minidb.  `Twins` also has
a Redis 8.8 with the module that $REDISBLOOM names, and sends the same commands to both.
"""

import os
import random
import unittest
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import harness
import sources
import wire

SERVER = harness.Server("--partitions", "16", "--appendfsync", "no")
IN_SCRIPT = ("EVAL", "return redis.pcall(unpack(ARGV))", 0)
SEEDS = range(int(os.environ.get("SEEDS", 100 if os.environ.get("SOAK") else 4)))
# Words that the modules' parsers take in different ways.
ODD_WORDS = ["", "x", "-1", "0", "1", "01", "+1", " 1", "1.0", "1e1", "0.5", "nan", "inf", "-0",
             2 ** 63, -2 ** 63]
Command = Sequence[Any]


def start() -> None:
    unittest.enterModuleContext(SERVER)


def murmur2(data: bytes, seed: int) -> int:
    """The 32-bit MurmurHash2.  bloom_model.py has the one of 64 bits."""
    def times(number: int) -> int:
        return number * 0x5BD1E995 % 2 ** 32
    whole, state = len(data) // 4 * 4, seed ^ len(data)
    for at in range(0, whole, 4):
        word = times(int.from_bytes(data[at:at + 4], "little"))
        state = times(state) ^ times(word ^ word >> 24)
    if whole < len(data):
        state = times(state ^ int.from_bytes(data[whole:], "little"))
    state = times(state ^ state >> 13)
    return state ^ state >> 15


def spoiled(rng: random.Random, words: Command) -> Command:
    """The command with one argument after its key replaced, added or left out."""
    at = rng.randrange(2, len(words) + 1)
    return [*words[:at], *rng.sample(ODD_WORDS, rng.randrange(2)), *words[at + rng.randrange(2):]]


class Verbatim(wire.Client):
    """Replies keep their types, in RESP2 and RESP3: each is its first line and its contents."""

    def reply(self) -> Any:
        line = self.file.readline()
        if not line:
            raise ConnectionError("the server closed the connection")
        if line[:1] in b"$=" and line[1:2] != b"-":
            return line, self.file.read(int(line[1:]) + 2)[:-2]
        count = int(line[1:]) * (1 + (line[:1] == b"%")) if line[:1] in b"*%~" else 0
        return line, [self.reply() for _ in range(count)]


class Case(harness.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(wire.Client(SERVER.port))
        self.call = self.client.call
        self.call("FLUSHALL")


@unittest.skipUnless(os.environ.get("REDISBLOOM"), "$REDISBLOOM does not name the module")
class Twins(Case):
    def setUp(self) -> None:
        super().setUp()
        self.real = self.module()
        self.both = [self.enterContext(Verbatim(port)) for port in (SERVER.port, self.real.port)]

    def module(self, *options: str) -> sources.Source:
        return self.enterContext(
            sources.Source("redis-8.8", "--loadmodule", os.environ["REDISBLOOM"], *options))

    def agree(self, commands: Iterable[Command],
              fold: Callable[[Command, Any], Any] = lambda words, reply: reply) -> None:
        """`fold` may hide what the two are known to answer differently."""
        for words in commands:
            ours, theirs = (fold(words, client.call(*words)) for client in self.both)
            self.assertEqual(ours, theirs, words)

    def swap(self, keys: Iterable[str]) -> None:
        """Each server restores the other's values."""
        for key in keys:
            dumps = [client.call("DUMP", key)[1] for client in self.both]
            for client, dump in zip(self.both, reversed(dumps)):
                if dump:
                    self.assertEqual(client.call("RESTORE", key, 0, dump, "REPLACE")[0], b"+OK\r\n")

    def agree_at_random(self, draw: Callable[[random.Random], Command], keys: Sequence[str],
                        **how: Any) -> None:
        """Seeds take turns in RESP2 and RESP3, and the servers swap their values now and then."""
        for seed in SEEDS:
            rng = random.Random(seed)
            for client in self.both:
                client.call("FLUSHALL")
                client.call("HELLO", 2 + seed % 2)
            with self.subTest(seed=seed):
                for _ in range(4):
                    self.agree((draw(rng) for _ in range(250)), **how)
                    self.swap(keys)

    def replica_follows(self, before: list[Command], after: list[Command],
                        reads: list[Command]) -> None:
        """A replica with the module gets `before` in its full copy, and `after` as changes.  One
        without it gets neither, and meets no error."""
        def arrive(replica: sources.Source, mark: str) -> None:
            self.call("SET", "mark", mark)
            harness.await_true(mark, lambda: replica.command("GET", "mark") == mark.encode())
        options = "--replicaof", "127.0.0.1", str(SERVER.port), "--propagation-error-behavior"
        self.addCleanup(self.call, "CONFIG", "SET", "psync-modules", "refuse")
        for has_module in False, True:
            self.call("CONFIG", "SET", "psync-modules", "yes" if has_module else "no")
            self.client.pipeline([("FLUSHALL",), *before])
            replica = (self.module(*options, "panic") if has_module
                       else self.enterContext(sources.Source("redis-8.8", *options, "panic")))
            arrive(replica, "copied")
            self.client.pipeline(after)
            arrive(replica, "followed")
            with wire.Client(replica.port) as client:
                if has_module:
                    self.assertEqual(client.pipeline(reads), self.client.pipeline(reads))
                else:
                    self.assertEqual(client.call("DBSIZE"), 1)
            replica.kill()
