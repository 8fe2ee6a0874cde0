#!/usr/bin/python3
"""Clients that wait: BLPOP, XREAD BLOCK and the like.

`Waiting` is what Redis does, too.  It runs on redis-server, which checks the tests, on a lone node,
and on three nodes, where each new client takes the next node.
"""

import concurrent.futures
import contextlib
import json
import select
import signal
import threading
import time

import e2e_path  # noqa: F401
import cluster
import harness
import wire

WRONGTYPE = wire.Error("-WRONGTYPE Operation against a key holding the wrong kind of value")


def info(port, name):
    with wire.Client(port) as client:
        lines = client.call("INFO").decode().splitlines()
    return int(dict(line.split(":", 1) for line in lines if ":" in line)[name])


def await_blocked(port, count):
    harness.await_true(f"{count} clients wait", lambda: info(port, "blocked_clients") == count,
                       pause_s=0.002)


class Clients:
    ports = []

    def setUp(self):
        self.turn = 0
        for port in self.ports:
            await_blocked(port, 0)
        self.other = self.connect()
        self.other.call("FLUSHALL")

    def connect(self, port=None):
        self.turn += 1
        port = port or self.ports[self.turn % len(self.ports)]
        client = wire.Client(port)
        client.port = port
        self.addCleanup(client.close)
        return client

    def leader_port(self, _key):
        return self.ports[0]

    def waiter(self, *words, port=None, then=b""):
        """A new client that waits in this command."""
        client = self.connect(port)
        before = info(client.port, "blocked_clients")
        client.send(wire.encode(*words) + then)
        await_blocked(client.port, before + 1)
        return client


class Waiting(Clients):
    def test_each_command_is_woken(self):
        push, add = ("RPUSH", "{k}b", "x", "y"), ("ZADD", "{k}b", 1, "x", 2, "y")
        for words, write, answer in [
                (("BLPOP", "a", "{k}b", 0), push, [b"{k}b", b"x"]),
                (("BRPOP", "a", "{k}b", "c", 0), push, [b"{k}b", b"y"]),
                (("BLMPOP", 0, 2, "a", "{k}b", "RIGHT", "COUNT", 5), push, [b"{k}b", [b"y", b"x"]]),
                (("BLMOVE", "{k}b", "{k}c", "LEFT", "LEFT", 0), push, b"x"),
                (("BRPOPLPUSH", "{k}b", "{k}c", 1000.5), push, b"y"),
                (("BZPOPMIN", "a", "{k}b", 0), add, [b"{k}b", b"x", b"1"]),
                (("BZPOPMAX", "{k}b", "a", 0), add, [b"{k}b", b"y", b"2"]),
                (("BZMPOP", 0, 2, "a", "{k}b", "MAX"), add, [b"{k}b", [[b"y", b"2"]]])]:
            with self.subTest(words[0]):
                self.other.call("DEL", "{k}b", "{k}c")
                waiter = self.waiter(*words)
                self.other.call(*write)
                self.assertEqual(waiter.reply(), answer)

    def test_clients_are_served_in_the_order_in_which_they_came(self):
        waiters = []
        for _ in range(9):
            waiters.append(self.waiter("BLPOP", "q", 0))
            # Its node counts it before the leader knows it.  A write follows it there.
            with wire.Client(waiters[-1].port) as client:
                client.call("INCR", "{q}came")
        sockets = [waiter.socket for waiter in waiters]
        for number in range(3):
            began = time.monotonic()
            self.other.call("RPUSH", "q", number)
            served = select.select(sockets, [], [], harness.WAIT_S)[0]
            self.assertEqual([sockets.index(one) for one in served], [number],
                             f"served after {time.monotonic() - began:.3f} s")
            self.assertEqual(waiters[number].reply(), [b"q", b"%d" % number])
        self.other.call("RPUSH", "q", *range(5))
        got = [(waiter.port, int(waiter.reply()[1])) for waiter in waiters[3:8]]
        self.assertEqual(sorted(number for _, number in got), list(range(5)))
        for port in self.ports:
            own = [number for at, number in got if at == port]
            self.assertEqual(own, sorted(own))
        self.assertEqual(info(waiters[8].port, "blocked_clients"), 1)

    def test_what_follows_on_the_connection_waits_and_what_went_before_is_seen(self):
        waiter = self.waiter("BLPOP", "q", 0,
                             then=wire.encode("SET", "k", 1) + wire.encode("RPUSH", "p", "own") +
                             wire.encode("BLPOP", "p", 0.001) + wire.encode("PING"))
        self.assertIsNone(self.other.call("GET", "k"))
        self.other.call("RPUSH", "q", "x")
        self.assertEqual([waiter.reply() for _ in range(5)],
                         [[b"q", b"x"], b"OK", 1, [b"p", b"own"], b"PONG"])

    def test_nothing_is_taken_for_a_client_that_has_gone(self):
        for then in (b"", wire.encode("PING"), wire.encode("ECHO", "x" * 300000)):
            gone = self.waiter("BLPOP", "q", 0, then=then)
            gone.close()
            await_blocked(gone.port, 0)
        killed = self.waiter("BLPOP", "q", 0)
        self.connect(killed.port).call("CLIENT", "KILL", "%s:%d" % killed.socket.getsockname())
        alive = self.waiter("BLPOP", "q", 0)
        self.other.call("RPUSH", "q", "x", "y")
        self.assertEqual(alive.reply(), [b"q", b"x"])
        self.assertEqual(self.other.call("LRANGE", "q", 0, -1), [b"y"])

    def test_nothing_is_taken_for_a_user_that_has_been_deleted(self):
        self.other.call("ACL", "SETUSER", "gone", "on", "nopass", "+@all", "~*")
        waiter = self.connect()
        waiter.call("AUTH", "gone", "any")
        waiter.send(wire.encode("BLPOP", "q", 0))
        await_blocked(waiter.port, 1)
        self.other.call("ACL", "DELUSER", "gone")
        await_blocked(waiter.port, 0)
        self.other.call("RPUSH", "q", "x")
        self.assertEqual(self.other.call("LLEN", "q"), 1)

    def test_what_is_gone_at_once_or_of_another_type_wakes_nobody(self):
        waiter = self.waiter("BLPOP", "q", 0)
        self.other.pipeline([("MULTI",), ("RPUSH", "q", "x"), ("DEL", "q"), ("EXEC",),
                             ("SET", "q", "text"), ("DEL", "q"), ("ZADD", "q", 1, "x"),
                             ("FLUSHALL",), ("SELECT", 1), ("RPUSH", "q", "elsewhere"),
                             ("SELECT", 0)])
        self.other.call("RPUSH", "q", "y")
        self.assertEqual(waiter.reply(), [b"q", b"y"])

    def test_a_push_and_the_pop_that_it_wakes_are_one_step(self):
        script = "return redis.call('RPUSH', KEYS[1], 'x')"
        pushes = ([("RPUSH", "q", "x")], [("MULTI",), ("RPUSH", "q", "x"), ("EXEC",)],
                  [("EVAL", script, 1, "q")])
        for push in pushes:
            waiter = self.waiter("BLMOVE", "q", "{q}done", "LEFT", "LEFT", 0,
                                 port=self.leader_port("q"))
            answers = self.other.pipeline([*push, ("DEL", "q")])
            self.assertEqual((answers[-1], waiter.reply()), (0, b"x"))

    def test_nothing_waits_in_a_transaction(self):
        answers = self.other.pipeline([("MULTI",), ("BLPOP", "q", 0),
                                       ("XREAD", "BLOCK", 0, "STREAMS", "q", "$"), ("EXEC",)])
        self.assertEqual(answers[-1], [None, None])

    def test_any_write_wakes(self):
        self.other.call("RPUSH", "{k}a", "x")
        first = self.waiter("BRPOPLPUSH", "{k}b", "{k}c", 0)
        second = self.waiter("BLMOVE", "{k}c", "{k}d", "LEFT", "LEFT", 0)
        third = self.waiter("BLPOP", "{k}d", 0)
        self.other.call("RENAME", "{k}a", "{k}b")
        self.assertEqual([first.reply(), second.reply(), third.reply()],
                         [b"x", b"x", [b"{k}d", b"x"]])

    def test_a_wrong_destination_leaves_the_element_to_the_next(self):
        self.other.call("SET", "{k}text", "v")
        wrong = self.waiter("BRPOPLPUSH", "{k}q", "{k}text", 0)
        right = self.waiter("BLPOP", "{k}q", 0)
        self.other.call("RPUSH", "{k}q", "x")
        self.assertEqual([wrong.reply(), right.reply()], [WRONGTYPE, [b"{k}q", b"x"]])

    def test_client_unblock_and_what_is_shown(self):
        waiter = self.connect()
        number = waiter.call("CLIENT", "ID")
        admin = self.connect(waiter.port)
        for how, answer in [((), None), (("TIMEOUT",), None), (("ERROR",), wire.Error(
                "-UNBLOCKED client unblocked via CLIENT UNBLOCK"))]:
            waiter.send(wire.encode("BLPOP", "a", "b", "a", 1000))
            await_blocked(waiter.port, 1)
            self.assertRegex(admin.call("CLIENT", "LIST", "ID", number), rb" flags=b .* cmd=blpop ")
            self.assertEqual(info(waiter.port, "clients_in_timeout_table"), 1)
            self.assertEqual(admin.call("CLIENT", "UNBLOCK", number, *how), 1)
            self.assertEqual(waiter.reply(), answer)
            self.assertEqual(admin.call("CLIENT", "UNBLOCK", number), 0)

    def test_xread_sees_every_entry_behind_the_last(self):
        self.other.call("XADD", "{k}s", "1-0", "old", 1)
        readers = [self.waiter("XREAD", "BLOCK", 0, "STREAMS", "{k}t", "{k}s", "$", "$")
                   for _ in range(3)]
        later = self.waiter("XREAD", "BLOCK", 0, "STREAMS", "{k}s", "5-0")
        self.other.call("XADD", "{k}s", "2-0", "new", 1)
        for reader in readers:
            self.assertEqual(reader.reply(), [[b"{k}s", [[b"2-0", [b"new", b"1"]]]]])
        self.other.call("XADD", "{k}s", "6-0", "last", 1)
        self.assertEqual(later.reply(), [[b"{k}s", [[b"6-0", [b"last", b"1"]]]]])

    def test_each_group_gives_an_entry_to_one_consumer(self):
        for group in "gh":
            self.other.call("XGROUP", "CREATE", "s", group, "$", "MKSTREAM")
        first, second, other = [
            self.waiter("XREADGROUP", "GROUP", *names, "BLOCK", 0, "STREAMS", "s", ">")
            for names in ("ga", "gb", "ha")]
        self.other.call("XADD", "s", "1-0", "n", 1)
        for reader in (first, other):
            self.assertEqual(reader.reply(), [[b"s", [[b"1-0", [b"n", b"1"]]]]])
        self.other.call("XADD", "s", "2-0", "n", 2)
        self.assertEqual(second.reply(), [[b"s", [[b"2-0", [b"n", b"2"]]]]])

    def test_a_consumer_is_told_when_its_group_goes(self):
        for end in (("XGROUP", "DESTROY", "s", "g"), ("DEL", "s"), ("FLUSHALL",),
                    ("PEXPIRE", "s", 1)):
            self.other.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
            reader = self.waiter("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">")
            self.other.call(*end)
            self.assertRegex(reader.reply().args[0], "^-(NOGROUP|UNBLOCKED) ")  # 7.2; before


class Ours(Waiting):
    def test_a_wait_that_finds_nothing_runs_no_write(self):
        self.other.call("XGROUP", "CREATE", "{k}s", "g", "$", "MKSTREAM")
        self.other.call("XGROUP", "CREATECONSUMER", "{k}s", "g", "c")
        before = int(self.other.call("SETV", "{k}mark", 1))
        for port in self.ports:
            answers = self.connect(port).pipeline(5 * [
                ("BLPOP", "{k}a", "{k}b", 0.001), ("BZPOPMIN", "{k}z", 0.001),
                ("XREADGROUP", "GROUP", "g", "c", "BLOCK", 1, "STREAMS", "{k}s", ">")])
            self.assertEqual(answers, [None] * 15)
        waiters = [self.waiter("BLPOP", "{k}a", 0) for _ in range(6)]
        self.other.call("RPUSH", "{k}a", "x")
        waiters[0].reply()
        # A version counts the writes of its partition: the push, one pop, and this one.
        self.assertEqual(self.other.call("SETV", "{k}mark", 2), before + 3)

    def test_a_new_consumer_is_made_and_idle_entries_are_claimed(self):
        self.other.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        self.other.call("XADD", "s", "1-0", "n", 1)
        self.other.call("XREADGROUP", "GROUP", "g", "dead", "STREAMS", "s", ">")
        self.waiter("XREADGROUP", "GROUP", "g", "new", "BLOCK", 0, "STREAMS", "s", ">")
        self.assertEqual(len(self.other.call("XINFO", "CONSUMERS", "s", "g")), 2)
        self.assertEqual(info(self.ports[self.turn % len(self.ports)],
                              "total_blocking_keys_on_nokey"), 1)
        [[_, [entry]]] = self.other.call("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "CLAIM", 150,
                                         "STREAMS", "s", ">")
        self.assertEqual((entry[0], entry[3]), (b"1-0", 1))
        self.assertGreaterEqual(entry[2], 150)

    def test_info_counts_those_who_wait_and_their_keys(self):
        port = self.ports[0]

        def counts():
            return [info(port, name) for name in (
                "blocked_clients", "clients_in_timeout_table", "total_blocking_keys",
                "total_blocking_keys_on_nokey")]
        self.other.call("XGROUP", "CREATE", "{k}s", "g", "$", "MKSTREAM")
        first = self.waiter("BLPOP", "{k}a", "{k}b", "{k}a", 0, port=port)
        second = self.waiter("BLPOP", "{k}b", "{k}c", 100, port=port)
        reader = self.waiter("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "{k}s", ">",
                             port=port)
        self.assertEqual(counts(), [3, 1, 4, 1])
        self.other.call("RPUSH", "{k}a", "x")
        self.assertEqual(first.reply(), [b"{k}a", b"x"])
        self.assertEqual(counts(), [2, 1, 3, 1])
        second.close()
        reader.close()
        await_blocked(port, 0)
        self.assertEqual(counts(), [0, 0, 0, 0])

    def test_info_counts_subscribers_and_watchers_until_they_leave(self):
        port = self.ports[0]

        def counts():
            return info(port, "pubsub_clients"), info(port, "watching_clients")
        subscriber, watcher = self.connect(port), self.connect(port)
        for words in ("SUBSCRIBE", "a"), ("PSUBSCRIBE", "b*"), ("UNSUBSCRIBE", "a"):
            subscriber.call(*words)
        for ending in ["UNWATCH"], ["MULTI", "EXEC"], ["MULTI", "DISCARD"], ["RESET"]:
            watcher.call("WATCH", "a", "b")
            for name in ending:
                watcher.call(name)
            self.assertEqual(counts(), (1, 0))
        for key in "ab":
            watcher.call("WATCH", key)
        self.assertEqual(counts(), (1, 1))
        subscriber.close()
        watcher.close()
        harness.await_true("both have left", lambda: counts() == (0, 0))

    def test_a_numbered_wait_that_is_sent_again_gets_its_first_answer(self):
        words = ("ONCE", "worker", 1, "BLPOP", "{k}a", "{k}b", 0)
        waiter = self.waiter(*words)
        self.other.call("RPUSH", "{k}b", "x")
        self.assertEqual(waiter.reply(), [b"{k}b", b"x"])
        self.assertEqual(self.connect().call(*words), [b"{k}b", b"x"])
        self.other.call("RPUSH", "{k}a", "y")
        self.assertEqual(self.connect().call(*words), [b"{k}b", b"x"])
        self.assertEqual(self.other.call("LLEN", "{k}a"), 1)

    def test_a_numbered_wait_that_has_timed_out_pops_nothing_later(self):
        words = ("ONCE", "late", 1, "BLPOP", "q", 0.001)
        self.assertIsNone(self.other.call(*words))
        self.other.call("RPUSH", "q", "x")
        self.assertIsNone(self.connect().call(*words))
        self.assertEqual(self.other.call("LLEN", "q"), 1)

    def test_messages_reach_a_client_that_waits(self):
        client = self.connect()
        client.send(wire.encode("HELLO", 3) + wire.encode("SUBSCRIBE", "news") +
                    wire.encode("BLPOP", "q", 0))
        await_blocked(client.port, 1)
        for words, last in ((("PUBLISH", "news", "first"), b"first\r\n"),
                            (("RPUSH", "q", "second"), b"second\r\n")):
            self.other.call(*words)
            self.assertIn(last, client.file)

    def test_json_lines(self):
        client = self.connect()
        client.send(b'{"id": 7, "type": "CLIENT", "command": "BZPOPMIN z 0"}\n')
        await_blocked(client.port, 1)
        self.other.call("ZADD", "z", 1.5, "x")
        answer = json.loads(client.file.readline())
        self.assertEqual((answer["id"], answer["data"]), (7, ["z", "x", 1.5]))

    def test_a_pause_and_a_changed_rule_hold_for_who_waits(self):
        self.other.call("ACL", "SETUSER", "worker", "on", "nopass", "+@all", "~q")
        self.addCleanup(self.other.call, "ACL", "DELUSER", "worker")
        waiter = self.connect()
        waiter.call("AUTH", "worker", "any")
        waiter.send(wire.encode("BLPOP", "q", 0))
        await_blocked(waiter.port, 1)
        self.other.call("ACL", "SETUSER", "worker", "resetkeys")
        self.other.call("RPUSH", "q", "x")
        self.assertRegex(waiter.reply().args[0], "^-NOPERM ")
        paused = self.connect()
        admin = self.connect(paused.port)
        admin.call("CLIENT", "PAUSE", 100000, "WRITE")
        paused.send(wire.encode("BLPOP", "none", 0.01) + wire.encode("BLPOP", "q", 0))
        self.assertEqual(admin.call("LLEN", "q"), 1)
        admin.call("CLIENT", "UNPAUSE")
        self.assertEqual([paused.reply(), paused.reply()], [None, [b"q", b"x"]])

    def test_a_changed_rule_holds_for_a_move_at_any_node(self):
        self.addCleanup(self.other.call, "ACL", "DELUSER", "mover")
        for port in self.ports:
            admin, waiter = self.connect(port), self.connect(port)
            admin.call("ACL", "SETUSER", "mover", "on", "nopass", "+@all", "~*")
            waiter.call("AUTH", "mover", "any")
            waiter.send(wire.encode("BRPOPLPUSH", "q", "done", 0))
            await_blocked(port, 1)
            admin.call("ACL", "SETUSER", "mover", "resetkeys")
            admin.call("ACL", "LOG", "RESET")
            admin.call("RPUSH", "q", "x")
            self.assertRegex(waiter.reply().args[0], "^-NOPERM ")
            self.assertEqual([entry[:2] for entry in admin.call("ACL", "LOG")], [[b"count", 1]])
            self.assertEqual(admin.call("DEL", "q", "done"), 1)

    def test_too_many_keys_are_refused(self):
        answer = self.other.call("XREADGROUP", "GROUP", "g", "c" * 60000, "BLOCK", 0, "STREAMS",
                                 *["s"] * 5000, *[">"] * 5000)
        self.assertRegex(answer.args[0], "^-ERR .* too many keys")


class OnOne:
    kind = "minidb"

    @classmethod
    def setUpClass(cls):
        cls.ports = [cls.enterClassContext(harness.Server(kind=cls.kind)).port]


@harness.needs("redis-server")
class OnRedis(OnOne, Waiting, harness.TestCase):
    kind = "redis"


class OnALoneNode(OnOne, Ours, harness.TestCase):
    def test_a_node_that_stops_closes_the_connection(self):
        with harness.Server() as server:
            waiter = self.waiter("BLPOP", "q", 0, port=server.port)
            self.assertEqual(server.stop(), 0)
            self.assertEqual(waiter.rest(), b"")


class OnThreeNodes(Ours, harness.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = cls.enterClassContext(
            cluster.Cluster(3, "--partitions", "16", "--strong-reads", "readindex",
                            is_sharded=False))
        cls.ports = [node.port for node in cls.nodes.nodes]

    def leader_port(self, key):
        return self.nodes.leader_of(key).port

    def regroup(self, setting, count):
        self.assertEqual(self.other.call("CONFIG", "SET", "CLUSTER", "groups", setting), b"OK")
        for port in self.ports:
            harness.await_true(f"{count} groups", lambda: info(port, "raft_groups") == count)

    def test_waits_go_on_while_the_group_is_split_and_merged(self):
        keys = [f"key{number}" for number in range(12)]
        early = [self.waiter("BLPOP", *keys, 0) for _ in range(6)]
        mover = self.waiter("BRPOPLPUSH", "a", "b", 0)
        one = info(self.ports[0], "raft_groups")
        self.regroup(4, one + 3)
        for key in keys[:3]:
            self.other.call("RPUSH", key, key)
        across = self.waiter("BRPOPLPUSH", "b", "c", 0)
        self.other.call("RPUSH", "b", "y")
        self.assertEqual((across.reply(), self.other.call("LPOP", "c")), (b"y", b"y"))
        self.regroup("auto", one)
        self.nodes.wait_steady()
        for key in keys[3:6]:
            self.other.call("RPUSH", key, key)
        self.assertCountEqual([waiter.reply()[1].decode() for waiter in early], keys[:6])
        self.other.call("RPUSH", "a", "x")
        self.assertEqual(mover.reply(), b"x")

    def test_a_node_that_stands_still_holds_nothing_up(self):
        leader = self.nodes.leader_of("q")
        slow = next(node for node in self.nodes.nodes if node is not leader)
        first = self.waiter("BLPOP", "q", 0, port=slow.port)
        second, third = [self.waiter("BLPOP", "q", 0, port=leader.port) for _ in range(2)]
        producer = self.connect(leader.port)
        slow.signal(signal.SIGSTOP)
        try:
            producer.call("RPUSH", "q", "x")
            self.assertEqual(second.reply(), [b"q", b"x"])
        finally:
            slow.signal(signal.SIGCONT)
        producer.call("RPUSH", "q", "y", "z")
        self.assertEqual(sorted([first.reply()[1], third.reply()[1]]), [b"y", b"z"])


class Failures(Clients, harness.TestCase):
    """Four nodes, so that one holds no replica of the queue."""

    def consume(self, node, got):
        try:
            with wire.Client(node.port) as client:
                while (answer := client.call("BLPOP", "other", "q", 0)) != [b"q", b"end"]:
                    got.append(answer)
        except OSError as failure:
            got.append(failure)

    def setUp(self):
        self.turn = 0
        self.nodes = self.enterContext(
            cluster.Quick(4, "--partitions", "16", is_steady=True, is_sharded=True))

    def test_a_leader_that_is_stopped_hands_out_what_it_has_popped(self):
        self.stop_beside_workers(stops_leader=True)

    def test_so_does_a_follower(self):
        self.stop_beside_workers(stops_leader=False)

    def stop_beside_workers(self, stops_leader):
        def work(port):
            jobs = []
            with wire.Client(port) as worker, contextlib.suppress(OSError, EOFError):
                while True:
                    answer = worker.call("BRPOP", "jobs", 0)
                    jobs += answer[1:] if isinstance(answer, list) else []
            return jobs

        with cluster.Quick(3, "--chaos", "yes", is_steady=True) as nodes:
            leader = nodes.leader_of("jobs")
            other = next(node for node in nodes.nodes if node is not leader)
            stopped, other = (leader, other) if stops_leader else (other, leader)
            other.command("RPUSH", "jobs", *range(20000))
            for node in nodes.nodes:
                node.command("FAULT", "DISK", "DELAY", 20)
            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                workers = [pool.submit(work, stopped.port) for _ in range(8)]
                cluster.await_true("they work", lambda: other.command("LLEN", "jobs") < 19950)
                self.assertEqual(stopped.stop(), 0)
            done = [int(job) for worker in workers for job in worker.result()]
            left = cluster.ask_until_node(other, "LRANGE", "jobs", 0, -1)
            self.assertEqual(sorted(done + [int(job) for job in left]), list(range(20000)))

    def test_waits_go_on_when_the_leader_dies_and_end_without_a_majority(self):
        leader = self.nodes.leader_of("q")
        others = [node for node in self.nodes.nodes if node is not leader]
        reader = self.waiter("XREAD", "BLOCK", 0, "STREAMS", "{q}s", "$", port=others[0].port)
        got = {node: [] for node in others}
        threads = [threading.Thread(target=self.consume, args=item, daemon=True)
                   for item in got.items()]
        for thread in threads:
            thread.start()
        for node in others:
            await_blocked(node.port, 1 + (node is others[0]))
        producer = self.connect(others[1].port)
        jobs = [b"%d:" % number + b"x" * 2000 for number in range(300)]
        for number, job in enumerate(jobs):
            producer.send(wire.encode("RPUSH", "q", job))
            if number == 150:
                leader.kill()
            self.assertIsInstance(producer.reply(), int)
        producer.call("RPUSH", "q", *["end"] * len(threads))
        for thread in threads:
            thread.join(harness.WAIT_S)
        self.assertCountEqual([repr(one) for own in got.values() for one in own],
                              [repr([b"q", job]) for job in jobs])
        self.assertTrue(all(got.values()))
        producer.call("XADD", "{q}s", "1-0", "n", 1)
        self.assertEqual(reader.reply(), [[b"{q}s", [[b"1-0", [b"n", b"1"]]]]])

        producer.call("CONFIG", "SET", "request-timeout", 200)
        others[0].kill()
        others[2].kill()
        harness.await_true("nobody says that the list is empty", lambda: str(
            producer.call("BLPOP", "q", 0.001)).startswith("-NOQUORUM "))


if __name__ == "__main__":
    harness.main()
