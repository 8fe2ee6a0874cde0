"""summary.py - how every suite ends, and how run.py reads that.

    FAILED Metrics.test_names: test_metrics.py:80: AssertionError: 2 != 1
    SKIPPED Metrics.test_rules: promtool is not installed
    12 passed, 1 failed, 1 skipped

A test is counted once, however often it runs.  What did not run is skipped, and has a line with its
name and the reason.  A line that begins with NOTE is shown at the end of a run, also of one that
has passed.
"""

import re
import sys

LAST_LINE = re.compile(r"(?:^|: )(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$")
SKIP_LINE = re.compile(r"^SKIPPED (.+?): (.*)$", re.MULTILINE)
NOTE_LINE = re.compile(r"^NOTE (.*)$", re.MULTILINE)
# Of a suite or a mutant; of a life; of a check in C or of a linter; of a sanitizer.
CAUSE_LINE = re.compile(
    r"^(?:FAILED \w|(?:FAIL|VIOLATION) seed |\S+:\d+: (?:in \w+|error):|SUMMARY: ).*", re.MULTILINE)
CAUSES_SHOWN, CAUSE_WIDTH = 3, 300


def note(text):
    print(f"\nNOTE {text}", file=sys.stderr, flush=True)


def notes(output):
    return NOTE_LINE.findall(output)


def causes(output):
    """The first lines that say what has failed."""
    return [cause[:CAUSE_WIDTH] for cause in CAUSE_LINE.findall(output)[:CAUSES_SHOWN]]


def line(passed, failed, skipped):
    return f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else "")


def end(passed, failed, skipped=()):
    """Prints the end; returns the exit status.  skipped: {name: why}."""
    for name, why in dict(skipped).items():
        print(f"SKIPPED {name}: {' '.join(str(why).split())}")
    print(line(passed, failed, len(skipped)), flush=True)
    return 1 if failed or not (passed or skipped) else 0


def read(status, output):
    """(passed, failed, {name: why}) of a program.  A wrong end is a failure."""
    lines = output.rstrip().splitlines()
    match = LAST_LINE.search(lines[-1].strip()) if lines else None
    if match is None:
        return 0, 1, {}
    passed, failed, count = (int(number or 0) for number in match.groups())
    skipped = dict(SKIP_LINE.findall(output))
    if status != 0 or count != len(skipped) or not (passed or skipped):
        failed = max(failed, 1)
    return passed, failed, skipped


def distinct(runs):
    """(passed, failed, skipped) of one program's runs, as read() gives them: with and without a
    sanitizer it has the same tests.  One that ran in any of them is not skipped."""
    tests = max(passed + failed + len(skipped) for passed, failed, skipped in runs)
    failed = max(failed for _, failed, _ in runs)
    skipped = len(set.intersection(*(set(skipped) for _, _, skipped in runs)))
    return max(tests - failed - skipped, 0), failed, skipped
