#!/usr/bin/python3
"""What compare.py leaves out: minidb beside Debian's redis-server and etcd, in one run.

The host's speed drifts by a quarter within minutes, so both servers run at the same time and short
slices of load alternate between them; only slices side by side are compared.  The server is pinned
to one core, the load to the other.  The steadier figure is the server's CPU time per operation,
read from /proc (all threads).  Every row: the ratio minidb / other as minimum, median, maximum over
the pairs of slices, and both medians.

usage: bench/bench.py [--quick] [--only WORD ...]
       WORD: start always cluster (three nodes; see cluster_bench.py)
       elastic (nodes that come, leave and die; see elastic_bench.py)
"""
import argparse
import os
import shutil
import statistics
import sys
import tempfile

import cluster_bench
import elastic_bench
from servers import MINIDB, Table, fill, load, minidb, progress, redis


def bench_start(table: Table, options: argparse.Namespace, directory: str) -> None:
    keys = 1_000_000 if options.quick else 5_000_000
    path = os.path.join(directory, "start")
    ours = minidb(path)
    theirs_dir = os.path.join(directory, "redis")
    os.makedirs(theirs_dir, exist_ok=True)
    theirs = redis("--save", "", "--appendonly", "no", "--dbfilename", "dump.rdb",
                   directory=theirs_dir)
    for s in (ours, theirs):
        fill(s, keys)
        # With two generations of snapshots, the log before them is no longer needed.
        s.command("SAVE")
        s.command("SAVE")
        s.stop()
    pairs = []
    for i in range(3 if options.quick else 5):
        progress(f"start {i + 1}")
        ours.start()
        theirs.start()
        pairs.append((ours.start_s, theirs.start_s))
        for s in (ours, theirs):
            size = int(s.command("DBSIZE")[1:])
            assert size == keys, (s.name, size)
            s.stop()
    table.add(f"start from a snapshot of {keys / 1e6:g}M keys", "0.60", "0.30",
              [a / b for a, b in pairs], statistics.median(a for a, _ in pairs),
              statistics.median(b for _, b in pairs), "s")


def bench_always(table: Table, options: argparse.Namespace, directory: str) -> None:
    path = os.path.join(directory, "redis-always")
    os.makedirs(path, exist_ok=True)
    ours = minidb(os.path.join(directory, "always"), "--appendfsync", "always")
    theirs = redis("--save", "", "--appendonly", "yes", "--appendfsync", "always",
                   "--auto-aof-rewrite-percentage", "0", directory=path)
    pairs = []
    for i in range(3 if options.quick else 7):
        progress(f"always slice {i + 1}")
        pairs.append((load(ours, "set", 100_000, 1)[0], load(theirs, "set", 100_000, 1)[0]))
    ours.stop()
    theirs.stop()
    table.add("SET appendfsync always, throughput (redis / minidb)", "0.90", "0.50",
              [b / a for a, b in pairs], statistics.median(a for a, _ in pairs),
              statistics.median(b for _, b in pairs), "op/s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="fewer and smaller slices")
    parser.add_argument("--only", nargs="*", default=[])
    options = parser.parse_args()
    if not os.path.exists(MINIDB):
        sys.exit(f"{MINIDB} is missing")
    benches = {"start": bench_start, "always": bench_always,
               "cluster": cluster_bench.bench_cluster, "elastic": elastic_bench.bench_elastic}
    if os.getloadavg()[0] > 0.5:
        print(f"others are using this machine (load average {os.getloadavg()[0]:.1f}): throughput "
              "and latency will say more about them")
    table = Table()
    table.print_row(Table.HEAD)
    directory = tempfile.mkdtemp(prefix="minidb-bench-")
    try:
        for name, run in benches.items():
            if not options.only or name in options.only:
                run(table, options, directory)
    finally:
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main()
