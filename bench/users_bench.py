#!/usr/bin/python3
"""users_bench.py [PROGRAM] - instructions of a lone node for a GET and a SET at pipeline 16: as
the default user, as a user with ten patterns of which the last matches, and of another build of
minidb.  Needs valgrind."""

import os
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "e2e"))

import harness                                                     # noqa: E402
import wire                                                        # noqa: E402
from chaos_bench import DEPTH, REQUESTS, Counted                   # noqa: E402

PREFIXES = ("cart", "jobs", "lock", "mail", "page", "rate", "seat", "shop", "stock", "user")
LINES = (("GET", "user:1"), ("SET", "user:1", "value"))


def instructions(program: str, line: tuple[str, ...], has_user: bool) -> float:
    with Counted("--partitions", "16", "--appendonly", "no", program=program) as server:
        with wire.Client(server.port) as client:
            if has_user:
                client.call("ACL", "SETUSER", "app", "on", "nopass", "+@all",
                            *(f"~{prefix}:*" for prefix in PREFIXES))
                if client.call("AUTH", "app", "any") != b"OK":
                    raise RuntimeError("the user cannot log in")
            client.call(*LINES[1])
            for _ in range(REQUESTS // DEPTH):
                if not set(client.pipeline([line] * DEPTH)) <= {b"value", b"OK"}:
                    raise RuntimeError("a request was refused")
        server.stop()
        with open(os.path.join(server.directory, "counts"), encoding="utf-8") as counts:
            return int(re.findall(r"(?m)^totals: (\d+)", counts.read())[0]) / REQUESTS


def main() -> None:
    cases = [("default", harness.MINIDB, False), ("ten patterns", harness.MINIDB, True)]
    for name, program, has_user in cases + [(path, path, False) for path in sys.argv[1:]]:
        print(name, *(f"{line[0]} {instructions(program, line, has_user):.0f}" for line in LINES),
              flush=True)


if __name__ == "__main__":
    main()
