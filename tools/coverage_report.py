#!/usr/bin/python3
"""coverage_report.py - prints by folder what the programs in build/coverage have counted.

It writes the numbers of the lines that never ran to build/coverage/missing.txt.  Arguments go to
gcovr, such as `--html-details build/coverage/index.html`.
"""

import collections
import json
import os
import pathlib
import subprocess
import sys

BUILD = pathlib.Path("build/coverage")
SUMMARY, MISSING = BUILD / "summary.json", BUILD / "missing.txt"
# These have rows of their own, and do not count for the folders above them.
INNER_FOLDERS = ("storage/wal/", "request/exec/txn/")
# No test can make these fail.
NOT_COUNTED = r"\s*(ASSERT|UNREACHABLE)\("
COUNTS = ("line_covered", "line_total", "branch_covered", "branch_total")


def await_servers() -> None:
    """The counters of a killed server are written after its end (tests/coverage/survivor.c)."""
    server = BUILD / "minidb"
    if server.exists() and subprocess.call(["flock", "--wait", "30", str(server), "true"]) != 0:
        print(f"{server} still runs, and is not counted", file=sys.stderr)


def run_gcovr(options: list[str]) -> None:
    for notes in (BUILD / "src").rglob("*.gc[nd][oa]"):
        if not notes.relative_to(BUILD).with_suffix(".c").exists():
            notes.unlink()      # its source file was moved or deleted
    # Threads and kills can leave a negative count, which gcovr takes for a parse error.
    subprocess.run(["gcovr", str(BUILD / "src"), "--filter", "src/",
                    "--gcov-executable", os.path.abspath("tests/coverage/gcov.sh"),
                    "--gcov-ignore-parse-errors", "--exclude-lines-by-pattern", NOT_COUNTED,
                    "--json-summary", str(SUMMARY), "--txt", str(MISSING), *options], check=True)


def folder_of(file: str) -> str:
    path = file.removeprefix("src/")
    return next(filter(path.startswith, INNER_FOLDERS), path.partition("/")[0] + "/")


def row(name: str, counts: collections.Counter[str]) -> str:
    cells = [(counts[f"{kind}_covered"], counts[f"{kind}_total"]) for kind in ("line", "branch")]
    return f"{name:18}" + "".join(f"{total:10,}{reached / max(total, 1):9.1%}"
                                  for reached, total in cells)


def main() -> None:
    os.chdir(pathlib.Path(__file__).resolve().parents[1])
    await_servers()
    if not any(BUILD.rglob("*.gcda")):
        sys.exit("no coverage to report: no test has run")
    print("gcovr reads the counters", flush=True)
    run_gcovr(sys.argv[1:])
    folders: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
    for file in json.loads(SUMMARY.read_text())["files"]:
        folders[folder_of(file["filename"])].update({name: file[name] for name in COUNTS})
    print(f"{'folder':18}{'lines':>10}{'reached':>9}{'branches':>10}{'reached':>9}")
    for name in sorted(folders):
        print(row(name, folders[name]))
    print(row("all", sum(folders.values(), collections.Counter())))
    print(f"{MISSING} lists the lines that never ran")


if __name__ == "__main__":
    main()
