#!/usr/bin/python3
"""minidb beside Valkey and Redis, in one run: processor time, throughput, latency and memory.

The others are VALKEY_SERVER and REDIS_8_SERVER where these name programs, else redis-server.
Servers share one core, and the load has another.  All run at the same time, and short slices of
load go to each in turn, since the speed of a machine drifts.  A cell is the mean of the slices, so
that periodic work counts, and CPU time includes the kernel's threads.  In brackets stand minidb's
figure divided by that one, and its range over the slices.

  strings   GET and SET; the others keep nothing on disk, minidb syncs its log every second
  synced    SETs on one node with its default, beside others that also sync every write; then the
            same with appendfsync everysec on all
  protocol  SETs of a page of HTML in the JSON protocol, beside RESP at the others; with everysec
  types     one collection that grows; all write a log, and sync it every second
  latency   SETs at a fixed rate, also while a snapshot is taken
  memory    bytes a key
  three     three nodes, beside a primary with two asynchronous replicas; all sync every write
  steady    the same at fixed rates, far below what the servers can take
  unlogged  the writes of three nodes, beside a primary and two replicas that keep nothing on disk
  idle      three nodes without clients, empty and with keys, beside a primary with two replicas
  mixed     one connection that sends reads, scripts, writes and pops in turn: on one node with both
            settings of appendfsync, and on three as above
  scripts   a rate limiter's script, on one node with everysec and on three
  zones     latency of three nodes as above, with 1 ms more for each sync and each round trip;
            then of single requests under a background of writes, in several configurations
  pages     a web application's views and edits in three zones, with each kind of strong-reads
  threads   minidb with io-threads, beside minidb without
  applications  seven applications on one node and three, beside the first of the others
  changes   a consumer of the stream of changes, and a point-in-time restore
  bloom     Bloom filters: CPU time beside SADD, bytes logged, accuracy, memory, and pauses
  sketches  count-min, cuckoo, top-k and t-digest: CPU time beside the module in $REDISBLOOM
  series    time series: CPU time, memory and pauses beside the module in $REDISTIMESERIES
  json      JSON documents beside strings: CPU time, memory, bytes of a change, and pauses
  search    search beside hnswlib, faiss and RediSearch; search_bench.py runs single rows
  tier      five times more data than memory; tier_bench.py runs single parts
  capacity  five and nine nodes beside three; it has options of its own
  etcd      only if named: synced writes on three nodes, beside three members of etcd
  elastic   only if named: a node that joins, is drained, or dies, under a steady load
  commands  only if named: every command on one node, beside Valkey; it has options of its own
  summary   only if named: three, scripts and mixed with clients at the leader, and three
            applications with clients at all nodes, beside the first of the others
"""
import argparse
import functools
import hashlib
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from json import dumps as json_dumps
from typing import Union

import application_bench
import bloom_bench
import sketch_bench
import capacity_bench
import changes_bench
import cluster_bench
import command_bench
import elastic_bench
import etcd_bench
import json_bench
import pages_bench
import search_bench
import series_bench
import servers
import tier_bench
import waits_bench
import zones_bench
from servers import Server, encode, has_replicas, wait_for

PACED_LOAD = os.path.join(servers.ROOT, "build/release/bench/paced_load")
RATE = 20_000       # SETs a second
STEADY_RATES = {"get": 10_000, "set": 5000}
MIXED_DEPTH = 100
PAGE = ('<li><a href="/articles/2027">An article with an ordinary title</a></li>\n' * 90)[:6000]
LIMITED_KEYS = 10_000   # of the rate limiter
IDLE_KEYS, IDLE_S = 100_000, 7
RATE_LIMITER = ("local n = redis.call('INCR', KEYS[1]) "
                "if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end return n")
Test = Union[str, list[str]]
System = list[Server]       # the processes of one database


@dataclass
class Run:
    programs: list[str]     # of the others
    directory: str
    keys: int
    slices: int
    scale: float            # of a slice
    is_at_leader: bool = False

    def place(self) -> str:
        return tempfile.mkdtemp(dir=self.directory)

    def say(self, figure: str, rounds: list[list[float]], more_is_better: bool = False) -> None:
        """rounds: in each minidb's figure, then those of the others."""
        means = [statistics.harmonic_mean(column) if more_is_better else statistics.mean(column)
                 for column in zip(*rounds)]
        ratios = [means[0] / theirs for theirs in means[1:]]
        cells = [f"{value:,.0f}" if value >= 100 else f"{value:#.3g}" for value in means]
        for i, ratio in enumerate(ratios, 1):
            spread = [each[0] / each[i] for each in rounds]
            cells[i] += f" ({ratio:.2f}; {min(spread):.2f} to {max(spread):.2f})"
        is_behind = any(round(ratio, 2) < 1 if more_is_better else round(ratio, 2) > 1
                        for ratio in ratios)
        print("|", " | ".join([figure, *cells, "behind" if is_behind else ""]), "|", flush=True)


def name_of(program: str) -> str:
    said = subprocess.run([program, "--version"], check=True, capture_output=True, text=True).stdout
    found = re.search(r"(\w+).*v=(\d+\.\d+)", said)
    return " ".join(found.groups()) if found else program


def other(run: Run, program: str, sync: str = "", *more: str) -> Server:
    log = ("--appendonly", "yes", "--appendfsync", sync) if sync else ("--appendonly", "no")
    return servers.redis("--save", "", "--auto-aof-rewrite-percentage", "0", *log, *more,
                         directory=run.place(), program=program)


def lone_nodes(run: Run, sync: str = "", ours: str = "everysec") -> list[System]:
    return [[servers.minidb(run.place(), "--io-threads", "1", sync=ours)],
            *([other(run, program, sync)] for program in run.programs)]


def replicated(run: Run, program: str, sync: str) -> System:
    primary = other(run, program, sync, "--repl-diskless-sync-delay", "0")
    return [primary, *(other(run, program, sync, "--replicaof", "127.0.0.1", str(primary.port))
                       for _ in range(2))]


def end(systems: list[System]) -> None:
    for server in sum(systems, []):
        server.kill()


def leader_first(nodes: System) -> System:
    leader = cluster_bench.ask(nodes[0], "ROUTE k")["leader"]
    return sorted(nodes, key=lambda node: bool(node.name != leader))


def asked(run: Run, systems: list[System], which: int, turn: int) -> Server:
    """Clients may use any node of minidb's; of the others only the primary."""
    if which == 0 and run.is_at_leader:
        return leader_first(systems[0])[0]
    return systems[which][turn % len(systems[which]) if which == 0 else 0]


def compare(run: Run, systems: list[System], figure: str, requests: int,
            run_slice: Callable[[Server], float]) -> list[list[float]]:
    """Says the CPU time of a request, and returns what each slice of each system has returned."""
    turns = [servers.in_turn(systems, lambda at: run_slice(asked(run, systems, at, turn)))
             for turn in range(run.slices)]
    run.say(f"{figure}: µs of CPU time",
            [[cpu_s * 1e6 / requests for cpu_s in used] for _, used in turns])
    return [results for results, _ in turns]


def throughput(run: Run, systems: list[System], figure: str, test: Test, pipeline: int,
               requests: int) -> None:
    requests, figure = int(requests * run.scale), f"{figure}, pipeline {pipeline}"
    rates = compare(run, systems, figure, requests, lambda server: servers.load(
        server, test, requests, pipeline, run.keys)[0] / 1000)
    run.say(f"{figure}: thousands a second", rates, more_is_better=True)


def paced(run: Run, server: Server, connections: int, rate: int, ms: int,
          test: str = "set") -> list[float]:
    """The median and the 99th percentile, in microseconds."""
    numbers = (server.port, connections, rate, ms, run.keys, servers.VALUE_BYTES)
    said = subprocess.run(["taskset", "-c", servers.LOAD_CORE, PACED_LOAD, *map(str, numbers),
                           test], check=True, stdout=subprocess.PIPE).stdout
    return [float(word) for word in said.split()]


def filled(run: Run, systems: list[System]) -> list[System]:
    for system in systems:
        servers.fill(system[0], run.keys)
    return systems


# ── the parts ─────────────────────────────────────────────────────────────────────────────────────

def strings(run: Run) -> None:
    systems = filled(run, lone_nodes(run))
    for pipeline, requests in ((1, 25_000), (16, 200_000), (64, 256_000)):
        for test in ("get", "set"):
            throughput(run, systems, test.upper(), test, pipeline, requests)
    end(systems)


def synced(run: Run) -> None:
    for sync, ours in ("always", ""), ("everysec", "everysec"):
        systems = filled(run, lone_nodes(run, sync, ours))
        for pipeline, requests in ((1, 20_000), (16, 128_000)):
            throughput(run, systems, f"one node, {sync}, SET", "set", pipeline, requests)
        run.say(f"one node, {sync}, SET of one client, median: µs",
                [[paced(run, server, 1, 0, int(200 * run.scale))[0] for server, in systems]
                 for _ in range(run.slices)])
        end(systems)


def pages_load(server: Server, pipeline: int, requests: int) -> float:
    """Sends minidb lines of JSON, and the others the same in RESP.  Returns the seconds it took."""
    words = [["SET", f"page:{i}", PAGE] for i in range(pipeline)]
    data = b"".join(json_dumps({"args": each}).encode() + b"\n" if server.name == "minidb"
                    else encode(each) for each in words)
    began = time.monotonic()
    with server.connect() as connection, connection.makefile("rb") as replies:
        for _ in range(requests // pipeline):
            connection.sendall(data)
            if not all(b"OK" in replies.readline() for _ in words):
                sys.exit(f"{server.name} has refused a SET")
    return time.monotonic() - began


def protocol(run: Run) -> None:
    systems, requests = lone_nodes(run, "everysec"), int(4000 * run.scale)
    for pipeline in (1, 16):
        compare(run, systems, f"SET of 6 kB in JSON, pipeline {pipeline}", requests,
                lambda server: pages_load(server, pipeline, requests))
    end(systems)


def types(run: Run) -> None:
    systems = lone_nodes(run, "everysec")
    tests: list[Test] = ["hset", "zadd", "lpush", ["XADD", "mystream", "*", "field",
                                                   "x" * servers.VALUE_BYTES], "sadd"]
    for test in tests:
        throughput(run, systems, test.upper() if isinstance(test, str) else test[0], test, 16,
                   120_000)
    end(systems)


def is_saved(server: Server) -> bool:
    return b"rdb_bgsave_in_progress:0" in server.command("INFO", "persistence")


def slowest_while_saving(run: Run, server: Server, ms: int) -> float:
    """The snapshot begins when the load has run for a tenth of its time."""
    servers.load(server, "set", 5000, 64, run.keys)     # each partition has changed
    with server.connect() as connection:
        timer = threading.Timer(ms / 10_000, connection.sendall, [b"BGSAVE\r\n"])
        timer.start()
        slowest = paced(run, server, 50, RATE, ms)[1]
        timer.join()
        if not connection.recv(100).startswith(b"+"):
            sys.exit(f"{server.name} has refused BGSAVE")
    wait_for("the end of a snapshot", lambda: is_saved(server))
    return slowest


def latency(run: Run) -> None:
    systems = filled(run, lone_nodes(run))
    ms = int(600 * run.scale)
    figure = f"SET at {RATE:,} a second, 99th percentile"
    run.say(f"{figure}: µs", [[paced(run, server, 50, RATE, ms)[1] for server, in systems]
                              for _ in range(run.slices)])
    run.say(f"{figure} in a snapshot: µs",
            [[slowest_while_saving(run, server, ms) for server, in systems]
             for _ in range(run.slices // 2)])
    end(systems)


def memory(run: Run) -> None:
    for has_expiry in (False, True):
        systems = lone_nodes(run)
        before = [server.rss() for server, in systems]
        for server, in systems:
            servers.fill(server, run.keys, has_expiry)
        run.say(f"a key{' with an expiry' * has_expiry}: resident bytes",
                [[(server.rss() - empty) / run.keys for (server,), empty in zip(systems, before)]])
        end(systems)


def three_nodes(run: Run, sync: str = "") -> list[System]:
    """minidb syncs every write, whatever the others do."""
    systems = [replicated(run, program, sync) for program in run.programs]
    systems.insert(0, cluster_bench.minidb_cluster(run.place(), "--io-threads", "1",
                                                   strong_reads="readindex"))
    for system in systems[1:]:
        wait_for("replicas", functools.partial(has_replicas, system[0]))
    return filled(run, systems)


def three(run: Run) -> None:
    systems = three_nodes(run, "always")
    for test, pipeline, requests in (("get", 1, 25_000), ("get", 16, 200_000), ("set", 1, 10_000),
                                     ("set", 16, 64_000)):
        throughput(run, systems, f"three nodes, {test.upper()}", test, pipeline, requests)
    run.say("three nodes, SET of one client, median: µs",
            [[paced(run, asked(run, systems, i, turn), 1, 0, int(200 * run.scale))[0]
              for i in range(len(systems))] for turn in range(run.slices)])
    end(systems)


def steady(run: Run) -> None:
    systems, ms = three_nodes(run, "always"), int(1000 * run.scale)
    for test, rate in STEADY_RATES.items():
        figure = f"three nodes, {rate:,} {test.upper()}s a second"
        medians = compare(run, systems, figure, rate * ms // 1000,
                          lambda server: paced(run, server, 50, rate, ms, test)[0])
        run.say(f"{figure}, median: µs", medians)
    end(systems)


def unlogged(run: Run) -> None:
    systems = three_nodes(run)
    for pipeline, requests in ((1, 10_000), (16, 64_000)):
        throughput(run, systems, "three nodes beside no log, SET", "set", pipeline, requests)
    end(systems)


def idle(run: Run) -> None:
    """A slice covers a whole pass of the comparison of replicas."""
    systems = three_nodes(replace(run, keys=0), "always")
    for figure, keys in (("empty", 0), (f"{IDLE_KEYS:,} keys", IDLE_KEYS)):
        filled(replace(run, keys=keys), systems)
        time.sleep(2)
        shares = []
        for _ in range(run.slices // 2):
            before, begun = [servers.cpu_of(system) for system in systems], time.monotonic()
            time.sleep(IDLE_S)
            shares.append([(servers.cpu_of(system) - used) * 100 / (time.monotonic() - begun)
                           for system, used in zip(systems, before)])
        run.say(f"three idle nodes, {figure}: % of a core", shares)
    end(systems)


def mixed_load(server: Server, rounds: int) -> float:
    """Keeps MIXED_DEPTH requests under way on one connection, and returns the seconds it took."""
    sha = hashlib.sha1(RATE_LIMITER.encode()).hexdigest()
    requests = [encode(("GET", "cached")) + encode(("EVALSHA", sha, 1, f"rate:{i}", 60000)) +
                encode(("SET", f"session:{i}", "x" * servers.VALUE_BYTES)) +
                encode(("LMOVE", "jobs", "jobs", "LEFT", "RIGHT")) for i in range(1000)]
    reply_lines = 6     # of a round
    sent = lines = 0
    began = time.monotonic()
    with server.connect() as connection:
        while lines < rounds * reply_lines:
            until = min(rounds, lines // reply_lines + MIXED_DEPTH // 4)
            connection.sendall(b"".join(requests[i % 1000] for i in range(sent, until)))
            sent = until
            replies = connection.recv(1 << 16)
            if not replies or b"-" in replies:
                sys.exit(f"{server.name} has answered {replies[:200]!r}")
            lines += replies.count(b"\n")
    return time.monotonic() - began


def mixed_on(run: Run, systems: list[System], figure: str, rounds: int) -> None:
    rounds = int(rounds * run.scale)
    for server, *_ in systems:
        server.command("SET", "cached", "x" * servers.VALUE_BYTES)
        server.command("RPUSH", "jobs", *map(str, range(100)))
        server.command("SCRIPT", "LOAD", RATE_LIMITER)
    rates = compare(run, systems, figure, 4 * rounds,
                    lambda server: 4 * rounds / mixed_load(server, rounds) / 1000)
    run.say(f"{figure}: thousands a second", rates, more_is_better=True)
    end(systems)


def mixed(run: Run) -> None:
    mixed_on(run, lone_nodes(run, "everysec"), "mixed", 20_000)
    mixed_on(run, lone_nodes(run, "always", ours=""), "one node, always, mixed", 10_000)
    mixed_on(run, three_nodes(run, "always"), "three nodes, mixed", 8000)


def scripts_on(run: Run, systems: list[System], figure: str, requests: tuple[int, int]) -> None:
    sha = [server.command("SCRIPT", "LOAD", RATE_LIMITER).decode() for server, *_ in systems][0]
    for pipeline, count in zip((1, 16), requests):
        throughput(replace(run, keys=LIMITED_KEYS), systems, figure,
                   ["EVALSHA", sha, "1", "rate:__rand_int__", "60000"], pipeline, count)
    end(systems)


def scripts(run: Run) -> None:
    run = replace(run, keys=0)
    scripts_on(run, lone_nodes(run, "everysec"), "a script", (25_000, 80_000))
    scripts_on(run, three_nodes(run, "always"), "three nodes, a script", (10_000, 48_000))


def zones(run: Run) -> None:
    with zones_bench.apart():
        systems = three_nodes(replace(run, keys=0), "always")
        slices = [[zones_bench.medians_ms(server, int(9 * run.scale))
                   for server in (*leader_first(systems[0])[:2], *(s[0] for s in systems[1:]))]
                  for _ in range(run.slices)]
    end(systems)
    for at, place in enumerate(("the leader", "a follower")):
        for row, name in enumerate(zones_bench.ROWS):
            run.say(f"zones, {name} at {place}: ms",
                    [[medians[row] for medians in (each[at], *each[2:])] for each in slices])
    waits_bench.measure(functools.partial(contenders, run), run.slices, run.scale)


def contenders(run: Run) -> list[waits_bench.Contender]:
    """The first is the one that all are compared with."""
    name, found = name_of(run.programs[0]), []
    for form, sync, suffix in (("always", "always", ""), ("no log", "", ""),
                               ("always, WAITAOF 1 1", "always", "WAITAOF 1 1 0")):
        system = replicated(run, run.programs[0], sync)
        wait_for("replicas", functools.partial(has_replicas, system[0]))
        if suffix and isinstance(system[0].command(*suffix.split()), servers.Error):
            print(f"{name} lacks WAITAOF, so that row is left out.")
            end([system])
        else:
            found.append(waits_bench.Contender(f"{name}, {form}", system, suffix=suffix))
    for form, sync, reads in (("always", "always", "readindex"), ("lease", "always", "lease"),
                              ("everysec", "everysec", "readindex")):
        nodes = cluster_bench.minidb_cluster(run.place(), "--io-threads", "1", "--appendfsync",
                                             sync, strong_reads=reads)
        found.append(waits_bench.Contender(f"minidb, {form}", leader_first(nodes),
                                           places=(", leader", ", follower")))
    return found


def pages(run: Run) -> None:
    pages_bench.measure(functools.partial(page_contenders, run), 3 * run.slices // 2)


def page_contenders(run: Run) -> list[pages_bench.Contender]:
    program = command_bench.VALKEY if shutil.which(command_bench.VALKEY) else run.programs[0]
    found = []
    for form, sync in ("no log", ""), ("always", "always"):
        system = replicated(run, program, sync)
        wait_for("replicas", functools.partial(has_replicas, system[0]))
        found.append(pages_bench.Contender(f"{name_of(program)}, {form}", system, is_minidb=False,
                                           syncs=bool(sync)))
    for form, reads, more in (("readindex", "readindex", ()), ("lease", "lease", ()),
                              ("local", "local", ()),
                              ("local, allkeys-lru", "local", pages_bench.CACHE)):
        nodes = cluster_bench.minidb_cluster(run.place(), "--io-threads", "1", *more,
                                             strong_reads=reads)
        found.append(pages_bench.Contender(f"minidb, {form}", leader_first(nodes), is_minidb=True,
                                           syncs=True))
    return found


def threads(run: Run) -> None:
    systems = filled(run, [[servers.minidb(run.place(), "--io-threads", count)] for count in "21"])
    requests = int(25_000 * run.scale)
    own, whole = [], []
    for _ in range(run.slices):
        before = [server.loop_cpu_s() for server, in systems]
        used = [servers.load(server, "get", requests, 1, run.keys)[1] for server, in systems]
        loops = [server.loop_cpu_s() - begun for (server,), begun in zip(systems, before)]
        own.append(loops[0] / loops[1])
        whole.append(used[0] / used[1])
    print(f"\nWith io-threads 2, a GET at pipeline 1 takes {statistics.median(own):.2f} of the "
          f"data thread's time without, and {statistics.median(whole):.2f} of all threads'.")
    end(systems)


def applications(run: Run) -> None:
    run = replace(run, programs=run.programs[:1], keys=0)
    name = name_of(run.programs[0])
    systems = lone_nodes(run, "everysec")
    application_bench.measure(["one node", "minidb", f"{name}, everysec"], systems, run.slices,
                              run.scale)
    end(systems)
    systems = [*three_nodes(run, "always"), replicated(run, run.programs[0], "")]
    wait_for("replicas", lambda: has_replicas(systems[-1][0]))
    application_bench.measure(["three nodes", "minidb", f"{name}, always", f"{name}, no log"],
                              systems, run.slices, run.scale)
    end(systems)


def changes(run: Run) -> None:
    changes_bench.measure(run.slices)


def bloom(run: Run) -> None:
    bloom_bench.measure(10 * run.keys, run.slices)


def sketches(run: Run) -> None:
    sketch_bench.measure(run.slices)


def series(run: Run) -> None:
    series_bench.measure(1_000_000)


def json(run: Run) -> None:
    json_bench.measure(run.keys, run.slices)


def search(run: Run) -> None:
    search_bench.measure(run.keys, run.slices)


def tier(run: Run) -> None:
    tier_bench.measure(128 if run.scale == 1 else 64)


def etcd(run: Run) -> None:
    etcd_bench.measure(run.place(), 9 if run.scale == 1 else 3)


def elastic(run: Run) -> None:
    elastic_bench.measure(run.place(), run.keys, 3 if run.scale == 1 else 1)


def summary(run: Run) -> None:
    run = replace(run, programs=run.programs[:1], is_at_leader=True)
    print("| **clients at the leader** |")
    for part in (three, scripts, mixed):
        part(run)
    systems = three_nodes(replace(run, keys=0), "always")
    application_bench.measure(["clients at all nodes", "minidb", name_of(run.programs[0])], systems,
                              run.slices, run.scale, ("sessions", "multi", "queue"))
    end(systems)


PARTS = {part.__name__: part for part in (
    strings, synced, protocol, types, latency, memory, three, steady, unlogged, idle, mixed,
    scripts, zones, pages, threads, applications, changes, bloom, sketches, series, json, search,
    tier, etcd, elastic, summary)}
ONLY_IF_NAMED = ("etcd", "elastic", "commands", "summary")
WITHOUT_TABLE = {"pages", "etcd", "elastic"}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--quick", action="store_true",
                        help="a tenth of the keys, and fewer and shorter slices")
    parts = [*PARTS, "capacity", "commands"]
    parser.add_argument("--only", nargs="+", choices=parts, metavar="PART",
                        default=[part for part in parts if part not in ONLY_IF_NAMED])
    capacity_bench.add_arguments(parser)
    command_bench.add_arguments(parser)
    options = parser.parse_args()
    programs = [os.environ[name] for name in ("VALKEY_SERVER", "REDIS_8_SERVER")
                if os.environ.get(name)] or [servers.REDIS]
    for program in (servers.MINIDB, PACED_LOAD, application_bench.LOAD, *programs):
        if shutil.which(program) is None:
            sys.exit(f"{program} is missing")
    names = [name_of(program) for program in programs]
    if (PARTS.keys() - WITHOUT_TABLE) & set(options.only):
        print("|", " | ".join(["figure", "minidb", *names, ""]), "|\n|" + "---|" * (len(names) + 3))
    with tempfile.TemporaryDirectory(prefix="minidb-bench-") as directory:
        run = (Run(programs, directory, servers.KEYS // 10, 3, 0.4) if options.quick
               else Run(programs, directory, servers.KEYS, 6, 1))
        for name, part in PARTS.items():
            if name in options.only:
                part(run)
    if "capacity" in options.only:
        capacity_bench.measure(options, run.keys, 1 if options.quick else 3)
    if "commands" in options.only:
        command_bench.measure(options, 3 if options.quick else 7)


if __name__ == "__main__":
    main()
