#!/usr/bin/python3
"""categories.py - every command and subcommand is in the ACL categories that it has in Valkey.

A rule such as -@dangerous protects only as far as the categories are right.  Each row of COMMAND
is compared with categories/valkey-9.1.txt, or, if Valkey lacks it, with categories/own.txt.  A row
that stands in neither fails.  Running servers are compared as well: redis-server, and Valkey if
$VALKEY_SERVER names it.

    VALKEY_SERVER=valkey-server tests/spec/categories.py --record    # writes valkey-9.1.txt anew
"""

import os
import shutil
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e"))

import harness                                                     # noqa: E402
import summary                                                     # noqa: E402
import wire                                                        # noqa: E402

NAME, CATEGORIES, SUBCOMMANDS = 0, 6, 9
RECORDED = os.path.join(HERE, "categories", "valkey-9.1.txt")
OWN = os.path.join(HERE, "categories", "own.txt")
NEWER_THAN_REDIS_7_0 = {"wait"}     # it is @blocking since 7.2

SKIPPED = {} if os.environ.get("VALKEY_SERVER") else {"beside valkey-9.1": "it is not installed"}
Table = dict[str, list[str]]


class Valkey(harness.Server):
    def command_line(self):
        return [os.environ["VALKEY_SERVER"], *super().command_line()[1:]]


def table_of(server: harness.Server) -> Table:
    with server, wire.Client(server.port) as client:
        rows = client.call("COMMAND")
    rows += [below for row in rows for below in row[SUBCOMMANDS]]
    return {row[NAME].decode(): sorted(name.decode() for name in row[CATEGORIES]) for row in rows}


def table_read(path: str) -> Table:
    with open(path, encoding="ascii") as file:
        lines = [line.split() for line in file if line.strip() and not line.startswith("#")]
    return {words[0]: sorted(words[1:]) for words in lines}


def record() -> int:
    table = table_of(Valkey(kind="redis"))
    with open(RECORDED, "w", encoding="ascii") as file:
        file.write("# What COMMAND of Valkey 9.1 answers.  Written by categories.py --record.\n")
        file.writelines(" ".join([name, *table[name]]) + "\n" for name in sorted(table))
    return 0


def main() -> int:
    ours = table_of(harness.Server())
    decided = {**table_read(OWN), **table_read(RECORDED)}
    checks = [(name, "the tables", decided.get(name)) for name in {*ours, *table_read(OWN)}]
    if shutil.which("redis-server"):
        checks += [(name, "redis-server", theirs)
                   for name, theirs in table_of(harness.Server(kind="redis")).items()
                   if name in ours and name not in NEWER_THAN_REDIS_7_0]
    else:
        SKIPPED["beside redis-server"] = "it is not installed"
    if os.environ.get("VALKEY_SERVER"):
        checks += [(name, "Valkey", theirs)
                   for name, theirs in table_of(Valkey(kind="redis")).items() if name in ours]
    wrong = [check for check in checks if ours.get(check[0]) != check[2]]
    for name, source, wanted in sorted(wrong):
        print(f"{name}: minidb has {ours.get(name)}, {source} {wanted or 'no row: see own.txt'}")
    return summary.end(len(checks) - len(wrong), len(wrong), SKIPPED)


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else main())
