"""record.py - how the tests have ended since the last whole `make test` began, and the logs of
those that failed.  `make retest` and the total of several runs come from here.
"""

import collections
import dataclasses
import json
import os
import re
import shutil
import threading
import time

import plan
import summary

FAILURE = (0, 1, {})


def total(runs):
    """(passed, failed, skipped) of (label, what summary.read gives).  A program counts once, with
    whichever build and seeds it has run."""
    programs = collections.defaultdict(list)
    for label, counts in runs:
        programs[re.sub(r"( \d+)+$", "", label)].append(counts)
    return [sum(column) for column in zip((0, 0, 0), *map(summary.distinct, programs.values()))]


def file_name(text):
    return re.sub(r"[^A-Za-z0-9._-]+", "-", text) + ".log"


class Record:
    def __init__(self, folder):
        self.folder, self.path = folder, folder / "results.json"
        self.kept = folder / "failed" / time.strftime("%Y%m%d-%H%M%S")
        self.lock = threading.Lock()
        folder.mkdir(parents=True, exist_ok=True)
        try:
            self.entries = json.loads(self.path.read_text())    # stage -> label -> entry
        except FileNotFoundError:
            self.entries = {}

    def log_of(self, stage, label):
        return self.folder / file_name(f"{stage.name}: {label}")

    def keep_log(self, stage, label):
        """Where no later run overwrites it."""
        self.kept.mkdir(parents=True, exist_ok=True)
        return shutil.copy(self.log_of(stage, label), self.kept)

    def save(self):
        new = self.path.with_suffix(".new")
        new.write_text(json.dumps(self.entries))
        new.replace(self.path)

    def clear(self):
        self.entries = {}
        self.save()

    def add(self, stage, tests, counts, causes):
        """A failure is repeated as strictly as it has run, and only a soak undoes one of a soak."""
        env = {name: os.environ[name] for name in ("SOAK", "WERROR") if name in os.environ}
        env |= stage.env
        with self.lock:
            labels = self.entries.setdefault(stage.name, {})
            for test in tests:
                before = labels.get(test.label, {}).get("again")
                if before and before["env"].get("SOAK") and not env.get("SOAK"):
                    continue
                again = dataclasses.asdict(dataclasses.replace(stage, tests=[test], env=env))
                labels[test.label] = {"counts": counts, "again": again if counts[1] else None,
                                      "causes": causes if counts[1] else []}
            self.save()

    def expect(self, stages):
        """A test counts as failed until it has run: its build may fail, or the run be stopped."""
        for stage in stages:
            self.add(stage, stage.tests, FAILURE, ["it has not run"])

    def total(self):
        return total((label, entry["counts"]) for labels in self.entries.values()
                     for label, entry in labels.items())

    def failures(self):
        """(stage, label, lines that say why) of each test that has failed or has not run."""
        return [(stage, label, entry.get("causes", [])) for stage, labels in self.entries.items()
                for label, entry in sorted(labels.items()) if entry["again"]]

    def failed_stages(self):
        """Each with its tests that have failed or have not run."""
        alike = {}
        for labels in self.entries.values():
            for again in filter(None, (entry["again"] for entry in labels.values())):
                stage = alike.setdefault(repr({**again, "tests": None}),
                                         plan.Stage(**{**again, "tests": []}))
                stage.tests.append(plan.Test(**again["tests"][0]))
        return list(alike.values())
