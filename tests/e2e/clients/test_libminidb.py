#!/usr/bin/python3
"""libminidb as programs use it: the examples are compiled as their comments say, and count exactly
while every node of a cluster is killed."""

import os
import shutil
import subprocess
import tempfile
import threading
import time

import e2e_path  # noqa: F401
import cluster
import harness

EXAMPLES = os.path.join(harness.ROOT, "examples")
HEADER = os.path.join(harness.ROOT, "include")
LIBRARY = os.path.join(harness.ROOT, "build", "release")
NAMES = ("counter", "pipeline", "event_loop", "subscribe", "changes")
COUNTERS, TIMES = 6, 50
TIMEOUT_S = 9.9         # the library gives no request up before


def compile_c(source, *options, compiler="gcc"):
    subprocess.run([compiler, "-Wall", "-Wextra", "-Werror", f"-I{HEADER}", source, *options],
                   check=True, timeout=60)


class Counter(threading.Thread):
    """Lets event_loop count, one at a time, until it is told to end."""

    def __init__(self, process):
        super().__init__(daemon=True)
        self.process, self.is_over = process, False
        self.numbers, self.failures = [], []        # failures: (what it said, after seconds)
        self.start()

    def run(self):
        with self.process.stdin as commands:
            while not self.is_over:
                begin = time.monotonic()
                print("INCR n", file=commands, flush=True)
                said = self.process.stdout.readline()
                if said.startswith("done: "):
                    self.numbers.append(int(said.split()[1]))
                else:
                    self.failures.append((said, time.monotonic() - begin))


def await_counting(counters):
    goals = {counter: len(counter.numbers) + TIMES for counter in counters}
    harness.await_true("they count", lambda: all(
        len(counter.numbers) >= goal for counter, goal in goals.items()))


def setUpModule():
    subprocess.run(["make", "--no-print-directory", "lib"], cwd=harness.ROOT, check=True,
                   capture_output=True, timeout=300)
    Library.home = tempfile.mkdtemp(prefix="minidb-library-")
    os.symlink("libminidb.so", os.path.join(Library.home, "libminidb.so.0"))
    shutil.copy(os.path.join(LIBRARY, "libminidb.so"), Library.home)
    for name in NAMES:
        compile_c(os.path.join(EXAMPLES, name + ".c"), f"-L{Library.home}", "-lminidb",
                  "-o", os.path.join(Library.home, name))


def tearDownModule():
    shutil.rmtree(Library.home)


class Library(harness.TestCase):
    home = ""

    def start(self, name, *words, **options):
        process = subprocess.Popen(
            [os.path.join(self.home, name), *map(str, words)], text=True, stdout=subprocess.PIPE,
            env={**os.environ, "LD_LIBRARY_PATH": self.home}, **options)
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def output(self, name, *words, said=None):
        process = self.start(name, *words, stdin=subprocess.PIPE)
        return process.communicate(said, timeout=60)[0]

    def test_one_node(self):
        with harness.Server() as server:
            node = f"127.0.0.1:{server.port}"
            self.assertEqual(self.output("pipeline", node, 1000),
                             "0 failed, 0 missing, the sum is 500500\n")
            self.assertEqual(self.output("event_loop", node,
                                         said="SET a 1\nINCR a\nGET b\n\nLPUSH a x\n"),
                             "done: OK\ndone: 2\ndone: nothing\nnot done: WRONGTYPE Operation "
                             "against a key holding the wrong kind of value\n")
            self.assertEqual(self.output("counter", node, "a", 3), "a is 5\n")

    def test_high_databases(self):
        compile_c(os.path.join(harness.ROOT, "tests", "e2e", "clients", "databases.c"),
                  f"-L{self.home}", "-lminidb", "-o", os.path.join(self.home, "databases"))
        with harness.Server("--databases", "257") as server:
            node = f"127.0.0.1:{server.port}"
            self.assertEqual(self.output("databases", node, 16, 257, 255, 256),
                             "key:16 in 16\nno database 257\nkey:255 in 255\nkey:256 in 256\n")

    def test_redis(self):
        with harness.Server(kind="redis") as server:
            self.assertEqual(self.output("pipeline", f"127.0.0.1:{server.port}", 1000),
                             "0 failed, 0 missing, the sum is 500500\n")

    def test_every_node_is_killed_and_every_count_is_one(self):
        with cluster.Quick(3, "--partitions", "32") as nodes:
            counters = [Counter(self.start("event_loop", f"127.0.0.1:{nodes[i % 3].port}",
                                           stdin=subprocess.PIPE)) for i in range(COUNTERS)]
            for node in nodes.nodes:
                await_counting(counters)
                node.kill()
                node.start()
            await_counting(counters)
            for counter in counters:
                counter.is_over = True
                counter.join()
            final = int(cluster.ask_until(nodes, "GET", "n"))
        numbers = [number for counter in counters for number in counter.numbers]
        failures = [failure for counter in counters for failure in counter.failures]
        self.assertEqual([said for said, seconds in failures if seconds < TIMEOUT_S], [])
        self.assertEqual(len(set(numbers)), len(numbers), "each number is given out once")
        unknown = sum(said.startswith("unknown") for said, _ in failures)
        self.assertIn(final - len(numbers), range(unknown + 1))

    def test_a_blocking_pop_outlasts_the_timeouts_and_its_node(self):
        program = os.path.join(self.home, "blocking")
        compile_c(os.path.join(harness.ROOT, "tests", "e2e", "clients", "blocking.c"),
                  f"-L{self.home}", "-lminidb", "-o", program)
        with cluster.Quick(3, "--partitions", "16", is_sharded=False) as nodes:
            process = self.start("blocking", f"127.0.0.1:{nodes[0].port}")
            self.assertEqual(process.stdout.readline(), "nothing, over 1 connection\n")
            cluster.await_true("it waits", lambda: "blocked_clients:1" in nodes[0].command("INFO"))
            nodes[0].kill()
            cluster.ask_until(nodes, "RPUSH", "jobs", "first")
            self.assertEqual(process.stdout.read(), "first\n")

    def test_a_subscription_and_a_monitor_go_on_at_another_node(self):
        with cluster.Quick(3, is_steady=True, is_sharded=False) as nodes:
            first = f"127.0.0.1:{nodes[0].port}"
            subscriber = self.start("subscribe", first, "c")
            self.assertEqual(subscriber.stdout.readline(), f"listening at {first}\n")
            monitor = self.start("subscribe", first)
            limit = threading.Timer(harness.WAIT_S, lambda: (subscriber.kill(), monitor.kill()))
            limit.start()
            self.addCleanup(limit.cancel)
            self.assertEqual(monitor.stdout.readline(), f"listening at {first}\n")
            self.assertEqual(nodes[1].command("PUBLISH", "c", "one"), 1)
            self.assertEqual(subscriber.stdout.readline(), "one\n")
            self.assertTrue(any('"PUBLISH" "c" "one"' in line for line in monitor.stdout))
            nodes[0].kill()
            self.assertRegex(subscriber.stdout.readline(), f"^lost: {first}")
            self.assertRegex(subscriber.stdout.readline(), "^listening at ")
            self.assertTrue(any(line.startswith("listening at ") for line in monitor.stdout))
            self.assertEqual(nodes[1].command("PUBLISH", "c", "end"), 1)
            self.assertEqual((subscriber.stdout.read(), subscriber.wait()), ("end\n", 0))
            self.assertTrue(any('"PUBLISH" "c" "end"' in line for line in monitor.stdout))

    def test_a_feed_resumes_from_its_position(self):
        with harness.Server() as server:
            node = f"127.0.0.1:{server.port}"
            position = self.start("changes", node, "*").stdout.readline().split()[1]
            for key in ("other", "user:1"):
                server.command("SET", key, "1")
            lines = self.start("changes", node, "user:*", position).stdout
            said = (line for line, _ in zip(lines, range(60)) if not line.startswith("at "))
            self.assertEqual(next(said), "SET user:1\n")

    def test_the_archive_shows_its_own_names_only(self):
        archive = os.path.join(LIBRARY, "libminidb.a")
        names = subprocess.run(["nm", "-g", "--defined-only", archive], check=True, text=True,
                               capture_output=True).stdout.split("\n")
        others = [name for name in names if " T " in name and " minidb_" not in name]
        self.assertEqual(others, [])
        compile_c(os.path.join(EXAMPLES, "counter.c"), archive, "-o",
                  os.path.join(self.home, "static"))
        self.assertEqual(subprocess.run([os.path.join(self.home, "static")], check=False,
                                        capture_output=True).returncode, 2)

    def test_the_header_is_c99(self):
        compile_c(os.path.join(HEADER, "minidb", "minidb.h"), "-std=c99", "-pedantic-errors",
                  "-fsyntax-only")

    @harness.needs("gcc-12")
    def test_an_older_compiler_links_the_archive(self):
        program = os.path.join(self.home, "older")
        compile_c(os.path.join(EXAMPLES, "counter.c"), os.path.join(LIBRARY, "libminidb.a"), "-o",
                  program, compiler="gcc-12")
        self.assertEqual(subprocess.run([program], check=False, capture_output=True).returncode, 2)


if __name__ == "__main__":
    harness.main()
