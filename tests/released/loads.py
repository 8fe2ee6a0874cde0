"""loads.py - what releases have written into their data directories beside strings (write.py):
every command on collections, databases and transactions, since 0.3.0 scripts, users and long
strings, since 0.4.0 long elements and rules for databases, since 0.5.0 documents, Bloom filters
and indexes, since 0.6.0 aliases, narrow numbers and pops with `redeliver`, since 0.7.0 failed
requests and more logged reads, and since 0.8.0 sketches, time series and databases above 15.  The
keys of a load share a tag, except for those that are to lie in several groups."""

import hashlib
import json
import struct
from collections.abc import Iterator

FAR_S = 4_102_444_800                  # the year 2100
LIFETIME_S = 2_000_000_000             # from now: some sixty years
LARGE = 700                            # elements: such a collection is kept in trees

HASHES = f"""
    HSET @h a 1 b 2.5 c text d 4 e 5 f 6 g 7 i 8; HMSET @h j 9; HSETNX @h k 10; HINCRBY @h a 5
    HINCRBYFLOAT @h b 0.1; HDEL @h d; HGETDEL @h FIELDS 1 e; HEXPIRE @h {LIFETIME_S} FIELDS 1 a
    HPEXPIRE @h {LIFETIME_S}000 FIELDS 1 b; HEXPIREAT @h {FAR_S} FIELDS 2 c f
    HPEXPIREAT @h {FAR_S}001 FIELDS 1 g; HPERSIST @h FIELDS 1 f
    HSETEX @h EXAT {FAR_S} FIELDS 1 l 11; HGETEX @h EXAT {FAR_S} FIELDS 1 i"""
LISTS = """
    RPUSH @l a b c d e f g h b; LPUSH @l z; LPUSHX @l y; RPUSHX @l x; LINSERT @l BEFORE c m
    LSET @l 1 n; LREM @l -1 b; LPOP @l; RPOP @l; LTRIM @l 0 7; RPOPLPUSH @l @l2
    LMOVE @l @l2 LEFT RIGHT; LMPOP 1 @l RIGHT COUNT 2; SORT @l ALPHA DESC STORE @sorted"""
SETS = """
    SADD @s a b c d e; SADD @s2 c d e f; SREM @s e; SMOVE @s @s2 a; SINTERSTORE @inter @s @s2
    SUNIONSTORE @union @s @s2; SDIFFSTORE @diff @s2 @s"""
SORTED_SETS = """
    ZADD @z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i -inf j 1700000000000000000 k; ZINCRBY @z 0.5 a
    ZREM @z b; ZPOPMIN @z; ZPOPMAX @z 0; ZMPOP 1 @z MIN; ZREMRANGEBYRANK @z 0 0
    ZREMRANGEBYSCORE @z (7 8; ZADD @z2 0 d 0 e 0 x 0 y; ZREMRANGEBYLEX @z2 [y +
    ZUNIONSTORE @zunion 2 @z @z2 WEIGHTS 2 3; ZINTERSTORE @zinter 2 @z @z2 AGGREGATE MAX
    ZDIFFSTORE @zdiff 2 @z @z2; ZRANGESTORE @zrange @z 1 3
    GEOADD @geo 13.361389 38.115556 Palermo 15.087269 37.502669 Catania
    GEORADIUS @geo 15 37 100 km STORE @near; GEORADIUSBYMEMBER @geo Palermo 200 km STORE @around
    GEOSEARCHSTORE @box @geo FROMLONLAT 15 37 BYBOX 400 400 km STOREDIST"""
STREAMS = """
    XADD @x 1-1 a 1; XADD @x 2-1 b 2 c 3; XADD @x 3-* d 4; XADD @x 4-0 e 5; XADD @x * f 6
    XGROUP CREATE @x g 0; XGROUP CREATECONSUMER @x g idle; XREADGROUP GROUP g one STREAMS @x >
    XACK @x g 1-1; XCLAIM @x g two 0 2-1; XAUTOCLAIM @x g three 0 4-0 COUNT 1; XDEL @x 3-0
    XTRIM @x MINID 2; XADD @x2 5-0 a 1; XSETID @x2 9-9"""
OTHERS = """
    SETBIT @bits 100 1; BITFIELD @bits SET u8 0 200 INCRBY i5 9 3; BITOP NOT @not @bits
    PFADD @hll a b c; PFADD @hll2 c d; PFMERGE @hll3 @hll @hll2; SETV @v one; SET @v two IFEQ one
    SET @gone v; DELEX @gone IFEQ v; SET @gone v; DELIFEQ @gone v
    MULTI; INCR @m; RPUSH @ml a; COPY @h @hcopy; EXEC
    SELECT 3; SET @in3 v; HSET @h in 3; SET @moved v; MOVE @moved 15; COPY @h @h DB 7; SELECT 0"""
# Later releases answer these differently.  What was logged has to keep its result all the same.
CHANGED_SINCE = """
    SADD @numbers 30 10 20 90 50 70 40 80 60; SPOP @numbers 3; SPOP @numbers
    ZADD @lex 1 a 2 b 3 c; ZRANGESTORE @bylex @lex [a [b BYLEX
    XADD @t 1-0 a 1; XADD @t 2-0 a 2; XADD @t 3-0 a 3; XGROUP CREATE @t g 0
    XREADGROUP GROUP g c COUNT 1 STREAMS @t >; XTRIM @t MAXLEN 1
    XREADGROUP GROUP g c STREAMS @t >"""

SINCE_0_3 = f"""
    MSETEX 2 @ex1 v @ex2 w EXAT {FAR_S}; INCREX @increx BYINT 7 UBOUND 10; BITOP ONE @1 @bits @not
    HSETEX @hnx NX FIELDS 1 f v; ZUNIONSTORE @zcount 2 @z @z2 AGGREGATE COUNT
    RPUSH @q a b c d e f g; BLPOP @q 1; BRPOP @q 1; BLMPOP 1 1 @q LEFT; BRPOPLPUSH @q @q2 1
    BLMOVE @q @q2 LEFT RIGHT 1; ZADD @zq 1 a 2 b 3 c 4 d; BZPOPMIN @zq 1; BZPOPMAX @zq 1
    BZMPOP 1 1 @zq MIN
    XADD @y 1-0 a 1; XADD @y 2-0 a 2; XADD @y 3-0 a 3; XADD @y 4-0 a 4; XADD @y 5-0 a 5
    XGROUP CREATE @y g 0; XREADGROUP GROUP g one BLOCK 1 STREAMS @y >; XDELEX @y DELREF IDS 1 2-0
    XACKDEL @y g IDS 1 3-0; XREADGROUP GROUP g two COUNT 1 CLAIM 0 STREAMS @y >
    XNACK @y g FAIL IDS 1 4-0; XTRIM @y MAXLEN 2 DELREF
    XADD @once 1-0 a 1; XCFGSET @once IDMP-DURATION 86400; XADD @once IDMP producer 1 * a 2
    XADD @once IDMPAUTO producer * a 3
    MULTI; INCR @m; PUBLISH channel message; SPUBLISH @channel message; EXEC"""
DOCUMENTS = r"""
    JSON.SET @j $ {"n":1,"x":0.1,"s":"a\u00e9","on":true,"l":[1,2,3],"o":{"a/b~":null},"c":[1]}
    JSON.MSET @j $.m {"deep":[{}]} @j2 $ [1e300,-0.0,9007199254740993]; JSON.TOGGLE @j $.on
    JSON.MERGE @j $.m {"deep":null,"new":7}; JSON.NUMINCRBY @j $.x 0.2; JSON.NUMMULTBY @j $.n 3
    JSON.NUMPOWBY @j $.n 2; JSON.STRAPPEND @j $.s "more"; JSON.ARRAPPEND @j $.l 4 5 6
    JSON.ARRINSERT @j $.l 1 "in"; JSON.ARRPOP @j $.l 0; JSON.ARRTRIM @j $.l 0 4; JSON.DEL @j $.l[2]
    JSON.CLEAR @j $.c; JSON.SET @j3 . "gone"; JSON.FORGET @j3; JSON.SET @j .legacy 1 NX
    JSON.SET @narrow $ [0.1,3.14159,1000.7] FPHA FP16; JSON.SET @j $.o["c/d~"] 1"""
REDELIVERED = "*:jobs:* other*"        # the setting `redeliver`
INDEPENDENT = "*:mset:* cache:*"       # the setting `independent`
# The option `together`, with prefixes, whole names, a tag and an escape.
FAMILIES = r"a:mset:*,a:plain b,b:item:* b:doc:*,a:key\x00*"
JOBS = """
    RPUSH @jobs:l a b c d e f g h; LPOP @jobs:l; RPOP @jobs:l 2; BRPOP @jobs:none @jobs:l 1
    LMPOP 1 @jobs:l LEFT; SADD @jobs:s a b c; SPOP @jobs:s; ZADD @jobs:z 1 a 2.5 b 3 c 4 d
    ZPOPMIN @jobs:z; BZPOPMAX @jobs:z 1"""
FILTERS = """
    BF.RESERVE @bf 0.001 20 EXPANSION 3; BF.ADD @bf 0; BF.MADD @bf 1 2 3
    BF.INSERT @bf2 CAPACITY 50 ERROR 0.1 NONSCALING ITEMS 1 2 3; BF.ADD @bf3 1
    BF.INSERT @valkeys TIGHTENING 0.8 ITEMS 1 2 3"""
ITEMS = range(300)                     # that filters are asked for; the first third is added
SKETCHES = """
    CF.RESERVE @cf 32 BUCKETSIZE 4 MAXITERATIONS 9 EXPANSION 2; CF.ADD @cf 0; CF.ADDNX @cf 1
    CF.INSERT @cf2 CAPACITY 8 ITEMS 1 2 3 3 4 5 6 7 8 9 10 11; CF.INSERTNX @cf2 NOCREATE ITEMS 3 12
    CF.DEL @cf2 3; CF.COMPACT @cf2; CF.RESERVE @cf3 64 EXPANSION 0; CF.ADD @cf4 1
    CMS.INITBYDIM @cms 20 3; CMS.INITBYDIM @cms2 20 3; CMS.INITBYPROB @cms3 0.01 0.002
    CMS.INCRBY @cms 1 5 2 7; CMS.INCRBY @cms2 2 1 3 900; CMS.INCRBY @cms3 4 4294967294
    CMS.MERGE @cms2 2 @cms @cms2 WEIGHTS 2 3
    TOPK.RESERVE @top 5 6 3 0.93; TOPK.ADD @top 1 2 2 3; TOPK.INCRBY @top 4 30 5 2
    TOPK.RESERVE @top2 3
    TDIGEST.CREATE @td COMPRESSION 10; TDIGEST.CREATE @td2; TDIGEST.ADD @td2 9 8; TDIGEST.RESET @td2
    TDIGEST.ADD @td2 0.1 -2.5 1e300 1e-300; TDIGEST.ADD @td 7; TDIGEST.CREATE @td3
    TDIGEST.MERGE @td4 2 @td @td2 COMPRESSION 20; COPY @top @topcopy"""
SERIES = """
    TS.CREATE @ts RETENTION 9000000 ENCODING UNCOMPRESSED CHUNK_SIZE 128 LABELS kind plain
    TS.ADD @ts 10 1.5; TS.MADD @ts 30 -0.1 @ts 20 1e300 @ts 40 nan @ts 50 7; TS.DEL @ts 45 55
    TS.ADD @ts 10 2 ON_DUPLICATE SUM; TS.ALTER @ts DUPLICATE_POLICY MAX LABELS kind altered é ü
    TS.ADD @ts2 * 1 LABELS kind clock; TS.INCRBY @ts3 0.1 TIMESTAMP 5 LABELS kind plain
    TS.DECRBY @ts3 0.3 TIMESTAMP 6; TS.CREATE @ts4 DUPLICATE_POLICY LAST IGNORE 5 0.5
    TS.MADD @ts4 1 1 @ts4 2 1.25 @ts4 3 2; TS.CREATE @ts5 RETENTION 10; TS.MADD @ts5 1 1 @ts5 99 2
    TS.CREATE @ts6; TS.CREATERULE @ts3 @ts6 AGGREGATION sum 10; TS.DELETERULE @ts3 @ts6
    TS.CREATE @ts7; TS.CREATERULE @ts4 @ts7 AGGREGATION sum 10; DEL @ts7"""
# A source has a rule for each, whose destination is named after it.
AGGREGATORS = ("avg", "sum", "min", "max", "range", "count", "first", "last", "std.p", "std.s",
               "var.p", "var.s", "twa", "countnan", "countall")
BUCKET_MS = 1000
LABEL_FILTERS = ("kind=plain", "kind=(source,altered) é=", "kind=bucket of!=avg", "é=ü")
DATABASES = 1025                       # the setting `databases`
HIGH_DATABASES = (16, 256, 1024)       # those above 15 that get keys
MANY_ARGUMENTS = 1 << 20               # a request had at most so many before cluster version 0.8
FIELDS = ("{0}name AS name TEXT WEIGHT 2 {0}kind AS kind TAG {0}n AS n NUMERIC SORTABLE "
          "{0}place AS place GEO {0}v AS v VECTOR {1} 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
# Indexes with such vectors are named after them.  The letters are those of struct.pack.
NARROW_VECTORS = {"FLOAT16": "e", "INT8": "b", "UINT8": "B"}
# Each depends on another part of the definitions.
QUERIES = ("*", "Garten", "@name:(der tee)", "@kind:{odd}", "@n:[2 (5]", "@place:[13 52 300 km]",
           "@v:[VECTOR_RANGE 2.5 $v]", "ismissing(@later)")
ALIASES = ("alias", "moved", "deleted")
# It writes a key that it was not given, and picks a member at random.
SCRIPT = """redis.call('SADD', KEYS[1], 'a', 'b', 'c') redis.call('SPOP', KEYS[1])
return redis.call('INCRBY', ARGV[1], 3)"""
DICE = "return redis.call('RPUSH', KEYS[1], math.random(1000000), math.random(1000000))"
ECHO = "return ARGV[1]"
LIBRARY = """#!lua name=@
redis.register_function('@_push', function(keys, args)
    return redis.call('RPUSH', keys[1], args[1])
end)
redis.register_function{function_name='@_name', callback=function() return '@' end,
                        flags={'no-writes'}}"""
LONG_BYTES = 9 << 20                   # of a string: no entry of the log takes it


def commands_of(p: str, *texts: str) -> Iterator[tuple]:
    for text in texts:
        for command in text.replace("@", f"{{{p}}}:").replace("\n", ";").split(";"):
            if command.strip():
                yield tuple(command.split())


def collections(p: str) -> Iterator[tuple]:
    yield from commands_of(p, HASHES, LISTS, SETS, SORTED_SETS, STREAMS, OTHERS, CHANGED_SINCE,
                           SINCE_0_3, JOBS)
    numbers = range(LARGE)
    yield "RPUSH", f"{{{p}}}:large:l", *numbers
    yield "SADD", f"{{{p}}}:large:s", *(i * 7919 % 1000 for i in numbers)
    yield "SPOP", f"{{{p}}}:large:s", 100
    yield "HSET", f"{{{p}}}:large:h", *(word for i in numbers for word in (i, -i))
    yield "ZADD", f"{{{p}}}:large:z", *(word for i in numbers for word in (i % 50, i))
    # On a lone node: effects, of several partitions and of a part of a large collection.
    yield "MULTI",
    yield "LSET", f"{{{p}}}:large:l", 300, "changed"
    yield "SADD", f"{p}:elsewhere", 3, 1, 2
    yield "EXEC",


def vector(*numbers: float, kind: str = "FLOAT32") -> bytes:
    return struct.pack(f"<{len(numbers)}{NARROW_VECTORS.get(kind, 'f')}", *numbers)


def modules(p: str) -> Iterator[tuple]:
    """Documents and filters.  The large ones are kept in rows and in several layers."""
    yield from commands_of(p, DOCUMENTS, FILTERS)
    rows = [{"id": i, "tags": ["keep", "x"] if i % 3 else ["x"], "o": {"v": i}} for i in range(200)]
    yield "JSON.SET", f"{{{p}}}:large:j", "$", json.dumps({"rows": rows})
    yield "JSON.NUMINCRBY", f"{{{p}}}:large:j", "$.rows[?(@.id<5)].o.v", 0.5
    # What filters select may be corrected.  What was logged has to keep its result all the same.
    yield "JSON.DEL", f"{{{p}}}:large:j", '$.rows[?(@.tags[*]!="keep"&&@.id>150)]'
    yield "JSON.SET", f"{{{p}}}:large:j", "$.rows[?(@.none<=@.nor||@.id<9)].o", "null"
    yield "BF.MADD", f"{{{p}}}:bf", *ITEMS[:len(ITEMS) // 3]


def sketches(p: str) -> Iterator[tuple]:
    """The filter grows layers, the top-k decays, and the t-digest ends with both centroids and
    unmerged values.  The large sketches have pages that are not allocated."""
    yield from commands_of(p, SKETCHES)
    added = ITEMS[:len(ITEMS) // 3]
    counts = [word for i in added for word in (i, i * 37 % 50 + 1)]
    yield "CF.INSERT", f"{{{p}}}:cf", "ITEMS", *added
    yield "TOPK.INCRBY", f"{{{p}}}:top", *counts
    yield "TDIGEST.ADD", f"{{{p}}}:td", *(i * 7919 % 1000 / 7 for i in range(LARGE))
    yield "TDIGEST.ADD", f"{{{p}}}:td", 0.25, 99
    yield "CF.INSERT", f"{{{p}}}:large:cf", "CAPACITY", 200_000, "ITEMS", *ITEMS[:9]
    yield "CMS.INITBYDIM", f"{{{p}}}:large:cms", 20_000, 3
    yield "CMS.INCRBY", f"{{{p}}}:large:cms", *counts[:8]
    yield "TDIGEST.MERGE", f"{p}:merged:td", 2, f"{{{p}}}:td", f"{{{p}}}:td4"


def series(p: str) -> Iterator[tuple]:
    """The source has several chunks, and ends with an open bucket for each rule.  Only the
    destination of its first rule shares its tag."""
    yield from commands_of(p, SERIES)
    source = f"{{{p}}}:source"
    yield "TS.CREATE", source, "DUPLICATE_POLICY", "LAST", "LABELS", "kind", "source"
    for number, (name, key) in enumerate(destinations(p).items()):
        yield "TS.CREATE", key, "LABELS", "kind", "bucket", "of", name
        yield "TS.CREATERULE", source, key, "AGGREGATION", name, BUCKET_MS, number % 2 * 300
    # The first half has few decimal places, and the second half uses all digits.
    yield "TS.MADD", *(word for i in range(LARGE) for word in (
        source, i * 10 + i % 3, i % 40 / (4 if i < LARGE // 2 else 7)))
    yield "TS.ADD", source, 1505, "nan"
    yield "TS.ADD", source, 2505, -3.25
    yield "TS.DEL", source, 3100, 3400


def destinations(p: str) -> dict[str, str]:
    """The key that gets the buckets of each aggregator."""
    return {name: f"{{{p}}}:{name}" if name == AGGREGATORS[0] else f"{p}:bucket:{name}"
            for name in AGGREGATORS}


def whole_series(p: str) -> Iterator[tuple]:
    """Series that come into being in one piece.  Release 0.8.0 cannot restore a continuous backup
    that has followed these writes."""
    yield "MULTI",
    yield "TS.CREATE", f"{p}:whole", "LABELS", "kind", "plain"
    yield "TS.ADD", f"{p}:whole", 1, 0.5
    yield "TS.ADD", f"{p}:whole:added", 2, 1.5
    yield "EXEC",
    yield "COPY", f"{{{p}}}:ts", f"{p}:whole:copied"
    yield "COPY", f"{{{p}}}:source", f"{{{p}}}:whole:halves"
    yield "RENAME", f"{p}:whole:added", f"{p}:whole:renamed"


def high_databases(p: str) -> Iterator[tuple]:
    first, second, last = HIGH_DATABASES
    yield from commands_of(p, f"""
        SET @up v; MOVE @up {second}; SELECT {last - 1}; MSET {p}:1 v {p}:2 v {p}:3 v; FLUSHDB
        SELECT {first}; SET @high v EXAT {FAR_S}; HSET @h in {first}; COPY @h @h DB {last}
        TS.ADD @ts 1 2 LABELS kind plain; CF.ADD @cf 1; SET @down v; MOVE @down 15
        SELECT {second}; MSET {p}:high:1 v {p}:high:2 w; SELECT 0""")


def indexes(p: str) -> Iterator[tuple]:
    german = "LANGUAGE german STOPWORDS 1 der"
    for name, more in (("hashes", german), ("dropped", ""), ("gone", "")):
        yield ("FT.CREATE", f"{p}-{name}", "PREFIX", 1, f"{p}:item:", *more.split(), "SCHEMA",
               *FIELDS.format("", "FLAT").split())
    yield ("FT.CREATE", f"{p}-documents", "ON", "JSON", "PREFIX", 2, f"{p}:doc:", "none:", "SCHEMA",
           *FIELDS.format("$.", "HNSW").split(), "$.later", "AS", "later", "TAG", "INDEXMISSING")
    for least, kind in enumerate(NARROW_VECTORS):
        yield ("FT.CREATE", f"{p}-{kind}", "ON", "JSON", "PREFIX", 1, f"{p}:doc:", "FILTER",
               f"@n>{least}", "SCHEMA",
               *FIELDS.format("$.", "FLAT").replace("FLOAT32", kind).split(),
               "$.later", "AS", "later", "TAG", "INDEXMISSING")
    for i in range(8):
        fields = {"name": ("Gärten", "Tee", "der Garten")[i % 3], "kind": ("even", "odd")[i % 2],
                  "n": i, "place": f"{13 + i},52", **({"later": "yes"} if i > 5 else {})}
        yield ("HSET", f"{p}:item:{i}", "v", vector(i, 1),
               *(word for pair in fields.items() for word in pair))
        yield "JSON.SET", f"{p}:doc:{i}", "$", json.dumps({**fields, "v": [i, 1]})
    yield "FT.ALTER", f"{p}-hashes", "SCHEMA", "ADD", "later", "TAG", "INDEXMISSING"
    yield "FT.DROPINDEX", f"{p}-dropped"
    yield "FT.DROP", f"{p}-gone", "KEEPDOCS"
    for alias in ALIASES:
        yield "FT.ALIASADD", f"{p}-{alias}", f"{p}-hashes"
    yield "FT.ALIASUPDATE", f"{p}-moved", f"{p}-documents"
    yield "FT.ALIASDEL", f"{p}-deleted"


def digest(script: str) -> str:
    return hashlib.sha1(script.encode()).hexdigest()


def scripts(p: str) -> Iterator[tuple]:
    yield "EVAL", SCRIPT, 1, f"{p}:script:set", f"{p}:script:count"
    yield "SCRIPT", "LOAD", SCRIPT
    yield "EVALSHA", digest(SCRIPT), 1, f"{p}:script:set", f"{p}:script:count"
    yield "SCRIPT", "LOAD", f"{ECHO} --{p}"
    yield "EVAL", DICE, 1, f"{p}:script:dice"
    yield "SCRIPT", "TOUCH", digest(SCRIPT)
    yield "FUNCTION", "LOAD", LIBRARY.replace("@", f"gone_{p}")
    yield "FUNCTION", "DELETE", f"gone_{p}"
    yield "FUNCTION", "LOAD", LIBRARY.replace("@", p)
    yield "FCALL", f"{p}_push", 1, f"{p}:function", "pushed"


def users(p: str) -> Iterator[tuple]:
    yield ("ACL", "SETUSER", p, "on", f">secret-{p}", f"~{p}:*", "%R~shared:*", "&news.*", "+@read",
           "+set", "(~other:* +del)")
    yield ("ACL", "SETUSER", f"high-{p}", "on", "nopass", "~*", "+@all", "-@timeseries",
           "-cf.exists", f"db=0,{HIGH_DATABASES[1]}")
    yield "ACL", "SETUSER", f"db-{p}", "on", "nopass", "~*", "+@all", "db=0,3"
    yield "ACL", "SETUSER", f"gone-{p}", "on", "nopass"
    yield "ACL", "DELUSER", f"gone-{p}"


def many_users() -> Iterator[tuple]:
    """More than the 120 KiB that the list of members took before cluster version 0.4."""
    for i in range(20):
        yield "ACL", "SETUSER", f"many-{i}", *(f"~{j}:{'x' * 200}" for j in range(40))


def across(p: str) -> Iterator[tuple]:
    """Keys of several partitions: one entry in one group, a transaction across several groups.  Of
    the large values only what changes is logged."""
    yield "MULTI",
    for i in range(8):
        yield "INCRBY", f"{p}:across:{i}", i
    yield "SETRANGE", f"{p}:large", 5000, "in part"
    yield "HSET", f"{{{p}}}:large:h", 7, "changed"
    yield "HDEL", f"{{{p}}}:large:h", 8
    yield "LPUSH", f"{{{p}}}:large:l", "first"
    yield "ZINCRBY", f"{{{p}}}:large:z", 0.5, 9
    yield "XADD", f"{{{p}}}:y", "6-0", "a", 6
    yield "JSON.SET", f"{{{p}}}:large:j", "$.rows[20].o.v", '"changed"'
    yield "BF.ADD", f"{{{p}}}:bf", ITEMS[-1]
    yield "CF.ADD", f"{{{p}}}:large:cf", ITEMS[-1]
    yield "CF.DEL", f"{{{p}}}:cf", 7
    yield "CMS.INCRBY", f"{{{p}}}:large:cms", ITEMS[-1], 3
    yield "TOPK.INCRBY", f"{{{p}}}:top", ITEMS[-1], 80
    yield "TDIGEST.ADD", f"{{{p}}}:td", 1.125
    yield "TS.ADD", f"{{{p}}}:source", LARGE * 10 + 500, 0.1
    yield "EVAL", DICE, 1, f"{p}:script:dice"
    yield "EXPIREAT", f"{{{p}}}:large:s", FAR_S
    yield "RENAME", f"{{{p}}}:hcopy", f"{{{p}}}:hmoved"
    yield "EXEC",
    yield "SELECT", 9
    yield "MSET", *(word for i in range(20) for word in (f"{p}:flushed:{i}", i))
    yield "FLUSHDB",
    yield "SELECT", 0
    yield "RENAME", f"{p}:across:7", f"{p}:across:renamed"
    yield "SUNIONSTORE", f"{p}:across:union", f"{{{p}}}:s", f"{p}:elsewhere"


def failures(p: str) -> Iterator[tuple[tuple, tuple]]:
    """Requests that fail, each with a command after which it would succeed."""
    yield (("EVAL", "return redis.call('INCR', KEYS[1])", 1, f"{p}:getset"),
           ("SET", f"{p}:getset", 1))
    yield ("RENAME", f"{p}:late", f"{p}:late:renamed"), ("SET", f"{p}:late", "v")


def reads_before_writes() -> Iterator[list[tuple]]:
    """A follower has the reads of these pipelines logged, or shadows of them.  The answers to its
    script and its transaction begin with the keys that they have changed."""
    key, other = "logged:pair", "logged:other"
    for value in ("value", "long" * 5000):
        for reads in ([("GET", key)], [("MGET", key, other)],
                      [("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, key)]):
            yield [("SET", key, value)]
            yield [*reads, ("DEL", key)]
    yield [("GET", key), ("EVAL", "return redis.call('INCR', ARGV[1])", 0, key)]
    yield [("GET", key), ("MULTI",), ("INCR", other), ("DEL", key), ("EXEC",)]


def long_values(p: str) -> Iterator[tuple]:
    """They are logged in chunks, and snapshots hold them in parts."""
    yield "SET", f"{p}:long", b"0123456789abcdef" * (LONG_BYTES // 16)
    yield "SETRANGE", f"{p}:long", LONG_BYTES - 3, "longer"
    yield "RPUSH", f"{p}:long:l", "first", b"e" * LONG_BYTES, "last"
    yield "SADD", f"{p}:long:request", *["a"] * MANY_ARGUMENTS, "last"


def again(p: str, turn: int) -> Iterator[tuple]:
    """Changes of what an earlier load left, which may lie in a snapshot by now.  Each turn closes
    the open buckets of the source."""
    yield from commands_of(p, f"""
        CF.ADD @cf {100 + turn}; CMS.INCRBY @cms 1 {turn}; TOPK.INCRBY @top {100 + turn} 45
        TDIGEST.ADD @td 0.{turn}; TS.ADD @source {10 + turn}400 0.{turn}
        TS.ADD @source {10 + turn}600 7.7""")
    yield "SADD", f"{{{p}}}:numbers", 5, 95
    yield "SPOP", f"{{{p}}}:numbers"
    yield "SPOP", f"{{{p}}}:large:s", 10
    yield "ZREMRANGEBYRANK", f"{{{p}}}:large:z", 100, 199
    yield "XADD", f"{{{p}}}:x", "*", "later", "entry"
    yield "JSON.ARRAPPEND", f"{{{p}}}:large:j", "$.rows[30].tags", '"later"'
    yield "BF.ADD", f"{{{p}}}:bf2", "later"
    yield "HINCRBY", f"{p}:item:1", "n", 1
