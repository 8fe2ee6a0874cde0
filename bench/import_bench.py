#!/usr/bin/python3
"""How long minidb-cli takes to import an RDB file of small keys, beside redis-server that loads it.

usage: bench/import_bench.py [--keys N] [--rounds N]

Wall time, in turn; the server has one core, as always here, and the client the other.
"""
import argparse
import os
import statistics
import subprocess
import tempfile
import time

import servers

CLI = os.path.join(servers.ROOT, "build/minidb-cli")


def redis(directory: str) -> servers.Server:
    return servers.redis("--save", "", "--enable-debug-command", "yes", directory=directory)


def load_s(directory: str) -> float:
    server = redis(directory)
    server.stop()
    return server.start_s       # it answers when it has loaded everything


def import_s(directory: str) -> float:
    with tempfile.TemporaryDirectory(prefix="minidb-import-") as data:
        server = servers.minidb(data)
        begun = time.monotonic()
        subprocess.run(["taskset", "-c", servers.LOAD_CORE, CLI, "-p", str(server.port), "import",
                        "--no-compare", os.path.join(directory, "dump.rdb")], check=True,
                       stdout=subprocess.DEVNULL, env={**os.environ, "XDG_STATE_HOME": data})
        took = time.monotonic() - begun
        server.stop()
    return took


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--keys", type=int, default=5_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="minidb-import-") as directory:
        server = redis(directory)
        server.command("DEBUG", "POPULATE", options.keys)
        server.command("SAVE")
        server.stop()
        pairs = [(import_s(directory), load_s(directory)) for _ in range(options.rounds)]
    ours = statistics.median(a for a, _ in pairs)
    theirs = statistics.median(b for _, b in pairs)
    print(f"import {ours:.1f} s, redis-server loads the file in {theirs:.1f} s: "
          f"{ours / theirs:.2f}")


main()
