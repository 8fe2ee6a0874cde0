"""chill.py - servers whose values are sent to disk before each command.

    with chill.lone() as target:        # or chill.three()
        connection = target.connect("resp2")
        ...
        for text in target.faults(loads_min=100): ...

The target counts what the nodes have read back (INFO tier), and by which commands they have read
with the loop blocked.
"""

import collections
import contextlib
import os
import re
import shutil
import tempfile
from collections.abc import Iterator
from typing import Any

import cluster
import harness
import wire

OPTIONS = ("--cold-value-size", "1", "--appendfsync", "everysec")
MEMORY = "/dev/shm"         # where a snapshot costs no sync
MEMORY_BYTES_MIN = 1 << 30
COUNTERS = re.compile(r"\n(unsaved_bytes|cold_loads|cold_reads_\w+):(\d+)")
# They need values of keys that they do not name, as does a read of a series with LATEST.  A script
# is put back for a few of those.
MAY_BLOCK = {"DEBUG", "EVAL", "SORT", "SORT_RO", "SWAPDB"}
# Of all values.  On members only this is judged, since a leader reads on the spot for another
# node's blocking command.
BLOCKING_SHARE_MAX = 0.1


class Node:
    """By a connection of its own."""

    def __init__(self, port: int) -> None:
        self.connection = wire.TcpConnection(port, "resp2")
        self.counters: dict[str, int] = {}
        self.loads = 0          # when it was last chilled
        self.look()

    def look(self) -> None:
        text = self.connection.call([b"INFO", b"tier"]).decode()
        self.counters = {name: int(number) for name, number in COUNTERS.findall(text)}

    def chill(self) -> None:
        if self.counters["unsaved_bytes"] > 0:
            reply = self.connection.call([b"SAVE"])
            if reply != b"OK":
                raise wire.ProtocolError(f"SAVE: {reply!r}")
        elif self.counters["cold_loads"] == self.loads:
            return
        self.loads = self.counters["cold_loads"]
        self.connection.call([b"DEBUG", b"UNLOAD"])


class Connection(wire.TcpConnection):
    def __init__(self, target: "Target", protocol: str) -> None:
        self.target = target
        self.words: set[str] = set()        # of the command, or of its transaction
        self.is_queueing = False
        super().__init__(target.port, protocol)

    def call(self, argv: list[bytes]) -> Any:
        for node in self.target.nodes:
            node.chill()
        before = self.target.total("cold_reads_blocking")
        reply = super().call(argv)
        for node in self.target.nodes:
            if self.target.is_member:       # so that it has applied what it has read ahead for
                node.connection.call([b"EXISTS", b"x"])
            node.look()
        name, *others = (word[:20].upper().decode("latin-1") for word in argv)
        self.words = {name, *(others if name == "EXEC" else ()),
                      *(self.words if self.is_queueing else ())}
        self.is_queueing = name == "MULTI" or (self.is_queueing and name not in ("EXEC", "DISCARD"))
        if self.target.total("cold_reads_blocking") > before:
            self.target.blocked[min(self.words & MAY_BLOCK, default=name)].append(argv)
        return reply


class Target(wire.Tcp):
    def __init__(self, port: int, ports: list[int]) -> None:
        super().__init__(port, "minidb")
        self.is_member = len(ports) > 1
        self.nodes = [Node(one) for one in ports]
        self.blocked: dict[str, list[list[bytes]]] = collections.defaultdict(list)

    def connect(self, protocol: str) -> Connection:
        return Connection(self, protocol)

    def patience_s(self, argv: list[bytes]) -> int:
        return 10 if self.is_member and wire.is_local(argv) else 0

    def total(self, name: str) -> int:
        return sum(node.counters[name] for node in self.nodes)

    def faults(self, loads_min: int) -> list[str]:
        """Prints the counts.  loads_min: of each node, or the run has shown little."""
        loads = [node.counters["cold_loads"] for node in self.nodes]
        blocking = [node.counters["cold_reads_blocking"] for node in self.nodes]
        counts = {name: len(calls) for name, calls in sorted(self.blocked.items())}
        print(f"values read back: {loads}, {blocking} with the loop blocked, at: {counts}")
        faults = [f"{name} has read with the loop blocked: {calls[:3]}"[:600]
                  for name, calls in self.blocked.items()
                  if name not in MAY_BLOCK and not self.is_member
                  and not all(b"LATEST" in argv for argv in calls)]
        if loads_min > 0 and sum(blocking) > sum(loads) * BLOCKING_SHARE_MAX:
            faults.append("too many reads have blocked the loop")
        if min(loads) < loads_min:
            faults.append(f"a node has read back fewer than {loads_min} values")
        if self.total("cold_reads_failed") > 0:
            faults.append("a value could not be read")
        return faults


def prefer_memory() -> None:
    if os.access(MEMORY, os.W_OK) and shutil.disk_usage(MEMORY).free >= MEMORY_BYTES_MIN:
        tempfile.tempdir = MEMORY


@contextlib.contextmanager
def lone() -> Iterator[Target]:
    prefer_memory()
    with harness.Server(*OPTIONS, "--max-data", "2gb", "--partitions", "16") as server:
        yield Target(server.port, [server.port])


@contextlib.contextmanager
def three(groups: str) -> Iterator[Target]:
    """Each has limits of its own."""
    prefer_memory()
    nodes = cluster.Cluster(3, *OPTIONS, "--partitions", "16", groups=groups)
    for node, data, memory in zip(nodes.nodes, ("4gb", "3gb", "2gb"), ("0", "256mb", "64mb")):
        node.options = ["--max-data", data, "--maxmemory", memory]
    with nodes:
        yield Target(nodes[1].port, [node.port for node in nodes.nodes])
