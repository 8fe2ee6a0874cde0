#!/usr/bin/python3
"""differential_scripts.py [SEED [ROUNDS]] - random scripts get the same replies from minidb and
from redis-server, in RESP2 and RESP3: what they call and return, the language, patterns, struct,
cmsgpack, cjson and bit.  Tables have at most one key that is no index, since the order of keys is
open.  Release 0.3.0 is compared too, also with changed settings of cjson."""

import os
import random
import shutil
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "lib"), os.path.join(HERE, "..", "e2e"),
                os.path.join(HERE, "..", "released")]

import builds                                                      # noqa: E402
import harness                                                     # noqa: E402
import summary                                                     # noqa: E402
import wire                                                        # noqa: E402

ROUNDS = 1500
# Any values as one text: replies would hide fractions, and what follows a nil.
SHOW = """local function show(...)
  local out = {}
  for i = 1, select('#', ...) do
    local v = select(i, ...)
    if type(v) == 'table' then
      local parts = {}
      for k, x in pairs(v) do parts[#parts + 1] = show(k) .. '=' .. show(x) end
      table.sort(parts)
      out[i] = '{' .. table.concat(parts, ',') .. '}'
    elseif type(v) == 'number' then out[i] = v ~= v and 'nan' or string.format('%.17g', v)
    elseif type(v) == 'string' then out[i] = string.format('%q', v)
    else out[i] = type(v) == 'userdata' and 'null' or tostring(v) end
  end
  return table.concat(out, ' ')
end
"""
NUMBERS = ["0", "1", "-1", "2", "-32", "-33", "127", "128", "-128", "-129", "255", "256", "65535",
           "65536", "-32768", "-32769", "2^31", "-2^31", "-2^31-1", "2^32", "2^53", "1.5", "-0.25"]
PATTERN_ITEMS = ["a", "b", "1", ".", "%a", "%d", "%S", "%w", "%p", "%z", "%.", "%%", "[ab]", "[^a]",
                 "[a-c1]", "[%d_]", "[]a]", "[a-]", " "]
PATTERN_ODDS = ["(", ")", "()", "%1", "%2", "%0", "%b()", "%f[%w]", "^", "$", "%", "[", "%b", "%f",
                "]", "-", "*"]
JSON_SCALARS = ["0", "-0", "12", "-7", "1.5", "1e3", "2E-2", "123456789012345",
                "1234567890123456789", "true", "false", "null", '""', '"a/b"',
                r'"\n\"\\\/\b\f\r\t"', '"é\x7f\x01"', r'"\u0000\u00e9x\u20AC"',
                r'"a\ud83d\ude00"']
JSON_ODDS = [*'{}[]:,"\\ \t\0-+.ex0', "0x1f", "012", "inf", "-Infinity", "NaN", "nan", "nul", "tru",
             "1e999", r"\u12", r"\ud800", r"\udc00", r"\ud800\u0041", r"\q"]
JSON_SETTINGS = ["encode_sparse_array", "encode_max_depth", "decode_max_depth",
                 "encode_keep_buffer", "encode_number_precision", "encode_invalid_numbers",
                 "decode_invalid_numbers"]


def shown(code):
    return f"{SHOW}return show(pcall(function() {code} end))"


def text(rng, letters="ab1 (.)c_\0", most=10):
    return "".join(rng.choices(letters, k=rng.randrange(most)))


def value(rng, depth=0):
    kind = rng.randrange(7 if depth < 3 else 4)
    if kind < 2:
        return rng.choice(NUMBERS)
    if kind == 2:
        return rng.choice(["true", "false", "''", "'a/\"\\n'", "('x'):rep(32)", "('y'):rep(256)"])
    if kind == 3:
        return f"'{text(rng, 'abc')}'"
    if kind == 4:
        return f"{{{rng.choice(['k', '[7]', '[1.5]'])}={value(rng, depth + 1)}}}"
    count = rng.choice([0, 1, 2, 3, 16 if depth == 2 else 2])
    return "{" + ",".join(value(rng, depth + 1) for _ in range(count)) + "}"


def pattern(rng, depth=0):
    parts = []
    for _ in range(rng.randrange(1, 4)):
        kind = rng.random()
        parts.append(rng.choice(PATTERN_ODDS) if kind < 0.15 else
                     f"({pattern(rng, depth + 1)})" if kind < 0.35 and depth < 2 else
                     rng.choice(PATTERN_ITEMS) + rng.choice(["", "", "*", "+", "-", "?"]))
    return "".join(parts)


def patterns(rng):
    code = rng.choice([
        "return ARGV[1]:find(ARGV[2], ARGV[4])",
        "return ARGV[1]:find(ARGV[2], ARGV[4], true)",
        "return ARGV[1]:match(ARGV[2], ARGV[4])",
        "local t = {} for a, b in ARGV[1]:gmatch(ARGV[2]) do t[#t + 1] = {a, b} end return t",
        "return ARGV[1]:gsub(ARGV[2], ARGV[3])",
        "return ARGV[1]:gsub(ARGV[2], ARGV[3], ARGV[4])",
        "return ARGV[1]:gsub(ARGV[2], {a='A', b=false, ['1']={}})",
        "return ARGV[1]:gsub(ARGV[2], function(a, b) return b or (a ~= 'a' and show(a)) end)"])
    return [shown(code), 0, text(rng), pattern(rng), text(rng, "x%012", 4), rng.randrange(-4, 12)]


def structs(rng):
    form = rng.choices(["b", "B", "h", "H", "l", "L", "T", "i", "I", "i3", "I5", "i8", "f", "d",
                        "x", "s", "c2", "c0", "c", "<", ">", "!", "!4", " "], k=rng.randrange(5))
    values = ["'abc'" if one[0] in "sc" else rng.choice(NUMBERS) for one in form
              if one[0].isalpha() and one != "x"]
    if rng.random() < 0.1:
        form.append(rng.choice(["!3", "i33", "?", "b", "c9", "c99999999999"]))
    arguments = ", ".join(["ARGV[1]", *values])
    code = rng.choice([f"return struct.pack({arguments})",
                       f"return struct.unpack(ARGV[1], struct.pack({arguments}))",
                       "return struct.unpack(ARGV[1], ARGV[2], tonumber(ARGV[3]))"])
    if "?" not in form and rng.random() < 0.1:
        code = "return struct.size(ARGV[1])"
    data = bytes(rng.choices([0, 1, 2, 65, 255], k=rng.randrange(24)))
    return [shown(code), 0, "".join(form), data, rng.randrange(4)]


def packing(rng):
    one, other = value(rng), value(rng)
    code = rng.choice([f"return cmsgpack.pack({one}, {other})",
                       f"return cmsgpack.unpack(cmsgpack.pack({one}, {other}))",
                       f"return cjson.encode({one})",
                       f"return cjson.decode(cjson.encode({one}))",
                       "return cmsgpack.unpack(ARGV[1])",
                       "return cmsgpack.unpack_one(ARGV[1], ARGV[2])",
                       "return cmsgpack.unpack_limit(ARGV[1], ARGV[3], ARGV[2])"])
    tags = [0, 1, 2, 0x81, 0x92, 0xa1, 0xff, *range(0xc0, 0xe0)]
    data = bytes(rng.choice(tags if rng.random() < 0.4 else [0, 0, 1])
                 for _ in range(rng.randrange(12)))
    return [shown(code), 0, data, rng.randrange(-1, 4), rng.randrange(3)]


def bits(rng):
    name = rng.choice("tobit bnot band bor bxor lshift rshift arshift rol ror bswap tohex".split())
    odd = ["2.5", "-3.5", "2^51+3", "2^53+2", "1e300", "1/0", "'0x1f'", "'a'", "nil", "{}"]
    words = [rng.choice([rng.choice(NUMBERS + odd), str(rng.randrange(-2 ** 33, 2 ** 33))])
             for _ in range(rng.choice([0, 1, 2, 2, 2, 4]))]
    if name == "tohex" and len(words) > 1:      # -2^31 digits crash an older Redis
        words[1] = rng.choice([str(rng.randrange(-10, 11)), rng.choice(["nil", "2.5", "'3'"])])
    return [shown(f"return bit.{name}({', '.join(words)})"), 0]


def arithmetic(rng):
    other = rng.choice(NUMBERS[:12])
    return [shown(rng.choice([
        f"math.randomseed({other}) return math.random(), math.random(9), math.random({other}, 99)",
        f"return ('ab'):rep({other}):len(), unpack({{1, 2, 3}}, 2, {rng.randrange(-1, 6)})",
        "local t = {} for i = 1, 40 do t[i] = i * 7 % 41 end table.sort(t) "
        f"table.insert(t, {rng.randrange(1, 41)}, 0) return table.remove(t, 3), t"])), 0]


def language(rng):
    number = rng.choice([rng.choice(NUMBERS), f"{rng.randrange(10 ** 14)}5",
                         f"{rng.randrange(999)} / 8", repr(rng.random() * 10 ** rng.randrange(20))])
    holes = ", ".join(rng.choices(["1", "nil"], k=rng.randrange(9)))
    form = rng.choice(["%d", "%5.2f", "%.0f", "%g", "%.3e", "%s", "%q"])
    one, other = (rng.choice(["", "", "x" * 4095]) + text(rng, "ab\0é", 4) for _ in range(2))
    digits = rng.choice([text(rng, "0123456789", 20), text(rng, "01 .e-xb\0", 6)])
    return [shown(rng.choice([
        f"return {number} .. '', ('{form}'):format({number} % 2^31), ({number}) % 7",
        f"return #{{{holes}}}, unpack({{{holes}}})",
        "return ARGV[1] < ARGV[2], ARGV[1] <= ARGV[2], ARGV[1] .. 'a' == ARGV[2]",
        "return tonumber(ARGV[3]), tonumber(ARGV[3], 16), ARGV[3] + 1"])), 0, one, other, digits]


def json_text(rng, depth=0):
    kind = rng.randrange(4 if depth < 3 else 2)
    if kind < 2:
        return rng.choice(JSON_SCALARS)
    parts = [json_text(rng, depth + 1) for _ in range(rng.randrange(4))]
    if kind == 2:
        return "[" + rng.choice([",", " ,\n"]).join(parts) + "]"
    return "{" + ",".join(f'"{text(rng, "abc", 4)}": {part}' for part in parts) + "}"


def json_texts(rng):
    """Good ones, and ones with a mistake or two."""
    document = json_text(rng)
    for _ in range(rng.randrange(3)):
        at = rng.randrange(len(document) + 1)
        document = document[:at] + rng.choice(["", *JSON_ODDS]) + document[at + rng.randrange(3):]
    return [shown("return cjson.decode(ARGV[1])"), 0, document]


def json_settings(rng):
    """In Redis they would outlast the script.  Short keys keep their order between releases."""
    lines = []
    for name in rng.sample(JSON_SETTINGS, rng.randrange(4)):
        words = rng.choices(["true", "false", "'on'", "'null'", "nil", "0", "1", "2", "3", "15"],
                            k=rng.choice([0, 1, 1, 1, 1, 2, 3, 4]))
        lines.append(f"show(pcall(function() return cjson.{name}({', '.join(words)}) end))")
    keys = rng.sample([1, 2, 3, 5, 11, 30, 0, 1.5, "'k'", "'id'"], rng.randrange(4))
    odd = rng.choice(["0/0", "1/0", "-1/0", "-1/(1/0)", "1/3", "10^14", "10^14-1", "999", "type",
                      "cjson.null", "{[true]=1}", "ARGV[1]", value(rng)])
    table = "{" + ", ".join(f"[{key}]={odd}" for key in keys) + "}"
    lines.append(rng.choice([f"cjson.encode({table})", f"cjson.encode({odd})", "cjson.encode()",
                             "cjson.decode(ARGV[2])", "cjson.encode(cjson.decode(ARGV[2]))"]))
    lines[-1] = f"show(pcall(function() return {lines[-1]} end))"
    return [shown("return " + ", ".join(lines)), 0, rng.randbytes(9), json_texts(rng)[2]]


def command(rng):
    key, other = (f"'{rng.choice('abcd')}'" for _ in range(2))
    number, word = rng.choice(NUMBERS), f"'{text(rng, 'xyz', 3)}'"
    return rng.choice([
        f"'set', {key}, {number}", f"'set', {key}, {word}, 'nx', 'get'", f"'get', {key}",
        f"'incrby', {key}, {number}", f"'append', {key}, {word}", f"'del', {key}, {other}",
        f"'mget', {key}, {other}", f"'rename', {key}, {other}", f"'type', {key}",
        f"'rpush', {key}, {word}, {number}", f"'lpop', {key}, 2", f"'lrange', {key}, 0, -1",
        f"'rpoplpush', {key}, {other}", f"'hset', {key}, 'f', {word}", f"'hgetall', {key}",
        f"'sadd', {key}, 'm'", f"'smembers', {key}",
        f"'zadd', {key}, {rng.randrange(9) / 2}, {word}",
        f"'zrange', {key}, 0, -1, 'withscores'", f"'zscore', {key}, {word}", f"'zpopmin', {key}",
        f"'expireat', {key}, 2^32", f"'expiretime', {key}", f"'keys', {key}", "'dbsize'",
        f"'select', {rng.choice([0, 0, 1, 16])}", "'flushdb'", "'ping'", f"'echo', {number}",
        f"'set', {key}", "'nothing'", "'get', {}", "'multi'"])


def calls(rng):
    lines = ["local t = {}"]
    for _ in range(rng.randrange(1, 7)):
        call = f"redis.{rng.choice(['call', 'pcall', 'pcall', 'pcall'])}({command(rng)})"
        lines.append(f"redis.setresp({rng.choice([2, 3])})" if rng.random() < 0.15 else
                     f"t[#t + 1] = {call}")
    return ["\n".join([*lines, "return t"]), 0]


def results(rng):
    one = value(rng)
    result = rng.choice([one, one, f"{{ok={one}}}", f"{{map={{k={one}}}}}", "{set={k=1}}",
                         f"{{double={rng.choice(NUMBERS)}}}", f"{{1, {{err='A b'}}, {one}}}",
                         "{verbatim_string={format='txt', string='a'}}",
                         f"redis.error_reply('{rng.choice(['', 'A', 'A b', '-A b'])}')",
                         f"error({rng.choice(NUMBERS)})", "error({err='A b'})", "nil + 1",
                         "{pcall(redis.call, 'incr')}", "redis.status_reply(1)"])
    return [f"redis.setresp({rng.choice([2, 3])}) return {result}", 0]


def comparable(reply):
    """With the types that RESP3 tells apart."""
    if isinstance(reply, (list, tuple)):
        return (type(reply).__name__, [comparable(one) for one in reply])
    return (type(reply).__name__, reply)


def differences(rng, make, connections, rounds):
    found = 0
    for _ in range(rounds):
        words = [word if isinstance(word, bytes) else str(word).encode()
                 for word in ["EVAL", *make(rng)]]
        ours, theirs = (connection.call(words) for connection in rng.choice(connections))
        if comparable(ours) != comparable(theirs):
            words[1] = words[1].replace(SHOW.encode(), b"")
            print(f"{make.__name__}: {words}\n  minidb {ours!r}\n  other  {theirs!r}")
            found += 1
            if found == 5:
                break
    return found


def failures(other, kinds, seed, rounds):
    with other, harness.Server("--appendonly", "no") as minidb:
        connections = [(wire.Tcp(minidb.port, "minidb").connect(protocol),
                        wire.Tcp(other.port, other.kind).connect(protocol))
                       for protocol in ("resp2", "resp3")]
        return [differences(random.Random(seed), make, connections, rounds) > 0 for make in kinds]


def main():
    seed = int(sys.argv[1]) if len(sys.argv) > 1 else 1
    rounds = int(sys.argv[2]) if len(sys.argv) > 2 else ROUNDS
    kinds = [results, language, patterns, structs, packing, json_texts, arithmetic, bits]
    failed, skipped = [], {}
    if shutil.which("redis-server"):
        failed += failures(harness.Server("--appendonly", "no", kind="redis"), [calls, *kinds],
                           seed, rounds)
    else:
        skipped["random scripts beside Redis"] = "redis-server is not installed"
    if builds.missing("0.3.0") is None:         # the last release with Debian's lua-cjson
        failed += failures(harness.Server("--appendonly", "no", program=builds.server("0.3.0")),
                           [*kinds, json_settings], seed, rounds)
    else:
        skipped["random scripts beside release 0.3.0"] = builds.missing("0.3.0")
    return summary.end(failed.count(False), failed.count(True), skipped)


if __name__ == "__main__":
    sys.exit(main())
