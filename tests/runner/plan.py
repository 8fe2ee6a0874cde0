"""plan.py - which tests there are, and in which stage and tier each runs.

The first tier (`make test`) has one optimised build, and every kind of test that shows the promise.
The second (`make test-rest`) has sanitizers, fuzzers, mutants, linters, earlier releases, and the
other suites and seeds.

A run is bound by processor time.  So a test that runs with the sanitizers in the second tier does
not run without them there as well, unless it shows something else that way.

With SOAK=1 (`make soak`) the tests run with more seeds and all their rounds, most of them both with
and without sanitizers, and real nodes are the profile-guided build.
"""

import dataclasses
import datetime
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Continuous integration passed at this commit, so clang-tidy found every file clean as it was then.
# A later one that has passed can take its place, and saves a second or two for each file.
LINTED = "6b7a23ab"
IS_SOAK = bool(os.environ.get("SOAK"))
CPUS = os.cpu_count() or 2


@dataclasses.dataclass(frozen=True)
class Test:
    name: str                   # of its file, without the suffix: what T= asks for
    label: str                  # unique in its stage
    command: tuple
    needs: tuple = ()           # targets of make
    is_check: bool = False      # one test, by its exit status; the others end as summary.py says
    folder: str = ""            # of its file, below tests/: T= can ask for that as well


@dataclasses.dataclass(frozen=True)
class Stage:
    name: str
    tests: list
    timeout_s: int              # of each test
    variables: tuple = ()       # for the make that builds what its tests need
    env: dict = dataclasses.field(default_factory=dict)
    at_once: int = CPUS         # so many tests side by side
    has_nodes: bool = False     # real ones: of the track that is not to be disturbed

    def keeping(self, is_kept):
        return dataclasses.replace(self, tests=[test for test in self.tests if is_kept(test)])

    def only(self, names):
        return self.keeping(lambda test: test.name in names)

    def without(self, names):
        return self.keeping(lambda test: test.name not in names)


def make(*words):
    return ("make", "--no-print-directory", f"-j{CPUS}", *words)


def names(text, prefix="", suffix=""):
    return tuple(f"{prefix}{word}{suffix}" for word in text.split())


# ── what there is ───────────────────────────────────────────────────────────────────────────────

def program(build, source, *words):
    folder = os.path.relpath(source.parent, ROOT / "tests")
    path = f"{folder.replace('unit/', 'tests/', 1)}/{source.stem}"
    target = f"build/{build}/{path}"
    return Test(source.stem, " ".join([path, *words]), (target, *words), (target,), folder=folder)


def units(build):
    return [program(build, path) for path in sorted(ROOT.glob("tests/unit/*/*_test.c"))]


def scenes(build):
    return [program(build, path) for path in sorted(ROOT.glob("tests/sim/**/*_test.c"))]


def lives(build, runs, others=()):
    """runs: the arguments of each run of a simulation, by its name; others: of those not named."""
    return [program(build, path, *words.split())
            for path in sorted(ROOT.glob("tests/sim/*_sim.c"))
            for words in runs.get(path.stem, others)]


def suite(path, *words, needs=(), label=None):
    folder, name = os.path.split(path)
    return Test(name.removesuffix(".py"), label or name, (sys.executable, path, *words), needs,
                folder=folder.removeprefix("tests/"))


def suites(pattern, *needs):
    return [suite(str(path.relative_to(ROOT)), needs=needs) for path in sorted(ROOT.glob(pattern))]


def check(name, *command, needs=()):
    return [Test(name, name, command, needs, is_check=True)]


# ── where it runs ───────────────────────────────────────────────────────────────────────────────

# The suites of the first tier.  Each has to earn its processor time (build/log/processor-time).
FIRST_SUITES = names("""
    cluster durability groups elastic lagging_follower gossip read_levels any_node fault_injection
    cli_verify write_retry clients libminidb examples search_libraries sentinel pubsub blocking
    scripts transactions commands every_command requests dump change_feed backup_consistency scrub
    memory_corruption program operations cli manual runner summary replay_rules""", "test_")
FIRST_SPECS = ("run_spec", "command_table", "cold_tables")

# With asan these take up to a minute each, for code that `sim asan` runs as well.
SIMULATED = names("""transfer consensus raft_random placement large_cluster zone_failure
                     chunked_write cross_group_txn large_replies message_order interrupted_transfer
                     cross_group_batch change_consumer missed_subscription mass_expiry round_trips
                     in_doubt_pop script_catalog redeliver_faults""", suffix="_test")
# Not with asan.  Long, and about time and other people's clients rather than about memory:
LONG = names("""elastic elastic_clients gossip hosts install cli_verify backup_restore client_modes
                linking drill guides runbooks""", "test_")
# Long, and about what runs with asan elsewhere: `sim asan` has members come and go and asks all
# nodes for KEYS and SCAN, its disks go back; `unit asan` asks for the map of slots:
ELSEWHERE = names("hosting membership keyspace slot_port stale_data_dir", "test_")
# The sanitizer's allocator does not count what maxmemory limits.
COUNTED = names("""released_interface cache maxmemory standby eviction_policies split_on_demand
                   restore_memory tiering uneven_nodes board""", "test_")
# With asan in every run: what clients and files send in, and what no simulated client asks for.
# The first need not run without it; the others also look at memory, which only jemalloc counts.
ONLY_SANITIZED = names("commands dump libminidb long_replies requests transactions users", "test_")
SANITIZED = ONLY_SANITIZED + names("""limits metrics operations program redis_conf replicas scrub
                                      memory_corruption tls upkeep restore_key_versions
                                      hung_files""", "test_")
# A lane that begins one of these last would leave the others idle meanwhile.
LONGEST = ("cluster_sim", "workload_sim", "cross_group_txn_test", "large_cluster_test",
           "zone_failure_test", "transfer_test", "crash_sim", "mixed", "run_spec",
           *names("""upgrade released_data split_on_demand linking slot_port membership
                     stale_data_dir keyspace flow_control install job_queues backup_restore cache
                     cluster continuous_backup safe_to_stop import_from_redis elastic_clients build
                     groups pubsub durability tiering guides runbooks""", "test_"))


def seeds(count):
    return f"1 {count * (5 if IS_SOAK else 1)}"


# Some checks judge a whole run, and need this many lives from seed 1.
LIVES = {
    "cluster_sim": [seeds(50), "--points --quiet" + ("" if IS_SOAK else " --sixth")],
    "crash_sim": [seeds(60)],
    "isolation_sim": [seeds(78)],
    "uneven_nodes_sim": [seeds(60)],
    "workload_sim": [seeds(100), f"4000008 {200 if IS_SOAK else 24}"],
}
# So the first tier lives others, and those that once ended badly.
FIRST_LIVES = {
    # `found_seeds` have no consumer.  1538: a base is taken while the groups merge.
    # 2357: a node is cut off while the stream begins.
    # 20016: one bundle of an unordered pipeline writes a key twice.
    # 20361: a node with an old list of members leads.
    # 20718: a node without a replica hears of a new group's leader before the split.
    # 971200: one voter's snapshots fail, and another voter crashes.
    # 137002984: a node that was made to lose one key of a pair is handed the group.
    "cluster_sim": ["501 15", *names("1538 2357 20016 20361 20718 971200 137002984", "", " 1")],
    # The node refuses writes and takes them again, and crashes before its clients hear of either.
    "crash_sim": ["501 20", *names("971049 971677", "", " 1")],
    # 31456, 41930: a GET and an MGET are sent again.  20738: a GET before a script is not.
    "isolation_sim": ["501 15", *names("20738 31456 41930", "", " 1")],
    # The placement changes while a copy is on its way to a node that has accepted or offered it.
    "uneven_nodes_sim": ["501 10", *names("136000100 136000216 136000268", "", " 1")],
    # 1030020: a stream is replaced by an earlier state of itself, under a consumer.
    # 4520005: a read with wrong arguments loses its answer.
    # 114000643: GEORADIUSBYMEMBER without STORE is a read under ONCE too, and is sent again.
    "workload_sim": ["501 20", "4000000 8", "4520005 1", "114000643 1",
                     *names("7033 8169 10062 20388 21521 41354 920177 1030020", "", " 1")],
}


def servers(variant):
    return {"MINIDB": f"build/{variant}/minidb", "MINIDB_CLI": "build/minidb-cli"}


def last_linted():
    """The commit up to which continuous integration has run clang-tidy, as far as git can tell."""
    status, commit = subprocess.getstatusoutput("git merge-base HEAD origin/main")
    return commit if status == 0 else LINTED


def turn():
    """A number that each commit raises by one.  Without the history, the day's."""
    status, count = subprocess.getstatusoutput("git rev-list --count HEAD")
    return count if status == 0 and count != "1" else str(datetime.date.today().toordinal())


def with_one_old_release(stage):
    """The oldest releases take turns by commit, because each has to be built first."""
    return stage if IS_SOAK else dataclasses.replace(stage, env=stage.env | {"RELEASE_TURN": TURN})


def in_turns(turns, stage):
    """Unit tests and scenes take turns by commit: a sanitizer makes them five times as slow."""
    scripted = [test for test in stage.tests if test.name.endswith("_test")]
    others = {test for at, test in enumerate(scripted) if at % turns != int(TURN) % turns}
    return stage if IS_SOAK else stage.keeping(lambda test: test not in others)


TURN = turn()
PLAIN = ("CC=gcc",)
ASAN = ("VARIANT=asan", "CC=gcc", *([] if IS_SOAK else ["UBSAN_TRAPS=1"]))
TSAN = ("VARIANT=tsan", "CC=gcc")
FUZZ = ("VARIANT=fuzz", "CC=clang", f"FUZZ_RUNS={10_000 if IS_SOAK else 1500}")
LINT_IN_CI = (f"LINT_SINCE={LINTED}", f"LINT_TURN={TURN}")
LINT = () if IS_SOAK else LINT_IN_CI if os.getenv("CI") else ("LINT_SINCE=" + last_linted(),)
ROUNDS = {} if IS_SOAK else {"TEST_ROUNDS_PERCENT": "30"}       # see test_rounds in unit/test.h
# zone_failure_test costs ten times as much with 200 nodes.  70 still need two words of a node_set.
ZONE = {} if IS_SOAK else {"NODES": "70"}
E2E, SPECS = "tests/e2e/**/test_*.py", "tests/spec/*.py"
STDIO = "build/{}/tests/services/spec_stdio_test".format        # the commands without a server

# Suites that run side by side ask make for the libraries; they must not both build them.
PROGRAMS = Stage("programs", check("programs", *make(
    *PLAIN, "all", "build/release/libminidb.so", "build/release/libminidb.a")), 1800)

UNIT = Stage("unit", units("release"), 600, PLAIN, ROUNDS)
SCENES = scenes("release")
SIM = Stage("sim", SCENES + lives("release", FIRST_LIVES, ["501 20"]), 2700, PLAIN, ROUNDS | ZONE)
# A suite keeps four tenths of a core busy, so that three leave two cores room to spare.
REAL = Stage("e2e", suites(E2E, *(["pgo"] if IS_SOAK else [])), 900, (),
             servers("pgo" if IS_SOAK else "release"), CPUS + 1, has_nodes=True)
SPEC = Stage("spec", suites(SPECS, STDIO("release")), 600, PLAIN, servers("release"),
             has_nodes=True)

UNIT_ASAN = Stage("unit asan", units("asan"), 600, ASAN, ROUNDS)
SIM_ASAN = Stage("sim asan", scenes("asan") + lives(
    "asan", {"cluster_sim": ["2 10" if IS_SOAK else "2 2"]}, ["2 20" if IS_SOAK else "2 4"]),
                 900, ASAN, ROUNDS)
REAL_ASAN = Stage("e2e asan", suites(E2E, "build/asan/minidb"), 900, ASAN, servers("asan"),
                  has_nodes=True)
SPEC_ASAN = Stage("spec asan", suites(SPECS, "build/asan/minidb", STDIO("asan")), 900, ASAN,
                  servers("asan"), has_nodes=True)
# What has threads; not what runs on the simulated machine, which has none.
UNIT_TSAN = Stage("unit tsan", units("tsan"), 600, TSAN).keeping(
    lambda test: test.label.startswith("tests/io/")).without(
        names("io_crash io_sim io_sim_disk io_tls", "", "_test"))
FUZZERS = Stage("fuzz", check("fuzz", *make(*FUZZ, "fuzz-run"),
                              needs=("fuzz-build", "build/fuzz-clang/minidb")), 900, FUZZ)
SAMPLE = () if IS_SOAK else ("--sample", TURN)
MUTANTS = Stage("mutants", [
    suite("tests/mutants/mutants.py", *SAMPLE, needs=("unit-build", "sim-build")),
    Test("shortcuts_test", "shortcuts_test",
         (sys.executable, "tests/mutants/mutants.py", "--shortcuts"), ("sim-build",),
         folder="mutants"),
], 3600, PLAIN)
LINTERS = Stage("lint", check("lint", *make("lint", *LINT)), 1800)
PURITY = Stage("purity", check("purity", *make("purity")), 300)

FIRST = [UNIT, SIM, PURITY, REAL.only(FIRST_SUITES), SPEC.only(FIRST_SPECS)]
# Real nodes wait for the build with asan, so it comes first.  What keeps all cores busy to its end
# comes last.
REST = [
    in_turns(2, UNIT_ASAN.without(() if IS_SOAK else SIMULATED)),
    dataclasses.replace(SIM, tests=lives("release", LIVES, [seeds(100)])),
    in_turns(3, SIM_ASAN.without(() if IS_SOAK else SIMULATED)),
    FUZZERS, MUTANTS, UNIT_TSAN, LINTERS,
    REAL.without(FIRST_SUITES + (() if IS_SOAK else ONLY_SANITIZED)),
    # `spec asan` sends the same commands.  The tables themselves go to both builds.
    SPEC.without(FIRST_SPECS) if IS_SOAK else SPEC.only(names("categories scriptable cold_random")),
    REAL_ASAN.without(LONG + ELSEWHERE + COUNTED) if IS_SOAK else REAL_ASAN.only(SANITIZED),
    SPEC_ASAN.without(() if IS_SOAK else ("cold_tables", "cold_random")),
]
REST = [with_one_old_release(stage) for stage in REST]

# What T= chooses from: every test with the optimised build, or with a sanitizer.
EACH = [UNIT, SIM, REAL, SPEC, FUZZERS, MUTANTS, LINTERS, PURITY]
EACH_SANITIZED = [UNIT_ASAN, UNIT_TSAN, SIM_ASAN, REAL_ASAN, SPEC_ASAN]

# For a newcomer: it needs only the build's own packages and Python.
CHECK = [
    UNIT,
    dataclasses.replace(SIM, tests=lives("release", {}, ["2 4"])),
    dataclasses.replace(SPEC, tests=[
        suite("tests/spec/run_spec.py", "--on", "own", needs=(STDIO("release"),),
              label="run_spec.py --on own"),
        suite("tests/spec/overlay.py", needs=(STDIO("release"),))]),
]
PRECOMMIT = [*CHECK, dataclasses.replace(LINTERS, name="lint changed", env={"CHANGED": "1"}),
             PURITY]

CROSS = ("CC=clang --target=aarch64-linux-gnu",)
EMULATED = names("minidb minidb-cli", "build/release-aarch64/emulated/")
ARM64 = [
    Stage("arm64 unit", units("release-aarch64/emulated"), 1800, CROSS),
    Stage("arm64 spec", suites(SPECS, *EMULATED, STDIO("release-aarch64/emulated")), 900, CROSS,
          {"MINIDB": EMULATED[0]}, has_nodes=True),
    Stage("arm64 mixed", suites("tests/arm64/test_*.py", *EMULATED), 900, CROSS, at_once=1,
          has_nodes=True),
]
CONTAINERS = [Stage("containers", suites("tests/containers/test_*.py"), 1800, at_once=1,
                    has_nodes=True)]

GCOV = ("VARIANT=coverage", "CC=gcc")
GCOV_SERVERS = {"MINIDB": "build/coverage/minidb", "MINIDB_CLI": "build/coverage/minidb-cli"}
GCOV_PROGRAMS = Stage("programs", check("programs", *make(*GCOV, *GCOV_SERVERS.values())), 1800)
EACH_GCOV = [dataclasses.replace(stage, tests=tests, variables=GCOV, env=stage.env | GCOV_SERVERS)
             for stage, tests in (
                 (UNIT, units("coverage")),
                 (SIM, scenes("coverage") + lives("coverage", FIRST_LIVES, ["501 20"])),
                 (REAL, suites(E2E)),
                 (SPEC, suites(SPECS, STDIO("coverage"))))]
# `make coverage` takes the first tier's suites, except those about other programs than the server,
# and the second tier's suites about keeping data.
GCOV_SUITES = ({*FIRST_SUITES, *FIRST_SPECS,
                *names("disaster_recovery volume_rollback membership", "test_")}
               - {*names("""clients libminidb examples search_libraries cli_verify manual runner
                            summary""", "test_")})
COVERAGE = [stage.only(GCOV_SUITES) if stage.has_nodes else stage for stage in EACH_GCOV]

# It measures rates, so nothing runs beside it.
LARGE = [Stage("large", check("large", sys.executable, "tests/drill/drill.py", "--large"),
               3 * 3600, has_nodes=True)]

# What run.py can be asked for: tiers, which run one after the other.
TIERS = {"test": [FIRST], "rest": [REST], "all": [FIRST, REST] + [LARGE] * IS_SOAK,
         "check": [CHECK], "precommit": [PRECOMMIT], "arm64": [ARM64], "containers": [CONTAINERS],
         "coverage": [COVERAGE]}
