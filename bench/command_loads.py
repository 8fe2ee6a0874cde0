"""A load for each command of the table, or the reason why it has none.  command_bench.py runs them.

A load is one line: `[NOTE: ]REQUEST[; REQUEST ...][ <- REQUEST[; REQUEST ...]]`.  It is sent in
batches.  What follows `<-` is sent before each batch and is not measured: it keeps the state
steady, so that a pop finds something to pop.  A reply that is nil, zero or empty fails the load,
unless its request begins with `?`.

    #       the place in the batch
    @       a number that is never used again
    $name   the words that `words_of` gives for this size

Keys that DATA names are made before a load that mentions them.  They have no {tag}.
"""
import random

SMALL, LARGE = 100, 1000    # bytes of a string, or elements of a collection


def words_of(size: int) -> dict[str, list[object]]:
    noise = random.Random(1)
    members = [f"member:{n}" for n in range(size)]
    others = [f"member:{n + size // 2}" for n in range(size)]
    return {
        "value": [bytes(noise.choices(b"abcdefghijklmnopqrstuvwxyz", k=size))],
        "bits": [noise.randbytes(500 * size)],
        "last-bit": [80_000 * size],
        "size": [size],
        "members": [*members],
        "others": [*others],
        "integers": [*range(size)],
        "other-integers": [*range(size // 2, size // 2 + size)],
        "visitors": [*range(20 * size)],
        "other-visitors": [*range(10 * size, 30 * size)],
        "fields": [word for member in members for word in (member, "sixteen-bytes-of")],
        "scored": [word for n, member in enumerate(members) for word in (n, member)],
        "scored-others": [word for n, member in enumerate(others) for word in (n, member)],
        "fractions": [word for member in members for word in (1000 * noise.random(), member)],
        "unscored": [word for member in members for word in (0, member)],
        "places": [word for member in members
                   for word in (13 + noise.random(), 52 + noise.random(), member)],
        "ten": [*members[40:50]],
        "ten-keys": [f"key:{n}" for n in range(10)],
        "ten-pairs": [word for n in range(10) for word in (f"key:{n}", "v" * size)],
        "many-pairs": [word for n in range(size) for word in (f"key:{n}", "v")],
        "document": ["[%s]" % ",".join(f'{{"id":{n},"price":{n % 50},"name":"item {n}"}}'
                                       for n in range(size))],
        "script": [SCRIPT],
        "library": [LIBRARY],
        "append": ["for n = 1, ARGV[1] do "
                   "redis.call('XADD', KEYS[1], n, 'job', 'sixteen-bytes-of') end"],
    }


SCRIPT = "return redis.call('GET', KEYS[1])"
LIBRARY = ("#!lua name=library\nredis.register_function{function_name='get', flags={'no-writes'}, "
           "callback=function(keys) return redis.call('GET', keys[1]) end}")
# `$sha` is that of SCRIPT, and `$dump:KEY` and `$functions` are what the server itself dumps.

DATA = {
    "string": "SET string $value",
    "string2": "SET string2 $value; SETRANGE string2 20 different",
    "volatile": "SET volatile $value EX 100000",
    "bits": "SET bits $bits",
    "bits2": "SET bits2 $bits",
    "bitmap": "SETBIT bitmap $last-bit 1",
    "hll": "PFADD hll $visitors",
    "hll2": "PFADD hll2 $other-visitors",
    "list": "RPUSH list $members",
    "list2": "RPUSH list2 $members",
    "numbers": "RPUSH numbers $integers",
    "set": "SADD set $members",
    "set2": "SADD set2 $others",
    "ints": "SADD ints $integers",
    "ints2": "SADD ints2 $other-integers",
    "hash": "HSET hash $fields",
    "fading": "HSETEX fading EX 100000 FIELDS $size $fields",
    "zset": "ZADD zset $scored",
    "zset2": "ZADD zset2 $scored-others",
    "ranking": "ZADD ranking $fractions",
    "words": "ZADD words $unscored",
    "geo": "GEOADD geo $places",
    "stream": "EVAL $append 1 stream $size; XGROUP CREATE stream group $",
    "pending": "EVAL $append 1 pending $size; XGROUP CREATE pending group 0; "
               "XREADGROUP GROUP group worker STREAMS pending >",
    "json": "JSON.SET json $ $document",
    "$ten-keys": "MSET $ten-pairs",
}

STRINGS = """
GET string
missing: ?GET missing
SET key:# $value
EX: SET key:# $value EX 1000
NX PX: SET lock:# $value NX PX 30000 <- DEL lock:#
NX refused: ?SET string $value NX
GET: SET string $value GET
SETEX key:# 1000 $value
PSETEX key:# 100000 $value
SETNX key:# $value <- DEL key:#
GETSET string $value
GETDEL key:# <- SET key:# $value
GETEX string EX 1000
DELIFEQ key:# $value <- SET key:# $value
MGET $ten-keys
MSET $ten-pairs
MSETEX 10 $ten-pairs EX 1000
MSETNX a:# $value b:# $value <- DEL a:# b:#
APPEND key:# more <- SET key:# $value
STRLEN string
GETRANGE string 10 -10
SUBSTR string 10 -10
SETRANGE string 50 other
INCR counter
DECR counter
INCRBY counter 5
DECRBY counter 5
INCRBYFLOAT counter 0.1
LCS string string2 LEN
?SETBIT bits @ 1
of SETBIT in megabytes: ?EVAL "return redis.call('SETBIT', KEYS[1], ARGV[1], 1)" 1 bitmap @
?GETBIT bits @
BITCOUNT bits
BITPOS bitmap 1
BITOP AND result bits bits2
BITFIELD bits INCRBY u8 800 1 GET u16 1600
BITFIELD_RO bits GET u16 1600
?PFADD hll visitor:@
PFCOUNT hll
of two: PFCOUNT hll hll2
PFMERGE result hll hll2
"""

KEYS = """
DEL key:# <- SET key:# $value
missing: ?DEL missing
of a hash: DEL key:# <- HSET key:# $fields
UNLINK key:# <- SET key:# $value
EXISTS string
TOUCH string
TYPE string
EXPIRE string 1000
PEXPIRE string 1000000
EXPIREAT string 9000000000
PEXPIREAT string 9000000000000
PERSIST key:# <- SET key:# $value EX 1000
TTL volatile
PTTL volatile
EXPIRETIME volatile
PEXPIRETIME volatile
RENAME key:# new:# <- SET key:# $value
of a hash: RENAME key:# new:# <- HSET key:# $fields; DEL new:#
RENAMENX key:# new:# <- SET key:# $value; DEL new:#
COPY string key:# REPLACE
of a hash: COPY hash key:# REPLACE
MOVE key:# 1 <- SELECT 1; DEL key:#; SELECT 0; SET key:# $value
DUMP string
of a hash: DUMP hash
RESTORE key:# 0 $dump:string REPLACE
of a hash: RESTORE key:# 0 $dump:hash REPLACE
SORT numbers DESC LIMIT 0 10
SORT_RO list ALPHA
OBJECT ENCODING hash
OBJECT REFCOUNT string
?OBJECT IDLETIME string
MEMORY USAGE hash
KEYS key:1* <- ?MSETNX $many-pairs
SCAN 0 COUNT 100 <- ?MSETNX $many-pairs
RANDOMKEY <- ?MSETNX $many-pairs
DBSIZE <- SET key:# 1
MSET $ten-pairs; FLUSHDB
MSET $ten-pairs; FLUSHALL
SWAPDB 0 1 <- ?MSETNX $many-pairs
"""

LISTS = """
LPUSH list element <- RPOP list
RPUSH list element <- LPOP list
LPUSHX list element <- RPOP list
RPUSHX list element <- LPOP list
LPOP list <- RPUSH list element
RPOP list <- LPUSH list element
empty: ?RPOP missing
BLPOP list 1 <- RPUSH list element
BRPOP list 1 <- LPUSH list element
LMPOP 2 missing list LEFT <- RPUSH list element
BLMPOP 1 2 missing list LEFT <- RPUSH list element
LMOVE list list2 RIGHT LEFT <- RPOP list2; LPUSH list element
BLMOVE list list2 RIGHT LEFT 1 <- RPOP list2; LPUSH list element
RPOPLPUSH list list2 <- RPOP list2; LPUSH list element
BRPOPLPUSH list list2 1 <- RPOP list2; LPUSH list element
LLEN list
LINDEX list 50
LSET list 50 element:#
LRANGE list 0 -1
of ten: LRANGE list 40 49
LPOS list member:90
LINSERT list BEFORE member:50 new:# <- LREM list 1 new:#
LREM list -1 new:# <- LPUSH list new:#
LPUSH list element; LTRIM list 0 $size
"""

SETS = """
SADD set new:# <- SREM set new:#
of integers: SADD ints 5000# <- SREM ints 5000#
of all elements: SADD key:# $members <- DEL key:#
SREM set new:# <- SADD set new:#
SPOP set <- SADD set new:@
SMOVE set set2 new:# <- SADD set new:#; SREM set2 new:#
SCARD set
SISMEMBER set member:#
of integers: SISMEMBER ints #
SMISMEMBER set $ten
SMEMBERS set
of integers: SMEMBERS ints
SRANDMEMBER set
of ten: SRANDMEMBER set 10
SSCAN set 0 COUNT 100
SINTER set set2
of integers: SINTER ints ints2
SINTERCARD 2 set set2
SINTERSTORE result set set2
SUNION set set2
SUNIONSTORE result set set2
SDIFF set set2
SDIFFSTORE result set set2
"""

HASHES = """
?HSET hash member:# value:@
new: HSET hash new:# value <- HDEL hash new:#
of all elements: HSET key:# $fields <- DEL key:#
HMSET hash member:10 a:@ member:20 b:@ member:30 c:@
HSETNX hash new:# value <- HDEL hash new:#
HDEL hash new:# <- HSET hash new:# value
HGETDEL hash FIELDS 1 new:# <- HSET hash new:# value
HGET hash member:50
HMGET hash $ten
HGETALL hash
HKEYS hash
HVALS hash
HLEN hash
HEXISTS hash member:50
HSTRLEN hash member:50
HINCRBY hash counter 1
HINCRBYFLOAT hash counter 0.1
HRANDFIELD hash
HSCAN hash 0 COUNT 100
HSETEX fading EX 1000 FIELDS 1 member:# value
HGETEX fading EX 1000 FIELDS 1 member:#
HEXPIRE fading 1000 FIELDS 1 member:#
HPEXPIRE fading 1000000 FIELDS 1 member:#
HEXPIREAT fading 9000000000 FIELDS 1 member:#
HPEXPIREAT fading 9000000000000 FIELDS 1 member:#
HPERSIST fading FIELDS 1 member:# <- HEXPIRE fading 1000 FIELDS 1 member:#
HTTL fading FIELDS 1 member:#
HPTTL fading FIELDS 1 member:#
HEXPIRETIME fading FIELDS 1 member:#
HPEXPIRETIME fading FIELDS 1 member:#
"""

SORTED_SETS = """
ZADD zset 5# new:# <- ZREM zset new:#
of a new score: ZADD zset CH @.5 member:#
of all elements: ZADD key:# $scored <- DEL key:#
ZINCRBY ranking 1.5 member:#
ZREM zset new:# <- ZADD zset 5# new:#
ZPOPMIN zset <- ZADD zset -1 new:#
ZPOPMAX zset <- ZADD zset 5000 new:#
BZPOPMIN zset 1 <- ZADD zset -1 new:#
BZPOPMAX zset 1 <- ZADD zset 5000 new:#
ZMPOP 2 missing zset MIN <- ZADD zset -1 new:#
BZMPOP 1 2 missing zset MIN <- ZADD zset -1 new:#
ZREMRANGEBYSCORE zset -1# -1# <- ZADD zset -1# new:#
ZREMRANGEBYRANK zset 0 0 <- ZADD zset -1 new:#
ZREMRANGEBYLEX words [new:# [new:# <- ZADD words 0 new:#
ZCARD zset
ZSCORE ranking member:50
ZMSCORE ranking $ten
ZRANK zset member:50
ZREVRANK zset member:50
ZCOUNT zset 20 80
ZLEXCOUNT words [member:2 [member:8
ZRANGE zset 0 -1
WITHSCORES: ZRANGE ranking 0 99 WITHSCORES
ZREVRANGE zset 0 9 WITHSCORES
ZRANGEBYSCORE zset 20 +inf LIMIT 0 10
ZREVRANGEBYSCORE zset 80 -inf LIMIT 0 10
ZRANGEBYLEX words [member:2 + LIMIT 0 10
ZREVRANGEBYLEX words [member:8 - LIMIT 0 10
ZRANGESTORE result zset 0 -1
ZRANDMEMBER zset
ZSCAN zset 0 COUNT 100
ZUNION 2 zset zset2
ZUNIONSTORE result 2 zset zset2
ZINTER 2 zset zset2
ZINTERCARD 2 zset zset2
ZINTERSTORE result 2 zset zset2
ZDIFF 2 zset zset2
ZDIFFSTORE result 2 zset zset2
GEOADD geo 13.5 52.5 new:# <- ZREM geo new:#
GEOPOS geo $ten
GEOHASH geo $ten
GEODIST geo member:10 member:50
GEOSEARCH geo FROMLONLAT 13.5 52.5 BYRADIUS 15 km ASC WITHDIST
GEOSEARCHSTORE result geo FROMLONLAT 13.5 52.5 BYBOX 30 30 km
GEORADIUS geo 13.5 52.5 15 km
GEORADIUS_RO geo 13.5 52.5 15 km
GEORADIUSBYMEMBER geo member:50 15 km
GEORADIUSBYMEMBER_RO geo member:50 15 km
"""

STREAMS = """
XADD stream * job $value <- XTRIM stream MAXLEN $size
MAXLEN: XADD stream MAXLEN ~ $size * job sixteen-bytes-of
XADD stream * job 1; XTRIM stream MAXLEN $size
XDEL stream 9999-@ <- XADD stream 9999-@ job 1
XLEN stream
XRANGE stream - +
XREVRANGE stream + - COUNT 10
XREAD COUNT 10 STREAMS stream 50
XREADGROUP GROUP group worker COUNT 1 STREAMS stream > <- XADD stream * job $value
empty: ?XREADGROUP GROUP group worker STREAMS stream >
XACK pending group 9999-@ <- XADD pending 9999-@ job 1; XREADGROUP GROUP group w STREAMS pending >
XPENDING pending group
IDLE: ?XPENDING pending group IDLE 3600000 - + 10
XCLAIM pending group worker:# 0 50
XAUTOCLAIM pending group worker:# 0 0 COUNT 10
XSETID stream 9999-@
XINFO STREAM stream
XINFO GROUPS pending
XINFO CONSUMERS pending group
XGROUP CREATE stream new:# $ <- XGROUP DESTROY stream new:#
XGROUP CREATE stream new:# $; XGROUP DESTROY stream new:#
XGROUP SETID stream group 1#
XGROUP CREATECONSUMER stream group new:# <- XGROUP DELCONSUMER stream group new:#
?XGROUP DELCONSUMER stream group new:# <- XGROUP CREATECONSUMER stream group new:#
"""

PROGRAMS = """
MULTI; INCR counter; SET key:# $value; EXEC
MULTI; INCR counter; DISCARD
WATCH string; GET string; MULTI; SET string $value; EXEC
WATCH string; UNWATCH
EVAL $script 1 string
EVAL_RO $script 1 string
EVALSHA $sha 1 string <- SCRIPT LOAD $script
EVALSHA_RO $sha 1 string <- SCRIPT LOAD $script
SCRIPT LOAD $script
SCRIPT EXISTS $sha <- SCRIPT LOAD $script
SCRIPT SHOW $sha <- SCRIPT LOAD $script
SCRIPT LOAD $script; SCRIPT FLUSH
FCALL get 1 string
FCALL_RO get 1 string
FUNCTION LIST
FUNCTION STATS
FUNCTION DUMP
FUNCTION LOAD REPLACE $library
FUNCTION RESTORE $functions REPLACE
FUNCTION DELETE library; FUNCTION LOAD $library
FUNCTION FLUSH; FUNCTION LOAD $library
?PUBLISH channel $value
?SPUBLISH channel $value
SUBSCRIBE channel:# <- UNSUBSCRIBE channel:#
UNSUBSCRIBE channel:# <- SUBSCRIBE channel:#
PSUBSCRIBE channel:#* <- PUNSUBSCRIBE channel:#*
PUNSUBSCRIBE channel:#* <- PSUBSCRIBE channel:#*
SSUBSCRIBE {channel}:# <- SUNSUBSCRIBE {channel}:#
SUNSUBSCRIBE {channel}:# <- SSUBSCRIBE {channel}:#
?PUBSUB CHANNELS
?PUBSUB SHARDCHANNELS
?PUBSUB NUMPAT
PUBSUB NUMSUB channel
PUBSUB SHARDNUMSUB channel
"""

SERVER = """
PING
ECHO $value
SELECT 0
HELLO 2
AUTH default password
RESET
TIME
ROLE
LASTSAVE
LOLWUT
?WAIT 0 0
WAITAOF 0 0 0
INFO
replication: INFO replication
COMMAND
COMMAND COUNT
COMMAND LIST
COMMAND INFO get
COMMAND DOCS get
COMMAND GETKEYS SET key value
COMMAND GETKEYSANDFLAGS SET key value
CONFIG GET maxmemory
of all: CONFIG GET *
CONFIG SET slowlog-max-len 128
CONFIG RESETSTAT
CLIENT ID
CLIENT INFO
CLIENT LIST
CLIENT SETNAME name
CLIENT GETNAME <- CLIENT SETNAME name
CLIENT SETINFO LIB-NAME library
CLIENT NO-EVICT off
CLIENT NO-TOUCH off
CLIENT REPLY on
CLIENT TRACKING on
CLIENT CACHING yes <- CLIENT TRACKING on OPTIN
CLIENT TRACKINGINFO
CLIENT GETREDIR
?CLIENT KILL ID 999999999
?CLIENT UNBLOCK 999999999
CLIENT PAUSE 1000 WRITE; CLIENT UNPAUSE
ACL WHOAMI
ACL CAT
ACL USERS
ACL LIST
ACL GETUSER default
ACL GENPASS
ACL DRYRUN default GET key
?ACL LOG
ACL SETUSER user on nopass ~key:* +get; ACL DELUSER user
?SLOWLOG GET 1
?SLOWLOG LEN
SLOWLOG RESET
?LATENCY LATEST
?LATENCY HISTORY command
?LATENCY HISTOGRAM ping
LATENCY DOCTOR
?LATENCY RESET
MEMORY STATS
MEMORY DOCTOR
MEMORY MALLOC-STATS
MEMORY PURGE
?MODULE LIST
""" + "".join(f"{name} HELP\n" for name in """ACL CLIENT COMMAND CONFIG FUNCTION LATENCY MEMORY
MODULE OBJECT PUBSUB SCRIPT SLOWLOG XGROUP XINFO""".split())

# These run only beside a Valkey that has loaded valkey-json.  The other JSON commands have no load.
JSON = """
JSON.SET key:# $ $document
JSON.GET json
with a filter: JSON.GET json $[?(@.price<5)].name
"""

LINES = STRINGS + KEYS + LISTS + SETS + HASHES + SORTED_SETS + STREAMS + PROGRAMS + SERVER + JSON

LACKING = "Valkey lacks them"
# Patterns of names.  They do not count for a command that has a load.
SKIPPED = {
    LACKING: """cf.* cms.* tdigest.* topk.* ts.*
        bf.* ft.* json.* fault|* merkle|* standby|* changes client|maint_notifications
        consistency delex digest function|show getv increx leader nodes once ratelimit readcopy
        readout rebalance redeliver repair replicas ring route script|cache script|resume
        script|revision script|suspend script|touch scrub setv shards slowlog|parts snapshot stats
        topclients topkeys verify xackdel xcfgset xdelex xnack""",
    "a standalone Valkey refuses them": "cluster|* sentinel|* asking readonly readwrite",
    "they need another server": "failover migrate psync replconf replicaof slaveof sync",
    "they end the connection, or take it over": "monitor quit shutdown",
    "their work is that of files": "acl|load acl|save bgrewriteaof bgsave config|rewrite save",
    "they answer with an error unless a script hangs, a spike was seen, or the policy is LFU":
        "function|kill script|kill latency|graph object|freq",
    "they are for debugging": "debug|* script|debug",
    "minidb loads no modules": "module|load module|loadex module|unload",
}
