#!/usr/bin/python3
"""What programs could rely on in a released build goes on working: options, commands, replies,
errors, exit statuses.  tests/released/interface.py has the list, and says how to read it."""

import copy
import json
import os
import sys

import e2e_path  # noqa: F401
import harness

sys.path.insert(0, os.path.join(harness.ROOT, "tests", "released"))

import released                                                    # noqa: E402
import interface                                                   # noqa: E402


# What was wrong in a release and is right now: no loss.
CORRECTED = {
    ("0.1.0", "commands"): {
        "/object/keys was 2 2 1, is 0 0 0": "as in Redis, its subcommands have the key",
        "/memory/keys was 2 2 1, is 0 0 0": "likewise",
        "/debug/subcommands/debug|object/keys was 0 0 0, is 2 2 1": "it names a key",
        "/debug/subcommands/debug|digest-value/keys was 0 0 0, is 2 -1 1": "likewise",
    },
    **{(release, "commands"): {
        "/spublish/keys was 0 0 0, is 1 1 1": "as in Redis, clients route by the shard channel",
        "/ssubscribe/keys was 0 0 0, is 1 -1 1": "likewise",
        "/sunsubscribe/keys was 0 0 0, is 1 -1 1": "likewise",
    } for release in ("0.3.0", "0.4.0")},
    **{(release, "exits"): {
        f"/minidb-cli {task} --help was 2, is 0": "it prints the help, instead of an error"
        for task in ("backup", "import", "restore")
    } for release in ("0.2.0", "0.3.0", "0.4.0", "0.5.0")},
    ("0.1.0", "replies"): {
        "/SELECT 7 was ERR, is {'data': 'str', 'success': 'bool'}": "there are sixteen databases",
    },
    ("0.3.0", "options"): {
        "/ordered-pipelines/default was no, is yes": "as in Redis, a pipeline keeps its order",
        "/groups/default was auto, is on-demand": "only for new clusters, which answer the same",
    },
    ("0.4.0", "options"): {
        "/groups/default was auto, is on-demand": "likewise",
    },
}
for _release in "0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0":
    CORRECTED.setdefault((_release, "options"), {}).update({
        "/appendfsync/default was everysec, is always": "a power loss takes no acknowledged write",
    })
for _release in "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0":
    CORRECTED[_release, "options"].update({
        "/client-list/default was node, is cluster": "as in one Redis, CLIENT means all clients",
    })
for _release in "0.5.0", "0.6.0", "0.7.0", "0.8.0":
    CORRECTED[_release, "options"].update({
        "/psync-modules/default was no, is refuse": "a replica that lacks keys does not look whole",
    })
CORRECTED["0.8.0", "replies"] = {
    "/RENAME ts ts3 was ERR, is {'data': 'str', 'success': 'bool'}": "a rule follows its series",
}


class Interface(harness.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.releases = {}
        for release in released.RELEASES:
            with open(released.path(release, released.INTERFACE), encoding="ascii") as file:
                cls.releases[release] = json.load(file)
        cls.was = cls.releases[released.RELEASES[-1]]

    def test_nothing_is_lost(self) -> None:
        now = interface.take()
        for release, parts in self.releases.items():
            for part, was in parts.items():
                with self.subTest(release=release, part=part):
                    self.assertEqual(set(interface.losses(was, now[part])),
                                     set(CORRECTED.get((release, part), {})))

    def test_losses_are_found(self) -> None:
        """Takes something away from each part: each is noticed, and nothing else."""
        gone = {"names": lambda part: part.remove("hz"),
                "options": lambda part: part["hz"]["values"]["25"].remove("variable"),
                "commands": lambda part: part["set"]["words"].remove("KEEPTTL"),
                "replies": lambda part: part["NODES"]["data"][0].pop("zone"),
                "exits": lambda part: part.update({"minidb --nosuch": 1}),
                "feed": lambda part: part["commit"]["changes"][0].pop("db"),
                "doctor": lambda part: part["checks"].remove("zones"),
                "cluster": lambda part: part["no majority"].update(later="ERR")}
        self.assertEqual(gone.keys(), self.was.keys())
        for part, take_away in gone.items():
            now = copy.deepcopy(self.was[part])
            take_away(now)
            self.assertEqual(len(list(interface.losses(self.was[part], now))), 1, part)
            self.assertEqual(list(interface.losses(now, now)), [])


if __name__ == "__main__":
    harness.main()
