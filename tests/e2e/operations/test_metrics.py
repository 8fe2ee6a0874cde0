#!/usr/bin/python3
"""test_metrics.py - what a node tells over HTTP: figures that Prometheus reads, whether it can
serve, and the document of its page."""

import glob
import http.client
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile

import e2e_path  # noqa: F401
import cluster
import harness
import fake_cluster
import wire

MONITORING = os.path.join(harness.ROOT, "examples", "monitoring")
NAME = r"[a-z][a-z0-9_]*"
LABELS = rf'{NAME}="(?:[^"\\\n]|\\[\\n"])*"'
SAMPLE = re.compile(rf"({NAME})(?:\{{({LABELS}(?:,{LABELS})*)\}})? (-?[0-9.e+-]+)")


def get(port, path, method="GET"):
    """Status, headers and text."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        connection.request(method, path)
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read().decode()
    finally:
        connection.close()


def parse(text):
    """The text format, strictly: each metric once, with HELP and TYPE before its samples.  Returns
    samples (name with labels -> value) and types."""
    samples, types, name = {}, {}, None
    lines = text.split("\n")
    assert lines.pop() == ""
    for line in lines:
        if line.startswith("# HELP "):
            name = line.split(" ", 3)[2]
            assert name not in types and line.split(" ", 3)[3], line
        elif line.startswith("# TYPE "):
            _, _, typed, kind = line.split(" ")
            assert typed == name and kind in ("counter", "gauge", "histogram"), line
            assert name.endswith("_total") == (kind == "counter"), line
            types[name] = kind
        else:
            match = SAMPLE.fullmatch(line)
            assert match, line
            series = match[1] + (f"{{{match[2]}}}" if match[2] else "")
            base = re.sub("_(bucket|sum|count)$", "", match[1])
            assert name == (base if types[name] == "histogram" else match[1]), line
            assert name.startswith("minidb_") and series not in samples, line
            samples[series] = float(match[3])
    return samples, types


def promtool(*words, text=None):
    """None: it is not installed."""
    program = os.environ.get("PROMTOOL") or shutil.which("promtool")
    if program is None:
        return None
    return subprocess.run([program, *words], input=text, capture_output=True, text=True,
                          check=False)


class Metrics(harness.TestCase):
    def setUp(self):
        self.port = harness.free_port()
        self.server = harness.Server("--metrics-port", str(self.port))
        self.server.start()
        self.addCleanup(self.server.__exit__)

    def samples(self):
        status, headers, text = get(self.port, "/metrics")
        self.assertEqual((status, headers["Content-Type"]),
                         (200, "text/plain; version=0.0.4; charset=utf-8"))
        return parse(text)[0]

    def test_figures_follow_what_clients_do(self):
        before = self.samples()
        for i in range(20):
            self.server.command("SET", f"k{i}", "v" * 100)
        self.server.command("GET", "k1")
        self.server.command("GET", "none")
        self.server.command("INCR", "k1")
        after = self.samples()
        grown = {name: after[name] - before.get(name, 0) for name in after}
        family = 'minidb_command_duration_seconds_%s{family="string"%s}'
        for name, by in {'minidb_command_calls_total{command="set"}': 20,
                         'minidb_command_calls_total{command="get"}': 2,
                         'minidb_command_failures_total{command="incr"}': 1,
                         'minidb_errors_total{code="ERR"}': 1,
                         "minidb_commands_total": 23, "minidb_connections_total": 23,
                         "minidb_key_hits_total": 1, "minidb_key_misses_total": 1,
                         "minidb_keys": 20, family % ("count", ""): 23,
                         family % ("bucket", ',le="+Inf"'): 23}.items():
            self.assertEqual(grown[name], by, name)
        self.assertGreater(grown["minidb_received_bytes_total"], 2000)
        self.assertGreater(grown[family % ("sum", "")], 0)
        buckets = [value for name, value in after.items()
                   if name.startswith(family[:-3] % "bucket")]
        self.assertEqual(buckets, sorted(buckets))

    def test_only_the_servers_own_codes_are_labels(self):
        with open(f"{harness.ROOT}/docs/operations/TROUBLESHOOTING.md", encoding="utf-8") as file:
            table = file.read().split("\n## Errors\n")[1].split("\n## ")[0]
        cells = " ".join(re.findall(r"(?m)^\| (.*?) \|", table))
        codes = set(re.findall("`([A-Z]+)`", cells)) - {"NOANSWER"}     # That one is libminidb's.
        self.assertGreater(len(codes), 20)
        for word in (*codes, "ada@example.org", "ADA", "ERRADA"):
            self.server.command("EVAL", "return {err = ARGV[1] .. ' holds the lock'}", 0, word)
        self.server.command("FT.SEARCH", "ada", "*")
        self.assertEqual({name.split('"')[1]: count for name, count in self.samples().items()
                          if name.startswith("minidb_errors_total")},
                         {**dict.fromkeys(codes, 1), "other": 4})
        self.assertIn(b"errorstat_ADA:count=1", self.server.command("INFO", "errorstats"))

    def test_no_page_shows_a_key_a_value_or_a_script(self):
        self.server.command("CONFIG", "SET", "slowlog-log-slower-than", 0)
        for words in (("SET", "hush", "hush"), ("hush", "hush"), ("CONFIG", "hush"),
                      ("CLIENT", "SETNAME", "hush"), ("CLIENT", "SETINFO", "LIB-NAME", "hush"),
                      ("AUTH", "hush", "hush"), ("PUBLISH", "hush", "hush"),
                      ("EVAL", "return {err = 'hush'}", 0), ("EVAL", "error('hush')", 0),
                      ("EVAL", "return redis.call('hush')", 0), ("FCALL", "hush", 1, "hush")):
            self.server.command(*words)
        for path in ("/metrics", "/status.json", "/survey.json", "/recent.json", "/history.json",
                     "/readyz"):
            status, _, text = get(self.port, path)
            self.assertEqual(status, 200, path)
            self.assertNotIn("hush", text, path)

    def test_the_reference_names_what_is_served(self):
        with open(f"{harness.ROOT}/docs/reference/FIGURES.md", encoding="utf-8") as file:
            rows = [line.split("|")[1:4] for line in file
                    if line.startswith("| ") and "| meaning |" not in line]
        info, metrics, stats = (re.findall("`(.*?)`", "".join(cells)) for cells in zip(*rows))
        self.assertEqual(len(info), len(set(info)))
        known = re.sub(r"<\w+>", ".+", "|".join(info)).replace("[_human]", "(_human)?")
        self.server.command("SET", "k", "v")
        text = self.server.command("INFO", "everything", "checkup").decode()
        self.assertEqual([name for name in re.findall(r"(?m)^(.+?):", text)
                          if not re.fullmatch(known, name)], [])

        samples, types = parse(get(self.port, "/metrics")[2])
        self.assertCountEqual([name for name in types if not name.startswith("minidb_index_")],
                              [name.partition("{")[0] for name in metrics])
        labelled = {re.sub(r'_(bucket|sum|count)(?={)|(,le)?=".*?"', "", one) for one in samples}
        self.assertEqual(labelled - set(metrics), set())

        with socket.create_connection(("127.0.0.1", self.server.port), 30) as connection:
            connection.sendall(b'{"command": "STATS"}\n')
            served = json.loads(connection.makefile().readline())["data"]
        del served["commands"]
        self.assertCountEqual(stats, [
            path for name, value in served.items()
            for path in ([f"{name}.{k}" for k in value] if isinstance(value, dict) else [name])])

    def test_promtool_finds_nothing(self):
        result = promtool("check", "metrics", text=get(self.port, "/metrics")[2])
        if result is None:
            self.skipTest("promtool is not installed")
        self.assertEqual((result.returncode, result.stdout + result.stderr), (0, ""))

    def test_paths_and_methods(self):
        self.assertEqual(get(self.port, "/healthz")[::2], (200, "ok\n"))
        self.assertEqual(get(self.port, "/readyz")[::2], (200, "ready\n"))
        self.assertEqual(get(self.port, "/readyz?verbose")[0], 200)
        self.assertEqual(get(self.port, "/metrics/")[0], 404)
        status, headers, _ = get(self.port, "/", "DELETE")
        self.assertEqual((status, headers["Allow"]), (405, "GET, HEAD"))
        status, headers, text = get(self.port, "/status.json", "HEAD")
        self.assertEqual((status, text), (200, ""))
        self.assertGreater(int(headers["Content-Length"]), 1000)

    def test_a_connection_is_used_again(self):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
        connection.connect()
        first = connection.sock
        for path in ("/metrics", "/", "/nothing", "/healthz"):
            connection.request("GET", path)
            connection.getresponse().read()
            self.assertIs(connection.sock, first)
        connection.close()

    def test_strangers_do_no_harm(self):
        """More connections than there may be, which say nothing or too much."""
        others = [socket.create_connection(("127.0.0.1", self.port)) for _ in range(30)]
        others[-1].sendall(b"x" * 100000)
        self.assertTrue(others[-1].recv(100).startswith(b"HTTP/1.1 431 "))
        self.assertEqual(get(self.port, "/healthz")[0], 200)
        self.assertEqual(self.server.command("PING"), b"PONG")
        for other in others:
            other.close()

    def test_page_and_document(self):
        """The page is whole in itself, and its document tells no keys and no values."""
        self.server.command("CONFIG", "SET", "slowlog-log-slower-than", "0")
        self.server.command("SET", "secret-key", "secret-value")
        _, headers, page = get(self.port, "/")
        self.assertEqual(headers["Content-Type"], "text/html; charset=utf-8")
        self.assertIn("default-src 'none'", headers["Content-Security-Policy"])
        self.assertIn("status.json", page)
        self.assertNotRegex(page, r"(?:src|href)\s*=\s*[\"']?(?:https?:)?//")
        status, headers, text = get(self.port, "/status.json")
        self.assertEqual((status, headers["Content-Type"]), (200, "application/json"))
        data = json.loads(text)["data"]
        self.assertEqual([node["id"] for node in data["nodes"]], [data["node"]])
        self.assertEqual(len(data["partitions"]), 256)
        self.assertIn("set", [one["command"] for one in data["slow"]])
        for text in (text, get(self.port, "/metrics")[2]):
            self.assertNotIn("secret", text)

    def test_a_taken_port_is_named(self):
        with harness.Server() as other:
            result = subprocess.run(
                [harness.MINIDB, "--port", "0", "--metrics-port", str(self.port), "--data-dir",
                 os.path.join(other.directory, "other")], capture_output=True, text=True,
                check=False, timeout=60)
        self.assertEqual(result.returncode, 1)
        self.assertIn(f"cannot listen on 127.0.0.1 port {self.port} (metrics-port): "
                      "Address already in use", result.stderr)


class ValuesOnDisk(harness.TestCase):
    """A node with a thousand values of 10 kB, all of them on disk only."""

    def setUp(self):
        self.port = harness.free_port()
        self.server = harness.Server("--metrics-port", str(self.port), "--partitions", "16",
                                     "--max-data", "20mb")
        self.server.start()
        self.addCleanup(self.server.__exit__)
        with wire.Client(self.server.port) as client:
            client.pipeline([("SET", number, "v" * 10000) for number in range(1000)])
        self.assertEqual(self.server.command("SAVE"), b"OK")
        self.assertEqual(self.server.command("DEBUG", "UNLOAD"), 1000)

    def document(self, path):
        return json.loads(get(self.port, path)[2])["data"]

    def data(self, command):
        with socket.create_connection(("127.0.0.1", self.server.port), 30) as connection:
            connection.sendall(json.dumps({"command": command}).encode() + b"\n")
            return json.loads(connection.makefile().readline())["data"]

    def test_info_metrics_and_stats_agree(self):
        for key in 1, 2, 1, 1:
            self.server.command("GET", key)
        samples = parse(get(self.port, "/metrics")[2])[0]
        info = dict(re.findall(r"(\w+):(\d+)\r", self.server.command("INFO", "tier").decode()))
        for metric, field, value in (("data_limit_bytes", "max_data", 20 << 20),
                                     ("cold_keys", "cold_keys", 998),
                                     ("tier_lookups_total", "tier_lookups", 4),
                                     ("tier_misses_total", "tier_misses", 2),
                                     ("cold_reads_total", "cold_reads", 2),
                                     ("cold_reads_failed_total", "cold_reads_failed", 0)):
            self.assertEqual((samples["minidb_" + metric], int(info[field])), (value, value), field)
        self.assertGreater(samples["minidb_cold_read_seconds_total"], 0)
        self.assertGreater(samples["minidb_cold_bytes"], 9_980_000)
        self.assertEqual(samples["minidb_data_bytes"] - samples["minidb_cold_bytes"],
                         int(info["data_in_memory"]))
        stats = self.data("STATS")["tier"]
        self.assertEqual(stats, {name: int(info[name]) for name in stats})

    def test_sizes_count_what_is_on_disk(self):
        self.assertLess(self.data("STATS")["memory"]["dataset"], 2_000_000)
        self.assertGreater(sum(one["bytes"] for one in self.data("SHARDS")), 10_000_000)
        self.assertGreater(self.document("/status.json")["figures"]["dataset_bytes"], 10_000_000)
        name = self.document("/status.json")["node"]
        self.server.command("SET", "more", "v" * 2_000_000)     # older reports have less
        cluster.await_true("it reports the whole data", lambda: self.document(
            "/recent.json")["nodes"][name]["memory"] > 12_000_000)

    def test_oom_says_which_limit_to_raise(self):
        def refusal():
            return self.server.command("SET", "k", "v").decode()

        redis = "-OOM command not allowed when used memory > 'maxmemory'. "
        self.server.command("CONFIG", "SET", "max-data", "5mb")
        self.assertEqual(refusal(), redis + "The data has reached 'max-data'")
        if "san" in harness.MINIDB:
            self.skipTest("with a sanitizer's allocator the server does not know its memory")
        self.server.command("CONFIG", "SET", "max-data", "20mb", "maxmemory", "100kb")
        self.assertEqual(refusal(),
                         redis + "Keys, indexes and values that cannot leave memory fill it")

    @harness.needs("chromium")
    def test_the_page_shows_them(self):
        text = look(f"http://127.0.0.1:{self.port}/")
        self.assertRegex(text, r"Values on disk \S+ \d\d % of 20 MiB max-data \d+ \S+ of data in "
                               r"memory (9\.\d|10) MiB on disk only")


class Examples(harness.TestCase):
    """The files in examples/monitoring know only names that are served."""

    def names(self):
        with harness.Server("--metrics-port", str(harness.free_port())) as server:
            server.command("SET", "k", "v")
            return parse(get(int(server.options[1]), "/metrics")[2])[1]

    def test_names_are_served(self):
        types = self.names()
        files = glob.glob(os.path.join(MONITORING, "*"))
        self.assertGreaterEqual(len(files), 2)
        for path in files:
            with open(path, encoding="utf-8") as file:
                # test_continuous_backup.py and test_offsite.py look for those of their programs.
                used = set(re.findall(r"\bminidb_(?!backup_|offsite_)[a-z0-9_]+", file.read()))
            for name in used:
                base = re.sub("_(bucket|sum|count)$", "", name)
                self.assertTrue(name in types or types.get(base) == "histogram", (path, name))

    def test_each_alert_names_its_runbook(self):
        """tools/tidy.py checks that the page has the heading."""
        with open(os.path.join(MONITORING, "alerts.yml"), encoding="utf-8") as file:
            alerts = file.read().split("- alert: ")[1:]
        self.assertGreater(len(alerts), 30)
        for alert in alerts:
            page = re.search(r"runbook_url: (docs/[^#\s]+)", alert)
            self.assertTrue(page and os.path.isfile(os.path.join(harness.ROOT, page[1])), alert)

    def test_dashboard_is_json(self):
        with open(os.path.join(MONITORING, "dashboard.json"), encoding="utf-8") as file:
            board = json.load(file)
        ids = [panel["id"] for panel in board["panels"]]
        self.assertEqual(len(ids), len(set(ids)))

    def expressions(self):
        """Of the dashboard, with Grafana's variables filled in; and the panels' titles."""
        with open(os.path.join(MONITORING, "dashboard.json"), encoding="utf-8") as file:
            board = json.load(file)
        for panel in board["panels"]:
            for target in panel.get("targets", []):
                text = target["expr"].replace("$__rate_interval", "1m")
                yield panel["title"], text.replace("$instance", ".*").replace("$job", "minidb")

    def test_dashboard_asks_what_prometheus_understands(self):
        expressions = list(self.expressions())
        self.assertGreater(len(expressions), 20)
        rules = {"groups": [{"name": "dashboard", "rules": [
            {"record": f"panel:{i}", "expr": text} for i, (_, text) in enumerate(expressions)]}]}
        with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
            json.dump(rules, file)     # which is YAML, too
            file.flush()
            self.check("rules", file.name)

    def check(self, *words, what="check"):
        result = promtool(what, *words)
        if result is None:
            self.skipTest("promtool is not installed")
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def test_promtool_takes_them(self):
        self.check("config", os.path.join(MONITORING, "prometheus.yml"))
        self.check("rules", os.path.join(MONITORING, "alerts_test.yml"), what="test")


def look(url):
    """The page's text in a browser, after seconds of its own time; it must not complain.  Each
    link's address follows its text, in brackets."""
    with tempfile.TemporaryDirectory() as directory:
        result = subprocess.run(
            ["chromium", "--headless", "--disable-gpu", "--enable-logging=stderr", "--no-first-run",
             "--disable-background-networking", "--disable-component-update", "--disable-sync",
             *(["--no-sandbox"] if os.geteuid() == 0 else []),
             f"--user-data-dir={directory}", "--virtual-time-budget=5000", "--dump-dom", url],
            capture_output=True, text=True, check=False, timeout=120)
    complaints = [line for line in result.stderr.split("\n") if "CONSOLE" in line]
    assert (result.returncode, complaints) == (0, []), (result.returncode, complaints)
    shown = re.sub(r"<(script|style)>.*?</\1>", "", result.stdout, flags=re.S)
    shown = re.sub(r'<a [^>]*href="([^"]*)"[^>]*>([^<]*)</a>', r"\2 [\1]", shown)
    return " ".join(re.sub("<[^>]*>", " ", shown).split())


@harness.needs("chromium")
class Page(harness.TestCase):
    def test_a_node_shows_itself(self):
        port = harness.free_port()
        with harness.Server("--metrics-port", str(port), "--node-id", "lonely") as server:
            server.command("SET", "k", "v")
            server.command("FT.CREATE", "books", "SCHEMA", "n", "NUMERIC")
            server.command("HSET", "book", "n", 1)
            server.command("FT.SEARCH", "books", "*")
            text = look(f"http://127.0.0.1:{port}/")
        self.assertIn("books ready 1 0 0", text)
        self.assertIn("All 256 partitions are served", text)
        self.assertIn("as lonely sees it", text)
        self.assertRegex(text, "no known backup .* Busiest commands .* HSET 1 ")
        self.assertIn("Replication this node has the only copy lonely leads 1 of 1 voters", text)
        self.assertNotIn("max-data", text)

    def test_three_and_fifty_nodes(self):
        for count in (3, 50):
            with fake_cluster.Server(count, True) as server:
                text = look(f"http://127.0.0.1:{server.server_port}/")
                server.shutdown()
            for node in fake_cluster.document(count)["nodes"]:       # on the dial, and in the table
                self.assertGreater(text.count(f" {node['id']} "), 1, node["id"])
            self.assertIn("2 of 256 partitions are not served", text)
            self.assertIn("On the move 5 under way, 6 waiting", text)
            self.assertIn("has a full disk", text)
            self.assertRegex(text, "Busiest users and clients .* shop 6792 .* web at 10.0.0.7 6792")
            self.assertIn("Waiting: other groups move first", text)
            self.assertRegex(text, "Must not stop now .* no leader answers for 2 of 256")
            self.assertRegex(text, r"appendfsync everysec on \S+ always on (n2 and n3|49 nodes)")
            self.assertIn("now, and the last 1 h", text)
            self.assertRegex(text, r"60 % of a CPU core, most on \S+1 90.0 % hit rate 12 s since "
                             r"the last backup 40 MiB free disk, least on \S+2 ")
            self.assertIn("share of time EVALSHA 450 30 µs 75 % GET 9000 500 ns 25 %", text)
            self.assertIn("1.50 of 4 processors", text)
            self.assertIn("59 % of 32 GiB max-data 4.0 GiB of data in memory 15 GiB on disk only "
                          "97.5 % hit rate in memory 140 µs a read, at 300/s 900 MiB unsaved", text)

    def test_two_hundred_nodes_of_which_a_zone_is_down(self):
        with fake_cluster.Server(200, True) as server:
            text = look(f"http://127.0.0.1:{server.server_port}/")
            server.shutdown()
        self.assertIn("66 nodes are down or cut off: 66 of 66 in eu-c", text)
        self.assertIn("eu-b-02 has a full disk", text)
        table = text[text.index("those in trouble first"):]
        rows = [table.index(f" {name} ") for name in ("eu-b-02", "eu-c-198", "eu-a-01")]
        self.assertEqual(rows, sorted(rows))


class Survey(harness.TestCase):
    def test_a_node_has_the_figures_of_the_others(self):
        nodes, port = cluster.Cluster(2), harness.free_port()
        nodes[1].options = ["--metrics-port", str(port)]
        self.enterContext(nodes)
        for words in ("SET", "k", "v"), ("GET", "k"), ("GET", "k"), ("GET", "none"):
            nodes[0].command(*words)
        subprocess.run([harness.MINIDB_CLI, "-p", str(nodes[0].port), "backup",
                        f"{nodes.directory}/backup"], capture_output=True, check=True)

        def survey():
            return json.loads(get(port, "/survey.json")[2])["data"]
        cluster.await_true("a round has ended", lambda: survey() is not None)
        other, own = (survey()["figures"][name] for name in ("n1", "n2"))
        self.assertEqual((other["hits"], other["misses"]), (2, 1))
        self.assertGreaterEqual(other["backup_age_seconds"], 0)
        self.assertIsNone(own["backup_age_seconds"])
        for figures in other, own:
            self.assertGreater(min(figures["cpu_microseconds"], figures["disk_free_bytes"]), 0)


class Readiness(harness.TestCase):
    def test_a_node_without_a_majority_is_not_ready(self):
        nodes = cluster.Quick(3)
        self.addCleanup(nodes.__exit__)
        ports = {}
        for node in nodes.nodes:
            ports[node] = harness.free_port()
            node.options = ["--metrics-port", str(ports[node])]

        def ready(node):
            status, _, text = get(ports[node], "/readyz")
            self.assertIn((status, text == "ready\n"), ((200, True), (503, False)))
            return text.rstrip("\n")

        first, second, third = nodes.nodes
        third.start(wait=False)     # nobody to join yet
        cluster.await_true("it listens", lambda: ready(third).startswith("joining"))
        self.assertEqual(get(ports[third], "/healthz")[0], 200)
        self.assertEqual(get(ports[third], "/metrics")[0], 503)
        first.start()
        second.start()
        third.wait_serving()
        nodes.wait_settled()
        cluster.await_true("all are ready",
                           lambda: [ready(node) for node in nodes.nodes] == ["ready"] * 3)
        second.kill()
        cluster.await_true("two of three go on", lambda: ready(first) == "ready")
        third.kill()
        cluster.await_true("one does not", lambda: ready(first).startswith("no leader with"))
        self.assertEqual(get(ports[first], "/healthz")[0], 200)
        cluster.await_true("the keys and the list of members are without one", lambda: parse(
            get(ports[first], "/metrics")[2])[0]["minidb_groups_without_leader"] == 2)
        second.start()
        cluster.await_true("it goes on", lambda: ready(first) == "ready")


if __name__ == "__main__":
    harness.main()
