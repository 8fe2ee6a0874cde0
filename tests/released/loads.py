"""loads.py - what release 0.2.0 has written into its data directories beside strings (write.py):
every command on collections, databases and transactions.  All keys of a load share a tag."""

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


def collections(p: str) -> Iterator[tuple]:
    for text in (HASHES, LISTS, SETS, SORTED_SETS, STREAMS, OTHERS, CHANGED_SINCE):
        for command in text.replace("@", f"{{{p}}}:").replace("\n", ";").split(";"):
            if command.strip():
                yield tuple(command.split())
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


def again(p: str) -> Iterator[tuple]:
    """Changes of what an earlier load left, which may lie in a snapshot by now."""
    yield "SADD", f"{{{p}}}:numbers", 5, 95
    yield "SPOP", f"{{{p}}}:numbers"
    yield "SPOP", f"{{{p}}}:large:s", 10
    yield "ZREMRANGEBYRANK", f"{{{p}}}:large:z", 100, 199
    yield "XADD", f"{{{p}}}:x", "*", "later", "entry"
