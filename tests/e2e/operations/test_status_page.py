#!/usr/bin/python3
"""The status page in a browser: its links, its events, and what it shows of one group."""

import json
import re

import e2e_path
import cluster
import fake_cluster
import harness
from test_metrics import get, look

ROOT = e2e_path.E2E.parents[1]
MANUAL = "https://git.example/minidb"


def source(path):
    return (ROOT / path).read_text("utf-8")


def logged_events():
    """(name, rank, page, meaning) of each event that the page may show."""
    return re.findall(r'(?m)^EVENT\((\w+), (ALERT|STORY), "(.*?)",\s+"(.*?)"',
                      source("src/io/log_events.def"))


def look_at_fake(*arguments, edit):
    with fake_cluster.Server(*arguments, edit=edit) as server:
        text = look(f"http://127.0.0.1:{server.server_port}/")
        server.shutdown()
    return text


@harness.needs("chromium")
class RealNodes(harness.TestCase):
    def start(self, nodes):
        self.ports = {f"n{node.number}": harness.free_port() for node in nodes.nodes}
        for node in nodes.nodes:
            node.options = ["--metrics-port", str(self.ports[f"n{node.number}"])]
        return self.enterContext(nodes)

    def url(self, name):
        return f"http://127.0.0.1:{self.ports[name]}/"

    def shows(self, name, *phrases):
        """Returns the text of that node's page, once it has all the phrases."""
        def has_them():
            get(self.ports[name], "/survey.json")       # It begins to ask the other nodes.
            texts.append(look(self.url(name)))
            return all(phrase in texts[-1] for phrase in phrases) or (phrases, texts[-1])
        texts = []
        cluster.await_true(f"the page of {name} has the phrases", has_them)
        return texts[-1]

    def leader(self, node):
        return node.asked("ROUTE k")["leader"]

    def test_one_group_loses_its_leader(self):
        nodes = self.start(cluster.Quick(3, "--partitions", "16", *cluster.PATIENT, groups=None))
        first = self.leader(nodes[0])
        second, third = sorted(set(self.ports) - {first})
        text = self.shows(second, f"{first} leads 3 of 3 voters, 2 needed 1 more can fail",
                          f"open [{self.url(first)}]", f"open [{self.url(third)}]",
                          f"The page of {first} [{self.url(first)}] shows how far")
        self.assertNotIn(self.url(second), text)
        self.assertNotRegex(text, "leads 16(?!:)")  # The ring says that; a colon makes it a time.

        watcher = nodes[int(second[1:]) - 1]
        self.assertEqual(watcher.command("CONFIG", "SET", "manual-url", MANUAL), "OK")
        nodes[int(first[1:]) - 1].kill()
        cluster.ask_until_node(watcher, "SET", "k", "v")
        successor = self.leader(watcher)
        text = self.shows(second, f"{first} does not answer",
                          f"runbook [{MANUAL}/docs/operations/TROUBLESHOOTING.md#alerts]")
        self.assertRegex(text, rf"\d {successor} now leads \d")
        self.shows(successor, f"{successor} leads 2 of 3 voters, 2 needed 0 more can fail",
                   "entries behind", f"{first} follower down", f"{first} is down or cut off",
                   "docs/operations/TROUBLESHOOTING.md#alerts")

        nodes[int(third[1:]) - 1].kill()
        cluster.await_true("an alert has its runbook, and only an alert", lambda: {
            (event["name"], event["runbook"]) for event in json.loads(
                get(self.ports[second], "/recent.json")[2])["data"]["events"]
        } >= {("no_majority", "RECOVERY.md"), ("node_dead", None)})

    def test_several_groups_keep_the_ring(self):
        nodes = cluster.Cluster(3, "--partitions", "16", is_sharded=True, is_steady=False)
        self.start(nodes)
        text = self.shows("n1", "16 partitions in 16 groups", "requests a second on 3 nodes",
                          f"open [{self.url('n3')}]")
        self.assertNotIn("voters", text)


@harness.needs("chromium")
class MadeUpNodes(harness.TestCase):
    def test_every_runbook_exists(self):
        """The page gets every event, and as further alerts all runbooks that it names itself."""
        events = logged_events()
        events += [("other", "ALERT", page, "Other.") for page in re.findall(
            r'"([A-Z-]+\.md(?:#[a-z-]+)?)"', source("src/node/page.html"))]

        def edit(path, data):
            if path == "/recent.json":
                data["manual"] = MANUAL + "/"
                data["events"] = [
                    {"time_ms": 0, "times": 1, "level": "warn", "name": name, "meaning": meaning,
                     "details": "", "runbook": page if rank == "ALERT" else None}
                    for name, rank, page, meaning in events]
        text = look_at_fake(3, edit=edit)
        links = re.findall(rf"runbook \[{MANUAL}/([^#\]]+)#?([^\]]*)\]", text)
        self.assertEqual(len(links), sum(rank == "ALERT" for _, rank, _, _ in events))
        self.assertGreater(len(links), 60)
        for path, heading in set(links):
            headings = [re.sub("[^a-z0-9 -]", "", title.lower()).replace(" ", "-")
                        for title in re.findall("(?m)^#+ (.*)", source(path))]
            self.assertIn(heading, ["", *headings], path)
        self.assertNotRegex(text, "undefined|[{}]")

    def test_each_sentence_is_for_an_event(self):
        table = re.search(r"(?s)const SENTENCES = {(.*?)\n};", source("src/node/page.html"))[1]
        names = set(re.findall(r"(?m)^  (\w+):", table))
        self.assertGreater(len(names), 30)
        self.assertEqual(names - {name for name, *_ in logged_events()}, set())

    def test_events_name_their_nodes(self):
        told = {
            ("leader_changed", "group=meta term=3 leader=n2"): "n2 now keeps the list of members",
            ("leader_changed", "group=64 term=3 leader=n2"): "n2 now leads group 64",
            ("member_state", "node=n3 state=DOWN"): "n3 counts as down",
            ("member_state", "node=n3 state=NEW"): "DOWN, UNDERSIZED, ACTIVE or LEFT node=n3",
            ("disks_lost", "nodes=n2, n3"): "without the lost data of n2, n3",
            ("link_relayed", "node=n3 by=n2"): "n3 is reached only through n2",
            ("node_left", "node=n3"): "n3 has stopped cleanly",
            ("room_found", ""): "n1 has room for its share again"}
        meanings = {name: meaning for name, _, _, meaning in logged_events()}

        def edit(path, data):
            if path == "/recent.json":
                data["events"] = [{"time_ms": 0, "times": 1, "level": "info", "name": name,
                                   "meaning": meanings[name], "details": details, "runbook": None}
                                  for name, details in told]
        text = look_at_fake(3, edit=edit)
        for sentence in told.values():
            self.assertIn(sentence, text)
        self.assertNotIn("term=", text)

    def test_a_learner_and_a_voter_with_a_full_disk_do_not_count(self):
        def edit(path, data):
            if path == "/status.json":
                data["figures"]["groups"] = 1
                data["partitions"] = [[0, "OK", 900, 0, 900, 1, 900, 2, 870, 3, 0]] * 16
                data["learners"] = [3]
                data["nodes"][2]["disk"] = "FULL"
        text = look_at_fake(4, edit=edit)
        self.assertIn("n1 leads 2 of 3 voters, 2 needed 0 more can fail", text)
        self.assertIn("n2 follower up 0 n3 follower disk full 30 n4 learner up –", text)
        self.assertIn("n3 has a full disk docs/runbooks/FULL-DISK.md", text)

    def test_a_node_that_stops_answering_offers_the_others(self):
        """n2 has no page, n3 has an IPv6 address, and the dead n4 has never told its port."""
        rounds = []

        def edit(path, data):
            if path == "/status.json":
                rounds.append(path)
                data["nodes"][2]["address"] = "[fd00::3]:7001"
            elif path == "/survey.json":
                data["figures"]["n2"]["metrics_port"] = 0
                data["figures"]["n3"]["metrics_port"] = 9003
            return "busy: a script is running" if len(rounds) > 1 else None
        self.assertRegex(look_at_fake(4, True, edit=edit), "busy: a script is running .* " +
                         re.escape("Ask another node: n3 [http://[fd00::3]:9003/] "
                                   "n4 [http://10.0.0.4:9121/]"))


if __name__ == "__main__":
    harness.main()
