#!/usr/bin/python3
"""Count-min sketches: beside a model, beside the real module, and at their limits.
test_types.py has what they share with other types."""

import pathlib
import random
import struct
import tempfile
import time
from typing import Any

import e2e_path  # noqa: F401
import harness
import sketch_twins
import wire
from sketch_twins import IN_SCRIPT, SEEDS, SERVER, Command, murmur2, spoiled
from test_backup_restore import run
from test_standby import apply

TOP = 2 ** 32 - 1
KEYS = ["a", "b", "{a}c", "d"]
OVERFLOW = wire.Error("-CMS: INCRBY overflow")


def setUpModule() -> None:
    sketch_twins.start()


class Model:
    def __init__(self, width: int, depth: int) -> None:
        self.width, self.depth, self.counters = width, depth, [0] * (width * depth)

    def add(self, item: bytes, count: int) -> int | wire.Error:
        places = [row * self.width + murmur2(item, row) % self.width for row in range(self.depth)]
        for at in places:
            self.counters[at] = min(self.counters[at] + count, TOP)
        least = min(self.counters[at] for at in places)
        return least if least < TOP else OVERFLOW


class Alone(sketch_twins.Case):
    def step(self, rng: random.Random, models: dict[str, Model]) -> None:
        key, way = rng.choice(KEYS), rng.choice([(), IN_SCRIPT])
        if rng.randrange(8):
            pairs = [(rng.randbytes(rng.randrange(2)) * rng.randrange(1, 12),
                      rng.choice([0, 1, 7, 300] * 60 + [2 ** 31, 2 ** 40])) for _ in range(5)]
            self.assertEqual(self.call(*way, "CMS.INCRBY", key, *sum(pairs, ())),
                             [models[key].add(*pair) for pair in pairs])
            return
        names, weights = rng.choices(KEYS, k=2), rng.choices([1, 1, 2, 0, -1], k=2)
        sums = [one * weights[0] + other * weights[1]
                for one, other in zip(*(models[name].counters for name in names))]
        total = sum(self.call("CMS.INFO", name)[5] * times for name, times in zip(names, weights))
        fits = min(*sums, total) >= 0 and max(sums) <= TOP
        self.assertEqual(self.call(*way, "CMS.MERGE", key, 2, *names, "WEIGHTS", *weights),
                         b"OK" if fits else wire.Error("-CMS: MERGE overflow"))
        if fits:
            models[key].counters = sums

    def test_counters_are_those_of_the_model(self) -> None:
        for seed in SEEDS:
            rng, shape = random.Random(seed), [(1, 1), (7, 20), (241, 3), (9000, 2)][seed % 4]
            models = {key: Model(*shape) for key in KEYS}
            self.client.pipeline([("FLUSHALL",), *(("CMS.INITBYDIM", key, *shape) for key in KEYS)])
            for _ in range(200):
                self.step(rng, models)
            for key, model in models.items():
                counters = struct.pack(f"<{len(model.counters)}I", *model.counters)
                self.assertTrue(self.call("DUMP", key)[:-11].endswith(counters), (seed, key))

    def test_limits(self) -> None:
        self.call("CMS.INITBYDIM", "small", 10, 3)
        self.call("CMS.INCRBY", "small", "a", 1)
        self.assertLess(self.call("MEMORY", "USAGE", "small"), 512)
        self.assertEqual(self.call("CMS.INITBYDIM", "k", 2048, 16384), b"OK")
        self.assertLess(self.call("MEMORY", "USAGE", "k"), 512)
        self.assertIn("too much work", str(self.call("CMS.INCRBY", "k", *["a", 1] * 257)))
        self.assertIn("too much work", str(self.call("CMS.QUERY", "k", "a" * 20000)))
        self.assertIn("merge fewer", str(self.call("CMS.MERGE", "k", 5, *"kkkkk")))
        self.addCleanup(self.call, "CONFIG", "SET", "maxmemory", 0)
        self.call("CONFIG", "SET", "maxmemory", "64mb")
        time.sleep(0.002)  # A node measures its free memory at most once a millisecond.
        self.assertIn("OOM", str(self.call("CMS.INITBYDIM", "other", 8_000_000, 4)))

    def test_merges_into_sketches_of_the_same_transaction_respect_maxmemory(self) -> None:
        self.addCleanup(self.call, "CONFIG", "SET", "maxmemory", 0)
        for bring in "COPY", "RENAME":
            self.client.pipeline([("FLUSHALL",), ("CONFIG", "SET", "maxmemory", 0), *(
                ("CMS.INITBYDIM", f"{{k}}{name}", 250_000, 4) for name in ["full", *range(60)])])
            self.call("CMS.INCRBY", "{k}full", *(word for n in range(5000) for word in (n, 1)))
            self.call("CONFIG", "SET", "maxmemory", "64mb")
            merges = [words for n in range(60) for words in (
                (bring, f"{{k}}{n}", f"{{k}}sum{n}"), ("CMS.MERGE", f"{{k}}sum{n}", 1, "{k}full"))]
            reply = self.client.pipeline([("MULTI",), *merges, ("EXEC",)])[-1]
            self.assertIn("OOM", str(reply)[:40], bring)
            self.assertEqual(self.call("EXISTS", "{k}sum0"), 0)
            reply = self.client.pipeline([("MULTI",), *merges[:2], ("EXEC",)])[-1]
            self.assertEqual(reply[1], b"OK")

    def test_damaged_dumps_are_refused(self) -> None:
        self.call("CMS.INITBYDIM", "k", 2, 3)
        value = self.call("DUMP", "k")[:-10]
        for width in b"\0", b"\3", b"\x81\x40" + bytes(6) + b"\2":
            payload = wire.dump_payload(value[:11] + width + value[12:])
            self.assertRegex(str(self.call("RESTORE", "new", 0, payload)), "Bad data|exceeds")

    def test_an_overflow_stops_no_standby_and_no_import(self) -> None:
        commands = [("CMS.INITBYDIM", "k", 2, 3), ("CMS.INCRBY", "k", "a", 2 ** 40)]
        with harness.Server() as standby:
            standby.command("STANDBY", "BEGIN", 7)
            self.assertEqual(apply(standby.port, 1, *commands), b"OK")
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "appendonly.aof")
        path.write_bytes(b"".join(wire.encode(*words) for words in commands))
        status, *said = run(SERVER.port, "import", path)
        self.assertEqual((status, self.call("CMS.QUERY", "k", "a")), (0, [TOP]), said)


def draw(rng: random.Random) -> Command:
    key, count = rng.choice(KEYS), rng.randint(1, 3)
    items = [rng.choice("aé\0") * rng.randrange(10) for _ in range(count)]
    counts = rng.choices([0, 1, 5, 999] * 50 + [2 ** 31, TOP, 2 ** 63 - 1], k=count)
    weights = ["weights", *rng.choices([1, 1, 3, 0, -1, 2 ** 62], k=count)] * rng.randrange(2)
    words: Command = rng.choice([
        ("CMS.INITBYDIM", key, *rng.choice([(300, 2)] * 5 + [(3, 18)])),
        ("CMS.INITBYPROB", key, 0.00667, 0.3),
        *[("CMS.INCRBY", key, *sum(zip(items, counts), ()))] * 3,
        ("CMS.MERGE", key, count, *rng.choices(KEYS, k=count), *weights),
        ("CMS.QUERY", key, *items), ("CMS.INFO", key)])
    if rng.randrange(40) == 0:
        return rng.choice([("DEL", key), ("DEL", key), ("SETNX", key, 1), ("TYPE", key)])
    return spoiled(rng, words) if rng.randrange(5) == 0 else words


class BesideTheModule(sketch_twins.Twins):
    def test_random_commands(self) -> None:
        self.agree_at_random(draw, KEYS)

    def test_dimensions(self) -> None:
        """Powers of two are at the edge between two depths."""
        rng = random.Random(1)
        chances = [2.0 ** -n for n in range(1, 155)] + [10.0 ** -n for n in range(1, 50)]
        for chance in chances + [1 - 1e-9] + [rng.random() ** 4 for _ in range(300)]:
            self.agree([("CMS.INITBYPROB", "k", max(chance, 0.003), chance), ("CMS.INFO", "k"),
                        ("DEL", "k")])

    def test_replicas(self) -> None:
        after: list[Any] = [("CMS.INITBYDIM", "b", 500, 4), (*IN_SCRIPT, "CMS.INCRBY", "b", "y", 2),
                            ("CMS.MERGE", "a", 2, "a", "b"), ("COPY", "a", "c"),
                            ("CMS.INCRBY", "c", "x", 1, "z", 9)]
        self.replica_follows([("CMS.INITBYDIM", "a", 500, 4), ("CMS.INCRBY", "a", "x", 3)], after,
                             [("CMS.QUERY", key, *"xyz") for key in "abc"])


if __name__ == "__main__":
    harness.main()
