#!/usr/bin/python3
"""T-digests: beside sorted values, beside the real module, and at their limits.
test_types.py has what they share with other types."""

import bisect
import math
import pathlib
import random
import signal
import statistics
import struct
import sys
import tempfile
from collections.abc import Callable, Sequence
from typing import Any

import e2e_path  # noqa: F401
import cluster
import harness
import sketch_twins
import wire
from sketch_twins import IN_SCRIPT, SEEDS, SERVER, Command, spoiled
from test_backup_restore import begin, run
from test_standby import catch_up

KEYS = ["a", "b", "{a}c", "d"]
HUGE = sys.float_info.max
QUANTILES = [0.001, *(n / 100 for n in range(1, 100)), 0.999]
SHAPES: dict[str, Callable[[random.Random, int], float]] = {
    "uniform": lambda rng, at: rng.random(),
    "normal": lambda rng, at: rng.gauss(0, 1),
    "skewed": lambda rng, at: rng.lognormvariate(0, 2),
    "two peaks": lambda rng, at: rng.gauss(rng.choice([0, 0, 50]), 1),
    "whole": lambda rng, at: int(rng.expovariate(0.05)),
    "rising": lambda rng, at: at,
    "falling": lambda rng, at: -at * at,
    "drifting": lambda rng, at: rng.gauss(at / 5000, 1)}


def setUpModule() -> None:
    sketch_twins.start()


def sample(shape: str, count: int, seed: int = 0) -> list[float]:
    rng = random.Random(seed)
    return [SHAPES[shape](rng, at) for at in range(count)]


def load(client: wire.Client, key: str, compression: int, values: Sequence[float]) -> None:
    client.pipeline([("DEL", key), ("TDIGEST.CREATE", key, "COMPRESSION", compression),
                     ("TDIGEST.ADD", key, *values)])


def errors(client: wire.Client, key: str, values: Sequence[float]) -> list[float]:
    """How far each of the QUANTILES is from the true ranks of its estimate."""
    values, total = sorted(values), len(values)
    estimates = map(float, client.call("TDIGEST.QUANTILE", key, *QUANTILES))
    return [max(bisect.bisect_left(values, estimate) / total - quantile,
                quantile - bisect.bisect_right(values, estimate) / total, 0)
            for quantile, estimate in zip(QUANTILES, estimates)]


def questions(key: str, values: Sequence[float]) -> list[Command]:
    ranks = [*range(30), *range(0, len(values), len(values) // 50 + 1), len(values) - 1]
    points = [*values[:60], min(values), max(values), *(value + 0.01 for value in values[:60])]
    return [("TDIGEST.MIN", key), ("TDIGEST.MAX", key), ("TDIGEST.QUANTILE", key, 0, *QUANTILES, 1),
            *((f"TDIGEST.{name}", key, *points) for name in ("CDF", "RANK", "REVRANK")),
            *((f"TDIGEST.{name}", key, *ranks) for name in ("BYRANK", "BYREVRANK")),
            *(("TDIGEST.TRIMMED_MEAN", key, *cuts) for cuts in [(0, 1), (0.1, 0.7), (0.5, 0.501)])]


def dump_of(nodes: Sequence[tuple[float, float]], **changes: Any) -> bytes:
    """A digest as Redis saves it.  Floats become doubles, and integers stay below 64."""
    fields = {"compression": 2.0, "min": 1.0, "max": 9.0, "capacity": 22, "merged": len(nodes),
              "unmerged": 0, "compressions": 1, "weight": float(sum(one[1] for one in nodes)),
              "unmerged_weight": 0.0} | changes
    numbers = [*fields.values(), *(float(node[at]) for at in (0, 1) for node in nodes)]
    return wire.dump_payload(bytes.fromhex("07814c3212f9360f1000") + b"".join(
        b"\4" + struct.pack("<d", one) if isinstance(one, float) else bytes([2, one])
        for one in numbers) + b"\0")


class Alone(sketch_twins.Case):
    def numbers(self, *words: Any) -> list[float]:
        return [float(one) for one in self.call(*words)]

    def test_few_values_are_exact(self) -> None:
        for count in 1, 2, 64, 128:
            values = sample("whole", count, count)
            load(self.client, "k", 1000, values)
            values.sort()
            self.assertEqual(self.numbers("TDIGEST.BYRANK", "k", *range(count)), values)
            self.assertEqual(
                self.numbers("TDIGEST.CDF", "k", *range(-1, 200)),
                [(bisect.bisect_left(values, n) + bisect.bisect_right(values, n)) / 2 / count
                 for n in range(-1, 200)])
            self.assertEqual(float(self.call("TDIGEST.TRIMMED_MEAN", "k", 0.25, 0.75)),
                             statistics.fmean(values[count // 4:math.ceil(count * 0.75)]))

    def test_estimates_are_near_the_sorted_values(self) -> None:
        for shape in SHAPES:
            with self.subTest(shape):
                values = sample(shape, 20077)
                load(self.client, "k", 100, values)
                for key, part in zip(KEYS, range(4)):
                    load(self.client, key, 100, values[part::4])
                self.call("TDIGEST.MERGE", "sum", 4, *KEYS, "OVERRIDE")
                for key in "k", "sum":
                    found = errors(self.client, key, values)
                    self.assertLess(max(found), 0.03 if shape in ("whole", "two peaks") else 0.005)
                    self.assertLess(max(found[0], found[-1]), 0.0003)
                    self.assertAlmostEqual(
                        float(self.call("TDIGEST.TRIMMED_MEAN", key, 0, 1))
                        / statistics.fmean(values), 1)
                points = sorted(values)[::7]
                fractions = self.numbers("TDIGEST.CDF", "k", *points)
                self.assertEqual(fractions, sorted(fractions))
                for at, fraction in enumerate(fractions if shape != "whole" else []):
                    self.assertAlmostEqual(fraction, 7 * at / len(values), delta=0.03)
                estimates = self.numbers("TDIGEST.BYRANK", "k", *range(len(values)))
                self.assertEqual(estimates, sorted(estimates))

    def test_only_the_sequence_of_values_matters(self) -> None:
        """One digest gets all at once.  The other is read, copied and restored on the way."""
        for seed in SEEDS:
            rng, compression = random.Random(seed), [1, 20, 100, 10000][seed % 4]
            values = sample(rng.choice(list(SHAPES)), 4000, seed)
            load(self.client, "whole", compression, values)
            load(self.client, "k", compression, values[:1])
            at = 1
            while at < len(values):
                batch = values[at:at + rng.choice([1, 1, 3, 200])]
                at += len(batch)
                self.call(*rng.choice([(), IN_SCRIPT]), "TDIGEST.ADD", "k", *batch)
                before = self.client.pipeline([("TDIGEST.INFO", "k"), *questions("k", batch)])
                if rng.randrange(3) == 0:
                    self.assertEqual(
                        self.call("RESTORE", "k", 0, self.call("DUMP", "k"), "REPLACE"), b"OK")
                    self.assertEqual(
                        self.client.pipeline([("TDIGEST.INFO", "k"), *questions("k", batch)]),
                        before)
            self.assertEqual(self.call("DUMP", "k"), self.call("DUMP", "whole"), seed)

    def test_dumps_keep_every_bit_of_unmerged_values(self) -> None:
        for seed in SEEDS:
            rng = random.Random(seed)
            for scale in 5e-324, 1e-318, 2 ** -45, 1, HUGE / 1001:
                offset = rng.choice([0, 1, -1]) if scale > 1e-99 else 0
                values = [offset + rng.uniform(-1000, 1000) * scale for _ in range(2099)]
                load(self.client, "k", 100, values)
                self.assertEqual(
                    self.call("RESTORE", "copy", 0, self.call("DUMP", "k"), "REPLACE"), b"OK")
                self.assertEqual(*(self.client.pipeline([("DUMP", key), *questions(key, values)])
                                   for key in ("copy", "k")))

    def test_merges_across_groups_reach_a_standby(self) -> None:
        nodes = self.enterContext(cluster.Quick(3, "--partitions", "16", groups=4))
        standby = self.enterContext(harness.Server("--partitions", "16"))
        applier = self.enterContext(
            begin(standby.port, "import", "--follow", "--standby", f"127.0.0.1:{nodes[0].port}"))
        self.addCleanup(applier.kill)
        clients = [self.enterContext(wire.Client(one.port)) for one in (nodes[1], standby)]
        rng, keys = random.Random(1), [f"k{n}" for n in range(8)]
        commands: list[Command] = [("TDIGEST.CREATE", key) for key in keys]
        for _ in range(3):
            for key in rng.choices(keys, k=12):
                commands += [(*rng.choice([(), IN_SCRIPT]), *words) for words in (
                    ("TDIGEST.MERGE", key, 3, *rng.sample(keys, 3)),
                    ("TDIGEST.ADD", key, *sample("normal", rng.randrange(1, 300), len(commands))))]
                commands += [("COPY", key, rng.choice(keys), "REPLACE")]
            self.assertEqual(clients[0].pipeline(commands), self.client.pipeline(commands))
            catch_up(nodes[0].port, standby.port)
            commands = [("DUMP", key) for key in keys]
            for client in clients:
                self.assertEqual(client.pipeline(commands), self.client.pipeline(commands))

    def test_huge_values_do_not_overflow(self) -> None:
        rng = random.Random(1)
        load(self.client, "k", 5, [rng.choice([-HUGE, HUGE, HUGE / 3]) for _ in range(3000)])
        for words in questions("k", [-HUGE, 0, 1e308, HUGE] * 750)[2:]:
            reply = self.call(*words)
            for number in reply if isinstance(reply, list) else [reply]:
                self.assertTrue(math.isfinite(float(number)), words[0])
        self.assertEqual(self.call("RESTORE", "copy", 0, self.call("DUMP", "k")), b"OK")

    def test_limits(self) -> None:
        load(self.client, "k", 1, [1, 2])
        self.assertLess(self.call("MEMORY", "USAGE", "k"), 1024)
        replies = self.client.pipeline([("TDIGEST.MERGE", "k", 1, "k")] * 53)
        full = wire.Error("-ERR T-Digest: overflow detected")
        self.assertEqual(replies, [b"OK"] * 52 + [full])
        self.assertEqual(self.call("TDIGEST.ADD", "k", 1), full)
        self.assertEqual(self.call("RESTORE", "copy", 0, self.call("DUMP", "k")), b"OK")
        self.assertEqual(self.call("TDIGEST.RANK", "copy", 3), [2 ** 53])
        load(self.client, "k", 100000, range(20000))
        self.assertIn("merge fewer", str(self.call("TDIGEST.MERGE", "sum", 53, *"k" * 53)))
        self.assertIn("too much work", str(self.call("TDIGEST.ADD", "k", *[1] * 300000)))
        self.assertIn("too much work", str(self.call("TDIGEST.QUANTILE", "k", *[1] * 131073)))

    def test_only_a_digest_that_cannot_fit_is_refused(self) -> None:
        with harness.Server("--maxmemory", "8mb") as server, wire.Client(server.port) as client:
            self.assertIn("OOM", str(client.call("TDIGEST.CREATE", "k", "COMPRESSION", 100000)))
            load(client, "k", 100, [1, 2])
            self.assertEqual(client.call("TDIGEST.MERGE", "k", 1, "k"), b"OK")

    def test_dumps_of_redis(self) -> None:
        def quantiles(dump: bytes) -> list[float]:
            self.assertEqual(self.call("RESTORE", "k", 0, dump, "REPLACE"), b"OK")
            return self.numbers("TDIGEST.QUANTILE", "k", 0, 0.25, 0.5, 1)
        self.assertEqual(quantiles(dump_of([(1, 1), (4, 6), (9, 1)])), [1, 2, 4, 9])
        self.assertEqual(quantiles(dump_of([(4, 8)])), [1, 2, 4, 9])
        self.assertEqual(quantiles(dump_of([], max=1.0, unmerged=1, unmerged_weight=1.0)), [1] * 4)
        self.assertEqual(quantiles(dump_of([(0, 0), (9, 1)], weight=2.0))[3], 9)
        quantiles(dump_of([(5, 1)] * 22))
        self.assertEqual(self.call("TDIGEST.ADD", "k", 1), b"OK")

    def test_damaged_dumps_are_refused(self) -> None:
        good = [(1, 1), (9, 1)]
        changes: list[dict[str, Any]] = [
            {"compression": 0.0, "capacity": 10}, {"compression": 2.5}, {"compression": 1e18},
            {"compression": math.nan}, {"capacity": 1}, {"merged": 3}, {"unmerged": 1},
            {"weight": 5.0}, {"min": -math.inf}, {"max": math.nan}, {"min": 2.0}]
        nodes: list[Any] = [good[::-1], [(math.nan, 1)], [(2, -1)], [(2, 1.5)], [(2, math.inf)],
                            [(2, 2.0 ** 60)], [(2, 1)] * 23, [(2, 1 + 2 ** -52)] * 11]
        for dump in [dump_of(good, **one) for one in changes] + [dump_of(one) for one in nodes]:
            self.assertRegex(str(self.call("RESTORE", "k", 0, dump)), "Bad data|exceeds", dump)

    def test_import_of_commands(self) -> None:
        commands = [("TDIGEST.CREATE", "a"), ("TDIGEST.ADD", "a", 5), ("TDIGEST.RESET", "a"),
                    ("TDIGEST.ADD", "a", 1, 2), ("TDIGEST.MERGE", "b", 2, "a", "a")]
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "appendonly.aof")
        path.write_bytes(b"".join(wire.encode(*words) for words in commands))
        status, *said = run(SERVER.port, "import", path)
        self.assertEqual((status, self.call("TDIGEST.RANK", "b", 3)), (0, [4]), said)


def draw(rng: random.Random) -> Command:
    """The digests stay so small that Redis keeps each value."""
    key, count = rng.choice(KEYS), rng.randint(1, 3)
    values = [rng.choice([rng.randrange(1, 9), rng.uniform(-9, 9)]) for _ in range(count + 1)]
    options = rng.choice([["override"], ["COMPRESSION", 9000], ["OVERRIDE", "compression", 8000]])
    words: Command = rng.choice([
        ("TDIGEST.CREATE", key, "COMPRESSION", 10000), ("TDIGEST.RESET", key),
        *[("TDIGEST.ADD", key, *values)] * 3, ("TDIGEST.MIN", key), ("TDIGEST.MAX", key),
        ("TDIGEST.MERGE", key, count, *rng.choices(KEYS, k=count), *options * rng.randrange(2)),
        *((f"TDIGEST.{name}", key, *values) for name in ("CDF", "RANK", "REVRANK")),
        *((f"TDIGEST.{name}", key, *rng.sample(range(12), 4)) for name in ("BYRANK", "BYREVRANK")),
        ("TDIGEST.QUANTILE", key, 0, rng.random(), 0.5, 1),
        ("TDIGEST.TRIMMED_MEAN", key, rng.random() / 2, rng.random())])
    if rng.randrange(30) == 0:
        return rng.choice([("DEL", key), ("DEL", key), ("SETNX", key, 1), ("TYPE", key)])
    odd = spoiled(rng, words) if rng.randrange(5) == 0 else words
    is_lossy = (odd[0] == "TDIGEST.ADD" and (len(odd) == 3 or "-0" in odd)
                or odd[0] in ("TDIGEST.CREATE", "TDIGEST.MERGE") and odd[-1] == "1")
    return words if is_lossy else odd


def by_value(words: Command, reply: Any) -> Any:
    """Redis does not always write a double with the fewest digits."""
    line, contents = reply
    if line[:1] == b"," or line[:1] == b"$":
        return line[:1], repr(float(contents or line[1:]))
    return line, [by_value(words, one) for one in contents]


class BesideTheModule(sketch_twins.Twins):
    def setUp(self) -> None:
        super().setUp()
        self.theirs = self.enterContext(wire.Client(self.real.port))

    def test_random_commands(self) -> None:
        self.agree_at_random(draw, KEYS, fold=by_value)

    def test_information(self) -> None:
        self.agree([("TDIGEST.CREATE", "k"), ("TDIGEST.INFO", "k"), ("TDIGEST.ADD", "k", 1, 2, 3),
                    ("TDIGEST.INFO", "k"), ("HELLO", 3), ("TDIGEST.INFO", "k")],
                   fold=lambda words, reply: words[0] == "HELLO" or reply)

    def test_its_digests_keep_their_answers(self) -> None:
        for shape in SHAPES:
            for compression, count in (1, 500), (10, 40), (100, 5000), (1000, 20000):
                values = sample(shape, count)
                load(self.theirs, "k", compression, values)
                self.call("RESTORE", "k", 0, self.theirs.call("DUMP", "k"), "REPLACE")
                self.agree([("TDIGEST.INFO", "k"), *questions("k", values)], fold=by_value)

    def test_it_goes_on_with_our_digests(self) -> None:
        for compression in 1, 100:
            values = sample("normal", 8050)
            load(self.client, "k", compression, values[:7050])
            self.theirs.call("RESTORE", "k", 0, self.call("DUMP", "k"), "REPLACE")
            self.assertEqual(self.theirs.call("TDIGEST.ADD", "k", *values[7050:]), b"OK")
            self.assertEqual(self.theirs.call("TDIGEST.RANK", "k", 99), [8050])
        self.assertLess(max(errors(self.theirs, "k", values)), 0.02)

    def test_unmerged_values_do_not_bend_its_estimates(self) -> None:
        for shape in "uniform", "normal", "rising":
            for compression, count in (100, 2050), (100, 20005), (100, 20090), (1000, 50210):
                values = sample(shape, count)
                load(self.client, "k", compression, values)
                self.theirs.call("RESTORE", "k", 0, self.call("DUMP", "k"), "REPLACE")
                with self.subTest(shape, compression=compression, count=count):
                    self.assertLess(max(errors(self.theirs, "k", values)),
                                    1.5 * max(errors(self.client, "k", values)) + 5 / count)

    def test_an_import_into_it_compares_equal(self) -> None:
        self.call("TDIGEST.CREATE", "empty")
        for count in 1, 3, 1000, 20090:
            load(self.client, f"k{count}", 100, sample("normal", count))
        status, *said = run(self.real.port, "import", f"127.0.0.1:{SERVER.port}")
        self.assertEqual(status, 0, said)
        self.assertIn("5 keys are equal", "".join(said))

    def test_import_follows_it(self) -> None:
        load(self.theirs, "a", 100, [1])
        load(self.theirs, "b", 500, [2, 3])
        self.theirs.call("EXPIRE", "b", 10000)
        follower = self.enterContext(
            begin(SERVER.port, "import", "--follow", f"127.0.0.1:{self.real.port}"))
        self.addCleanup(follower.kill)
        self.assertIn("follows", follower.stdout.readline() + follower.stdout.readline())
        self.theirs.pipeline([
            ("TDIGEST.RESET", "a"), ("TDIGEST.ADD", "a", 0.1, 7), ("TDIGEST.ADD", "a", 9, "x"),
            ("TDIGEST.CREATE", "c"), (*IN_SCRIPT, "TDIGEST.ADD", "c", 4, 5),
            ("TDIGEST.MERGE", "b", 2, "a", "c"), ("SET", "mark", 1)])
        harness.await_true("the mark", lambda: self.call("GET", "mark") is not None)
        self.agree([words for key in "abc"
                    for words in (("TDIGEST.BYRANK", key, *range(8)), ("TTL", key))],
                   lambda words, reply: reply if words[0] == "TTL" else by_value(words, reply))
        follower.send_signal(signal.SIGINT)
        self.assertEqual(follower.communicate(timeout=harness.WAIT_S)[1], "")

    def test_estimates_are_no_worse(self) -> None:
        for shape in SHAPES:
            for compression in 20, 100, 1000:
                values = sample(shape, 30077)
                found = []
                for client in self.client, self.theirs:
                    load(client, "k", compression, values)
                    found.append(statistics.fmean(errors(client, "k", values)))
                with self.subTest(shape, compression=compression):
                    self.assertLessEqual(found[0], found[1] + 1 / len(values))

    def test_replicas(self) -> None:
        before: list[Any] = [("TDIGEST.CREATE", "a"), ("TDIGEST.ADD", "a", 0.1, 1e-300)]
        after: list[Any] = [("TDIGEST.CREATE", "b", "COMPRESSION", 500), ("TDIGEST.ADD", "b", 7),
                            ("TDIGEST.RESET", "b"), (*IN_SCRIPT, "TDIGEST.ADD", "b", 1 / 3, 2),
                            ("TDIGEST.MERGE", "a", 1, "b"), ("COPY", "a", "c"),
                            ("TDIGEST.ADD", "c", -1e22)]
        self.replica_follows(before, after, [("TDIGEST.BYRANK", key, *range(6)) for key in "abc"])


if __name__ == "__main__":
    harness.main()
