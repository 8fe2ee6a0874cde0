#!/usr/bin/python3
"""new_files.py - lists the files that came after the first release: `make lint` asks more of them.

    tools/new_files.py [--changed] [suffix ...]   # .c .h .py .sh .go; without: all

With --changed only those that differ from the last commit: `make precommit` looks at no others.

Git's history tells.  A file that was moved, or split off an older one, is not new; one that is not
committed yet may be.
"""

import os
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
RELEASED = "8085b81"
# Copies are looked for among the files that the same commit changes.
CHANGES = ("--name-status", "--find-renames", "--find-copies", "-l5000")


def git(*words: str) -> list[str]:
    done = subprocess.run(["git", "-c", "core.quotePath=false", *words], cwd=ROOT,
                          capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"new_files: git {words[0]}: {done.stderr.strip()}\n"
                 "new_files: the history is needed; in a shallow clone: git fetch --unshallow")
    return [line for line in done.stdout.splitlines() if line]


def new_files() -> set[str]:
    new = set(git("ls-files", "--others", "--exclude-standard"))
    committed = git("log", "--reverse", "--format=", *CHANGES, f"{RELEASED}..HEAD")
    for line in committed + git("diff", *CHANGES, "HEAD"):
        status, path, *moved_to = line.split("\t")
        if status == "A":
            new.add(path)
        elif status == "D":
            new.discard(path)
        elif moved_to and path in new:
            new.add(moved_to[0])
            if status.startswith("R"):
                new.discard(path)
    return new


def changed_files() -> set[str]:
    return set(git("ls-files", "--others", "--exclude-standard") +
               git("diff", "--name-only", "HEAD"))


def main() -> None:
    words = sys.argv[1:]
    wanted = new_files()
    if words[:1] == ["--changed"]:
        wanted &= changed_files()
        words = words[1:]
    suffixes = tuple(words)
    for path in sorted(wanted):
        if path.endswith(suffixes or "") and os.path.isfile(os.path.join(ROOT, path)):
            print(path)


if __name__ == "__main__":
    main()
