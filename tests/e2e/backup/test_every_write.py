#!/usr/bin/python3
"""Every writing command goes through the change feed into `restore`, a standby and a Redis replica.
What they hold is compared with what the source answers its clients.

The writes are the loads of tests/released and the scenes of tests/spec/commands, and COMMAND says
whether one is missing.  $SEED chooses which writes share a commit, and what is copied or moved."""

import fnmatch
import itertools
import os
import pickle
import random
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from typing import Any

import e2e_path  # noqa: F401
import cluster
import harness
import sources
import wire
from sources import Command, fields_of, lines
from test_backup_restore import run
from test_command_propagation import NOBODY, alone, multi, script
from test_continuous_backup import Follower, Tool

sys.path.insert(0, os.path.join(harness.ROOT, "tests", "released"))
import loads     # noqa: E402
import released  # noqa: E402
import write     # noqa: E402

SEED = int(os.environ.get("SEED", random.randrange(1 << 32) if os.environ.get("SOAK") else 1))
DATABASES = ("--databases", "2048")
OPTIONS = ("--partitions", "16", "--appendfsync", "no", "--request-timeout", "60000", *DATABASES,
           "--psync-modules", "no")
REDELIVER = ("--redeliver", loads.REDELIVERED)
# Each scene has a database of its own, above those of the loads.
FIRST_SCENE = loads.DATABASES
# Scenes are sent without these, which reach beyond their database.
NOT_IN_SCENES = (b"flushall", b"swapdb", b"move", b"function", b"ft.", b"standby", b"migrate")
# Writing commands that are not sent, with the reasons.
UNSENT = {"redeliver": "nodes send it, for the pops of the option `redeliver`",
          "ts._step": "nodes send it, for the rules of time series"}
# Commands that change a value although they answer with errors, and values that no command takes.
EDGES = """
    CMS.INCRBY @cms3 4 5 6 1; CMS.INCRBY @cms3 4 1; BF.RESERVE @full 0.01 2 NONSCALING
    BF.MADD @full 1 2 3 4 5; CF.RESERVE @tight 4 BUCKETSIZE 1 EXPANSION 0
    CF.INSERT @tight ITEMS 1 2 3 4 5 6 7 8 9; TOPK.INCRBY @top2 a 5 b 0 c 100001 d 1
    TS.ADD @huge 1 1.7e308 DUPLICATE_POLICY SUM; TS.MADD @huge 1 1.7e308 @none 1 1 @huge 2 nan
    COPY @huge @huge2; COPY @ts4 @filtered; COPY @ts5 @retained; RENAME @avg @mean"""
# The types that a replica gets with `psync-modules no`.
CORE_TYPES = (b"string", b"list", b"set", b"hash", b"zset", b"stream")
# In a process of its own, since tests/spec has another module named wire.
READ_SCENES = """import glob, pickle, sys, table
pickle.dump([[row.argv for row in scene.rows if row.argv and "error" not in row.expected.kind]
             for path in sorted(glob.glob("../commands/*.txt")) for scene in table.read_table(path)
             ], sys.stdout.buffer)"""
# Nothing may expire between the readings of the source and of a copy.
SETTLE = """for _, key in ipairs(redis.call('KEYS', '*')) do
  redis.call('PEXPIRE', key, 86400000, 'GT')
  local kind = redis.call('TYPE', key).ok
  for _, field in ipairs(kind == 'hash' and redis.call('HKEYS', key) or {}) do
    redis.call('HPEXPIRE', key, 86400000, 'GT', 'FIELDS', 1, field)
  end
end"""


def flags_of(client: wire.Client) -> dict[bytes, list[bytes]]:
    """Returns the flags of each command, and of each subcommand as `name|subcommand`."""
    return {one[0]: one[2] for row in client.call("COMMAND") for one in (row, *row[9])}


class Writer:
    """Sends writes in commits of random shapes, and notes the commands that have succeeded."""

    def __init__(self, client: wire.Client) -> None:
        self.client = client
        self.rng = random.Random(SEED)
        self.flags = flags_of(client)
        self.succeeded: set[bytes] = set()
        self.databases = {*range(16), *loads.HIGH_DATABASES}

    def name_of(self, words: Command) -> bytes:
        first = [(one if isinstance(one, bytes) else str(one).encode()).lower()
                 for one in words[:2]]
        return b"|".join(first) if b"|".join(first) in self.flags else first[0]

    def send(self, commands: Iterable[Command], form: Any = alone) -> None:
        commands = list(commands)
        replies = self.client.pipeline(form(commands))
        if form is not alone:
            assert not isinstance(replies[-1], wire.Error), (commands, replies[-1])
            replies = replies[-1] or []
        self.succeeded |= {self.name_of(words) for words, reply in zip(commands, replies)
                           if not isinstance(reply, wire.Error)}

    def mix(self, commands: Iterable[Command]) -> None:
        """The load's own transactions stay as they are."""
        rest = iter(commands)
        while part := list(itertools.islice(rest, self.rng.choice((1, 3, 10, 40)))):
            while part.count(("MULTI",)) > part.count(("EXEC",)):
                part.append(next(rest))
            self.send(part, alone if ("MULTI",) in part else self.rng.choice((alone, multi)))

    def load(self, p: str) -> None:
        self.mix([*write.strings(p), *write.keys(p), *loads.collections(p), *loads.modules(p),
                  *loads.sketches(p), *loads.high_databases(p), *loads.series(p),
                  *loads.whole_series(p), *loads.commands_of(p, EDGES)])
        self.send([*loads.scripts(p), *loads.indexes(p), *loads.across(p)])
        for family, name in ("BF", "bf"), ("CF", "cf"):
            write.copy_filter(self.client, family, f"{{{p}}}:{name}", f"{p}:loaded:{name}")
            self.succeeded.add(f"{family}.loadchunk".lower().encode())
        self.send([("FUNCTION", "RESTORE", self.client.call("FUNCTION", "DUMP"), "REPLACE")])

    def change(self, p: str, turn: int) -> None:
        self.mix([*write.again(p), *loads.again(p, turn)])

    def shuffle(self) -> None:
        """Makes values of every type arrive whole, under new names and over other values."""
        keys = sorted(self.client.call("KEYS", "*"))
        kinds = self.client.pipeline([("TYPE", key) for key in keys])
        for kind in sorted(set(kinds)):
            alike = [key for key, other in zip(keys, kinds) if other == kind]
            for key in self.rng.sample(alike, min(4, len(alike))):
                copy, new, other = (f"copy:{self.rng.randrange(30)}" for _ in range(3))
                self.mix([("COPY", key, copy, "REPLACE"), ("RENAME", copy, new), ("MOVE", new, 5),
                          ("RESTORE", other, 0, self.client.call("DUMP", key), "REPLACE")])

    def scenes(self, share: float) -> None:
        """Sends the writes of about this share of the scenes, whether they succeed or not."""
        scenes = pickle.loads(subprocess.check_output(
            [sys.executable, "-c", READ_SCENES],
            cwd=os.path.join(harness.ROOT, "tests", "spec", "lib")))
        for scene in scenes:
            writes = [words for words in scene if self.suits_a_scene(words)]
            if not writes or self.rng.random() >= share:
                continue
            database = max(FIRST_SCENE, max(self.databases) + 1)
            self.databases.add(database)
            self.send([("SELECT", database)])
            cut = self.rng.randrange(len(writes) + 1)
            for part in filter(None, (writes[:cut], writes[cut:])):
                names = set(map(self.name_of, part))
                blocks = any(b"blocking" in self.flags[name] for name in names)
                is_known = names <= self.succeeded and sum(map(len, part)) < 1000
                self.send(part, self.rng.choice(
                    [multi] + [alone] * (not blocks) + [script] * is_known))
            self.send([("EVAL", SETTLE, 0)])
        self.send([("SELECT", 0)])

    def suits_a_scene(self, words: Command) -> bool:
        name = self.name_of(words)
        return (b"write" in self.flags.get(name, []) and not name.startswith(NOT_IN_SCENES)
                and not (name == b"copy" and b"DB" in map(bytes.upper, words)))

    def missing(self) -> set[str]:
        return {name.decode() for name, flags in self.flags.items()
                if b"write" in flags and name not in self.succeeded}


def value_of(client: wire.Client, kind: bytes, key: bytes) -> Any:
    if kind not in CORE_TYPES:
        return released.read_collection(client, key, kind)
    if kind == b"string":
        text = client.call("GET", key)
        # A HyperLogLog caches its count in bytes 8 to 15.
        return text[:8] + text[16:] if text.startswith(b"HYLL") else text
    value = sources.value_of(client, kind, key)
    if kind == b"zset":
        value[1::2] = map(float, value[1::2])
    if kind == b"stream":
        # log_entry_to_commands.h lists these two among what commands cannot carry over.
        for _, _, pending in value[1]:
            pending[:] = [(entry, owner or NOBODY, times) for entry, owner, times in pending]
        value[-1] = max(value[-1], b"0-1")
    return value


def keys_of(port: int, databases: Iterable[int]) -> dict[tuple, Any]:
    found = {}
    with wire.Client(port) as client:
        for database in databases:
            _, keys = client.pipeline([("SELECT", database), ("KEYS", "*")])
            facts = client.pipeline([(name, key) for key in keys
                                     for name in ("TYPE", "PEXPIRETIME")])
            for key, kind, expiry in zip(keys, facts[::2], facts[1::2]):
                found[database, key, kind] = repr((value_of(client, kind, key), expiry))
    return found


def catalog_of(port: int) -> Iterator[Any]:
    with wire.Client(port) as client:
        yield sorted(fields_of(one)[b"library_code"]
                     for one in client.call("FUNCTION", "LIST", "WITHCODE"))
        yield released.read_indexes(client)
        yield released.read_aliases(client, ["a", "b"])


class EveryWrite(harness.TestCase):
    def assert_same(self, what: str, found: dict[tuple, Any], expected: dict[tuple, Any]) -> None:
        with self.subTest(what):
            wrong = [f"{key!r:.100}: {found.get(key)!s:.300}, not {expected.get(key)!s:.300}"
                     for key in sorted({*found, *expected}) if found.get(key) != expected.get(key)]
            if wrong:
                self.fail("\n".join([f"SEED={SEED}", *wrong[:20]]))

    def check(self, port: int, share: float, *restores: dict[str, str]) -> Writer:
        backup = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "backup")
        writer = Writer(self.enterContext(wire.Client(port)))
        standby = self.enterContext(harness.Server(*OPTIONS))
        replica = self.enterContext(sources.Source(
            "redis-8.8", *DATABASES, "--replicaof", "127.0.0.1", str(port),
            "--propagation-error-behavior", "panic"))
        applier = self.enterContext(Tool("-p", standby.port, "import", "--follow", "--standby",
                                         f"127.0.0.1:{port}"))
        applier.says("all is here")
        harness.await_true("the replica follows",
                           lambda: replica.info("master_link_status") == "up")
        writer.send(lines("SET gone 1; FLUSHALL; FUNCTION FLUSH"))
        # The backup's base holds the first load, so its increments change keys of the base too.
        writer.load("a")
        follower = self.enterContext(Follower(port, backup))
        follower.says("took a base")
        writer.load("b")
        for turn, p in enumerate("abab"):
            writer.change(p, turn)
        writer.shuffle()
        writer.send(lines("SWAPDB 5 6; SWAPDB 3 16"))
        writer.scenes(share)
        writer.send([("SET", "the end", 1)])

        def keys_in(server: harness.Server) -> dict[tuple, Any]:
            return keys_of(server.port, writer.databases)

        expected, catalog = keys_of(port, writer.databases), list(catalog_of(port))
        for copy in standby, replica:
            harness.await_true("the last write arrives", lambda: applier.process.poll() is not None
                               or copy.command("GET", "the end") == b"1")
        self.assertIsNone(applier.process.poll(), applier.said)
        self.assert_same("standby", keys_in(standby), expected)
        self.assertEqual(list(catalog_of(standby.port)), catalog)
        self.assert_same("replica", keys_in(replica),
                         {key: value for key, value in expected.items() if key[2] in CORE_TYPES})
        self.assertEqual(replica.log().count("Finished with success"), 1, "one full copy")
        follower.catches_up()
        follower.stop()
        for options in restores:
            pattern = options.get("--match", "*")
            with self.subTest(options), harness.Server(*OPTIONS) as target:
                status, out, err = run(target.port, "restore", *itertools.chain(*options.items()),
                                       backup)
                self.assertEqual(status, 0, f"SEED={SEED}\n{out}{err}")
                self.assertEqual("passes" in out, "--memory" in options, out)
                self.assert_same("restore", keys_in(target), {
                    key: value for key, value in expected.items()
                    if fnmatch.fnmatchcase(key[1], pattern.encode())})
                if pattern == "*":
                    self.assertEqual(list(catalog_of(target.port)), catalog)
        return writer

    def test_from_a_standalone_node(self) -> None:
        source = self.enterContext(harness.Server(*OPTIONS, *REDELIVER))
        # The pattern takes the second load, with both ends of each of its series' rules.
        writer = self.check(source.port, 1, {}, {"--match": "*b[}:]*", "--memory": "100kb"})
        self.assertEqual(writer.missing(), set(UNSENT))

    def test_from_four_groups(self) -> None:
        nodes = self.enterContext(cluster.Cluster(3, *OPTIONS, *REDELIVER, "--groups", "4"))
        self.check(nodes[1].port, 1 if os.environ.get("SOAK") else 0.1, {"--memory": "1mb"})


if __name__ == "__main__":
    print(f"SEED={SEED}", flush=True)
    harness.main()
