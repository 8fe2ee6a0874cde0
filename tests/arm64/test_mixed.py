#!/usr/bin/python3
"""A cluster of both architectures: its arm64 nodes run under qemu-user, with pages of 64 KiB."""

import os
import re
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e"))

import cluster                                                     # noqa: E402
import harness                                                     # noqa: E402
import unlike_nodes                                                # noqa: E402
from cluster import await_true                                     # noqa: E402

EMULATED = os.path.join(harness.ROOT, "build/release-aarch64/emulated/minidb")


class Node(cluster.Node):
    def info(self, name):
        return re.search(rf"(?m)^{name}:(.*)\r", self.command("INFO", "everything"))[1]


class Mixed(cluster.Quick):
    def __init__(self, *options):
        super().__init__(3, "--partitions", "16", "--election-timeout-ms", "1000",
                         "--cluster-secret", "of both", *options)

    def make_node(self, number):
        node = Node(self, number)
        node.program = EMULATED if number > 1 else harness.MINIDB
        return node


class Architectures(unlike_nodes.Case):
    def test_histories_are_linearizable_while_each_kind_is_killed(self):
        with Mixed() as nodes:
            self.assertEqual([node.info("os").split()[-1] for node in nodes.nodes],
                             [os.uname().machine, "aarch64", "aarch64"])
            self.assertRegex(nodes[1].log(), "event=strong_reads how=readindex")
            load = cluster.Load(nodes, clients=4, counters=2)
            load.start()
            try:
                for node in nodes.nodes[:2]:
                    node.kill()
                    await_true("a write without it",
                               lambda: nodes[2].command("MSET", "a", 1, "b", 2, "c", 3) == "OK")
                    node.start()
                    nodes.wait_settled()
            finally:
                load.stopped.set()
                load.join()
            load.check(self)

    def test_each_holds_the_same_and_opens_the_files_of_the_other(self):
        with Mixed() as nodes:
            self.holds_the_same_after_a_swap(nodes)

    def test_floats_sketches_and_series_have_the_same_bits(self):
        with Mixed(*cluster.Cluster.TIMEOUTS) as nodes:
            self.computes_the_same_under_each_leader(nodes, turns=3000)


if __name__ == "__main__":
    harness.main()
