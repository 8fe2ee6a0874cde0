#!/usr/bin/python3
"""A node that is a cache: maxmemory with a policy that lets keys go.

What stays is judged by the hits of a skewed load, beside redis-server with the same room and the
same policy.
"""
import bisect
import collections
import itertools
import random
import re
import signal
import unittest

import cluster
import harness
import wire

KEYS, READS, BATCH = 120_000, 300_000, 500
ROOM = 4 << 20      # beyond what a server takes without keys
VALUE = b"v" * 200
HAS_ALLOCATOR = "asan" not in harness.MINIDB and "tsan" not in harness.MINIDB


def skewed_reads(seed):
    """Numbers of keys, by Zipf's law with the exponent that caches are often measured with."""
    draw = random.Random(seed)
    sums = list(itertools.accumulate(1 / (rank + 1) ** 0.99 for rank in range(KEYS)))
    names = list(range(KEYS))
    draw.shuffle(names)
    return [names[bisect.bisect_left(sums, draw.random() * sums[-1])] for _ in range(READS)]


def limit_to(client, room):
    empty = int(re.search(rb"used_memory:(\d+)", client.call("INFO", "memory"))[1])
    assert client.call("CONFIG", "SET", "maxmemory", empty + room) == b"OK"


def hit_rate(client, reads, *options):
    """What is missing is fetched and stored, as users of a cache do."""
    hits = 0
    for start in range(0, len(reads), BATCH):
        names = reads[start:start + BATCH]
        found = client.pipeline([("GET", f"k{name}") for name in names])
        missing = [name for name, value in zip(names, found) if value is None]
        hits += (len(names) - len(missing)) * (start >= len(reads) // 2)
        answers = client.pipeline([("SET", f"k{name}", VALUE, *options) for name in missing])
        assert set(answers) <= {b"OK"}, set(answers)
    return hits / (len(reads) - len(reads) // 2)


@unittest.skipUnless(HAS_ALLOCATOR, "the sanitizers' allocators do not count")
class Cache(harness.TestCase):
    def rate(self, kind, policy, reads, *options):
        with harness.Server("--maxmemory-policy", policy, kind=kind) as server, \
                wire.Client(server.port) as client:
            limit_to(client, ROOM)
            rate = hit_rate(client, reads, *options)
            info = client.call("INFO").decode()
            self.assertIn(f"maxmemory_policy:{policy}\r\n", info)
            self.assertNotIn("evicted_keys:0\r\n", info)
            print(f"{kind}, {policy}: {rate:.3f}", flush=True)
            return rate

    def test_as_many_hits_as_redis(self):
        reads = skewed_reads(1)
        for policy in ("allkeys-lru", "allkeys-lfu"):
            with self.subTest(policy):
                self.assertGreater(self.rate("minidb", policy, reads),
                                   self.rate("redis", policy, reads) - 0.01)

    def test_what_does_not_expire_stays(self):
        for policy in ("volatile-lru", "volatile-ttl", "volatile-random"):
            with self.subTest(policy), harness.Server(
                    "--maxmemory", "8mb", "--maxmemory-policy", policy
                    ) as server, wire.Client(server.port) as client:
                client.pipeline([("SET", f"stays{i}", VALUE) for i in range(1000)])
                for start in range(0, 60_000, 1000):
                    answers = client.pipeline([("SET", f"goes{i}", VALUE, "EX", 10_000)
                                               for i in range(start, start + 1000)])
                    self.assertEqual(set(answers), {b"OK"})
                harness.await_true("keys go", lambda c=client: c.call("DBSIZE") < 40_000)
                self.assertEqual(client.call("EXISTS", *[f"stays{i}" for i in range(1000)]), 1000)
                for i in range(100):
                    client.call("SET", f"more{i}", b"v" * 100_000)
                more = (f"last{i}" for i in itertools.count())
                harness.await_true("nothing is left that may go", lambda c=client, keys=more: str(
                    c.call("SET", next(keys), VALUE * 50)).startswith("-OOM"))

    def overfill(self, nodes, name):
        """Twice what the limit takes, in steps that a cache may be above it."""
        with wire.Client(nodes[0].port) as client:
            for step in range(8):
                for start in range(0, 2000, 200):
                    answers = client.pipeline([("SET", f"{name}{step}:{i}", VALUE * 10)
                                               for i in range(start, start + 200)])
                    self.assertEqual([answer for answer in answers if answer != b"OK"][:1], [])
                harness.await_true("keys go", lambda: client.call("DBSIZE") < 8500)
            return client.call("KEYS", "*")

    def test_all_leaders_make_room_for_the_smallest_member(self):
        with cluster.Calm(3, "--maxmemory-policy", "allkeys-lru", "--partitions", "32") as nodes:
            small = nodes[2]
            with wire.Client(small.port) as client:
                limit_to(client, 16 << 20)
            kept = self.overfill(nodes, "first")
            with cluster.Connection(nodes[0]) as client:
                routes = [client.command("ROUTE", key.decode()) for key in kept[::10]]
            leaders = collections.Counter(route[route.index("leader") + 1] for route in routes)
            for name in ("n1", "n2", "n3"):
                self.assertGreater(leaders[name], len(routes) / 10, leaders)
            self.assertEqual(small.command("FAILOVER"), "OK")     # it can let nothing go itself
            self.assertTrue(self.overfill(nodes, "second"))
            harness.await_true("all nodes hold the same", lambda: len(
                {node.command("DEBUG", "DIGEST") for node in nodes.nodes}) == 1)

    def test_it_is_not_emptied_for_a_member_that_stands_still(self):
        with cluster.Calm(3, "--partitions", "32") as nodes, wire.Client(nodes[0].port) as client:
            for start in range(0, 20_000, 1000):
                client.pipeline([("SET", f"k{i}", VALUE) for i in range(start, start + 1000)])
            self.assertEqual(nodes[2].command("CONFIG", "SET", "maxmemory", 1), "OK")
            harness.await_true("n3 is full",
                               lambda: b"full_nodes:n3" in client.call("INFO", "memory"))
            nodes[2].signal(signal.SIGSTOP)
            self.assertEqual(client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), b"OK")
            harness.await_true("n3 is given up",
                               lambda: b"full_nodes:n3" not in client.call("INFO", "memory"))
            evicted = int(re.search(rb"evicted_keys:(\d+)", client.call("INFO", "stats"))[1])
            self.assertLess(evicted, 1000)


if __name__ == "__main__":
    harness.main()
