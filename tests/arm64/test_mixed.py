#!/usr/bin/python3
"""A cluster of both architectures: its arm64 nodes run under qemu-user, with pages of 64 KiB."""

import os
import random
import re
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e"))

import cluster                                                     # noqa: E402
import harness                                                     # noqa: E402
import wire                                                        # noqa: E402
from cluster import await_true                                     # noqa: E402

EMULATED = os.path.join(harness.ROOT, "build/release-aarch64/emulated/minidb")
# What a processor's or a C library's ways could change: floats, and bytes above 127.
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


class Node(cluster.Node):
    is_arm64 = False

    def command_line(self):
        return [EMULATED if self.is_arm64 else harness.MINIDB, *super().command_line()[1:]]

    def info(self, name):
        return re.search(rf"(?m)^{name}:(.*)\r", self.command("INFO", "everything"))[1]


class Mixed(cluster.Quick):
    def __init__(self):
        super().__init__(3, "--partitions", "16", "--election-timeout-ms", "1000",
                         "--cluster-secret", "of both")

    def make_node(self, number):
        node = Node(self, number)
        node.is_arm64 = number > 1
        return node


class Architectures(harness.TestCase):
    def test_histories_are_linearizable_while_each_kind_is_killed(self):
        with Mixed() as nodes:
            self.assertEqual([node.info("os").split()[-1] for node in nodes.nodes],
                             [os.uname().machine, "aarch64", "aarch64"])
            self.assertRegex(nodes[1].log(), "event=strong_reads how=readindex")
            load = cluster.Load(nodes, clients=4, counters=2)
            load.start()
            try:
                for node in nodes.nodes[:2]:
                    node.kill()
                    await_true("a write without it",
                               lambda: nodes[2].command("MSET", "a", 1, "b", 2, "c", 3) == "OK")
                    node.start()
                    nodes.wait_settled()
            finally:
                load.stopped.set()
                load.join()
            load.check(self)

    def test_each_holds_the_same_and_opens_the_files_of_the_other(self):
        with Mixed() as nodes:
            for number, words in enumerate(WRITES):
                reply = cluster.ask_until_node(nodes[number % 3], *words)
                self.assertNotIsInstance(reply, cluster.Error)
                if number == len(WRITES) // 2:
                    self.assertEqual([node.command("SAVE") for node in nodes.nodes], ["OK"] * 3)
            before = self.compared(nodes)
            for node in nodes.nodes:
                self.assertEqual(node.stop(), 0)
                node.is_arm64 = not node.is_arm64
            for node in nodes.nodes:
                node.start()
                self.assertIn("damaged_partitions=0", node.log().split("event=recovered")[-1])
            nodes.wait_settled()
            self.assertEqual(self.compared(nodes), before)

    def test_sketches_and_series_have_the_same_bits(self):
        rng = random.Random(1)
        writes = [line.split() for line in (
            "CF.RESERVE cf 64", "CMS.INITBYPROB cms 0.07 0.003", "TOPK.RESERVE top 9 6 3 0.97",
            "TDIGEST.CREATE td COMPRESSION 13", "TS.CREATE ts DUPLICATE_POLICY SUM")]
        for number in range(3000):
            item, value = f"é{rng.randrange(200)}", rng.lognormvariate(0, 9) * rng.choice((1, -1))
            writes += [("CF.ADDNX", "cf", item), ("CMS.INCRBY", "cms", item, number),
                       ("TOPK.INCRBY", "top", item, rng.choice((1, 70))),
                       ("TDIGEST.ADD", "td", value),
                       ("TS.ADD", "ts", rng.randrange(2000), rng.choice((value, round(value, 2))))]
        reads = [*(("DUMP", key) for key in ("cf", "cms", "top", "td", "ts")),
                 ("TDIGEST.QUANTILE", "td", *(n / 97 for n in range(98))),
                 ("TDIGEST.TRIMMED_MEAN", "td", 0.1, 0.7),
                 ("TS.RANGE", "ts", "-", "+", "AGGREGATION", "avg,std.s,var.p,twa", 37)]
        with Mixed() as nodes:
            cluster.ask_until_node(nodes[0], "SET", "ready", 1)
            clients = [self.enterContext(wire.Client(node.port)) for node in nodes.nodes]
            for at in range(0, len(writes), 500):
                replies = clients[0].pipeline(writes[at:at + 500])
                self.assertEqual([one for one in replies if isinstance(one, wire.Error)], [])
            # After a STRONG read of a key, the connection sees no older state of it at ANY.
            answers = [client.pipeline([*reads, ("CONSISTENCY", "ANY"), *reads])[-len(reads):]
                       for client in clients]
        self.assertEqual([type(one) for one in answers[0]], [bytes] * 5 + [list, bytes, list])
        for number, words in enumerate(reads):
            self.assertEqual(len({repr(one[number]) for one in answers}), 1, words[:2])

    def compared(self, nodes):
        """At ALL each replica runs the read, and different answers are an error."""
        with cluster.Connection(nodes[0]) as client:
            self.assertEqual(client.command("CONFIG", "SET", "consistency", "ALL"), "OK")
        replies = [cluster.ask_until_node(nodes[0], *words) for words in READS]
        self.assertEqual([one for one in replies if isinstance(one, cluster.Error)], [])
        self.assertNotIn("replicas_contradict", nodes[0].log())
        return replies


if __name__ == "__main__":
    harness.main()
