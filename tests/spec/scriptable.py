#!/usr/bin/python3
"""scriptable.py - scripts may call the commands that they may call in Valkey.

A script calls every command and subcommand of minidb that Valkey has too.  Whether it is refused is
compared with scriptable/valkey-9.1.txt, and with a running Valkey if $VALKEY_SERVER names it.
docs/applications/SCRIPTS.md has to name each exception.

    VALKEY_SERVER=valkey-server tests/spec/scriptable.py --record    # writes valkey-9.1.txt anew
"""

import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e"))

import categories                                                  # noqa: E402
import harness                                                     # noqa: E402
import summary                                                     # noqa: E402
import wire                                                        # noqa: E402

NAME, ARITY, FLAGS, SUBCOMMANDS = 0, 1, 2, 9
RECORDED = os.path.join(HERE, "scriptable", "valkey-9.1.txt")
MANUAL = os.path.join(HERE, "..", "..", "docs/applications/SCRIPTS.md")
REFUSED_HERE = {"cluster|forget", "cluster|meet", "migrate"}


def rows_of(client: wire.Client) -> list:
    """A container is judged by its subcommands, unless it can be called alone."""
    rows = client.call("COMMAND")
    return ([row for row in rows if not row[SUBCOMMANDS] or row[ARITY] == -1]
            + [below for row in rows for below in row[SUBCOMMANDS]])


def allowed_by_valkey() -> dict[str, bool]:
    with categories.Valkey(kind="redis") as server, wire.Client(server.port) as client:
        return {row[NAME].decode(): b"noscript" not in row[FLAGS] for row in rows_of(client)}


def allowed_by_minidb() -> dict[str, bool]:
    allowed = {}
    with harness.Server("--appendfsync", "no") as server, wire.Client(server.port) as client:
        for row in rows_of(client):
            words = row[NAME].split(b"|")
            count = 2 if words == [b"get"] else abs(row[ARITY])
            reply = client.call("EVAL", "return redis.pcall(unpack(ARGV))", 0,
                                *words, *["1"] * (count - len(words)))
            assert "Wrong number of args calling" not in str(reply), words
            allowed[row[NAME].decode()] = "not allowed from script" not in str(reply)
    return allowed


def record() -> int:
    with open(RECORDED, "w", encoding="ascii") as file:
        file.write("# What scripts may call in Valkey 9.1.  Written by scriptable.py --record.\n")
        file.writelines(f"{name} {'yes' if is_allowed else 'no'}\n"
                        for name, is_allowed in sorted(allowed_by_valkey().items()))
    return 0


def main() -> int:
    ours = allowed_by_minidb()
    tables = [{name: words == ["yes"] for name, words in categories.table_read(RECORDED).items()}]
    if os.environ.get("VALKEY_SERVER"):
        tables.append(allowed_by_valkey())
    checks = [(ours[name] == (is_allowed and name not in REFUSED_HERE),
               f"{name}: allowed in minidb: {ours[name]}, in Valkey: {is_allowed}")
              for table in tables for name, is_allowed in table.items() if name in ours]
    with open(MANUAL, encoding="utf-8") as file:
        manual = file.read()
    checks += [(tables[0][name] and f"`{name.upper().replace('|', ' ')}`" in manual,
                f"{name}: it is no exception, or the manual does not name it")
               for name in REFUSED_HERE]
    wrong = sorted(text for is_right, text in checks if not is_right)
    print("\n".join(wrong))
    return summary.end(len(checks) - len(wrong), len(wrong), categories.SKIPPED)


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else main())
