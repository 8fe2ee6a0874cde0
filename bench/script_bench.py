#!/usr/bin/python3
"""script_bench.py [--slices N] - scripts beside Redis or Valkey ($REDIS_SERVER), 50 clients.

  reading 30,000 similar strings: processor time, against reading 3,000
  20 calls over 8 untagged keys on three nodes: throughput, against two replicas and a sync a write

Both sides get the same load in alternating slices; a row has the ratios of neighbouring ones.
"""
import argparse
import os
import statistics
import tempfile
import time
import uuid

import cluster_bench
import servers

READER = "return #redis.call('LRANGE', KEYS[1], 0, -1)"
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


def measure(sides: list[Side], script: str, words: list[str], requests: int,
            slices: int) -> Measured:
    """Pairs of requests a second."""
    sha = [side[0].command("SCRIPT", "LOAD", script).decode() for side in sides][0]
    pairs = []
    for number in range(slices):
        figures = [0.0, 0.0]
        for side in (number % 2, 1 - number % 2):
            figures[side] = servers.load(sides[side][0], ["EVALSHA", sha, *words], requests, 1,
                                         keys=10_000)[0]
        pairs.append((figures[0], figures[1]))
    for server in sides[0] + sides[1]:
        server.stop()
    return pairs


def logged(directory: str, sync: str, *more: str) -> servers.Server:
    os.mkdir(directory)
    return servers.redis("--save", "", "--appendonly", "yes", "--appendfsync", sync,
                         "--repl-diskless-sync-delay", "0", *more, directory=directory)


def read_similar(directory: str, count: int) -> float:
    """Milliseconds for a list of jobs that differ only in an id near their beginning.  The node is
    new, since one that has run the script before has the memory for a short list at hand."""
    server = servers.minidb(directory, "--appendonly", "no")
    for _ in range(count // 100):
        server.command("RPUSH", "jobs", *(f'{{"uuid":"{uuid.uuid4()}","data":"{"x" * 1180}"}}'
                                          for _ in range(100)))
    server.command("EVAL", "return 1", 0)
    before = server.loop_cpu_s()
    if server.command("EVAL", READER, 1, "jobs") != b":%d" % count:
        raise RuntimeError("the script has failed")
    time.sleep(0.02)    # the kernel counts a thread's time when it sleeps
    spent = server.loop_cpu_s() - before
    server.stop()
    return spent * 1000


def similar(directory: str, slices: int) -> Measured:
    return [(read_similar(f"{directory}/long{number}", 30_000),
             read_similar(f"{directory}/short{number}", 3000)) for number in range(slices)]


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
    return measure([ours, theirs], TWENTY, ["8", *keys, "done"], 8000, slices)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--slices", type=int, default=10)
    parser.add_argument("--only", choices=("similar", "three"))
    options = parser.parse_args()
    table = servers.Table()
    table.print_row(table.HEAD)
    for run, figure, must, aim, unit in (
            (similar, "30,000 similar strings against 3,000", "15", "10", "ms"),
            (three, "20 calls over 8 keys, three nodes: throughput", "0.6", "1.0", "scripts/s")):
        if options.only in (None, run.__name__):
            with tempfile.TemporaryDirectory(prefix="minidb-scripts-") as directory:
                pairs = run(directory, options.slices)
            here, there = (statistics.median(side) for side in zip(*pairs))
            table.add(figure, must, aim, [ours / theirs for ours, theirs in pairs], here, there,
                      unit)


if __name__ == "__main__":
    main()
