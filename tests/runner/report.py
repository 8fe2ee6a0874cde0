"""report.py - what a run prints: progress, failures, and tables at its end."""

import sys
import threading
import time

import record

IS_TERMINAL = sys.stdout.isatty()
PROGRESS_S = 30             # between two lines of progress, where there is no terminal
LINES_SHOWN = 150           # of a failure
SLOWEST_SHOWN = 10

DOING = {}                  # name of a stage that runs -> how far it is
PRINTING = threading.RLock()


def say(text):
    with PRINTING:
        print(("\r\033[K" if IS_TERMINAL else "") + text, flush=True)


def show_progress(start):
    """On a terminal, the next line overwrites this one."""
    while True:
        time.sleep(1 if IS_TERMINAL else PROGRESS_S)
        with PRINTING:
            doing = [f"{name} {how_far}" for name, how_far in DOING.copy().items()]
            minutes, seconds = divmod(int(time.monotonic() - start), 60)
            text = f"{minutes:>3}:{seconds:02} " + ", ".join(doing)
            if doing and IS_TERMINAL:
                print(f"\r\033[K{text[:79]}", end="", flush=True)
            elif doing:
                say(text)


def show_failure(what, ended, log):
    lines = ended.output.rstrip().splitlines()
    say("\n  ".join([f"FAILED {what}: {ended.why}; the whole log is {log}", *lines[-LINES_SHOWN:]]))


def show_stage(result):
    passed, failed, skipped = record.total(result.runs.items())
    say(f"{'FAILED' if failed else 'ok    '} {result.name:<12} {passed:>6} passed "
        f"{failed:>4} failed {skipped:>4} skipped {result.seconds:>7.1f} s"
        f"{result.processor_s:>8.1f} s of processor")


def costs_of(results):
    """(processor seconds, seconds, what), the dearest first."""
    return sorted(((ended.processor_s, ended.seconds, f"{result.name}: {label}")
                   for result in results for label, ended in result.commands), reverse=True)


def cost_lines(costs):
    return [f"{'processor':>9}{'seconds':>9}",
            *(f"{own_s:>9.1f}{seconds:>9.1f}  {what}" for own_s, seconds, what in costs)]


def show_times(results, seconds):
    print("", *cost_lines(costs_of(results)[:SLOWEST_SHOWN]), sep="\n")
    print(f"\n{'stage':<14}{'passed':>8}{'failed':>8}{'skipped':>8}{'seconds':>9}{'processor':>11}")
    for result in results:
        counts = "".join(f"{count:>8}" for count in record.total(result.runs.items()))
        print(f"{result.name:<14}{counts}{result.seconds:>9.1f}{result.processor_s:>11.1f}")
    print(f"{'all':<38}{seconds:>9.1f}{sum(result.processor_s for result in results):>11.1f}")


def show_list(title, lines):
    if lines:
        print(f"\n{title}", *lines, sep="\n  ")


def show_failures(failures):
    """With their causes: of a long run, often only the end of the output is kept."""
    show_list("failed (`make retest` repeats them)",
              ["\n    ".join([f"{stage}: {label}", *causes]) for stage, label, causes in failures])


def show_remarks(results):
    skipped = [f"{result.name}: {label}: {name}: {why}" for result in results
               for label, (_, _, reasons) in sorted(result.runs.items())
               for name, why in reasons.items()]
    notes = [note for result in results for note in result.notes]
    show_list("skipped", skipped)
    show_list("notes", notes)
    show_failures([failure for result in results for failure in result.failures])
