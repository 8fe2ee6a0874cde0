#!/usr/bin/python3
"""`redeliver` on real sockets: only the client's kernel says that a reply has arrived.

The rules themselves are in tests/sim/messaging/redeliver_test.c.
"""

import contextlib
import os
import socket
import ssl
import struct
import tempfile
import urllib.request

import e2e_path  # noqa: F401
import harness
import wire
from certificates import Authority
from test_blocking import info

SHORT, LONG = b"job", os.urandom(200_000)   # the second fits the node's kernel, not the client's
HASTY = 20


class Worker(wire.Client):
    def __init__(self, port: int, context: ssl.SSLContext | None) -> None:
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.socket.settimeout(harness.WAIT_S)
        self.socket.connect(("127.0.0.1", port))
        if context is not None:
            self.socket = context.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.file = self.socket.makefile("rb")

    def reset(self) -> None:
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()


@harness.needs("openssl")
class Sockets(harness.TestCase):
    """The nodes wait for their five seconds together."""

    def begin(self, node: harness.Server, port: int, context: ssl.SSLContext | None) -> Worker:
        """Four workers, each with a queue of its own.  Returns the one that is slow to read."""
        with wire.Client(node.port) as producer:
            for queue, job in ("done", SHORT), ("quits", SHORT), ("dies", LONG), ("slow", LONG):
                producer.call("RPUSH", f"q:{queue}", job)
        done, quits, dies, slow = (Worker(port, context) for _ in range(4))
        for worker in done, quits, slow:
            self.addCleanup(worker.close)
        self.assertEqual(done.call("BLPOP", "q:done", "0"), [b"q:done", SHORT])
        self.assertEqual(quits.pipeline([("LPOP", "q:quits"), ("QUIT",)]), [SHORT, b"OK"])
        slow.send(wire.encode("LPOP", "q:slow"))
        harness.await_true("it is popped", lambda: node.command("EXISTS", "q:slow") == 0)
        dies.send(wire.encode("BRPOP", "q:dies", "0"))
        harness.await_true("it is popped", lambda: node.command("EXISTS", "q:dies") == 0)
        dies.reset()
        self.reset_before_replies(node, port, context)
        return slow

    def reset_before_replies(self, node: harness.Server, port: int,
                             context: ssl.SSLContext | None) -> None:
        """Whether a pop runs is a race.  If it does, its reply meets a socket that is broken."""
        for number in range(HASTY):
            node.command("RPUSH", "q:hasty", str(number))
            hasty = Worker(port, context)
            hasty.call("PING")
            hasty.send(wire.encode("DEBUG", "SLEEP", "0.002") + wire.encode("LPOP", "q:hasty"))
            hasty.reset()

    def end(self, node: harness.Server, slow: Worker) -> None:
        """The job of `dies` was popped after that of `slow`, which would be back by then."""
        harness.await_true("a job is back", lambda: node.command("EXISTS", "q:dies") == 1)
        self.assertEqual(slow.reply(), LONG)
        harness.await_true("all is settled",
                           lambda: info(node.port, "redeliver_unsettled_pops") == 0)
        with wire.Client(node.port) as judge:
            self.assertCountEqual(judge.call("KEYS", "*"), [b"q:dies", b"q:hasty"])
            self.assertEqual(judge.call("LLEN", "q:hasty"), HASTY)
            self.assertEqual(judge.call("LRANGE", "q:dies", "0", "-1"), [LONG])
        harness.await_true("it is logged", lambda: "event=jobs_redelivered" in node.log())

    def test_only_the_job_that_has_not_arrived_goes_back(self) -> None:
        authority = Authority(os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "ca"))
        begun = {}
        for threads in "0", "2":
            for context in None, authority.context():
                tls_port, metrics_port = harness.free_port(), harness.free_port()
                node = self.enterContext(harness.Server(
                    "--io-threads", threads, "--tls-port", str(tls_port), *authority.for_node(),
                    "--metrics-port", str(metrics_port)))
                node.command("CONFIG", "SET", "redeliver", "q:*")
                port = node.port if context is None else tls_port
                begun[threads, context is not None] = node, self.begin(node, port, context)
        for (threads, has_tls), (node, slow) in begun.items():
            with self.subTest(threads=threads, has_tls=has_tls):
                self.end(node, slow)
        with contextlib.closing(
                urllib.request.urlopen(f"http://127.0.0.1:{metrics_port}/metrics")) as page:
            self.assertRegex(page.read().decode(), r"\nminidb_jobs_redelivered_total\S* [1-9]")


class Default(harness.TestCase):
    def test_a_client_that_resets_after_reading_doubles_no_job(self) -> None:
        """Jedis closes like this, before its kernel has acknowledged the reply."""
        node = self.enterContext(harness.Server())
        for queue in "queue:mail", "celery":
            node.command("RPUSH", queue, *map(str, range(HASTY)))
            for number in range(HASTY):
                worker = Worker(node.port, None)
                for _ in range(40):     # A new connection acknowledges at once.
                    worker.call("PING")
                self.assertEqual(worker.call("LPOP", queue), b"%d" % number)
                worker.reset()
        node.command("RPUSH", "queue:last", LONG)
        slow = Worker(node.port, None)
        self.addCleanup(slow.close)
        slow.send(wire.encode("LPOP", "queue:last"))
        harness.await_true("it is counted",
                           lambda: info(node.port, "redeliver_unsettled_pops") > 0)
        self.assertEqual(slow.reply(), LONG)
        harness.await_true("all is settled",
                           lambda: info(node.port, "redeliver_unsettled_pops") == 0)
        self.assertEqual((node.command("DBSIZE"), info(node.port, "redelivered_jobs")), (0, 0))


if __name__ == "__main__":
    harness.main()
