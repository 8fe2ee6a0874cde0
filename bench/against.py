#!/usr/bin/python3
"""Processor time of GET and SET beside another build, on a lone node and on three.

usage: bench/against.py OTHER [--only lone|three] [--slices N]    OTHER: the build to compare with

Servers of both builds run all the time and get the same load in alternating slices, A B B A.  The
servers that were started first take more, so all is done twice, and each build is first once.  Each
row is the median of the ratios of neighbouring slices, with their quartiles.
"""
import argparse
import os
import statistics
import tempfile

import cluster_bench
import servers

REQUESTS = {1: 15_000, 16: 120_000}     # of a slice, by the depth of the pipeline


def start(shape: str, program: str, directory: str) -> list[servers.Server]:
    nodes: list[servers.Server] = (
        [servers.minidb(directory, program=program)] if shape == "lone" else
        cluster_bench.minidb_cluster(directory, program=program))
    servers.fill(nodes[0], servers.KEYS)
    return nodes


def compare(sides: list[list[servers.Server]], test: str, pipeline: int,
            slices: int) -> list[float]:
    ratios = []
    for number in range(slices):
        cost = [0.0, 0.0]
        for side in (number % 2, 1 - number % 2):
            nodes = sides[side]
            cost[side] = servers.load(nodes[number % len(nodes)], test, REQUESTS[pipeline],
                                      pipeline, measured=nodes)[1]
        ratios.append(cost[0] / cost[1])
    return ratios


def measure(shape: str, programs: list[str], slices: int) -> dict[str, list[float]]:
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
        for row, ratios in first.items():
            low, median, high = statistics.quantiles(ratios + [1 / one for one in second[row]])
            print(f"{shape}, {row}: {median:.2f} ({low:.2f} to {high:.2f})", flush=True)


if __name__ == "__main__":
    main()
