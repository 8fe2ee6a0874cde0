#!/usr/bin/python3
"""The compiler changes no answer.  A cluster mixes the release before, built by the compiler that
it was released with, and this build.  To compare with an optimised build of that release:

    RELEASE_BEFORE=path/to/minidb tests/e2e/replication/test_compilers.py
"""

import e2e_path  # noqa: F401
import cluster
import harness
import unlike_nodes
from test_upgrade import builds


def with_an_old_founder(nodes: cluster.Cluster) -> cluster.Cluster:
    nodes[0].program = builds.server()
    return nodes


class Compilers(unlike_nodes.Case):
    def test_each_holds_the_same_and_opens_the_files_of_the_other(self) -> None:
        with with_an_old_founder(cluster.Quick(3, "--partitions", "16")) as nodes:
            self.holds_the_same_after_a_swap(nodes)

    def test_scripts_floats_sketches_and_series_have_the_same_bits(self) -> None:
        with with_an_old_founder(cluster.Cluster(3, "--partitions", "16", "--appendfsync", "no",
                                                 is_steady=False)) as nodes:
            self.computes_the_same_under_each_leader(nodes, turns=2000)


if __name__ == "__main__":
    harness.main(skip=builds.missing())
