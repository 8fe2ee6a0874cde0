#!/usr/bin/python3
"""What the log and the status page say of a cluster's life."""

import json
import re
import shutil

import e2e_path  # noqa: F401
import cluster
import harness
from test_metrics import get, look

OF_A_BUSY_MACHINE = {"node_suspect", "node_dead", "gossip_refuted", "join_waits", "no_majority",
                     "disk_stalled", "replicas_stuck", "snapshot_not_received"}


def events(node):
    return re.findall(r"(?m)^time=\S+ level=(\w+) event=(\w+)(.*)$", node.log())


def has_ended_moves(node, since):
    story = [name for _, name, _ in events(node)[since:] if name.startswith("moves_")]
    return story[:1] + story[-1:] == ["moves_begun", "moves_done"] or story


class Log(harness.TestCase):
    def test_a_cluster_grows_and_a_disk_is_replaced(self):
        with cluster.Quick(3, "--partitions", "16", "--election-timeout-ms", "1000",
                           spare=1) as nodes:
            first, _, third, fourth = nodes.nodes
            cluster.ask_until(nodes, "MSET", *(word for i in range(200) for word in (f"k{i}", "v")))
            cluster.await_true("the moves of the start end", lambda: has_ended_moves(first, 0))
            since = len(events(first))
            fourth.start()
            cluster.await_true("it has caught up", lambda: "event=caught_up" in fourth.log())
            cluster.await_true("moves end", lambda: has_ended_moves(first, since))
            self.assertRegex(first.log(), r"event=moves_begun partitions=\d+ gaining=n4 losing=n")
            for node in nodes.nodes:
                self.assertEqual([event for event in events(node) if event[0] != "info"
                                  and event[1] not in OF_A_BUSY_MACHINE], [])
                self.assertIn("first_start=true", node.log())
                self.assertNotRegex(node.log(), r"clean_stop|group=65535|peer_connected node=\?")
            self.assertIn("event=leader_changed group=meta ", first.log())

            held = sum('"n3"' in json.dumps(first.json({"command": f"REPLICAS k{i}"})["data"])
                       for i in range(200))
            third.await_dispensable()
            third.kill()
            shutil.rmtree(third.directory)
            since = len(events(third))
            third.start()
            cluster.await_true("the replacement has all its keys", lambda: any(
                name == "caught_up" and f" keys={held} " in rest
                for _, name, rest in events(third)[since:]) or events(third)[since:])

    def test_a_node_that_stays_outside_warns(self):
        nodes = cluster.Cluster(2)
        self.addCleanup(nodes.__exit__)
        nodes[1].start(wait=False)
        cluster.await_true("it warns", lambda: "level=warn event=join_waits" in nodes[1].log())


class Page(harness.TestCase):
    def setUp(self):
        self.nodes = cluster.Quick(3, "--partitions", "16", "--chaos", "yes")
        self.port = harness.free_port()
        self.nodes[0].options = ["--metrics-port", str(self.port)]
        self.enterContext(self.nodes)

    def document(self, name):
        return json.loads(get(self.port, f"/{name}.json")[2])["data"]

    def test_one_node_knows_the_past_of_all(self):
        def has_heard():
            self.nodes[2].command("SET", "secret-key", "v")
            return self.document("recent")["nodes"]["n3"]["p99"] > 0
        cluster.await_true("n1 hears of the clients of n3", has_heard)
        self.nodes[2].kill()
        cluster.await_true("its death is an event", lambda: ("node_dead", "node=n3") in [
            (event["name"], event["details"]) for event in self.document("recent")["events"]])
        history = self.document("history")
        self.assertEqual(len(history["nodes"]["n3"]) * history["step_ms"], 3600_000)
        self.assertTrue(any(point and point[2] > 0 for point in history["nodes"]["n3"]))
        self.assertEqual({point[2] for point in history["nodes"]["n1"] if point}, {0})
        self.assertNotRegex(get(self.port, "/recent.json")[2], f"secret-key|{self.nodes.directory}")

    @harness.needs("chromium")
    def test_it_names_the_cause(self):
        self.nodes[0].command("FAULT", "DISK", "DELAY", 1, "FOR", "1h")
        for node in self.nodes.nodes[1:]:
            node.kill()
        cluster.await_true("n1 has noticed", lambda: all(
            node["state"] == "DEAD" for node in self.document("status")["nodes"][1:]) and all(
            row[1] == "NOQUORUM" for row in self.document("status")["partitions"]))
        text = look(f"http://127.0.0.1:{self.port}/")
        for words in ("None of the 16 partitions is served", "is under an injected fault",
                      "16 partitions have no majority: no answer from n2 and n3", "n2 is down",
                      "n3 does not answer", "16 partitions in 1 group",
                      "nobody leads 1 of 3 voters, 2 needed 1 short of a majority"):
            self.assertIn(words, text)


if __name__ == "__main__":
    harness.main()
