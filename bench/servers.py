"""servers.py - what every benchmark needs: servers pinned to a core, load on another one, CPU time
from /proc, and the table of results.

The server under load has core 0 (all processes of a cluster share it), the load has core 1, so that
they do not take time from each other; what is compared is what the servers used.
"""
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

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
CLUSTER_LOAD = os.path.join(ROOT, "build/release/bench/cluster_load")
REDIS = os.environ.get("REDIS_SERVER", "redis-server")      # or a valkey-server
MINIDB = os.path.join(ROOT, os.environ.get("MINIDB", "build/minidb"))
KEYS = 1_000_000
VALUE_BYTES = 64
KEY_BYTES = 16
SERVER_CORE, LOAD_CORE = "0", "1"
GIVEN = set()       # ports


def free_port():
    """Below those that outgoing connections get, which could take it before its server starts.
    The thousand above it is left to the default cluster ports."""
    while True:
        port = random.choice((6000, 8000, 10000)) + random.randrange(1000)
        with socket.socket() as s:
            try:
                s.bind(("127.0.0.1", port))
                if port not in GIVEN:
                    GIVEN.add(port)
                    return port
            except OSError:
                pass


class Process:
    """Any server that is_up says is up."""

    start_s: float      # from its start until it was up

    def __init__(self, name, argv, port, wait=True):
        self.name, self.port = name, port
        self.slot_port = port    # which cluster-aware clients know
        self.argv = ["taskset", "-c", SERVER_CORE] + argv
        self.start(wait)

    def start(self, wait=True):
        begun = time.monotonic()
        self.process = subprocess.Popen(self.argv, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL)
        atexit.register(self.process.kill)    # whatever goes wrong
        if wait:
            self.wait_up(begun)

    def wait_up(self, begun):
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

    def cpu_s(self):
        total = 0
        for task in os.listdir(f"/proc/{self.process.pid}/task"):
            with open(f"/proc/{self.process.pid}/task/{task}/schedstat") as f:
                total += int(f.read().split()[0])
        return total / 1e9

    def loop_cpu_s(self) -> float:
        """Of its first thread."""
        with open(f"/proc/{self.process.pid}/task/{self.process.pid}/schedstat") as f:
            return int(f.read().split()[0]) / 1e9

    def rss(self) -> int:
        with open(f"/proc/{self.process.pid}/status") as f:
            return int(re.search(r"VmRSS:\s+(\d+) kB", f.read()).group(1)) * 1024

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        try:
            self.process.wait(timeout=60)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


class Server(Process):
    """Speaks RESP."""

    def is_up(self):
        return self.command("PING") == b"+PONG"

    def connect(self, timeout=120):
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


def encode(args):
    out = b"*%d\r\n" % len(args)
    for a in args:
        a = a if isinstance(a, bytes) else str(a).encode()
        out += b"$%d\r\n%s\r\n" % (len(a), a)
    return out


def minidb(directory: str, *extra: str, program: str = MINIDB) -> Server:
    port = free_port()
    return Server("minidb", [program, "--port", str(port), "--data-dir", directory,
                             "--log-level", "warn", *extra], port)


def redis(*extra: str, directory: str = "/tmp", program: str = REDIS) -> Server:
    port = free_port()
    return Server("redis", [program, "--bind", "127.0.0.1", "--port", str(port), "--dir",
                            directory, *(extra or ("--save", "", "--appendonly", "no"))], port)


def load(server, test, requests, pipeline, keys=KEYS, clients=50, measured=None,
         aware_of=None) -> tuple[float, float]:
    """One slice of load; returns (operations per second, CPU microseconds per operation of all
    servers in `measured`, else of this one).  test: a name that redis-benchmark knows, or a command
    as a list of words.  aware_of: "set" and "get" from clients that know who leads what and ask for
    that (cluster_load.c), of "all" nodes or this "one"."""
    measured = measured or [server]
    argv = load_command(server, test, requests, pipeline, keys, clients, aware_of)
    before, begun = cpu_of(measured), time.monotonic()
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL,
                   stderr=None if aware_of else subprocess.DEVNULL)
    wall = time.monotonic() - begun
    return requests / wall, (cpu_of(measured) - before) * 1e6 / requests


def load_command(server, test, requests, pipeline, keys, clients, aware_of,
                 value_bytes=VALUE_BYTES) -> list[str]:
    what = ["-t", test] if isinstance(test, str) else []
    command = [] if isinstance(test, str) else test
    argv = ["redis-benchmark", "-p", str(server.port), *what, "-n", str(requests), "-P",
            str(pipeline), "-c", str(clients), "-r", str(keys), "-d", str(value_bytes), "-q",
            *command]
    if aware_of:
        argv = [CLUSTER_LOAD, str(server.slot_port), test, aware_of, str(requests), str(pipeline),
                str(clients), str(keys), str(value_bytes)]
    return ["taskset", "-c", LOAD_CORE, *argv]


def cpu_of(servers) -> float:
    return sum(server.cpu_s() for server in servers)


@functools.lru_cache(maxsize=1000)
def sets(first: int, end: int, ttl: bool) -> bytes:
    one = encode((b"SET", b"k" * KEY_BYTES, b"v" * VALUE_BYTES, *((b"EX", b"100000") * ttl)))
    one = one.replace(b"k" * KEY_BYTES, b"key:%012d").replace(b"v" * VALUE_BYTES, b"%064d")
    return b"".join(one % (i, i) for i in range(first, end))


def fill(server, keys, ttl=False, batch=2000) -> None:
    """Exactly `keys` keys of 16 bytes with 64-byte values."""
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
    """The keys of `fill`, and quicker with several groups: few pipelines span two."""
    msets = msets_by_slot(keys)
    with server.connect() as s:
        f = s.makefile("rb")
        for first in range(0, len(msets), batch):
            s.sendall(b"".join(sent := msets[first:first + batch]))
            got = {f.readline() for _ in sent}
            assert got == {b"+OK\r\n"}, got


def progress(text):
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\033[K{text}")
        sys.stderr.flush()


class Table:
    def __init__(self):
        self.rows = []

    def add(self, figure, must, aim, ratios, ours, theirs, unit):
        ratios = sorted(ratios)
        self.rows.append((figure, f"{ratios[0]:.2f}", f"{statistics.median(ratios):.2f}",
                          f"{ratios[-1]:.2f}", must, aim, f"{ours:.2f}", f"{theirs:.2f}", unit))
        progress("")
        self.print_row(self.rows[-1])

    HEAD = ("figure", "min", "median", "max", "must", "aim", "minidb", "other", "unit")
    WIDTH = (50, 6, 6, 6, 5, 5, 10, 10, 12)

    def print_row(self, row):
        print("  ".join(c.ljust(w) if i in (0, 8) else c.rjust(w)
                        for i, (c, w) in enumerate(zip(row, self.WIDTH))), flush=True)
