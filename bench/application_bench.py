"""Applications beside other servers: a cache, sessions, a rate limiter, a lock, MULTI and queues.

An operation is all that an application sends for one of its own requests (application_load.c).
A figure covers all slices together, and CPU time also the pauses between them, so that periodic
work counts.  In brackets stand minidb's figure divided by that one, and its range over the slices.
"""
import os
import subprocess
from dataclasses import dataclass
from typing import Callable, Iterable

import servers
from servers import Server

LOAD = os.path.join(servers.ROOT, "build/release/bench/application_load")
PACED_S = 0.25
# Operations of a slice at full speed, and the fixed rate at which latency is measured.
APPLICATIONS = {"cache": (12_000, 4000), "sessions": (5000, 2000), "limiter": (8000, 4000),
                "lock": (4000, 2000), "multi": (5000, 2000), "queue": (2500, 1000),
                "bullmq": (1000, 300)}


@dataclass
class Slice:
    seconds: float
    latencies_us: list[float]
    cpu_s: float = 0


def load(server: Server, application: str, operations: int, rate: int = 0,
         queue: str = "bench") -> Slice:
    words = ([LOAD, server.port, application, operations, rate] if application != "bullmq" else
             ["node", os.path.join(servers.ROOT, "bench/bullmq.mjs"),
              os.path.join(servers.ROOT, "build/node"), server.port, operations, queue, rate])
    said = subprocess.run(["taskset", "-c", servers.LOAD_CORE, *map(str, words)], check=True,
                          stdout=subprocess.PIPE, timeout=120).stdout
    seconds, *latencies_us = map(float, said.split())
    return Slice(seconds, latencies_us)


def alternate(systems: list[list[Server]], slices: int, application: str, operations: int,
              rate: int) -> list[list[Slice]]:
    """Each system's slices.  Clients use minidb's nodes in turn, and the others' primaries."""
    columns: list[list[Slice]] = [[] for _ in systems]
    for turn in range(slices):
        asked = [systems[0][turn % len(systems[0])], *(system[0] for system in systems[1:])]
        done = servers.in_turn(systems, lambda at: load(asked[at], application, operations, rate))
        for column, each, cpu_s in zip(columns, *done):
            each.cpu_s = cpu_s
            column.append(each)
    return columns


def latencies_us(slices: list[Slice]) -> list[float]:
    return sorted(us for each in slices for us in each.latencies_us)


def cpu_us(slices: list[Slice]) -> float:
    return sum(each.cpu_s for each in slices) * 1e6 / len(latencies_us(slices))


def per_second(slices: list[Slice]) -> float:
    return len(latencies_us(slices)) / sum(each.seconds for each in slices)


def percentile(percent: int) -> Callable[[list[Slice]], float]:
    return lambda slices: (every := latencies_us(slices))[len(every) * percent // 100]


def say(row: str, figure: Callable[[list[Slice]], float], columns: list[list[Slice]]) -> None:
    ours, *others = columns
    cells = [row, f"{figure(ours):,.1f}"]
    for theirs in others:
        ratios = [figure([one]) / figure([other]) for one, other in zip(ours, theirs)]
        cells.append(f"{figure(theirs):,.1f} ({figure(ours) / figure(theirs):.2f}; "
                     f"{min(ratios):.2f} to {max(ratios):.2f})")
    print("|", " | ".join(cells), "|", flush=True)


def measure(heads: list[str], systems: list[list[Server]], slices: int, scale: float,
            names: Iterable[str] = tuple(APPLICATIONS)) -> None:
    """heads: of the table, one more than there are systems.  The first system is minidb."""
    print("\n|", " | ".join(heads), "|\n|" + "---|" * len(heads))
    for name in names:
        operations, rate = APPLICATIONS[name]
        if name == "bullmq" and not os.path.isdir(os.path.join(servers.ROOT, "build/node")):
            print("\nBullMQ is skipped: `tools/deps.sh test` installs it.")
            continue
        for server, *_ in systems:
            server.command("FLUSHALL")
        busy = alternate(systems, slices, name, int(operations * scale), 0)
        say(f"{name}: µs of CPU time", cpu_us, busy)
        say(f"{name}: operations a second", per_second, busy)
        paced = alternate(systems, slices, name, int(rate * PACED_S * scale), rate)
        say(f"{name} at {rate:,} a second, median: µs", percentile(50), paced)
        say(f"{name} at {rate:,} a second, 99th percentile: µs", percentile(99), paced)
