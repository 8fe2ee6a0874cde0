#!/usr/bin/python3
"""The guides for frameworks are followed word for word, and lose no job when a node is killed.

Each stack gets a network namespace, the cluster of the production recipe with the guide's settings,
and an empty project from projects/.  Pages are read as in test_manual.py; only paths in /etc are
replaced.  During the command that says "kill a node meanwhile", the node at which the worker waits
is killed.  It stays down, so the check ends only if the worker and the producer find another.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import unittest
from pathlib import Path

import e2e_path  # noqa: F401
import harness
from test_manual import PRODUCTION, ROOT, UNSHARE, Reader, examples, fits, read

# The children of workers end with the namespace of processes.
ISOLATED = [*UNSHARE, "--pid", "--kill-child", "--mount-proc"]
STACKS = {"rails": ["RAILS"], "django": ["DJANGO"], "node": ["NODE"],
          "laravel": ["HAPROXY", "LARAVEL"]}
CONF = "/etc/minidb/minidb.conf"
NODES = {"db1": "10.0.0.1", "db2": "10.0.0.2", "db3": "10.0.0.3"}
# These leave the recipe's file, so that a guide has to name those that it needs.
OPTIONAL = r"(?m)^(together|close-on-timeout|(sentinel|replica|slot|metrics)-port).*\n"
# A busy machine must not cause elections and timeouts.
PATIENCE = "election-timeout-ms 1000\nrequest-timeout 30000\n"
# A worker can take a minute to start on a busy machine, and Celery 220 s to return a reserved job.
WAIT_S = 300


def path_of(name):
    return f"docs/guides/{name}.md"


def pages_of(stack):
    return [path_of(name) for name in ["APPLICATION", *STACKS[stack]]]


def files(page):
    """Each block that begins with a file's name, by that name."""
    blocks = re.findall(r"(?ms)^```\w*\n((?:#|//|<\?php //) (\S+\.\w+)\n.*?)^```", read(page))
    return {name: text for text, name in blocks}


class Developer(Reader):
    def __init__(self, stack):
        super().__init__()
        self.victim = None
        # Debian's interpreters have the libraries, so they come before any others.
        self.environment["PATH"] = (f"{self.home}/build:{self.home}/bin:/usr/bin:/usr/sbin:"
                                    + os.environ["PATH"])
        if (project := ROOT / "tests/e2e/projects" / stack).exists():
            shutil.copytree(project, self.home, dirs_exist_ok=True)

    def localized(self, text):
        return text.replace("/etc/minidb", f"{self.home}/tls").replace("/etc/haproxy/", "")

    def start(self, command):
        """The process is killed at the end, because workers take long to stop."""
        process = super().start(command)
        self.callback(process.kill)
        return process

    def await_output(self, command, output):
        harness.await_true(command, lambda: fits(shown := self.typed(command), output) or shown,
                           WAIT_S, pause_s=1)

    def found_cluster(self, settings, patience=PATIENCE):
        """Follows the recipe until it has set the variables of minidb-cli."""
        for machine, command, output in examples(PRODUCTION):
            if machine and not (self.home / machine).exists():
                self.on_machine(machine, "true")
                conf = self.home / machine / "minidb.conf"
                conf.write_text(re.sub(OPTIONAL, "", conf.read_text()) + patience + settings)
            self.follow(machine, command, output)
            if "MINIDBCLI_KEY=" in command:
                break
        for name in NODES:
            self.await_output(f"minidb-cli safe-to-stop {name}", f"... {name} may stop")

    def add_to_file(self, name, text):
        path = self.home / self.localized(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a") as file:
            file.write(self.localized(text))

    def node_of_worker(self):
        found = []

        def look():
            found.extend(name for name, host in NODES.items() if re.search(
                r"cmd=b[lrz]pop", self.typed(f"minidb-cli -h {host} CLIENT LIST ON {name}")))
            return bool(found)
        harness.await_true("the worker waits for a job", look, WAIT_S, pause_s=1)
        return found[0]

    def kill(self, name):
        self.victim = name
        self.services[name].kill()
        self.services[name].wait()
        survivor = next(host for other, host in NODES.items() if other != name)
        self.profile = self.profile.replace(NODES[name], survivor)

    def run_through_failover(self, command, output):
        self.node_of_worker()
        check = self.start(f">check.out {command}")
        self.await_output("minidb-cli EXISTS check:done", "(integer) 1")
        # The check stands still meanwhile, so that it cannot end before the kill.
        check.send_signal(signal.SIGSTOP)
        name = self.node_of_worker()
        self.await_output("minidb-cli SISMEMBER check:done 200", "(integer) 0")
        check.send_signal(signal.SIGCONT)
        self.kill(name)
        status = check.wait(WAIT_S)
        shown = " ".join(read(self.home / "check.out").split())
        if status != 0 or not fits(shown, output):
            sys.exit(f"{command} has ended with {status}, and has shown {shown!r}")

    def follow(self, machine, command, output):
        if command.endswith("# kill a node meanwhile"):
            self.run_through_failover(command, output)
        elif command.endswith("# when the worker has finished"):
            self.await_output(command, output)
        else:
            super().follow(machine, command, output)


def inside(stack):
    """In the namespace; prints each command that has shown what its page says."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with Developer(stack) as developer:
        developer.found_cluster("".join(files(page).get(CONF, "") for page in pages_of(stack)))
        for page in pages_of(stack):
            for name, text in files(page).items():
                if name != CONF:
                    developer.add_to_file(name, text)
            for machine, command, output in examples(page):
                developer.follow(machine, developer.localized(command), output)
                print(command)
        if developer.victim is None:
            sys.exit("the guide has no failover")
        if "HAPROXY" in STACKS[stack]:
            developer.await_output("states", f"... {developer.victim},DOWN ...")


@harness.needs("unshare", "ip", "openssl")
class Stacks(harness.TestCase):
    def follow(self, stack, *installed):
        """installed: patterns for files that the stack's packages have in /usr."""
        if missing := [name for name in installed if not any(Path("/usr").glob(name))]:
            raise unittest.SkipTest(f"not installed: {', '.join(missing)}")
        if subprocess.run([*ISOLATED, "true"], capture_output=True, check=False).returncode != 0:
            raise unittest.SkipTest("this user may not make namespaces")
        result = subprocess.run([*ISOLATED, sys.executable, __file__, "--inside", stack], text=True,
                                capture_output=True, check=False)
        self.assertEqual(result.returncode, 0, result.stderr[-6000:])
        self.assertEqual(result.stdout.splitlines(),
                         [one[1] for page in pages_of(stack) for one in examples(page)])

    def test_rails_with_sidekiq(self):
        self.follow("rails", "bin/rails", "bin/sidekiq", "share/rubygems-*/all/gems/activejob-*")

    def test_django_with_celery(self):
        self.follow("django", "lib/python3/*/celery", "lib/python3/*/django_redis")

    @harness.needs("node")
    def test_node_with_bullmq(self):
        self.follow("node")

    @harness.needs("php", "curl")
    def test_laravel_behind_haproxy(self):
        self.follow("laravel", "sbin/haproxy", "share/php/Illuminate/Foundation")


class Claims(harness.TestCase):
    def test_each_guide_says_whether_it_is_run(self):
        claiming = {page.stem for page in ROOT.glob("docs/guides/*.md")
                    if "/test_guides.py" in read(page)}
        self.assertEqual(claiming, {name for names in STACKS.values() for name in names})


if __name__ == "__main__":
    if sys.argv[1:2] == ["--inside"]:
        inside(sys.argv[2])
    else:
        harness.main()
