#!/usr/bin/python3
"""The benchmark of pages sends what it says, and refuses wrong replies and missing delays."""
import os
import re
import subprocess
import sys
import tempfile
import types
from unittest import mock

import e2e_path  # noqa: F401
import harness
from toolchains import GCC

sys.path.insert(0, os.path.join(harness.ROOT, "bench"))
import pages_bench                                                 # noqa: E402
import zones_bench                                                 # noqa: E402
from command_bench import Client, Failure                          # noqa: E402
from pages_bench import Contender, Data, Delays, Page              # noqa: E402


class Pages(harness.TestCase):
    def setUp(self) -> None:
        self.server = self.enterContext(harness.Server("--log-level", "warn"))
        self.client = self.enterContext(Client(self.server.port))
        self.data = Data(self.client)
        self.one = Contender("one node", [self.server] * 3, is_minidb=True, syncs=True)

    def counts(self) -> list[int]:
        """Connections, GETs and SETs."""
        info = self.client.call("INFO", "everything").decode()
        found = [re.search(name + r"(\d+)", info) for name in
                 ("total_connections_received:", "cmdstat_get:calls=", "cmdstat_set:calls=")]
        return [int(each[1]) if each else 0 for each in found]

    def test_a_page_sends_its_commands_on_a_new_connection(self) -> None:
        for writes in 0, pages_bench.EDIT_WRITES:
            before = self.counts()
            page = pages_bench.load_page(lambda: self.one.connect(0), self.data, writes)
            self.assertEqual([now - then for now, then in zip(self.counts(), before)],
                             [1, 200, writes])
            self.assertEqual((len(page.reads), len(page.writes)), (100, writes))

    def test_a_wrong_reply_fails(self) -> None:
        self.data.write(self.client, 7)
        self.data.read(self.client, [6, 7])
        old, unwritten, foreign = (pages_bench.value_of(*each) for each in ((7, 0), (7, 2), (6, 1)))
        for words in (("SET", "page:7", old), ("SET", "page:7", unwritten),
                      ("SET", "page:7", foreign), ("DEL", "page:7")):
            self.client.call(*words)
            with self.assertRaisesRegex(Failure, "GET page:7 is answered with"):
                self.data.read(self.client, [6, 7])

    def test_the_other_clients_write_and_their_failures_count(self) -> None:
        with pages_bench.others_at_work(self.one, self.data):
            harness.await_true("each zone has written", lambda: all(
                any(self.data.acknowledged[zone::pages_bench.WRITERS]) for zone in range(3)))
            pages_bench.load_page(lambda: self.one.connect(0), self.data, pages_bench.EDIT_WRITES)
        self.client.call("FLUSHALL")
        reads = self.counts()[1]
        with self.assertRaisesRegex(Failure, "is answered with None"):
            with pages_bench.others_at_work(self.one, self.data):
                harness.await_true("a read", lambda: self.counts()[1] > reads)

    def test_a_client_in_another_zone_is_delayed(self) -> None:
        """No machine is too slow for a lower bound."""
        library = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "zones.so")
        subprocess.run([GCC, "-D_GNU_SOURCE", "-shared", "-fPIC", "-pthread", "-o", library,
                        os.path.join(harness.ROOT, "bench/zones.c")], check=True)
        self.one.is_minidb = False
        with mock.patch.object(zones_bench, "LIBRARY", library), zones_bench.apart():
            self.assertGreaterEqual(min(pages_bench.delays_of(self.one).between_zones), 1)
            with self.assertRaisesRegex(SystemExit, "has not loaded"):
                zones_bench.demand_slowed(types.SimpleNamespace(name="n1",
                                                                process=self.server.process))


class Figures(harness.TestCase):
    def test_wrong_delays_fail(self) -> None:
        ours = Contender("minidb", [], is_minidb=True, syncs=True)
        synced = Contender("always", [], is_minidb=False, syncs=True)
        unlogged = Contender("no log", [], is_minidb=False, syncs=False)
        for one, write in (ours, 2.6), (synced, 1.4), (unlogged, 0.03):
            pages_bench.demand_delays(one, Delays(0.03, [1.1, 1.2], write))
        for one, delays, why in ((ours, Delays(1.1, [1.1, 1.1], 2.6), "within a zone"),
                                 (ours, Delays(0.03, [1.1, 0.2], 2.6), "between zones takes 0.20"),
                                 (unlogged, Delays(0.03, [2, 2], 0.03), "between zones takes 2.00"),
                                 (ours, Delays(0.03, [1.1, 1.1], 1.5), "a write takes 1.50"),
                                 (synced, Delays(0.03, [1.1, 1.1], 0.4), "a write takes 0.40")):
            with self.assertRaisesRegex(Failure, why):
                pages_bench.demand_delays(one, delays)

    def test_a_ratio_divides_the_means_of_the_zones(self) -> None:
        ours = [[Page(10), Page(20)]] * 3
        theirs = [[Page(4), Page(4)], [Page(100), Page(100)], [Page(196), Page(196)]]
        self.assertEqual(pages_bench.ratio(pages_bench.mean_time, ours, theirs),
                         "0.15 (0.10 to 0.20)")


harness.main()
