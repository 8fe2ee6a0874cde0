#!/usr/bin/python3
"""large.py - takes three nodes with gigabytes of data through restarts, a replacement, a backup and
a crash, while clients write.  The exit status is 1 if a write is lost or a bound is exceeded.
docs/internals/DRILL.md explains the table."""
import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import traceback

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "e2e"))
import cluster  # noqa: E402
import harness  # noqa: E402
from datasets import DATASETS, GB  # noqa: E402
from figures import HEAD, Row, info, memory_bytes, reset_peak  # noqa: E402
from writers import Writers  # noqa: E402

# A stopped node misses more than the 64 MiB of log that its leader keeps in memory.
MISSED_BYTES = 96 << 20
STEP_S = 1800
ERRORS_MAX = 1000
STEPS = ("restart", "replace", "backup", "crash")


def main():
    options = parse()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    kept = pathlib.Path(harness.ROOT, "build", "drill", time.strftime("%m%d-%H%M%S-large"))
    failures = []
    print(HEAD)
    for name in options.data:
        drill = Drill(name, options, kept / name)
        try:
            drill.run()
        except Exception as failure:
            failures.append(f"{name} broke off: {failure!r}")
            traceback.print_exc()
        failures += [f"{name}, {row.step}: {text}" for row in drill.rows for text in row.failures()]
    print("", *(f"FAILED {line}" for line in failures), f"Logs: {kept}", sep="\n")
    sys.exit(1 if failures else 0)


def parse():
    parser = argparse.ArgumentParser(prog="drill.py --large", description=__doc__)
    add = parser.add_argument
    add("--data", nargs="+", choices=DATASETS, default=[*DATASETS])
    add("--only", nargs="+", choices=STEPS, default=STEPS)
    add("--scale", type=float, default=1, help="multiplies the data and its limits (default 1)")
    add("--migrate-rate", type=int, default=24, metavar="MIB",
        help="the nodes' option; clients write a third of it (default 24)")
    options = parser.parse_args()
    if not (options.scale > 0 and options.migrate_rate > 0):
        parser.error("--scale and --migrate-rate must be above 0")
    return options


class Drill:
    def __init__(self, name, options, kept):
        self.name, self.options, self.kept = name, options, kept
        self.dataset = DATASETS[name](options.scale * GB)
        self.offered = (options.migrate_rate << 20) / 3
        self.rows = []
        self.usual_bytes = self.peak_bytes = 0

    def run(self):
        with tempfile.TemporaryDirectory(prefix="minidb-backup-") as directory:
            self.backup_path = os.path.join(directory, "backup")
            with self.new_cluster("source"):
                self.fill()
                for step in STEPS:
                    if step in self.options.only:
                        getattr(self, step)()
            if "backup" in self.options.only:
                with self.new_cluster("restored"):
                    self.restore()

    @contextlib.contextmanager
    def new_cluster(self, name):
        with cluster.Quick(3, "--migrate-rate", str(self.options.migrate_rate),
                           *self.dataset.options, groups=None) as self.cluster:
            self.nodes = self.cluster.nodes
            self.writers = Writers(self.nodes, self.dataset)
            for node in self.nodes:
                node.name = f"n{node.number}"
            try:
                yield
            finally:
                self.writers.stop()
                (self.kept / name).mkdir(parents=True, exist_ok=True)
                for node in self.nodes:
                    shutil.copy(node.log_path, self.kept / name)

    @contextlib.contextmanager
    def step(self, name, *failing):
        row, writers = Row(self.name, name), self.writers
        began, before, is_paced = time.monotonic(), writers.written_bytes(), writers.is_writing()
        for node in self.nodes:
            reset_peak(node)
        self.peak_bytes, writers.longest_wait_s, writers.failing = 0, 0, set(failing)
        yield row
        self.note_peak()
        row.seconds = time.monotonic() - began
        row.errors, writers.errors, writers.failing = writers.errors, collections.Counter(), set()
        row.memory = self.peak_bytes / self.usual_bytes if self.usual_bytes else None
        if is_paced:
            row.rate = (writers.written_bytes() - before) / row.seconds / self.offered
            row.pause_s = writers.longest_wait_s
        self.rows.append(row)
        print(row, flush=True)

    def note_peak(self):
        self.peak_bytes = max(self.peak_bytes, *(memory_bytes(one, "VmHWM") for one in self.nodes))

    def wait(self, what, condition, down=None):
        def holds():
            self.note_peak()
            for node in self.nodes:
                if node is not down and node.process.poll() is not None:
                    raise RuntimeError(f"{node.name} has ended: {node.log()[-1000:]}")
            if self.writers.errors.total() > ERRORS_MAX:
                raise RuntimeError(f"clients get errors: {self.writers.errors.most_common(3)}")
            return condition()
        cluster.await_true(what, holds, STEP_S)

    def await_writes(self, size, down=None):
        goal = self.writers.written_bytes() + size
        self.wait("clients write", lambda: self.writers.written_bytes() >= goal, down)

    def start(self, *nodes):
        for node in nodes:
            node.start(wait=False)
        self.wait("the nodes are ready", lambda: all(
            node.command("PING") == "PONG" and info(node, "ready") for node in nodes))

    def cli(self, *words):
        with (tempfile.TemporaryFile("w+") as output,
              subprocess.Popen([harness.MINIDB_CLI, "-p", str(self.nodes[0].port), *words],
                               stdout=output, stderr=output) as program):
            try:
                self.wait(f"{words[0]} ends", lambda: program.poll() is not None)
            finally:
                program.kill()
            if program.returncode != 0:
                output.seek(0)
                raise RuntimeError(f"{words[0]}: {output.read()[-1000:]}")

    def await_spare(self):
        for node in self.nodes:
            self.cli("safe-to-stop", node.name, "--wait", "--timeout", str(STEP_S))

    def fill(self):
        with self.step("fill"):
            self.writers.start(until=self.dataset.share + 2 * self.dataset.batch)
            self.wait("the data is written", lambda: not self.writers.is_writing())
        self.writers.start(self.offered)
        with self.step("steady"):
            self.await_writes(MISSED_BYTES)
            self.usual_bytes = statistics.median(memory_bytes(one, "VmRSS") for one in self.nodes)
            self.await_spare()

    def restart(self):
        for node in self.nodes:
            with self.step(f"restart {node.name}", node) as row:
                node.signal(signal.SIGTERM)
                self.wait("the node stops", lambda: node.process.poll() is not None, node)
                if node.process.returncode != 0:
                    row.faults.append(f"it has stopped with status {node.process.returncode}")
                before = self.writers.written_bytes()
                self.await_writes(MISSED_BYTES, node)
                self.start(node)
                row.fetched = (info(node, "cluster_net_input_bytes")
                               / (self.writers.written_bytes() - before))
                self.await_spare()
        self.check_at_rest()

    def replace(self):
        node = self.cluster.leader_of("events")
        if node is self.nodes[0]:
            node.options += ["--seed", f"{self.nodes[1].host}:{self.nodes[1].cluster_port}"]
        with self.step("replace", node) as row:
            node.kill()
            shutil.rmtree(node.directory)
            self.start(node)
            self.await_spare()
            # The list of members comes as a snapshot, too.
            row.copies = ((info(node, "snapshots_fetched") + info(node, "deltas_fetched"))
                          / (len(node.asked("SHARDS")) + 1))
        self.check_at_rest()

    def backup(self):
        self.counts_before_backup = [*self.writers.counts]
        with self.step("backup"):
            self.cli("backup", self.backup_path)

    def crash(self):
        with self.step("crash", *self.nodes):
            for node in self.nodes:
                node.signal(signal.SIGKILL)
            for node in self.nodes:
                node.process.wait(STEP_S)
            self.start(*self.nodes)
            counts = [*self.writers.counts]
            self.wait("all clients write", lambda: all(
                now > then for now, then in zip(self.writers.counts, counts)))
            self.await_spare()
        self.check_at_rest()

    def restore(self):
        with self.step("restore"):
            self.cli("restore", self.backup_path)
        self.check(self.counts_before_backup)

    def check_at_rest(self):
        self.writers.stop()
        self.check(self.writers.counts)
        self.writers.start(self.offered)

    def check(self, acknowledged):
        """Compares the leader's data with the model, and the other replicas with the leader."""
        with (self.step("check") as row,
              cluster.Connection(self.cluster.leader_of("events"), STEP_S) as connection):
            counts = self.dataset.counts_in(connection)
            if any(count < least for count, least in zip(counts, acknowledged)):
                row.faults.append(f"{acknowledged} writes were acknowledged, {counts} are there")
            row.faults += itertools.islice(
                self.dataset.faults(connection, counts, self.dataset.batch), 5)
            reply = connection.command("VERIFY")
            report = dict(zip(reply[::2], reply[1::2]))
            if any(report.get(name) != 0 for name in ("missing", "disputed", "wrong")):
                row.faults.append(f"VERIFY answers {reply}")


if __name__ == "__main__":
    main()
