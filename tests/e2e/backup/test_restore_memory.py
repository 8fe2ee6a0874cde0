#!/usr/bin/python3
"""What fitted the source fits a target of the same size: by restore, by import and as a standby."""

import random
import re
import signal
import subprocess
from typing import Any

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from test_backup_restore import run
from test_continuous_backup import Follower
from test_restore_key_versions import Case
from test_standby import ask, calls


def info(port: int, name: str) -> int:
    return int(re.findall(rf"\n{name}:(\d+)", ask(port, "INFO").decode())[0])


def writes(number: int) -> list[tuple[Any, ...]]:
    """Small and large keys of each type."""
    text = random.Random(number).randbytes(2000)
    name = number if number % 2 else "large"
    return [("SET", number, text), ("RPUSH", f"l{name}", text), ("SADD", f"s{name}", text),
            ("HSET", f"h{name}", number, text), ("ZADD", f"z{name}", number, text),
            ("XADD", f"x{name}", "*", "f", text)]


class Room(Case):
    def fill(self, port: int) -> None:
        """Until it refuses or evicts."""
        with wire.Client(port) as client:
            for at in range(0, 5000, 100):
                batch = (write for number in range(at, at + 100) for write in writes(number))
                if str(client.call(*calls(*batch))).startswith("-") or info(port, "evicted_keys"):
                    return
        self.fail("it never gets full")

    def follows(self, applier: "subprocess.Popen[str]", source: int, standby: int) -> None:
        cluster.await_true("the standby has all keys", lambda: applier.poll() is not None or
                           ask(standby, "DBSIZE") == ask(source, "DBSIZE"))
        if applier.poll() is not None:
            self.fail(applier.communicate())

    def has_its_limit(self, port: int) -> None:
        cluster.await_true("the room is given back",
                           lambda: info(port, "maxmemory_effective") == info(port, "maxmemory"))

    def test_a_full_node_is_copied_in_every_way(self) -> None:
        options = "--maxmemory", "24mb"
        source, directory = self.server(*options).port, self.directory()
        self.fill(source)
        self.tool(source, "backup", directory)
        for target in self.server(*options).port, self.nodes(*options, groups="4")[0].port:
            for words in ("restore", directory), ("import", f"127.0.0.1:{source}"):
                self.assertIn(f"compared: {ask(source, 'DBSIZE')} keys", self.tool(target, *words))
                self.has_its_limit(target)
                ask(target, "FLUSHALL")
            self.follows(self.applier(source, target), source, target)
            ask(target, "STANDBY", "PROMOTE")
            self.has_its_limit(target)

    def test_a_full_cache_is_followed_and_restored(self) -> None:
        options = "--maxmemory", "24mb", "--maxmemory-policy"
        source, directory = self.server(*options, "allkeys-lru").port, self.directory()
        standby = self.nodes(*options, "volatile-lru", groups="1")[0].port
        applier = self.applier(source, standby)
        with wire.Client(source) as client:
            client.pipeline([("SETRANGE", number, 10000, "x") for number in range(3000)])
        self.follows(applier, source, standby)
        with Follower(source, directory) as follower:
            follower.catches_up()
        target = self.server(*options, "allkeys-lru").port
        self.assertNotIn("evicted", self.tool(target, "restore", directory))
        self.has_its_limit(target)

    def test_a_cache_with_values_on_disk_is_restored_up_to_max_data(self) -> None:
        source, directory = self.server().port, self.directory()
        with wire.Client(source) as client:
            client.pipeline([("SETRANGE", number, 10000, "x") for number in range(3000)])
        self.tool(source, "backup", directory)
        target = self.server("--partitions", "16", "--maxmemory", "24mb", "--max-data", "16mb",
                             "--maxmemory-policy", "allkeys-lru").port
        self.assertIn("about to evict", run(target, "restore", directory)[2])
        self.assertEqual(info(target, "evicted_keys"), 0)
        ask(target, "FLUSHALL")
        ask(target, "CONFIG", "SET", "max-data", "48mb")
        self.assertIn("compared: 3000 keys", self.tool(target, "restore", directory))

    def test_the_keys_of_a_cache_are_not_evicted_unless_allowed(self) -> None:
        source, directory = self.server().port, self.directory()
        with wire.Client(source) as client:
            client.pipeline([("SETRANGE", number, 20000, "x") for number in range(600)])
        self.tool(source, "backup", directory)
        file, address = f"{directory}/all.rdb", f"127.0.0.1:{source}"
        self.tool(source, "backup", "--for", "redis-7.0", file)
        target = self.server("--partitions", "16", "--maxmemory-policy", "allkeys-lru").port
        ask(target, "CONFIG", "SET", "maxmemory", info(target, "maxmemory_used") + 8_000_000)
        own = [f"own{number}" for number in range(100)]
        for words in (("restore", "--keep", directory), ("restore", "--replace", directory),
                      ("import", "--keep", file), ("import", "--replace", address),
                      ("import", "--databases", "0", address)):
            with self.subTest(words), wire.Client(target) as client:
                client.pipeline([("FLUSHALL",), ("SELECT", int("--databases" in words)),
                                 *(("SETRANGE", key, 20000, "x") for key in own)])
                status, _, err = run(target, *words)
                self.assertEqual((status, client.call("EXISTS", *own)), (1, len(own)))
                self.assertIn("--allow-eviction", err)
                self.tool(target, *words, "--allow-eviction", "--no-compare")
        ask(target, "FLUSHALL")     # An empty cache has nothing to lose.
        self.tool(target, "import", "--replace", "--no-compare", file)

    def test_one_of_several_leaders_takes_a_string_of_most_of_the_limit(self) -> None:
        options = "--maxmemory", "80mb"
        source, directory = self.server(*options).port, self.directory()
        ask(source, "SET", "huge", b"x" * (60 << 20))
        self.tool(source, "backup", directory)
        target = self.nodes(*options, groups="4")[0].port
        self.assertIn("compared: 1 keys", self.tool(target, "restore", directory))

    def test_a_collection_is_not_refused_by_an_estimate(self) -> None:
        source, directory = self.server().port, self.directory()
        with wire.Client(source) as client:
            client.pipeline([write for n in range(0, 8000, 2) for write in writes(n)[1:]])
        self.tool(source, "backup", directory)
        for key in "llarge", "slarge", "hlarge", "zlarge", "xlarge":
            target = self.server("--maxmemory-policy", "allkeys-lru").port
            used, words = info(target, "maxmemory_used"), ("restore", "--match", key, directory)
            ask(target, "CONFIG", "SET", "maxmemory", used + 6_000_000)
            self.assertIn("about to evict", run(target, *words)[2])
            ask(target, "CONFIG", "SET", "maxmemory", used + 30_000_000)
            self.assertIn("compared: 1 keys", self.tool(target, *words))

    def test_a_standby_beyond_its_room_goes_on_if_the_source_makes_room(self) -> None:
        source = self.server("--changes-backlog", "256mb").port
        standby = self.server("--maxmemory", "8mb").port
        applier = self.applier(source, standby)
        ask(source, "SET", "huge", b"x" * (74 << 20))
        self.follows(applier, source, standby)
        applier.send_signal(signal.SIGSTOP)     # so that it gets these commits together
        for words in ("DEL", "huge"), ("SET", "a", 1), ("SET", "b", 1):
            ask(source, *words)
        applier.send_signal(signal.SIGCONT)
        self.follows(applier, source, standby)
        ask(source, "SET", "huge", b"x" * (74 << 20))
        ask(source, "SET", "c", 1)
        self.assertIn("OOM", applier.communicate(timeout=harness.WAIT_S)[1])

    def test_room_that_is_not_given_back_ends_by_itself(self) -> None:
        port = self.server("--maxmemory", "1gb").port
        ask(port, "STANDBY", "ROOM", 600000)
        cluster.await_true("it has room", lambda: info(port, "maxmemory_effective") == 5 << 28)
        ask(port, "STANDBY", "ROOM", 200)
        self.has_its_limit(port)


if __name__ == "__main__":
    harness.main()
