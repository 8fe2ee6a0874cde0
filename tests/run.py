#!/usr/bin/python3
"""run.py - runs tests and ends with one line: "N passed, N failed", with ", N skipped" behind it
when some could not run.  Those are named.  A test that several stages run, with and without a
sanitizer, counts once.  One that crashes, hangs or ends without that line has failed.

runner/plan.py says what runs where.  Logs of everything lie in build/log, and those of failures
stay in build/log/failed.
"""

import argparse
import difflib
import os
import signal
import sys
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "runner"), os.path.join(HERE, "e2e")]

if sys.version_info < (3, 11):
    sys.exit("the tests need Python 3.11 or later: name it, as in make check PYTHON=python3.11")

import plan                                                        # noqa: E402
import process                                                     # noqa: E402
import record                                                      # noqa: E402
import report                                                      # noqa: E402
import stages                                                      # noqa: E402
import summary                                                     # noqa: E402


def stages_named(tiers, words):
    """Returns the stages of each tier whose name contains one of the words, or all without
    words."""
    there = list(dict.fromkeys(stage.name for tier in tiers for stage in tier))
    for word in words:
        if not any(word in name for name in there):
            sys.exit(f"no stage '{word}' in this run, which has: {', '.join(there)}; "
                     "`make test-all` has every stage")
    return [[stage for stage in tier if not words or any(word in stage.name for word in words)]
            for tier in tiers]


def tests_meant(tests, word):
    """A name may have its folder and its suffix, as a shell completes it.  Any other word is a
    folder, or a part of its path: "search" means unit/search, sim/search and e2e/search."""
    name = os.path.splitext(os.path.basename(word))[0]
    folder = f"/{os.path.normpath(word)}/"
    found = ([test for test in tests if test.name == name]
             or [test for test in tests if test.folder and folder in f"/tests/{test.folder}/"])
    if not found:
        near = difflib.get_close_matches(name, {test.name for test in tests})
        sys.exit(f"no test '{name or word}'"
                 + (f"; these are near: {' '.join(near)}" if near else ""))
    return found


def tests_named(tier, words):
    there = [test for stage in tier for test in stage.tests]
    meant = {test for word in words for test in tests_meant(there, word)}
    return [stage.keeping(lambda test: test in meant) for stage in tier]


def chosen(what, words, names):
    """Returns the tiers to run, without their empty stages."""
    if names:
        is_sanitized = any("san" in word for word in words)
        each = tests_named(plan.EACH_GCOV if what == "coverage"
                           else plan.EACH_SANITIZED if is_sanitized else plan.EACH, names)
        tiers = stages_named([[stage for stage in each if stage.tests]], words)
    else:
        tiers = stages_named(plan.TIERS[what], words)
    return [[stage for stage in tier if stage.tests] for tier in tiers]


def run(programs, tiers, results):
    """Runs the tiers, and returns their totals.  `programs` is the stage that has to pass before
    all others, or None."""
    start = time.monotonic()
    threading.Thread(target=report.show_progress, args=(start,), daemon=True).start()
    runner = stages.Runner(results)
    results.expect(stage for tier in tiers for stage in tier)
    ended = [runner.run_stage(programs)] if programs else []
    if not any(result.has_failed for result in ended):
        ended += [result for tier in tiers for result in runner.run_tier(tier)]
    costs = report.costs_of(ended)
    if len(costs) > 2 * report.SLOWEST_SHOWN:
        report.show_times(ended, time.monotonic() - start)
    (results.folder / "processor-time").write_text("\n".join([*report.cost_lines(costs), ""]))
    report.show_remarks(ended)
    return record.total(run for result in ended for run in result.runs.items())


def run_again(results):
    failed = results.failed_stages()
    if not failed:
        print("nothing has failed")
        sys.exit(0)
    if any(stage.env.get("WERROR") == "1" for stage in failed):
        os.environ["WERROR"] = "1"
    others = [stage for stage in failed if stage.name != plan.PROGRAMS.name]
    programs = next((stage for stage in failed if stage not in others),
                    plan.PROGRAMS if any(stage.has_nodes for stage in others) else None)
    return run(programs, [others], results)


def run_asked(asked, results):
    tiers = chosen(asked.what, asked.stages, asked.tests)
    # Another compiler's warnings are no reason for `make check` to fail, and a warning in
    # unfinished work must not keep a few chosen tests from running.
    if asked.what != "check" and not asked.tests:
        os.environ["WERROR"] = "1"
    if asked.what in ("test", "all") and not (asked.stages or asked.tests):
        results.clear()
    needs_programs = not asked.tests or any(stage.has_nodes for stage in tiers[0])
    programs = plan.GCOV_PROGRAMS if asked.what == "coverage" else plan.PROGRAMS
    return run(programs if needs_programs else None, tiers, results)


def sum_up(results):
    report.show_failures(results.failures())
    return results.total()


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n\n")[0])
    parser.add_argument("what", choices=[*plan.TIERS, "failed", "total"],
                        help="tiers; what has failed; or the sum of the runs since `test` began")
    parser.add_argument("--stages", nargs="*", default=[], metavar="WORD",
                        help="only those whose names contain one of these")
    parser.add_argument("--tests", nargs="*", default=[], metavar="NAME",
                        help="only these, or those in these folders, of whichever tier")
    asked = parser.parse_args()
    os.chdir(plan.ROOT)
    # This makes ASan print the stack of UBSan's traps.
    os.environ.setdefault("ASAN_OPTIONS", "handle_sigill=1")
    logs = "build/coverage/log" if asked.what == "coverage" else "build/log"
    results = record.Record(plan.ROOT / logs)
    passed, failed, skipped = (sum_up(results) if asked.what == "total"
                               else run_again(results) if asked.what == "failed"
                               else run_asked(asked, results))
    print(summary.line(passed, failed, skipped), flush=True)
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGINT, process.end_all)
    signal.signal(signal.SIGTERM, process.end_all)
    sys.exit(main())
