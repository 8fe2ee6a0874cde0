"""random_newer.py - random commands that only newer servers have, for differential.py; and where
Redis 7.0, Redis 8 and Valkey 9 differ from each other, so that minidb cannot be like all of them.
"""

import re

from random_streams import CONSUMERS, GROUPS, LONG_MS, fields_of
from random_zsets import PLACES, is_alike
from wire import Error, Map

REFERENCES = [[], [b"KEEPREF"], [b"DELREF"], [b"ACKED"], [b"ACKED"]]


class Everything:
    """In the place of a witness, for tests that compare minidb with itself."""

    def is_at_least(self, *_tags):
        return True


class NewerCommands:
    """Makers of commands; the class that has them brings those of the other modules."""

    def newer_makers(self, witness):
        since = [(self.new_msetex, "redis>=8.4", "valkey>=9.1"),
                 (self.new_last_entry, "redis>=8"),
                 (self.new_increx, "redis>=8.8"),
                 (self.new_bitop, "redis>=8.2"),
                 (self.new_aggregate, "redis>=8.8"),
                 (self.new_xdelex, "redis>=8.2"),
                 (self.new_xtrim, "redis>=8.2"),
                 (self.new_xnack, "redis>=8.8"),
                 (self.new_claim, "redis>=8.8"),
                 (self.new_bitcount, "valkey>=8"),
                 (self.new_polygon, "valkey>=9")]
        return [maker for maker, *tags in since if witness.is_at_least(*tags)]

    def new_msetex(self):
        pairs = self.some(lambda: [self.key(), self.value()], 3)
        return [b"MSETEX", b"%d" % (len(pairs) // 2)] + pairs + \
            self.rng.choice([[], [b"NX"], [b"XX"]]) + \
            self.rng.choice([[], [b"KEEPTTL"], self.expiry()])

    def new_increx(self):
        rng = self.rng
        is_float = rng.random() < 0.3

        def number():
            if is_float:
                return repr(rng.randrange(-400, 400) / 4).encode()
            return b"%d" % rng.choice([rng.randrange(-20, 20)] * 5 + [rng.randrange(-2**63, 2**63)])
        options = [[b"LBOUND", number()], [b"UBOUND", number()], [b"SATURATE"], [b"PERSIST"],
                   [b"EX", b"100000"], [b"EX", b"200000", b"ENX"]]
        argv = [b"INCREX", b"float" if is_float else self.key()]
        argv += [b"BYFLOAT" if is_float else b"BYINT", number()]
        return argv + sum(rng.sample(options, rng.randrange(4)), [])

    def new_bitop(self):
        operation = self.rng.choice([b"DIFF", b"DIFF1", b"ANDOR", b"ONE"])
        return [b"BITOP", operation, self.key()] + self.some(lambda: [self.key()], 4)

    def new_bitcount(self):
        return [b"BITCOUNT", self.key(), b"%d" % self.rng.randrange(-9, 9)]

    def new_aggregate(self):
        keys = self.some(lambda: [self.zset()], 3)
        weights = [b"WEIGHTS"] + [b"%d" % self.rng.randrange(-3, 9) for _ in keys]
        return [self.rng.choice([b"ZUNION", b"ZINTER"]), b"%d" % len(keys)] + keys + \
            self.rng.choice([[], weights]) + [b"AGGREGATE", b"COUNT", b"WITHSCORES"]

    def new_polygon(self):
        count = self.rng.randrange(3, 8)
        return [b"GEOSEARCH", self.rng.choice(PLACES), b"BYPOLYGON", b"%d" % count] + \
            sum((self.point() for _ in range(count)), []) + [b"ASC", b"WITHDIST"]

    def new_last_entry(self):
        return [b"XREAD", b"STREAMS", self.stream(), b"+"]

    def ids(self):
        """Nearly all entries of a stream that has lived for a while begin with 300."""
        ids = self.some(lambda: [self.rng.choice([self.stream_id(),
                                                  b"300-%d" % self.rng.randrange(30)])], 8)
        return [b"IDS", b"%d" % len(ids)] + ids

    def new_xdelex(self):
        head = self.rng.choice([[b"XDELEX", self.stream()], [b"XACKDEL"] + self.group_words()[:2]])
        return head + self.rng.choice(REFERENCES) + self.ids()

    def new_xtrim(self):
        return [b"XTRIM", self.stream()] + self.trim_words() + self.rng.choice(REFERENCES)

    def new_xnack(self):
        rng = self.rng
        mode = rng.choice([b"SILENT", b"FAIL", b"FATAL"])
        return [b"XNACK"] + self.group_words()[:2] + [mode] + self.ids() + \
            rng.choice([[], [], [b"FORCE"], [b"RETRYCOUNT", b"3"]])

    def new_claim(self):
        """Without COUNT: deliveries of one millisecond have no order in common."""
        rng = self.rng
        return [b"XREADGROUP", b"GROUP", rng.choice(GROUPS), rng.choice(CONSUMERS), b"CLAIM",
                b"%d" % LONG_MS, b"STREAMS", self.stream(), b">"]


# ── comparing ───────────────────────────────────────────────────────────────────────────────────

# Errors that the servers word differently; any of a line is as good as another.
ALIKE = [r"ERR Unbalanced .*|ERR syntax error",
         r"ERR invalid numkeys value.*|ERR wrong number of key-value pairs|ERR syntax error",
         r"ERR The \+ ID is meaningless .*|ERR Invalid stream ID specified .*",
         r"ERR could not decode requested zset member|ERR member .* does not exist",
         r"ERR exactly one of BYRADIUS.*"]
# Told by Redis 8 of every stream, by minidb of those that have had any, and by Valkey of none.
ONLY_REDIS_8 = {b"idmp-duration", b"idmp-maxsize", b"pids-tracked", b"iids-tracked", b"iids-added",
                b"iids-duplicates", b"nacked-count"}


def without(names, reply):
    fields = fields_of(reply)
    if fields:
        return Map((name, without(names, value)) for name, value in fields.items()
                   if name not in names)
    return [without(names, item) for item in reply] if isinstance(reply, list) else reply


def claimed(reply):
    """Of XREADGROUP ... CLAIM: in any order, and idle for whole LONG_MS."""
    return [sorted((entry[:2], entry[2] // LONG_MS, entry[3]) for entry in entries)
            for _, entries in reply]


def is_left_out(witness, argv):
    """Valkey counts a negative offset from the end of a large set, and refuses unknown types."""
    line = b" ".join(argv).upper()
    own = rb"Z.* LIMIT -|SCAN .*TYPE (?!(STRING|LIST|SET|ZSET|HASH|STREAM)\b)"
    return witness.is_at_least("valkey>=8") and re.match(own, line, re.DOTALL) is not None


def comparable(witness, argv, ours, theirs):
    """Both answers without what the witness says in its own way."""
    name = argv[0].upper()
    if isinstance(ours, Error) and isinstance(theirs, Error):
        if any(re.fullmatch(line, ours, re.DOTALL) and re.fullmatch(line, theirs, re.DOTALL)
               for line in ALIKE):
            return ours, ours
    if name == b"XINFO":
        # Redis 7.0 miscounts after trimming; Redis 8 has rules of its own for both.
        names = ONLY_REDIS_8 | (set() if witness.is_at_least("valkey>=8") else
                                {b"entries-read", b"lag"})
        return without(names, ours), without(names, theirs)
    if name == b"XREADGROUP" and argv[4:5] == [b"CLAIM"] and argv[-1] == b">" and \
            isinstance(ours, list) and isinstance(theirs, list):
        return claimed(ours), claimed(theirs)
    if name == b"OBJECT" and witness.is_at_least("redis>=8", "valkey>=8"):
        return tuple(b"embstr" if reply == b"raw" else reply for reply in (ours, theirs))
    if name == b"GEOPOS" and is_alike(ours, theirs, 1e-15):  # Redis 8 writes fewer digits
        return ours, ours
    is_newer = (name == b"BITCOUNT" and len(argv) == 3) or (name == b"XREAD" and b"+" in argv)
    return ours, ours if is_newer and isinstance(theirs, Error) else theirs
