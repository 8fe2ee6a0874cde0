"""unlike_nodes.py - tests that two kinds of programs in one cluster compute the same bits.

The kinds differ in their processor (tests/arm64/test_mixed.py) or in their compiler
(replication/test_compilers.py).  A difference can arise in three places.  Each replica runs a
logged command, only the leader runs a script or a command whose effects are logged, and any node
may answer a read from its own copy.  So the replicas are compared with each other, and what one
kind of leader has made is compared with what the other makes of the same requests.
"""

import json
import random

import cluster
import harness
import wire

# What a processor, a compiler or a C library could change: floats, and bytes above 127.
WRITES = [("TS.INCRBY", "ts-nan", "inf", "TIMESTAMP", 1),
          ("TS.DECRBY", "ts-nan", "inf", "TIMESTAMP", 2), ("TS.CREATE", "ts"),
          ("TS.MADD", *(x for at in range(300) for x in ("ts", at * 7 % 300, at % 11 / 10))),
          ("INCRBYFLOAT", "f", "0.1"), ("INCRBYFLOAT", "f", "1e17"), ("ZADD", "z", "1e300", "é"),
          ("ZINCRBY", "z", "0.3", "ÿ"), ("ZADD", "z", "-inf", "a"), ("SADD", "s", "ß", "s", "-1"),
          ("PFADD", "h", *range(300)), ("GEOADD", "g", "13.361389", "38.115556", "Palermo"),
          ("GEOADD", "g", "15.087269", "37.502669", "Catania"), ("SPOP", "s"),
          ("BITFIELD", "b", "SET", "i8", 0, -100, "INCRBY", "i64", 3, -(1 << 62)),
          ("XADD", "x", "1-1", "ä", "ö"), ("SET", "long", "ü" * 100000),
          ("JSON.SET", "j", "$", '{"é":[0.30000000000000004,2,1e300]}'),
          ("JSON.NUMPOWBY", "j", "$.é[*]", 0.3),
          ("CF.INSERT", "cf", "CAPACITY", 16, "ITEMS", "é", *range(99)), ("CF.DEL", "cf", 7),
          ("TDIGEST.CREATE", "td", "COMPRESSION", 7), ("TDIGEST.ADD", "td", *range(0, 999, 7), 0.1),
          ("TDIGEST.MERGE", "td", 1, "td"), ("TDIGEST.ADD", "td", 1e-3),
          ("CMS.INITBYPROB", "cms", 0.01, 2 ** -29), ("CMS.INCRBY", "cms", "é", 3, "ü" * 9, 1),
          ("TOPK.RESERVE", "top", 5, 2, 2, 0.99), ("TOPK.INCRBY", "top", "é", 99, *range(200)),
          ("BF.INSERT", "bf", "CAPACITY", 3, "ERROR", 0.25, "ITEMS", "é", *range(99))]
READS = [("TS.GET", "ts-nan"),
         ("TS.RANGE", "ts", "-", "+", "AGGREGATION", "std.s,twa,avg", 70),
         ("GET", "f"), ("ZRANGE", "z", 0, -1, "WITHSCORES"), ("SMEMBERS", "s"), ("PFCOUNT", "h"),
         ("GEODIST", "g", "Palermo", "Catania"), ("GEOPOS", "g", "Palermo"), ("GET", "long"),
         ("BITFIELD_RO", "b", "GET", "i64", 3), ("XRANGE", "x", "-", "+"), ("BF.DEBUG", "bf"),
         ("CF.DEBUG", "cf"), ("CF.COUNT", "cf", "é"),
         ("CMS.QUERY", "cms", "é"), ("CMS.INFO", "cms"),
         ("TOPK.LIST", "top", "WITHCOUNT"),
         ("JSON.GET", "j"), ("TDIGEST.QUANTILE", "td", 0.1, 0.5), ("TDIGEST.CDF", "td", 300)]

AGGREGATORS = ("avg", "sum", "range", "std.p", "std.s", "var.p", "var.s", "twa")
BUCKETS = [f"ts:{name}" for name in AGGREGATORS]
# It has a seed of its own, since that of a request differs from one run to the next.  It has no
# % of a fraction, which Debian's Lua for arm64 computes with a fused multiply-subtract.
SCRIPT = """math.randomseed(tonumber(ARGV[1]))
local x = tonumber(ARGV[2]) * math.random() + math.random(1000)
local all = {x / 3, math.sqrt(math.abs(x)), math.log(math.abs(x) + 1), math.sin(x),
             math.fmod(x, 0.7), math.abs(x) ^ 0.3, cmsgpack.unpack(cmsgpack.pack(x)),
             (cjson.decode(ARGV[2]))}
local text = cjson.encode(all) .. string.format(' %.17g ', x) .. x .. struct.pack('<df', x, x)
if KEYS[1] then
    redis.call('RPUSH', KEYS[1], text, x)
    redis.call('ZINCRBY', KEYS[2], all[4], math.random(9))
end
return {text, x % 1000000, bit.tobit(x % 1000000)}"""
MARK = "mark"


def number(rng: random.Random) -> float:
    return rng.lognormvariate(0, 9) * rng.choice((1, -1))


def place(rng: random.Random) -> tuple[float, float]:
    return rng.uniform(-180, 180), rng.uniform(-85, 85)


def sketch_writes(rng: random.Random, turn: int) -> list[tuple]:
    item, value = f"é{rng.randrange(200)}", number(rng)
    return [("CF.ADDNX", "cf", item), ("CMS.INCRBY", "cms", item, turn), ("BF.ADD", "bf", turn),
            ("TOPK.INCRBY", "top", item, rng.choice((1, 70))), ("TDIGEST.ADD", "td", value),
            ("TS.ADD", "ts", max(0, turn + rng.randrange(-99, 9)),
             rng.choice((value, round(value, 2))))]


def float_writes(rng: random.Random, turn: int) -> list[tuple]:
    name = f"é{rng.randrange(30)}"
    return [("INCRBYFLOAT", "f", number(rng)), ("HINCRBYFLOAT", "h", name, number(rng)),
            ("ZINCRBY", "z", number(rng), name), ("GEOADD", "g", *place(rng), turn),
            ("ZUNIONSTORE", "union", 2, "z", "drawn", "WEIGHTS", number(rng), number(rng)),
            ("ZINTERSTORE", "inter", 2, "z", "union", "WEIGHTS", number(rng), number(rng)),
            ("GEOSEARCHSTORE", "near", "g", "FROMLONLAT", *place(rng), "BYRADIUS", 15000, "km",
             "STOREDIST"),
            ("JSON.SET", "j", "$.n", json.dumps([abs(number(rng)) for _ in range(3)])),
            ("JSON.NUMMULTBY", "j", "$.n[0]", number(rng)),
            ("JSON.NUMPOWBY", "j", "$.n[1]", rng.uniform(-2, 2)),
            ("JSON.NUMINCRBY", "j", "$.sum", number(rng)),
            ("JSON.SET", "j", "$.narrow", [rng.uniform(-9, 9)], "FPHA", "FP16"),
            ("PFADD", "hll", *(rng.getrandbits(40) for _ in range(20))),
            ("TS.INCRBY", "ts-sum", number(rng), "TIMESTAMP", turn),
            ("TDIGEST.MERGE", "merged", 1, "td"),
            ("EVAL", SCRIPT, 2, "texts", "drawn", turn, number(rng))]


def seeded_writes(rng: random.Random, turns: int) -> list[tuple]:
    writes = [tuple(line.split()) for line in (
        "CF.RESERVE cf 64", "CMS.INITBYPROB cms 0.07 0.003", "TOPK.RESERVE top 9 6 3 0.97",
        "BF.RESERVE bf 0.013 7", "TDIGEST.CREATE td COMPRESSION 13", 'JSON.SET j $ {"sum":0}',
        "TS.CREATE ts DUPLICATE_POLICY SUM")]
    for name, key in zip(AGGREGATORS, BUCKETS):
        writes += [("TS.CREATE", key), ("TS.CREATERULE", "ts", key, "AGGREGATION", name, 23)]
    for turn in range(turns):
        writes += sketch_writes(rng, turn)
        if turn % 10 == 0:
            writes += float_writes(rng, turn)
    return writes


def seeded_reads(rng: random.Random) -> list[tuple]:
    return [*(("DUMP", key) for key in ("cf", "cms", "top", "td", "merged", "bf", "ts", "ts-sum")),
            ("TDIGEST.QUANTILE", "td", *(n / 97 for n in range(98))),
            ("TDIGEST.CDF", "merged", *(number(rng) for _ in range(50))),
            ("TDIGEST.TRIMMED_MEAN", "td", 0.1, 0.7),
            ("TS.RANGE", "ts", "-", "+", "AGGREGATION", "avg,std.s,var.p,twa", 37),
            *(("TS.RANGE", key, "-", "+", "LATEST") for key in BUCKETS),
            *(("ZRANGE", key, 0, -1, "WITHSCORES")
              for key in ("z", "union", "inter", "near", "drawn")),
            ("ZUNION", 2, "z", "drawn", "WEIGHTS", 0.1, 1 / 3, "WITHSCORES"),
            ("GET", "f"), ("HGETALL", "h"), ("JSON.GET", "j"), ("PFCOUNT", "hll"),
            ("LRANGE", "texts", 0, -1), ("GEOHASH", "g", 0, 10, 20),
            ("GEOSEARCH", "g", "FROMLONLAT", *place(rng), "BYBOX", 20000, 15000, "km", "ASC",
             "WITHCOORD", "WITHDIST"),
            *(("EVAL_RO", SCRIPT, 0, seed, number(rng)) for seed in range(20)),
            ("DEBUG", "DIGEST")]


class Case(harness.TestCase):
    """Its clusters have one group.  Their first node is of another kind than the rest."""

    def holds_the_same_after_a_swap(self, nodes: cluster.Cluster) -> None:
        """Each node opens its files as the other kind."""
        for at, words in enumerate(WRITES):
            cluster.ask_until_node(nodes[at % 3], *words)
            if at == len(WRITES) // 2:
                self.assertEqual([node.command("SAVE") for node in nodes.nodes], ["OK"] * 3)
        before = self.compared(nodes)
        programs = {node.program for node in nodes.nodes}
        for node in nodes.nodes:
            self.assertEqual(node.stop(), 0)
            (node.program,) = programs - {node.program}
        for node in nodes.nodes:
            node.start()
            self.assertIn("damaged_partitions=0", node.log().split("event=recovered")[-1])
        nodes.wait_settled()
        self.assertEqual(self.compared(nodes), before)

    def compared(self, nodes: cluster.Cluster) -> list:
        """At ALL each replica runs the read, and different answers are an error."""
        self.assertEqual(nodes[0].command("CONFIG", "SET", "consistency", "ALL"), "OK")
        replies = [cluster.ask_until_node(nodes[0], *words) for words in READS]
        self.assertNotIn("replicas_contradict", nodes[0].log())
        return replies

    def computes_the_same_under_each_leader(self, nodes: cluster.Cluster, turns: int) -> None:
        rng = random.Random(1)
        writes, reads = seeded_writes(rng, turns), seeded_reads(rng)
        runs = []
        for leader in nodes.nodes[:2]:
            nodes.hand_to(leader)
            cluster.ask_until_node(leader, "FLUSHALL")
            with wire.Client(leader.port) as client:
                replies = self.answers(client, [*writes, ("SET", MARK, len(runs))])
            self.assertIs(nodes.leader_of(MARK), leader)
            own = [self.own_answers(node, reads, len(runs)) for node in nodes.nodes]
            for node, answers in zip(nodes.nodes[1:], own[1:]):
                self.are_equal(reads, own[0], answers,
                               f"n1 and n{node.number} under n{leader.number}")
            # The digest comes last, and includes the mark.
            runs.append(replies[:-1] + own[0][:-1])
        self.are_equal(writes + reads, runs[0], runs[1], "the leaders n1 and n2")

    def answers(self, client: wire.Client, requests: list[tuple]) -> list:
        replies = client.pipeline(requests)
        for words, reply in zip(requests, replies):
            self.assertNotIsInstance(reply, wire.Error, words)
        return replies

    def own_answers(self, node: cluster.Node, reads: list[tuple], mark: int) -> list:
        """The connection is new, because the leader would answer one that has seen more than this
        node holds."""
        with wire.Client(node.port) as client:
            self.assertEqual(client.call("CONSISTENCY", "ANY"), b"OK")
            harness.await_true(f"n{node.number} has applied all writes",
                               lambda: client.call("GET", MARK) == b"%d" % mark)
            return self.answers(client, reads)

    def are_equal(self, requests: list[tuple], one: list, other: list, who: str) -> None:
        differing = [(words, *pair) for words, *pair in zip(requests, one, other)
                     if pair[0] != pair[1]]
        if differing:
            names = ", ".join(sorted({words[0] for words, _, _ in differing}))
            words, this, that = differing[0]
            self.fail(f"{who} differ in {names}; first in {words!r:.200}:\n"
                      f"{this!r:.500}\n{that!r:.500}")
