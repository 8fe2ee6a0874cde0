#!/usr/bin/python3
"""The short form of the drill (tests/drill), and its judge on journals that are made up."""
import os
import subprocess
import sys
import types

import e2e_path  # noqa: F401
import cluster
import harness

DRILL = os.path.join(harness.ROOT, "tests", "drill")
sys.path[:0] = DRILL, os.path.join(DRILL, "large")
import rules  # noqa: E402
from clients import LIBRARIES, Line  # noqa: E402
from datasets import DATASETS  # noqa: E402
from notices import Reading  # noqa: E402
from steps import Step  # noqa: E402
from writers import Writers  # noqa: E402


class ShortForm(harness.TestCase):
    libraries = ("ioredis", "redis-py", "sidekiq")
    events = ("leader-crash", "leader-stop", "follower-cut", "leader-short-cut", "failover")

    def test_a_failure_is_only_a_pause(self):
        if missing := [name for name in self.libraries if not LIBRARIES[name].is_installed]:
            self.skipTest(f"not installed: {', '.join(missing)}")
        done = subprocess.run(
            [sys.executable, os.path.join(DRILL, "drill.py"), "--valkey", "0", "--patience",
             str(harness.WAIT_S), "--only", *self.events, "--libraries", *self.libraries,
             "imitated"], stdout=subprocess.PIPE, text=True, check=False)
        print(done.stdout)
        failures = [line for line in done.stdout.splitlines() if line.startswith("FAILED")]
        self.assertEqual(done.returncode, 0, failures)


class LargeModel(harness.TestCase):
    """The model of the large drill, with a thousandth of its data."""

    def test_it_finds_a_lost_write_and_a_doubled_one(self):
        with cluster.Cluster(1) as nodes, cluster.Connection(nodes[0]) as connection:
            ask = connection.command

            def newest():
                return ask("XREVRANGE", "events", "+", "-", "COUNT", 1)[0]
            for name, spoil, finding in (
                    ("small-keys", lambda: ask("DEL", ask("KEYS", "key:*")[7]), "is lost"),
                    ("stream", lambda: ask("XDEL", "events", newest()[0]), "are lost"),
                    ("stream", lambda: ask("XADD", "events", "*", *newest()[1]), "twice")):
                dataset = DATASETS[name](10 ** 6)
                writers = Writers([], dataset)
                ask("FLUSHALL")
                while min(writers.counts) < 2 * dataset.share:
                    writers.write_batch(writers.counts.index(min(writers.counts)), connection)
                self.assertEqual(dataset.counts_in(connection), writers.counts)
                self.assertEqual([*dataset.faults(connection, writers.counts)], [])
                spoil()
                self.assertIn(finding, str([*dataset.faults(connection, writers.counts)]))


class Judge(harness.TestCase):
    """The client is at n1.  From time 100 n2 crashes, from 200 n1 does, from 300 n1 stops, and from
    400 the leader changes."""

    def reading(self, lines):
        steps = [Step("leader-crash", 1, 100, "n2", exited=106, struck=105),
                 Step("leader-crash", 2, 200, "n1", exited=206, struck=205, own={"me"}),
                 Step("leader-stop", 1, 300, "n1", exited=320, struck=305, own={"me"}),
                 Step("failover", 1, 400, struck=405)]
        client = types.SimpleNamespace(name="me", library="", lines=[Line(*one) for one in lines])
        return Reading(steps, 500, [client], "n{}".format)

    def failures(self, *lines):
        return [one.kind for one in self.reading(lines).notices if not rules.rule_for(one)]

    def test_only_the_failing_node_may_answer_errors(self):
        self.assertEqual(self.failures((110, "error", "cache", 101, "UNKNOWN")), ["error"])
        self.assertEqual(self.failures((210, "error", "cache", 201, "UNKNOWN")), [])
        self.assertEqual(self.failures((410, "error", "cache", 401, "UNKNOWN")), ["error"])

    def test_a_node_that_stops_leaves_nothing_in_doubt(self):
        self.assertEqual(self.failures((310, "error", "cache", 301, "UNKNOWN")), ["error"])

    def test_a_message_is_excused_only_while_its_subscriber_moves(self):
        moved, back = (410, "moved", "subscriber", 410, None), (431, "got", "subscriber", 430, "me")
        during, after = ((at + 1, "ok", "publisher", at, None) for at in (420, 440))
        self.assertEqual(self.failures(moved, during, back), [])
        self.assertEqual(self.failures(moved, back, after), ["lost"])
        self.assertEqual(self.failures(during, back), ["lost"])

    def test_a_second_arrival_is_told_from_a_second_subscription(self):
        got, leak = (112, "got", "subscriber", 110, "me"), (112, "leaked", "subscriber", 110, None)
        self.assertEqual([one.text for one in self.reading([got, leak, got]).notices],
                         ["the library has subscribed twice"])

    def test_a_close_is_excused_only_if_its_node_has_failed(self):
        self.assertEqual(self.failures((110, "closed", "connection", 1, 1)), ["closed"])
        self.assertEqual(self.failures((210, "closed", "connection", 1, 3)), ["closed"])
        self.assertEqual(self.failures((410, "closed", "connection", 250, 1)), [])
        self.assertEqual(self.failures((410, "closed", "connection", 310, 1)), [])
        self.assertEqual(self.failures((410, "closed", "connection", 350, 1)), ["closed"])

    def test_counters(self):
        first, doubt = (1, "ok", "limiter", 0, 7), (306, "error", "limiter", 305, "closed")
        self.assertEqual(self.failures(first, (110, "ok", "limiter", 109, 8)), [])
        self.assertEqual(self.failures(first, (210, "ok", "limiter", 209, 7)), ["lost"])
        self.assertEqual(self.failures(first, (210, "ok", "limiter", 209, 9)), [])
        self.assertEqual(self.failures(first, (310, "ok", "limiter", 309, 9)), ["doubled"])
        self.assertEqual(self.failures(first, doubt, (310, "ok", "limiter", 309, 9)), [])

    def test_jobs_and_messages(self):
        for sender, receiver in ("producer", "worker"), ("publisher", "subscriber"):
            sent, got = (111, "ok", sender, 110, None), (112, "got", receiver, 110, "me")
            self.assertEqual(self.failures(sent, got), [])
            self.assertEqual(self.failures(sent), ["lost"])
            self.assertEqual(self.failures(sent, got, (210, *got[1:])), ["doubled"])
        self.assertEqual(self.failures((211, "ok", "producer", 210, None)), ["lost"])

    def failures_in_a_stop(self, name, *lines):
        """The client's node stops, and the lines have their times in seconds."""
        step = Step("leader-stop", 1, 0, "n1", own={name})
        lines = [Line(int(at * 1e6), kind, load, int(began * 1e6), value)
                 for at, kind, load, began, value in lines]
        client = types.SimpleNamespace(name=name, library=name.split("@")[0], lines=lines)
        return [one.kind for one in Reading([step], 60e6, [client], str).notices
                if not rules.rule_for(one)]

    def test_a_job_from_before_a_failure_is_the_nodes_if_its_worker_was_there(self):
        for served, at, is_own in ({"me"}, 104, True), ({"me"}, 106, False), (set(), 104, False):
            step = Step("follower-crash", 1, 100, "n2", exited=106, struck=105, served=served)
            lines = [Line(when, "got", "worker", 1, "me") for when in (at, 150)]
            client = types.SimpleNamespace(name="me", library="", lines=lines)
            notices = Reading([step], 200, [client], "n{}".format).notices
            self.assertEqual([one.is_own for one in notices], [is_own])

    def test_a_job_may_go_back_only_if_its_node_doubts_it_and_a_process_has_exited(self):
        exits, doubt = [Line(140, "stuck", "process", 140, "")], (120, "n1")
        for event, others, doubts, is_allowed in (
                ("leader-crash", exits, [doubt], True), ("leader-crash", [], [doubt], False),
                ("leader-crash", exits, [(120, "n3")], False),
                ("leader-stop", exits, [doubt], False),
                ("leader-crash", exits, [(103, "n1"), (3_000_000, "n1")], False)):
            lines = [Line(at, "got", "worker", 1, "me@n1") for at in (104, 150)]
            clients = [types.SimpleNamespace(name="me@n1", library="", lines=lines),
                       types.SimpleNamespace(name="rq@n2", library="rq", lines=others)]
            notice, *_ = Reading([Step(event, 1, 100, "n2", struck=105)], 200, clients,
                                 "n{}".format, doubts=doubts).notices
            self.assertEqual((notice.kind, bool(rules.rule_for(notice))), ("doubled", is_allowed))

    def test_bullmq_may_repeat_a_job_only_if_its_node_was_away_for_the_whole_lock(self):
        first, again = ((at, "got", "worker", 1, "bullmq@n1") for at in (2, 16))
        stalled, served = (16, "stalled", "worker", 1, None), (8, "got", "worker", 7, "bullmq@n1")
        for lines, failures in (([first, stalled, again], []), ([first, again], ["doubled"]),
                                ([first, served, stalled, again], ["doubled"]),
                                ([first, stalled, first], ["doubled"])):
            self.assertEqual(self.failures_in_a_stop("bullmq@n1", *lines), failures)

    def test_a_handover_may_break_only_a_long_transaction(self):
        moved = (5, "moved", "subscriber", 5, None)
        for began, lines, failures in (3, [moved], []), (4.5, [moved], ["lost"]), (3, [], ["lost"]):
            self.assertEqual(self.failures_in_a_stop("node-redis@sentinel", *lines,
                                                     (6, "ok", "watch", began, False)), failures)

    def test_the_failing_nodes_clients_have_to_recover_and_read_right(self):
        self.assertEqual(self.failures((210, "stuck", "subscriber", 210, "")), ["stuck"])
        self.assertEqual(self.failures((210, "ok", "cache", 209, False)), ["wrong"])

    def test_go_redis_may_close_its_connections_only_if_the_master_moves(self):
        error = Line(110, "error", "cache", 101, "use of closed network connection")
        client = types.SimpleNamespace(name="go-redis@sentinel", library="", lines=[error])
        for has_moved in False, True:
            step = Step("follower-cut", 1, 100, "n2", moves_master=has_moved)
            [notice] = Reading([step], 200, [client], str).notices
            self.assertEqual(bool(rules.rule_for(notice)), has_moved)

    def test_a_pause_includes_failed_attempts(self):
        reading = self.reading([(1, "ok", "cache", 0, True), (220, "error", "cache", 210, ""),
                                (260, "ok", "cache", 250, True)])
        self.assertEqual(reading.pauses[reading.steps[1], True], (50e-6, "me cache"))


if __name__ == "__main__":
    harness.main()
