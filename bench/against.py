#!/usr/bin/python3
"""Processor time of GET and SET beside another build, on a lone node and on three.

usage: bench/against.py OTHER [--only lone|three] [--slices N]    OTHER: the build to compare with

Servers of both builds run all the time and get the same load in alternating slices, A B B A.  The
servers that were started first take more, so all is done twice, and each build is first once.  Each
row is the ratio of the sums, so that periodic work counts, with the quartiles of the slices.
"""
import argparse
import os
import statistics
import tempfile

import cluster_bench
import servers

REQUESTS = {1: 15_000, 16: 120_000}     # of a slice, by the depth of the pipeline
Costs = list[list[float]]               # of each slice: the seconds of both sides


def start(shape: str, program: str, directory: str) -> list[servers.Server]:
    nodes: list[servers.Server] = (
        [servers.minidb(directory, program=program)] if shape == "lone" else
        cluster_bench.minidb_cluster(directory, program=program))
    servers.fill(nodes[0], servers.KEYS)
    return nodes


def compare(sides: list[list[servers.Server]], test: str, pipeline: int,
            slices: int) -> Costs:
    costs = []
    for number in range(slices):
        before = [servers.cpu_of(nodes) for nodes in sides]
        for side in (number % 2, 1 - number % 2):
            servers.load(sides[side][number % len(sides[side])], test, REQUESTS[pipeline], pipeline)
        costs.append([servers.cpu_of(nodes) - begun for nodes, begun in zip(sides, before)])
    return costs


def measure(shape: str, programs: list[str], slices: int) -> dict[str, Costs]:
    with tempfile.TemporaryDirectory(prefix="minidb-against-") as directory:
        sides = [start(shape, program, os.path.join(directory, str(number)))
                 for number, program in enumerate(programs)]
        rows = {f"{test.upper()} at pipeline {pipeline}": compare(sides, test, pipeline, slices)
                for test in ("get", "set") for pipeline in REQUESTS}
        for node in sides[0] + sides[1]:
            node.stop()
    return rows


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("other")
    parser.add_argument("--only", choices=("lone", "three"))
    parser.add_argument("--slices", type=int, default=18)
    options = parser.parse_args()
    for shape in [options.only] if options.only else ["lone", "three"]:
        first = measure(shape, [servers.MINIDB, options.other], options.slices)
        second = measure(shape, [options.other, servers.MINIDB], options.slices)
        for row, costs in first.items():
            costs += [pair[::-1] for pair in second[row]]
            ours, theirs = map(sum, zip(*costs))
            low, _, high = statistics.quantiles(one / other for one, other in costs)
            print(f"{shape}, {row}: {ours / theirs:.2f} ({low:.2f} to {high:.2f})", flush=True)


if __name__ == "__main__":
    main()
