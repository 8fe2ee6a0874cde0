#!/usr/bin/python3
"""Job queues that others wrote, with their default settings, lose no job when the leader is killed.

Each library has a producer and a worker in applications/.  A producer adds a job for each number
on its input.  Both append numbers to the file $NOTES: the producer when the library has said that
the job is stored, the worker when it does it.  $PORTS is one node, or several that are Sentinels.

All libraries of a class run at the same time on one cluster, and each has a test that judges it.
"""

import collections
import concurrent.futures
import contextlib
import importlib.util
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile

import e2e_path  # noqa: F401
import cluster
import harness
import shares
from test_groups import await_groups

PROGRAMS = os.path.join(harness.ROOT, "tests", "e2e", "applications")
NODE = os.path.join(harness.ROOT, "build", "node")
JOBS = 60
MODULES = {"celery": "celery", "rq": "rq", "channels": "channels_redis", "redis-py": "redis"}


def command_line(library, role):
    if library == "sidekiq":
        script = os.path.join(PROGRAMS, "queues.rb")
        return ["sidekiq", "-r", script] if role == "worker" else ["ruby", script]
    if library == "laravel":
        return ["php", "queues.php", role]
    if library in MODULES:
        return [sys.executable, "-B", "-m", "queues", library, role]
    return ["node", "queues.mjs", NODE, library, role]


def is_installed(library):
    if library == "sidekiq":
        return shutil.which("sidekiq") is not None
    if library == "laravel":
        return os.path.isdir("/usr/share/php/Illuminate/Redis")
    if library in MODULES:
        return importlib.util.find_spec(MODULES[library]) is not None
    return os.path.isdir(os.path.join(NODE, "node_modules", library.removeprefix("node-")))


class Program:
    def __init__(self, library, role, ports, directory, pause_s=0.02):
        self.path = os.path.join(directory, f"{library}-{role}")
        with open(self.path, "wb"), open(self.path + ".log", "wb") as log:
            self.process = subprocess.Popen(
                command_line(library, role), cwd=PROGRAMS, stdin=subprocess.PIPE, stdout=log,
                stderr=log, bufsize=0, start_new_session=True,
                env={**os.environ, "NOTES": self.path, "PORTS": ",".join(map(str, ports)),
                     "PAUSE_S": str(pause_s)})

    def numbers(self):
        with open(self.path, encoding="ascii") as notes:
            return [int(line) for line in notes if line.endswith("\n")]

    def log(self):
        with open(self.path + ".log", encoding="utf-8", errors="replace") as log:
            return log.read()[-3000:]

    def end(self):
        """With the processes that it has started."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.process.stdin.close()


Application = collections.namedtuple("Application", "producer worker")


class Applications:
    libraries = ()
    is_exactly_once = True

    @classmethod
    def start(cls, producers_ports, workers_ports):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="minidb-queues-"))
        cls.running, cls.failed, cls.given = {}, set(), 0
        for library in filter(is_installed, cls.libraries):
            cls.running[library] = Application(
                Program(library, "producer", producers_ports, directory),
                Program(library, "worker", workers_ports, directory))
            for program in cls.running[library]:
                cls.addClassCleanup(program.end)

    @classmethod
    def give(cls, count):
        lines = b"".join(b"%d\n" % number for number in range(cls.given, cls.given + count))
        cls.given += count
        for application in cls.running.values():
            with contextlib.suppress(BrokenPipeError):
                application.producer.process.stdin.write(lines)

    @classmethod
    def await_done(cls, count):
        """One that fails is left to its test, and the others go on."""
        def late():
            return {library for library, application in cls.running.items()
                    if library not in cls.failed
                    and all(program.process.poll() is None for program in application)
                    and min(len(set(program.numbers())) for program in application) < count}
        try:
            harness.await_true("jobs are done", lambda: not late(), pause_s=0.05)
        except RuntimeError:
            cls.failed |= late()

    def judge(self, library):
        if library not in self.running:
            self.skipTest(f"not installed: {library}")
        producer, worker = self.running[library]
        logs = f"\nproducer:\n{producer.log()}\nworker:\n{worker.log()}"
        done = worker.numbers() if self.is_exactly_once else set(worker.numbers())
        self.assertEqual(producer.numbers(), list(range(self.given)), logs)
        self.assertEqual(sorted(done), list(range(self.given)), logs)


class OnOtherNodes(Applications, harness.TestCase):
    """Producer and worker know one node each.  The third one leads, and is killed meanwhile."""
    libraries = ("bullmq", "bull", "bee-queue", "celery", "rq", "sidekiq", "laravel", "channels")

    @classmethod
    def setUpClass(cls):
        nodes = cls.enterClassContext(cluster.Quick(3, is_steady=True, is_sharded=False))
        leader = nodes.leader_of("celery")
        cls.others = [node for node in nodes.nodes if node is not leader]
        cls.start([cls.others[0].port], [cls.others[1].port])
        cls.give(1)
        cls.await_done(1)
        cls.give(JOBS)
        cls.await_done(JOBS // 6)
        leader.kill()
        cls.give(JOBS // 6)
        cls.await_done(cls.given)

    def test_bullmq(self):
        self.judge("bullmq")

    def test_bull(self):
        self.judge("bull")

    def test_laravel(self):
        self.judge("laravel")

    def test_channels(self):
        self.judge("channels")

    def test_bee_queue(self):
        self.judge("bee-queue")

    def test_celery(self):
        self.judge("celery")

    def test_rq(self):
        self.judge("rq")

    def test_sidekiq(self):
        self.judge("sidekiq")


class OnFiveNodes(OnOtherNodes):
    """No library gives its keys a tag.  A node dies that leads a fifth of them."""

    @classmethod
    def setUpClass(cls):
        nodes = cls.enterClassContext(cluster.Quick(5, "--partitions", "32", is_steady=True))
        cls.start([nodes[0].port], [nodes[1].port])
        cls.give(JOBS)
        cls.await_done(JOBS // 6)
        nodes[2].kill()
        cls.give(JOBS // 6)
        cls.await_done(cls.given)


class WhileGrowingAndShrinking(OnOtherNodes):
    """Jobs keep coming while three nodes become five, and three again."""

    @classmethod
    def setUpClass(cls):
        nodes = cls.enterClassContext(cluster.Quick(3, spare=2))
        cls.start([nodes[0].port], [nodes[1].port])
        cls.give(1)
        cls.await_done(1)
        with concurrent.futures.ThreadPoolExecutor(1) as operator:
            changes = operator.submit(cls.grow_and_shrink, nodes)
            while not concurrent.futures.wait([changes], timeout=0.2).done:
                cls.give(1)
            changes.result()
        cls.give(JOBS // 6)
        cls.await_done(cls.given)

    @staticmethod
    def grow_and_shrink(nodes):
        for node in nodes.nodes[3:]:
            node.start()
        await_groups(nodes, shares.FEW_GROUPS)
        shares.await_shared(nodes)
        for node in nodes.nodes[3:]:
            shares.drain(nodes, node)
        await_groups(nodes, 1)


class KeptTogether(Applications, harness.TestCase):
    """Without the manual's rules, each of these takes about three rounds or more for a job."""
    libraries = ("bullmq", "celery", "rq", "sidekiq")

    def test_jobs_need_no_transactions_across_groups(self):
        with open(os.path.join(harness.ROOT, "docs/applications/QUEUES.md"), "rb") as page:
            rules = re.search(rb"(?m)^together '(.*)'$", page.read())[1].decode()
        nodes = self.enterContext(cluster.Cluster(3, "--together", rules, groups=8))

        def rounds_after(jobs):
            self.give(jobs)
            self.await_done(self.given)
            return sum(int(re.search(r"txn_rounds:(\d+)", node.command("INFO", "transactions"))[1])
                       for node in nodes.nodes)
        self.start([nodes[0].port], [nodes[1].port])
        at_start = rounds_after(1)
        self.assertLess(rounds_after(JOBS) - at_start, JOBS)    # Sidekiq's heartbeats take some.
        for library in self.libraries:
            self.judge(library)


class BySentinel(Applications, harness.TestCase):
    """The node that producer and worker are connected to is killed.  That is done while they wait:
    a job on its way from a dying node is lost, unless `redeliver` covers its list."""
    libraries = ("ioredis", "node-redis", "redis-py", "bullmq", "celery", "sidekiq")
    is_exactly_once = False     # a producer repeats what was not answered

    @classmethod
    def setUpClass(cls):
        nodes = cls.enterClassContext(cluster.Quick(3, is_steady=True, is_sharded=False))
        ports = [node.port for node in nodes.nodes]
        cls.start(ports, ports)
        cls.give(5)
        cls.await_done(5)
        max(nodes.nodes,
            key=lambda node: len(node.command("CLIENT", "LIST", "ON", f"n{node.number}"))).kill()
        cls.give(JOBS // 3)
        cls.await_done(cls.given)

    def test_ioredis(self):
        self.judge("ioredis")

    def test_node_redis(self):
        self.judge("node-redis")

    def test_redis_py(self):
        self.judge("redis-py")

    def test_bullmq(self):
        self.judge("bullmq")

    def test_celery(self):
        self.judge("celery")

    def test_sidekiq(self):
        self.judge("sidekiq")


class UnderABacklog(Applications, harness.TestCase):
    """With no option set, the node is killed while its workers take jobs as fast as they can."""
    is_exactly_once = False

    @classmethod
    def setUpClass(cls):
        cls.nodes = cls.enterClassContext(cluster.Quick(3, is_steady=True, is_sharded=False))

    def work_off(self, library, jobs):
        if not is_installed(library):
            self.skipTest(f"not installed: {library}")
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="minidb-queues-"))
        ports = [node.port for node in self.nodes.nodes]
        producer = Program(library, "producer", ports, directory, pause_s=0)
        self.addCleanup(producer.end)
        producer.process.stdin.write(b"".join(b"%d\n" % number for number in range(jobs)))
        harness.await_true("the jobs are stored", lambda: len(producer.numbers()) == jobs)
        worker = Program(library, "worker", ports, directory)
        self.addCleanup(worker.end)
        victim = self.nodes.leader_of("celery")
        harness.await_true("work has begun", lambda: len(worker.numbers()) > jobs // 10)
        victim.kill()
        self.addCleanup(victim.start)
        self.assertLess(len(worker.numbers()), jobs)
        with contextlib.suppress(RuntimeError):
            harness.await_true("jobs are done", lambda: len(set(worker.numbers())) == jobs)
        self.assertEqual(set(range(jobs)) - set(worker.numbers()), set(), worker.log())

    def test_sidekiq(self):
        self.work_off("sidekiq", 1500)

    def test_celery(self):
        self.work_off("celery", 400)

    def test_rq(self):
        self.work_off("rq", 100)


if __name__ == "__main__":
    harness.main()
