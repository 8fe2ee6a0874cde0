#!/usr/bin/python3
"""What runs the tests: no test is left out of the tiers, one can be chosen, a failure can be
repeated, and it comes with its logs."""

import contextlib
import io
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest.mock

import e2e_path  # noqa: F401
import cluster
import harness
import summary

TESTS = pathlib.Path(harness.ROOT, "tests")
sys.path[:0] = [str(TESTS / folder) for folder in ("", "runner", "mutants", "released")]

import builds                                                      # noqa: E402
import mutants                                                     # noqa: E402
import plan                                                        # noqa: E402
import record                                                      # noqa: E402
import run                                                         # noqa: E402
import stages                                                      # noqa: E402

FAILING_SUITE = """
import harness

class Runs(harness.TestCase):
    def test_bad(self):
        with harness.Server("--node-id", "witness"):
            self.fail()
    def test_good(self):
        with harness.Server("--node-id", "bystander"):
            pass

harness.main()
"""


def labels(tiers):
    return [(stage.name, test.label) for tier in tiers for stage in tier for test in stage.tests]


class Plan(harness.TestCase):
    def test_every_file_of_tests_runs_in_a_tier(self):
        patterns = ("**/*_test.c", "sim/**/*_sim.c", "**/test_*.py", "spec/*.py")
        files = {(str(path.parent.relative_to(TESTS)), path.stem)
                 for pattern in patterns for path in TESTS.glob(pattern)}
        tiers = [*plan.FIRST, *plan.REST, plan.ARM64[-1], *plan.CONTAINERS]
        planned = {(test.folder, test.name) for stage in tiers for test in stage.tests}
        self.assertEqual(files - planned, set())

    def test_the_plan_names_only_tests_that_exist(self):
        named = {*plan.FIRST_SUITES, *plan.FIRST_SPECS, *plan.SIMULATED, *plan.LONG,
                 *plan.ELSEWHERE, *plan.COUNTED, *plan.SANITIZED, *plan.LONGEST, *plan.LIVES,
                 *plan.FIRST_LIVES, *plan.GCOV_SUITES}
        self.assertEqual(named - {test.name for stage in plan.EACH for test in stage.tests}, set())

    def test_no_two_suites_or_scenes_have_one_name(self):
        names = [test.name for test in plan.SCENES + plan.REAL.tests]
        self.assertEqual({name for name in names if names.count(name) > 1}, set())

    def test_old_releases_take_turns(self):
        def released(turn):
            with unittest.mock.patch.dict(os.environ, RELEASE_TURN=str(turn)):
                return [one for one in builds.COMMITS if "turn" not in str(builds.missing(one))]
        every, count = released(""), len(builds.TAKING_TURNS)
        self.assertEqual(every, list(builds.COMMITS))
        self.assertCountEqual([released(turn) for turn in range(7, 7 + count)],
                              [[one, *every[count:]] for one in every[:count]])

    def test_turns_leave_no_test_out(self):
        def taken(turn):
            with unittest.mock.patch.multiple(plan, TURN=str(turn), IS_SOAK=False):
                return plan.in_turns(2, plan.UNIT_ASAN).tests
        self.assertCountEqual(taken(7) + taken(8), plan.UNIT_ASAN.tests)

    def test_nothing_runs_twice(self):
        both = labels(plan.TIERS["all"])
        self.assertEqual(len(both), len(set(both)))

    def test_tests_are_chosen_by_name(self):
        named = ["cut_link_test", "tests/e2e/messaging/test_pubsub.py"]
        self.assertEqual(labels(run.chosen("test", [], named)),
                         [("sim", "sim/replication/cut_link_test"), ("e2e", "test_pubsub.py")])
        self.assertEqual(labels(run.chosen("test", ["asan"], ["cut_link_test"])),
                         [("sim asan", "sim/replication/cut_link_test")])
        self.assertEqual(labels(run.chosen("test", ["sim"], ["cut_link_test"])),
                         [("sim", "sim/replication/cut_link_test")])
        with self.assertRaisesRegex(SystemExit, "no stage 'unit' in this run, which has: sim"):
            run.chosen("test", ["unit"], ["cut_link_test"])
        with self.assertRaisesRegex(SystemExit, "no test 'test_pubsb'.* test_pubsub"):
            run.chosen("test", [], ["cut_link_test", "test_pubsb"])
        with self.assertRaisesRegex(SystemExit, "no stage 'lint'.*make test-all"):
            run.chosen("test", ["unit", "lint"], [])

    def test_tests_are_chosen_by_folder(self):
        def folders(*words):
            return {test.folder for tier in run.chosen("test", [], words)
                    for stage in tier for test in stage.tests}
        self.assertLessEqual({"unit/search", "sim/search"}, folders("search"))
        self.assertEqual(folders("sim/search", "tests/sim/disk/"), {"sim/search", "sim/disk"})
        with self.assertRaisesRegex(SystemExit, "no test 'sear'"):
            folders("sim/sear")

    def test_every_mutant_has_its_turn(self):
        rows = mutants.read_table()
        turns = range(1000, 1000 + mutants.TURNS)
        self.assertCountEqual([row for turn in turns for row in mutants.sample(rows, turn)], rows)


class Failures(harness.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))

    def says(self, name, text):
        """A test that prints a file of its name."""
        (self.folder / name).write_text(text)
        return plan.Test(name, name, ("cat", str(self.folder / name)))

    def run_stages(self, chosen):
        """As a new process would; returns the record that the next one finds."""
        results = record.Record(self.folder / "log")
        results.expect(chosen)
        stages.Runner(results).run_tier(chosen)
        return record.Record(self.folder / "log")

    def test_only_what_has_failed_runs_again_and_its_log_stays(self):
        after = self.run_stages([plan.Stage("stage", [
            self.says("good", "2 passed, 0 failed"), self.says("bad", "why\n3 passed, 1 failed"),
            self.says("mute", "")], 60)])
        self.assertEqual(after.total(), [5, 2, 0])
        self.assertCountEqual(labels([after.failed_stages()]),
                              [("stage", "bad"), ("stage", "mute")])
        self.says("bad", "4 passed, 0 failed")
        self.says("mute", "1 passed, 0 failed")
        after = self.run_stages(after.failed_stages())
        self.assertEqual((after.total(), after.failed_stages()), ([7, 0, 0], []))
        self.assertEqual([path.read_text() for path in self.folder.glob("log/failed/*/*bad.log")],
                         ["why\n3 passed, 1 failed"])

    def test_what_a_failed_build_has_kept_from_running_runs_again(self):
        needed = self.folder / "needed"
        test = plan.Test("one", "one", ("echo", "1 passed, 0 failed"), (str(needed),))
        after = self.run_stages([plan.Stage("stage", [test], 60, ("-f", os.devnull))])
        self.assertEqual(after.total(), [0, 1, 0])
        after = self.run_stages([plan.Stage("stage", [self.says("two", "2 passed, 0 failed")], 60)])
        self.assertEqual(labels([after.failed_stages()]), [("stage", "one")])
        needed.touch()
        after = self.run_stages(after.failed_stages())
        self.assertEqual((after.total(), after.failed_stages()), ([3, 0, 0], []))

    def test_the_sum_of_several_runs_says_why_each_has_failed(self):
        suite = self.folder / "test_some.py"
        suite.write_text(FAILING_SUITE)
        some = plan.Test("some", "some", (sys.executable, str(suite)))
        self.run_stages([plan.Stage("first", [some], 120, env={"PYTHONPATH": str(TESTS / "e2e")})])
        after = self.run_stages([plan.Stage("second", [
            self.says("good", "2 passed, 0 failed"), self.says("mute", ""),
            self.says("unit", "noise\na_test.c:7: in sums: 1 == 2\n3 passed, 1 failed")], 60)])
        with contextlib.redirect_stdout(io.StringIO()) as said:
            self.assertEqual(run.sum_up(after), [6, 3, 0])
        self.assertEqual([line.strip() for line in said.getvalue().splitlines()[2:]], [
            "first: some", "FAILED Runs.test_bad: test_some.py:7: AssertionError: None",
            "second: mute", "exit status 0", "second: unit", "a_test.c:7: in sums: 1 == 2",
            "exit status 0"])

    def test_a_pass_does_not_stand_for_a_failure_of_a_soak(self):
        self.enterContext(unittest.mock.patch.dict(os.environ, SOAK="1"))
        self.run_stages([plan.Stage("stage", [self.says("one", "0 passed, 1 failed")], 60)])
        del os.environ["SOAK"]
        after = self.run_stages([plan.Stage("stage", [self.says("one", "1 passed, 0 failed")], 60)])
        self.assertEqual([stage.env["SOAK"] for stage in after.failed_stages()], ["1"])
        self.assertEqual(self.run_stages(after.failed_stages()).failed_stages(), [])

    def test_a_failure_prints_the_logs_of_its_own_servers(self):
        done = subprocess.run([sys.executable, "-c", FAILING_SUITE], cwd=TESTS / "e2e", text=True,
                              capture_output=True, timeout=120, check=False)
        self.assertEqual(summary.read(done.returncode, done.stdout), (1, 1, {}))
        self.assertIn("node_id=witness", done.stderr)
        self.assertNotIn("node_id=bystander", done.stderr)


class Elections(harness.TestCase):
    def said_after(self, pause):
        """The first node leads a new cluster, and is paused until another one misses it."""
        with contextlib.redirect_stderr(io.StringIO()) as said:
            with cluster.Cluster(3, "--partitions", "16", "--election-timeout-ms", "1000") as nodes:
                pause(nodes[0])
                harness.await_true("it is missed", lambda: any(
                    "event=leader_silent leader=n1" in node.log() for node in nodes.nodes[1:]))
        return said.getvalue()

    def test_one_that_nobody_asked_for_prints_the_logs(self):
        said = self.said_after(lambda node: os.kill(node.process.pid, signal.SIGSTOP))
        self.assertRegex("".join(summary.notes(said)), "nobody asked for: n1")
        for name in ("n1", "n2", "n3"):
            self.assertIn(f"node_id={name} ", said)

    def test_one_that_the_test_has_caused_does_not(self):
        said = self.said_after(lambda node: node.signal(signal.SIGSTOP))
        self.assertNotIn("n1", "".join(summary.notes(said)))


if __name__ == "__main__":
    harness.main()
