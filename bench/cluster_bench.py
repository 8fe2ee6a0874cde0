"""cluster_bench.py - three minidb nodes beside one redis-server and beside three etcd nodes.

All servers run on this machine: three processes share core 0, the load has core 1.  50 connections,
keys of 16 bytes, values of 64, one slice after the other.  CPU is the sum over the three servers'
threads, from /proc; what the load uses is not in it.

SETs come from two kinds of clients: all 50 connections to one node, to each of the three in turn,
which has to pass two of three writes on; and cluster-aware ones, which know who leads what and go
there (cluster_load.c, since redis-benchmark --cluster writes to no more than one slot a node).  In
those rows redis-server has the same clients: how they batch what they send is a quarter of what it
takes.

Both sides hold the same million keys before the first SET, so that both overwrite and neither is
measured while it grows.

The unit of the CPU rows is what one standalone redis-server without persistence uses for the same
command at the same pipeline depth, so minidb's figure holds three copies, two of them sent over
sockets, and (with `always`) the sync of three logs.

etcd gets its puts over gRPC from etcd_put.py.  That is Python, so the output says how much of its
core it used: below 1 it was not what limited etcd.
"""
import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator, Sequence
from typing import Any

from servers import (KEYS, LOAD_CORE, MINIDB, VALUE_BYTES, Process, Server, Table, cpu_of, fill,
                     free_port, load, progress, redis)

NODES = 3
CLIENTS = 50
IDLE_S = 10


def bench_cluster(table: Table, options: argparse.Namespace, directory: str) -> None:
    slices = 3 if options.quick else 9
    print("three nodes on core 0, load on core 1, the load to each node in turn")
    theirs = redis()
    fill(theirs, KEYS)
    for sync, must in (("always", (("3.0", "1.8"), ("4.0", "2.2"))),
                       ("everysec", (("3.0", "1.8"), ("4.0", "2.2")))):
        nodes = minidb_cluster(os.path.join(directory, sync), "--appendfsync", sync)
        if sync == "always":
            bench_idle(table, nodes)
            bench_etcd(table, nodes, slices, directory)
        fill(nodes[0], KEYS)
        bench_set(table, nodes, theirs, sync, must, slices)
        bench_set(table, nodes, theirs, sync, must, slices, aware_of="all")
        if sync == "always":
            bench_lease(table, nodes, theirs, slices)
        for node in nodes:
            node.stop()
    theirs.stop()


# ── the rows ──────────────────────────────────────────────────────────────────────────────────────

def bench_set(table: Table, nodes: list[Server], theirs: Server, sync: str,
              must: Sequence[tuple[str, str]], slices: int, aware_of: str | None = None) -> None:
    clients = "cluster-aware clients" if aware_of else "clients of one node"
    for (pipeline, ours_requests, theirs_requests), (must_be, aim) in zip(
            ((1, 30_000, 100_000), (16, 150_000, 500_000)), must):
        pairs = []
        for i in range(slices):
            progress(f"SET {sync} pipeline {pipeline}, {clients}: slice {i + 1} of {slices}")
            pairs.append((load(nodes[i % NODES], "set", ours_requests, pipeline, measured=nodes,
                               aware_of=aware_of)[1],
                          load(theirs, "set", theirs_requests, pipeline,
                               aware_of=aware_of)[1]))
        table.add(f"CPU of 3 nodes per SET {sync} / redis SET, pipeline {pipeline}, {clients}",
                  must_be, aim, [a / b for a, b in pairs], median(pairs, 0), median(pairs, 1),
                  "us/op")


def bench_lease(table: Table, nodes: list[Server], theirs: Server, slices: int) -> None:
    """Measures STRONG GETs that a node answers under its lease, because it leads their keys."""
    leader = next(node for node in nodes if node.name == ask(nodes[0], "ROUTE k")["leader"])
    for pipeline, requests, must, aim in ((1, 100_000, "1.05", "0.80"),
                                          (16, 500_000, "0.75", "0.50")):
        pairs = []
        for i in range(slices):
            progress(f"GET by lease, pipeline {pipeline}: slice {i + 1} of {slices}")
            pairs.append((load(leader, "get", requests, pipeline, aware_of="one")[1],
                          load(theirs, "get", requests, pipeline, aware_of="one")[1]))
        table.add(f"CPU of the leader per STRONG GET / redis GET, pipeline {pipeline}", must, aim,
                  [a / b for a, b in pairs], median(pairs, 0), median(pairs, 1), "us/op")


def bench_etcd(table: Table, nodes: list[Server], slices: int, directory: str) -> None:
    theirs = etcd_cluster(os.path.join(directory, "etcd"))
    pairs, cpu, shares = [], [], []
    for i in range(slices):
        progress(f"etcd: slice {i + 1} of {slices}")
        ours = load(nodes[i % NODES], "set", 30_000, 1, measured=nodes)
        puts, put_cpu, share = etcd_load(theirs[i % NODES], 6_000, theirs)
        pairs.append((ours[0], puts))
        cpu.append((ours[1], put_cpu))
        shares.append(share)
    for server in theirs:
        server.stop()
    table.add("SET always / etcd put, throughput (more is better)", ">4", ">8",
              [a / b for a, b in pairs], median(pairs, 0), median(pairs, 1), "op/s")
    table.add("CPU of 3 nodes per SET always / etcd put", "-", "-", [a / b for a, b in cpu],
              median(cpu, 0), median(cpu, 1), "us/op")
    print(f"  (etcd_put.py: gRPC, {CLIENTS} connections; it used at most {max(shares):.0%} "
          "of its own core)")


def bench_idle(table: Table, nodes: list[Server]) -> None:
    """Measures the CPU time of nodes that get no requests."""
    time.sleep(3)
    progress(f"idle for {IDLE_S} s")
    before, begun = [node.cpu_s() for node in nodes], time.monotonic()
    time.sleep(IDLE_S)
    wall = time.monotonic() - begun
    shares = [(node.cpu_s() - b) * 100 / wall for node, b in zip(nodes, before)]
    table.add("idle node of three, % of a core", "2.00", "-", shares,
              statistics.median(shares), 0.0, "%")


def median(pairs: Sequence[tuple[float, float]], at: int) -> float:
    return statistics.median(pair[at] for pair in pairs)


# ── minidb ────────────────────────────────────────────────────────────────────────────────────────

def minidb_cluster(directory: str, *extra: str, program: str = MINIDB, strong_reads: str = "lease",
                   count: int = NODES, has_slot_port: bool = True) -> list[Server]:
    seed_port, nodes = free_port(), []
    for number in range(1, count + 1):
        port, slot_port = free_port(), free_port()
        cluster_port = seed_port if number == 1 else free_port()
        seed = [] if number == 1 else ["--seed", f"127.0.0.1:{seed_port}"]
        nodes.append(Server(f"n{number}", [
            program, "--node-id", f"n{number}", "--port", str(port), "--cluster-port",
            str(cluster_port), *["--slot-port", str(slot_port)] * has_slot_port,
            "--data-dir", os.path.join(directory, f"n{number}"),
            "--log-level", "warn", "--strong-reads", strong_reads, *seed, *extra], port))
        nodes[-1].slot_port = slot_port
    wait_still(nodes[0], count=count)
    return nodes


@contextlib.contextmanager
def cluster_of(count: int, *options: str, program: str = MINIDB,
               has_slot_port: bool = True) -> Iterator[list[Server]]:
    with tempfile.TemporaryDirectory(prefix="minidb-bench-") as directory:
        nodes = minidb_cluster(directory, *options, program=program, count=count,
                               has_slot_port=has_slot_port)
        try:
            yield nodes
        finally:
            for node in nodes:
                node.process.kill()
                node.process.wait()


def ask(server: Server, command: str) -> Any:
    """Sends a CLUSTER command as a JSON line, and returns the reply's `data`, whose shape depends
    on the command."""
    with server.connect() as s:
        s.sendall(json.dumps({"type": "CLUSTER", "command": command}).encode() + b"\n")
        return json.loads(s.makefile("rb").readline())["data"]


def wait_still(node: Server, still_s: float = 3.0, timeout_s: float = 90,
               count: int = NODES) -> None:
    """Waits until every partition has a leader and no learner, the leaders are spread over the
    nodes, and none has changed for `still_s`."""
    before, since, end = None, time.monotonic(), time.monotonic() + timeout_s
    while time.monotonic() < end:
        shards = ask(node, "SHARDS")
        leaders = [shard["leader"] for shard in shards]
        groups = len({shard.get("group", shard["partition"]) for shard in shards})
        if (leaders != before or None in leaders or len(set(leaders)) != min(groups, count)
                or any(one["role"] == "learner" for each in shards for one in each["replicas"])):
            before, since = leaders, time.monotonic()
        if time.monotonic() - since > still_s:
            return
        time.sleep(0.2)
    sys.exit("the cluster's leaders did not come to rest")


# ── etcd ──────────────────────────────────────────────────────────────────────────────────────────

class Etcd(Process):
    def is_up(self) -> bool:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/health", timeout=1) as answer:
            return bool(json.load(answer)["health"] == "true")


def etcd_cluster(directory: str) -> list[Etcd]:
    ports = [(free_port(), free_port()) for _ in range(NODES)]
    members = ",".join(f"e{i}=http://127.0.0.1:{peer}" for i, (_, peer) in enumerate(ports))
    servers = [Etcd(f"e{i}", [
        "etcd", "--name", f"e{i}", "--data-dir", os.path.join(directory, f"e{i}"),
        "--listen-client-urls", f"http://127.0.0.1:{port}",
        "--advertise-client-urls", f"http://127.0.0.1:{port}",
        "--listen-peer-urls", f"http://127.0.0.1:{peer}",
        "--initial-advertise-peer-urls", f"http://127.0.0.1:{peer}",
        "--initial-cluster", members, "--initial-cluster-state", "new", "--log-level", "error",
    ], port, wait=False) for i, (port, peer) in enumerate(ports)]
    # A member is healthy only once the others run, so all are started before the first wait.
    for server in servers:
        server.wait_up(time.monotonic())
    return servers


def etcd_load(server: Etcd, requests: int, measured: list[Etcd]) -> tuple[float, float, float]:
    """Runs one slice of puts.  Returns puts per second, the CPU microseconds of `measured` per put,
    and the share of its core that the load generator used."""
    before = cpu_of(measured)
    program = os.path.join(os.path.dirname(os.path.abspath(__file__)), "etcd_put.py")
    out = subprocess.run(["taskset", "-c", LOAD_CORE, sys.executable, program, str(server.port),
                          str(requests), "--clients", str(CLIENTS), "--value-bytes",
                          str(VALUE_BYTES)], check=True, capture_output=True, text=True).stdout
    used = (cpu_of(measured) - before) * 1e6 / requests
    report = json.loads(out.splitlines()[-1])
    return report["puts"] / report["seconds"], used, report["cpu_s"] / report["seconds"]
