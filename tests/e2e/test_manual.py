#!/usr/bin/python3
"""The commands that the manual's first pages show are run, and print what they show.

Each `console` block is typed into a terminal beside the cluster of `make run`.  Both are in a
network namespace of their own, so the ports can be those of the pages.  `...` matches anything.
"""

import os
import pty
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

import harness

UNSHARE = ["unshare", "--user", "--map-root-user", "--net"]
PAGES = ["docs/reference/CLI.md", "docs/operations/CLUSTER.md",
         "docs/applications/TRANSACTIONS.md", "docs/operations/RATE-LIMITS.md",
         "README.md"]   # the last, because it kills a node


def examples():
    """Page, command, output."""
    for page in PAGES:
        with open(os.path.join(harness.ROOT, page), encoding="utf-8") as file:
            blocks = re.findall(r"(?ms)^```console\n(.*?)^```", file.read())
        for command, output in re.findall(r"(?m)^\$ (.*)\n((?:(?!\$ ).*\n)*)", "".join(blocks)):
            yield page, command, output


def typed(command, home):
    """What a terminal shows, with single spaces."""
    ours, theirs = pty.openpty()
    path = os.path.join(home, "build") + os.pathsep + os.environ["PATH"]
    with subprocess.Popen(["bash", "-c", command], cwd=home, stdin=subprocess.DEVNULL,
                          stdout=theirs, stderr=theirs, env={"PATH": path, "HOME": home}):
        os.close(theirs)
        shown = b""
        try:
            while piece := os.read(ours, 65536):
                shown += piece
        except OSError:
            pass    # the other side is closed
    os.close(ours)
    return " ".join(shown.decode().split())


def fits(shown, output):
    return re.fullmatch(".*".join(map(re.escape, " ".join(output.split()).split("..."))), shown)


def run_all(home):
    """In the namespace; prints what does not fit."""
    harness.await_true("three nodes hold all partitions", pause_s=0.1, condition=lambda: len(
        re.findall(r"ALIVE \w+ \d+ 256 ", typed("minidb-cli NODES", home))) == 3)
    for page, command, output in examples():
        shown = typed(command, home)
        for _ in range(10):     # nothing was done: a busy machine elects slowly
            shown = typed(command, home) if "NOQUORUM" in shown else shown
        print("ok" if fits(shown, output) else f"{page}: {command} has shown {shown!r}")


def inside():
    with tempfile.TemporaryDirectory(prefix="minidb-manual-") as home:
        os.mkdir(os.path.join(home, "build"))
        os.mkdir(os.path.join(home, "tools"))
        for program in (harness.MINIDB, harness.MINIDB_CLI):
            os.symlink(os.path.abspath(program),
                       os.path.join(home, "build", os.path.basename(program)))
        script = shutil.copy(os.path.join(harness.ROOT, "tools/cluster.sh"), f"{home}/tools")
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        with subprocess.Popen([script], stdout=subprocess.DEVNULL) as nodes:
            try:
                run_all(home)
            finally:
                nodes.send_signal(signal.SIGTERM)


def has_namespaces():
    return subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode == 0


@harness.needs("unshare", "ip", "redis-cli", "rq")
class Manual(harness.TestCase):
    def test_examples_print_what_they_show(self):
        if not has_namespaces():
            raise unittest.SkipTest("this user may not make a network namespace")
        result = subprocess.run([*UNSHARE, sys.executable, __file__, "--inside"], text=True,
                                capture_output=True, timeout=600, check=False)
        self.assertEqual(result.stdout.splitlines(), ["ok" for _ in examples()], result.stderr)
        self.assertIn("README.md", {page for page, _, _ in examples()})


if __name__ == "__main__":
    if "--inside" in sys.argv:
        inside()
    else:
        harness.main()
