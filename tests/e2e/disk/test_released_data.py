#!/usr/bin/python3
"""What released builds promised: their data directories open, whole, in the build under test.
tests/released has them, and says how they came about."""

import glob
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from test_backup_restore import run
from test_change_feed import Feed, commands_of
from test_continuous_backup import Follower

sys.path.insert(0, os.path.join(harness.ROOT, "tests", "released"))

import loads                                                       # noqa: E402
import released                                                    # noqa: E402

# Of the log: what was found is less than what had been written.
LOSSES = ("log_damaged", "snapshot_rejected", "partition_damaged", "replicas_suspect",
          "partitions_suspect")
MOVED = ("--data-moved", "yes")      # what is unpacked is a copy


class DirectoryCase(harness.TestCase):
    release = "0.1.0"

    def setUp(self) -> None:
        with open(released.path(self.release, released.CONTENTS), encoding="ascii") as file:
            self.contents = json.load(file)
        folder = tempfile.TemporaryDirectory(prefix="minidb-released-")
        self.addCleanup(folder.cleanup)
        self.folder = folder.name

    def unpack(self, name: str) -> str:
        with tarfile.open(released.path(self.release, released.ARCHIVE)) as archive:
            members = [one for one in archive if one.name.split("/")[0] == name]
            archive.extractall(self.folder, members)
        return os.path.join(self.folder, name)

    def check(self, directory: str) -> None:
        done = subprocess.run([harness.MINIDB, "--check", directory], capture_output=True,
                              text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def check_log(self, log: str) -> None:
        self.assertEqual([line for line in log.splitlines()
                          if any(f"event={event}" in line for event in LOSSES)], [])

    def check_catalog(self, port: int, was: dict) -> None:
        """Scripts, functions, users, versions and indexes, of a release that has them."""
        if "catalog" in was:
            with wire.Client(port) as client:
                self.assertEqual(released.read_catalog(client, was["loads"]), was["catalog"])
            self.assertEqual(released.read_users(port, was["loads"]), was["users"])
        if "version" in was:
            with wire.Client(port) as client:
                self.assertEqual(client.call("GETV", f"{was['loads'][-1]}:plain")[1],
                                 was["version"])
                self.check_indexes(client, was)

    def check_indexes(self, client: wire.Client, was: dict) -> None:
        if "indexes" in was:
            self.assertEqual(released.read_indexes(client), was["indexes"])
        if "aliases" in was:
            self.assertEqual(released.read_aliases(client, was["loads"]), was["aliases"])
        if "labels" in was:
            self.assertEqual(released.read_labels(client), was["labels"])

    def members(self, name: str) -> cluster.Cluster:
        directory, was = self.unpack(name), self.contents[name]
        nodes = released.Members(was.get("members", released.MEMBERS), *was["options"])
        self.addCleanup(nodes.__exit__)
        for node in nodes.nodes:
            node.directory = os.path.join(directory, f"n{node.number}")
            self.check(node.directory)
        return nodes

    def start(self, nodes: cluster.Cluster, *options: str) -> None:
        nodes.options = list(options)
        for node in nodes.nodes:
            node.start(wait=False)
        for node in nodes.nodes:
            node.wait_serving()
        nodes.wait_settled()

    def repeat(self, port: int, was: dict) -> None:
        """Writes that had been answered, sent again: the same answers, and nothing happens."""
        for request, answer in was["sessions"]:
            found = released.ask_json(port, request)
            self.assertEqual((found["success"], found.get("data")), (True, answer), request)
        for request, error in was.get("failures", []):
            self.assertEqual(released.ask_json(port, request).get("error"), error, request)


class Lone(DirectoryCase):
    def opens(self, name: str) -> None:
        directory, was = self.unpack(name), self.contents[name]
        self.check(os.path.join(directory, "data"))
        server = harness.Server("--config", os.path.join(directory, "minidb.conf"),
                                *was["options"], directory=directory)
        # The log is replayed as it is found, and again behind the upgrade.  What this build writes
        # it opens as well.
        for last in (("CLUSTER", "UPGRADE"), ("SAVE",), ("PING",)):
            with server, wire.Client(server.port) as client:
                self.assertEqual(released.read_keys(client), was["keys"])
                settings = client.call("CONFIG", "GET", *was["settings"])
                pairs = [text.decode() for text in settings]
                self.assertEqual(dict(zip(pairs[::2], pairs[1::2])), was["settings"])
                self.check_catalog(server.port, was)
                self.repeat(server.port, was)
                self.assertEqual(released.read_keys(client), was["keys"])
                self.assertEqual(client.call("SET", "new", "value"), b"OK")
                # A long log starts a snapshot by itself, and SAVE is refused during that.
                harness.await_true(f"{last} is done",
                                   lambda: not isinstance(client.call(*last), wire.Error))
            was["keys"]["new"] = ["value", -1]
            self.check_log(server.log())

    def test_synced_and_killed(self) -> None:
        self.opens("always")

    def test_stopped(self) -> None:
        self.opens("everysec")

    def test_never_synced_and_killed(self) -> None:
        self.opens("no")


class Cluster(DirectoryCase):
    def test_members_are_a_cluster_again(self) -> None:
        self.opens("cluster")

    def opens(self, name: str) -> None:
        self.runs_twice(self.members(name), self.contents[name])

    def runs_twice(self, nodes: cluster.Cluster, was: dict, unsynced: int = 0) -> None:
        """The node with the number `unsynced` was killed with `appendfsync no`.  After another
        boot of the machine, it has to reckon with a power loss."""
        for options in (MOVED, ()):
            self.start(nodes, *was["options"], *options)
            self.is_whole(nodes, was)
            self.assertEqual(nodes[2].command("SET", "new", "value"), "OK")
            was["keys"]["new"] = ["value", -1]
            self.assertEqual(cluster.ask_until(nodes, "CLUSTER", "UPGRADE"), "OK")
            for node in nodes.nodes:
                self.assertEqual(node.stop(), 0, node.log()[-3000:])
                log = node.log()
                if node.number == unsynced:
                    log = re.sub(r"event=replicas_suspect \S+ lost_records=0 power_loss=true",
                                 "", log)
                self.check_log(log)

    def is_whole(self, nodes: cluster.Cluster, was: dict) -> None:
        members = nodes[0].json({"type": "CLUSTER", "command": "NODES"})["data"]
        self.assertEqual([(one["id"], one["zone"]) for one in members],
                         [(f"n{i}", f"z{i}") for i in range(1, len(nodes.nodes) + 1)])
        settings = nodes[1].command("CONFIG", "GET", "CLUSTER", "*")
        settings += nodes[1].command("CONFIG", "GET", "notify-keyspace-events")
        self.assertLessEqual(was["settings"].items(), dict(zip(settings[::2],
                                                               settings[1::2])).items())
        self.repeat(nodes[-1].port, was)
        for node in nodes.nodes:
            self.check_catalog(node.port, was)
            with wire.Client(node.port) as client:
                self.assertEqual(released.read_keys(client), was["keys"])
            # Each replica by itself has it all, too, when it has heard of the last entries.  Of a
            # connection that has seen more, the leader would answer.
            with wire.Client(node.port) as client:
                self.assertEqual(client.call("CONSISTENCY", "ANY"), b"OK")
                cluster.await_true(f"the replicas of n{node.number} are whole", lambda:
                                   released.read_keys(client) == was["keys"])


class LoneOfTheSecond(Lone):
    release = "0.2.0"


class ClusterOfTheSecond(Cluster):
    release = "0.2.0"


class LoneOfTheThird(Lone):
    release = "0.3.0"


class ClusterOfTheThird(Cluster):
    release = "0.3.0"

    def test_one_group_after_a_split_and_a_merge(self) -> None:
        self.opens("group")

    def test_transactions_in_doubt_end_whole(self) -> None:
        nodes, was = self.members("doubt"), self.contents["doubt"]
        for node in nodes.nodes:    # as they ran: else a new boot of the machine is a power loss
            node.options += ["--appendfsync", "always"]
        self.start(nodes, *was["options"], *MOVED)
        found = [int(one) for one in cluster.ask_until(nodes, "MGET", *released.ACCOUNTS)]
        for source, target, acknowledged in zip(found[::2], found[1::2], was["acknowledged"]):
            self.assertEqual(source + target, 0)
            self.assertIn(target, (acknowledged, acknowledged + 1))
        self.assertEqual(cluster.ask_until(nodes, "DEL", *released.ACCOUNTS), len(found))
        self.assertTrue(any("txn_resolved:0" not in node.command("INFO", "transactions")
                            for node in nodes.nodes))
        if "jobs" in was:
            with wire.Client(nodes[0].port) as client:
                cluster.await_true("the job that was not settled is back", lambda: client.call(
                    "LLEN", released.HELD_QUEUE) == len(was["jobs"]))
                jobs = client.call("LRANGE", released.HELD_QUEUE, 0, -1)
            self.assertEqual([released.shown(job) for job in jobs], was["jobs"])

    def test_its_backup_is_restored(self) -> None:
        self.restores("group")

    def restores(self, name: str) -> None:
        backup, was = os.path.join(self.unpack(name), "backup"), self.contents[name]
        with harness.Server() as server, wire.Client(server.port) as client:
            done = subprocess.run([harness.MINIDB_CLI, "-p", str(server.port), "restore", backup],
                                  capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            self.assertEqual(released.read_keys(client), was["keys"])
            self.assertEqual(released.read_catalog(client, was["loads"]), was["catalog"])
            self.check_indexes(client, was)


class LoneOfTheFourth(Lone):
    release = "0.4.0"


class ClusterOfTheFourth(ClusterOfTheThird):
    release = "0.4.0"


class Copies(DirectoryCase):
    release = "0.4.0"

    def restores(self, keys: dict, *options: str) -> None:
        with harness.Server() as server, wire.Client(server.port) as client:
            status, out, err = run(server.port, "restore", *options, f"{self.folder}/copies/backup")
            self.assertEqual(status, 0, out + err)
            self.assertEqual(released.read_keys(client), keys)

    def test_a_continuous_backup_restores_a_time_a_position_of_the_feed_and_its_end(self) -> None:
        self.unpack("copies")
        earlier = self.contents["copies"]["earlier"]
        self.restores(earlier["keys"], "--until", str(earlier["time_ms"]))
        self.restores(earlier["keys"], "--until", earlier["position"])
        self.restores(self.contents["copies"]["keys"])

    def test_a_standby_stays_one_until_it_is_promoted(self) -> None:
        directory, was = os.path.join(self.unpack("copies"), "standby"), self.contents["copies"]
        with harness.Server(*was["options"], directory=directory) as server, \
                wire.Client(server.port) as client:
            status = released.ask_json(server.port, {"type": "CLIENT", "command": "STANDBY STATUS"})
            self.assertLessEqual(was["standby"].items(), status["data"].items())
            self.assertEqual(released.read_keys(client), was["keys"])
            self.check_indexes(client, was)
            self.assertIn("READONLY", str(client.call("SET", "new", "value")))
            self.assertEqual(client.call("STANDBY", "PROMOTE"), b"OK")
            self.assertEqual(client.call("SET", "new", "value"), b"OK")

    def restarted(self) -> cluster.Cluster:
        nodes, was = self.members("copies"), self.contents["copies"]
        self.start(nodes, *was["options"], *MOVED)
        self.assertEqual(cluster.ask_until(nodes, "SET", "new", "value"), "OK")
        return nodes

    def test_the_feed_and_the_backup_after_a_restart_of_all(self) -> None:
        """The feed tells of the gap, and the backup takes a base."""
        port, was = self.restarted()[0].port, self.contents["copies"]
        status, out, err = run(port, "changes", "--from", was["earlier"]["position"])
        self.assertEqual((status, out), (3, ""), err)
        with Follower(port, f"{self.folder}/copies/backup") as backup:
            backup.says("took a base")
            backup.catches_up()
            backup.stop()
        self.restores({**was["keys"], "new": ["value", -1]})
        self.restores(was["earlier"]["keys"], "--until", was["earlier"]["position"])


class LoneOfTheFifth(Lone):
    release = "0.5.0"


class ClusterOfTheFifth(ClusterOfTheThird):
    release = "0.5.0"


class CopiesOfTheFifth(Copies):
    release = "0.5.0"
    flushes = 1              # in a load

    def test_the_feed_and_the_backup_after_a_restart_of_all(self) -> None:
        """Both go on, from the backlog that the members have saved.  Once the release's base is a
        day old the backup also takes a new one, and the restore has to do without that."""
        port, was = self.restarted()[0].port, self.contents["copies"]
        feed = Feed(self, port, "--from", was["earlier"]["position"], "--match", "mark")
        self.assertEqual(commands_of(feed.until("mark")),
                         [["FLUSHDB"]] * self.flushes + [["SET", "mark", "c"]])
        with Follower(port, f"{self.folder}/copies/backup") as backup:
            backup.catches_up()
            backup.stop()
        self.assertNotIn("has a gap", backup.said)
        for base in sorted(glob.glob(f"{backup.directory}/*.base"))[1:]:
            shutil.rmtree(base)
        self.restores({**was["keys"], "new": ["value", -1]})


class LoneOfTheSixth(Lone):
    release = "0.6.0"


class ClusterOfTheSixth(ClusterOfTheThird):
    release = "0.6.0"


class CopiesOfTheSixth(CopiesOfTheFifth):
    release = "0.6.0"

    def test_a_continuous_backup_has_the_users_that_came_after_its_base(self) -> None:
        backup, was = os.path.join(self.unpack("copies"), "backup"), self.contents["copies"]
        with harness.Server() as server:
            status, out, err = run(server.port, "restore", "--with-users", backup)
            self.assertEqual(status, 0, out + err)
            self.assertEqual(released.read_users(server.port, was["loads"]), was["users"])


class LoneOfTheSeventh(Lone):
    release = "0.7.0"


class ClusterOfTheSeventh(ClusterOfTheThird):
    release = "0.7.0"

    def test_families_after_a_power_loss_and_a_split(self) -> None:
        self.opens("families")

    def test_a_backup_of_families_is_restored_without_them(self) -> None:
        self.restores("families")

    def test_a_backup_has_the_setting_independent(self) -> None:
        backup, was = os.path.join(self.unpack("families"), "backup"), self.contents["families"]
        with cluster.Cluster(3, *was["options"], is_steady=False) as nodes:
            status, out, err = run(nodes[0].port, "restore", "--with-settings", backup)
            self.assertEqual(status, 0, out + err)
            self.assertEqual(nodes[0].command("CONFIG", "GET", "CLUSTER", "independent")[1],
                             was["settings"]["independent"])


class CopiesOfTheSeventh(CopiesOfTheSixth):
    release = "0.7.0"

    def test_the_applier_leaves_its_promoted_standby_alone(self) -> None:
        """Only the applier's state tells that this empty node has been its standby."""
        directory, was = self.unpack("copies"), self.contents["copies"]
        with harness.Server(*was["options"], directory=f"{directory}/standby") as server, \
                harness.Server() as source:
            self.assertEqual(server.command("STANDBY", "PROMOTE"), b"OK")
            self.assertEqual(released.read_users(server.port, was["loads"]), was["users"])
            self.assertEqual(server.command("FLUSHALL"), b"OK")
            status, out, err = run(server.port, "import", "--follow", "--standby", "--state-dir",
                                   f"{directory}/applier", f"127.0.0.1:{source.port}")
            self.assertEqual(status, 3, out + err)


class LoneOfTheEighth(Lone):
    release = "0.8.0"


class ClusterOfTheEighth(ClusterOfTheSeventh):
    release = "0.8.0"

    def test_a_backup_has_the_setting_databases(self) -> None:
        """The target's number does not show that, since the keys alone raise it further."""
        backup, was = os.path.join(self.unpack("families"), "backup"), self.contents["families"]
        with harness.Server() as server:
            status, out, err = run(server.port, "restore", backup)
        self.assertEqual(status, 0, out + err)
        self.assertIn(f'the setting databases "{was["settings"]["databases"]}"', out + err)

    def test_open_buckets_are_closed_across_groups(self) -> None:
        nodes, was = self.members("families"), self.contents["families"]
        self.start(nodes, *was["options"], *MOVED)
        with wire.Client(nodes[0].port) as client:
            for p in was["loads"]:
                # A closed bucket of `twa` also depends on the sample that closes it.
                keys = [key for name, key in loads.destinations(p).items()
                        if name not in ("twa", "countnan")]
                gets = [("TS.GET", key) for key in keys]
                opened = client.pipeline([(*words, "LATEST") for words in gets])
                self.assertNotEqual(client.pipeline(gets), opened)
                self.assertEqual(client.call("TS.ADD", f"{{{p}}}:source", 99_000, 1), 99_000)
                self.assertEqual(client.pipeline(gets), opened)

    def test_an_undersized_member_and_a_forced_split_are_remembered(self) -> None:
        """A member that runs alone can only know what its own files say."""
        nodes, was = self.members("room"), self.contents["room"]
        nodes.options = [*was["options"], *MOVED]
        nodes[0].start()
        self.assertEqual(nodes[0].asked("NODES")[3]["membership"], "UNDERSIZED")
        self.assertTrue(nodes[0].asked("MIGRATE STATUS")["forced"])
        self.assertEqual(nodes[0].stop(), 0)
        self.runs_twice(nodes, was, unsynced=3)


class CopiesOfTheEighth(CopiesOfTheSeventh):
    release = "0.8.0"
    flushes = 2


if __name__ == "__main__":
    released.own_network()
    harness.main()
