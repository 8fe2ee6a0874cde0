"""report.py - the drill's table, and the lists below it."""
import collections
import re

import rules
from notices import KINDS

HEADS = "".join(f"{kind:>8}" for kind in (*KINDS, "pause s"))


def table(readings):
    """readings: by the name of their system."""
    yield f"{'':38} |{'clients of healthy nodes':^57}|{'clients of the failing node':^57}".rstrip()
    yield f"{'event':17}{'system':7}{'times':>6}{'work':>8} |{HEADS} |{HEADS}"
    for event in dict.fromkeys(step.event for one in readings.values() for step in one.steps):
        for system, reading in readings.items():
            if steps := [step for step in reading.steps if step.event == event]:
                yield (f"{event:17}{system:7}{len({step.round for step in steps}):6}"
                       f"{sum(reading.completed[step] for step in steps):8}"
                       f" |{side(reading, steps, False)} |{side(reading, steps, True)}")


def side(reading, steps, is_own):
    counts = collections.Counter(notice.kind for notice in reading.notices
                                 if notice.step in steps and notice.is_own == is_own)
    pause_s = max(reading.pauses[step, is_own][0] for step in steps)
    if not counts and not pause_s:
        return f"{'-':>8}" * (len(KINDS) + 1)
    return "".join(f"{counts[kind]:8}" for kind in KINDS) + f"{pause_s:8.1f}"


def allowed(notices):
    counts = collections.Counter((rules.rule_for(notice), notice.is_own) for notice in notices)
    yield "healthy  failing  allowed, because"
    for rule in rules.EXCEPTIONS + rules.AT_THE_NODE:
        healthy = counts[rule, False] if rule in rules.EXCEPTIONS else "-"
        yield f"{healthy:>7} {counts[rule, True]:8}  {rule.reason}"


def what(notice):
    return (f"{'failing' if notice.is_own else 'healthy'} node, {notice.kind} {notice.load}: "
            + " ".join(notice.text.split()))


def summary(notices):
    """One line for those of an event that differ only in numbers and clients."""
    alike = collections.defaultdict(list)
    for notice in notices:
        alike[notice.step.event, re.sub(r"\d+", "", what(notice))].append(notice)
    for (event, _), same in alike.items():
        rounds = ",".join(map(str, sorted({notice.step.round for notice in same})))
        clients = " ".join(sorted({notice.client for notice in same}))
        yield f"{event} (round {rounds}): {len(same)} at a {what(same[0])[:200]} [{clients}]"


def details(reading, clock):
    """Each step with all its notices.  clock: the text for a time, as in the nodes' logs."""
    for step in reading.steps:
        yield f"{clock(step.struck)} {step.event}, round {step.round}, node {step.node}"
        for is_own, name in enumerate(("a healthy", "the failing")):
            pause_s, whose = reading.pauses[step, is_own]
            if whose:
                yield f"  longest pause at {name} node: {pause_s:.1f} s, {whose}"
        for notice in reading.notices:
            if notice.step is step:
                yield (f"{' ' if rules.rule_for(notice) else '!'} {clock(notice.at)} "
                       f"{notice.client} at a {what(notice)}")
