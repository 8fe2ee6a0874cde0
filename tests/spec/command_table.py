#!/usr/bin/python3
"""command_table.py - COMMAND says of each command what redis-server's says of it.

Cluster clients find keys by it, and know which nodes to ask.  Every command and subcommand that
both have is compared: arity, positions of keys, what is done with them, tips, the flags that
clients look at, and what COMMAND GETKEYS and GETKEYSANDFLAGS find in arguments of every number.
KNOWN holds what is meant to differ, with the reason.
"""

import os
import shutil
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "lib"), os.path.join(HERE, "..", "e2e")]

import harness                                                     # noqa: E402
import summary                                                     # noqa: E402
import wire                                                        # noqa: E402

NAME, ARITY, FLAGS, FIRST, LAST, STEP, _, TIPS, SPECS, SUBCOMMANDS = range(10)
FLAGS_COMPARED = {b"write", b"readonly", b"denyoom", b"fast", b"movablekeys", b"pubsub"}
# Redis refuses these when it is full, so that its workers cannot drain a queue.
RUN_WHEN_FULL = {b"lmove", b"blmove", b"rpoplpush", b"brpoplpush"}
ARGUMENTS_MAX = 8
KNOWN = {
    b"migrate": "MIGRATE STATUS shows partitions on their way; keys are moved by the cluster",
    b"exec": "its arguments, in the log and between nodes, are the calls",
    b"acl|load": "between nodes its argument is the file",
    b"get": "GET key level",
    b"command|getkeys": "takes a command without arguments, as Redis 7.2 does",
    b"command|getkeysandflags": "likewise",
    b"object": "READONLY connections may ask for it",
    b"pfmerge": "finds the key of PFMERGE a",
    b"lolwut": "reads no keys",
    b"zrank": "has WITHSCORE, as in Redis 7.2",
    b"zrevrank": "likewise",
    b"spublish": "any node serves any shard channel, so it is no key",
    b"ssubscribe": "likewise",
    b"sunsubscribe": "likewise",
}


def rows_of(connection):
    """All commands and subcommands by name."""
    found = {}
    rows = list(connection.call([b"COMMAND"]))
    while rows:
        row = rows.pop()
        found[row[NAME]] = row
        rows += row[SUBCOMMANDS]
    return found


def said_of(row):
    """What is compared.  Notes are for people."""
    specs = []
    for spec in row[SPECS]:
        fields = dict(zip(spec[::2], spec[1::2]))
        fields.pop(b"notes", None)
        specs.append(fields)
    return {"arity": row[ARITY], "keys": (row[FIRST], row[LAST], row[STEP]), "specs": specs,
            "tips": sorted(row[TIPS]), "flags": FLAGS_COMPARED & set(row[FLAGS])}


def keys_found(connection, name):
    """For each number of arguments the keys that are found, or none: texts of errors may differ."""
    answers = []
    names = [b"a%d" % i for i in range(ARGUMENTS_MAX)]
    for arguments in [names[:count] for count in range(ARGUMENTS_MAX)] + [[b"a", b"b", b"GET"]]:
        for question in (b"GETKEYS", b"GETKEYSANDFLAGS"):
            reply = connection.call([b"COMMAND", question] + name.split(b"|") + arguments)
            answers.append(None if isinstance(reply, wire.Error) else reply)
    return answers


def main():
    if not shutil.which("redis-server"):
        return summary.end(0, 0, {"COMMAND": "redis-server is not installed"})
    passed = failed = 0
    with harness.Server("--appendonly", "no", kind="redis") as redis, harness.Server() as minidb:
        ours = wire.Tcp(minidb.port, "minidb").connect("resp2")
        theirs = wire.Tcp(redis.port, "redis").connect("resp2")
        our_rows, their_rows = rows_of(ours), rows_of(theirs)
        for name in RUN_WHEN_FULL:
            their_rows[name][FLAGS].remove(b"denyoom")
        for name in sorted(set(our_rows) & set(their_rows) - set(KNOWN)):
            pairs = [("COMMAND", said_of(our_rows[name]), said_of(their_rows[name])),
                     ("GETKEYS", keys_found(ours, name), keys_found(theirs, name))]
            for question, here, there in pairs:
                if here == there:
                    passed += 1
                else:
                    failed += 1
                    print(f"{name.decode()}, {question}\n  minidb {here}\n  redis  {there}")
    return summary.end(passed, failed) or int(passed <= 100)


if __name__ == "__main__":
    sys.exit(main())
