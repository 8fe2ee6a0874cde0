#!/usr/bin/python3
"""The commands that the manual shows are run, and print what they show.

A reader types each `console` block into a terminal, and saves each block that begins with a file's
name.  Each reader has a network namespace of its own, so addresses and ports can be those of the
pages.  `...` matches anything.  A command "after a few seconds" is repeated until its output fits,
and a `kill` has to end a node.
"""

import contextlib
import http.client
import os
import pty
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from string import Template

import e2e_path  # noqa: F401
import harness

ROOT = Path(harness.ROOT)
UNSHARE = ["unshare", "--user", "--map-root-user", "--net"]
TROUBLESHOOTING = "docs/operations/TROUBLESHOOTING.md"
PRODUCTION = "docs/start/PRODUCTION.md"
# The pages that share a cluster.  Only the last one may kill a node.
READERS = [
    ["docs/reference/CLI.md", "docs/operations/CLUSTER.md", "docs/applications/TRANSACTIONS.md",
     TROUBLESHOOTING, "docs/operations/RATE-LIMITS.md", "docs/applications/JSON.md",
     "docs/applications/TIMESERIES.md",
     "docs/applications/T-DIGEST.md",
     "docs/applications/SEARCH.md", "docs/applications/CONSISTENCY.md",
     "docs/applications/SCRIPTS.md", "docs/applications/BLOOM.md",
     "docs/applications/CUCKOO.md",
     "docs/applications/COUNT-MIN.md",
     "docs/applications/TOP-K.md",
     "README.md"],
    ["docs/start/TUTORIAL.md"], ["docs/concepts/PARTITIONS.md", "docs/start/SIZING.md"],
    [PRODUCTION]]
# Where the alert rules of 0.2.0 and 0.3.0 send their readers.
RELEASED_LINKS = ["docs/OPERATIONS.md", "docs/EVENTS.md"]
NO_ERROR_WORDS = {"CPU", "EOF", "GCC", "HTTP", "JSON", "POSIX", "RDB", "RESP", "TCP", "TLS", "UDP"}
SETS_UP_THE_SHELL = r"export |unset |umask |\w+\(\) "


def read(path):
    return (ROOT / path).read_text("utf-8")


def examples(page):
    return examples_in(read(page))


def examples_in(text):
    """Machine, command, output."""
    blocks = re.findall(r"(?ms)^```console\n(.*?)^```", text)
    return re.findall(r"(?m)^(\w*)\$ (.*)\n((?:(?!\w*\$ ).*\n)*)", "".join(blocks))


def files(page):
    return dict(re.findall(r"(?ms)^```\w*\n(?:#|//) (\S+\.\w+)\n(.*?)^```", read(page)))


def fits(shown, output):
    pieces = re.split(r"(?: ?\.\.\. ?)+", " ".join(output.split()))
    return re.fullmatch(".*".join(map(re.escape, pieces)), shown) is not None


def listening():
    """The addresses at which the processes of this namespace accept connections."""
    return set(re.findall(r"(?m)^ *\d+: (\S+) \S+ 0A ", read("/proc/net/tcp")))


def command_rows():
    text = "".join(map(read, ROOT.glob("src/*/*/*commands.def")))
    return re.sub(r"(?m)^DOTTED\((\w+), ", r"COMMAND(\1.", text)


class Reader(contextlib.ExitStack):
    """A terminal in a directory that looks like the built sources."""

    def __init__(self):
        super().__init__()
        self.home = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="minidb-manual-")))
        self.environment = {"HOME": self.home, "PATH": f"{self.home}/build:{os.environ['PATH']}",
                            "RUNTIME_DIRECTORY": os.environ.get("RUNTIME_DIRECTORY", "")}
        self.profile = ""
        self.services = {}
        for folder in ("build", "tools", "bare"):
            (self.home / folder).mkdir()
        for name, target in {"build/minidb": harness.MINIDB, "build/minidb-cli": harness.MINIDB_CLI,
                             "tools/cluster.sh": ROOT / "tools/cluster.sh",
                             "node_modules": ROOT / "build/node/node_modules",
                             "bare/grep": shutil.which("grep")}.items():
            (self.home / name).symlink_to(os.path.abspath(target))

    def shell(self, command, **streams):
        return subprocess.Popen(["bash", "-c", self.profile + command], cwd=self.home,
                                env=self.environment, stdin=subprocess.DEVNULL, **streams)

    def start(self, command):
        process = self.enter_context(self.shell(f"exec {command}", stdout=sys.stderr))
        self.callback(process.terminate)
        return process

    def typed(self, command):
        """What a terminal shows, with single spaces.  A silent failure shows its status."""
        ours, theirs = pty.openpty()
        with self.shell(command, stdout=theirs, stderr=theirs) as process:
            os.close(theirs)
            shown = b""
            with contextlib.suppress(OSError):      # the other side is closed
                while piece := os.read(ours, 65536):
                    shown += piece
        os.close(ours)
        words = re.sub(r".*\x1b\[K", "", shown.decode()).split()    # progress is overwritten
        return " ".join(words) if words or process.returncode == 0 else f"exit {process.returncode}"

    def await_output(self, command, output):
        harness.await_true(command, lambda: fits(shown := self.typed(command), output) or shown,
                           pause_s=0.2)

    def make_run(self):
        """With a long election timeout, so that node1 goes on leading on a busy machine."""
        self.start("tools/cluster.sh 3 --election-timeout-ms 1000")
        for port in (7003, 7002, 7001):
            self.await_output(f"minidb-cli -p {port} INFO raft | grep ^ready:", "ready:1")
        self.await_output("minidb-cli NODES", "... ALIVE ... 256 ..." * 3)
        self.await_output("minidb-cli safe-to-stop node1", "node1 may stop")
        for number in 1, 2, 3:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 9700 + number)) as page:
                page.request("GET", "/status.json")
                assert b'"node":"node%d"' % number in page.getresponse().read()

    def on_machine(self, name, command):
        """A machine of the recipe is an address and a directory, and its service a process."""
        etc = self.home / name
        log = etc / "log"
        if not etc.exists():
            etc.mkdir()
            address = f"10.0.0.{name[-1]}"
            subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True)
            for file in ("secrets.conf", "tls/ca.crt", f"tls/{name}.crt", f"tls/{name}.key"):
                shutil.copy(self.home / file, etc)
            conf = files(PRODUCTION)["/etc/minidb/minidb.conf"]
            for old, new in {"db1": name, "10.0.0.1": address, "rack1": f"rack{name[-1]}",
                             "maxmemory 8g": "maxmemory 256m",      # This machine may be small.
                             "/etc/minidb": str(etc), "/var/lib/minidb": f"{etc}/data"}.items():
                conf = conf.replace(old, new)
            (etc / "minidb.conf").write_text(conf)
        if command == "systemctl restart minidb":
            self.services[name].terminate()
            self.services[name].wait()
        elif command != "systemctl enable --now minidb":
            return self.typed(command.replace("/etc/minidb", str(etc)))
        log.write_text("")
        self.services[name] = self.start(f"minidb {etc}/minidb.conf 2>>{log}")
        event = "event=caught_up" if len(self.services) > 1 else "event=ready"
        harness.await_true(f"{name} is ready", lambda: event in log.read_text() or log.read_text())
        return ""

    def as_on_vault(self, command):
        """The recipe's backup machine shares the reader's directory, but not the login."""
        if command == "systemctl enable --now minidb-backup":
            subprocess.run(["ip", "address", "add", "10.0.0.9", "dev", "lo"], check=True)
            values = dict(re.findall(r"(\w+)=(.*)", read(self.home / "backup.env")))
            line = re.findall(r"ExecStart=@BINDIR@/(.*)", read("dist/minidb-backup.service.in"))[0]
            command = Template(f"MINIDB_PASSWORD=$MINIDB_PASSWORD {line} &").substitute(
                values, STATE_DIRECTORY="/var/lib/minidb-backup")
        for old, new in {"/etc/minidb/backup": "backup", "/etc/minidb": "tls",
                         "/var/lib/": ""}.items():
            command = command.replace(old, new)
        exported = re.findall(r"\b(MINIDB\w+)=", self.profile)
        return " ".join(["env", *(f"-u {name}" for name in exported), command])

    def follow(self, machine, command, output):
        shown = ""
        if machine == "vault":
            machine, command = "", self.as_on_vault(command)
        if machine:
            shown = self.on_machine(machine, command)
        elif command.startswith("kill "):
            before = listening()
            shown = self.typed(command)
            harness.await_true(f"{command} ends a node", lambda: bool(before - listening()))
        elif re.match(SETS_UP_THE_SHELL, command):
            self.profile += command + "\n"
        elif command.endswith(" &"):
            self.start(command.removesuffix(" &"))
        elif command.endswith("# after a few seconds"):
            self.await_output(command, output)
            return
        else:
            for _ in range(10):     # nothing was done: a busy machine elects slowly
                if "NOQUORUM" not in (shown := self.typed(command)):
                    break
        if not fits(shown, output):
            sys.exit(f"{command} has shown {shown!r}")


def inside(pages):
    """In the namespace; prints each command that has shown what its page says."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with Reader() as reader:
        if pages != [PRODUCTION]:
            reader.make_run()
        for page in pages:
            # The README may use no program that only the tests have installed.
            reader.profile = "PATH=$HOME/bare\n" if page == "README.md" else ""
            if page == "docs/start/TUTORIAL.md":    # The recipe may have left its variables.
                reader.profile = "export MINIDBCLI_CACERT=tls/ca.crt MINIDB_PASSWORD=other\n"
            for name, text in files(page).items():
                (reader.home / Path(name).name).write_text(text)
            for machine, command, output in examples(page):
                reader.follow(machine, command, output)
                print(command)


def has_namespaces():
    return subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode == 0


def in_namespace(pages):
    return subprocess.run([*UNSHARE, sys.executable, __file__, "--inside", *pages], text=True,
                          capture_output=True, timeout=600, check=False)


class Manual(harness.TestCase):
    @harness.needs("unshare", "ip", "node", "openssl")
    def test_examples_print_what_they_show(self):
        if not has_namespaces():
            raise unittest.SkipTest("this user may not make a network namespace")
        with ThreadPoolExecutor(2) as pool:
            for pages, result in zip(READERS, pool.map(in_namespace, READERS)):
                with self.subTest(pages[-1]):
                    self.assertEqual(result.returncode, 0, result.stderr[-3000:])
                    self.assertTrue(all(map(examples, pages)))
                    self.assertEqual(result.stdout.splitlines(),
                                     [one[1] for page in pages for one in examples(page)])

    def test_troubleshooting_has_every_error_and_alert(self):
        sources = "".join(map(read, ROOT.glob("src/**/*.[ch]")))
        # Errors are made in many ways, so every text that begins with a word in capitals is one,
        # unless that word belongs to a command or is among NO_ERROR_WORDS.
        table = command_rows().upper()
        others = NO_ERROR_WORDS | set(re.findall(r"\w+", table))
        texts = re.sub(r'"(\w+) ', lambda m: "" if m[1] in others else m[0], sources)
        first_cells = "".join(re.findall(r"(?m)^\|[^|]*", read(TROUBLESHOOTING)))
        for pattern, text in (
                (r'(?:"-|reply_errorf?\([\w>.&-]+,\s*")([A-Z]{3,}) ', sources),
                (r'"([A-Z]{3,}) [A-Z]?[a-z%]', texts),
                (r"(?m)^\| `(\w+)`",
                 read("docs/reference/PROTOCOL.md").split("## Errors")[1].split("## ")[0]),
                (r"alert: (\w+)", read("examples/monitoring/alerts.yml")),
                (r"EVENT\((\w+), ALERT", read("src/io/log_events.def"))):
            names = set(re.findall(pattern, text))
            self.assertTrue(names, pattern)
            self.assertEqual({name for name in names if f"`{name}`" not in first_cells}, set())

    def test_the_commands_for_a_full_disk_are_those_of_the_table(self):
        rows = re.split(r"(?m)^(?=(?:SUB)?COMMAND\()", command_rows())[1:]
        names = {" ".join(re.findall(r"[\w.]+", row)[1:2 + row.startswith("SUB")]).upper()
                 for row in rows if "COMMAND_FREES" in row}
        section = read("docs/edge-cases/DISK.md").split("| of | commands |")[1].split("\n\n")[0]
        self.assertEqual(set(re.findall(r"`(.*?)`", section)), names)

    def test_only_the_upgrade_pages_and_the_formats_name_old_versions(self):
        pages = {page.name for page in ROOT.glob("docs/*/*.md")
                 if re.search(r"[Vv]ersion\s0\.\d|(?<![\d.])0\.[1-9]\.0\b", read(page))}
        self.assertEqual(pages, {"UPGRADE.md", "OLD-RELEASES.md", "FORMAT-DISK.md",
                                 "FORMAT-WIRE.md"})

    def test_the_links_of_released_files_lead_to_troubleshooting(self):
        for page in RELEASED_LINKS:
            self.assertIn("(operations/TROUBLESHOOTING.md", read(page))

    def test_the_readme_leads_to_every_page(self):
        pages = {str(page.relative_to(ROOT)) for page in ROOT.glob("docs/*/*.md")
                 if page.parent.name != "edge-cases"}
        self.assertEqual(set(re.findall(r"\]\((docs/\S+?\.md)\)", read("README.md"))), pages)

    def test_each_page_leads_to_its_edge_cases(self):
        for page in ROOT.glob("docs/edge-cases/*.md"):
            namesakes = "".join(map(read, ROOT.glob(f"docs/*/{page.name}")))
            self.assertTrue(f"](../edge-cases/{page.name}" in namesakes, page.name)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--inside"]:
        inside(sys.argv[2:])
    else:
        harness.main()
