#!/usr/bin/python3
"""What further nodes bring: the busiest node's processor time for one operation.

usage: bench/capacity_bench.py [--slices N] [--nodes 5,9] [--plot FILE] [-- OPTION ...]

Every node has 50 clients.  Each figure is a ratio to three nodes in the same run, so below 1 the
larger cluster serves more.  The options go to the nodes of the larger clusters.

Servers share core 0, the load has core 1; slices alternate between the clusters.
"""
import argparse
import concurrent.futures
import contextlib
import os
import statistics

import plot
import servers
from group_bench import say
from span_bench import cluster_of

KEYS = 100_000
TWO_KEYS = ["EVAL", "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])", "2",
            "a:__rand_int__", "b:__rand_int__"]
# name, what redis-benchmark sends, pipeline, requests of a slice
LOADS: list[tuple[str, str | list[str], int, int]] = [
    ("SET", "set", 1, 27_000),
    ("GET", "get", 1, 36_000),
    ("SET at pipeline 16", "set", 16, 144_000),
    ("GET at pipeline 16", "get", 16, 288_000),
    ("a script over two keys", TWO_KEYS, 1, 9_000),
]


def busiest_us(nodes: list[servers.Server], test: str | list[str], pipeline: int,
               requests: int) -> float:
    before = [node.cpu_s() for node in nodes]
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        for load in [pool.submit(servers.load, node, test, requests // len(nodes), pipeline, KEYS)
                     for node in nodes]:
            load.result()
    return float(max(node.cpu_s() - then for node, then in zip(nodes, before)) * 1e6 / requests)


def measure(counts: list[int], slices: int, options: list[str], plot_file: str | None) -> None:
    capacities = {load[0]: [1.0] for load in LOADS}
    for count in counts:
        with contextlib.ExitStack() as stack:
            three = stack.enter_context(cluster_of(3))
            more = stack.enter_context(cluster_of(count, *options))
            for name, test, pipeline, requests in LOADS:
                pairs = [(busiest_us(more, test, pipeline, requests),
                          busiest_us(three, test, pipeline, requests)) for _ in range(slices)]
                say(f"{count} nodes, {name}", pairs, "us of CPU time")
                capacities[name].append(statistics.median(few / many for many, few in pairs))
    if plot_file is not None:
        with open(plot_file, "w", encoding="utf-8") as file:
            file.write(plot.svg("Capacity by the busiest node's CPU time: longer is better",
                                [f"{count} nodes" for count in (3, *counts)],
                                list(capacities.items())))


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--slices", type=int, default=5)
    parser.add_argument("--nodes", default="5,9")
    parser.add_argument("--plot")
    parser.add_argument("options", nargs="*")
    asked = parser.parse_args()
    os.sched_setaffinity(0, {int(servers.LOAD_CORE)})
    measure(list(map(int, asked.nodes.split(","))), asked.slices, asked.options, asked.plot)


if __name__ == "__main__":
    main()
