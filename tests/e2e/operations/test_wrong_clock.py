#!/usr/bin/python3
"""test_wrong_clock.py - a member with a wrong clock loses no key, and tells its operator."""

import re
import time

import e2e_path  # noqa: F401
import cluster
import harness

HOUR_MS = 3600000


def figure(node, name):
    return int(re.search(rf"{name}:(-?\d+)", node.command("INFO", "server"))[1])


class WrongClock(harness.TestCase):
    def test_a_leader_is_overruled(self):
        nodes = self.enterContext(cluster.Cluster(3, "--chaos", "yes", is_sharded=True))
        keys = [f"k{i}" for i in range(50)]
        for key in keys:
            nodes[0].command("SET", key, "v", "PX", HOUR_MS // 2)
        wrong = nodes[1]
        for hours in 1, -1:
            wrong.command("FAULT", "CLOCK", hours * HOUR_MS)
            self.assertEqual(wrong.command("EXISTS", *keys), len(keys))
            self.assertEqual(round(figure(wrong, "clock_ahead_ms") / HOUR_MS), hours)
            wall_s = figure(wrong, "server_time_usec") / 1e6
            self.assertEqual(round((wall_s - time.time()) / 3600), hours)
            self.assertEqual(round((int(wrong.command("TIME")[0]) - time.time()) / 3600), 0)
        harness.await_true("the warning", lambda: "clock_overruled" in wrong.log())
        wrong.command("FAULT", "CLEAR")
        harness.await_true("the all-clear", lambda: "clock_accepted" in wrong.log())


if __name__ == "__main__":
    harness.main()
