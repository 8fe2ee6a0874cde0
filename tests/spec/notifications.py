#!/usr/bin/python3
"""notifications.py - each command causes the keyspace events that it causes in redis-server.

    notifications.py [--seed n] [--commands n] [--on alone|effects|three]

The rows of the command tables, then random commands (differential.py), go to both servers, and
after each one the events are compared in their order.  "effects" wraps each command of minidb in a
transaction over several partitions; "three" writes through one node and listens at another.
What may differ is listed in `comparable`, with reasons.
"""

import argparse
import glob
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "lib"), os.path.join(HERE, "..", "e2e"), HERE]

import cluster                                                     # noqa: E402
import differential                                                # noqa: E402
import harness                                                     # noqa: E402
import random_newer                                                # noqa: E402
import run_spec                                                    # noqa: E402
import summary                                                     # noqa: E402
import table                                                       # noqa: E402
import wire                                                        # noqa: E402

MARK = b"__key mark"
SPLIT = (b"DEL", b"UNLINK", b"MSET")
CONSUMERS = (b"XCLAIM", b"XAUTOCLAIM", b"XREADGROUP")
SETS_WITH_TIME = (b"SET", b"SETEX", b"PSETEX")
NOT_WRAPPED = (b"SELECT", b"SWAPDB", b"FLUSHALL", b"FLUSHDB", b"KEYS", b"SCAN", b"DBSIZE",
               b"RANDOMKEY")

Event = tuple[bytes, bytes]


class Watched:
    """A connection, and what a subscriber is told meanwhile."""

    def __init__(self, port: int, listening_port: int, wraps: bool = False) -> None:
        self.wraps = wraps
        self.has_failed = False
        self.connection = wire.TcpConnection(port, "resp2")
        self.marker = wire.TcpConnection(port, "resp2")
        self.subscriber = wire.TcpConnection(listening_port, "resp2")
        self.subscriber.call([b"PSUBSCRIBE", b"__key*"])

    def call(self, argv: list[bytes]) -> object:
        if not self.wraps or argv[0].upper() in NOT_WRAPPED:
            reply = self.connection.call(argv)
        else:
            calls = [[b"MULTI"], [b"DEL", b"none 1", b"none 2"], argv, [b"EXEC"]]
            replies = pipelined(self.connection, calls)
            reply = replies[3][1] if isinstance(replies[3], list) else replies[2]
        self.has_failed = isinstance(reply, wire.Error)
        return reply

    def events(self) -> list[Event]:
        """Since the last time: a message that is committed stands behind them."""
        pipelined(self.marker, [[b"MULTI"], [b"DEL", MARK], [b"PUBLISH", MARK, b""], [b"EXEC"]])
        found = []
        while (message := wire.resp_read(self.subscriber.file))[2] != MARK:
            found.append((message[2], message[3]))
        return found

    def close(self) -> None:
        for connection in self.connection, self.marker, self.subscriber:
            connection.close()


def pipelined(connection: wire.TcpConnection, calls: list[list[bytes]]) -> list:
    connection.socket.sendall(b"".join(map(wire.resp_encode, calls)))
    return [wire.resp_read(connection.file) for _ in calls]


def name_of(event: Event) -> bytes:
    channel, text = event
    return text if channel.startswith(b"__keyspace") else channel.partition(b":")[2]


def comparable(witness: wire.Tcp, argv: list[bytes], has_failed: bool, ours: list[Event],
               theirs: list[Event]) -> tuple[list[Event], list[Event]]:
    """Without what may differ."""
    name = argv[0].upper()
    ignored = [b"expired", b"hexpired", b"keymiss"]     # the first two come by the clock
    has_failed |= b"BLOCK" in map(bytes.upper, argv)    # who waits misses nothing
    if name in CONSUMERS and not witness.is_at_least("redis>=7.2"):
        ignored.append(b"xgroup-createconsumer")        # 7.0 makes one only when it gets an entry
    gives_time = name in (b"GETEX", b"SET") or b"EXPIRE" in name
    if witness.is_at_least("valkey>=9") and gives_time and b"del" in map(name_of, ours):
        # A key that is given a past time is deleted in Redis, and expires in Valkey.
        theirs = [(channel.replace(b":expired", b":del"), b"del" if text == b"expired" else text)
                  for channel, text in theirs]

    def plain(events: list[Event]) -> list[Event]:
        """Each looks for a key as often as it likes, and before an error or not."""
        misses = {event for event in events if name_of(event) == b"keymiss" and not has_failed}
        return [event for event in events if name_of(event) not in ignored] + sorted(misses)
    ours, theirs = plain(ours), plain(theirs)
    keeps_past = name == b"MSETEX" or (name in SETS_WITH_TIME and
                                       not witness.is_at_least("redis>=8", "valkey>=8"))
    if keeps_past and b"expire" in map(name_of, theirs) and b"expire" not in map(name_of, ours):
        return [], []   # with a time that is past they store the key, and expire it later
    if name in SPLIT or name == b"MSETEX":  # partition by partition; "set" before "expire"
        return sorted(ours), sorted(theirs)
    return ours, theirs


class Comparison:
    def __init__(self, ours: Watched, theirs: Watched, witness: wire.Tcp) -> None:
        self.ours, self.theirs, self.witness = ours, theirs, witness
        self.seen: set[bytes] = set()
        self.wrong: list[str] = []          # one for each command that differs
        self.differing: set[bytes] = set()

    def forget(self) -> None:
        self.ours.events()
        self.theirs.events()

    def check(self, argv: list[bytes], where: str) -> None:
        ours, theirs = comparable(self.witness, argv, self.ours.has_failed, self.ours.events(),
                                  self.theirs.events())
        self.seen.update(map(name_of, theirs))
        if ours != theirs and argv[0].upper() not in self.differing:
            self.differing.add(argv[0].upper())
            self.wrong.append(f"{where}: {argv!r}"[:300] + f"\n  minidb {ours!r}"[:600] +
                              f"\n  redis  {theirs!r}"[:600])

    def run_scene(self, scene: table.Scene) -> None:
        """Up to where the two are meant to part."""
        for side in self.ours, self.theirs:
            side.call([b"SELECT", b"0"])
            side.call([b"FLUSHALL"])
        self.forget()
        for row in scene.rows:
            if not table.applies(row, wire.Tcp(0, "minidb"), "resp2"):
                continue
            if row.advance_ms is not None or not table.applies(row, self.witness, "resp2") or \
                    table.may_differ(row, self.witness) or is_left_out(row.argv):
                return
            self.ours.call(row.argv)
            self.theirs.call(row.argv)
            self.check(row.argv, run_spec.name_of(row))
            if row.argv[0].upper() == b"SPOP":  # each has chosen its own
                return

    def run_random(self, seed: int, commands: int) -> None:
        pair = differential.Pair(self.ours, self.theirs, self.witness)
        generator = differential.Generator(seed, self.witness)
        pair.ask([b"SELECT", b"0"])
        pair.ask([b"FLUSHALL"])
        self.forget()
        for number in range(commands):
            is_between = generator.rng.random() < 0.02
            argv = differential.between_databases(generator) if is_between else generator.next()
            if random_newer.is_left_out(self.witness, argv) or is_left_out(argv):
                continue
            pair.compare(argv)
            if argv[0].upper() in (b"SPOP", b"DUMP", b"XSETID", b"SRANDMEMBER", b"HRANDFIELD",
                                   b"ZRANDMEMBER", b"SCAN", b"HSCAN", b"SSCAN"):
                self.forget()   # the pair has sent other commands with it
            else:
                self.check(argv, f"seed {seed}, command {number}")


def is_left_out(argv: list[bytes]) -> bool:
    return argv[0].upper() in (b"MULTI", b"WATCH", b"HELLO", b"RESET", b"QUIT", b"CLIENT", b"DEBUG")


def attempt(label: str, ours: Watched, redis: wire.Tcp, options: argparse.Namespace) -> bool:
    """A miss is not logged: in a cluster it has no place among the other events."""
    classes = b"KEAn" + (b"oc" if redis.is_at_least("redis>=8.2") else b"")
    classes += b"m" if label != "three" else b""
    theirs = Watched(redis.port, redis.port)
    comparison = Comparison(ours, theirs, redis)
    try:
        for side in ours, theirs:
            reply = side.marker.call([b"CONFIG", b"SET", b"notify-keyspace-events", classes])
            assert reply == b"OK", reply
        paths = sorted(glob.glob(os.path.join(HERE, "commands", "*.txt")))
        for path in filter(run_spec.is_data, paths if label == "alone" else []):
            for scene in table.read_table(path):
                comparison.run_scene(scene)
        comparison.run_random(options.seed + len(label), options.commands)
    except (differential.Difference, wire.ProtocolError, OSError) as error:
        comparison.wrong.append(str(error))
    finally:
        ours.close()
        theirs.close()
    print(*comparison.wrong[:run_spec.FAILURES_SHOWN_MAX], sep="\n")
    print(f"{label}: {len(comparison.seen)} kinds of events, {len(comparison.wrong)} differences")
    return not comparison.wrong and len(comparison.seen) > 20


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--commands", type=int, default=2000)
    parser.add_argument("--on", default="all")
    options = parser.parse_args()
    results, skipped = [], {}

    def compare(name: str, redis: wire.Tcp) -> None:
        print(f"beside {name}")
        for label in "alone", "effects":
            if options.on in ("all", label):
                with harness.Server("--appendfsync", "no") as node:
                    ours = Watched(node.port, node.port, wraps=label == "effects")
                    results.append(attempt(label, ours, redis, options))
        if options.on in ("all", "three") and name == "redis-server":
            with cluster.Cluster(3, "--appendfsync", "no", is_sharded=False) as nodes:
                results.append(attempt("three", Watched(nodes[1].port, nodes[2].port), redis,
                                       options))
    run_spec.with_each_witness(skipped, compare)
    return summary.end(sum(results), len(results) - sum(results), skipped)


if __name__ == "__main__":
    sys.exit(main())
