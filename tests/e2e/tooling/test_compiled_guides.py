#!/usr/bin/python3
"""The guides for Go, .NET and Spring run word for word, through five kinds of bad day.

Their libraries are not in Debian, so each runs only where a variable names it (toolchains.py).  The
cluster is that of test_guides.py, with its default timeouts.  The guide's check runs once for each
event.  A failure lasts until the check has ended, so the program has to recover by itself.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import unittest

import e2e_path  # noqa: F401
import harness
import toolchains
from test_guides import CONF, ISOLATED, NODES, WAIT_S, Developer, files, path_of
from test_manual import ROOT, examples, read

VARIABLES = {"GO": "GO_REDIS_MODULE", "DOTNET": "STACKEXCHANGE_REDIS", "SPRING": "SPRING_CLASSPATH"}
DRILLED = {"GO": "loads.go", "DOTNET": "Loads.cs"}
EVENTS = ("crash", "freeze", "cut", "rolling_restart", "new_authority")


def build(guide, folder):
    if guide == "GO":
        return toolchains.build_go(folder, VARIABLES[guide])
    if guide == "DOTNET":
        return toolchains.build_dotnet(folder)
    shutil.copy(folder / "src/main/resources/application.properties", folder)
    return toolchains.build_java(folder, VARIABLES[guide], "com.example.Check")


class Operator(Developer):
    """Each event is a context, which is entered while the check runs, and left after its end."""

    def ask(self, name, words):
        return self.typed(f"minidb-cli -h {NODES[name]} {words}")

    def await_whole(self):
        for name in NODES:
            self.await_output(f"minidb-cli safe-to-stop {name}", f"... {name} may stop")

    def restart(self, name):
        self.on_machine(name, "systemctl restart minidb")
        self.await_whole()

    @contextlib.contextmanager
    def crash(self, master):
        self.services[master].kill()
        yield
        self.restart(master)

    @contextlib.contextmanager
    def freeze(self, master):
        self.services[master].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.services[master].send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def cut(self, master):
        assert self.ask(master, "FAULT PARTITION ALL FOR 1h") == "OK"
        yield
        self.ask(master, "FAULT CLEAR")

    @contextlib.contextmanager
    def rolling_restart(self, _):
        for name in NODES:
            self.restart(name)
        yield

    def trust_a_second_authority(self):
        """This is the first step of a change.  A program has to trust both from now on."""
        names = " ".join(f"{name},{host}" for name, host in NODES.items())
        self.typed(f"minidb-cli certificates tls-new {names} && cat tls-new/ca.crt >> tls/ca.crt")
        for name in NODES:
            shutil.copy(self.home / "tls/ca.crt", self.home / name)
            assert self.ask(name, "CONFIG SET tls-auto-reload-interval 3600") == "OK"

    @contextlib.contextmanager
    def new_authority(self, master):
        if not (self.home / "tls-new").exists():
            self.trust_a_second_authority()
        for name in NODES:
            for suffix in "crt", "key":
                shutil.copy(self.home / f"tls-new/{name}.{suffix}", self.home / name)
            assert self.ask(name, "CONFIG SET tls-auto-reload-interval 3600") == "OK"
        with self.crash(master):
            yield

    def check_through(self, event, program):
        """Returns the seconds that the event has added to the check."""
        self.await_whole()
        named = self.ask("db1", "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
        [master] = [name for name, host in NODES.items() if f'"{host}"' in named]
        self.ask(master, "DEL check:done")
        check = subprocess.Popen(program, cwd=self.home, stdout=sys.stderr, env={
            **os.environ, "REDIS_PASSWORD": read(self.home / "app.password").strip()})
        self.callback(check.kill)
        harness.await_true("the check writes", lambda: self.ask(master, "EXISTS check:done")
                           == "(integer) 1", WAIT_S, pause_s=0.2)
        began = time.monotonic()
        with getattr(self, event)(master):
            if check.wait(WAIT_S) != 0:
                sys.exit(f"{event}: the check has ended with {check.returncode}")
            took_s = time.monotonic() - began
        self.await_output("minidb-cli SCARD check:done", "(integer) 200")
        return took_s - 20


def inside(guide):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    sources = files(path_of(guide))
    with Operator(guide) as operator:
        operator.found_cluster(sources.pop(CONF) + "chaos yes\n", patience="")
        for machine, command, output in examples(path_of("APPLICATION")):
            operator.follow(machine, command, output)
        for name, text in sources.items():
            operator.add_to_file(f"program/{name}", text)
        program = build(guide, operator.home / "program")
        for event in EVENTS:
            # The other guides read ca.crt only at their start.
            if event == "new_authority" and guide != "DOTNET":
                operator.trust_a_second_authority()
            print(f"{guide} {event}: {operator.check_through(event, program):.1f} s longer")


class Guides(harness.TestCase):
    def follow(self, guide):
        if VARIABLES[guide] not in os.environ:
            raise unittest.SkipTest(f"{VARIABLES[guide]} is not set")
        if subprocess.run([*ISOLATED, "true"], capture_output=True, check=False).returncode != 0:
            raise unittest.SkipTest("this user may not make namespaces")
        result = subprocess.run([*ISOLATED, sys.executable, __file__, "--inside", guide], text=True,
                                capture_output=True, check=False)
        print(result.stdout)
        self.assertEqual(result.returncode, 0, result.stderr[-6000:])
        self.assertEqual(len(result.stdout.splitlines()), len(EVENTS))

    def test_go(self):
        self.follow("GO")

    def test_dotnet(self):
        self.follow("DOTNET")

    def test_spring(self):
        self.follow("SPRING")


class Drill(harness.TestCase):
    def test_its_programs_have_the_settings_of_the_guides(self):
        def settings(text):
            pattern = r"(?m)^\s+(\w*(?:Timeout|Retries|BacklogPolicy|Seconds))(?::| =) +(.*),$"
            return sorted(re.findall(pattern, text))
        for guide, program in DRILLED.items():
            wanted = settings(read(path_of(guide)))
            self.assertGreaterEqual(len(wanted), 2)
            self.assertEqual(settings(read(ROOT / "tests/drill/applications" / program)), wanted)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--inside"]:
        inside(sys.argv[2])
    else:
        harness.main()
