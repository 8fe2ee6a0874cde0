#!/usr/bin/python3
"""pubsub_bench.py - processor time of a lone node for a PUBLISH of 64 bytes to 1,000 subscribers,
beside that of $REDIS_SERVER.  The two take turns, and the medians are printed."""

import os
import resource
import socket
import statistics
import tempfile

import servers

SUBSCRIBERS, SLICES, BATCHES = 1000, 5, 30
TEXT = b"x" * 64


def take(connection: socket.socket, expected: bytes) -> None:
    if connection.recv(len(expected), socket.MSG_WAITALL) != expected:
        raise RuntimeError(f"something else came than {expected[:60]!r}")


def connect(server: servers.Server) -> socket.socket:
    return socket.create_connection(("127.0.0.1", server.port))


def subscriber(server: servers.Server) -> socket.socket:
    connection = connect(server)
    connection.sendall(servers.encode(("SUBSCRIBE", "c")))
    take(connection, b"*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
    return connection


def microseconds(server: servers.Server, subscribers: list[socket.socket], pipeline: int) -> float:
    messages = servers.encode(("message", "c", TEXT)) * pipeline
    with connect(server) as publisher:
        before = server.cpu_s()
        for _ in range(BATCHES):
            publisher.sendall(servers.encode(("PUBLISH", "c", TEXT)) * pipeline)
            take(publisher, b":%d\r\n" % SUBSCRIBERS * pipeline)
            for connection in subscribers:
                take(connection, messages)
        return float(server.cpu_s() - before) * 1e6 / BATCHES / pipeline


def main() -> None:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    os.sched_setaffinity(0, {int(servers.LOAD_CORE)})
    with tempfile.TemporaryDirectory() as directory:
        sides = [servers.minidb(directory), servers.redis(directory=directory)]
        subscribers = [[subscriber(server) for _ in range(SUBSCRIBERS)] for server in sides]
        for pipeline in (1, 16):
            slices = [[microseconds(*side, pipeline) for side in zip(sides, subscribers)]
                      for _ in range(SLICES)]
            ours, theirs = (statistics.median(side) for side in zip(*slices))
            print(f"pipeline {pipeline}: {ours:.0f} us beside {theirs:.0f} us: {ours / theirs:.2f}")
        for server in sides:
            server.stop()


if __name__ == "__main__":
    main()
