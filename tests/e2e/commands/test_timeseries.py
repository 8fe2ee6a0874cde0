#!/usr/bin/python3
"""Time series on one key: beside series_model.py, beside Redis's module if REDISTIMESERIES names
it, and at their limits.  test_types.py has what they share with other types."""

import math
import os
import pathlib
import random
import signal
import struct
import tempfile
import unittest
from typing import Any

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from series_model import AGGREGATORS, Series, buckets, differs_from_8_8, draw_write
from test_backup_restore import begin, run
from test_change_feed import Feed, commands_of, info

OPTIONS = ("--partitions", "16", "--appendfsync", "no")
SERVER = harness.Server(*OPTIONS)
MODULE = os.environ.get("REDISTIMESERIES", "")
SEEDS = range(int(os.environ.get("SEEDS", 4)))
SCRIPT = """local at, replies = 1, {}
            while ARGV[at] do
                replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
                at = at + ARGV[at] + 1
            end
            return replies"""
FILL = """for at = ARGV[1], ARGV[2] do redis.call('TS.ADD', KEYS[1], at, at % 1000) end"""


def setUpModule() -> None:
    unittest.enterModuleContext(SERVER)


def script(*commands: tuple[Any, ...]) -> tuple[Any, ...]:
    return ("EVAL", SCRIPT, 0, *(word for words in commands for word in (len(words), *words)))


def plain(reply: Any) -> Any:
    if isinstance(reply, list):
        return [plain(part) for part in reply]
    return None if isinstance(reply, wire.Error) else reply


def figures(reply: list[Any]) -> dict[bytes, Any]:
    """TS.INFO without what depends on the layout."""
    return {name: value for name, value in zip(reply[::2], reply[1::2])
            if name not in (b"memoryUsage", b"chunkCount")}


def old_dump(version: int) -> bytes:
    """A series with three rules and two samples, in one of the module's encodings."""
    def fields(*values: Any) -> bytes:
        return b"".join(b"\4" + struct.pack("<d", one) if isinstance(one, float) else
                        bytes([2, one]) if isinstance(one, int) else bytes([5, len(one)]) + one
                        for one in values)
    ignore, has_samples, flag = [0, 0.0] * (version > 7), [1] * (version > 8), [0] * (version < 7)
    return wire.dump_payload(b"\7\x81" + (0x4D20C1F9360F1000 + version).to_bytes(8) + fields(
        b"k", 50, 48, 1, 7, 2.5, 2, 2, 0, *ignore, 1, b"room", b"hall", 3,
        b"sum", 10, 0, 3, 0, *has_samples, 4.0, *flag,
        b"count", 10, 0, 5, 0, *has_samples, 2.0, *flag,
        b"first", 10, 0, 6, 0, *has_samples, 1.5, 0,
        1, 5, 2, 32, struct.pack("<QdQd", 5, 1.5, 7, 2.5)) + b"\0")


class Case(harness.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(wire.Client(SERVER.port))
        self.call = self.client.call
        self.call("FLUSHALL")

    def is_close(self, rows: Any, wanted: list[Any], why: Any) -> None:
        self.assertIsInstance(rows, list, why)
        self.assertEqual([row[0] for row in rows], [row[0] for row in wanted], why)
        for row, other in zip(rows, wanted):
            for got, value in zip(map(float, row[1:]), map(float, other[1:]), strict=True):
                self.assertTrue(math.isclose(got, value, rel_tol=1e-9, abs_tol=1e-5)
                                or math.isnan(got) and math.isnan(value), (why, row, other))

    def holds(self, client: wire.Client, key: str, model: Series) -> None:
        self.assertEqual([(at, repr(float(value) + 0)) for at, value in
                          client.call("TS.RANGE", key, "-", "+")],
                         [(at, repr(value + 0.0)) for at, value in sorted(model.samples.items())])
        self.assertEqual(client.call("TS.INFO", key)[1], len(model.samples))


class BesideTheModel(Case):
    def query(self, rng: random.Random, model: Series) -> None:
        first, last = sorted(rng.randint(0, model.newest + 50) for _ in range(2))
        is_reverse, words = rng.random() < 0.5, []
        rows: list[Any] = sorted(model.samples.items())
        if rng.random() < 0.2:
            words += ["FILTER_BY_VALUE", 0.2, 40]
            rows = [row for row in rows if 0.2 <= row[1] <= 40]
        if rng.random() < 0.2:
            times = [first, *rng.choices([*model.samples, last], k=50)]
            words += ["FILTER_BY_TS", *times]
            rows = [row for row in rows if row[0] in times]
        if rng.random() < 0.8:
            names, is_empty = rng.sample(AGGREGATORS, rng.choice((1, 3))), rng.random() < 0.5
            duration, align = rng.choice((30, 700, 5000)), rng.randrange(9000)
            words += ["ALIGN", align, "AGGREGATION", ",".join(names), duration]
            words += ["EMPTY"] * is_empty
            rows = buckets(rows, names, duration, align, is_empty, (first, last))
        else:
            rows = [row for row in rows if first <= row[0] <= last]
        rows = rows[::-1] if is_reverse else rows
        count = rng.choice((3, 10 ** 6))
        query = ("TS.REVRANGE" if is_reverse else "TS.RANGE", "k", first, last, *words,
                 "COUNT", count)
        self.is_close(self.call(*query), rows[:count], query)

    def test_random_commands(self) -> None:
        """A copy follows the feed, and has the same dump although its chunks are cut otherwise."""
        copy = self.enterContext(wire.Client(self.enterContext(harness.Server(*OPTIONS)).port))
        feed = Feed(self, SERVER.port)
        feed.line()
        for seed in SEEDS:
            rng, model = random.Random(seed), Series()
            self.client.pipeline([("DEL", "k"), ("TS.CREATE", "k", "LABELS", "retention", "0")])
            for step in range(150):
                writes, replies = [], []
                for _ in range(rng.choice((1, 4))):
                    writes.append(draw_write(rng, "k", model.newest, seed % 4, [0, 0, 700, 9000]))
                    replies.append(model.run(*writes[-1]))
                self.assertEqual(plain(self.call(*script(*writes)) if step % 2 else
                                       self.client.pipeline(writes)), replies, (seed, writes))
                if step % 3 == 0:
                    self.query(rng, model)
                if step % 25 == 24:
                    self.holds(self.client, "k", model)
                    self.call("SET", "mark", step)
                    replies = copy.pipeline(commands_of(feed.until("mark")))
                    self.assertNotIn("Error", repr(replies))
                    dump = self.call("DUMP", "k")
                    self.assertEqual(copy.call("DUMP", "k"), dump, (seed, step))
                    if step % 50 == 49:
                        self.assertEqual(self.call("RESTORE", "k", 0, dump, "REPLACE"), b"OK")

    def test_queries_of_sparse_series(self) -> None:
        """Filters and NaN put many chunks between a bucket and its neighbours."""
        for seed in SEEDS:
            rng, model = random.Random(seed), Series()
            model.samples = {
                at: rng.randrange(40) if rng.random() < 0.004 else (math.nan, 50)[seed % 2]
                for begin in rng.sample(range(0, 30000, 1000), 4)
                for at in range(begin, begin + 700)}
            model.newest = 31000
            self.client.pipeline([("DEL", "k"), ("TS.CREATE", "k"), ("TS.MADD", *(
                x for sample in sorted(model.samples.items()) for x in ("k", *sample)))])
            for _ in range(150):
                self.query(rng, model)

    def test_twa_takes_only_neighbours_that_pass_the_filter(self) -> None:
        """Those lie on the line y = x."""
        self.call("TS.CREATE", "k")
        self.call("TS.MADD", *(x for at in range(3001)
                               for x in ("k", at, -1 if at % 1000 else at)))
        query = "k 1300 2500 FILTER_BY_VALUE 0 3000 AGGREGATION twa 400 EMPTY".split()
        rows = [[1200, b"1450"], [1600, b"1800"], [2000, b"2200"], [2400, b"2450"]]
        self.assertEqual(self.call("TS.RANGE", *query), rows)
        self.assertEqual(self.call("TS.REVRANGE", *query), rows[::-1])
        query[1:3] = "1900", "2100"
        self.assertEqual(self.call("TS.RANGE", *query), [[1600, b"1950"], [2000, b"2050"]])

    def test_buckets_follow_the_cluster_version(self) -> None:
        """What a script has stored stays, also when the log is replayed after the upgrade."""
        server = self.enterContext(harness.Server(*OPTIONS, "--initial-cluster-version", "0.8"))
        store = ("redis.call('RPUSH', 'seen', #redis.call('TS.RANGE', 'k', 3, 5, 'AGGREGATION', "
                 "'last', 1, 'EMPTY'))")

        def answers(call: Any) -> Any:
            call("EVAL", store, 0)
            return (call(*"TS.REVRANGE k - + AGGREGATION last 4 EMPTY".split()),
                    call(*"TS.MRANGE 4 5 AGGREGATION last 4 EMPTY FILTER a=x".split())[0][2])
        with wire.Client(server.port) as client:
            client.call("TS.CREATE", "k", "LABELS", "a", "x")
            client.call(*"TS.MADD k 1 1 k 2 2 k 8 3 k 9 4".split())
            self.assertEqual(answers(client.call), ([[8, b"3"], [4, b"3"], [0, b"1"]], []))
            self.assertNotIsInstance(client.call("CLUSTER", "UPGRADE"), wire.Error)
            self.assertEqual(answers(client.call),
                             ([[8, b"4"], [4, b"2"], [0, b"2"]], [[4, b"2"]]))
        server.kill()
        server.start()
        with wire.Client(server.port) as client:
            self.assertEqual(client.call("LRANGE", "seen", 0, -1), [b"0", b"3"])

    def test_the_feed_carries_what_no_plain_add_can_write(self) -> None:
        copy = self.enterContext(wire.Client(self.enterContext(harness.Server(*OPTIONS)).port))
        feed = Feed(self, SERVER.port)
        feed.line()
        self.client.pipeline([
            ("TS.ADD", "k", 1, 0), ("TS.ADD", "k", 2, 5), ("TS.ADD", "k", 3, 0),
            script(("TS.DEL", "k", 2, 3), ("TS.ADD", "k", 2, "nan"), ("TS.ADD", "k", 3, "-0")),
            ("TS.DECRBY", "k", "inf", "TIMESTAMP", 4), ("TS.ALTER", "k", "LABELS", "a", "b"),
            ("COPY", "k", "other"), ("TS.ALTER", "k", "LABELS"), ("SET", "mark", 1)])
        copy.pipeline(commands_of(feed.until("mark")))
        for key in "k", "other":
            self.assertEqual(copy.call("TS.RANGE", key, "-", "+"),
                             [[1, b"0"], [2, b"NaN"], [3, b"-0"], [4, b"-Infinity"]])
            self.assertEqual(copy.call("DUMP", key), self.call("DUMP", key))

    def test_a_late_sample_in_a_full_chunk_that_has_mostly_expired(self) -> None:
        self.call("TS.CREATE", "k", "RETENTION", 200)
        self.client.pipeline([("TS.ADD", "k", at, 1) for at in (*range(0, 600, 2), 401)])
        self.assertEqual(self.call("TS.INFO", "k")[1], len(self.call("TS.RANGE", "k", "-", "+")))

    def test_older_encodings(self) -> None:
        dumps = set()
        for version in range(6, 10):
            self.assertEqual(self.call("RESTORE", "k", 0, old_dump(version), "REPLACE"), b"OK")
            self.assertEqual(self.call("TS.RANGE", "k", "-", "+"), [[5, b"1.5"], [7, b"2.5"]])
            dumps.add(self.call("DUMP", "k"))
        self.assertEqual(len(dumps), 1)

    def test_events(self) -> None:
        self.call("CONFIG", "SET", "notify-keyspace-events", "Kgd")
        self.addCleanup(self.call, "CONFIG", "SET", "notify-keyspace-events", "")
        listener = self.enterContext(wire.Client(SERVER.port))
        listener.call("SUBSCRIBE", "__keyspace@0__:k")
        self.client.pipeline([line.split() for line in (
            "TS.CREATE k", "TS.ADD k 1 1", "TS.ADD k 1 1", "TS.MADD k 2 1", "TS.INCRBY k 1",
            "TS.DECRBY k 1", "TS.ALTER k", "TS.DEL k - +", "DEL k")])
        self.assertEqual(b" ".join(listener.reply()[2] for _ in range(8)),
                         b"ts.create ts.add ts.add ts.incrby ts.decrby ts.alter ts.del del")


class Limits(Case):
    def test_a_long_reply_shows_one_instant(self) -> None:
        self.call("EVAL", FILL, 1, "k", 1, 150000)
        self.assertLess(self.call("MEMORY", "USAGE", "k"), 150000 // 3)
        reader = self.enterContext(wire.Client(SERVER.port))
        self.assertEqual(self.call("TS.RANGE", "k", "-", "+", "AGGREGATION", "count", 10 ** 9),
                         [[0, b"150000"]])
        reader.send(wire.encode("TS.REVRANGE", "k", "-", "+"))
        self.assertEqual(reader.file.readline(), b"*150000\r\n")
        self.assertEqual(self.call("TS.DEL", "k", 5, "+"), 149996)
        for at in range(150000, 0, -1):
            wanted = b"*2\r\n:%d\r\n+%d\r\n" % (at, at % 1000)
            self.assertEqual(reader.file.read(len(wanted)), wanted)

    def test_empty_buckets_are_bounded(self) -> None:
        self.client.pipeline([("TS.ADD", "k", 0, 1), ("TS.ADD", "k", 2 ** 63 - 1, 1)])
        query = ("TS.RANGE", "k", "-", "+", "AGGREGATION", "sum", 1, "EMPTY")
        self.assertIn("too many empty buckets", str(self.call(*query)))
        self.assertIn("ERR", str(self.call(*script(query))))
        self.assertEqual(self.call(*query, "COUNT", 2), [[0, b"1"], [1, b"0"]])

    def test_a_change_in_a_script_logs_little(self) -> None:
        rng = random.Random(1)
        self.client.pipeline([("TS.ADD", "k", 2 * at, rng.random()) for at in range(5000)])
        for times, bytes_max in (range(10000, 10320), 250), (range(1, 9000, 900), 2500):
            before = info(SERVER, "aof_current_size")
            for at in times:
                self.call(*script(("TS.ADD", "k", at, rng.random())))
            self.assertLess(info(SERVER, "aof_current_size") - before, bytes_max * len(times))

    def test_damaged_payloads(self) -> None:
        """What is accepted is a series that works, and can be dumped and restored."""
        self.call("TS.CREATE", "k", "RETENTION", 900, "LABELS", "a", "b")
        self.client.pipeline([("TS.ADD", "k", at * at, at / 4) for at in range(9)])
        good, taken = self.call("DUMP", "k")[:-10], 0
        for bad in (good[:at] + rest for at in range(1, len(good)) for rest in (
                b"", *(bytes([byte]) + good[at + 1:] for byte in (0, 255, good[at] ^ 1)))):
            _, reply, dump, rows = self.client.pipeline([
                ("DEL", "k"), ("RESTORE", "k", 0, wire.dump_payload(bad)), ("DUMP", "k"),
                ("TS.RANGE", "k", "-", "+")])
            self.assertEqual(reply == b"OK", isinstance(rows, list), bad)
            if dump is not None:
                self.assertEqual(self.call("RESTORE", "k", 0, dump, "REPLACE"), b"OK", bad)
                taken += 1
        self.assertGreater(taken, 20)

    def test_an_append_only_file_of_redis(self) -> None:
        """Redis logs TS.INCRBY without the time that it took."""
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "appendonly.aof")
        path.write_bytes(b"".join(wire.encode(*line.split()) for line in (
            "TS.ADD k 1000 1", "TS.MADD k 2000 2", "TS.DEL k 0 1000", "TS.INCRBY k 5")))
        status, _, errors = run(SERVER.port, "import", str(path))
        self.assertEqual(status, 0, errors)
        self.assertEqual([row[1] for row in self.call("TS.RANGE", "k", "-", "+")], [b"2", b"7"])


class Groups(harness.TestCase):
    def test_madd_goes_to_long_series(self) -> None:
        nodes = self.enterContext(cluster.Quick(3, *OPTIONS, groups=4))
        client, rng = self.enterContext(wire.Client(nodes[0].port)), random.Random(1)
        keys = [f"k{n}" for n in range(6)]

        def traffic() -> int:
            return sum(info(node, "cluster_net_output_bytes") for node in nodes.nodes)
        for key in keys:
            client.call("TS.CREATE", key)
            client.call("TS.MADD", *(x for at in range(12000) for x in (key, at, rng.random())))
        triples = [(key, at, at % 7) for at in range(11999, 12200) for key in (*keys, "missing")]
        before = traffic()
        self.assertEqual(plain(client.call("TS.MADD", *(x for words in triples for x in words))),
                         [at if at >= 12000 and key in keys else None for key, at, _ in triples])
        self.assertLess(traffic() - before, 200000)     # the series have 500 kB together
        self.assertEqual(client.pipeline([("TS.GET", key) for key in keys]), [[12199, b"5"]] * 6)
        for node in nodes.nodes:
            with wire.Client(node.port) as other:
                self.assertEqual(len(other.call("TS.RANGE", "k0", "-", "+")), 12200)


@unittest.skipUnless(os.path.exists(MODULE), "REDISTIMESERIES does not name the module")
class BesideTheModule(Case):
    def setUp(self) -> None:
        super().setUp()
        program = os.environ.get("REDIS_8_SERVER",
                                 os.path.join(harness.ROOT, "build/peers/redis/bin/redis-server"))
        self.redis = self.enterContext(harness.Server(
            "--loadmodule", MODULE, "--repl-diskless-sync-delay", "0", kind="redis",
            program=program))
        self.real = self.enterContext(wire.Client(self.redis.port))

    def both(self, *words: Any) -> Any:
        ours, theirs = self.call(*words), self.real.call(*words)
        if words[0] == "TS.INFO":
            ours, theirs = figures(ours), figures(theirs)
        self.assertEqual(ours, theirs, words)
        return ours

    def test_random_commands(self) -> None:
        """The two swap dumps now and then.  Retention is left out, since Redis's is inexact."""
        for seed in SEEDS:
            rng, key, newest = random.Random(seed), f"k{seed}", 0
            self.both("TS.CREATE", key, "ENCODING", rng.choice(("COMPRESSED", "UNCOMPRESSED")))
            for step in range(200):
                if step % 40 == 0:
                    ours, theirs = self.call("DUMP", key), self.real.call("DUMP", key)
                    self.assertEqual(self.real.call("RESTORE", key, 0, ours, "REPLACE"), b"OK")
                    self.assertEqual(self.call("RESTORE", key, 0, theirs, "REPLACE"), b"OK")
                    self.assertEqual(self.call("DUMP", key), ours)
                    self.both("TS.RANGE", key, "-", "+")
                self.both(*draw_write(rng, key, newest, seed % 4, [0]))
                newest = self.both("TS.INFO", key)[b"lastTimestamp"]
                first = rng.randint(0, newest)
                names = rng.sample([*AGGREGATORS, *["twa"] * 5], rng.choice((1, 2)))
                query = (rng.choice(("TS.RANGE", "TS.REVRANGE")), key, first,
                         first + rng.choice((50, 3000)), "AGGREGATION", ",".join(names),
                         rng.choice((4, 30, 700)), *rng.choice(((), ("EMPTY",))))
                # Redis loses a neighbour of twa beside NaN at a range's ends.
                if (seed % 4 != 0 or "twa" not in names) and not differs_from_8_8(query):
                    self.is_close(self.call(*query), self.real.call(*query), query)

    def test_older_encodings(self) -> None:
        for version in range(6, 10):
            self.both("RESTORE", "k", 0, old_dump(version), "REPLACE")
            self.both("TS.RANGE", "k", "-", "+")

    def writes(self, client: wire.Client, seed: int) -> None:
        """Changes four series, alone and in scripts."""
        rng = random.Random(seed)
        for step in range(400):
            key, newest = f"k{step % 4}", client.call("TS.GET", f"k{step % 4}") or [0]
            writes = [draw_write(rng, key, newest[0], step % 4, [0]) for _ in range(2)]
            client.pipeline([script(*writes)] if step % 3 else writes)

    def have_the_same_series(self) -> None:
        self.assertEqual(self.call("DBSIZE"), self.real.call("DBSIZE"))
        for key in self.call("KEYS", "k*"):
            self.both("TS.RANGE", key, "-", "+")
            self.both("TS.INFO", key)

    def test_a_replica_with_the_module(self) -> None:
        def arrive(mark: bytes) -> None:
            self.call("SET", "mark", mark)
            harness.await_true("the mark", lambda: self.real.call("GET", "mark") == mark)
            self.have_the_same_series()
        self.call("CONFIG", "SET", "psync-modules", "yes")
        self.addCleanup(self.call, "CONFIG", "SET", "psync-modules", "refuse")
        self.client.pipeline([("TS.CREATE", f"k{n}", "LABELS", "n", n) for n in range(4)])
        self.writes(self.client, 0)
        self.real.call("CONFIG", "SET", "propagation-error-behavior", "panic")
        self.real.call("REPLICAOF", "127.0.0.1", SERVER.port)
        arrive(b"copied")
        self.writes(self.client, 1)
        self.client.pipeline([
            *(("TS.ADD", "k-odd", at, value, "LABELS", "retention", 1)
              for at, value in enumerate("-0 nan 5e-324 1e-7 1e308 1e21".split())),
            ("TS.INCRBY", "k-odd", "inf"), ("TS.ADD", "k-now", "*", 1), ("COPY", "k0", "k-copy"),
            ("RENAME", "k1", "k-renamed"), ("TS.ALTER", "k2", "LABELS"), ("TS.DEL", "k3", 0, "+"),
            ("COPY", "k-odd", "k-odd-copy")])
        arrive(b"followed")

    def test_import_follows_the_module(self) -> None:
        self.real.pipeline([("TS.CREATE", f"k{n}", "LABELS", "n", n) for n in range(4)])
        for key, name in ("k0", "max"), ("k0", "sum"), ("k2", "twa"):
            self.real.pipeline([("TS.CREATE", f"k-{name}"),
                                ("TS.CREATERULE", key, f"k-{name}", "AGGREGATION", name, 100)])
        self.writes(self.real, 0)
        process = begin(SERVER.port, "import", "--follow", f"127.0.0.1:{self.redis.port}")
        self.addCleanup(process.kill)
        self.assertIn("all is here", process.stdout.readline() + process.stdout.readline())
        self.writes(self.real, 1)
        self.real.pipeline([("TS.INCRBY", "k-now", 1), ("RENAME", "k1", "k-renamed")])
        process.send_signal(signal.SIGINT)
        out, errors = process.communicate(timeout=harness.WAIT_S)
        self.assertEqual((process.returncode, errors), (0, ""), out)
        self.have_the_same_series()

    def test_numbers_and_errors(self) -> None:
        values = ("0 -0 1e15 1e16 1.5e16 1234567890123456e1 12345678901234567 1e17 0.1 0.015 15.5 "
                  "123456.1234567 5e-324 1e308 1e-999 NaN -nan inf +1 01 .5 5. 1e 0x1 1e999 -")
        for at, value in enumerate(values.split()):
            self.both("TS.ADD", "k", at, value)
        self.both("TS.RANGE", "k", "-", "+")
        rng = random.Random(1)
        for heads, words in (
                (("TS.CREATE n", "TS.ALTER k", "TS.ADD n 1 1", "TS.ADD k 1 1"),
                 "RETENTION CHUNK_SIZE ENCODING UNCOMPRESSED DUPLICATE_POLICY ON_DUPLICATE IGNORE "
                 "LABELS first 64 64 -1 a,b"),
                (("TS.RANGE k 0 2", "TS.REVRANGE k - 2 AGGREGATION sum 2", "TS.RANGE k 1 x",
                  "TS.RANGE k 0 2 AGGREGATION"),
                 "COUNT ALIGN BUCKETTIMESTAMP EMPTY FILTER_BY_TS FILTER_BY_VALUE "
                 "LATEST min, max start + 0 2")):
            for _ in range(1000):
                options = rng.choices(words.split(), k=rng.randrange(4))
                self.both(*rng.choice(heads).split(), *options)
                self.both("DEL", "n")

    def test_rules_go_both_ways_in_files(self) -> None:
        self.rules_go_both_ways(os.path.join(self.redis.directory, "dump.rdb"))

    def test_rules_come_from_a_running_server(self) -> None:
        """Redis's DUMP leaves them out."""
        self.rules_go_both_ways(f"127.0.0.1:{self.redis.port}")

    def rules_go_both_ways(self, source: str) -> None:
        """A Redis that loads our export goes on like the one that we have imported."""
        names = [*AGGREGATORS, "twa"]
        self.real.pipeline([("TS.CREATE", "k"), *(
            words for name in names for words in (
                ("TS.CREATE", name), ("TS.CREATERULE", "k", name, "AGGREGATION", name, 100, 7))),
            *(("TS.ADD", "k", at, at % 17) for at in range(0, 260, 9)), ("SAVE",)])
        folder = self.enterContext(tempfile.TemporaryDirectory())
        for words in (("import", source),
                      ("backup", "--for", "redis-8.8+modules",
                       os.path.join(folder, "dump.rdb"))):
            status, *said = run(SERVER.port, *words)
            self.assertEqual(status, 0, said)
        for key in "k", "twa":
            self.both("TS.INFO", key)
        other = self.enterContext(wire.Client(self.enterContext(harness.Server(
            "--loadmodule", MODULE, kind="redis", program=self.redis.program,
            directory=folder)).port))
        later = [*(("TS.GET", name, "LATEST") for name in names), ("TS.ADD", "k", 270, 40),
                 ("TS.ADD", "k", 450, 1), *(("TS.RANGE", name, "-", "+") for name in names)]
        self.assertEqual(other.pipeline(later), self.real.pipeline(later))


if __name__ == "__main__":
    harness.main()
