#!/usr/bin/python3
"""cold_random.py [SEED [TIMES]] - the random comparisons with redis-server, with all values on disk
before each command (lib/chill.py): commands and scripts on one node, and transactions and scripts
across the groups of three.  TIMES makes each run longer."""

import os
import random
import sys
from collections.abc import Callable
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "lib"), os.path.join(HERE, "..", "e2e"), HERE]

import chill                                                       # noqa: E402
import differential                                                # noqa: E402
import differential_groups                                         # noqa: E402
import differential_scripts                                        # noqa: E402
import run_spec                                                    # noqa: E402
import summary                                                     # noqa: E402
import wire                                                        # noqa: E402

Run = Callable[[chill.Target, Any, int, int], None]


def commands(target: chill.Target, redis: Any, seed: int, count: int) -> None:
    pair = differential.Pair(target.connect("resp3"), redis.connect("resp3"), redis)
    differential.run(pair, seed, count, has_databases=True)


def scripts(target: chill.Target, redis: Any, seed: int, count: int) -> None:
    pair = target.connect("resp2"), redis.connect("resp2")
    if differential_scripts.differences(random.Random(seed), differential_scripts.calls, [pair],
                                        count):
        raise differential.Difference("scripts differ")


def mixtures(target: chill.Target, redis: Any, seed: int, count: int) -> None:
    ours = differential_groups.Spanning(target.connect("resp2"), random.Random(seed))
    differential_groups.run(differential.Pair(ours, redis.connect("resp2"), redis), seed, count)


def is_alike(run: Run, servers: Any, redis: Any, seed: int, count: int) -> bool:
    redis.connect("resp2").call([b"FLUSHALL"])
    with servers as target:
        print(f"{run.__name__}, {len(target.nodes)} nodes, seed {seed}: ", end="")
        try:
            run(target, redis, seed, count)
            faults = target.faults(loads_min=count // 10)
        except (differential.Difference, wire.ProtocolError, OSError) as error:
            faults = [str(error)]
    print("".join(f"{text}\n" for text in faults), end="", flush=True)
    return not faults


def main() -> int:
    seed = int(sys.argv[1]) if len(sys.argv) > 1 else 1
    times = int(sys.argv[2]) if len(sys.argv) > 2 else 1
    results: list[bool] = []
    skipped: dict[str, str] = {}
    differential_groups.drop_tags()

    def compare(name: str, redis: Any) -> None:
        """Later servers add commands of their own."""
        runs = [(commands, chill.lone(), 1000)]
        if name == "redis-server":
            runs += [(scripts, chill.lone(), 500), (mixtures, chill.lone(), 300),
                     (mixtures, chill.three(groups="4"), 300)]
        results.extend(is_alike(run, servers, redis, seed, count * times)
                       for run, servers, count in runs)
    run_spec.with_each_witness(skipped, compare)
    return int(summary.end(sum(results), len(results) - sum(results), skipped))


if __name__ == "__main__":
    sys.exit(main())
