#!/usr/bin/python3
"""`backup --follow` and `restore --until`: what is restored is what clients saw at that time."""
import contextlib
import datetime
import itertools
import random
import re
import resource
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

import e2e_path  # noqa: F401
import cluster
import harness
from test_backup_restore import all_of, begin, run
from test_cgroups import MOUNT
from wire import Client

SMALL = ("--partitions", "16")
LIBRARY = "#!lua name=lib\nredis.register_function('which', function() return %d end)"
HOUR_MS = 3600000
FAR_MS = 4000000000000


def now_ms():
    return time.time_ns() // 1000000


def listing(directory):
    return subprocess.run([harness.MINIDB_CLI, "backup", "--list", directory], text=True,
                          capture_output=True, timeout=harness.WAIT_S, check=False)


def spans(directory):
    return [[round(datetime.datetime.fromisoformat(one).timestamp() * 1000) for one in pair]
            for pair in re.findall(r"restorable from (\S+) to (\S+),", listing(directory).stdout)]


class Tool(contextlib.AbstractContextManager):
    """A minidb-cli that keeps running."""

    def __init__(self, *words, prefix=(), env=None):
        self.said = ""
        self.process = subprocess.Popen([*prefix, harness.MINIDB_CLI, *map(str, words)], env=env,
                                        text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.reader = threading.Thread(target=self.listen, args=(self.process.stdout,))
        self.reader.start()

    def listen(self, pipe):
        with pipe:
            for line in pipe:
                self.said += line

    def says(self, text, times=1):
        harness.await_true(text, lambda: self.said.count(text) >= times or self.said)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(harness.WAIT_S) == 0, self.said

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.reader.join()


class Follower(Tool):
    def __init__(self, port, directory, *options, **more):
        self.directory, self.metrics_port = directory, harness.free_port()
        super().__init__("-p", port, "backup", "--follow", directory, "--metrics",
                         self.metrics_port, *options, **more)

    def catches_up(self):
        """Returns a time that can be restored, before which no later write lies."""
        harness.await_true("a base", lambda: bool(spans(self.directory)) or self.said, pause_s=0.2)
        moment = now_ms() + 1
        harness.await_true("the backup catches up",
                           lambda: spans(self.directory)[-1][1] > moment or self.said, pause_s=0.3)
        return moment

    def metrics(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.metrics_port}/metrics", timeout=60) as page:
            return {name: float(value) for name, value in
                    re.findall(r"(?m)^minidb_backup_(\w+) (\S+)$", page.read().decode())}


def scramble(port, seed):
    """Changes some keys of all types, and leaves others as they are."""
    rng = random.Random(seed)
    commands = [["FUNCTION", "LOAD", "REPLACE", LIBRARY % seed]]
    for _ in range(300):
        key, other = (f"{rng.choice(('user', 'cart'))}:{rng.randrange(6)}" for _ in range(2))
        n = rng.randrange(9)
        commands += [line.split() for line in rng.choice((
            f"SELECT {n % 3}", f"SET {key}:{seed} {n}", f"APPEND {key}:s {n}", f"INCR {key}:n",
            f"INCRBYFLOAT {key}:f 0.{n}", f"RPUSH {key}:l {n} x", f"RPOPLPUSH {key}:l {other}:l",
            f"SADD {key}:t a b {n};SPOP {key}:t", f"ZINCRBY {key}:z 1.5 {n}", f"DEL {key}:z",
            f"HSET {key}:h {n} v", f"PEXPIREAT {key}:s {FAR_MS + n}", f"RENAME {key}:l {other}:l",
            f"COPY {key}:h {other}:h REPLACE", f"MOVE {key}:n {n % 3}",
            f"XGROUP CREATE {key}:x g 0 MKSTREAM;XADD {key}:x * f {n};"
            f"XREADGROUP GROUP g c STREAMS {key}:x >",
            f"MULTI;INCR {key}:n;DECR {other}:n;EXEC")).split(";")]
    with Client(port) as client:
        client.pipeline(commands)


class Case(harness.TestCase):
    target: harness.Server

    @classmethod
    def setUpClass(cls):
        cls.target = cls.enterClassContext(harness.Server(*SMALL))

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory())) / "backup"

    def restore(self, *options, status=0):
        """Into an empty server; returns what it says."""
        self.target.command("FLUSHALL")
        self.target.command("FUNCTION", "FLUSH")
        found, out, err = run(self.target.port, "restore", *map(str, options), self.directory)
        self.assertEqual(found, status, out + err)
        return out + err

    def restores(self, state, *options, status=0):
        said = self.restore(*options, status=status)
        self.assertEqual(all_of(self.target.port), state, said)
        return said

    def refuses(self, why, *options, status=1):
        self.assertIn(why, self.restores({}, *options, status=status))


class Moments(Case):
    """One recording, with an increment for each state.  Each test has a copy of it."""
    original: Path
    times: list[int] = []
    states: list[dict] = []

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        source = cls.enterClassContext(harness.Server(*SMALL))
        cls.original = Path(source.directory) / "backup"
        scramble(source.port, 9)
        for seed, first in enumerate(("PING", "FLUSHDB", "SWAPDB 1 2", "FLUSHALL")):
            with Follower(source.port, cls.original) as follower:
                follower.says("records" if seed else "took a base")
                source.command(*first.split())
                scramble(source.port, seed)
                cls.times.append(follower.catches_up())
                cls.states.append(all_of(source.port))
                follower.stop()

    def setUp(self):
        super().setUp()
        shutil.copytree(self.original, self.directory)
        self.files = sorted(self.directory.glob("*.aof"))
        self.flush, = (one for one in self.files if b"FLUSHDB" in one.read_bytes()
                       and (LIBRARY % 1).encode() in one.read_bytes())

    def test_each_state_comes_back(self):
        for seed, (moment, state) in enumerate(zip(self.times, self.states)):
            self.restores(state, "--until", moment)
            self.assertIn("passes", self.restores(state, "--until", moment, "--memory", "8kb"))
            self.assertEqual(self.target.command("FCALL", "which", 0), seed)
        self.restores(self.states[-1], "--with-users", "--with-settings")

    @harness.needs("unshare")
    def test_its_memory_goes_by_the_cgroup(self):
        cgroup = self.directory.with_name("cgroup")
        (cgroup / "memory").mkdir(parents=True)
        for name in "memory.high", "memory/memory.limit_in_bytes":
            (cgroup / name).write_text("16384\n")
        if subprocess.run([*MOUNT, cgroup, "true"], capture_output=True, check=False).returncode:
            self.skipTest("this user may not mount")
        self.assertIn("passes", subprocess.check_output(
            [*MOUNT, cgroup, harness.MINIDB_CLI, "-p", str(self.target.port), "restore",
             "--replace", self.directory], text=True, timeout=harness.WAIT_S))

    def test_the_list_leads_to_the_state_before_a_flush(self):
        done = listing(self.directory)
        self.assertEqual((done.returncode, len(spans(self.directory))), (0, 1), done)
        for flush, state in ("FLUSHDB 0", self.states[0]), ("FLUSHALL", self.states[2]):
            self.restores(state, "--until", re.findall(flush + r";.* (\S+)", done.stdout)[0])

    def test_times_outside_and_wrong_options_are_refused(self):
        (begin, end), = spans(self.directory)
        self.restore("--until", begin)
        self.restore("--until", end)
        self.refuses("outside", "--until", begin - 1)
        self.refuses("outside", "--until", FAR_MS)
        self.refuses("ambiguous", "--until", "03/04/2026 14:02", status=2)
        self.refuses("with a unit", "--retain", "7", status=2)
        self.refuses("only with backup --follow", "--retain", "7d", status=2)
        self.directory, = self.directory.glob("*.base")
        self.refuses("--follow", "--until", begin)

    def test_what_is_no_directory_is_told_what_to_type(self):
        home = self.directory.parent
        for line, hint in (("backup s3://key:secret@shop", "-offsite"), ("backup -", "tar -c"),
                           ("backup --follow gs://shop", "BACKUP.md"), ("backup dump.RDB", "--for"),
                           ("backup --for redis-7.0 -", "redis-cli --rdb"), ("restore -", "unpack"),
                           ("restore s3://shop", "rclone copy"),
                           ("backup --list s3://shop", "rclone copy"),
                           ("backup --for redis-7.0 --from s3://shop a.rdb", "rclone copy")):
            status, _, err = run(self.target.port, *line.split(), cwd=home)
            self.assertEqual((status, hint in err, "secret" in err), (2, True, False), err)
        self.assertEqual(list(home.iterdir()), [self.directory])
        self.assertIn("local disk", run(self.target.port, "backup", "offsite:shop", cwd=home)[2])
        self.assertEqual(run(self.target.port, "backup", "old.rdb/", cwd=home)[0], 0)
        self.assertIn("complete backup", run(self.target.port, "backup", "old.rdb", cwd=home)[2])

    def test_some_keys_come_back_among_others(self):
        self.refuses("256 bytes", "--match", "*" * 257, status=2)
        self.refuses("twice", "--match", "a", "--match", "b", status=2)
        self.assertIn("no key matches", self.restore("--match", "nope*"))
        self.target.command("SET", "cart:1:s", "newer")
        state = all_of(self.target.port)
        state.update(one for one in self.states[2].items() if one[0][1].startswith(b"user:"))
        words = ("restore", "--match", "user:*", "--until", str(self.times[2]), self.directory)
        for more, status in ([], 0), ([], 1), (["--replace"], 0):
            self.assertEqual(run(self.target.port, *words, *more)[0], status)
            self.assertEqual(all_of(self.target.port), state)

    def test_damage_is_refused_and_what_is_before_it_restored(self):
        whole = self.flush.read_bytes()
        for broken in whole.replace(b"FLUSHDB", b"FLUSHDC"), whole[:len(whole) // 2], b"":
            self.flush.write_bytes(broken)
            self.refuses(self.flush.name, "--until", self.times[2])
            self.refuses("damaged")
            self.assertEqual(listing(self.directory).returncode, 1)
        self.restores(self.states[0], "--until", self.times[0])
        for name in "00003.rdb", "position":
            path, = self.directory.glob("*.base/" + name)
            path.write_bytes(path.read_bytes()[::-1])
            self.refuses(name, "--until", self.times[0])

    def test_a_copy_restores_as_far_as_it_is_whole(self):
        stale = self.flush.with_suffix(".aof.open")
        stale.write_bytes(self.flush.read_bytes().split(b"FLUSHDB")[0])
        base, = self.directory.glob("*.base")
        shutil.copytree(base, self.files[-1].with_suffix(".base"),
                        ignore=shutil.ignore_patterns("00007.rdb"))
        self.assertIn("00007.rdb", self.restores(self.states[-1]))
        for lost in self.flush, stale:
            lost.unlink()
            self.refuses("is missing", "--until", self.times[2])
            self.assertIn("is missing", self.restores(self.states[0], status=1))

    def test_an_increment_that_has_arrived_in_part_is_no_obstacle(self):
        last = max(self.directory.glob("*.aof*"))
        whole = last.read_bytes()
        last.unlink()
        finished, still_open = (self.directory / (last.name[:20] + end)
                                for end in (".aof", ".aof.open"))
        for sizes in (0, -5), (len(whole) // 2, -5), (-5, len(whole) // 2):
            for path, size in zip((finished, still_open), sizes):
                path.write_bytes(whole[:size])
            self.restores(self.states[-1])
        still_open.unlink()
        self.restores(self.states[-1], *re.findall(r"(--until) (\S+)", self.restore(status=1))[0])

    @harness.needs("redis-server", "redis-check-aof")
    def test_redis_reads_a_moment_and_the_increments(self):
        subprocess.run(["redis-check-aof", self.flush], capture_output=True, check=True)
        done = run(self.target.port, "backup", "--for", "redis-7.0", "--from", self.directory,
                   "--until", str(self.times[1]), self.directory / "dump.rdb")
        self.assertEqual(done[0], 0, done)
        with harness.Server(kind="redis", directory=self.directory) as redis:
            self.assertEqual(all_of(redis.port), self.states[1])
            self.assertEqual(redis.command("FCALL", "which", 0), 1)


class Following(Case):
    def setUp(self):
        super().setUp()
        self.source = self.enterContext(harness.Server(*SMALL))

    def follow(self, *options):
        follower = self.enterContext(Follower(self.source.port, self.directory, *options))
        follower.says("took a base")
        return follower

    def test_a_large_flush_is_listed_once(self):
        fill = ["MSET", *range(34000)]
        client = self.enterContext(Client(self.source.port))
        client.pipeline([["SELECT", 1], ["SET", "other", 1], ["SELECT", 2], fill, ["SELECT", 0]])
        follower = self.follow()
        client.pipeline([fill, ["DEL", *range(500)]])
        for database in 0, 2:
            client.pipeline([["SELECT", database], ["FLUSHDB"]])
        follower.catches_up()
        flushes = re.findall(r"FLUSHDB (\d+);.* (\S+)", listing(self.directory).stdout)
        self.assertEqual([database for database, _ in flushes], ["0", "2"])
        for (_, position), keys in zip(flushes, (33751, 17001)):
            self.assertIn(f" {keys} keys written", self.restore("--until", position))

    def test_a_full_disk_only_delays_it(self):
        follower = self.follow()
        self.assertIn("another backup",
                      run(self.source.port, "backup", "--follow", self.directory)[2])
        limits = resource.getrlimit(resource.RLIMIT_FSIZE)
        resource.prlimit(follower.process.pid, resource.RLIMIT_FSIZE, (3000, limits[1]))
        self.source.command("SET", "large", "x" * 5000)
        scramble(self.source.port, 1)
        follower.says("File too large")
        for _ in range(10):
            self.enterContext(socket.create_connection(("127.0.0.1", follower.metrics_port)))
        harness.await_true("it lags", lambda: follower.metrics()["lag_seconds"] > 3, pause_s=0.2)
        resource.prlimit(follower.process.pid, resource.RLIMIT_FSIZE, limits)
        self.restores(all_of(self.source.port), "--until", follower.catches_up())
        harness.await_true("no lag", lambda: follower.metrics()["lag_seconds"] < 3, pause_s=0.2)
        self.assertEqual(len(spans(self.directory)), 1)
        alerts = Path(harness.ROOT, "examples/monitoring/alerts.yml").read_text("utf-8")
        self.assertEqual(set(re.findall(r"minidb_backup_(\w+)", alerts)), set(follower.metrics()))

    def test_the_lag_outlasts_a_restart(self):
        self.source = self.enterContext(harness.Server(*SMALL, "--chaos", "yes"))
        self.source.command("FAULT", "CLOCK", -1000 * HOUR_MS)      # before this machine's boot
        self.follow().stop()
        with Follower(self.target.port, self.directory) as follower:
            follower.says("the source is now")
            self.assertEqual(round(follower.metrics()["lag_seconds"] / 3600), 1000)
        with Follower(self.source.port, self.directory) as follower:
            follower.says("records the changes")
            harness.await_true("no lag", lambda: follower.metrics()["lag_seconds"] < 3, pause_s=0.2)

    @harness.needs("strace")
    def test_heartbeats_and_bases_are_synced(self):
        if subprocess.run(["strace", "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("strace may not trace here")
        prefix = ("strace", "-D", "-f", "-qq", "-y", "-e", "trace=/sync|rename|pwrite")
        with Follower(self.source.port, self.directory, prefix=prefix) as follower:
            follower.says("took a base")
            follower.says("pwrite64(", 4)
        self.assertRegex(follower.said, r"(?s)syncfs\(.*fsync\(\S*/manifest>.*rename\w*\(.*"
                                        r"fsync\(\S*/backup>.*took a base")
        calls = " ".join(re.findall(r"(\w+)\(\S*\.aof\.open>", follower.said))
        self.assertRegex(calls, r"^(pwrite64 (fdatasync )+){3}")

    def test_a_directory_that_is_emptied_is_a_gap_and_is_locked_again(self):
        follower = self.follow()
        scramble(self.source.port, 1)
        follower.catches_up()
        self.directory.rename(self.directory.with_name("lost"))
        follower.says("the directory was emptied or replaced")
        follower.says("until its next base: its files are gone")
        scramble(self.source.port, 2)
        follower.catches_up()
        self.assertGreater(follower.metrics()["last_gap_timestamp_seconds"], 0)
        status, _, err = run(self.source.port, "backup", "--follow", self.directory)
        self.assertEqual((status, "another backup" in err), (1, True), err)
        self.restores(all_of(self.source.port))

    def test_a_gap_is_shown(self):
        follower = self.follow()
        self.source.command("SET", "before", 1)
        before, state = follower.catches_up(), all_of(self.source.port)
        follower.stop()
        self.source.command("SET", "missed", 1)
        self.source.kill()
        missed = now_ms()
        self.source.start()
        follower = self.follow()
        self.restores(all_of(self.source.port), "--until", follower.catches_up())
        self.restores(state, "--until", before)
        self.refuses("gap", "--until", missed)
        self.assertIn("gap", follower.said)
        self.assertRegex(listing(self.directory).stdout, "(?s)restorable.*gap.*restorable")
        self.assertGreater(follower.metrics()["last_gap_timestamp_seconds"], 0)

    def test_old_files_go_and_finished_ones_never_change(self):
        follower = self.follow("--retain", "2s")
        seen: dict[Path, bytes] = {}

        def has_dropped():
            self.source.command("INCR", "n")
            with contextlib.suppress(FileNotFoundError):
                for path in *self.directory.glob("*.aof"), *self.directory.glob("*.base/*"):
                    self.assertEqual(seen.setdefault(path, path.read_bytes()), path.read_bytes())
            return {path.suffix for path in seen if not path.exists()} >= {".aof", ".rdb"}
        harness.await_true("old files are dropped", has_dropped, pause_s=0.2)
        follower.catches_up()
        follower.stop()
        begin = spans(self.directory)[0][0]
        self.assertLess(begin, now_ms() - 2000)
        self.restore("--until", begin)
        self.restores(all_of(self.source.port))

    def restart(self, *options):
        return self.enterContext(Follower(self.source.port, self.directory, *options))

    def test_the_retention_is_remembered(self):
        self.follow("--retain", "2s").stop()
        first = min(self.directory.glob("*.base"))
        follower = self.restart()
        follower.says("keeps 2 seconds")
        harness.await_true("the first base goes", lambda: not first.exists())

    def test_a_much_shorter_retention_waits(self):
        self.follow("--retain", "90d").stop()
        base, = self.directory.glob("*.base")
        older = shutil.copytree(base, base.with_name("20200101T000000.000Z.base"))
        moment = now_ms()
        harness.await_true("the base is too old for 1s", lambda: now_ms() > moment + 1500)
        for options in ["--retain", "1s"], []:
            follower = self.restart(*options)
            follower.says("will keep only 1 second from")
            follower.catches_up()
            follower.stop()
            self.assertTrue(older.exists())
        follower = self.restart("--retain", "180d")
        follower.says("keeps 180 days")
        follower.stop()
        (self.directory / "retain").unlink()
        self.restart("--retain", "1s").says("dropped")
        self.assertFalse(older.exists())

    def test_a_long_history_of_unknown_retention_is_not_cut_at_once(self):
        self.follow().stop()
        base, = self.directory.glob("*.base")
        shutil.copytree(base, base.with_name("20200101T000000.000Z.base"))
        (self.directory / "retain").unlink()
        self.restart().says("will keep only 7 days from")

    def test_a_clock_that_has_jumped_ahead_drops_nothing(self):
        follower = self.follow()
        follower.catches_up()
        follower.stop()
        base, = self.directory.glob("*.base")
        manifest = base / "manifest"
        manifest.write_text(re.sub(r" at \d+", " at 1600000000000", manifest.read_text()))
        for path in list(self.directory.glob("2*")):
            path.rename(path.with_name("2020" + path.name[4:]))
        base, = self.directory.glob("*.base")
        older = shutil.copytree(base, base.with_name("20190101T000000.000Z.base"))
        (self.directory / "base.open").symlink_to(older)
        self.follow()
        self.assertTrue((older / "manifest").exists())

    def test_an_expiry_that_was_lifted_in_time_does_not_count(self):
        soon = now_ms() + 1000
        with Client(self.source.port) as client:
            # The base has deadlines that are over at the restore, unless this machine is too slow.
            client.pipeline([line.split() for line in (
                f"SET old 1 PXAT {soon}", f"HSETEX fields PXAT {soon} FIELDS 2 a 1 b 2")])
            follower = self.follow()
            client.pipeline([("PEXPIREAT", "old", FAR_MS),
                             ("HPEXPIREAT", "fields", FAR_MS, "FIELDS", 1, "a")])
            soon = now_ms() + 1000
            client.pipeline([line.split() for line in (
                f"SET gone 1 PXAT {soon}", f"SET kept 1 PXAT {soon}", "HSET h a 1 b 2",
                f"HPEXPIREAT h {soon} FIELDS 2 a b")])
            client.pipeline([line.split() for line in (
                "APPEND kept 2", "PERSIST kept", "HPERSIST h FIELDS 1 a")])
        moment = follower.catches_up()
        harness.await_true("it expires", lambda: self.source.command("EXISTS", "gone") == 0)
        self.restores(all_of(self.source.port), "--until", moment)

    def test_a_cache_that_is_too_small_evicts_nothing(self):
        follower = self.follow()
        with Client(self.source.port) as client:
            client.pipeline([("SETRANGE", n, 20000, "x") for n in range(600)])
        words = ("restore", "--until", str(follower.catches_up()), self.directory)
        with harness.Server(*SMALL, "--maxmemory-policy", "allkeys-lru") as cache:
            used, = re.findall(rb"maxmemory_used:(\d+)", cache.command("INFO", "memory"))
            cache.command("CONFIG", "SET", "maxmemory", int(used) + 6000000)
            self.assertEqual(run(self.source.port, "backup", f"{self.directory}2")[0], 0)
            self.assertIn("about to evict", run(cache.port, "restore", f"{self.directory}2")[2])
            cache.command("FLUSHALL")       # an ordinary backup keeps no reserve, and may evict
            evicted, = re.findall(rb"\nevicted_keys:\d+\r", cache.command("INFO", "stats"))
            self.assertIn("about to evict", run(cache.port, *words)[2])
            cache.command("CONFIG", "SET", "maxmemory", "1gb")
            self.assertEqual(run(cache.port, *words)[0], 0)
            self.assertEqual(cache.command("DBSIZE"), 600)
            self.assertIn(evicted, cache.command("INFO", "stats"))
            cache.command("ACL", "SETUSER", "default", "-info")
            self.assertIn("without INFO", run(cache.port, *words, "--replace")[2])

    def test_a_backup_that_is_larger_than_a_cache_tells_what_was_evicted(self):
        with Client(self.source.port) as client:
            client.pipeline([("SETRANGE", n, 20000, "x") for n in range(600)])
        self.assertEqual(run(self.source.port, "backup", self.directory)[0], 0)
        self.assertNotIn("evicted", self.restore("--no-compare"))
        with harness.Server(*SMALL, "--maxmemory-policy", "allkeys-lru") as cache:
            used, = re.findall(rb"maxmemory_used:(\d+)", cache.command("INFO", "memory"))
            cache.command("CONFIG", "SET", "maxmemory", int(used) + 3000000)

            def evicted():
                return int(re.findall(rb"\nevicted_keys:(\d+)", cache.command("INFO", "stats"))[0])
            for _ in range(2):      # the second run does not count what the first has lost
                cache.command("FLUSHALL")
                before = evicted()
                status, out, err = run(cache.port, "restore", "--no-compare", self.directory)
                self.assertEqual(status, 0, out + err)
                told, = re.findall(r"evicted: (\d+) keys during the restore", out)
                self.assertLessEqual(int(told), evicted() - before)
                self.assertGreater(2 * int(told), evicted() - before)  # a few may follow

    def test_a_key_that_expires_during_a_restore_is_counted(self):
        soon = now_ms() + 1000
        self.source.command("SET", "brief", 1, "PXAT", soon)
        self.source.command("SET", "lasting", 1, "PXAT", FAR_MS)
        saved = run(self.source.port, "backup", self.directory)[1]
        self.target.command("CLIENT", "PAUSE", 600000, "WRITE")
        self.addCleanup(self.target.command, "CLIENT", "UNPAUSE")
        restores = [self.enterContext(begin(self.target.port, "restore", *options, self.directory))
                    for options in (["--replace"], ["--keep", "--no-compare"])]
        harness.await_true("it expires", lambda: now_ms() > soon, pause_s=0.1)
        self.target.command("CLIENT", "UNPAUSE")
        for restore in restores:    # on a slow machine its time is over before it is sent
            out, err = restore.communicate(timeout=harness.WAIT_S)
            self.assertEqual(restore.returncode, 0, out + err)
            self.assertEqual(re.findall(r"expired(?: during the restore)?: (\d+) keys", out),
                             ["1"] if ": 2 keys" in saved else [])

    def test_an_ordinary_backup_that_fits_is_not_refused_by_an_estimate(self):
        self.source.command("RPUSH", "list", *(random.randbytes(5000) for _ in range(1400)))
        self.assertEqual(run(self.source.port, "backup", self.directory)[0], 0)
        with harness.Server(*SMALL, "--maxmemory-policy", "allkeys-lru") as cache:
            used, = re.findall(rb"maxmemory_used:(\d+)", cache.command("INFO", "memory"))
            cache.command("CONFIG", "SET", "maxmemory", int(used) + 29000000)
            status, out, err = run(cache.port, "restore", self.directory)
            self.assertEqual(status, 0, out + err)

    def test_a_user_with_the_rights_of_the_manual_is_told_what_is_left_out(self):
        page = Path(harness.ROOT, "docs/operations/USERS.md").read_text("utf-8")
        page = " ".join(page.split())
        rules = re.findall(r"(?:A backup needs a user with|`--follow`, add)\s`(.*?)`", page)
        self.source.command("ACL", "SETUSER", "ann", "on", ">word", *" ".join(rules).split())
        follower = self.follow("--user", "ann", "-a", "word")
        self.assertRegex(follower.said, "(?s)no users.*no settings")
        self.source.command("SET", "k", "v")
        self.restores(all_of(self.source.port), "--until", follower.catches_up())
        self.refuses("users cannot be restored", "--with-users")
        follower.catches_up()
        follower.catches_up()
        self.assertLessEqual(int(re.search(rb"acl\|list:.*rejected_calls=(\d+)",
                                           self.source.command("INFO", "commandstats"))[1]), 3)

    def test_users_and_settings_are_those_of_the_moment(self):
        def view(server):
            with Client(server.port) as client:
                return client.pipeline([["ACL", "LIST"], ["CONFIG", "GET", "notify-*"]])

        def recorded(follower, text):
            harness.await_true("the change is recorded", lambda: any(
                text in one.read_bytes() for one in self.directory.glob("*.aof*")), pause_s=0.1)
            return follower.catches_up(), view(self.source)

        self.source.command("ACL", "SETUSER", "former", "on", ">one")
        follower = self.follow()
        states = [recorded(follower, b"former")]
        self.source.command("CONFIG", "SET", "notify-keyspace-events", "Ex")
        self.source.command("ACL", "DELUSER", "former")
        self.source.command("ACL", "SETUSER", "shop", "on", *(f"~shop:{n}" for n in range(300)))
        states.append(recorded(follower, b"shop"))
        follower.stop()
        states.append((now_ms(), states[-1][1]))
        self.source.command("SET", "k", "v")
        self.source.command("ACL", "SETUSER", "unwatched")
        follower = self.enterContext(Follower(self.source.port, self.directory))
        states.append(recorded(follower, b"unwatched"))
        follower.stop()
        for moment, state in states:
            with harness.Server(*SMALL) as self.target:
                self.restore("--until", moment, "--with-users", "--with-settings")
                self.assertEqual(view(self.target), state)
        changes = b"".join(one.read_bytes() for one in self.directory.glob("*.aof"))
        self.assertEqual(changes.count(b"user shop"), 2)
        for one in self.directory.glob("*.aof") if shutil.which("redis-check-aof") else ():
            subprocess.run(["redis-check-aof", one], capture_output=True, check=True)


class WrongClocks(Case):
    def state(self, port, follower, name):
        """Writes to all groups.  Returns the true time and the keys, once they are recorded."""
        with Client(port) as client:
            for n in range(40):     # a pipeline would be one commit
                client.call("SET", n, name)
        self.beats(follower, 1)
        moment = now_ms()
        self.beats(follower, 2)
        return moment, all_of(port)

    def beats(self, follower, more):
        def count():
            return sum(path.read_bytes().count(b"\n#H ") for path in self.directory.glob("*.aof*"))
        wanted = count() + more
        harness.await_true("heartbeats", lambda: count() >= wanted or follower.said, pause_s=0.1)

    def test_a_jump_ahead_costs_only_its_own_times(self):
        source = self.enterContext(harness.Server(*SMALL, "--chaos", "yes"))
        source.command("FAULT", "CLOCK", -HOUR_MS)
        with Follower(source.port, self.directory) as follower:
            follower.says("took a base")
            self.beats(follower, 2)
            self.assertLess(follower.metrics()["lag_seconds"], 1800)
            source.command("FAULT", "CLEAR")
            before = self.state(source.port, follower, "before")
            source.command("FAULT", "CLOCK", HOUR_MS)
            unclear = self.state(source.port, follower, "during")[0]
            source.command("FAULT", "CLEAR")
            after = self.state(source.port, follower, "after")
            source.command("FLUSHALL")
            self.beats(follower, 2)
        for moment, state in before, after:
            self.restores(state, "--until", moment)
        self.refuses("outside", "--until", unclear + HOUR_MS)
        said = self.restores({}, "--until", unclear, status=1)
        self.restores(before[1], "--until", *re.findall(r"first passed it: --until ([\w-]+)", said))
        (begin, end), = spans(self.directory)
        self.assertTrue(now_ms() - HOUR_MS < begin < before[0] < after[0] < end < now_ms())
        self.assertIn("a node's clock is about", listing(self.directory).stdout)

    def test_the_listed_period_has_all_of_the_wrong_times(self):
        source = self.enterContext(harness.Server(*SMALL, "--chaos", "yes"))
        with Follower(source.port, self.directory) as follower:
            follower.says("took a base")
            right = now_ms()
            self.beats(follower, 2)
            source.command("FAULT", "CLOCK", HOUR_MS)
            wrong = now_ms()
            self.beats(follower, 2)
        begin, = re.findall(r"(\S+)  a node's clock is about", listing(self.directory).stdout)
        begin_ms = round(datetime.datetime.fromisoformat(begin).timestamp() * 1000)
        self.assertIn(begin_ms, range(right, wrong + 1))

    def test_one_leader_of_several_is_ahead_while_the_base_is_taken(self):
        nodes = self.enterContext(cluster.Cluster(3, *SMALL, "--chaos", "yes",
                                                  "--clock-tolerance-ms", "0", is_sharded=True))
        nodes[1].command("FAULT", "CLOCK", HOUR_MS)
        with Follower(nodes[0].port, self.directory) as follower:
            follower.says("took a base")
            states = [self.state(nodes[0].port, follower, "ahead")]
            nodes[1].command("FAULT", "CLOCK", -HOUR_MS)
            states.append(self.state(nodes[0].port, follower, "behind"))
        for moment, state in states:
            self.restores(state, "--until", moment)


class Ledger(threading.Thread):
    """Appends numbers to lists of several groups, each number in one transaction."""
    LISTS = ("a", "b", "c", "d")

    def __init__(self, node):
        super().__init__()
        self.node, self.stopped = node, threading.Event()
        self.sent, self.acknowledged = {}, {}

    def run(self):
        with Client(self.node.port) as client:
            for n in itertools.takewhile(lambda _: not self.stopped.wait(0.02), itertools.count()):
                self.sent[n] = now_ms()
                pushes = [("RPUSH", name, n) for name in self.LISTS]
                if isinstance(client.pipeline([("MULTI",), *pushes, ("EXEC",)])[-1], list):
                    self.acknowledged[n] = now_ms()

    def goes_on(self):
        count = len(self.acknowledged) + 40
        harness.await_true("writes go on", lambda: len(self.acknowledged) >= count)

    def stop(self):
        self.stopped.set()
        self.join()


class OnThreeNodes(Case):
    def users_and_settings_come_back(self, node):
        def view():
            return [cluster.ask_until_node(node, *line.split()) for line in
                    ("ACL LIST", "CONFIG GET CLUSTER *", "CONFIG GET notify-keyspace-events")]
        states = []
        for rules, after, events in ((">word ~a* +get (%R~b* +ttl)", 777, "Ex"), ("+set", 888, "")):
            cluster.ask_until_node(node, "ACL", "SETUSER", "ann", "on", *rules.split())
            cluster.ask_until_node(node, "CONFIG", "SET", "CLUSTER", "down-replace-after", after)
            cluster.ask_until_node(node, "CONFIG", "SET", "notify-keyspace-events", events)
            harness.await_true("the setting", lambda text=str(after): text in str(view()[1]))
            harness.await_true("the events", lambda on=bool(events): bool(view()[2][1]) == on)
            states.append(view())
            self.assertEqual(run(node.port, "backup", f"{self.directory}{after}")[0], 0)
        for options, state in ([], states[1]), (["--with-users", "--with-settings"], states[0]):
            done = run(node.port, "restore", *options, f"{self.directory}777")
            self.assertEqual(done[0], 0, done)
            harness.await_true("users and settings", lambda want=state: view() == want or view())

    def test_a_killed_follower_and_a_failover_lose_nothing(self):
        nodes = self.enterContext(cluster.Quick(3, *SMALL, is_sharded=True, is_steady=True))
        self.users_and_settings_come_back(nodes[2])
        ledger = Ledger(nodes[2])
        ledger.start()
        self.addCleanup(ledger.stop)
        with Follower(nodes[0].port, self.directory) as follower:
            follower.says("took a base")
            ledger.goes_on()
        ledger.goes_on()
        with Follower(nodes[0].port, self.directory) as follower:
            follower.catches_up()
            nodes[0].kill()
            ledger.goes_on()
            ledger.stop()
            last = follower.catches_up()
        self.assertEqual(len(spans(self.directory)), 1, follower.said)
        begin = spans(self.directory)[0][0]
        final = list(map(int, cluster.ask_until_node(nodes[2], "LRANGE", "a", 0, -1)))
        for moment in *range(begin, last, (last - begin) // 6), last:
            self.restore("--until", moment)
            with Client(self.target.port) as client:
                lists = [list(map(int, client.call("LRANGE", one, 0, -1))) for one in Ledger.LISTS]
            self.assertEqual(lists, [final[:len(lists[0])]] * len(lists))
            self.assertLessEqual({n for n, at in ledger.acknowledged.items() if at < moment - 1000},
                                 set(lists[0]))
            self.assertEqual([n for n in lists[0] if ledger.sent[n] > moment + 1000], [])


if __name__ == "__main__":
    harness.main()
