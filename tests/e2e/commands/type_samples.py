"""type_samples.py - values of each type of src/storage/types.def, for test_types.py.

A sample is three functions of a key, which return commands.  Replies must not depend on the time
or on chance, and none may be an error.
"""

import hashlib
import json
import re
from collections.abc import Callable
from typing import Any, NamedTuple

Commands = list[tuple[Any, ...]]
FAR_MS = 4102444800000


class Sample(NamedTuple):
    make: Callable[[str, list[str]], Commands]      # a value of about the size of these texts
    change: Callable[[str, int], Commands]          # a small change, another for each number
    read: Callable[[str], Commands]                 # all that the value holds
    in_order: Callable[[Any], Any] = lambda reply: reply    # for reads whose order is undefined


def texts(count: int, size: int) -> list[str]:
    """Distinct, and hard to compress."""
    return [hashlib.shake_128(b"%d" % n).hexdigest(size // 2) for n in range(count)]


def numbered(items: list[str]) -> list[Any]:
    return [word for pair in enumerate(items) for word in pair]


# By the name that TYPE answers.
SAMPLES = {
    "string": Sample(
        make=lambda key, items: [("SET", key, "".join(items))],
        change=lambda key, n: [("SETRANGE", key, 2, n), ("APPEND", key, n)],
        read=lambda key: [("GET", key)]),
    "list": Sample(
        make=lambda key, items: [("RPUSH", key, *items)],
        change=lambda key, n: [("LPOP", key), ("RPUSH", key, n), ("LSET", key, 1, -n)],
        read=lambda key: [("LRANGE", key, 0, -1)]),
    "set": Sample(
        make=lambda key, items: [("SADD", key, *items)],
        change=lambda key, n: [("SADD", key, n, -n), ("SREM", key, n - 1)],
        read=lambda key: [("SMEMBERS", key)], in_order=sorted),
    "zset": Sample(
        make=lambda key, items: [("ZADD", key, *numbered(items))],
        change=lambda key, n: [("ZADD", key, n + 0.5, n), ("ZPOPMIN", key)],
        read=lambda key: [("ZRANGE", key, 0, -1, "WITHSCORES")]),
    "hash": Sample(
        make=lambda key, items: [("HSET", key, *numbered(items))],
        change=lambda key, n: [("HSET", key, f"f{n}", n, 0, n), ("HDEL", key, f"f{n - 1}")],
        read=lambda key: [("HGETALL", key)],
        in_order=lambda reply: sorted(zip(reply[::2], reply[1::2]))),
    "ReJSON-RL": Sample(
        make=lambda key, items: [("JSON.SET", key, "$", json.dumps(
            {"n": 0.5, "list": items[::2], "by": dict(enumerate(items[1::2]))}))],
        change=lambda key, n: [("JSON.NUMINCRBY", key, "$.n", n),
                               ("JSON.ARRINSERT", key, "$.list", 1, n),
                               ("JSON.MERGE", key, "$.by", f'{{"f{n}":[{n}],"f{n - 1}":null}}')],
        read=lambda key: [("JSON.GET", key), ("JSON.STRLEN", key, "$.by.0")]),
    "TSDB-TYPE": Sample(
        make=lambda key, items: [("TS.CREATE", key, "LABELS", "first", items[0]), ("TS.MADD", *(
            word for at, digits in enumerate(re.findall(".{12}", "".join(items)))
            for word in (key, 10 * at, int(digits, 16) / 7)))],
        change=lambda key, n: [("TS.ADD", key, 10 ** 9 + n, n / 4), ("TS.ADD", key, 10 * n + 5, n),
                               ("TS.DEL", key, 10 * n - 5, 10 * n - 5),
                               ("TS.ALTER", key, "RETENTION", 10 ** 10 + n)],
        read=lambda key: [("TS.RANGE", key, "-", "+"), ("TS.GET", key)]),
    "TDIS-TYPE": Sample(
        make=lambda key, items: [("TDIGEST.CREATE", key, "COMPRESSION",
                                  min(len("".join(items)) // 16 + 1, 100000)),
                                 ("TDIGEST.ADD", key, *(int(text[at:at + 12], 16) / 7
                                                        for text in items
                                                        for at in range(0, len(text), 16)))],
        change=lambda key, n: [("TDIGEST.ADD", key, n / 3, -n), ("TDIGEST.ADD", key, n * 1e12)],
        read=lambda key: [("TDIGEST.INFO", key), ("TDIGEST.QUANTILE", key, 0.5), ("DUMP", key)]),
    "stream": Sample(
        make=lambda key, items: [*(("XADD", key, f"1-{n}", *numbered(items[n:n + 4]))
                                   for n in range(0, len(items), 4)),
                                 ("XGROUP", "CREATE", key, "g", 0)],
        change=lambda key, n: [("XADD", key, f"2-{n}", "f", n),
                               ("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", key, ">")],
        read=lambda key: [("XRANGE", key, "-", "+"), ("XPENDING", key, "g")]),
    "CMSk-TYPE": Sample(
        make=lambda key, items: [("CMS.INITBYDIM", key, len("".join(items)) // 8, 3),
                                 ("CMS.INCRBY", key, *numbered(items)[1:], 1)],
        change=lambda key, n: [("CMS.INCRBY", key, n, n, "a", 1), ("CMS.INCRBY", key, -n, 2)],
        read=lambda key: [("CMS.INFO", key), ("CMS.QUERY", key, "a"), ("DUMP", key)]),
    "TopK-TYPE": Sample(    # few buckets, so that the changes decay them
        make=lambda key, items: [("TOPK.RESERVE", key, len(items), len(items), 2, 0.9),
                                 ("TOPK.ADD", key, *items)],
        change=lambda key, n: [("TOPK.ADD", key, n, "", "\0"), ("TOPK.INCRBY", key, -n, 9 + n)],
        read=lambda key: [("TOPK.LIST", key, "WITHCOUNT"), ("TOPK.QUERY", key, ""), ("DUMP", key)]),
    "MBbloom--": Sample(    # the small one grows with its changes
        make=lambda key, items: [("BF.INSERT", key, "CAPACITY", len("".join(items)) * 2 // 3,
                                  "ITEMS", *items)],
        change=lambda key, n: [("BF.MADD", key, *range(20 * n, 20 * n + 21)), ("BF.ADD", key, -n),
                               ("BF.LOADCHUNK", key, 9, f"{n:04}")],
        read=lambda key: [("BF.DEBUG", key), ("BF.MEXISTS", key, *range(-50, 0)), ("DUMP", key)]),
    "MBbloomCF": Sample(    # the small one grows with its changes
        make=lambda key, items: [("CF.RESERVE", key, len("".join(items)) + 8, "EXPANSION", 2),
                                 ("CF.INSERT", key, "ITEMS", *items)],
        change=lambda key, n: [("CF.INSERTNX", key, "ITEMS", *range(20 * n, 20 * n + 21)),
                               ("CF.ADD", key, -n), ("CF.DEL", key, 20 * n), ("CF.COMPACT", key),
                               ("CF.LOADCHUNK", key, 9, f"{n:04}")],
        read=lambda key: [("CF.DEBUG", key), ("CF.MEXISTS", key, *range(-50, 0)), ("DUMP", key)]),
}
