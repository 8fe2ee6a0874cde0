"""chart.py - the drill in one picture.

It compares like with like: only the clients that ask Sentinels, whether or not their node fails,
and only the rounds and events that all systems went through.
"""
import collections
import os
import statistics
import sys

import harness

sys.path.append(os.path.join(harness.ROOT, "bench"))
import plot  # noqa: E402


def kind_of(notice):
    # Neither system stores a message, and a parked job is still there.
    if "parked" in notice.text or (notice.load == "subscriber"
                                   and notice.kind in ("lost", "doubled")):
        return None
    # A library causes these when it sends a GET and DEL, or a MULTI and EXEC, a second time.
    is_repeated = notice.kind == "lost" and notice.load in ("take", "reads", "watch")
    return "doubled" if is_repeated else notice.kind


def figures(reading, shared):
    def counts(step, client):
        return (step.round, step.event) in shared and client.endswith("@sentinel")
    notices = [one for one in reading.notices if counts(one.step, one.client)]
    longest = {}
    for (step, client), pause_s in reading.client_pauses.items():
        if counts(step, client):
            case = step.round, step.event, client
            longest[case] = max(longest.get(case, 0), pause_s)
    kinds = collections.Counter(map(kind_of, notices))
    return {"lost writes and jobs": kinds["lost"],
            "harmful repeats": kinds["doubled"],
            "errors": kinds["error"],
            "left stuck": kinds["stuck"],
            "mean pause, s": round(statistics.mean(longest.values() or [0]), 1)}


def svg(readings, write_ms):
    """readings: by the name of their system.  write_ms: a latency for each of them, or None."""
    shared = set.intersection(*({(step.round, step.event) for step in reading.steps}
                                for reading in readings.values()))
    panels = {}
    for system, reading in readings.items():
        for title, value in figures(reading, shared).items():
            panels.setdefault(title, {})[system] = value
    if write_ms:
        panels["a write, ms"] = dict(zip(readings, write_ms))
    return plot.bars(f"Real libraries through {len(shared)} failures and planned operations: "
                     "less is better", panels)
