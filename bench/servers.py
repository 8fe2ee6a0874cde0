"""servers.py - what every benchmark needs: servers pinned to a core, load on another one, CPU time
from /proc, and lines of results.

The server under load has one core (all processes of a cluster share it), and the load has another,
so that they do not take time from each other.  What is compared is what the servers used.
"""
import atexit
import binascii
import contextlib
import functools
import glob
import io
import os
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, TypeVar

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.append(os.path.join(ROOT, "tests", "e2e"))
import resp                                                        # noqa: E402
import server_process                                              # noqa: E402

CLUSTER_LOAD = os.path.join(ROOT, "build/release/bench/cluster_load")
# REDIS_SERVER may also name a valkey-server.
REDIS = os.environ.get("REDIS_SERVER", "redis-server")
MINIDB = os.path.join(ROOT, os.environ.get("MINIDB", "build/minidb"))
# A first node then does not listen for an existing cluster.  Earlier releases ignore the variable.
os.environ.setdefault("MINIDB_FOUND_ANYWAY", "yes")
KEYS = 1_000_000
VALUE_BYTES = 64
KEY_BYTES = 16
# A container may have other cores than the first two, or only one.
SERVER_CORE, LOAD_CORE = map(str, (2 * sorted(os.sched_getaffinity(0)))[:2])
LOGS = tempfile.TemporaryDirectory(prefix="minidb-bench-logs-")
atexit.register(LOGS.cleanup)
KERNEL_THREAD = 0x00200000      # PF_KTHREAD, among the flags in /proc/PID/stat
Result = TypeVar("Result")

# The benchmarks take these from here, because only this module knows where they are.
Error, bulk, encode, free_port = resp.Error, resp.bulk, resp.encode, server_process.free_port


class Failure(Exception):
    """A load does not do what it is meant to."""


def refuse(text: bytes) -> None:
    raise Failure("-" + resp.error(text))


WITHOUT_ERRORS = {**resp.RESP2, b"-": refuse}


def read_reply(replies: io.IOBase) -> Any:
    """Reads one reply.  An error reply or a closed connection raises Failure."""
    try:
        return resp.read(replies, WITHOUT_ERRORS)
    except EOFError as end:
        raise Failure("the connection was closed") from end


def wait_for(what: str, holds: Callable[[], object], within_s: float = 180) -> None:
    """Polls `holds` until it returns True, and tolerates servers that start or end meanwhile."""
    server_process.await_true(what, holds, within_s, (OSError, EOFError, ValueError, KeyError),
                              pause_s=0.05)


class Server(server_process.ServerProcess):
    """A server that is pinned to SERVER_CORE, and is started at once."""

    start_limit_s = 120
    poll_s = 0.005
    process: subprocess.Popen[bytes]

    def __init__(self, name: str, argv: Sequence[str], port: int, wait: bool = True) -> None:
        super().__init__(name, port)
        # Cluster-aware clients connect to this port.
        self.slot_port = port
        self.argv = ["taskset", "-c", SERVER_CORE, *argv]
        self.start(wait)

    def command_line(self) -> list[str]:
        return self.argv

    def place_of_log(self) -> str:
        return os.path.join(LOGS.name, f"{self.name}-{self.port}.log")

    def is_serving(self) -> bool:
        return bool(self.command("PING") == b"PONG")

    def launch(self) -> None:
        self.launched_at = time.monotonic()
        super().launch()
        # The server must not outlive a benchmark that fails.
        atexit.register(self.process.kill)

    def wait_serving(self) -> None:
        """Also sets `start_s`, the time from the launch until the server was ready."""
        super().wait_serving()
        self.start_s = time.monotonic() - self.launched_at

    def connect(self, timeout: float = 120) -> socket.socket:
        return socket.create_connection((self.host, self.port), timeout=timeout)

    def command(self, *words: object) -> Any:
        """Sends one command over a new connection.  An error reply is returned as an Error."""
        with self.connect() as link, link.makefile("rb") as replies:
            link.sendall(encode(words))
            return resp.read(replies)

    def cpu_s(self) -> float:
        """Returns the CPU time that all its threads have used."""
        total = 0
        for task in os.listdir(f"/proc/{self.process.pid}/task"):
            with open(f"/proc/{self.process.pid}/task/{task}/schedstat") as f:
                total += int(f.read().split()[0])
        return total / 1e9

    def loop_cpu_s(self) -> float:
        """Returns the CPU time of its first thread, which runs the event loop."""
        with open(f"/proc/{self.process.pid}/task/{self.process.pid}/schedstat") as f:
            return int(f.read().split()[0]) / 1e9

    def rss(self) -> int:
        with open(f"/proc/{self.process.pid}/status") as f:
            return int(re.findall(r"VmRSS:\s+(\d+) kB", f.read())[0]) * 1024


def minidb(directory: str, *extra: str, program: str = MINIDB, sync: str = "everysec") -> Server:
    """Starts one node.  Most benchmarks measure its CPU time, so it syncs only every second.  With
    an empty `sync` it keeps its default."""
    port = free_port()
    return Server("minidb", [program, "--port", str(port), "--data-dir", directory, "--log-level",
                             "warn", *["--appendfsync", sync] * bool(sync), *extra], port)


@contextlib.contextmanager
def standalone(*extra: str) -> Iterator[Server]:
    with tempfile.TemporaryDirectory(prefix="minidb-bench-") as directory:
        node = minidb(directory, *extra)
        try:
            yield node
        finally:
            node.kill()


def redis(*extra: str, directory: str = "/tmp", program: str = REDIS) -> Server:
    port = free_port()
    return Server("redis", [program, "--bind", "127.0.0.1", "--port", str(port), "--dir",
                            directory, *(extra or ("--save", "", "--appendonly", "no"))], port)


def has_replicas(primary: Server) -> bool:
    return bool(primary.command("INFO", "replication").count(b"state=online") == 2)


def load(server: Server, test: str | Sequence[str], requests: int, pipeline: int, keys: int = KEYS,
         clients: int = 50, measured: Sequence[Server] | None = None,
         is_aware: bool = False) -> tuple[float, float]:
    """Runs one slice of load, and returns operations per second and CPU microseconds per operation.
    The CPU time is that of the servers in `measured`, or else that of `server`.

    `test` is the name of a test of redis-benchmark, or the words of a command.  With `is_aware`,
    cluster-aware clients (cluster_load.c) send "set" or "get" straight to the keys' leaders."""
    measured = measured or [server]
    argv = load_command(server, test, requests, pipeline, keys, clients, is_aware)
    before, begun = cpu_of(measured), time.monotonic()
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL,
                   stderr=None if is_aware else subprocess.DEVNULL)
    wall = time.monotonic() - begun
    return requests / wall, (cpu_of(measured) - before) * 1e6 / requests


def load_command(server: Server, test: str | Sequence[str], requests: int, pipeline: int, keys: int,
                 clients: int, is_aware: bool, value_bytes: int = VALUE_BYTES) -> list[str]:
    what = ["-t", test] if isinstance(test, str) else []
    command = [] if isinstance(test, str) else test
    argv = ["redis-benchmark", "-p", str(server.port), *what, "-n", str(requests), "-P",
            str(pipeline), "-c", str(clients), "-r", str(keys), "-d", str(value_bytes), "-q",
            *command]
    if is_aware:
        assert isinstance(test, str), "cluster_load knows only the tests set and get"
        argv = [CLUSTER_LOAD, str(server.slot_port), test, str(requests), str(pipeline),
                str(clients), str(keys), str(value_bytes)]
    return ["taskset", "-c", LOAD_CORE, *argv]


def cpu_of(servers: Iterable[Server]) -> float:
    return sum(server.cpu_s() for server in servers)


def kernel_threads_ns() -> dict[str, int]:
    """Returns the CPU time of each of the kernel's threads, such as those that write to disks.  A
    container sees none."""
    used = {}
    for thread in glob.glob("/proc/[0-9]*"):
        with contextlib.suppress(OSError), open(f"{thread}/stat") as stat:
            if int(stat.read().rpartition(")")[2].split()[6]) & KERNEL_THREAD:
                with open(f"{thread}/schedstat") as times:
                    used[thread] = int(times.read().split()[0])
    return used


def in_turn(systems: Sequence[Sequence[Server]],
            run_slice: Callable[[int], Result]) -> tuple[list[Result], list[float]]:
    """Runs a slice of load for each system, and returns the results and each system's CPU time.
    Its processes count until all slices have ended, so that work behind a slice is not lost.  The
    kernel's threads count during its own slice."""
    results, used_s = [], [-cpu_of(system) for system in systems]
    for at in range(len(systems)):
        before = kernel_threads_ns()
        results.append(run_slice(at))
        used_s[at] += sum(ns - before.get(thread, 0)
                          for thread, ns in kernel_threads_ns().items()) / 1e9
    return results, [used + cpu_of(system) for used, system in zip(used_s, systems)]


@functools.lru_cache(maxsize=1000)
def sets(first: int, end: int, ttl: bool) -> bytes:
    one = encode((b"SET", b"k" * KEY_BYTES, b"v" * VALUE_BYTES, *((b"EX", b"100000") * ttl)))
    one = one.replace(b"k" * KEY_BYTES, b"key:%012d").replace(b"v" * VALUE_BYTES, b"%064d")
    return b"".join(one % (i, i) for i in range(first, end))


def fill(server: Server, keys: int, ttl: bool = False, batch: int = 2000) -> None:
    """Stores exactly `keys` keys of 16 bytes, with values of 64 bytes."""
    with server.connect() as s:
        f = s.makefile("rb")
        for first in range(0, keys, batch):
            count = min(batch, keys - first)
            s.sendall(sets(first, first + count, ttl))
            got = f.readline()
            assert got == b"+OK\r\n" and f.read(5 * (count - 1)) == got * (count - 1), got
            if first % 500000 == 0:
                progress(f"filling {server.name}: {first:,} of {keys:,}")
    progress("")


@functools.lru_cache(maxsize=1)
def msets_by_slot(keys: int) -> list[bytes]:
    slots: list[list[bytes]] = [[] for _ in range(16384)]
    for i in range(keys):
        key = b"key:%012d" % i
        slots[binascii.crc_hqx(key, 0) % len(slots)].append(
            b"$16\r\n%s\r\n$64\r\n%064d\r\n" % (key, i))
    return [b"*%d\r\n$4\r\nMSET\r\n%s" % (1 + 2 * len(pairs), b"".join(pairs))
            for pairs in slots if pairs]


def fill_by_slot(server: Server, keys: int, batch: int = 64) -> None:
    """Stores the same keys as `fill`, with one MSET for each slot.  That is quicker in a cluster of
    several groups, because few pipelines span two of them."""
    msets = msets_by_slot(keys)
    with server.connect() as s:
        f = s.makefile("rb")
        for first in range(0, len(msets), batch):
            s.sendall(b"".join(sent := msets[first:first + batch]))
            got = {f.readline() for _ in sent}
            assert got == {b"+OK\r\n"}, got


def progress(text: str) -> None:
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\033[K{text}")
        sys.stderr.flush()


def say(figure: str, pairs: list[tuple[float, float]], unit: str) -> None:
    ratios = sorted(ours / theirs for ours, theirs in pairs)
    print(f"{figure}: {statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f}); "
          f"{statistics.median(pair[0] for pair in pairs):.1f} against "
          f"{statistics.median(pair[1] for pair in pairs):.1f} {unit}", flush=True)
