#!/usr/bin/python3
"""drill.py - takes real client libraries through failures and planned operations, and counts what
they notice.  The exit status is 1 if a client of minidb notices what rules.py does not allow.
docs/internals/DRILL.md explains the table."""
import argparse
import contextlib
import datetime
import functools
import os
import pathlib
import shutil
import re
import signal
import sys
import tempfile
import time
import traceback
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))
import chart  # noqa: E402
import cluster  # noqa: E402
import harness  # noqa: E402
import hosts  # noqa: E402
import imitated  # noqa: E402
import report  # noqa: E402
import rules  # noqa: E402
import systems  # noqa: E402
from clients import LIBRARIES, now  # noqa: E402
from events import EVENTS  # noqa: E402
from notices import Reading  # noqa: E402
from steps import Run  # noqa: E402

# By then `redeliver` has returned the jobs of a node that has failed.
REDELIVERY_S = 6


def main():
    if "--large" in sys.argv:
        sys.argv.remove("--large")
        large = os.path.join(harness.ROOT, "tests", "drill", "large", "large.py")
        os.execv(sys.executable, [sys.executable, large, *sys.argv[1:]])
    options = parse()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    minidb = functools.partial(systems.Minidb, options.nodes, "celery" in options.libraries,
                               options.key_rules, options.strong_reads)
    plans = [(minidb, options.times)] if options.times else []
    if options.valkey and (valkey := find_valkey()):
        plans.append((valkey, options.valkey))
    kept = pathlib.Path(harness.ROOT, "build", "drill")
    kept.mkdir(exist_ok=True)
    kept = pathlib.Path(tempfile.mkdtemp(prefix=time.strftime("%m%d-%H%M%S-"), dir=kept))
    readings, failures = {}, [] if plans else ["nothing has run"]
    with contextlib.suppress(KeyboardInterrupt):
        for make, times in plans:
            drill(make(), times, options, kept, readings, failures)
        # Only a run that has broken off has failures yet, and its late jobs would count as lost.
        if options.plot and not failures:
            options.plot.write_text(chart.svg(readings, options.write_ms))
    print("", *report.table(readings), sep="\n")
    if ours := readings.get(systems.Minidb.name):
        print("", *report.allowed(ours.notices), sep="\n")
        if options.details:
            print("", *report.summary(filter(rules.rule_for, ours.notices)), sep="\n")
        failures += report.summary(one for one in ours.notices if not rules.rule_for(one))
    print("", *(f"FAILED {line}" for line in failures), f"Details and logs: {kept}", sep="\n")
    sys.exit(1 if failures else 0)


def parse():
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    add, libraries = parser.add_argument, [*LIBRARIES, imitated.NAME]
    add("--nodes", type=int, choices=(3, 5), default=3, help="three in one group, or five in eight")
    add("--key-rules", action="store_true",
        help="keep the queues together, and make caches and rate limiters independent")
    add("--strong-reads", choices=("lease", "readindex", "local"), help="the option of the nodes")
    add("--times", type=int, default=1, help="rounds of minidb (default 1)")
    add("--valkey", type=int, default=1, metavar="TIMES", help="rounds of Valkey (default 1)")
    add("--only", nargs="+", choices=EVENTS, default=[*EVENTS], metavar="EVENT",
        help=", ".join(EVENTS))
    add("--libraries", nargs="+", choices=libraries, metavar="NAME",
        help=", ".join(libraries))
    add("--patience", type=float, default=20, metavar="SECONDS",
        help="a load without progress is stuck after this time (default 20)")
    add("--details", action="store_true", help="also list what the rules allow")
    add("--plot", type=pathlib.Path, metavar="FILE", help="draws the result as an SVG file")
    add("--write-ms", type=float, nargs=2, metavar=("MINIDB", "VALKEY"),
        help="adds these latencies of `make bench` to the plot")
    add("--large", action="store_true", help="the drill with much data, which has its own options")
    options = parser.parse_args()
    if min(options.times, options.valkey) < 0:
        parser.error("a number of rounds cannot be negative")
    unnamed = {name: library.variable for name, library in LIBRARIES.items()
               if library.variable and not library.is_installed}
    if options.libraries is None:
        options.libraries = [name for name in libraries if name not in unnamed]
        for name, variable in unnamed.items():
            print(f"{name} is skipped: {variable} is not set.")
    if variables := [unnamed[name] for name in options.libraries if name in unnamed]:
        parser.error(f"not set: {', '.join(variables)}; see docs/internals/DRILL.md")
    if missing := [name for name, library in LIBRARIES.items()
                   if name in options.libraries and not library.is_installed]:
        parser.error(f"not installed: {', '.join(missing)}; run tools/deps.sh test-all")
    options.libraries = [*dict.fromkeys(options.libraries)]
    return options


def find_valkey():
    if "VALKEY_SERVER" not in os.environ:
        print("Valkey is left out: run tools/deps.sh ci, or set VALKEY_SERVER.")
        return None
    try:
        hosts.enter()
        return systems.ValkeyOnHosts
    except unittest.SkipTest as why:
        print(f"Valkey's cuts are left out: {why}.")
        return systems.Valkey


def drill(system, times, options, kept, readings, failures):
    """Adds to readings and failures.  A run that breaks off is judged up to its last whole step."""
    directory = kept / system.name.lower()
    directory.mkdir()
    run = Run(system, options.libraries, directory, options.patience)
    events = [name for name in options.only if hasattr(system, EVENTS[name].needs)]
    parked = ""
    with contextlib.ExitStack() as stack:
        try:
            for one in system, *run.clients:
                stack.enter_context(one)
            run.await_started(now())
            for run.round in range(1, times + 1):
                for run.event in events:
                    began = time.monotonic()
                    EVENTS[run.event].happen(run)
                    print(f"{system.name}, round {run.round}: {run.event} took "
                          f"{time.monotonic() - began:.0f} s", file=sys.stderr)
            parked = await_jobs(run)
            failures += [f"no chance for: {what}" for what, n in run.chances.items() if n == 0]
        except BaseException as failure:
            failures.append(f"{system.name} broke off at {run.event or 'its start'}: {failure!r}")
            if not isinstance(failure, Exception):
                raise
            traceback.print_exc()
        finally:
            for log in pathlib.Path(system.directory).glob("*.log"):
                shutil.copy(log, directory)
            reading = readings[system.name] = read(run, parked)
            (directory / "notices.txt").write_text("\n".join([*report.details(reading, clock), ""]))


def await_jobs(run):
    """Waits for jobs that return late.  Returns the text of those that are parked."""
    deadline = time.monotonic() + run.patience_s
    if exits := [step.struck for step in run.steps if step.node]:
        time.sleep(max(0, REDELIVERY_S - (now() - exits[-1]) / 1e6))
    while True:
        run.late(run.clients, now(), run.patience_s)
        parked = " ".join(parked_jobs(run))
        if time.monotonic() > deadline or not any(
                notice.text == "a job never arrives" and now() - notice.at < 2e6 * run.patience_s
                for notice in read(run, parked).notices):
            return parked


def parked_jobs(run):
    ask = functools.partial(cluster.ask_until_node, run.system.leader())
    for database in range(16):      # Each client of Celery has its own.
        yield from ask("EVAL", "redis.call('select', ARGV[1]) "
                       "return redis.call('hvals', 'unacked')", 0, database)
    for registry in ask("KEYS", "rq:failed:*") + ask("KEYS", "rq:wip:*"):
        for job in ask("ZRANGE", registry, 0, -1):
            yield ask("HGET", f"rq:job:{job}", "description") or ""


def read(run, parked):
    steps = [step for step in run.steps if step.began < run.ended]
    for client in run.clients if steps else ():
        client.read()
    return Reading(steps, run.ended, run.clients, lambda port: run.system.at_port(port).name,
                   parked, [*doubts_of(run.system)])


def doubts_of(system):
    offset = now() - time.time() * 1e6
    for log in pathlib.Path(system.directory).glob("*.log"):
        for then in re.findall(r"time=(\S+) \S+ event=jobs_in_doubt", log.read_text("latin-1")):
            yield datetime.datetime.fromisoformat(then).timestamp() * 1e6 + offset, log.stem


def clock(at):
    then = datetime.datetime.now(datetime.UTC) - datetime.timedelta(microseconds=now() - at)
    return then.time().isoformat("milliseconds")


if __name__ == "__main__":
    main()
