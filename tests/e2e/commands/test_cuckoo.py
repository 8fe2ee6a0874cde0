#!/usr/bin/python3
"""Cuckoo filters: beside the items that they should hold, beside the real module, and at their
limits.  test_types.py has what they share with other types."""

import base64
import pathlib
import random
import struct
import tempfile
from typing import Any

import redis

import e2e_path  # noqa: F401
import harness
import sketch_twins
import wire
from bloom_model import module_value, murmur
from sketch_twins import IN_SCRIPT, SEEDS, SERVER, Command, spoiled
from test_backup_restore import run
from test_change_feed import Feed, commands_of, info
from test_standby import apply, calls

KEYS = ["a", "b", "{a}c"]
CLOSED = wire.Error("-Maximum expansions reached")
MIB = 1 << 20


def setUpModule() -> None:
    sketch_twins.start()


def header(buckets: int, size: int, layers: int = 1, items: int = 1, evictions: int = 20,
           expansion: int = 1) -> bytes:
    return struct.pack("<4Q3H", items, buckets, 0, layers, size, evictions, expansion)


def chunks(client: wire.Client, key: str) -> list[Any]:
    found = [client.call("CF.SCANDUMP", key, 0)]
    while found[-1][0] != 0:
        found.append(client.call("CF.SCANDUMP", key, found[-1][0]))
    return found[:-1]


def trace(fingerprint: int, bucket: int, buckets: int) -> tuple[int, int]:
    """What stays the same wherever a fingerprint moves, given the first layer's buckets."""
    return fingerprint, min(bucket % buckets, (bucket ^ fingerprint * 0x5BD1E995) % buckets)


class Alone(sketch_twins.Case):
    def figure(self, key: str, name: str) -> int:
        reply = self.call("CF.INFO", key)
        return int(reply[reply.index(name.encode()) + 1])

    def holds_exactly(self, items: list[bytes], size: int) -> None:
        buckets, hashes = self.figure("k", "Number of buckets"), [murmur(one, 0) for one in items]
        cells = b"".join(chunk for _, chunk in chunks(self.client, "k")[1:])
        self.assertEqual(
            sorted(trace(cell, at // size, buckets) for at, cell in enumerate(cells) if cell),
            sorted(trace(one % 255 + 1, one, buckets) for one in hashes))
        self.assertEqual(self.figure("k", "Number of items inserted"), len(items))
        self.assertEqual(self.call("CF.MEXISTS", "k", *items), [1] * len(items))

    def test_cells_hold_the_items_through_growth_and_compaction(self) -> None:
        for seed in SEEDS:
            rng = random.Random(seed)
            size, expansion = [(2, 1), (3, 2), (70, 1), (1, 0)][seed % 4]
            self.call("DEL", "k")
            self.call("CF.RESERVE", "k", 200, "BUCKETSIZE", size, "EXPANSION", expansion)
            items: list[bytes] = []
            for _ in range(30):
                batch = [rng.randbytes(rng.choice([1, 5, 20])) for _ in range(50)]
                replies = self.call(*rng.choice([(), IN_SCRIPT]), "CF.INSERT", "k", "ITEMS", *batch)
                items += [item for item, reply in zip(batch, replies) if reply == 1]
            self.assertEqual(len(items) == 1500, expansion > 0)
            self.holds_exactly(items, size)
            rng.shuffle(items)
            while len(items) > 20:
                self.assertEqual(self.client.pipeline(
                    [(*rng.choice([(), IN_SCRIPT]), "CF.DEL", "k", items.pop())
                     for _ in range(len(items) // 3)])[-1], 1)
                self.holds_exactly(items, size)
            self.call("CF.COMPACT", "k")
            self.assertLessEqual(self.figure("k", "Number of filters"), 2)

    def test_the_feed_rebuilds_a_filter_that_closes(self) -> None:
        self.call("CF.RESERVE", "k", 64)
        self.call("COPY", "k", "copy")
        feed = Feed(self, SERVER.port)
        feed.line()
        self.assertEqual(self.call("CF.INSERT", "k", "ITEMS", *range(5000)), [1] * 5000)
        self.assertEqual(self.call("CF.ADD", "k", "x"), CLOSED)
        self.call(*calls(*(("CF.DEL", "k", n) for n in range(4500)), ("CF.ADD", "k", "x"),
                         ("SET", "other", 1)))
        for name, key, *rest in commands_of(feed.until("other")):
            if key == "k":
                words = [one if isinstance(one, str) else base64.b64decode(one["base64"])
                         for one in rest]
                self.assertNotIsInstance(self.call(name, "copy", *words), wire.Error)
        self.assertEqual(self.call("DUMP", "copy"), self.call("DUMP", "k"))
        self.assertEqual(self.call("CF.EXISTS", "copy", "x"), 1)

    def test_the_largest_filter_costs_what_its_items_touch(self) -> None:
        logged = info(SERVER, "aof_current_size")
        self.assertEqual(self.call("CF.RESERVE", "k", 256 * MIB), b"OK")
        for way in (), IN_SCRIPT:
            self.assertEqual(self.call(*way, "CF.INSERT", "k", "ITEMS", *"aaaa"), [1] * 4)
        self.assertIn("too large to grow", str(self.call("CF.ADD", "k", "a")))
        *added, error = self.call("CF.INSERT", "k", "ITEMS", *"bac")
        self.assertEqual((added, "too large to grow" in str(error)), ([1], True))
        self.assertLess(info(SERVER, "aof_current_size") - logged, 2000)
        self.assertLess(self.call("MEMORY", "USAGE", "k"), 50_000)

    def test_the_work_of_a_command_is_bounded(self) -> None:
        self.call("CF.RESERVE", "k", 4, "MAXITERATIONS", 65535, "EXPANSION", 0)
        replies = self.call("CF.INSERT", "k", "ITEMS", *range(10000))
        self.assertIn("too many items", str(replies[-1]))
        self.assertLess(len(replies), 40)
        self.call("CF.LOADCHUNK", "wide", 1, header(2, 255, layers=1024))
        self.assertIn("too much work", str(self.call("CF.MEXISTS", "wide", *range(513))))

    def test_a_long_compaction_goes_on_where_it_stopped(self) -> None:
        """A copy with other pages, as on a standby, stops at the same cell."""
        self.call("CF.LOADCHUNK", "k", 1, header(2 * MIB, 2, layers=2))
        for key in "k", "copy":
            self.call("CF.LOADCHUNK", key, 8 * MIB + 1, b"\1" * 3 * MIB)
            self.call("COPY", "k", "copy")
        for cell in b"\1", b"\0":
            self.call("CF.LOADCHUNK", "copy", 5 * MIB + 1, cell * MIB)
        for layers in 2, 1:
            self.client.pipeline([("CF.COMPACT", "k"), ("CF.COMPACT", "copy")])
            self.assertEqual(self.figure("k", "Number of filters"), layers)
            self.assertTrue(self.call("DUMP", "k") == self.call("DUMP", "copy"))
        self.assertEqual(b"".join(one for _, one in chunks(self.client, "k")[1:]).count(1), 3 * MIB)

    def test_damaged_headers_and_dumps(self) -> None:
        """What is accepted is a filter that works, and can be dumped and restored."""
        value = module_value("MBbloomCF", 4, [2, 2, 3, 0, 2, 20, 2, 2, b"abcd", 4, b"efgh\0jkl"])
        taken = 0
        for good in header(2, 2, layers=2), value:
            for bad in (good[:at] + rest for at in range(1, len(good)) for rest in (
                    b"", *(bytes([byte]) + good[at + 1:] for byte in (0, 3, 255, good[at] ^ 1)))):
                load = (("RESTORE", "k", 0, wire.dump_payload(bad)) if good is value else
                        ("CF.LOADCHUNK", "k", 1, bad))
                _, reply, added, has, deleted, _ = self.client.pipeline([
                    ("DEL", "k"), load, ("CF.ADD", "k", "x"), ("CF.EXISTS", "k", "x"),
                    ("CF.DEL", "k", "x"), ("CF.COMPACT", "k")])
                self.assertEqual([has, deleted], [added == 1] * 2, bad)
                if reply == b"OK" and self.figure("k", "Size") < MIB:
                    self.assertEqual(len(bad), len(good))
                    self.assertEqual(
                        self.call("RESTORE", "k", 0, self.call("DUMP", "k"), "REPLACE"), b"OK", bad)
                    taken += 1
        self.assertGreater(taken, 100)
        for bad in (header(3, 2), header(0, 2), header(2, 0), header(2, 256), header(2 ** 63, 2),
                    header(2, 2, evictions=0), header(2, 2, expansion=3), header(2, 2, layers=0),
                    header(2, 2, layers=1025), header(2, 2, layers=2, expansion=0),
                    header(2, 2, layers=9, expansion=32768)):
            self.assertIn("Couldn't create", str(self.call("CF.LOADCHUNK", "new", 1, bad)), bad)

    def test_a_full_filter_stops_no_standby_and_no_import(self) -> None:
        commands = [("CF.RESERVE", "k", 4, "EXPANSION", 0), ("CF.INSERT", "k", "ITEMS", *range(9)),
                    ("CF.DEL", "k", "missing"), ("CF.DEL", "k", 0), ("CF.COMPACT", "k")]
        with harness.Server() as standby:
            standby.command("STANDBY", "BEGIN", 7)
            self.assertEqual(apply(standby.port, 1, *commands), b"OK")
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "appendonly.aof")
        path.write_bytes(b"".join(wire.encode(*words) for words in commands))
        status, *said = run(SERVER.port, "import", path)
        self.assertEqual((status, self.figure("k", "Number of items inserted")), (0, 3), said)

    def test_maxmemory(self) -> None:
        self.addCleanup(self.call, "CONFIG", "SET", "maxmemory", 0)
        self.call("CONFIG", "SET", "maxmemory", info(SERVER, "used_memory") + 16 * MIB)
        for words in (("CF.RESERVE", "k", 500 * MIB), ("CF.LOADCHUNK", "k", 1, header(2 ** 28, 2)),
                      ("CF.INSERT", "k", "CAPACITY", 500 * MIB, "ITEMS", 1)):
            self.assertIn("OOM", str(self.call(*words)))
        replies = self.client.pipeline([("CF.RESERVE", "k", 8192, "EXPANSION", 32768),
                                        ("CF.INSERT", "k", "ITEMS", *"aaaaa", *range(200_000))])
        self.assertIn("OOM", str(replies[-1])[:50])

    def test_compactions_respect_maxmemory(self) -> None:
        """Each compaction scatters the fingerprints of 64 KiB over 7 MiB of pages."""
        self.addCleanup(self.call, "CONFIG", "SET", "maxmemory", 0)
        self.call("CF.LOADCHUNK", "{k}", 1, header(8 * MIB, 2, layers=2))
        cells = bytes(range(1, 256)) * 256
        for layer in 0, 1:
            self.call("CF.LOADCHUNK", "{k}", layer * 16 * MIB + len(cells) + 1, cells)
        self.client.pipeline([("COPY", "{k}", f"{{k}}{n}") for n in range(20)])
        self.call("CONFIG", "SET", "maxmemory", info(SERVER, "used_memory") + 16 * MIB)
        compactions = [words for n in range(20) for words in (
            ("RENAME", f"{{k}}{n}", f"{{k}}new{n}"), ("CF.COMPACT", f"{{k}}new{n}"))]
        self.assertIn("OOM", str(self.client.pipeline([("MULTI",), *compactions, ("EXEC",)])[-1]))
        self.call("CONFIG", "SET", "maxmemory", 1)
        self.assertIn("OOM", str(self.call("CF.COMPACT", "{k}")))

    def test_redis_py(self) -> None:
        cf = self.enterContext(redis.Redis("127.0.0.1", SERVER.port)).cf()
        self.assertTrue(cf.create("k", 100, expansion=3, bucket_size=4, max_iterations=9))
        self.assertEqual([cf.add("k", "a"), cf.addnx("k", "a"), cf.insert("k", ["a", "b"]),
                          cf.insertnx("k", ["b", "c"]), cf.count("k", "a"), cf.delete("k", "b"),
                          cf.mexists("k", "a", "b")], [1, 0, [1, 1], [0, 1], 2, 1, [1, 0]])
        self.assertEqual((cf.info("k").insertedNum, cf.info("k").expansionRate), (3, 4))


def draw(rng: random.Random) -> Command:
    key = rng.choice(KEYS)
    items = [rng.choice(["", "é", "long " * 3]) + str(rng.randrange(40))
             for _ in range(rng.randint(1, 9))]
    size = rng.choice([1, 2, 2, 3, 5, 70])
    options = rng.sample([("BUCKETSIZE", size), ("maxiterations", rng.choice([1, 2, 7, 500])),
                          ("EXPANSION", rng.choice([0, 1, 1, 2]))], rng.randint(1, 3))
    creating = rng.choice([(), ("CAPACITY", rng.choice([4, 9, 30])), ("NOCREATE",), ("c", 5, "n")])
    words: Command = rng.choice([
        *[("CF.RESERVE", key, size * rng.choice([2, 5, 16]), *sum(options, ()))] * 3,
        (rng.choice(["CF.INSERT", "CF.INSERTNX"]), key, *creating, "ITEMS", *items),
        *((name, key, items[0]) for name in ["CF.ADD", "CF.ADDNX", "CF.EXISTS", "CF.COUNT",
                                             *["CF.DEL"] * 6]),
        ("CF.MEXISTS", key, *items), ("CF.INFO", key), ("CF.DEBUG", key)])
    if rng.randrange(25) == 0:
        return rng.choice([("DEL", key), ("DEL", key), ("SETNX", key, 1), ("TYPE", key),
                           *[("CF.COMPACT", key)] * 2, ("CF.SCANDUMP", key, rng.randint(-1, 1)),
                           ("CF.LOADCHUNK", key, rng.choice([-1, 0, 1, 3]), "ab")])
    return spoiled(rng, words) if rng.randrange(8) == 0 else words


class BesideTheModule(sketch_twins.Twins):
    def setUp(self) -> None:
        super().setUp()
        self.theirs = self.enterContext(wire.Client(self.real.port))

    def same_cells(self, key: str) -> None:
        if self.call("TYPE", key) == b"MBbloomCF":
            ours, theirs = (b"".join(chunk for _, chunk in chunks(client, key))
                            for client in (self.client, self.theirs))
            self.assertTrue(ours == theirs, key)

    def swap(self, keys: Any) -> None:
        for key in keys:
            self.same_cells(key)
        super().swap(keys)

    def test_random_commands(self) -> None:
        self.agree_at_random(draw, KEYS)

    def test_many_layers_come_and_go(self) -> None:
        for options in (), ("BUCKETSIZE", 7, "EXPANSION", 3), ("BUCKETSIZE", 1, "EXPANSION", 2):
            self.agree([("DEL", "k"), ("CF.RESERVE", "k", 100, *options),
                        ("CF.INSERT", "k", "ITEMS", *range(6000)), ("CF.ADD", "k", "x")])
            self.swap("k")
            for first in range(6):
                for client in self.client, self.theirs:
                    client.pipeline([("CF.DEL", "k", n) for n in range(first, 6000, 6)])
                self.same_cells("k")
                self.agree([("CF.COMPACT", "k"), ("CF.INSERTNX", "k", "ITEMS", *range(-99, 0))])

    def test_chunks_go_both_ways(self) -> None:
        self.agree([("CF.RESERVE", "k", 300_000, "BUCKETSIZE", 3, "EXPANSION", 2),
                    ("CF.INSERT", "k", "ITEMS", *range(3000), *"a" * 20)])
        for source, target in (self.client, self.theirs), (self.theirs, self.client):
            for chunk in chunks(source, "k"):
                self.assertEqual(target.call("CF.LOADCHUNK", "copy", *chunk), b"OK")
            self.assertTrue(target.call("DUMP", "copy") == target.call("DUMP", "k"))

    def test_replicas(self) -> None:
        after: list[Any] = [
            ("CF.ADD", "b", "x"), (*IN_SCRIPT, "CF.INSERTNX", "a", "ITEMS", *range(900)),
            *(("CF.DEL", "a", n) for n in range(0, 900, 2)), ("CF.COMPACT", "a"),
            ("COPY", "a", "c"), ("CF.LOADCHUNK", "b", 9, "cells"),
            ("CF.INSERT", "c", "ITEMS", *range(9000)), ("CF.DEL", "c", 1)]
        self.replica_follows(
            [("CF.INSERT", "a", "CAPACITY", 64, "ITEMS", *range(300))], after,
            [("CF.SCANDUMP", key, at) for key in "ac" for at in (0, *range(1, 9000, 64))] +
            [("CF.SCANDUMP", "b", 1)])


if __name__ == "__main__":
    harness.main()
