#!/usr/bin/python3
"""fake_cluster.py - clusters that do not exist, for the page that a node shows
(src/node/page.html).

    tests/e2e/operations/fake_cluster.py 50 [trouble]     # serves fifty nodes' page, until Ctrl-C

It answers what a node answers for its page.  Counters grow from one question to the next.
"""

import http.server
import json
import math
import random
import sys
import threading
import time

import e2e_path

PAGE = e2e_path.E2E.parents[1] / "src/node/page.html"


def document(count, trouble=False, asked=0, partitions=256, seed=1):
    """status.json of a cluster of so many nodes; trouble: one is dead (of more than a hundred
    nodes: a zone), one lags, some move."""
    rng = random.Random(seed)
    names = [f"n{i + 1}" if count < 10 else f"eu-{'abc'[i % 3]}-{i + 1:02}" for i in range(count)]
    dead = () if not trouble else range(2, count, 3) if count > 100 else (count - 1,)
    placed = []
    for number in range(partitions):
        held = rng.sample(range(count), min(3, count))
        leader = next((node for node in held if node not in dead), 0)
        last = 5000 + 10 * number + 40 * asked
        row = [leader, "OK", last]
        for node in held:
            lag = 2400 if trouble and leader == 0 and node == 1 and number % 3 == 0 else 0
            known = leader == 0 or node in (0, leader)
            row += [node, (5000 + 10 * number - lag if lag else last) if known else -1]
        placed.append(row)
    if trouble:
        for number in (17, 99):
            placed[number][:2] = [-1, "NOQUORUM"]
    nodes = [{"id": name, "address": f"10.0.{i // 9}.{i + 1}:7001",
              "zone": f"eu-{'abc'[i % 3]}" if count > 3 else "",
              "state": "DEAD" if i in dead else "ALIVE", "membership": "ACTIVE",
              "version": "0.3.0", "leads_cluster": i == 0, "weight": 1,
              "led": sum(row[0] == i for row in placed),
              "held": sum(i in row[3::2] for row in placed),
              "uptime_seconds": 0 if i in dead else 4000 * (i + 1), "self": i == 0,
              "disk": "FULL" if trouble and i == 1 else "OK", "faults": False,
              "memory_percent": 58, "stuck": 0, "behind_bytes": 0}
             for i, name in enumerate(names)]
    moves = [{"partition": number, "name": str(number),
              "from": [number % count], "to": [(number * 7 + 1) % count],
              "phase": "copying" if number < 60 else "queued", "bytes": 90 << 20,
              "bytes_left": (120 - number) * 3 << 18} for number in range(10, 120, 10)]
    calls = 10000 + 24000 * asked + int(9000 * math.sin(asked / 3))
    now_ms = 1_700_000_000_000 + 2000 * asked
    return {
        "node": names[0], "version": "0.3.0", "cluster_version": "0.3", "upgrade": "",
        "trouble": "", "split": "", "time_ms": now_ms,
        "uptime_seconds": 400_000, "nodes": nodes, "partitions": placed,
        "learners": [],
        "moves": moves if trouble else [],
        "waiting_for": "other groups move first" if trouble else "",
        "slow": [{"command": name, "microseconds": took, "part": part, "time": now_ms // 1000 - ago}
                 for name, took, part, ago in (("keys", 184_000, "run", 40),
                                               ("mget", 31_000, "forward", 700))],
        "commands": {"keys": [1, 900_000], "get": [18_000 * asked, 9000 * asked],
                     "evalsha": [900 * asked, 27_000 * asked]},
        "spanning": [{"prefix": "cache:*", "requests": 81000, "setting": "independent"}],
        "contended": [{"key": "stock:4711", "waits": 5200}, {"key": "bull:mail:id", "waits": 90}],
        "figures": {
            "txn_pipelined": calls // 10,
            "txn_writes": calls // 40, "txn_reads": calls // 25, "txn_groups": calls // 5,
            "txn_microseconds": calls * 110, "txn_repeats": 4 * asked, "txn_lock_waits": 70 * asked,
            "commands_processed": calls, "bytes_in": calls * 52, "bytes_out": calls * 130,
            "groups": len(placed),
            "clients": 214, "errors": 3 * asked, "hits": calls * 9 // 10, "misses": calls // 10,
            "keys": 12_400_000, "dataset_bytes": 19 << 30, "memory_used": 37 << 27,
            "memory_resident": 5 << 30, "memory_limit": 5 << 30, "memory_of_machine": 16 << 30,
            "cpu_microseconds": 3_000_000 * asked, "millicores": 4000,
            "max_data": 32 << 30, "max_data_used": 19 << 30, "data_bytes": 19 << 30,
            "cold_bytes": 15 << 30, "unsaved_bytes": 900 << 20, "writes_wait": int(trouble),
            "tier_lookups": 20_000 * asked, "tier_misses": 500 * asked, "cold_reads": 600 * asked,
            "cold_read_microseconds": 600 * 140 * asked,
            "log_pending_bytes": 0, "log_disk_bytes": 1 << 30, "log_sync_microseconds": 740,
            "disk_full": 0, "snapshot_running": 0, "snapshot_ok": 1,
            "snapshot_time": now_ms // 1000 - 1900, "moving_partitions": 5 if trouble else 0,
            "waiting_partitions": 6 if trouble else 0,
            "moving_bytes_left": 300 << 20 if trouble else 0,
            "moving_bytes_per_second": 60 << 20 if trouble else 0}}


def recent(status):
    """recent.json of the same cluster."""
    report = {"age_ms": 500, "requests": 4000, "errors": 0, "clients": 70, "memory": 37 << 27,
              "median": 900, "p99": 4000, "queue": 200, "forward": 3000, "disk": 1500,
              "majority": 700, "run": 9}
    dead = [node["id"] for node in status["nodes"] if node["state"] == "DEAD"]
    return {"manual": "",
            "nodes": {node["id"]: {**report, "age_ms": 300_000 if node["id"] in dead else 500}
                      for node in status["nodes"]},
            "events": [{"time_ms": status["time_ms"] - 298_000, "times": 1, "level": "warn",
                        "name": "node_dead", "meaning": "A node does not answer.",
                        "details": f"node={name}", "runbook": None} for name in dead]}


def survey(status):
    """survey.json of it."""
    names = [node["id"] for node in status["nodes"]]
    dead = [node["id"] for node in status["nodes"] if node["state"] == "DEAD"]
    why = f"no leader answers for 2 of 256 partitions\n{dead[0]} does not answer\n" if dead else ""
    syncs = {**dict.fromkeys(names, "always"), names[0]: "everysec"}
    ms = status["time_ms"] % 10**9
    figures = {name: {"time_ms": ms, "cpu_microseconds": ms * (600 if at == 0 else 200),
                      "metrics_port": 9121, "hits": 9 * ms, "misses": 10**6 + ms,
                      "disk_free_bytes": 40 << (20 if at == 1 and dead else 30),
                      "backup_age_seconds": {0: 90_000, 1: 12}.get(at)}
               for at, name in enumerate(names)}
    load = {"requests": 6792, "bytes_in": 138831, "bytes_out": 46975, "usec": 2718,
            "node": names[0]}
    busiest = {"users": [{"user": "shop", **load}], "missing": dead,
               "clients": [{"user": "shop", "host": "10.0.0.7", "name": "web", "id": 7, **load}]}
    return {"busiest": busiest,
            "stop": dict.fromkeys(names, why), "options": {"appendfsync": syncs} if dead else {},
            "figures": figures | {name: dict.fromkeys(figures[name]) for name in dead}}


def history(status):
    """history.json of it."""
    def point(node, at, age):
        wave = 4000 + int(900 * math.sin(age / 25 + at))
        return None if node["state"] == "DEAD" and age < 30 else [wave, 0, wave, 37 << 27]
    return {"step_ms": 10_000, "end_ms": status["time_ms"],
            "nodes": {node["id"]: [point(node, at, age) for age in range(359, -1, -1)]
                      for at, node in enumerate(status["nodes"])}}


class Server(http.server.ThreadingHTTPServer):
    """On a port of 127.0.0.1 that the kernel chose: server.server_port.  edit(path, data) may
    change each document; if it returns a text, that is the answer, with status 503."""

    def __init__(self, *arguments, edit=lambda path, data: None):
        super().__init__(("127.0.0.1", 0), Answers)
        self.arguments, self.edit, self.asked = arguments, edit, 0
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Answers(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        status = 200
        if self.path == "/":
            with open(PAGE, "rb") as file:
                kind, text = "text/html; charset=utf-8", file.read()
        else:
            self.server.asked += self.path == "/status.json"
            data = document(*self.server.arguments, asked=self.server.asked)
            data = {"/recent.json": recent, "/history.json": history,
                    "/survey.json": survey}.get(self.path, dict)(data)
            if refusal := self.server.edit(self.path, data):
                status, kind, text = 503, "text/plain", refusal.encode()
            else:
                kind = "application/json"
                text = json.dumps({"success": True, "data": data}).encode()
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    SERVER = Server(int(sys.argv[1]) if len(sys.argv) > 1 else 3, "trouble" in sys.argv)
    print(f"http://127.0.0.1:{SERVER.server_port}/", flush=True)
    while True:
        time.sleep(3600)
