#!/usr/bin/python3
"""run.py - runs every test of the project and ends with one line: "N passed, N failed", with
", N skipped" behind it when some could not run.  Those are named.  A test that several stages run,
with and without a sanitizer, counts once.

STAGES below is the whole plan: what runs, in which order, for how long at most.  After FIRST, two
tracks run side by side: tests of real nodes, which mostly wait for time to pass; and all that only
computes, with a low priority.

A stage first runs its build command, then one of three kinds of tests:

  check     a command that succeeds or not: one test
  programs  unit test programs, listed by a command; each ends with "name: N passed, N failed"
  suites    Python files matching a pattern; each ends as e2e/summary.py says

Tests of one stage run side by side, each in a lane of its own: as many as the stage says, those of
LONGEST first.

The run is bound by processor time, which each stage's line shows.  So a test that runs with the
sanitizers does not run without them as well, unless it shows something else there.

With SOAK=1 (`make soak`) the tests run with more seeds and all their rounds, most of them both with
and without sanitizers, and real nodes are the profile-guided build.

A program that crashes, hangs, or ends without that line counts as a failed test.  Words on the
command line select stages whose name contains one of them; `check` runs CHECK.  Logs of everything
lie in build/log.
"""

import collections
import concurrent.futures
import dataclasses
import fnmatch
import glob
import os
import queue
import re
import signal
import subprocess
import sys
import threading
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(ROOT, "tests", "e2e"))
sys.path.insert(0, os.path.join(ROOT, "tests", "released"))

import builds                                                      # noqa: E402
import summary                                                     # noqa: E402

PYTHON = sys.executable
IS_SOAK = bool(os.environ.get("SOAK"))
FUZZ_RUNS = 10_000 if IS_SOAK else 1500
BUILD_TIMEOUT_S = 1800
CPUS = os.cpu_count() or 2
JOBS = f"-j{CPUS}"
LANES_MAX = 4               # harness.py has ports for so many
NICE = 10                   # a tenth of a contested processor: it gives way, and never starves
SLOWEST_SHOWN = 10
PROGRESS_S = 30             # between two lines of progress, where there is no terminal


@dataclasses.dataclass
class Stage:
    name: str
    kind: str                      # check, programs, suites
    command: list                  # programs: what lists them; suites: patterns of files
    timeout_s: int                 # of each
    build: list = dataclasses.field(default_factory=list)
    env: dict = dataclasses.field(default_factory=dict)
    words: dict = dataclasses.field(default_factory=dict)   # pattern -> arguments of each run
    without: tuple = ()            # file names that are left out
    at_once: int = 1               # so many side by side
    has_nodes: bool = False        # real ones: of the track that is not to be disturbed

    def runs_of(self, path):
        """The arguments of each run of this program: the first pattern that matches decides."""
        name = os.path.basename(path)
        return next((runs for pattern, runs in self.words.items()
                     if fnmatch.fnmatch(name, pattern)), [[]])


def make(*words):
    return ["make", "--no-print-directory", JOBS, *words]


def lives(count):
    return str(count * (5 if IS_SOAK else 1))


def servers(variant):
    return {"MINIDB": f"build/{variant}/minidb", "MINIDB_CLI": "build/minidb-cli"}


def last_linted():
    """The commit up to which continuous integration has run clang-tidy, as far as git can tell."""
    status, commit = subprocess.getstatusoutput("git merge-base HEAD origin/main")
    return commit if status == 0 else builds.COMMITS[builds.BEFORE]


def knows_the_sanitizer(path):
    """Whether a C test asks which build it is, or what the allocator has counted."""
    with open(path, encoding="utf-8") as file:
        return re.search(r"__SANITIZE_ADDRESS__|MINIDB_LIBC_MALLOC|mem_allocator_name"
                         r"|mem_(allocated|resident|active)_bytes|used_memory", file.read())


# With asan these take up to a minute each, for code that `sim asan` runs as well.
SIMULATED = ["transfer", "consensus", "raft_random", "placement", "many", "zone", "pieces",
             "txn", "replies", "messages", "ahead", "batch", "consumer", "subscription",
             "background", "waits", "doubt", "catalog"]
# The C tests that run without a sanitizer.  The tables of commands are sent to spec_stdio_test.
UNSANITIZED = [*SIMULATED, "spec_stdio", *sorted(
    os.path.basename(path).removesuffix("_test.c")
    for path in glob.glob(os.path.join(glob.escape(ROOT), "tests/**/*_test.c"), recursive=True)
    if knows_the_sanitizer(path))]
PLAIN = ("CC=gcc", *([] if IS_SOAK else ["TESTS_ONLY=" + " ".join(UNSANITIZED)]))
ASAN = ("VARIANT=asan", "CC=gcc",
        *([] if IS_SOAK else ["UBSAN_TRAPS=1", "TESTS_SKIP=" + " ".join(SIMULATED)]))
# What has threads; not what runs on the simulated machine, which has none.
TSAN = ("VARIANT=tsan", "CC=gcc", "LAYERS_ONLY=io", "TESTS_SKIP=io_sim io_sim_disk io_tls")
# Stages that need the same files name the same command, so that only one of them runs it at a time.
PLAIN_BUILD = make(*PLAIN, "unit-build", "sim-build")
ASAN_BUILD = make(*ASAN, "unit-build", "sim-build", "build/asan/minidb")
ROUNDS = {} if IS_SOAK else {"TEST_ROUNDS_PERCENT": "30"}       # see test_rounds in unit/test.h
# zone_test costs ten times as much with its 200 nodes.  70 still need two words of a node_set.
ZONE = {} if IS_SOAK else {"NODES": "70"}
# Not with asan.  Long, and about time and other people's clients rather than about memory:
LONG = ("test_elastic.py", "test_elastic_clients.py", "test_gossip.py", "test_hosts.py",
        "test_install.py", "test_verify.py", "test_moving.py", "test_client_modes.py",
        "test_linking.py")
# Long, and about what runs with asan elsewhere: `sim asan` has members come and go and asks all
# nodes for KEYS and SCAN, its disks go back; `unit asan` asks for the map of slots:
ELSEWHERE = ("test_hosting.py", "test_membership.py", "test_keyspace.py", "test_slot_port.py",
             "test_copies.py")
# The sanitizer's allocator does not count what maxmemory limits.
COUNTED = ("test_interface.py", "test_cache.py", "test_maxmemory.py", "test_standby.py",
           "test_victims.py", "test_demand.py", "test_copy_room.py")
# With asan in every run: what clients and files send in, and what no simulated client asks for.
# The first are not run without it; the others also look at memory, which only jemalloc counts.
ONLY_SANITIZED = tuple(f"test_{name}.py" for name in (
    "commands", "dump", "library", "long_replies", "requests", "transactions", "users"))
SANITIZED = [f"tests/e2e/{name}" for name in ONLY_SANITIZED] + [
    f"tests/e2e/test_{name}.py" for name in (
        "limits", "metrics", "operations", "program", "redis_conf", "replicas", "scrub", "seals",
        "tls", "upkeep", "copy_versions")]
SUITES = ["tests/e2e/test_*.py"]
SPECS = ["tests/spec/*.py"]
# `spec asan` sends the same commands.  The tables themselves go to both builds.
SPECS_ONLY_SANITIZED = ("differential.py", "differential_groups.py", "differential_scripts.py",
                        "mixed.py", "notifications.py", "overlay.py")
# A lane that begins one of these last would leave the others idle meanwhile.
LONGEST = ("cluster_sim", "workload_sim", "zone_test",
           "transfer_test", "placement_test", "test_copies.py", "test_slot_port.py",
           "test_cluster.py", "test_keyspace.py", "test_cache.py", "test_membership.py",
           "test_hosts.py", "test_elastic_clients.py", "test_flow.py", "run_spec.py",
           "raft_random_test", "txn_test", "many_test", "mixed.py", "test_applications.py",
           "test_moving.py", "test_sources.py", "test_upgrade.py", "test_verify.py")
POINTS = ["--points", "--quiet", *([] if IS_SOAK else ["--sixth"])]
LINT = [] if IS_SOAK or os.getenv("CI") else ["LINT_SINCE=" + last_linted()]
FUZZ = ("VARIANT=fuzz", "CC=clang", f"FUZZ_RUNS={FUZZ_RUNS}")

# Suites that run side by side ask make for these; two of them must not build the same file at once.
SHARED = [f"build/release/{name}" for name in ("libminidb.so", "libminidb.a")]
FIRST = Stage("build gcc", "check", make("CC=gcc", "all", *SHARED), BUILD_TIMEOUT_S)
# Real nodes wait for the build with asan, so it comes first.  What keeps all cores busy to its end
# comes last.
STAGES = [
    Stage("unit asan", "programs", make(*ASAN, "unit-list"), 600, build=ASAN_BUILD, env=ROUNDS,
          at_once=CPUS),
    Stage("unit", "programs", make(*PLAIN, "unit-list"), 600, build=PLAIN_BUILD, env=ROUNDS,
          at_once=CPUS),
    Stage("sim", "programs", make(*PLAIN, "sim-list"), 1800, build=PLAIN_BUILD, env=ROUNDS | ZONE,
          at_once=CPUS, words={
              # `found_seeds` have no consumer.  1538: a base is taken while the groups merge.
              # 2357: a node is cut off while the stream begins, and still at cluster version 0.2.
              # 20016: one bundle of an unordered pipeline writes a key twice.
              # 20361: a node with an old list of members leads.
              # 20718: a node without a replica hears of a new group's leader before the split.
              "cluster_sim": [["1", lives(50)], ["1538", "1"], ["2357", "1"], ["20016", "1"],
                              ["20361", "1"], ["20718", "1"], POINTS],
              "crash_sim": [["1", lives(60)]],
              # 31456, 41930: a GET and an MGET are sent again.
              "isolation_sim": [["1", lives(78)], ["31456", "1"], ["41930", "1"]],
              "workload_sim": [["1", lives(100)], ["7033", "1"], ["8169", "1"], ["10062", "1"],
                               ["20388", "1"], ["21521", "1"], ["41354", "1"]],
          }),
    Stage("sim asan", "programs", make(*ASAN, "sim-list"), 900, build=ASAN_BUILD, env=ROUNDS,
          at_once=CPUS, words={
              "cluster_sim": [["2", lives(2)]],
              "*_sim": [["2", lives(4)]],
          }),
    Stage("fuzz", "check", make(*FUZZ, "fuzz-run"), 900,
          build=make(*FUZZ, "fuzz-build", "build/fuzz-clang/minidb")),
    Stage("mutants", "suites", ["tests/mutants/mutants.py"], 3600, build=PLAIN_BUILD,
          words={"mutants.py": [[] if IS_SOAK else ["--sample"]]}),
    Stage("unit tsan", "programs", make(*TSAN, "unit-list"), 600, build=make(*TSAN, "unit-build"),
          at_once=CPUS),
    Stage("lint", "check", make("lint", *LINT), 1800),
    Stage("purity", "check", make("purity"), 300),
    # A suite keeps four tenths of a core busy, so that three leave two cores room to spare.
    Stage("e2e", "suites", SUITES, 900, build=make("pgo") if IS_SOAK else [],
          env=servers("pgo" if IS_SOAK else "release"), without=() if IS_SOAK else ONLY_SANITIZED,
          at_once=CPUS + 1, has_nodes=True),
    Stage("spec", "suites", SPECS, 300, build=PLAIN_BUILD, env=servers("release"),
          without=() if IS_SOAK else SPECS_ONLY_SANITIZED, at_once=CPUS, has_nodes=True),
    Stage("e2e asan", "suites", SUITES if IS_SOAK else SANITIZED, 900, build=ASAN_BUILD,
          env=servers("asan"), without=LONG + ELSEWHERE + COUNTED, at_once=CPUS, has_nodes=True),
    Stage("spec asan", "suites", SPECS, 900, build=ASAN_BUILD, env=servers("asan"), at_once=CPUS,
          has_nodes=True),
]

# For a newcomer: it needs only the build's own packages and Python.
CHECK_BUILD = make("CC=gcc", "unit-build", "lives-build")
CHECK = [
    Stage("unit", "programs", make("unit-list"), 600, build=CHECK_BUILD, env=ROUNDS, at_once=CPUS),
    Stage("sim", "programs", make("lives-list"), 600, build=CHECK_BUILD, at_once=CPUS,
          words={"*_sim": [["2", "4"]]}),
    Stage("spec", "suites", ["tests/spec/run_spec.py", "tests/spec/overlay.py"], 300,
          build=CHECK_BUILD, env=servers("release"), words={"run_spec.py": [["--on", "own"]]},
          at_once=CPUS, has_nodes=True),
]

EMULATED = "build/release-aarch64/emulated"
CROSS = "CC=aarch64-linux-gnu-gcc"
ARM64 = make(CROSS, "unit-build", f"{EMULATED}/minidb", f"{EMULATED}/minidb-cli")
# Only when the command line asks for them.
ON_REQUEST = [
    Stage("arm64 unit", "programs", make(CROSS, "unit-list"), 1800, build=ARM64, at_once=CPUS),
    Stage("arm64 spec", "suites", SPECS, 900, build=ARM64,
          env={"MINIDB": f"{EMULATED}/minidb"}, at_once=CPUS, has_nodes=True),
    Stage("arm64 mixed", "suites", ["tests/arm64/test_*.py"], 900, build=ARM64, has_nodes=True),
    Stage("containers", "suites", ["tests/containers/test_*.py"], 1800, has_nodes=True),
]

IS_TERMINAL = sys.stdout.isatty()


@dataclasses.dataclass
class Result:
    name: str
    seconds: float = 0.0
    runs: dict = dataclasses.field(default_factory=dict)    # label -> what summary.read gives
    tests: list = dataclasses.field(default_factory=list)   # of (seconds, what)
    costs: list = dataclasses.field(default_factory=list)   # of (processor seconds, what)

    @property
    def processor_s(self):
        return sum(seconds for seconds, _ in self.costs)

    def add_check(self, label, is_good):
        self.runs[label] = (int(is_good), int(not is_good), {})


def total(results):
    """(passed, failed, skipped).  A simulation's first seeds are the same in each stage."""
    programs = collections.defaultdict(list)
    for result in results:
        for label, counts in result.runs.items():
            programs[re.sub(r"( \d+)+$", "", label)].append(counts)
    return [sum(column) for column in zip((0, 0, 0), *map(summary.distinct, programs.values()))]


DOING = {}          # name of a stage that has begun -> how far it is; None: it has ended
PRINTING = threading.RLock()


def say(text):
    with PRINTING:
        print(("\r\033[K" if IS_TERMINAL else "") + text, flush=True)


def show_progress(start, stages):
    """On a terminal, the next line overwrites this one."""
    while True:
        time.sleep(1 if IS_TERMINAL else PROGRESS_S)
        with PRINTING:
            begun = DOING.copy()
            doing = [f"{name} {how_far}" for name, how_far in begun.items() if how_far]
            minutes, seconds = divmod(int(time.monotonic() - start), 60)
            text = (f"{minutes:>3}:{seconds:02} {len(begun) - len(doing)} of {stages} stages done; "
                    + ", ".join(doing))
            if doing and IS_TERMINAL:
                print(f"\r\033[K{text[:79]}", end="", flush=True)
            elif doing:
                say(text)


RUNNING = set()     # processes that lead a group
BUILDS = collections.defaultdict(threading.Lock)    # both tracks may want the same


def end_group(process):
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


def end_all(number, _):
    for process in list(RUNNING):
        end_group(process)
    os._exit(128 + number)    # threads would go on with the next test


def run(command, timeout_s, env, label, result):
    """Runs a command in a process group of its own; returns (status, output).  Status None: it took
    too long and was killed with all its children.  The result is charged with the processor time of
    the command and of the children that it has waited for.

    Not in a session of its own: Linux gives each session an equal share of the processors
    (autogroups), whatever the priority of what runs in it."""
    log = os.path.join(ROOT, "build", "log", re.sub(r"[^A-Za-z0-9._-]+", "-", label) + ".log")
    os.makedirs(os.path.dirname(log), exist_ok=True)
    with open(log, "wb") as output:
        process = subprocess.Popen(command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=output,
                                   stderr=subprocess.STDOUT, process_group=0,
                                   env={**os.environ, **env})
        RUNNING.add(process)
        deadline = time.monotonic() + timeout_s
        watchdog = threading.Timer(timeout_s, end_group, [process])
        watchdog.start()
        _, ended, usage = os.wait4(process.pid, 0)
        watchdog.cancel()
        process.returncode = os.waitstatus_to_exitcode(ended)
        end_group(process)
        RUNNING.discard(process)
    status = process.returncode if time.monotonic() < deadline else None
    result.costs.append((usage.ru_utime + usage.ru_stime, label))
    with open(log, "rb") as output:
        return status, output.read().decode("utf-8", "replace")


def show_failure(label, status, output):
    if status is None:
        why = "took too long and was killed"
    elif status < 0:
        why = f"died of {signal.Signals(-status).name}"
    else:
        why = f"exit status {status}"
    lines = output.rstrip().splitlines()
    say(f"FAILED {label}: {why}")
    if len(lines) > 150:
        print(f"  ... {len(lines) - 150} lines before, all in build/log")
    for line in lines[-150:]:
        print("  " + line)
    sys.stdout.flush()


def run_test(stage, result, lanes, label, command):
    """Runs it as soon as a lane is free; returns (seconds, status, output)."""
    lane = lanes.get()
    start = time.monotonic()
    try:
        status, output = run(command, stage.timeout_s, {**stage.env, "TEST_LANE": str(lane)},
                             f"{stage.name}: {label}", result)
    finally:
        lanes.put(lane)
    return time.monotonic() - start, status, output


def run_tests(stage, commands, result):
    """commands: of (label, words, file name)."""
    def rank(command):
        return LONGEST.index(command[2]) if command[2] in LONGEST else len(LONGEST)
    lanes = queue.Queue()
    for lane in range(min(stage.at_once, LANES_MAX)):
        lanes.put(lane)
    with concurrent.futures.ThreadPoolExecutor(lanes.qsize()) as pool:
        futures = {pool.submit(run_test, stage, result, lanes, *one[:2]): one[0]
                   for one in sorted(commands, key=rank)}
        for number, future in enumerate(concurrent.futures.as_completed(futures), 1):
            label = futures[future]
            DOING[stage.name] = f"{number}/{len(commands)}"
            seconds, status, output = future.result()
            _, failed, _ = result.runs[label] = summary.read(status, output)
            result.tests.append((seconds, f"{stage.name}: {label}"))
            if failed:
                show_failure(f"{stage.name}: {label}", status, output)


def programs(stage, result):
    status, output = run(stage.command, 60, stage.env, f"{stage.name}: list", result)
    paths = [path for path in output.split() if path.startswith("build/")]
    if status != 0 or not paths:
        show_failure(stage.name, status, output)
        result.add_check(stage.name, False)
        return
    run_tests(stage, [(" ".join([path.split("/", 2)[2], *words]), [path, *words],
                       os.path.basename(path))
                      for path in paths if os.path.basename(path) not in stage.without
                      for words in stage.runs_of(path)], result)


def suites(stage, result):
    paths = sorted(path for pattern in stage.command
                   for path in glob.glob(os.path.join(ROOT, pattern))
                   if os.path.basename(path) not in stage.without)
    run_tests(stage, [(os.path.basename(path), [PYTHON, path, *words], os.path.basename(path))
                      for path in paths
                      for words in stage.runs_of(path)], result)


def check(stage, result):
    status, output = run(stage.command, stage.timeout_s, stage.env, stage.name, result)
    result.add_check(stage.name, status == 0)
    if status != 0:
        show_failure(stage.name, status, output)


def run_stage(stage):
    start = time.monotonic()
    result = Result(stage.name)
    if stage.build:
        DOING[stage.name] = "builds"
        with BUILDS[" ".join(stage.build)]:
            status, output = run(stage.build, BUILD_TIMEOUT_S, {}, f"{stage.name}: build", result)
        result.tests.append((time.monotonic() - start, f"{stage.name}: build"))
        if status != 0:
            show_failure(f"{stage.name}: build", status, output)
            result.add_check(f"{stage.name}: build", False)
    DOING[stage.name] = "runs"
    if not result.runs:
        {"check": check, "programs": programs, "suites": suites}[stage.kind](stage, result)
    result.seconds = time.monotonic() - start
    passed, failed, skipped = total([result])
    DOING[stage.name] = None
    say(f"{'FAILED' if failed else 'ok    '} {stage.name:<12} {passed:>6} passed "
        f"{failed:>4} failed {skipped:>4} skipped {result.seconds:>7.1f} s"
        f"{result.processor_s:>8.1f} s of processor")
    return result


def run_idly(stages):
    os.nice(NICE)   # of this thread, and of what it starts
    with concurrent.futures.ThreadPoolExecutor(2) as pool:      # no core waits for a stage's end
        return list(pool.map(run_stage, (dataclasses.replace(stage, timeout_s=2 * stage.timeout_s)
                                         for stage in stages)))


def run_stages(stages):
    """Both tracks; what only computes alone, if nothing else is wanted, is not idle."""
    nodes = [stage for stage in stages if stage.has_nodes]
    others = [stage for stage in stages if not stage.has_nodes]
    if not nodes:
        return [run_stage(stage) for stage in others]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        beside = pool.submit(run_idly, others)
        return [run_stage(stage) for stage in nodes] + beside.result()


def show_most(title, tests):
    print(f"\n{'seconds':>9}  {title}")
    for seconds, what in sorted(tests, reverse=True)[:SLOWEST_SHOWN]:
        print(f"{seconds:>9.1f}  {what}")


def show_skipped(results):
    lines = [f"  {result.name}: {label}: {name}: {why}" for result in results
             for label, (_, _, skipped) in sorted(result.runs.items())
             for name, why in skipped.items()]
    if lines:
        print("\nskipped", *lines, sep="\n")


def main():
    if sys.version_info < (3, 11):
        sys.exit("the tests need Python 3.11 or later: name it, as in make check PYTHON=python3.11")
    words = sys.argv[1:]
    stages = [s for s in STAGES if not words or any(word in s.name for word in words)]
    stages += CHECK if "check" in words else []
    stages += [s for s in ON_REQUEST if {s.name, s.name.split()[0]} & set(words)]
    if not stages:
        sys.exit(f"no such stage; there are: {', '.join(s.name for s in STAGES + ON_REQUEST)}")
    os.chdir(ROOT)
    os.environ.setdefault("ASAN_OPTIONS", "handle_sigill=1")    # the stack of UBSan's traps
    if words != ["check"]:      # another compiler's warnings are no reason for that to fail
        os.environ["WERROR"] = "1"
    start = time.monotonic()
    threading.Thread(target=show_progress, args=(start, len(stages) + 1), daemon=True).start()
    results = [run_stage(FIRST), *run_stages(stages)]
    show_most("slowest", (test for result in results for test in result.tests))
    show_most("most processor time", (cost for result in results for cost in result.costs))
    with open(os.path.join(ROOT, "build", "log", "processor-time"), "w", encoding="utf-8") as file:
        file.writelines(f"{seconds:7.1f}  {what}\n" for seconds, what in sorted(
            (cost for result in results for cost in result.costs), reverse=True))
    print(f"\n{'stage':<14}{'passed':>8}{'failed':>8}{'skipped':>8}{'seconds':>9}{'processor':>11}")
    for result in results:
        counts = "".join(f"{count:>8}" for count in total([result]))
        print(f"{result.name:<14}{counts}{result.seconds:>9.1f}{result.processor_s:>11.1f}")
    print(f"{'all':<38}{time.monotonic() - start:>9.1f}"
          f"{sum(result.processor_s for result in results):>11.1f}")
    show_skipped(results)
    passed, failed, skipped = total(results)
    print(summary.line(passed, failed, skipped), flush=True)
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGINT, end_all)
    signal.signal(signal.SIGTERM, end_all)
    sys.exit(main())
