"""builds.py - the released programs, built from git's history into build/released."""

import fcntl
import os
import platform
import subprocess

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
THIS = "0.5.0"               # what this build calls itself
COMMITS = {"0.1.0": "8085b81", "0.2.0": "69aba6b", "0.3.0": "5e431ae", "0.4.0": "d66197c"}
BEFORE = "0.4.0"             # the release before this build
OLDEST = "0.2.0"             # the oldest that runs in one cluster with this build
X86_ONLY = ("0.1.0", "0.2.0")


def missing(release: str = BEFORE) -> str | None:
    """Why it cannot be built here; None: it can."""
    if release in X86_ONLY and platform.machine() != "x86_64":
        return f"release {release} builds on x86-64 only"
    found = subprocess.run(["git", "cat-file", "-e", COMMITS[release] + "^{commit}"], cwd=ROOT,
                           capture_output=True, check=False)
    if found.returncode != 0 or not os.path.exists(os.path.join(ROOT, ".git")):
        return f"release {release} is built from git's history, which is not here"
    return None


def version_of(release: str) -> str:
    """The newest cluster version that it runs at."""
    return release.rpartition(".")[0]


def server(release: str = BEFORE) -> str:
    """Builds it once, without optimisation, which is three times as quick."""
    folder = os.path.join(ROOT, "build", "released", release)
    program = os.path.join(folder, "build", "minidb")
    os.makedirs(folder, exist_ok=True)
    with open(folder + ".lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(program):
            sources = subprocess.run(["git", "archive", COMMITS[release]], cwd=ROOT,
                                     capture_output=True, check=True).stdout
            subprocess.run(["tar", "-x", "-C", folder], input=sources, check=True)
            subprocess.run(["make", "-s", f"-j{os.cpu_count()}", "CFLAGS=-O0 -g0 -w",
                            "build/minidb"], cwd=folder, env={"PATH": os.environ["PATH"]},
                           check=True)
    return program
