#!/usr/bin/python3
"""Top-k sketches: beside true counts, beside the real module, and at their limits.
test_types.py has what they share with other types, and topk_test.c the distribution of decay."""

import collections
import pathlib
import random
import statistics
import struct
import tempfile
import time
from typing import Any

import e2e_path  # noqa: F401
import harness
import sketch_twins
import wire
from bloom_model import module_value
from sketch_twins import IN_SCRIPT, SEEDS, SERVER, Command, murmur2, spoiled
from test_backup_restore import begin, run
from test_standby import catch_up

KEYS = ["a", "b", "{a}c"]
ODD_ITEMS = [b"", b"\0", b"\0a", b"a\0b", b"\xff" * 65536]


def setUpModule() -> None:
    sketch_twins.start()


def skewed(rng: random.Random, count: int) -> list[bytes]:
    weights = [1 / (n + 1) for n in range(3000)]
    return [b"%d" % n for n in rng.choices(range(3000), weights, k=count)]


def listed(client: wire.Client, key: str = "k") -> dict[bytes, int]:
    flat = client.call("TOPK.LIST", key, "WITHCOUNT")
    return dict(zip(flat[::2], flat[1::2]))


def fields_of(item: bytes = b"item", count: int = 5, pointer: int = 0) -> list[Any]:
    """A sketch of one bucket as Redis saves it, with one unused entry."""
    mark = murmur2(item, 1919)
    return [2, 1, 1, 0.9, struct.pack("<II", mark, count),
            bytes(24) + struct.pack("<IIQII", mark, len(item), pointer, count, 0),
            b"\0", item.split(b"\0")[0] + b"\0"]


def payload_of(fields: list[Any]) -> bytes:
    return wire.dump_payload(module_value("TopK-TYPE", 0, fields))


class Alone(sketch_twins.Case):
    def test_a_wide_sketch_is_exact(self) -> None:
        for seed in SEEDS:
            rng, k = random.Random(seed), [1, 6, 17, 300][seed % 4]
            items = ODD_ITEMS + [rng.randbytes(rng.randrange(1, 9)) for _ in range(2 * k)]
            counts: collections.Counter[bytes] = collections.Counter()
            members: set[bytes] = set()
            self.client.pipeline([("FLUSHALL",), ("TOPK.RESERVE", "k", k, 50000, 4, 0.9)])
            for item in rng.choices(items, k=700):
                increment, way = rng.choice([1, 1, 2, 30]), rng.choice([(), IN_SCRIPT])
                counts[item] += increment
                least = min(counts[one] for one in members) if len(members) == k else 0
                [left] = self.call(*way, "TOPK.INCRBY", "k", item, increment)
                enters = item not in members and counts[item] >= least
                self.assertEqual(None if left is None else counts[left],
                                 least if enters and least else None)
                members = members - {left} | {item} if enters else members
            self.assertEqual(listed(self.client), {item: counts[item] for item in members})
            self.assertEqual(list(listed(self.client).values()), sorted(counts.values())[::-1][:k])
            self.assertEqual(self.call("TOPK.QUERY", "k", *items), [it in members for it in items])
            self.assertEqual(self.call("TOPK.COUNT", "k", *items), [counts[one] for one in items])

    def test_a_narrow_sketch_finds_the_frequent_items(self) -> None:
        stream = skewed(random.Random(1), 30000)
        self.client.pipeline([("TOPK.RESERVE", "k", 20, 100, 4, 0.9), ("TOPK.ADD", "k", *stream)])
        for item, count in collections.Counter(stream).most_common(12):
            self.assertTrue(0.9 * count <= listed(self.client)[item] <= count, item)

    def test_copies_decay_alike(self) -> None:
        rng = random.Random(2)
        self.client.pipeline([("TOPK.RESERVE", "a", 9, 4, 2, 0.95),
                              ("TOPK.ADD", "a", *skewed(rng, 99), *ODD_ITEMS)])
        self.call("RESTORE", "b", 0, self.call("DUMP", "a"))
        words = [word for item in skewed(rng, 300) for word in (item, rng.randrange(9))]
        self.assertEqual(self.call("TOPK.INCRBY", "a", *words),
                         self.call(*IN_SCRIPT, "TOPK.INCRBY", "b", *words))
        self.assertEqual(self.call("DUMP", "a"), self.call("DUMP", "b"))

    def test_a_standby_decays_alike(self) -> None:
        rng = random.Random(5)
        self.client.pipeline([("TOPK.RESERVE", "a", 9, 4, 2, 0.95),
                              ("TOPK.ADD", "a", *skewed(rng, 99), *ODD_ITEMS)])
        standby = self.enterContext(harness.Server())
        tool = self.enterContext(
            begin(standby.port, "import", "--follow", "--standby", f"127.0.0.1:{SERVER.port}"))
        self.addCleanup(tool.kill)
        self.assertTrue(any("all is here" in line for line in tool.stdout))
        self.call("COPY", "a", "b")
        for _ in range(60):
            words = [word for item in skewed(rng, 5) + rng.sample(ODD_ITEMS, 1)
                     for word in (item, rng.choice([0, 1, 1, 7, 500, -1]))]
            self.call(*rng.choice([(), IN_SCRIPT]), "TOPK.INCRBY", rng.choice("ab"), *words)
        catch_up(SERVER.port, standby.port)
        for key in "ab":
            self.assertTrue(standby.command("DUMP", key) == self.call("DUMP", key), key)

    def test_limits(self) -> None:
        self.assertEqual(self.call("TOPK.RESERVE", "k", 262144, 100, 100, 0.99999), b"OK")
        self.assertLess(self.call("MEMORY", "USAGE", "k"), 512)
        self.assertIn("64 KiB", str(self.call("TOPK.ADD", "k", "a", "b" * 65537)))
        for words in (("TOPK.ADD", "k", *range(256)), ("TOPK.QUERY", "k", *range(256)),
                      ("TOPK.INCRBY", "k", "a", 100000)):
            self.assertIn("too much work", str(self.call(*words)))
        self.assertEqual(listed(self.client), {})
        self.call("RESTORE", "k", 0, payload_of(fields_of(count=2 ** 32 - 2)), "REPLACE")
        self.call("TOPK.INCRBY", "k", "item", 5)
        self.assertEqual(listed(self.client), {b"item": 2 ** 32 - 1})
        self.addCleanup(self.call, "CONFIG", "SET", "maxmemory", 0)
        self.call("CONFIG", "SET", "maxmemory", "64mb")
        time.sleep(0.002)  # A node measures its free memory at most once a millisecond.
        self.assertIn("OOM", str(self.call("TOPK.RESERVE", "other", 5, 4_000_000, 4, 0.9)))

    def test_dumps_of_redis(self) -> None:
        self.call("RESTORE", "k", 0, payload_of(fields_of(pointer=0x7F0012345678)))
        self.assertEqual(self.call("DUMP", "k")[:-10], payload_of(fields_of())[:-10])
        for item, kept in (b"a\0b", b"a"), (b"\0b", b""), (b"", b""):
            self.call("RESTORE", "k", 0, payload_of(fields_of(item)), "REPLACE")
            self.assertEqual(listed(self.client), {kept: 5})
        for at, field in ((0, 0), (0, 3), (0, 2 ** 60), (1, 2), (2, 2 ** 61), (3, 0.0), (3, 1.5),
                          (3, float("nan")), (4, b""), (5, bytes(47)), (6, b""), (7, b"item")):
            fields = fields_of()
            fields[at] = field
            self.assertRegex(str(self.call("RESTORE", "new", 0, payload_of(fields))),
                             "Bad data|exceeds", (at, field))

    def test_an_import_says_that_it_has_replayed_decay(self) -> None:
        commands = [("TOPK.RESERVE", "k", 2), ("TOPK.INCRBY", "k", "a", 3, "b", -1, "c", 1)]
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "appendonly.aof")
        path.write_bytes(b"".join(wire.encode(*words) for words in commands))
        status, *said = run(SERVER.port, "import", path)
        self.assertEqual((status, listed(self.client)), (0, {b"a": 3}), said)
        self.assertIn("decay at random", str(said))


def draw(rng: random.Random) -> Command:
    """The decays leave nothing to chance.  Only a last increment is invalid, because the module
    does not complete its reply."""
    key, count = rng.choice(KEYS), rng.randint(1, 4)
    items = [rng.choice("aéb") * rng.randrange(1, 14) for _ in range(count)]
    pairs = sum(zip(items, rng.choices([0, 1, 1, 2, 5, 40], k=count)), ())
    shape = rng.choice([1, 2, 7, 20]), *rng.choice([(1, 1), (5, 18), (16, 2), (900, 3)])
    words: Command = rng.choice([
        ("TOPK.RESERVE", key, *shape, rng.choice([1, 1, 1e-30])), *[("TOPK.ADD", key, *items)] * 2,
        *[("TOPK.INCRBY", key, *pairs)] * 2, ("TOPK.QUERY", key, *items),
        ("TOPK.COUNT", key, *items), ("TOPK.INFO", key),
        ("TOPK.LIST", key, *rng.choice([(), ("WITHCOUNT",), ("with",)]))])
    if rng.randrange(90) == 0:
        return rng.choice([("DEL", key), ("DEL", key), ("SETNX", key, 1), ("TYPE", key)])
    if words[0] == "TOPK.INCRBY" and rng.randrange(9) == 0:
        return (*words, "last", *rng.choice([(), (-1,), (100001,), ("01",), ("1.0",)]))
    if words[0] in ("TOPK.ADD", "TOPK.INCRBY") or rng.randrange(5):
        return words
    other = spoiled(rng, words)
    is_unsure = other[-1] == "0.5" if words[0] == "TOPK.RESERVE" else "" in other
    return words if is_unsure else other


class BesideTheModule(sketch_twins.Twins):
    def test_random_commands(self) -> None:
        self.agree_at_random(draw, KEYS)

    def test_decay_loses_as_much(self) -> None:
        """The mean of the ten highest counts varies by about 1 % from run to run."""
        real, means = self.enterContext(wire.Client(self.real.port)), []
        for client in self.client, real:
            rng, sums = random.Random(3), []
            for _ in range(20):
                words = [word for item in skewed(rng, 2000) for word in (item, rng.choice([1, 9]))]
                client.pipeline([("DEL", "k"), ("TOPK.RESERVE", "k", 10, 30, 3, 0.99),
                                 ("TOPK.INCRBY", "k", *words)])
                sums.append(sum(listed(client).values()))
            means.append(statistics.mean(sums))
        self.assertAlmostEqual(means[0] / means[1], 1, delta=0.03)

    def test_the_module_takes_the_empty_item(self) -> None:
        self.client.pipeline([("TOPK.RESERVE", "k", 3), ("TOPK.ADD", "k", "", "a", "a")])
        self.both[1].call("RESTORE", "k", 0, self.call("DUMP", "k"))
        self.agree([("TOPK.LIST", "k", "WITHCOUNT"), ("TOPK.QUERY", "k", "")])

    def test_an_import_is_exact(self) -> None:
        real = self.enterContext(wire.Client(self.real.port))
        real.pipeline([("TOPK.RESERVE", "k", 9), ("TOPK.ADD", "k", *skewed(random.Random(4), 99))])
        status, *said = run(SERVER.port, "import", f"127.0.0.1:{self.real.port}")
        self.assertEqual((status, listed(self.client)), (0, listed(real)), said)
        self.assertIn("1 keys are equal", str(said))

    def test_an_import_that_follows_is_exact(self) -> None:
        real, rng = self.enterContext(wire.Client(self.real.port)), random.Random(6)
        real.call("TOPK.RESERVE", "k", 9)
        tool = self.enterContext(
            begin(SERVER.port, "import", "--follow", f"127.0.0.1:{self.real.port}"))
        self.addCleanup(tool.kill)
        self.assertTrue(any("all is here" in line for line in tool.stdout))
        for _ in range(3):
            real.call("TOPK.ADD", "k", *skewed(rng, 99))
            harness.await_true("the same list", lambda: listed(self.client) == listed(real))

    def test_replicas(self) -> None:
        after: list[Any] = [("TOPK.RESERVE", "b", 2, 3, 2, 1), ("TOPK.ADD", "a", *"xyyzw"),
                            (*IN_SCRIPT, "TOPK.INCRBY", "b", "x", 1, "y", 0, "z", 4, "w", 1),
                            ("COPY", "a", "c"), ("TOPK.INCRBY", "c", "w", 9)]
        self.replica_follows([("TOPK.RESERVE", "a", 3, 500, 4, 0.9), ("TOPK.ADD", "a", "x")], after,
                             [("TOPK.LIST", key, "WITHCOUNT") for key in "abc"])


if __name__ == "__main__":
    harness.main()
