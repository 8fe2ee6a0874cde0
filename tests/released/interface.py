#!/usr/bin/python3
"""interface.py - what programs can rely on, as data: taken from a build, and held against one.

    MINIDB=... MINIDB_CLI=... tests/released/interface.py RELEASE    # its interface.json

It is taken once from each release.  test_released_interface.py takes the same from the build under
test: what is there more is fine, what is missing or different is a loss.

    options    each name with values it takes: as a flag, a variable and a line of the file;
               whether CONFIG SET takes them; its default
    names      of CONFIG GET
    commands   arity, places of keys, the words that arguments may be; subcommands likewise
    replies    requests, and the shape of their answers: fields and types, first words of errors
    exits      command lines, which may begin with variables, and their exit statuses
    feed       the lines of `minidb-cli changes`
    doctor     the fields of `minidb-cli doctor --json`, and the names of its checks
"""

import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable

import released                                                    # first: it finds the others
import cluster
import harness
import wire

# Values that are not the default, where there are others.
VALUES: dict[str, list[str]] = {
    "node-id": ["n-1.a_b"], "host": ["127.0.0.1"], "port": ["12001"], "data-dir": ["data"],
    "partitions": ["16", "1024"], "consistency": ["ANY", "QUORUM", "ALL", "STRONG"],
    "seed": ["127.0.0.1:12002", "127.0.0.1:12002,127.0.0.1:12003"], "cluster-port": ["12002"],
    "announce-host": ["127.0.0.1"], "slot-port": ["12003"], "zone": ["west"],
    "cluster-secret": ["a long secret"], "weight": ["2"], "replication-factor": ["1", "7"],
    "migrate-rate": ["0", "7"], "request-timeout": ["700"],
    "strong-reads": ["lease", "readindex", "local"],
    "heartbeat-ms": ["20"], "election-timeout-ms": ["500"], "appendonly": ["yes", "no"],
    "appendfsync": ["always", "everysec", "no"], "aof-segment-size": ["1mb", "65536"],
    "snapshot-log-size": ["0", "64k"], "recover": ["strict", "salvage"],
    "requirepass": ["a password"], "insecure": ["yes", "no"], "maxclients": ["100"],
    "maxmemory": ["1gb", "100m"], "timeout": ["60"],
    "maxmemory-policy": ["noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-random",
                         "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"],
    "client-output-buffer-limit": ["normal 1mb 0 0"],
    "log-level": ["debug", "info", "warn", "error"], "log-format": ["logfmt", "json"],
    "log-file": ["log"], "slowlog-log-slower-than": ["-1", "5"], "slowlog-max-len": ["9"],
    "latency-monitor-threshold": ["7"], "hz": ["25"],
    # since 0.2.0
    "cluster-secret-also": ["another secret"], "requirepass-also": ["another password"],
    "force-new-cluster": ["yes", "no"], "data-moved": ["yes", "no"], "chaos": ["yes", "no"],
    "scrub-interval": ["0", "60"], "scrub-rate": ["1mb"], "metrics-port": ["12004"],
    "enable-debug-command": ["no", "local", "yes"], "activedefrag": ["yes", "no"],
    "maxmemory-clients": ["100mb", "10%"], "hash-max-listpack-entries": ["7"],
    "bind": ["127.0.0.1"], "dir": ["data"], "loglevel": ["debug"], "logfile": ["log"],
    # since 0.3.0
    "ordered-pipelines": ["yes"], "groups": ["auto", "4", "on-demand"],
    "sentinel-master-name": ["main"],
    "client-list": ["node", "cluster"], "rejoin": ["yes"], "auto-upgrade": ["yes"],
    "initial-cluster-version": ["0.2", "0.3", "0.4", "0.5", "0.6", "0.7", "0.8"],
    "aclfile": ["/dev/null"], "acl-rescue": ["yes"],
    "acl-pubsub-default": ["resetchannels", "allchannels"], "acllog-max-len": ["9"],
    "tls-port": ["0"], "tls-auth-clients": ["yes", "no", "optional"],
    "tls-auth-clients-user": ["off", "cn"], "tls-cluster": ["no"], "tls-replication": ["no"],
    "tls-protocols": ["TLSv1.3"], "tls-prefer-server-ciphers": ["yes"],
    "tls-session-caching": ["no"], "tls-session-cache-size": ["9"],
    "tls-session-cache-timeout": ["9"], "io-threads": ["1", "4"],
    "tracking-table-max-keys": ["9"], "proto-max-bulk-len": ["1mb"],
    "rate-limit-connection": ["100000"], "rate-limit-address": ["100000"],
    "rate-limit-user": ["100000"], "rate-limit-node": ["100000"], "busy-reply-threshold": ["2s"],
    "script-time-limit": ["0", "900"], "script-memory-limit": ["64mb"],
    "metrics-name-keys": ["yes"], "notify-keyspace-events": ["KEA", "Ex"],
    # since 0.4.0
    "slot-port-per-node": ["yes"], "sentinel-port": ["12005"], "replica-port": ["12006"],
    "tls-auto-reload-interval": ["60"], "tls-cluster-name": ["db.test"],
    "client-query-buffer-limit": ["16mb"], "changes-backlog": ["8mb"],
    "changes-backlog-ttl": ["60"], "psync-timeout": ["9"], "hide-user-data-from-log": ["yes"],
    "psync-dialect": ["auto", "redis-7.0", "redis-7.4", "redis-8.8"],
    "hash-max-listpack-value": ["7"], "set-max-intset-entries": ["7"],
    "set-max-listpack-entries": ["7"], "set-max-listpack-value": ["7"],
    "zset-max-listpack-entries": ["7"], "zset-max-listpack-value": ["7"],
    "list-max-listpack-size": ["7", "-1"],
    # since 0.5.0
    "maint-notifications": ["no", "yes", "all"], "moving-wait-ms": ["2500"],
    "moving-endpoint": ["auto", "peer", "db.test:7001"], "skip-indexing": ["yes"],
    "psync-modules": ["yes"],
    # since 0.6.0
    "announce-client-host": ["db.test"], "announce-port": ["12007"], "announce-tls-port": ["0"],
    "announce-slot-port": ["0"], "announce-sentinel-port": ["0"], "announce-replica-port": ["0"],
    "search-timeout": ["900"], "snapshot-log-percent": ["0", "200"], "max-data": ["0", "4gb"],
    "cold-value-size": ["1kb"], "redis-version": ["7.2.4"], "tcp-keepalive": ["0", "60"],
    "redeliver": ["queue:* celery*"],
    # since 0.7.0
    "together": ["bull:* queue:*,queues"], "readonly-stale-reads": ["yes"],
    "close-on-timeout": ["yes"], "request-margin": ["0", "64mb"],
    # since 0.8.0
    "databases": ["16", "4096"], "manual-url": ["https://docs.test/minidb"],
    "metrics-name-clients": ["yes"], "unixsocket": ["minidb.sock"], "unixsocketperm": ["770"],
    "unixsocketgroup": ["0"],
}
ALIASES = ("bind", "dir", "loglevel", "logfile")       # of the file and of CONFIG alone

# In this order, on one connection; one string: split at spaces.
REQUESTS = [
    "PING", "ECHO x", "SET k value", "GET k", "GET none", "GET k ANY", "MGET k none", "INCR n",
    "INCRBYFLOAT f 1.5", "EXISTS k", "DEL none", "TTL k", "TYPE k", "KEYS *", "SCAN 0", "DBSIZE",
    "RANDOMKEY", "LCS k k IDX", "OBJECT ENCODING k", "EXPIRE k 100 GT", "COPY k c", "DUMP k",
    "MEMORY USAGE k", "MEMORY STATS", "STATS", "NODES", "LEADER", "LEADER k", "ROUTE k",
    "REPLICAS k", "SHARDS", "RING 3", "MIGRATE STATUS", "CONSISTENCY", "CONFIG GET CLUSTER *",
    "CONFIG GET hz", "COMMAND COUNT", "COMMAND GETKEYS SET k v", "COMMAND DOCS get", "CLIENT ID",
    "CLIENT INFO", "CLIENT LIST", "SLOWLOG GET", "SLOWLOG LEN", "LATENCY LATEST", "TIME",
    "LASTSAVE", "ACL WHOAMI", "HELLO", "WAIT 0 10", "WAITAOF 0 0 10",
    # since 0.2.0
    "GETV k", "SETV v 1", "DIGEST k", "HSET h f v", "HGETALL h", "HTTL h FIELDS 1 f", "RPUSH l a",
    "LRANGE l 0 -1", "SADD set a", "SMEMBERS set", "ZADD z 1 a", "ZRANGE z 0 -1 WITHSCORES",
    "XADD x 1-1 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "XINFO STREAM x",
    "XINFO GROUPS x", "XPENDING x g", "GEOADD geo 1 2 p", "GEOPOS geo p", "VERIFY", "MERKLE ROOT 0",
    "SCRUB", "RATELIMIT", "FAULT LIST", "GET h",
    # since 0.3.0
    "EVAL return{1,2} 0", "EVAL error('x') 0", "EVAL ( 0", "EVALSHA 0 0", "SCRIPT LOAD return(1)",
    "SCRIPT EXISTS 0", "SCRIPT KILL", "FUNCTION LIST", "FUNCTION STATS", "FCALL none 0",
    "ACL SETUSER ann on >secret ~a* +get", "ACL GETUSER ann", "ACL LIST", "ACL USERS", "ACL LOG",
    "ACL DRYRUN ann GET a", "ACL DELUSER ann", "PUBLISH channel message", "PUBSUB NUMSUB channel",
    "CLIENT TRACKINGINFO", "RPUSH q a", "BLPOP q 1", "BLPOP q 0.001", "MSETEX 1 e v EX 100",
    "INCREX i", "XNACK x g FAIL IDS 1 1-1", "XDELEX x IDS 1 9-9", "SENTINEL MASTERS",
    "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "SLOWLOG PARTS", "TOPKEYS", "CLUSTER UPGRADE",
    # since 0.4.0
    "STANDBY STATUS", "STANDBY PROMOTE", "SCRIPT REVISION", "SENTINEL PRIMARIES", "TIME ON ALL",
    "CLIENT LIST USER default", "CLIENT KILL NAME none", "CHANGES nonsense",
    # since 0.5.0
    'JSON.SET j $ {"a":[1],"s":"x"}', "JSON.GET j $.a", "JSON.MGET j none $", "JSON.TYPE j $.a",
    "JSON.ARRLEN j $.a", "JSON.ARRLEN j .a", "JSON.OBJKEYS j $", "JSON.NUMINCRBY j $.a[0] 1",
    "JSON.SET j $ {", "JSON.GET j $[", "JSON.GET k", "BF.RESERVE bf 0.01 9", "BF.RESERVE bf 0.01 9",
    "BF.ADD bf a", "BF.MEXISTS bf a b", "BF.INFO bf", "BF.CARD bf", "BF.INFO none",
    "FT.CREATE i PREFIX 1 h SCHEMA f TAG", "FT.CREATE i SCHEMA f TAG", "FT.SEARCH i @f:{v}",
    "FT.AGGREGATE i * GROUPBY 1 @f REDUCE COUNT 0 AS n", "FT.INFO i", "FT._LIST", "FT.SEARCH i (",
    "FT.SEARCH none *", "FT.ALTER i SCHEMA ADD g TEXT", "FT.DROPINDEX i", "STANDBY RAISE 1",
    "STANDBY ROOM 1", "CLUSTER HELP", "BGSAVE CANCEL",
    # since 0.6.0
    "JSON.SET narrow $ [0.1] FPHA FP16", "FT.CREATE t PREFIX 1 h FILTER @f=='v' SCHEMA f TAG",
    "FT.ALIASADD a t", "FT.ALIASADD b none", "FT.ALIASUPDATE a t", "FT.TAGVALS a f", "FT.INFO a",
    "FT.SEARCH t * INKEYS 1 h SCORER TFIDF DIALECT 3", "FT.AGGREGATE t * LOAD 1 @f WITHCURSOR",
    "FT.CURSOR READ t 1", "FT.CURSOR DEL t 1", "FT.ALIASDEL a", "FT.ALIASDEL none",
    "FT.DROPINDEX t", "REDELIVER 1 r SETTLE",
    # since 0.7.0; the repeated request is spelled differently, because replies are kept by its text
    "CLUSTER SPANNING", "EVAL return(redis.call('FT._LIST')) 0", "ONCE me 1 RENAME late later",
    "SET late v", "once me 1 RENAME late later", "ONCE me 1 INCR late",
    # since 0.8.0
    "CF.RESERVE cf 64", "CF.RESERVE cf 64", "CF.ADD cf a", "CF.ADDNX cf a", "CF.INSERT cf ITEMS b",
    "CF.MEXISTS cf a c", "CF.COUNT cf a", "CF.DEL cf a", "CF.COMPACT cf", "CF.INFO cf",
    "CF.INFO none", "CMS.INITBYDIM cms 9 2", "CMS.INCRBY cms a 2", "CMS.QUERY cms a",
    "CMS.MERGE cms 1 cms", "CMS.INFO cms", "CMS.QUERY none a", "TOPK.RESERVE top 1",
    "TOPK.ADD top a", "TOPK.INCRBY top b 9", "TOPK.QUERY top b", "TOPK.COUNT top b",
    "TOPK.LIST top", "TOPK.INFO top", "TOPK.LIST none", "TDIGEST.CREATE td", "TDIGEST.ADD td 1 2.5",
    "TDIGEST.QUANTILE td 0.5", "TDIGEST.CDF td 2", "TDIGEST.RANK td 2", "TDIGEST.BYRANK td 0",
    "TDIGEST.MIN td", "TDIGEST.TRIMMED_MEAN td 0 1", "TDIGEST.MERGE td2 1 td", "TDIGEST.INFO td",
    "TDIGEST.ADD td x", "TDIGEST.RESET td", "TS.CREATE ts LABELS l v", "TS.CREATE ts2",
    "TS.CREATERULE ts ts2 AGGREGATION avg 10", "TS.ADD ts 1 1.5", "TS.ADD ts 1 2",
    "TS.MADD ts 2 2 ts 11 3", "TS.INCRBY ts 1 TIMESTAMP 12", "TS.GET ts", "TS.GET ts2 LATEST",
    "TS.RANGE ts - +", "TS.REVRANGE ts - + AGGREGATION min,max 10", "TS.INFO ts", "TS.INFO ts2",
    "TS.QUERYINDEX l=v", "TS.QUERYINDEX l!=v", "TS.MGET WITHLABELS FILTER l=v",
    "TS.MRANGE - + FILTER l=v", "TS.MREVRANGE - + FILTER l=v GROUPBY l REDUCE max", "RENAME ts ts3",
    "RENAME ts3 ts", "TS.DEL ts 1 1", "TS.ALTER ts RETENTION 99", "TS.DELETERULE ts ts2",
    "TS.GET none",
    "TOPCLIENTS", "TOPCLIENTS 1 BY BYTES", "CLUSTER FORCE", "CONFIG SET CLUSTER databases 17",
    "SELECT 16", "SELECT 4096", "SELECT 0",
    # INFO may list a dropped index for a moment.  With one that stays, it always has such a line.
    "FT.CREATE stays PREFIX 1 h SCHEMA f TAG", "FT.SEARCH stays *",
    # errors
    "NOSUCH", "GET", "SET k v NX XX", "INCR k", "SETEX k 0 v", "RESTORE r 0 x", "RENAME none other",
    "RESTORE k 0 x", "SELECT 7", "CONFIG SET port 1", "CONFIG SET nosuch 1", "AUTH wrong",
    "CLUSTER SLOTS", "CLUSTER ADDSLOTS 1", "OBJECT ENCODING none", "SCAN x",
    "CLUSTER DRAIN none", "FAILOVER none", "HELLO 9",
    "CONFIG SET requirepass secret", "AUTH wrong",
]
# An error that says "not yet": the command may work some day.
MAY_WORK = "CROSSSLOT"
# More than a list of words can say.
LINES = [
    '{"type":"CLIENT","command":"SET \'two words\' \\"a\\\\n\\"","id":"a"}',
    '{"type":"CLUSTER","args":["SET",{"base64":"AP8="},7],"id":7}',
    '{"type":"CLIENT","args":["GET",{"base64":"AP8="}],"consistency":"STRONG"}',
    '{"type":"CLIENT","args":["SET","b",{"base64":"AP8="}]}',
    '{"type":"CLIENT","args":["GET","b"]}',
    '{"type":"CLIENT","command":"INCR s","client":"c","seq":1}',
    '{"type":"CLIENT","args":["RESTORE","b",0,{"base64":"AAhyZXN0b3JlZAoAtWW42NJvCvQ="}]}',
    '{"type":"CLIENT","command":"GET none","consistency":"NONE"}',
    '{"type":"CLIENT","args":["JSON.SET","j","$",{"json":{"a":[1,null]}}]}',
    '{"type":"CLIENT"}', '{"type":"NOSUCH","command":"PING"}', '{"command":"PING"}', "{nonsense}",
]
INFO_NAMES = "INFO everything"
BY_COMMAND = "commands"      # of STATS: a map of what was called

EXITS = [
    ["minidb", "--help"], ["minidb", "-h"], ["minidb", "--version"], ["minidb", "-v"],
    ["minidb", "--check-config"], ["minidb", "--help=markdown"], ["minidb", "--nosuch"],
    ["minidb", "--port", "x"], ["minidb", "nosuch.conf"], ["minidb", "--config", "nosuch.conf"],
    ["minidb", "--host", "0.0.0.0"], ["minidb", "--check", "nosuch"], ["minidb", "--check", "good"],
    ["minidb", "--check", "good", "--json"], ["minidb", "--check", "good", "--records"],
    ["minidb", "--check", "bad"], ["minidb-cli", "--help"], ["minidb-cli", "--version"],
    ["minidb-cli", "--nosuch"], ["minidb-cli", "PORT", "PING"], ["minidb-cli", "PORT", "NOSUCH"],
    ["minidb-cli", "127.0.0.1", "PORT", "PING"], ["minidb-cli", "-h", "127.0.0.1", "-p", "PORT",
                                                  "-r", "2", "-i", "0.01", "--json", "PING"],
    ["minidb-cli", "--host", "127.0.0.1", "--port", "PORT", "--raw", "--resp2", "PING"],
    ["minidb-cli", "PORT", "--no-raw", "--resp3", "-x", "ECHO"],
    ["minidb-cli", "PORT", "--user", "default", "-a", "wrong", "PING"],
    ["minidb-cli", "1", "PING"],
    # since 0.2.0
    ["minidb-cli", "backup", "--help"], ["minidb-cli", "restore", "--help"],
    ["minidb-cli", "import", "--help"], ["minidb-cli", "verify", "--help"],
    # since 0.3.0
    ["minidb-cli", "certificates", "--help"], ["minidb-cli", "help", "GET"],
    ["minidb-cli", "PORT", "-c", "-e", "-t", "5s", "-n", "1", "--csv", "PING"],
    ["minidb-cli", "PORT", "--scan", "--pattern", "k*", "--count", "9"],
    ["minidb-cli", "PORT", "--bigkeys"], ["minidb-cli", "PORT", "--memkeys"],
    ["minidb-cli", "PORT", "--eval", "nosuch.lua"],
    # since 0.4.0
    ["minidb-cli", "PORT", "safe-to-stop", "--any"], ["minidb-cli", "backup", "--list", "nosuch"],
    ["minidb-cli", "PORT", "changes", "--from", "nonsense"],
    ["minidb-cli", "PORT", "changes", "--from", "0000000000000001-0000000000000001"],
    ["minidb-cli", "PORT", "backup", "--local", "local"],
    ["minidb-cli", "PORT", "restore", "--match", "k*", "--replace", "--allow-eviction", "local"],
    ["minidb-cli", "PORT", "restore", "--until", "03/04/2026", "local"],
    # since 0.6.0
    ["minidb-cli", "changes", "--help"], ["minidb-cli", "safe-to-stop", "--help"],
    ["minidb-cli", "PORT", "backup", "new.rdb"],
    # since 0.7.0
    ["minidb", "--check-config", "--together", "a* ab*"], ["minidb-cli", "doctor", "--help"],
    ["minidb-cli", "PORT", "doctor"], ["minidb-cli", "PORT", "doctor", "--report", "report"],
    ["minidb-cli", "PORT", "doctor", "--skip", "nosuch"],
    ["minidb-cli", "PORT", "restore", "--with-settings", "--with-users", "--replace", "local"],
    # since 0.8.0
    ["minidb-cli", "help", "--help"], ["minidb-cli", "PORT", "--no-tls", "PING"],
    ["minidb-cli", "-s", "nosuch.sock", "PING"], ["minidb-cli", "PORT", "-n", "4095", "PING"],
    ["minidb", "--check-config", "renamed.conf"],
    ["MINIDBCLI_HOST=127.0.0.1", "MINIDBCLI_PORT=PORT", "minidb-cli", "PING"],
    ["MINIDBCLI_PORT=1", "MINIDBCLI_TLS=yes", "minidb-cli", "PORT", "--no-tls", "PING"],
    ["MINIDBCLI_SOCKET=nosuch.sock", "MINIDBCLI_PORT=PORT", "minidb-cli", "PING"],
]
CHECKS = """node-down damage few-nodes few-replicas zones seed clocks leases durability disk backup
    secret tls-clients tls-nodes certificate password users chaos maxmemory maxclients redeliver
    eviction split options-differ upgrade metrics room include""".split()


# ── shapes ──────────────────────────────────────────────────────────────────────────────────────

def first_word(text: str) -> str:
    return text.split()[0] if text.split() else ""


def merged(one: object, other: object) -> object:
    """Of two elements of a list: the fields of both."""
    if isinstance(one, dict) and isinstance(other, dict):
        return {key: merged(one.get(key), other.get(key)) for key in {**one, **other}}
    return one if one not in (None, []) else other


def shape(value: object) -> object:
    """Fields and types of an answer; a list has the shape of its elements; None can be anything."""
    if isinstance(value, dict):
        return {key: shape([*one.values()] if key == BY_COMMAND and isinstance(one, dict) else one)
                for key, one in sorted(value.items())}
    if isinstance(value, list):
        found: object = None
        for one in value:
            found = merged(found, shape(one))
        return [] if found is None else [found]
    return None if value is None else "number" if type(value) in (int, float) else \
        type(value).__name__


def answer_shape(answer: dict) -> object:
    """Of a JSON reply; of an error the first word."""
    return first_word(answer["error"]) if "error" in answer else shape(answer)


def losses(was: object, now: object, at: str = "") -> Iterable[str]:
    """What `was` there and is not `now`, or is something else."""
    if was is None or was == [] or was == now or was == MAY_WORK and not isinstance(now, str):
        return
    if isinstance(was, dict) and isinstance(now, dict):
        for key, one in was.items():
            if key not in now:
                yield f"{at}/{key} is gone"
            else:
                yield from losses(one, now[key], f"{at}/{key}")
    elif isinstance(was, list) and isinstance(now, list) and all(isinstance(one, str)
                                                                 for one in was):
        yield from (f"{at}: {one} is gone" for one in was if one not in now)
    elif isinstance(was, list) and isinstance(now, list):
        if now:
            yield from losses(was[0], now[0], f"{at}[]")
    else:
        yield f"{at} was {was}, is {now}"


# ── what a build has ────────────────────────────────────────────────────────────────────────────

def run(*words: str, env: dict[str, str] | None = None,
        folder: str | None = None) -> subprocess.CompletedProcess:
    program = {"minidb": harness.MINIDB, "minidb-cli": harness.MINIDB_CLI}[words[0]]
    clean = {name: value for name, value in os.environ.items() if not name.startswith("MINIDB_")}
    return subprocess.run([program, *words[1:]], input="x", capture_output=True, text=True,
                          timeout=60, cwd=folder, env={**clean, **(env or {})}, check=False)


def accepts(name: str, value: str) -> list[str]:
    """The ways in which an option takes a value."""
    found = []
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "minidb.conf")
        with open(path, "w", encoding="utf-8") as file:
            file.write(f'{name} "{value}"\n' if " " in value and "limit" not in name
                       else f"{name} {value}\n")
        variable = "MINIDB_" + name.upper().replace("-", "_")
        ways = {"flag": run("minidb", "--check-config", f"--{name}", value),
                "flag=": run("minidb", "--check-config", f"--{name}={value}"),
                "variable": run("minidb", "--check-config", env={variable: value}),
                "file": run("minidb", "--check-config", path)}
        for way, done in ways.items():
            if done.returncode == 0:
                found.append(way)
    return found


def options(client: wire.Client) -> dict:
    found = {}
    for name, values in VALUES.items():
        default = client.call("CONFIG", "GET", name)
        found[name] = {
            "values": {value: accepts(name, value) for value in values},
            "default": default[1].decode() if default and name not in VARYING else None,
            "set": [value for value in values
                    if client.call("CONFIG", "SET", name, value) == b"OK"]}
        if found[name]["set"] and default:
            client.call("CONFIG", "SET", name, default[1])
    return found


# The test's own, and one whose default is the build's newest version.
VARYING = ("port", "data-dir", "dir", "cluster-port", "initial-cluster-version")


def words_of(arguments: list) -> list[str]:
    """All tokens of COMMAND DOCS, at any depth."""
    found = [one["token"] for one in arguments if "token" in one]
    return sorted({*found, *(word for one in arguments
                             for word in words_of(one.get("arguments", [])))})


def commands(port: int) -> dict:
    rows = released.ask_json(port, {"type": "CLIENT", "command": "COMMAND"})["data"]
    docs = released.ask_json(port, {"type": "CLIENT", "command": "COMMAND DOCS"})["data"]
    return {row[0]: command(row, docs[row[0]]) for row in rows}


def command(row: list, docs: dict) -> dict:
    below = {one[0]: command(one, docs["subcommands"][one[0]]) for one in row[9]}
    return {"arity": row[1], "keys": " ".join(map(str, row[3:6])),
            "words": words_of(docs.get("arguments", [])), "subcommands": below}


def info_names(text: str) -> list[str]:
    """Of what is counted by command or error, that it is: Redis has other names for some."""
    names = {line.split(":")[0] for line in text.splitlines() if ":" in line}
    return sorted({re.sub(r"^(cmdstat|latency_percentiles_usec|errorstat)_.*", r"\1_*", name)
                   for name in names})


def replies(port: int) -> dict:
    found: dict = {"SET over maxmemory": over_maxmemory(port)}
    with wire.Client(port) as client:
        for request in REQUESTS:
            line = json.dumps({"type": "CLIENT", "args": request.split()})
            client.send(line.encode() + b"\n")
            found[request] = answer_shape(json.loads(client.file.readline()))
        for line in LINES:
            client.send(line.encode() + b"\n")
            found[line] = answer_shape(json.loads(client.file.readline()))
        client.send(b'{"type":"CLIENT","command":"INFO everything"}\n')
        found[INFO_NAMES] = info_names(json.loads(client.file.readline())["data"])
        found["PING without a password"] = answer_shape(
            released.ask_json(port, {"type": "CLIENT", "command": "PING"}))
        client.send(b'{"type":"CLIENT","args":["CONFIG","SET","requirepass",""]}\n')
        client.file.readline()
    return found


def over_maxmemory(port: int) -> str:
    answers: list[object] = []

    def is_refused() -> bool:                # what is used is measured now and then
        answers.append(client.call("SET", "k", "v"))
        return isinstance(answers[-1], wire.Error)
    with wire.Client(port) as client:
        client.call("CONFIG", "SET", "maxmemory", "1")
        harness.await_true("a write is refused", is_refused)
        refusal = str(answers[-1])
        client.call("CONFIG", "SET", "maxmemory", "0")
        harness.await_true("a write is taken again", lambda: not is_refused())
        client.call("DEL", "k")
    return first_word(refusal.removeprefix("-"))


def exits(port: int) -> dict[str, int]:
    found = {}
    with tempfile.TemporaryDirectory() as folder:
        for name in ("good", "bad"):
            with harness.Server(directory=folder) as server:
                server.command("SET", "k", "v")
                server.command("SAVE")
            os.rename(os.path.join(folder, "data"), os.path.join(folder, name))
        for name in os.listdir(os.path.join(folder, "bad")):
            if name.startswith("snap-"):
                with open(os.path.join(folder, "bad", name), "r+b") as file:
                    file.seek(100)
                    file.write(b"damage")
        with open(os.path.join(folder, "renamed.conf"), "w", encoding="ascii") as conf:
            conf.write('rename-command KEYS LISTKEYS\nrename-command FLUSHALL ""\n')
        for words in EXITS:
            line = [re.sub(r"\bPORT$", str(port), word) for word in words]
            settings = list(itertools.takewhile(lambda word: "=" in word, line))
            found[" ".join(words)] = run(*line[len(settings):], folder=folder,
                                         env=dict(one.split("=") for one in settings)).returncode
    return found


def feed(port: int) -> dict:
    """A line of `minidb-cli changes` without changes, and one with."""
    with subprocess.Popen([harness.MINIDB_CLI, "-p", str(port), "changes", "--match", "fed"],
                          stdout=subprocess.PIPE) as process, wire.Client(port) as client:
        try:
            first = json.loads(process.stdout.readline())
            client.call("SET", "fed", b"\xff")
            lines = map(json.loads, itertools.islice(process.stdout, 10))
            commit = next(line for line in lines if line["changes"])
        finally:
            process.terminate()
    return {"first": shape(first), "commit": shape(commit),
            "command": json.dumps(commit["changes"][0]["command"]),
            "position": re.sub("[0-9a-f]", "x", commit["position"])}


def doctor(port: int) -> dict:
    """The doctor exits with status 2 if it is to skip a check that it does not have."""
    words = ("minidb-cli", str(port), "doctor")
    # This gives a finding that a command mends.
    run("minidb-cli", str(port), "CONFIG", "SET", "appendfsync", "everysec")
    return {"verdict": shape(json.loads(run(*words, "--json").stdout)),
            "checks": [name for name in CHECKS if run(*words, "--skip", name).returncode != 2]}


def of_cluster() -> dict:
    """Answers that only members give."""
    found: dict = {}
    with cluster.Quick(3, "--partitions", "16", has_slot_ports=True, is_sharded=True) as nodes:
        for request in ("NODES", "LEADER", "LEADER k", "ROUTE k", "REPLICAS k", "SHARDS", "RING 3",
                        "MIGRATE STATUS", "STATS", "MSETNX a 1 b 2 c 3", "RENAME a b",
                        "CLUSTER DRAIN n1", "CLUSTER FORGET n1", "CLUSTER FORGET none",
                        "CLUSTER MEET 127.0.0.1 1", "CONFIG SET CLUSTER nosuch 1",
                        "CONFIG SET CLUSTER independent cache:*", "CONFIG GET CLUSTER *",
                        "CLUSTER SPANNING", "CONFIG SET CLUSTER databases 17", "TOPCLIENTS",
                        "CONFIG SET CLUSTER replication-factor 3 FORCE"):
            line = {"type": "CLIENT", "args": request.split()}
            found[request] = answer_shape(nodes[0].json(line))
        found["slot port"] = on_slot_port(nodes)
        found["no majority"] = without_majority(nodes)
    return found


def on_slot_port(nodes: cluster.Cluster) -> dict:
    leader = nodes.leader_of("k")
    other = next(node for node in nodes.nodes if node is not leader)
    found = {}
    with cluster.Connection(other, port=other.slot_port) as connection:
        for request in ("GET k", "MGET k l", "CLUSTER INFO", "CLUSTER SLOTS", "CLUSTER SHARDS",
                        "CLUSTER NODES", "CLUSTER MYID", "CLUSTER KEYSLOT k", "CLUSTER LINKS",
                        "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER ADDSLOTS 1", "READONLY", "GET k ANY",
                        "READWRITE", "ASKING"):
            answer = connection.command(*request.split())
            found[request] = (first_word(answer) if isinstance(answer, cluster.Error)
                              else type(answer).__name__)
    return found


def without_majority(nodes: cluster.Cluster) -> dict:
    """A write that its leader has sent, and one when no leader is left."""
    leader = nodes.leader_of("k")
    leader.command("CONFIG", "SET", "request-timeout", "500")
    with cluster.Connection(leader) as connection:
        connection.command("SET", "k", "v")
        for node in nodes.nodes:
            if node is not leader:
                node.kill()
        found = {"sent": first_word(connection.command("SET", "k", "w"))}
        seen: list[str] = []

        def is_refused() -> bool:
            seen.append(first_word(connection.command("SET", "k", "x")))
            return seen[-1] != found["sent"]
        harness.await_true("the leader gives up", is_refused)
    return {**found, "later": seen[-1]}


def take() -> dict:
    with harness.Server(is_synced=True) as server:
        with wire.Client(server.port) as client:
            names = client.call("CONFIG", "GET", "*")[::2]
            return {"names": [name.decode() for name in names], "options": options(client),
                    "commands": commands(server.port), "replies": replies(server.port),
                    "exits": exits(server.port), "feed": feed(server.port),
                    "doctor": doctor(server.port), "cluster": of_cluster()}


def main() -> None:
    released.write_json(released.path(sys.argv[1], released.INTERFACE), take())


if __name__ == "__main__":
    main()
