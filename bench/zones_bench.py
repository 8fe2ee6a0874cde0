"""Latency as between the zones of a cloud: each sync and each round trip takes 1 ms more (zones.c).

The client's own round trip counts too, and the row PING shows it.  A request or pipeline is sent
when the one before has been answered.  As a program, with a port and a number of samples, this is
the client: it prints each row's median in milliseconds.
"""
import contextlib
import ctypes
import functools
import os
import socket
import statistics
import struct
import subprocess
import sys
import time
from typing import BinaryIO, Iterator

import servers

LIBRARY = os.path.join(servers.ROOT, "build/release/bench/zones.so")
PAUSE_S = 0.005     # in which replicas catch up
# How often a pipeline repeats its commands; # is the number of the repetition.
ROWS = {
    "PING": (1, ["PING"]),
    "SET": (1, ["SET k# v"]),
    "GET": (1, ["GET k#"]),
    "20 × SET": (20, ["SET k# v"]),
    "20 × (SET, GET)": (20, ["SET k# v", "GET k#"]),
    "20 × (SET, PUBLISH)": (20, ["SET k# v", "PUBLISH news k#"]),
    "20 × (SET, script)": (20, ["SET k# 1", "EVAL \"return redis.call('INCR', KEYS[1])\" 1 k#"]),
    "20 × (SET, MULTI)": (20, ["SET k# 1", "MULTI", "INCR k#", "INCR n#", "EXEC"]),
    "20 × (MGET, SET)": (20, ["MGET k# n#", "SET k# v"]),
    "20 × (SCAN, SET)": (20, ["SCAN 0", "SET k# v"]),
    "20 × (SET, TIME)": (20, ["SET k# v", "TIME"]),
    "20 × (SET, WAIT 1)": (20, ["SET k# v", "WAIT 1 0"]),
    "20 × (LPUSH, BRPOP)": (20, ["LPUSH q# v", "BRPOP q# 0"]),
}


@contextlib.contextmanager
def apart(sync_us: int = 1000, trip_us: int = 1000) -> Iterator[None]:
    """Slows the programs that are started meanwhile."""
    if not os.path.exists(LIBRARY):
        sys.exit(f"{LIBRARY} is missing")
    before = os.environ.get("LD_PRELOAD", "")
    os.environ.update(LD_PRELOAD=f"{LIBRARY} {before}", ZONES_SYNC_US=str(sync_us),
                      ZONES_TRIP_US=str(trip_us))
    try:
        yield
    finally:
        os.environ["LD_PRELOAD"] = before


@functools.cache
def loaded(library: str) -> ctypes.CDLL:
    return ctypes.CDLL(library, use_errno=True)


def connect_from_afar(port: int) -> socket.socket:
    """Slows this one connection of a program that was not started `apart`."""
    link = socket.socket()
    address = struct.pack("=HH4s8x", socket.AF_INET, socket.htons(port),
                          socket.inet_aton("127.0.0.1"))
    if loaded(LIBRARY).connect(link.fileno(), address, len(address)) != 0:
        link.close()
        raise OSError(ctypes.get_errno(), f"cannot connect to port {port}")
    return link


def demand_slowed(server: servers.Server) -> None:
    with open(f"/proc/{server.process.pid}/maps", encoding="utf-8") as maps:
        if os.path.basename(LIBRARY) not in maps.read():
            sys.exit(f"{server.name} has not loaded {LIBRARY}: is it linked statically?")


def medians_ms(server: servers.Server, samples: int) -> list[float]:
    demand_slowed(server)
    said = subprocess.run(["taskset", "-c", servers.LOAD_CORE, sys.executable, __file__,
                           str(server.port), str(samples)], check=True, stdout=subprocess.PIPE)
    return [float(word) for word in said.stdout.split()]


def skip_replies(replies: BinaryIO, count: int) -> None:
    for _ in range(count):
        line = replies.readline()
        if not line or b"-" in line[:2]:
            sys.exit(f"the server has answered {line!r}")
        if line.startswith(b"$"):
            replies.read(int(line[1:]) + 2)
        elif line.startswith(b"*"):
            skip_replies(replies, int(line[1:]))


def client(port: int, samples: int) -> None:
    with socket.create_connection(("127.0.0.1", port), timeout=30) as connection:
        replies = connection.makefile("rb")
        for times, commands in ROWS.values():
            pipeline = "".join(command.replace("#", str(i)) + "\r\n"
                               for i in range(times) for command in commands).encode()
            seconds = []
            for _ in range(samples):
                time.sleep(PAUSE_S)
                begun = time.perf_counter()
                connection.sendall(pipeline)
                skip_replies(replies, times * len(commands))
                seconds.append(time.perf_counter() - begun)
            print(statistics.median(seconds) * 1000)


if __name__ == "__main__":
    client(*map(int, sys.argv[1:]))
