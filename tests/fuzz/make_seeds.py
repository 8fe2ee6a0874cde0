#!/usr/bin/python3
"""make_seeds.py - makes the fuzzers' seeds out of the spec tables and a session with a server.

Run it by hand when commands, replies, options or a format on disk have changed, and commit what it
wrote.  Seeds written by hand lie beside these; a find of the fuzzers is kept as find-<what>.

    corpus/resp, corpus/json       spec-*     the commands of one table, as requests
    corpus/cli_reply               reply-*    what a server answers, in RESP3
    corpus/config                  options-*  every option with its default and with other values
    corpus/gossip                  packet-*   each kind, with items
    corpus/hints                   hints-*, ask, gone   who leads what; groups that were left
    corpus/rdb                     redis-*    values as redis-server dumps them
    corpus/rdb, corpus/bloom       bloom-*, capacity-*  Bloom filters, and their records
    corpus/rdb, corpus/series      series-*   time series, a chunk, and options
    corpus/rdb_file                redis-*    files that it saves
    corpus/aof, corpus/snapshot    session-*  records and blocks of a server's data directory
"""

import glob
import os
import socket
import struct
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
TESTS = os.path.dirname(HERE)
sys.path[:0] = [os.path.join(TESTS, "spec", "lib"), os.path.join(TESTS, "e2e")]

import e2e_path                                                    # noqa: E402, F401
import bloom_model                                                 # noqa: E402
import harness                                                     # noqa: E402
import table                                                       # noqa: E402
import wire                                                        # noqa: E402

# The fuzzer mutates small seeds faster.
SEED_BYTES_MAX = 1500
ARGUMENT_BYTES_MAX = 60
# Records begin at this offset, behind a segment's two headers.
LOG_START = 8192
RECORD_HEADER_BYTES = 32
SNAPSHOT_HEADER_BYTES = 88
SNAPSHOT_FRAME_BYTES = 32


def write(fuzzer, name, data):
    directory = os.path.join(HERE, "corpus", fuzzer)
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, name), "wb") as file:
        file.write(data)


# ── requests ──────────────────────────────────────────────────────────────────────────────────────

def commands_of(path):
    """Returns one short command of a table for each pair of a name and a number of words."""
    seen = {}
    for scene in table.read_table(path):
        for row in scene.rows:
            words = row.argv
            if words and all(len(word) <= ARGUMENT_BYTES_MAX for word in words):
                seen.setdefault((words[0].lower(), len(words)), words)
    return list(seen.values())


def whole(pieces):
    """Joins as many whole pieces as fit into a seed."""
    data = b""
    for piece in pieces:
        if len(data) + len(piece) > SEED_BYTES_MAX:
            break
        data += piece
    return data


def make_requests():
    for number, path in enumerate(sorted(glob.glob(os.path.join(TESTS, "spec/commands/*.txt")))):
        name = "spec-" + os.path.basename(path)[:-len(".txt")]
        commands = commands_of(path)
        # The first byte selects the limits, and the second the size of the pieces that are parsed.
        choice = bytes([number % 2, number * 7 % 32])
        write("resp", name, choice + whole(wire.resp_encode(words) for words in commands))
        write("json", name, choice + whole(wire.json_encode(words) for words in commands))


# ── replies and options ───────────────────────────────────────────────────────────────────────────

REPLIES = {
    "hello": ["HELLO", "3"], "error": ["BOGUS"], "null": ["GET", "none"], "bulk": ["GET", "k"],
    "integer": ["STRLEN", "k"], "double": ["INCRBYFLOAT", "f", "1.5"], "mget": ["MGET", "k", "x"],
    "scan": ["SCAN", "0"], "info": ["INFO", "clients"], "config": ["CONFIG", "GET", "*max*"],
    "docs": ["COMMAND", "DOCS", "ttl"], "command": ["COMMAND", "INFO", "get"],
    "client-list": ["CLIENT", "LIST"], "slowlog": ["SLOWLOG", "GET", "2"],
    "latency": ["LATENCY", "HISTOGRAM", "set"], "memory": ["MEMORY", "STATS"],
    "lcs": ["LCS", "k", "l", "IDX", "WITHMATCHLEN"], "help": ["CONFIG", "HELP"],
    "acl": ["ACL", "GETUSER", "default"], "shards": ["CLUSTER", "SHARDS"],
}


def make_replies(server):
    with wire_client(server) as client:
        for words in (["HELLO", "3"], ["SET", "k", "ohmytext"], ["SET", "l", "mynewtext"],
                      ["CONFIG", "SET", "slowlog-log-slower-than", "0"], ["GET", "k"]):
            raw_reply(client, words)
        for name, words in REPLIES.items():
            reply = raw_reply(client, words)
            if len(reply) <= 2 * SEED_BYTES_MAX:
                write("cli_reply", "reply-" + name, reply)


def wire_client(server):
    return socket.create_connection(("127.0.0.1", server.port), 30)


def raw_reply(client, words):
    """Returns the bytes of one reply.  An ECHO is sent behind the command to mark its end."""
    mark = b"$8\r\n~marked~\r\n"
    client.sendall(wire.resp_encode([word.encode() for word in words]) +
                   b"*2\r\n$4\r\nECHO\r\n" + mark)
    data = b""
    while not data.endswith(mark):
        data += client.recv(65536)
    return data[:-len(mark)]


def make_options(server):
    client = wire_client(server)
    words = raw_reply(client, ["CONFIG", "GET", "*"]).split(b"\r\n")
    # The words are *n, and then $size and a text in turn.
    texts = words[2::2]
    lines = [b'%s "%s"\n' % (texts[i], texts[i + 1]) for i in range(0, len(texts) - 1, 2)
             if texts[i] not in (b"port", b"data-dir")]
    third = (len(lines) + 2) // 3
    for part in range(3):
        write("config", f"options-defaults-{part + 1}",
              b"".join(lines[part * third:(part + 1) * third]))
    write("config", "options-values",
          b"# a comment\n\nport 0\nbind 127.0.0.1 ::1\nmaxmemory 1gb\nappendfsync everysec\r\n"
          b"  hz 100  \nAPPENDONLY yes\nrequirepass 'it\\'s'\nslowlog-log-slower-than -1\n"
          b"log-format json\naof-segment-size 65536\nsnapshot-log-size 10kb\nrecover salvage\n")
    write("config", "options-mistakes",
          b"port 70000\nhz\nhz 1 2\nmaxmemory 99999999999999999999gb\nunknown x\n\"open\n")
    client.close()


# ── files ─────────────────────────────────────────────────────────────────────────────────────────

SESSION = [
    ["SET", "k", "v"], ["SET", "counter", "41"], ["INCR", "counter"], ["SET", "t", "x", "EX", "99"],
    ["APPEND", "k", "w" * 50], ["MSET", "a", "1", "b", "2", "c", "3"], ["RENAME", "a", "b"],
    ["DEL", "c", "k"], ["SETRANGE", "s", "20", "x"], ["INCRBYFLOAT", "f", "1.5"],
    ["COPY", "f", "g"], ["PERSIST", "t"], ["SET", "e", ""], ["PEXPIRE", "e", "100000"],
    ["GETDEL", "g"], ["FLUSHALL"], ["SET", "k2", "\x01" * 99],
]


def records_of(path):
    with open(path, "rb") as file:
        data = file.read()
    records = []
    at = LOG_START
    while data[at:at + RECORD_HEADER_BYTES].strip(b"\0"):
        size = struct.unpack_from("<I", data, at + 8)[0]
        end = at + (RECORD_HEADER_BYTES + size + 7) // 8 * 8
        records.append(data[at:end])
        at = end
    return records


def make_logs(directory):
    records = [record for path in sorted(glob.glob(os.path.join(directory, "data", "aof-*.log")))
               for record in records_of(path)]
    assert len(records) > len(SESSION)
    third = len(records) // 3
    pieces = [b"".join(records[i * third:(i + 1) * third])[:2 * SEED_BYTES_MAX] for i in range(3)]
    size = max(len(piece) for piece in pieces)
    three = b"".join(piece.ljust(size, b"\0") for piece in pieces)
    one = b"".join(records)[:SEED_BYTES_MAX]
    # First byte: 1 a valid header, 2 valid records, 4 sequence numbers in a row.
    for kind in (0, 1, 3, 7):
        write("aof", f"session-one-{kind}", bytes([kind, 1]) + one + bytes(2 * len(one)))
        write("aof", f"session-three-{kind}", bytes([kind, 1]) + three)


def blocks_of(path):
    """Yields the number of entries and the body of each block of a snapshot."""
    with open(path, "rb") as file:
        data = file.read()
    at = SNAPSHOT_HEADER_BYTES
    while data[at + 28:at + 32] in (b"SNA1", b"SNB1"):
        size, entries = struct.unpack_from("<II", data, at + 8)
        if data[at + 28:at + 32] == b"SNB1":
            yield entries, data[at + SNAPSHOT_FRAME_BYTES:at + SNAPSHOT_FRAME_BYTES + size]
        at += SNAPSHOT_FRAME_BYTES + size


def make_snapshots(directory):
    paths = sorted(glob.glob(os.path.join(directory, "data", "snap-*.mdb")))
    blocks = sorted({block for path in paths for block in blocks_of(path)
                     if block[0] <= 8 and len(block[1]) <= 256}, key=lambda block: len(block[1]))
    assert len(blocks) > 3
    framed = [bytes([entries - 1, len(body) - 1]) + body for entries, body in blocks]
    # First byte: 1 a valid header, 2 valid frames, 4 with aux (of 5 bytes); 0 a block of a peer.
    for i in range(0, len(blocks), max(1, len(blocks) // 4)):
        write("snapshot", f"session-block-{i}", b"\0" + blocks[i][1])
        write("snapshot", f"session-framed-{i}", b"\3" + framed[i])
    write("snapshot", "session-blocks", b"\3" + b"".join(framed)[:SEED_BYTES_MAX])
    write("snapshot", "session-aux", b"\7auxes" + b"".join(framed)[:SEED_BYTES_MAX])
    with open(paths[0], "rb") as file:
        write("snapshot", "session-file", b"\0" + file.read()[:SEED_BYTES_MAX])


# ── gossip ────────────────────────────────────────────────────────────────────────────────────────

def gossip_items():
    def head(kind, a, b, number):
        return struct.pack("<BBBBQQ", kind, a, b, 0, number, number)
    states = [head(1, state, 2 if state == 1 else 0, 2) + struct.pack("<Q", 1 << 24 | state) +
              (struct.pack("<QQ", 3, 4) if state == 1 else b"") for state in range(4)]
    # This state declares the receiver dead.
    states.append(head(1, 2, 0, 1) + struct.pack("<Q", 1 << 24))
    advice = (head(2, 8, 5, 3) + struct.pack("<QHHHHIIQ", 9, 8001, 7001, 0, 0, 10, 256, 1 << 20) +
              b"10.0.0.30.1.0")
    return states + [advice]


def make_gossip():
    for kind in range(1, 6):
        head = (struct.pack("<IBBBB", 0x314f474d, kind, kind & 1, 0, 0) +
                struct.pack("<11Q", 1, 2, 2, 1, 1, 1, 1, 1, 1 << 24, 3 if kind > 1 else 0, 1))
        packets = [head + item for item in gossip_items()] + [head + b"".join(gossip_items())]
        write("gossip", f"packet-{kind}",
              b"".join(struct.pack("<H", len(packet)) + packet for packet in packets))


# ── who leads what ────────────────────────────────────────────────────────────────────────────────

def varint(value):
    data = b""
    while value >= 0x80:
        data += bytes([value & 0x7f | 0x80])
        value >>= 7
    return data + bytes([value])


def make_hints():
    config = b"\1\3" + b"".join(struct.pack("<QQB", node, 77, 1) for node in (2, 3, 5))
    joint = b"\1\2" + struct.pack("<QQBQQB", 2, 77, 2, 3, 77, 5)

    def entry(partition, term, flags, left, members):
        return (varint(partition) + varint(term) + bytes([flags]) + varint(left) +
                struct.pack("<H", len(members)) + members)
    entries = [entry(0, 1, 0, 0, config), entry(3, 300, 4, 1 << 30, joint),
               entry(9, 2, 1, 0, b""), entry(15, (1 << 48) - 1, 0, (1 << 64) - 1, config)]
    # First byte: 0 hints, 1 groups asked for, 2 groups that are gone, 3 a report.
    for is_all in range(2):
        for count in (0, 1, len(entries)):
            write("hints", f"hints-{'all' if is_all else 'changes'}-{count}",
                  struct.pack("<BBBQII", 0, 2, is_all, 7, 5, count) + b"".join(entries[:count]))
    write("hints", "report", b"\3" + struct.pack("<4BHHI4Q3QB", 1, 1, 50, 5, 2, 1, 0, 7, 99, 3, 1,
                                                 2, 3, 4, 2) + b"0.3.0" + b"\0\0")
    write("hints", "ask", b"\1" + struct.pack("<4H", 0, 3, 15, 0xffff))
    write("hints", "gone", b"\2" + struct.pack("<HQQHQQ", 3, 7, 99, 15, (1 << 48) - 1, 0))


def make_groups():
    def entry(kind, group, body):
        return struct.pack("<QQQBBHI", 70, 5, 1000, kind, 0, group, 0) + body
    config = b"\1\3" + b"".join(struct.pack("<QQB", node, 77, 1) for node in (2, 3, 5))
    layout, attempt = struct.pack("<QIQQ", 2, 4, 70, 1005), struct.pack("<QIQ", 3, 1, 2005)
    parts = [entry(2, 8, b"effects"), entry(1, 11, b"a command")]
    write("groups", "layout", layout)
    write("groups", "begin", struct.pack("<QQQI", 70, 1005, 2, 4) + config)
    write("groups", "end", entry(8, 0x400a, struct.pack("<QQ", 2, 1005)))
    write("groups", "commands",
          struct.pack("<QQQBBHIQ", 70, 5, 1000, 128 + 9, 5 << 1, 0x400a, 2, 901) +
          struct.pack("<HHIQ4Q", 3, 0x8000 + 8, 17, 900, 2, 1, 6, 5) + b"one" +
          struct.pack("<HHIQ", 7, 11, 18, 901) + b"another")
    write("groups", "batch",
          entry(7, 0x400a, b"".join(struct.pack("<I", len(part)) + part for part in parts)))
    for kind, name in enumerate(("begin", "commit", "abort"), 1):
        write("members", f"layout-{name}", bytes([5, kind]) + attempt + struct.pack("<Q", 1))
    with open(os.path.join(HERE, "corpus", "members", "list"), "rb") as file:
        write("members", "list-with-layout",
              file.read() + struct.pack("<BQ", 5, 4) + layout + attempt + bytes(8))


# ── values of Redis ───────────────────────────────────────────────────────────────────────────────

VALUES = {
    "string": ["SET", "k", "hello"], "string-compressed": ["SET", "k", "abc" * 30],
    "list": ["RPUSH", "k", "a", "", "12", "-1000", "70000", "-5000000000", "x" * 70],
    "list-plain": ["RPUSH", "k", "y" * 9000, "a"],
    "set": ["SADD", "k", "a", "", "12"], "set-numbers": ["SADD", "k", "1", "-2", "70000"],
    "hash": ["HSET", "k", "a", "1", "", "b"], "hash-long": ["HSET", "k", "a", "v" * 65],
    "zset": ["ZADD", "k", "1", "a", "0.5", "b", "-inf", "c"],
    "zset-long": ["ZADD", "k", "1", "m" * 65, "0.5", "b", "-inf", "c"],
}
STREAM = [["XADD", "k", "5-1", "name", "a", "size", "7"],
          ["XADD", "k", "6-1", "name", "b", "size", ""],
          ["XADD", "k", "7-1", "other", "1"], ["XDEL", "k", "7-1"],
          ["XGROUP", "CREATE", "k", "g", "0"], ["XGROUP", "CREATECONSUMER", "k", "g", "idle"],
          ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "k", ">"]]
DUMP_FOOTER_BYTES = 10


def make_values():
    with harness.Server(kind="redis") as server:
        for name, words in VALUES.items():
            server.command("DEL", "k")
            server.command(*words)
            write("rdb", "redis-" + name, server.command("DUMP", "k")[:-DUMP_FOOTER_BYTES])
        server.command("DEL", "k")
        for words in STREAM:
            server.command(*words)
        write("rdb", "redis-stream", server.command("DUMP", "k")[:-DUMP_FOOTER_BYTES])


def make_stream_block():
    """Makes a seed from a snapshot's block that holds a stream."""
    with tempfile.TemporaryDirectory() as directory:
        with harness.Server("--partitions", "16", directory=directory) as server:
            for words in STREAM + [["SAVE"]]:
                server.command(*words)
            server.kill()
        paths = glob.glob(os.path.join(directory, "data", "snap-*.mdb"))
        _, body = max((block for path in paths for block in blocks_of(path)),
                      key=lambda block: len(block[1]))
        write("snapshot", "stream-block", b"\0" + body)


def make_files():
    with harness.Server(kind="redis") as server:
        for name, words in VALUES.items():
            server.command(words[0], name, *words[2:])
            server.command("PEXPIREAT", name, 4102444800000)
        server.command("SAVE")
        with open(os.path.join(server.directory, "dump.rdb"), "rb") as file:
            write("rdb_file", "redis-types", file.read())
        server.command("FLUSHALL")
        server.command("XADD", "stream", "1-1", "a", "b")
        server.command("XGROUP", "CREATE", "stream", "g", "0")
        server.command("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")
        server.command("FUNCTION", "LOAD",
                       "#!lua name=l\nredis.register_function('f', function() return 1 end)")
        server.command("SAVE")
        with open(os.path.join(server.directory, "dump.rdb"), "rb") as file:
            write("rdb_file", "redis-stream", file.read())


def make_series():
    write("series", "buckets", b"AGGREGATION twa,std.s,last 70 EMPTY FILTER_BY_VALUE 0 9 COUNT 9 ")
    write("series", "options", b"RETENTION 9 IGNORE 1 2 CHUNK_SIZE 48 LABELS a b 1.5e3 ")
    # The key of this partial result is also the query.  The size chooses the command.
    for at, key in enumerate((
            b"a=(x,y) b!= ", b"SELECTED_LABELS a FILTER a=x ",
            b"WITHLABELS FILTER a=x GROUPBY a REDUCE avg ",
            b"COUNT 2 AGGREGATION max 5 SELECTED_LABELS a FILTER a=x GROUPBY a REDUCE min ")):
        key += b"x" * ((at - len(key) - 26) % 4)
        write("series", f"labels-{at}",
              bytes([len(key)]) + key + b"\4\1a\1x" + struct.pack("<IQd", 16, 5, 1.5))
    write("series", "rule", bytes([10, 3, 0, 12, 0, 0, 0, 0, 0, 4, 2, 25, 4, 7, 6, 2, 20]))
    write("series", "chunk", bytes([2, 20, 0, 20, 1, 2, 2, 0, 1, 9]))
    with harness.Server("--partitions", "16") as server, wire_client(server) as client:
        for key in "COMPRESSED", "UNCOMPRESSED":
            raw_reply(client, f"TS.CREATE {key} RETENTION 900 ENCODING {key} LABELS a b".split())
            for at in range(9):
                raw_reply(client, ["TS.ADD", key, str(at ** 3), str(at / 4)])
            write("rdb", "series-" + key.lower(), server.command("DUMP", key)[:-10])


def make_filters():
    for model in bloom_model.Valkey(0.1, 2, 2), bloom_model.Redis(0.1, 2, 2):
        for item in b"a", b"b", b"c":
            model.add(item)
        write("rdb", "bloom-" + type(model).__name__.lower(), model.value())
    for capacity in 1, 100000:
        header = bloom_model.Redis(0.01, capacity, 2).header()
        write("bloom", f"capacity-{capacity}",
              bytes([1, len(header)]) + header + b"\3\1a\2\5\2xy\3\1b\3\0")


def make_documents():
    text = r'{"a":[1,-2.50,1e-7,0.30000000000000004,[]], "b":{"a":"ab\u00e9\n long","c":null}}'
    write("document", "text", text.encode())
    write("document", "duplicates", rb'{"a":true,"\ud83d\uded2":{"b":1,"b":2},"a":false}')
    write("document", "cbor", bytes.fromhex("a2616e9f21f6f93e00ff6176d855480000003f40008047"))
    write("document", "floats", b"[[0.1, -65504,6e-8,3.14159],[1e38,1],[1,null]]")
    write("document", "halves", bytes.fromhex("82d85444662e0100da0001000044cd3d7f7f"))
    write("rdb", "json-2", bytes.fromhex("078145e25238df912c02") + b"\5\3[1]\2\1\5\1i\5\1f\0")
    paths = ["$..*", "a[-1]", "$.a[::-2,1:3]", "$..['a',\"b\",0]",
             "$..[?@>=1 && !(@.c||@==$.a[0])]",
             "$[?length(@.a)>count(@.*) || value(@..c) in [null,{'a':1}]]",
             r'$..[?@=~"(?i)^(A|[^x-z\\d]){1,3}.*\\b$" || match(@,$.b.a)]',
             "$..[?@.*>$..a[*] || @[?@!=$[0]] nin $.b.* || @..a=~$.*.a]", "$['a\tb',?@=='\r']"]
    for number, path in enumerate(paths):
        write("document_path", f"path-{number}", f"{path}\n{text}".encode())


def make_searches():
    write("search_schema", "hash", b"i PREFIX 2 a b STOPWORDS 2 x Y LANGUAGE german SCORE 0.5 "
          b"SCHEMA t AS u TEXT WEIGHT 2 NOSTEM SORTABLE UNF g TAG SEPARATOR | INDEXEMPTY p GEO")
    write("search_schema", "json", b"i ON JSON SCHEMA $.a[*] AS n NUMERIC NOINDEX $..v VECTOR HNSW "
          b"10 TYPE FLOAT64 DIM 3 DISTANCE_METRIC IP M 4 EPSILON 0.1 INDEXMISSING")
    write("search_schema", "filter", b"i FILTER @n>1||lower(@x)==@__key SCHEMA m AS n NUMERIC")
    vector = "PARAMS 4 v aaa?bbb? k 3 DIALECT 2"
    requests = [
        r'0 `@t|u:red ap*|-"green pear" ~%plum% @g:{a\-b|*c}` WITHSCORES FILTER n (1 inf',
        "2 `@n:[(1 +inf]|@p:[1 2 300 km]` SORTBY u DESC WITHSORTKEYS RETURN 4 $.a AS b n LIMIT 1 2",
        f"0 `(ismissing(@n)|@n>=$k)=>[KNN $k @v $v EF_RUNTIME 5 AS d]` SORTBY t {vector}",
        f"3 `@v:[VECTOR_RANGE 9 $v]=>{{$YIELD_DISTANCE_AS:d;$weight:2}}` LOAD * {vector}",
        "1 * APPLY split(@g) AS s GROUPBY 1 @s REDUCE COUNT 0 AS c REDUCE TOLIST 1 @t REDUCE "
        "QUANTILE 2 @n 0.5 REDUCE FIRST_VALUE 4 @t BY @n DESC REDUCE RANDOM_SAMPLE 2 @n 1 REDUCE "
        "STDDEV 1 @n SORTBY 2 @c DESC MAX 2 GROUPBY 0 REDUCE AVG 1 @c",
        "1 * LOAD * FILTER exists(@n)&&!(@n%2^-1>=3||@t=='a') APPLY geodistance(@p,1,2) LIMIT 1 3",
        "3 red ADDSCORES APPLY format('%s%%%s',substr(upper(@t),-2,1),contains(@t,'e')) APPLY "
        "case(log(@n),parsetime(timefmt(month(@n),'%F'),'%F'),null) AS w SORTBY 1 @w",
        r"0 `((($w*|red) @g:{$g $w|x})|%$w%)` SCORER TFIDF WITHSCORES INKEYS 3 a c z "
        r"PARAMS 4 w r\-d g x\ y DIALECT 3",
        "2 `~red=>[KNN 2 @v $v]` RETURN 3 $..* g $.a INKEYS 2 a b PARAMS 2 v aaa?bbb?",
        "3 * LOAD 4 $.a[*] AS a g APPLY @n+@a AS n FILTER exists(@g) SORTBY 1 @t DIALECT 3",
        "t g"]
    for number, request in enumerate(requests):
        write("search_request", f"request-{number}", f"{request}\n\x0b\x01".encode())
    write("search_request", "cursor", b"1 * WITHCURSOR COUNT 2 MAXIDLE 9.5 LOAD * LOAD 1 @g "
          b"APPLY split(@g) AS s APPLY 1/3 AS x\n\x0b\x01")
    indexes = {
        "text": "i LANGUAGE greek SCHEMA t TEXT SORTABLE INDEXEMPTY g TAG INDEXMISSING\n"
        "at `ΟΔΟΣ red pear` g x,Ⱥ\nbt ``\nct red g y\nat `red pear`\n"
        '?`"red pear"|%rad% -@g:{*y}` WITHSCORES\n?ismissing(@g)|re* SORTBY t DESC DIALECT 2\n'
        "!* LOAD * GROUPBY 1 @g REDUCE TOLIST 1 @t",
        "filter": "i FILTER `@n%2==1&&(!exists(@x)||startswith(@__key,'kb'))` SCHEMA n NUMERIC "
        "g TAG t TEXT WEIGHT 0.5\nan 1 g x,Y t `run runs`\nbn 3 x 1 g y t run\ncn 2 g z\n#g\n"
        "?run SCORER TFIDF WITHSCORES\nan 1 x 1\n#g",
        "matches": "i ON JSON FILTER @n>0 SCHEMA $..n AS n NUMERIC $.g[*] AS g TAG\n"
        'a{"n":1,"g":["x",true],"o":{"n":[2]}}\nb{"n":0,"g":[]}\n#g\n'
        "?* RETURN 3 n g $..* DIALECT 3\n!* GROUPBY 1 @g REDUCE SUM 1 @n DIALECT 3",
        "numbers": "i SCHEMA n NUMERIC m NUMERIC NOINDEX p GEO\nan inf p 180,85\nbn -0 m 1 p 0,0\n"
        "?* SORTBY m DESC\n?`@p:[1 90 1e300 km] -@n:[(0 inf]` SORTBY n\n"
        "!* APPLY timefmt(@n) GROUPBY 0 REDUCE QUANTILE 2 @n 1",
        "json": "i ON JSON SCHEMA $..t AS t TEXT $.g AS g TAG SORTABLE $.n AS n NUMERIC "
        "$.v AS v VECTOR FLAT 6 TYPE FLOAT64 DIM 1 DISTANCE_METRIC IP\n"
        'a{"t":["x\\u0000y",""],"g":[true,null],"n":[1,1e308],"v":[[0],[1e308]]}\n'
        'b{"g":"","v":[1]}\n'
        "?`~x=>[KNN 2 @v $b]` SORTBY g PARAMS 2 b aaaaaaaa DIALECT 2\n"
        "?* SORTBY n RETURN 2 t $.g[0]",
    }
    for metric in ("L2", "IP", "COSINE"):
        indexes[metric.lower()] = (
            "i SCHEMA v VECTOR HNSW 10 TYPE FLOAT32 DIM 2 M 2 EF_RUNTIME 1 "
            f"DISTANCE_METRIC {metric}\n"
            + "".join(f"{key}v aaa{key}aaa?\n" for key in "0189=>@ABab~")
            + "zv \0\0\0\0\0\0\0\0\n.\na\nb\n.\n?`*=>[KNN 1 @v $b]` PARAMS 2 b aaa?aaa~ DIALECT 2\n"
            "?`@v:[VECTOR_RANGE 1 $b]` PARAMS 2 b aaa?aaa? DIALECT 2"
        )
    for kind, dimensions in ("FLOAT16", 2), ("BFLOAT16", 2), ("INT8", 4), ("UINT8", 4):
        vector = f"VECTOR HNSW 8 TYPE {kind} DIM {dimensions} M 2 DISTANCE_METRIC COSINE\n"
        asked = "?`*=>[KNN 2 @v $b]` PARAMS 2 b a?a1 DIALECT 2"
        indexes[kind.lower()] = ("i SCHEMA v " + vector
                                 + "".join(f"{key}v a?a{key}\n" for key in "019=Aa~")
                                 + ".\na\n.\n" + asked)
        indexes[kind.lower() + "-json"] = (
            "i ON JSON SCHEMA $.v AS v " + vector
            + "".join(f'{key}{{"v":{[number, 1, 0, 7][:dimensions]}}}\n'
                      for key, number in zip("abcde", (127, 256, -1, 1e-7, 65519))) + asked)
    for name, lines in indexes.items():
        write("search_index", name, lines.encode())


def main():
    make_searches()
    make_filters()
    make_documents()
    make_series()
    make_requests()
    make_values()
    make_stream_block()
    make_files()
    make_gossip()
    make_hints()
    make_groups()
    with harness.Server("--partitions", "16") as server:
        make_replies(server)
        make_options(server)
    with tempfile.TemporaryDirectory() as directory:
        with harness.Server("--partitions", "16", directory=directory) as server:
            with wire_client(server) as client:
                for words in SESSION + SESSION[:-2]:
                    raw_reply(client, words)
                raw_reply(client, ["SAVE"])
            server.kill()
            make_logs(directory)
            make_snapshots(directory)


if __name__ == "__main__":
    main()
