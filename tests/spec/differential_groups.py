#!/usr/bin/python3
"""differential_groups.py [SEED [COMMANDS]] - differential.py's random commands on five nodes, where
keys lie in many groups: alone, as a part of a transaction across groups, several in one
transaction, and several in one script that declares no keys.  Some values are large, so that calls
go to where they lie.  redis-server gives the right answers."""

import os
import random
import shutil
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "lib"), os.path.join(HERE, "..", "e2e"), HERE]

import cluster                                                     # noqa: E402
import differential                                                # noqa: E402
import harness                                                     # noqa: E402
import random_items                                                # noqa: E402
import random_newer                                                # noqa: E402
import random_streams                                              # noqa: E402
import random_zsets                                                # noqa: E402
import run_spec                                                    # noqa: E402
import summary                                                     # noqa: E402
import wire                                                        # noqa: E402

COMMANDS = 1500
GROW_EVERY = 25
# Pair.compare has to see the reply to each of these before the next command.
ONE_BY_ONE = {b"SPOP", b"INCRBYFLOAT", b"HINCRBYFLOAT", b"XSETID", b"HRANDFIELD", b"SRANDMEMBER",
              b"SCAN", b"HSCAN", b"SSCAN", b"DUMP", b"DBSIZE", b"SETBIT", b"BITFIELD", b"OBJECT"}
# Each call is its number of words, and the words.
SCRIPT = b"""local replies, at = {}, 1
while at <= #ARGV do
  local last = at + ARGV[at]
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies"""


def drop_tags():
    for keys in (random_streams.STREAMS, random_zsets.ZSETS, random_zsets.ZSET_KEYS):
        keys[:] = [key[1:] if key in (b"{x}a", b"{x}b", b"{z}a", b"{z}b") else key for key in keys]


def counted(calls):
    return [word for argv in calls for word in (b"%d" % len(argv), *argv)]


class Spanning:
    """A connection on which every second command has company from two other groups."""

    def __init__(self, connection, rng):
        self.connection, self.rng = connection, rng
        self.is_plain = False

    def call(self, argv):
        name = argv[0].upper()
        self.is_plain = name in (b"MULTI", b"WATCH") or (self.is_plain and name != b"EXEC")
        if self.is_plain or name in (b"EXEC", b"SELECT") or self.rng.random() < 0.5:
            return self.connection.call(argv)
        company = self.rng.choice([[b"EXISTS", b"x", b"y"], [b"DEL", b"x", b"y"]])
        reply = self.connection.call([b"EXEC", *counted([company, argv])])
        return reply[1] if isinstance(reply, list) else self.connection.call(argv)


def grow(pair, rng):
    """One of the keys that commands meet becomes too large to travel."""
    words = [b"%d-%s" % (number, b"x" * 40) for number in range(rng.choice([200, 600]))]
    pairs = [word for number, one in enumerate(words) for word in (b"%d" % number, one)]
    stream = rng.choice(random_streams.STREAMS)
    for argv in rng.choice([
            [[b"RPUSH", rng.choice(random_items.LISTS), *words]],
            [[b"SADD", rng.choice(random_items.SETS), *words]],
            [[b"HSET", rng.choice(random_items.HASHES), *pairs]],
            [[b"ZADD", rng.choice(random_zsets.ZSETS), *pairs]],
            [[b"SET", rng.choice(differential.KEYS), b"y" * 60000]],
            [[b"DEL", stream], [b"XADD", stream, b"1-1", b"f", b"z" * 60000]]]):
        pair.compare(argv)


def moves(rng):
    """What is taken apart when a value is large: the generator seldom meets one with these."""
    lists, sets = rng.sample(random_items.LISTS, 2), rng.sample(random_items.SETS, 2)
    zsets, streams = rng.sample(random_zsets.ZSETS, 2), rng.sample(random_streams.STREAMS, 2)
    anything = rng.sample(differential.KEYS + random_items.ITEM_KEYS, 3)
    ends = [rng.choice([b"LEFT", b"RIGHT"]) for _ in range(2)]
    member = b"%d-%s" % (rng.randrange(200), b"x" * 40)
    return rng.choice([
        [b"LMOVE", *lists, *ends], [b"RPOPLPUSH", lists[0], anything[0]],
        [b"RPOPLPUSH", anything[0], lists[0]], [b"SMOVE", *sets, member],
        [b"SMOVE", sets[0], anything[0], member], [b"LMPOP", b"2", *lists, ends[0], b"COUNT", b"2"],
        [b"ZMPOP", b"3", anything[0], *zsets, b"MIN"], [b"MGET", *anything],
        [b"EXISTS", *anything, anything[0]], [b"MSET", anything[0], b"1", anything[1], b"2"],
        [b"XREAD", b"COUNT", b"1", b"STREAMS", *streams, b"0", b"0"],
        [b"SORT", lists[0], b"BY", b"nosort", b"LIMIT", b"0", b"9", b"GET", b"k*"]])


def compare_several(pair, calls, is_script):
    if is_script:
        ours, theirs = pair.ask([b"EVAL", SCRIPT, b"0", *counted(calls)])
    else:
        pair.ask([b"MULTI"])
        queued = [pair.ask(argv) for argv in calls]
        is_whole = all(one == other for one, other in queued)  # an odd MSET is refused sooner
        ours, theirs = pair.ask([b"EXEC" if is_whole else b"DISCARD"])
    if not isinstance(ours, list) or not isinstance(theirs, list):
        if ours != theirs:
            pair.fail([b"EXEC"], ours, theirs)
        return
    for argv, one, other in zip(calls, ours, theirs, strict=True):
        both_fail = is_script and isinstance(one, wire.Error) and isinstance(other, wire.Error)
        if not both_fail and not differential.is_same(
                argv, *random_newer.comparable(pair.witness, argv, one, other)):
            pair.fail(argv, one, other)


def run(pair, seed, commands):
    generator = differential.Generator(seed, pair.witness)
    rng = generator.rng

    def next_call(left_out=()):
        while True:
            argv = moves(rng) if rng.random() < 0.15 else generator.next()
            if not random_newer.is_left_out(pair.witness, argv) and argv[0].upper() not in left_out:
                return argv

    for number in range(1, commands + 1):
        way = rng.random()
        if way < 0.03:
            pair.compare(differential.between_databases(generator))
        elif way < 0.35:
            compare_several(pair, [next_call(ONE_BY_ONE) for _ in range(rng.randrange(2, 12))],
                            is_script=way < 0.2)
        else:
            argv = next_call()
            pair.compare_watched(argv, rng) if way < 0.45 else pair.compare(argv)
            if argv[0].upper() in (b"SETBIT", b"BITFIELD"):
                pair.ask([b"APPEND", *argv[1:2], b""])
        if number % GROW_EVERY == 0:
            grow(pair, rng)
        if number % differential.ROUND_COMMANDS == 0:
            pair.compare_all()


def main():
    if not shutil.which("redis-server"):
        return summary.end(0, 0, {"random commands across groups": "redis-server is not installed"})
    seed = int(sys.argv[1]) if len(sys.argv) > 1 else 1
    commands = int(sys.argv[2]) if len(sys.argv) > 2 else COMMANDS
    drop_tags()
    with harness.Server("--appendonly", "no", kind="redis") as server, \
            cluster.Cluster(5, "--partitions", "16") as nodes:
        redis = run_spec.witness(server)
        ours = Spanning(wire.Tcp(nodes[1].port, "minidb").connect("resp2"), random.Random(seed))
        try:
            run(differential.Pair(ours, redis.connect("resp2"), redis), seed, commands)
        except (differential.Difference, wire.ProtocolError, OSError) as error:
            print(f"seed {seed}: {error}\n", *(node.log()[-600:] for node in nodes.nodes
                                               if node.process.poll() is not None))
            return summary.end(0, 1)
        print(nodes[1].command("INFO", "transactions"))
    return summary.end(1, 0)


if __name__ == "__main__":
    sys.exit(main())
