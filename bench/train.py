"""train.py - the load that profile-guided optimisation learns from (`make pgo`).

    MINIDB=build/pgo/minidb train.py

Uses the server as its users do: one node alone and a cluster of three, reads and writes, one at a
time and pipelined, over RESP and JSON, keys that expire, a snapshot, a restart from disk.  Needs
nothing but Python.  Servers are ended by SIGTERM: a program writes its counters when it exits.
"""
import os
import random
import selectors
import sys
import tempfile
import time
from collections.abc import Callable, Sequence

import cluster_bench
import servers

KEYS = 100_000
CLIENTS = 50
ROUND_S = 1.5
VALUE = b"v" * servers.VALUE_BYTES


def key() -> bytes:
    return b"key:%012d" % random.randrange(KEYS)


# A mix lists functions that make a request, each with its share in percent.
Mix = Sequence[tuple[Callable[[], Sequence[str | bytes]], int]]
MIXED: Mix = (
    (lambda: ("SET", key(), VALUE), 40), (lambda: ("GET", key()), 35),
    (lambda: ("SET", key(), VALUE, "EX", "2"), 5), (lambda: ("INCR", b"n" + key()), 5),
    (lambda: ("DEL", key()), 4), (lambda: ("EXISTS", key()), 3), (lambda: ("TTL", key()), 2),
    (lambda: ("APPEND", b"a" + key(), "x"), 2), (lambda: ("EXPIRE", key(), "5"), 2),
    (lambda: ("SETNX", key(), VALUE), 2),
)
SETS: Mix = ((lambda: ("SET", key(), VALUE), 100),)
GETS: Mix = ((lambda: ("GET", key()), 100),)


def requests(kinds: Mix, count: int) -> bytes:
    makers = random.choices([make for make, _ in kinds], [share for _, share in kinds], k=count)
    return b"".join(servers.encode(make()) for make in makers)


def replies_in(data: bytes) -> tuple[int, int]:
    """Returns the number of complete replies at the start of `data`, and their size in bytes.  It
    does not parse arrays, because no request here is answered by one."""
    count = at = 0
    while True:
        end = data.find(b"\r\n", at)
        if end < 0:
            return count, at
        after = end + 2
        if data[at:at + 1] == b"$" and data[at + 1:at + 2] != b"-":
            after += int(data[at + 1:end]) + 2
        if after > len(data):
            return count, at
        count, at = count + 1, after


class Client:
    def __init__(self, server: servers.Server, batches: list[bytes]) -> None:
        self.socket = server.connect()
        self.batches = batches
        self.waiting, self.data = 0, b""

    def send(self, pipeline: int) -> None:
        self.socket.sendall(random.choice(self.batches))
        self.waiting = pipeline

    def receive(self) -> bool:
        """Reads what has arrived, and returns whether the whole pipeline has been answered."""
        more = self.socket.recv(65536)
        if not more:
            sys.exit("train.py: the server closed a connection")
        count, used = replies_in(self.data + more)
        self.data = (self.data + more)[used:]
        self.waiting -= count
        return self.waiting == 0


def drive(nodes: list[servers.Server], kinds: Mix, pipeline: int) -> None:
    """Sends requests for ROUND_S, over CLIENTS connections that are spread over the nodes."""
    batches = [requests(kinds, pipeline) for _ in range(20_000 // pipeline)]
    clients = [Client(nodes[i % len(nodes)], batches) for i in range(CLIENTS)]
    with selectors.DefaultSelector() as selector:
        for client in clients:
            selector.register(client.socket, selectors.EVENT_READ, client)
            client.send(pipeline)
        end = time.monotonic() + ROUND_S
        while time.monotonic() < end:
            for ready, _ in selector.select(1):
                if ready.data.receive():
                    ready.data.send(pipeline)
    for client in clients:
        client.socket.close()


def train(nodes: list[servers.Server]) -> None:
    servers.fill(nodes[0], KEYS)
    for kinds in (SETS, GETS, MIXED):
        for pipeline in (1, 16):
            drive(nodes, kinds, pipeline)
    with nodes[-1].connect() as s:
        lines = s.makefile("rb")
        for i in range(5_000):
            s.sendall(b'{"type":"CLIENT","command":"%s user:%d Alice"}\n' % (
                b"GET" if i % 2 else b"SET", i // 2))
            lines.readline()


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="minidb-train-") as directory:
        for sync in ("always", "everysec"):
            print(f"training: three nodes, appendfsync {sync}", flush=True)
            nodes = cluster_bench.minidb_cluster(os.path.join(directory, sync),
                                                 "--appendfsync", sync)
            train(nodes)
            for node in nodes:
                node.stop()
        print("training: one node, appendfsync everysec and then always", flush=True)
        alone = servers.minidb(os.path.join(directory, "alone"), sync="everysec")
        train([alone])
        alone.stop()
        alone.start()
        alone.command("CONFIG", "SET", "appendfsync", "always")
        alone.command("BGSAVE")
        train([alone])
        alone.stop()


if __name__ == "__main__":
    main()
