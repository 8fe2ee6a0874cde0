#!/usr/bin/python3
"""run_spec.py - runs the tables in commands/ and checks that no command is without a row.

    run_spec.py [--on in-process|minidb|cluster|own|redis|all] [--protocol resp2|resp3|json|all]
                [table ...]

The same tables run over the commands alone (in-process: the only place where time can be moved),
over a minidb server, over three that are one database, and over Redis and Valkey, which check
the tables themselves.  Without arguments: everything that is there.  README.md has the notation.
`own` is all but the real servers.
"""

import argparse
import glob
import itertools
import os
import re
import shutil
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "lib"), os.path.join(HERE, "..", "e2e")]

import cluster                                                     # noqa: E402
import harness                                                     # noqa: E402
import summary                                                     # noqa: E402
import table                                                       # noqa: E402
import wire                                                        # noqa: E402

PROTOCOLS = ("resp2", "resp3", "json")
FAILURES_SHOWN_MAX = 40


class Tally:
    """A row is one test: it has passed when it was right wherever it ran."""

    def __init__(self):
        self.ran = set()
        self.failed = set()
        # This maps the name of each skipped test to the reason.
        self.skipped = {}
        self.shown = 0

    def add(self, name, ok, what):
        self.ran.add(name)
        if not ok:
            self.failed.add(name)
            self.shown += 1
            if self.shown <= FAILURES_SHOWN_MAX:
                print(what, flush=True)

    def skip_the_rest(self, paths):
        for row in rows_of(paths):
            if row.argv and name_of(row) not in self.ran:
                self.skipped[name_of(row)] = f"it is for no server that was asked: {row.text[:60]}"

    def end(self):
        return summary.end(len(self.ran - self.failed), len(self.failed), self.skipped)


def name_of(row):
    return f"{os.path.relpath(row.path)}:{row.line}"


def rows_of(paths):
    return (row for path in paths for scene in table.read_table(path) for row in scene.rows)


def in_process_program():
    """Returns the path of spec_stdio_test in the build folder of the server under test."""
    folder = os.path.dirname(harness.MINIDB)
    if os.path.basename(folder) == "build":
        folder = os.path.join(folder, "release")
    return os.environ.get("SPEC_STDIO",
                          os.path.join(folder, "tests", "services", "spec_stdio_test"))


def witness(server):
    """Returns a target for a real Redis or Valkey, against which the tables are checked."""
    port, text = server.port, subprocess.check_output([server.program, "--version"], text=True)
    version = tuple(int(part) for part in re.search(r"v=(\d+)\.(\d+)\.(\d+)", text).groups())
    if text.startswith("Valkey"):
        return wire.Tcp(port, "redis", {"redis": (7, 2, 4), "valkey": version})
    return wire.Tcp(port, "redis", {"redis": version})


def with_each_witness(skipped, compare):
    """Calls compare(name, target) for each real server that is installed, and notes the others."""
    programs = {"redis-server": "redis-server",
                **{name: os.environ.get(variable) for name, (variable, _) in harness.PEERS.items()}}
    for name, program in programs.items():
        if program and shutil.which(program):
            with harness.Server("--appendonly", "no", kind="redis", program=program) as server:
                compare(name, witness(server))
        else:
            skipped[f"beside {name}"] = "it is not installed"


# ── running rows ────────────────────────────────────────────────────────────────────────────────

def run_scene(scene, target, protocol, tally, label):
    """Runs a scene's rows against a target.  The scene ends early at a row that advances time,
    unless the target is in-process.  It also ends where keys of several groups are refused, because
    later rows build on that one."""
    connection = None
    try:
        connection = target.connect(protocol)
        connection.call([b"FLUSHALL"])
        for row in scene.rows:
            if not table.applies(row, target, protocol):
                continue
            if row.advance_ms is not None:
                if not target.has_virtual_time:
                    break
                connection.advance(row.advance_ms)
                continue
            reply, ok = ask(connection, row, target, protocol)
            tally.add(name_of(row), ok,
                      f"{name_of(row)}: {label} {protocol}: {row.text}\n    got {reply!r}"[:1000])
    except (wire.ProtocolError, OSError, ValueError) as error:
        first = name_of(scene.rows[0])
        tally.add(first, False, f"{first}: {label} {protocol}: {error}")
    finally:
        if connection is not None:
            connection.close()


def ask(connection, row, target, protocol):
    """Sends a row; returns (reply, whether it is the right one)."""
    until = time.monotonic() + target.patience_s(row.argv)
    while True:
        reply = connection.call(row.argv)
        ok = table.matches(row.expected, reply, protocol) or table.may_differ(row, target)
        if ok or time.monotonic() >= until:
            return reply, ok
        time.sleep(0.01)


def run_tables(paths, target, protocols, tally, label):
    for path in paths:
        scenes = table.read_table(path)
        for protocol in protocols:
            if protocol == "json" and target.kind == "redis":
                continue
            for scene in scenes:
                run_scene(scene, target, protocol, tally, label)


# ── targets ─────────────────────────────────────────────────────────────────────────────────────

def run_in_process(paths, protocols, tally):
    for is_effects in (False, True):
        target = wire.InProcess(in_process_program(), effects=is_effects)
        run_tables(paths, target, protocols, tally,
                   "in-process by effects" if is_effects else "in-process")
        tally.add("in-process", target.stop() == 0, "the in-process server failed")


def run_minidb(paths, protocols, tally):
    with harness.Server() as server:
        run_tables(paths, wire.Tcp(server.port, "minidb"), protocols, tally, "minidb")


class ClusterNode(wire.Tcp):
    """One node of a cluster."""

    is_member = True

    def __init__(self, node):
        super().__init__(node.port, "minidb")
        self.node = node

    def patience_s(self, argv):
        return 10 if wire.is_local(argv) else 0


def run_cluster(paths, protocols, tally):
    """Runs the tables on a cluster.  Each protocol uses another node, since every node takes every
    command."""
    with cluster.Cluster(3) as three:
        for path, protocol in itertools.product(paths, protocols):
            node = three.nodes[PROTOCOLS.index(protocol)]
            run_tables([path], ClusterNode(node), [protocol], tally, f"n{node.number} of three")
    with cluster.Cluster(3, "--partitions", "16", is_sharded=True) as three:
        run_tables(paths, ClusterNode(three[0]), protocols[:1], tally, "several groups")


def run_redis(paths, protocols, tally):
    """Runs the tables against the real servers.  When all are installed, every row has to apply to
    one of them, unless it is tagged [minidb] or [json]."""
    missing, targets = {}, []

    def compare(name, target):
        targets.append(target)
        run_tables(paths, target, protocols, tally, name)
    with_each_witness(missing, compare)
    if missing:
        tally.skipped.update(missing, witnessed="that every row has a witness needs all of them")
    for row in rows_of(paths):
        if not missing and not {"minidb", "json"} & set(row.tags):
            tally.add("witnessed", any(table.applies(row, target, protocol) for target in targets
                                       for protocol in ("resp2", "resp3")),
                      f"{name_of(row)}: no real server checks this row: {row.text}")


# ── coverage ────────────────────────────────────────────────────────────────────────────────────

def table_commands():
    """Returns the names in table.def: commands, and "parent|name" for subcommands."""
    text = ""
    for path in sorted(glob.glob(os.path.join(HERE, "../../src/*/*/*commands.def"))):
        with open(path, encoding="utf-8") as file:
            text += file.read()
    names = re.findall(r"^COMMAND\((\w+),", text, re.MULTILINE)
    names += map(".".join, re.findall(r"^DOTTED\((\w+), (\w+),", text, re.MULTILINE))
    pairs = re.findall(r"^SUBCOMMAND\((\w+),\s*([\w-]+|\"[\w-]+\"),", text, re.MULTILINE)
    return names, [f"{parent}|{name.strip(chr(34))}" for parent, name in pairs]


def check_coverage(paths, tally):
    """Checks that every command and subcommand has a row."""
    seen = set()
    for row in rows_of(paths):
        words = [word.decode("utf-8", "replace").lower() for word in row.argv[:2]]
        seen.add("".join(words[:1]))
        seen.add("|".join(words))
    names, subcommands = table_commands()
    for name in names + [s.replace("_", "-") if s not in seen else s for s in subcommands]:
        tally.add("coverage", name in seen, f"no row in tests/spec/commands for {name}")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--on", default="all")
    parser.add_argument("--protocol", default="all")
    parser.add_argument("tables", nargs="*")
    options = parser.parse_args()
    everything = sorted(glob.glob(os.path.join(HERE, "commands", "*.txt")))
    paths = options.tables or everything
    protocols = PROTOCOLS if options.protocol == "all" else (options.protocol,)
    tally = Tally()
    if options.on in ("all", "own", "in-process"):
        run_in_process([p for p in paths if is_data(p)], protocols, tally)
    if options.on in ("all", "redis"):
        run_redis(paths, protocols, tally)
    if options.on in ("all", "own", "minidb"):
        run_minidb(paths, protocols, tally)
    if options.on in ("all", "own", "cluster"):
        run_cluster(paths, protocols, tally)
    if options.on in ("all", "own") and not options.tables:
        check_coverage(everything, tally)
    if options.on == "all" and options.protocol == "all":
        tally.skip_the_rest(paths)
    return tally.end()


def is_data(path):
    """Tables of commands that need a whole server say so in their first line: "# server"."""
    with open(path, encoding="utf-8") as file:
        return not file.readline().startswith("# server")


if __name__ == "__main__":
    sys.exit(main())
