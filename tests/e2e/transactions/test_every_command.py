#!/usr/bin/python3
"""Every data command of the table, inside a script and inside MULTI, on several groups.

The arguments are made from what COMMAND DOCS says, so a new command is covered without a change
here.  Keys of every type are present, small and large.  Each request first looks at the keys as a
whole, after which its node knows keys by their names alone.
"""

import random

import e2e_path  # noqa: F401
import cluster
import harness
import wire

# Each call is its number of words, and the words.
SCRIPT = """redis.call('KEYS', '*')
local are_good, at = {}, 1
while at <= #ARGV do
  local last = at + ARGV[at]
  local reply = redis.pcall(unpack(ARGV, at + 1, last))
  are_good[#are_good + 1] = (type(reply) == 'table' and reply.err) and 0 or 1
  at = last + 1
end
return are_good"""
FILL = """redis.call('FLUSHALL')
for size, count in pairs({small = 2, large = 3}) do
  local pad = size == 'large' and ('p'):rep(9000) or ''
  redis.call('SET', 'string:' .. size, '1' .. pad .. pad)
  for i = 1, count do
    local member = i == 1 and '1' or i .. pad
    redis.call('RPUSH', 'list:' .. size, member)
    redis.call('SADD', 'set:' .. size, member)
    redis.call('ZADD', 'sorted-set:' .. size, i, member)
    redis.call('HSET', 'hash:' .. size, member, i)
    redis.call('XADD', 'stream:' .. size, i, 'field', member)
  end
  for i = 1, 2 + #pad / 4 do redis.call('TS.ADD', 'series:' .. size, i + 1, math.sqrt(i)) end
  redis.call('JSON.SET', 'json:' .. size, '$', cjson.encode({1, true, {pad, pad}, {a = 2}}))
  redis.call('TDIGEST.CREATE', 'tdigest:' .. size, 'COMPRESSION', 1 + #pad)
  redis.call('TDIGEST.ADD', 'tdigest:' .. size, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11)
  redis.call('BF.INSERT', 'bloom:' .. size, 'CAPACITY', 9 + 9 * #pad, 'ITEMS', 1, 2, 3, 4)
  redis.call('CF.INSERT', 'cuckoo:' .. size, 'CAPACITY', 4 + 9 * #pad, 'ITEMS', 1, 1, 1, 1, 1, 2)
  redis.call('CMS.INITBYDIM', 'cms:' .. size, 9 + #pad, 2)
  redis.call('TOPK.RESERVE', 'topk:' .. size, count, 1 + #pad, 2, 0.9)
  redis.call('TOPK.ADD', 'topk:' .. size, 2 .. pad, 3 .. pad, 4 .. pad)
  redis.call('HEXPIRE', 'hash:' .. size, 1000, 'FIELDS', 1, '1')
  redis.call('XGROUP', 'CREATE', 'stream:' .. size, '1', 0)
  redis.call('XREADGROUP', 'GROUP', '1', '1', 'COUNT', 1, 'STREAMS', 'stream:' .. size, '>')
end
redis.call('PFADD', 'hyperloglog', 1)"""
KEYS = [f"{kind}:{size}"
        for kind in ("string", "list", "set", "sorted-set", "hash", "stream", "bloom", "json",
                     "cuckoo", "cms", "topk", "tdigest", "series")
        for size in ("small", "large")] + ["hyperloglog", "missing"]
READ_ALL = """local all = {}
for i, key in ipairs(ARGV) do all[i] = redis.call('DUMP', key) end
return all"""
# By the name of an argument; any other is "1".
WORDS = {"pattern": "*", "by-pattern": "*:small", "get-pattern": "hash:*->1", "encoding": "u8",
         "index1": "0", "cursor": "0", "min": "0", "id": "7", "path": "$.*"}
# The arguments of commands that those words do not suit.  PAYLOAD stands for that of a string.
BY_HAND = {
    "bf.loadchunk": "KEY 2 x",
    "bf.reserve": "KEY 0.01 10",
    "cf.insert": "KEY ITEMS 1 2",
    "cf.insertnx": "KEY CAPACITY 10 ITEMS 1 7",
    "cf.loadchunk": "KEY 2 x",
    "cf.reserve": "KEY 10",
    "cms.initbydim": "KEY 10 2",
    "cms.initbyprob": "KEY 0.1 0.1",
    "topk.reserve": "KEY 3",
    "geosearch": "KEY FROMMEMBER 1 BYRADIUS 1 km",
    "geosearchstore": "missing KEY FROMMEMBER 1 BYRADIUS 1 km",
    "json.debug": "MEMORY KEY",
    "json.strappend": 'KEY $..* "x"',
    "restore": "KEY 0 PAYLOAD REPLACE",
    "tdigest.trimmed_mean": "KEY 0.1 0.9",
    "ts.createrule": "KEY compaction AGGREGATION sum 10",
    "ts.deleterule": "KEY compaction",
    "ts.mget": "FILTER a=1",
    "ts.mrange": "- + FILTER a=1",
    "ts.mrevrange": "- + FILTER a=1",
    "ts.queryindex": "a=1",
    "xcfgset": "KEY IDMP-DURATION 10",
    "xgroup|create": "KEY new 0",
    "xsetid": "KEY 9-0",
    **{name: "KEY - +" for name in ("zlexcount", "zrangebylex", "zremrangebylex")},
    "zrevrangebylex": "KEY + -",
}


def as_map(pairs):
    return dict(zip(pairs[::2], pairs[1::2]))


def data_commands(client):
    """The arguments of each command and subcommand that reads or writes keys, by name."""
    rows = client.call("COMMAND")
    rows += [inner for row in rows for inner in row[9]]
    names = [row[0] for row in rows if {b"write", b"readonly"} & set(row[2])
             and b"noscript" not in row[2] and not row[9]]
    docs = as_map(client.call("COMMAND", "DOCS", *names))
    return {name.decode(): as_map(docs[name]).get(b"arguments", []) for name in sorted(names)}


def words_for(arguments, word_of, rng, optional_share):
    words = []
    for argument in map(as_map, arguments):
        if b"optional" in argument.get(b"flags", []) and rng.random() >= optional_share:
            continue
        kind, inner = argument[b"type"], argument.get(b"arguments", [])
        words += [argument[b"token"]] if b"token" in argument else []
        if kind in (b"block", b"oneof"):
            chosen = inner if kind == b"block" else [rng.choice(inner)]
            words += words_for(chosen, word_of, rng, optional_share)
        elif kind != b"pure-token":
            words.append(word_of(kind, argument[b"name"].decode()))
    return words


def calls_of(name, arguments, rng, payload):
    """Two calls for each key: one with it alone, and one with options and other keys."""
    if name in BY_HAND:
        return [name.split("|") + [{"KEY": key, "PAYLOAD": payload}.get(word, word)
                                   for word in BY_HAND[name].split()] for key in KEYS]
    calls = []
    for number, key in enumerate(key for key in rng.sample(KEYS, len(KEYS)) for _ in range(2)):
        keys = iter([key] + rng.choices(KEYS if number % 2 else [key], k=9))

        def word_of(kind, word, keys=keys):
            return next(keys) if kind == b"key" else WORDS.get(word, "1")

        calls.append(name.split("|") + words_for(arguments, word_of, rng, number % 2 / 2))
    return calls


class Groups(harness.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = cls.enterClassContext(
            cluster.Cluster(3, "--partitions", "16", "--appendfsync", "no", is_sharded=True))

    def setUp(self):
        self.client = self.enterContext(wire.Client(self.nodes[0].port))

    def fill(self):
        self.assertIsNone(self.client.call("EVAL", FILL, 0))

    def test_swapdb_takes_every_value_along(self):
        swap = "redis.call('SWAPDB', 0, 1)"
        for requests in ([["EVAL", swap, 0]], [["EVAL", swap, len(KEYS), *KEYS]],
                         [["MULTI"], ["EXISTS", *KEYS], ["SWAPDB", 0, 1], ["EXEC"]]):
            self.fill()
            before = self.client.call("EVAL", READ_ALL, 0, *KEYS)
            self.assertNotIsInstance(self.client.pipeline(requests)[-1], wire.Error)
            self.assertEqual(self.client.call("DBSIZE"), 0)
            after = self.client.call("EVAL", "redis.call('SELECT', 1) " + READ_ALL, 0, *KEYS)
            self.assertEqual([key for key, was, now in zip(KEYS, before, after) if was != now], [])

    def test_a_script_finds_the_names_of_the_large_keys_that_it_uses(self):
        self.fill()
        found = self.client.call("EVAL", "redis.call('EXISTS', unpack(KEYS)) "
                                 "return redis.call('KEYS', '*')", len(KEYS), *KEYS)
        self.assertEqual(sorted(key.decode() for key in found), sorted(KEYS[:-1]))

    def test_every_command(self):
        commands = data_commands(self.client)
        self.assertLessEqual({"swapdb", "flushall", "sort", "xgroup|create"}, set(commands))
        self.fill()
        payload = self.client.call("DUMP", "string:small")
        never_good = []
        for name, arguments in commands.items():
            calls = calls_of(name, arguments, random.Random(name), payload)
            self.fill()
            if name in ("ts.createrule", "ts.deleterule"):
                self.client.call("TS.CREATE", "compaction")
            if name == "ts.deleterule":
                self.client.call(*"TS.CREATERULE series:large compaction AGGREGATION sum 9".split())
            if name == "ft.info":
                self.client.call("FT.CREATE", 1, "PREFIX", 1, "none:", "SCHEMA", "n", "NUMERIC")
            are_good = self.client.call(
                "EVAL", SCRIPT, 0, *(word for call in calls for word in (len(call), *call)))
            self.assertIsInstance(are_good, list, name)
            self.fill()
            replies = self.client.pipeline([["MULTI"], ["KEYS", "*"], *calls, ["EXEC"]])
            self.assertIsInstance(replies[-1], list, name)
            are_good += [not isinstance(reply, wire.Error) for reply in replies[-1][1:]]
            never_good += [] if any(are_good) else [name]
        self.assertEqual(never_good, [], "these need their arguments in BY_HAND")
        self.assertEqual([node.command("PING") for node in self.nodes.nodes], ["PONG"] * 3)


if __name__ == "__main__":
    harness.main()
