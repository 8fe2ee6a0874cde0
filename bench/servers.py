"""servers.py - what every benchmark needs: servers pinned to a core, load on another one, CPU time
from /proc, and the table of results.

The server under load has core 0 (all processes of a cluster share it), the load has core 1, so that
they do not take time from each other; what is compared is what the servers used.
"""
import abc
import atexit
import binascii
import functools
import os
import random
import re
import signal
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
CLUSTER_LOAD = os.path.join(ROOT, "build/release/bench/cluster_load")
# REDIS_SERVER may also name a valkey-server.
REDIS = os.environ.get("REDIS_SERVER", "redis-server")
MINIDB = os.path.join(ROOT, os.environ.get("MINIDB", "build/minidb"))
# A first node then does not listen for an existing cluster.  Earlier releases ignore the variable.
os.environ.setdefault("MINIDB_FOUND_ANYWAY", "yes")
KEYS = 1_000_000
VALUE_BYTES = 64
KEY_BYTES = 16
SERVER_CORE, LOAD_CORE = "0", "1"
# These are the ports that free_port has returned.
GIVEN_PORTS: set[int] = set()


def free_port() -> int:
    """Returns an unused port below the ephemeral range, where no outgoing connection can take it
    before its server starts.  The thousand ports above it are left to the default cluster ports."""
    while True:
        port = random.choice((6000, 8000, 10000)) + random.randrange(1000)
        with socket.socket() as s:
            try:
                s.bind(("127.0.0.1", port))
                if port not in GIVEN_PORTS:
                    GIVEN_PORTS.add(port)
                    return port
            except OSError:
                pass


class Process(abc.ABC):
    """A server process that is pinned to SERVER_CORE.  A subclass says when it is ready."""

    # This is the time from its last start until it was ready.
    start_s: float

    def __init__(self, name: str, argv: Sequence[str], port: int, wait: bool = True) -> None:
        self.name, self.port = name, port
        # Cluster-aware clients connect to this port.
        self.slot_port = port
        self.argv = ["taskset", "-c", SERVER_CORE, *argv]
        self.start(wait)

    @abc.abstractmethod
    def is_up(self) -> bool:
        """Returns whether the server answers requests.  Raising OSError also means no."""

    def start(self, wait: bool = True) -> None:
        begun = time.monotonic()
        self.process = subprocess.Popen(self.argv, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL)
        # The server must not outlive a benchmark that fails.
        atexit.register(self.process.kill)
        if wait:
            self.wait_up(begun)

    def wait_up(self, begun: float) -> None:
        for _ in range(6000):
            try:
                if self.is_up():
                    self.start_s = time.monotonic() - begun
                    return
            except OSError:
                pass
            if self.process.poll() is not None:
                sys.exit(f"{self.name} did not start: {' '.join(self.argv)}")
            time.sleep(0.005)
        sys.exit(f"{self.name} did not answer within 30 s")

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

    def stop(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        try:
            self.process.wait(timeout=60)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


class Server(Process):
    """A server that speaks RESP."""

    def is_up(self) -> bool:
        return self.command("PING") == b"+PONG"

    def connect(self, timeout: float = 120) -> socket.socket:
        return socket.create_connection(("127.0.0.1", self.port), timeout=timeout)

    def command(self, *args: object) -> bytes:
        with self.connect() as s:
            s.sendall(encode(args))
            f = s.makefile("rb")
            line = f.readline().rstrip(b"\r\n")
            if line.startswith(b"-LOADING"):
                raise OSError("loading")
            if line[:1] == b"$":
                return f.read(int(line[1:]))
            return line


def encode(args: Sequence[object]) -> bytes:
    out = b"*%d\r\n" % len(args)
    for a in args:
        a = a if isinstance(a, bytes) else str(a).encode()
        out += b"$%d\r\n%s\r\n" % (len(a), a)
    return out


def minidb(directory: str, *extra: str, program: str = MINIDB, sync: str = "everysec") -> Server:
    """Starts one node.  Most benchmarks measure its CPU time, so it syncs only every second.  With
    an empty `sync` it keeps its default."""
    port = free_port()
    return Server("minidb", [program, "--port", str(port), "--data-dir", directory, "--log-level",
                             "warn", *["--appendfsync", sync] * bool(sync), *extra], port)


def redis(*extra: str, directory: str = "/tmp", program: str = REDIS) -> Server:
    port = free_port()
    return Server("redis", [program, "--bind", "127.0.0.1", "--port", str(port), "--dir",
                            directory, *(extra or ("--save", "", "--appendonly", "no"))], port)


def load(server: Server, test: str | Sequence[str], requests: int, pipeline: int, keys: int = KEYS,
         clients: int = 50, measured: Sequence[Process] | None = None,
         aware_of: str | None = None) -> tuple[float, float]:
    """Runs one slice of load, and returns operations per second and CPU microseconds per operation.
    The CPU time is that of the servers in `measured`, or else that of `server`.

    `test` is the name of a test of redis-benchmark, or the words of a command.  With `aware_of`,
    cluster-aware clients (cluster_load.c) send "set" or "get" straight to the keys' leaders: to
    "all" nodes, or only to this "one"."""
    measured = measured or [server]
    argv = load_command(server, test, requests, pipeline, keys, clients, aware_of)
    before, begun = cpu_of(measured), time.monotonic()
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL,
                   stderr=None if aware_of else subprocess.DEVNULL)
    wall = time.monotonic() - begun
    return requests / wall, (cpu_of(measured) - before) * 1e6 / requests


def load_command(server: Server, test: str | Sequence[str], requests: int, pipeline: int, keys: int,
                 clients: int, aware_of: str | None, value_bytes: int = VALUE_BYTES) -> list[str]:
    what = ["-t", test] if isinstance(test, str) else []
    command = [] if isinstance(test, str) else test
    argv = ["redis-benchmark", "-p", str(server.port), *what, "-n", str(requests), "-P",
            str(pipeline), "-c", str(clients), "-r", str(keys), "-d", str(value_bytes), "-q",
            *command]
    if aware_of:
        assert isinstance(test, str), "cluster_load knows only the tests set and get"
        argv = [CLUSTER_LOAD, str(server.slot_port), test, aware_of, str(requests), str(pipeline),
                str(clients), str(keys), str(value_bytes)]
    return ["taskset", "-c", LOAD_CORE, *argv]


def cpu_of(servers: Iterable[Process]) -> float:
    return sum(server.cpu_s() for server in servers)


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


class Table:
    def __init__(self) -> None:
        self.rows: list[tuple[str, ...]] = []

    def add(self, figure: str, must: str, aim: str, ratios: Iterable[float], ours: float,
            theirs: float, unit: str) -> None:
        ratios = sorted(ratios)
        self.rows.append((figure, f"{ratios[0]:.2f}", f"{statistics.median(ratios):.2f}",
                          f"{ratios[-1]:.2f}", must, aim, f"{ours:.2f}", f"{theirs:.2f}", unit))
        progress("")
        self.print_row(self.rows[-1])

    HEAD = ("figure", "min", "median", "max", "must", "aim", "minidb", "other", "unit")
    WIDTH = (50, 6, 6, 6, 5, 5, 10, 10, 12)

    def print_row(self, row: Sequence[str]) -> None:
        print("  ".join(c.ljust(w) if i in (0, 8) else c.rjust(w)
                        for i, (c, w) in enumerate(zip(row, self.WIDTH))), flush=True)
