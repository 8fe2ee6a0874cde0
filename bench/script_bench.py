#!/usr/bin/python3
"""script_bench.py [--slices N] - scripts beside Redis or Valkey ($REDIS_SERVER), 50 clients.

  a rate limiter's script on a lone node: processor time, both with a log that is synced each second
  20 calls over 8 untagged keys on three nodes: throughput, against two replicas and a sync a write

Both sides get the same load in alternating slices; a row has the ratios of neighbouring ones.
"""
import argparse
import os
import statistics
import tempfile

import cluster_bench
import servers

LIMITER = """local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return n"""
TWENTY = """for i = 1, 4 do
    redis.call('INCR', KEYS[i])
    redis.call('GET', KEYS[i])
    redis.call('HSET', KEYS[i + 4], 'state', ARGV[1])
    redis.call('HGET', KEYS[i + 4], 'state')
    redis.call('PEXPIRE', KEYS[i + 4], 600000)
end
return 1"""
Side = list[servers.Server]     # the first one is asked
Measured = list[tuple[float, float]]


def measure(sides: list[Side], script: str, words: list[str], requests: int, slices: int,
            at: int) -> Measured:
    """Pairs of requests a second (at 0), or of microseconds of processor a request (at 1)."""
    sha = [side[0].command("SCRIPT", "LOAD", script).decode() for side in sides][0]
    pairs = []
    for number in range(slices):
        figures = [0.0, 0.0]
        for side in (number % 2, 1 - number % 2):
            figures[side] = servers.load(sides[side][0], ["EVALSHA", sha, *words], requests, 1,
                                         keys=10_000, measured=sides[side])[at]
        pairs.append((figures[0], figures[1]))
    for server in sides[0] + sides[1]:
        server.stop()
    return pairs


def logged(directory: str, sync: str, *more: str) -> servers.Server:
    os.mkdir(directory)
    return servers.redis("--save", "", "--appendonly", "yes", "--appendfsync", sync,
                         "--repl-diskless-sync-delay", "0", *more, directory=directory)


def lone(directory: str, slices: int) -> Measured:
    sides = [[servers.minidb(directory + "/lone", "--appendfsync", "everysec")],
             [logged(directory + "/other", "everysec")]]
    return measure(sides, LIMITER, ["1", "hits:__rand_int__", "60000"], 40_000, slices, 1)


def three(directory: str, slices: int) -> Measured:
    ours: Side = cluster_bench.minidb_cluster(directory)
    leader = cluster_bench.ask(ours[0], "SHARDS")[0]["leader"]
    ours.sort(key=lambda node: bool(node.name != leader))
    theirs = [logged(directory + "/primary", "always")]
    theirs += [logged(f"{directory}/replica{number}", "always", "--replicaof", "127.0.0.1",
                      str(theirs[0].port)) for number in range(2)]
    if theirs[0].command("WAIT", 2, 30_000) != b":2":
        raise RuntimeError("the replicas have not connected")
    keys = [f"{name}:__rand_int__" for name in "abcdefgh"]
    return measure([ours, theirs], TWENTY, ["8", *keys, "done"], 8000, slices, 0)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--slices", type=int, default=10)
    parser.add_argument("--only", choices=("lone", "three"))
    options = parser.parse_args()
    table = servers.Table()
    table.print_row(table.HEAD)
    for run, figure, must, aim, unit in (
            (lone, "a rate limiter's script: processor time", "1.2", "0.8", "us"),
            (three, "20 calls over 8 keys, three nodes: throughput", "0.6", "1.0", "scripts/s")):
        if options.only in (None, run.__name__):
            with tempfile.TemporaryDirectory(prefix="minidb-scripts-") as directory:
                pairs = run(directory, options.slices)
            here, there = (statistics.median(side) for side in zip(*pairs))
            table.add(figure, must, aim, [ours / theirs for ours, theirs in pairs], here, there,
                      unit)


if __name__ == "__main__":
    main()
