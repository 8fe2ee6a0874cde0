#!/usr/bin/python3
"""One side goes away: a node that stops answers all that it has done, and the pipeline of a client
that closes is carried out.  tests/sim/pipelines/client_close_test.c and client_failover_test.c have
what is dropped."""

import concurrent.futures
import contextlib
import os
import select
import signal
import socket
import struct
import subprocess
import time

import e2e_path  # noqa: F401
import cluster
import harness
import wire

JOBS = [b"job%d" % i for i in range(20000)]
POPS = ([("LPOP", "q")], [("BRPOP", "q", 1)], [("LPOP", "q")] * 5,
        [("EVAL", "return redis.call('RPOP', KEYS[1])", 1, "q")],
        [("MULTI",), ("LPOP", "q"), ("INCR", "a"), ("INCR", "b"), ("EXEC",)],
        [("LPOP", "q"), ("BRPOP", "none", 0.001)])


def work(port, commands, got):
    with contextlib.suppress(ConnectionError), wire.Client(port) as client:
        for _ in JOBS:
            client.send(b"".join(wire.encode(*words) for words in commands))
            for _ in commands:
                reply = client.reply()
                got += [one for one in (reply if isinstance(reply, list) else [reply])
                        if isinstance(one, bytes) and one.startswith(b"job")]


class Stop(harness.TestCase):
    def loses_no_job(self, nodes, stopped):
        other = next(node for node in nodes.nodes if node is not stopped)
        other.command("DEL", "q")
        self.assertEqual(other.command("RPUSH", "q", *map(bytes.decode, JOBS)), len(JOBS))
        self.assertEqual(stopped.command("FAULT", "DELAY", 10), "OK")
        got = [[] for _ in POPS]
        with concurrent.futures.ThreadPoolExecutor(len(POPS)) as pool:
            workers = pool.map(work, [stopped.port] * len(POPS), POPS, got)
            try:
                harness.await_true("all have jobs", lambda: all(got))
            finally:
                self.assertEqual(stopped.stop(), 0)
            list(workers)
        left = [job.encode() for job in cluster.ask_until_node(other, "LRANGE", "q", 0, -1)]
        self.assertCountEqual(sum(got, left), JOBS)
        self.assertNotIn("stop_unanswered", stopped.log())

    def test_every_popped_job_reaches_its_worker(self):
        for is_sharded in (False, True):
            with cluster.Quick(3, "--partitions", "16", "--chaos", "yes",
                               is_sharded=is_sharded) as nodes:
                for is_leader in (False, True):
                    leader = nodes.leader_of("q")
                    stopped = next(node for node in nodes.nodes if (node is leader) == is_leader)
                    self.loses_no_job(nodes, stopped)
                    stopped.start()
                    nodes.wait_settled()

    def test_followers_stay_for_a_leader_that_stops_with_them(self):
        with cluster.Cluster(3, "--chaos", "yes", is_sharded=False) as nodes:
            leader = nodes.leader_of("q")
            leader.command("FAULT", "DELAY", 60)
            with wire.Client(leader.port) as worker:
                self.assertEqual(worker.call("RPUSH", "q", "job"), 1)
                worker.send(b"PING\r\nLPOP q\r\n")
                self.assertEqual(worker.reply(), b"PONG")
                for node in nodes.nodes:
                    node.process.terminate()
                self.assertEqual(worker.reply(), b"job")

    def test_replies_outlast_a_worker_that_reads_late_and_sends_on(self):
        """They lie in the server's kernel, where a request to a closed socket would end them."""
        job = b"x" * 4000
        with harness.Server() as server, wire.Client(server.port) as idle, \
                socket.socket() as worker:
            worker.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            worker.settimeout(harness.WAIT_S)
            worker.connect(("127.0.0.1", server.port))
            idle.call("RPUSH", "q", *[job] * 8)
            worker.sendall(wire.encode("LPOP", "q") * 8 + wire.encode("BRPOP", "none", 0))
            harness.await_true("it waits", lambda: b"blocked_clients:1" in idle.call("INFO"))
            server.process.terminate()
            self.assertEqual(idle.rest(), b"")
            worker.sendall(wire.encode("PING"))
            with worker.makefile("rb") as replies:
                wanted = b"$4000\r\n%s\r\n" % job * 8
                self.assertEqual(replies.read(len(wanted)), wanted)
            self.assertEqual(server.process.wait(harness.WAIT_S), 0)

    @harness.needs("node")
    def test_ioredis_loses_no_watched_update(self):
        nodes = self.enterContext(cluster.Cluster(3, is_sharded=False))
        program = self.enterContext(subprocess.Popen(
            ["node", os.path.join(harness.ROOT, "tests", "e2e", "clients", "node_watch.mjs"),
             os.path.join(harness.ROOT, "build", "node"),
             *[str(node.port) for node in nodes.nodes * 3]],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(program.kill)
        for node in nodes.nodes:
            print("go on", file=program.stdin, flush=True)
            self.assertTrue(select.select([program.stdout], [], [], harness.WAIT_S)[0])
            self.assertEqual(program.stdout.readline(), "go on\n")
            node.await_dispensable()
            self.assertEqual(node.stop(), 0)
            node.start()
        updates = program.communicate(timeout=harness.WAIT_S)[0].strip()
        self.assertEqual(nodes.nodes[0].command("GET", "counter"), updates)

    def test_shutdown_comes_after_the_replies_before_it(self):
        with harness.Server() as server, wire.Client(server.port) as client:
            client.send(b"RPUSH q job\r\nLPOP q\r\nSLOWLOG RESET\r\nSHUTDOWN\r\n")
            self.assertEqual(client.rest(), b":1\r\n$3\r\njob\r\n+OK\r\n")
            self.assertEqual(server.process.wait(harness.WAIT_S), 0)


class Close(harness.TestCase):
    def test_a_standstill_drops_an_abandoned_write_and_a_long_command_does_not(self):
        spin = ("redis.log(redis.LOG_WARNING, 'spinning') "
                "local began = os.clock() while os.clock() < began + 1.5 do end")
        with cluster.Cluster(3, is_sharded=False) as nodes:
            node = nodes.leader_of("n")
            with wire.Client(node.port) as admin, wire.Client(node.port) as client:
                self.assertEqual(client.call("INCR", "n"), 1)
                admin.send(wire.encode("EVAL", spin, 0))
                harness.await_true("it runs", lambda: "spinning" in node.log())
                client.send(wire.encode("INCR", "n"))
            harness.await_true("it is carried out", lambda: node.command("GET", "n") == "2")
            with wire.Client(node.port) as client:
                self.assertEqual(client.call("INCR", "n"), 3)
                node.signal(signal.SIGSTOP)
                time.sleep(1.5)     # the length of the standstill
                client.send(wire.encode("INCR", "n"))
            node.signal(signal.SIGCONT)
            harness.await_true("it is dropped", lambda: "event=input_dropped" in node.log())
            self.assertEqual(cluster.ask_until_node(node, "GET", "n"), "3")

    def test_a_write_without_a_reply_that_times_out_is_logged(self):
        with cluster.Cluster(3, is_steady=False) as nodes:
            node = nodes[0]
            self.assertEqual(node.command("CONFIG", "SET", "request-timeout", "500"), "OK")
            nodes[1].kill()
            nodes[2].kill()
            with wire.Client(node.port) as client:
                client.send(b"CLIENT REPLY OFF\r\nINCR n\r\n")
                harness.await_true("it fails", lambda: "event=silent_request_failed" in node.log())
                client.send(b"INCR n\r\n")
            harness.await_true("it is dropped", lambda: "event=input_dropped" in node.log())

    def test_a_pipeline_that_has_arrived_is_carried_out(self):
        pipeline = b"PING\r\nLRANGE long 0 -1\r\n" + b"MULTI\r\nINCR n\r\nEXEC\r\nROLE\r\n" * 100
        with harness.Server() as server, wire.Client(server.port) as admin:
            admin.call("RPUSH", "long", *JOBS * 5)
            for is_reset in (0, 1):
                with wire.Client(server.port) as client:
                    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                                             struct.pack("ii", is_reset, 0))
                    client.call("PING")
                    client.send(pipeline)
                harness.await_true("its connection ends",
                                   lambda: b"connected_clients:1\r" in admin.call("INFO"))
                self.assertEqual(admin.call("GETDEL", "n"), b"100")


if __name__ == "__main__":
    harness.main()
