#!/usr/bin/python3
"""Data on its way out of a cluster and into one: minidb-cli backup, restore and import.  What has
arrived is asked for with the commands of clients, and compared with what redis-server answers."""

import glob
import hashlib
import os
import pathlib
import random
import re
import resource
import shlex
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time
import unittest

import e2e_path  # noqa: F401
import cluster
import harness
import wire
from relay import NO_LIMIT, Relay
from test_dump import TEXTS, contents, values

FAR_MS = 4102444800000
CORPUS = os.path.join(harness.ROOT, "tests", "fuzz", "corpus", "rdb")

# However slow the machine is, no write is given up and then takes effect in a later test.
NODES = cluster.Quick(3, "--partitions", "32", "--request-timeout", "60000",
                      "--appendfsync", "everysec")
STATE = tempfile.TemporaryDirectory(prefix="minidb-state-")  # what an interrupted run leaves
os.environ["XDG_STATE_HOME"] = STATE.name


def setUpModule():
    unittest.enterModuleContext(NODES)


class Client(wire.Client):
    """What was not done because another node leads now is asked again."""

    def call(self, *words):
        replies = []

        def is_answered():
            replies.append(wire.Client.call(self, *words))
            error = str(replies[-1]) if isinstance(replies[-1], wire.Error) else ""
            may_be_in_part = words[0] == "FLUSHALL" and error.startswith("-UNKNOWN")
            return error if may_be_in_part or error.startswith("-NOQUORUM") else True
        harness.await_true(f"{words[0]} is answered", is_answered)
        return replies[-1]


def ask(*words):
    with Client(NODES[0].port) as client:
        return client.call(*words)


def begin(port, *words, **options):
    return subprocess.Popen([harness.MINIDB_CLI, "-p", str(port), *words], text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options)


def run(port, *words, **options):
    """-> exit status, output, errors"""
    process = begin(port, *words, **options)
    out, err = process.communicate(timeout=harness.WAIT_S * 2)
    return process.returncode, out, err


def all_of(port, databases=range(16)):
    """(database, key) -> type, contents, time of expiry"""
    found = {}
    with Client(port) as client:
        for database in databases:
            client.call("SELECT", database)
            for key in client.call("KEYS", "*"):
                kind = client.call("TYPE", key)
                if kind == b"stream":
                    groups = client.call("XINFO", "GROUPS", key)
                    value = [client.call("XRANGE", key, "-", "+"), groups,
                             [client.call("XPENDING", key, group[1]) for group in groups]]
                else:
                    value = client.call("GET", key) if kind == b"string" else contents(client, key)
                if len(repr(value)) > 200:  # differences are to be read by people
                    value = hashlib.sha256(repr(value).encode()).hexdigest()
                found[database, key] = kind, value, client.call("PEXPIRETIME", key)
    return found


def add_stream(client, key, count, size):
    for i in range(count):
        client.call("XADD", key, f"{i + 1}-{i}", "name", "x" * size, f"f{i % 7}", i)
    client.call("XDEL", key, "2-1")
    client.call("XGROUP", "CREATE", key, "g", "0")
    client.call("XREADGROUP", "GROUP", "g", "consumer", "COUNT", 3, "STREAMS", key, ">")


def fill(port):
    """Every type and encoding, expiries, three databases."""
    with Client(port) as client:
        for number, text in enumerate(TEXTS):
            client.call("SET", f"text{number}", text)
            client.call("SET", b"odd{}\r\n\xff%d" % number, number)
        for database in 0, 3, 15:
            client.call("SELECT", database)
            for words in values().values():
                client.call(*words)
            add_stream(client, "stream", 200, 5)
            client.call("SET", "expires", database, "PXAT", FAR_MS + database)
            client.call("PEXPIREAT", "hash", FAR_MS)


# ── RDB files of our own ──────────────────────────────────────────────────────────────────────────

def rdb_string(data):
    return b"\x80" + struct.pack(">I", len(data)) + data


def rdb_file(path, records, version):
    """records: key, then the value as DUMP has it without its end.  No checksum."""
    with open(path, "wb") as file:
        file.write(b"REDIS%04d" % version)
        for key, value in records:
            file.write(value[:1] + rdb_string(key) + value[1:])
        file.write(b"\xff" + (bytes(8) if version >= 5 else b""))


class Import(harness.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.redis = cls.enterClassContext(harness.Server(kind="redis"))
        fill(cls.redis.port)
        cls.redis.command("SAVE")
        cls.file = os.path.join(cls.redis.directory, "dump.rdb")
        cls.expected = all_of(cls.redis.port)

    def setUp(self):
        ask("FLUSHALL")

    def test_file(self):
        status, out, err = run(NODES[0].port, "import", self.file)
        self.assertEqual((status, err), (0, ""), out)
        self.assertIn(f"compared: {len(self.expected)} keys are equal", out)
        self.assertEqual(all_of(NODES[1].port), self.expected)

    def test_large_values(self):
        """No single request can carry them."""
        with harness.Server(kind="redis") as redis:
            with Client(redis.port) as client:
                add_stream(client, "stream", 10, 1 << 20)
                for command in "RPUSH", "SADD":
                    client.call(command, command, *(f"{i}:".ljust(30) for i in range(45000)))
                client.call("HSET", "hash", *range(10 ** 8, 10 ** 8 + 240000))
                client.call("ZADD", "zset", *range(10 ** 8, 10 ** 8 + 160000))
                client.call("PEXPIREAT", "zset", FAR_MS)
            status, out, err = run(NODES[2].port, "import", f"127.0.0.1:{redis.port}")
            self.assertEqual((status, err), (0, ""), out)
            self.assertEqual(all_of(NODES[1].port), all_of(redis.port))
            self.assertEqual(ask("DBSIZE"), 5)

    def test_running_redis(self):
        with harness.Server() as server:
            status, out, err = run(server.port, "import", f"127.0.0.1:{self.redis.port}")
            self.assertEqual((status, err), (0, ""), out)
            self.assertEqual(all_of(server.port), self.expected)

    def test_followed_redis(self):
        """Clients write to the old server until they move, and none of it is missing."""
        chance = random.Random(5)
        steps = [lambda key: ("SET", key, chance.randrange(1000)), lambda key: ("DEL", key),
                 lambda key: ("SET", key, "x", "PX", chance.choice([1, 10 ** 9])),
                 lambda key: ("RPUSH", "l" + key, "a"), lambda key: ("SADD", "s" + key, "a", "b"),
                 lambda key: ("SPOP", "s" + key), lambda key: ("RENAME", "l" + key, "m" + key),
                 lambda key: ("INCR", key), lambda key: ("SELECT", chance.choice([0, 3]))]
        is_over = threading.Event()
        with harness.Server("--repl-diskless-sync-delay", "0", kind="redis") as redis:
            fill(redis.port)

            def write():
                with Client(redis.port) as client:
                    while not is_over.is_set():
                        client.call(*chance.choice(steps)(f"k{chance.randrange(80)}"))
            writer = threading.Thread(target=write)
            writer.start()
            process = begin(NODES[0].port, "import", "--follow", f"127.0.0.1:{redis.port}")
            lines = [process.stdout.readline(), process.stdout.readline()]
            is_over.set()
            writer.join()
            self.assertRegex("".join(lines), "keys written.*\nfollows: all is here")
            process.send_signal(signal.SIGINT)
            out, err = process.communicate(timeout=harness.WAIT_S)
            self.assertEqual((process.returncode, err), (0, ""), out)
            self.assertRegex(out, r"followed: \d+ changes")
            with Client(redis.port) as client:
                self.assertEqual(client.call("CONFIG", "GET", "notify-keyspace-events")[1], b"")
            self.assertEqual(all_of(NODES[1].port), all_of(redis.port))

    def test_rate_limit(self):
        """What is refused for now comes later."""
        with harness.Server("--rate-limit-node", "1000") as server:
            path = os.path.join(server.directory, "many.rdb")
            rdb_file(path, [(b"%d" % i, b"\x00" + rdb_string(b"v")) for i in range(1200)], 9)
            status, out, err = run(server.port, "import", "--no-compare", path)
            self.assertEqual((status, err), (0, ""), out)
            server.command("RATELIMIT", "NODE", 0)
            self.assertEqual(server.command("DBSIZE"), 1200)

    def test_databases(self):
        status, out, err = run(NODES[0].port, "import", "--databases", "3,15", self.file)
        self.assertEqual((status, err), (0, ""), out)
        self.assertEqual(all_of(NODES[0].port),
                         {place: value for place, value in self.expected.items() if place[0] > 0})

    def test_old_encodings(self):
        """redis-server reads the same file."""
        records = []
        for name in sorted(glob.glob(os.path.join(CORPUS, "*"))):
            with open(name, "rb") as file:
                value = file.read()
            if value[0] < 20 and value[0] != 7:  # what is above came with 7.2; 7 needs a module
                records.append((os.path.basename(name).encode(), value))
        with tempfile.TemporaryDirectory() as directory:
            path = os.path.join(directory, "dump.rdb")
            rdb_file(path, records, 6)
            with harness.Server(kind="redis", directory=directory) as redis:
                expected = all_of(redis.port)
            for version in 6, 12:
                rdb_file(path, records, version)
                ask("FLUSHALL")
                status, out, err = run(NODES[0].port, "import", path)
                self.assertEqual(err, "", out)
                found = all_of(NODES[0].port)
                self.assertEqual({key: found.get(key) for key in expected}, expected)
                self.assertGreater(len(expected), 12)

    def test_what_has_no_place_is_named(self):
        with harness.Server(kind="redis") as redis:
            redis.command("SET", "before", 1)
            redis.command("RPUSH", "long" * 20000, "x")
            redis.command("SET", "behind", 2)
            redis.command("SAVE")
            file = os.path.join(redis.directory, "dump.rdb")
            for source in file, f"127.0.0.1:{redis.port}":
                ask("FLUSHALL")
                status, out, err = run(NODES[0].port, "import", source)
                self.assertEqual((status, err), (1, ""))
                self.assertRegex(out, 'not taken: 1 keys, the first is "long')
                self.assertEqual(ask("MGET", "before", "behind"), [b"1", b"2"])

    def test_keys_that_exist(self):
        node = NODES[0]
        ask("SET", "text0", "mine")
        ask("SET", "other", "mine")
        status, out, err = run(node.port, "import", self.file)
        self.assertEqual((status, out), (1, ""))
        self.assertRegex(err, r"^minidb-cli: database 0 has 2 keys already; .*--keep.*\n$")
        self.assertEqual(ask("DBSIZE"), 2)
        status, out, err = run(node.port, "import", self.file, "--keep")
        self.assertEqual((status, err), (0, ""), out)
        self.assertIn("kept: 1 keys that existed", out)
        self.assertEqual(ask("GET", "text0"), b"mine")
        status, out, err = run(node.port, "import", "--replace", self.file)
        self.assertEqual((status, err), (0, ""), out)
        self.assertEqual(ask("GET", "text0"), b"")
        self.assertEqual(ask("GET", "other"), b"mine")

    def test_damaged_files(self):
        with open(self.file, "rb") as file:
            whole = file.read()
        changed = bytearray(whole)
        changed[len(whole) // 2] ^= 16
        cases = {"half": whole[:len(whole) // 2], "end": whole[:-9], "head": whole[:5],
                 "empty": b"", "changed": bytes(changed), "text": b"SET a b\r\n",
                 "newer": b"REDIS0099" + whole[9:]}
        with tempfile.TemporaryDirectory() as directory:
            for name, data in cases.items():
                path = os.path.join(directory, name)
                with open(path, "wb") as file:
                    file.write(data)
                status, out, err = run(NODES[0].port, "import", path)
                self.assertEqual((status, out), (1, ""), name)
                self.assertRegex(err, rf"^minidb-cli: {re.escape(path)}: [^\n]+\n$")
                self.assertEqual(ask("DBSIZE"), 0, name)

    def test_nobody_or_somebody_else_there(self):
        nobody = self.enterContext(socket.socket())     # ours, and does not listen
        nobody.bind(("127.0.0.1", 0))
        for address in (f"127.0.0.1:{nobody.getsockname()[1]}", "/nowhere/dump.rdb",
                        f"127.0.0.1:{self.enterContext(Relay(nobody.getsockname()[1])).port}"):
            status, out, err = run(NODES[0].port, "import", address)
            self.assertEqual((status, out), (1, ""), address)
            self.assertRegex(err, r"^minidb-cli: [^\n]+\n$")


class Help(harness.TestCase):
    def test_each_command_has_its_own_with_examples_that_it_accepts(self):
        home = self.enterContext(tempfile.TemporaryDirectory())
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        own = {"backup": "--retain", "restore": "--match", "import": "--source-user"}
        for task, option in own.items():
            text = run(port, task, "--help")[1]
            self.assertEqual([one for one in (*own.values(), "--scan") if one in text], [option])
            examples = re.findall(rf"(?m)^    minidb-cli (?:-h db1 )?({task} .*)", text)
            self.assertGreaterEqual(len(examples), 3)
            for line in examples:
                line = re.sub(r"\w+:\d+$", f"127.0.0.1:{port}", line).replace("/backups/", "")
                status, _, errors = run(port, *shlex.split(line), cwd=home)
                self.assertEqual(status, 1, errors)     # Wrong usage would give 2.


def states():
    return set(pathlib.Path(STATE.name).glob("minidb/*"))


def saved_keys(earlier):
    """The keys that a running import has written, by the sixth line of its state."""
    files = [path for path in states() - earlier if path.suffix != ".new"]
    return sum(int(path.read_bytes().split(b"\n")[5]) for path in files)


class Interrupted(harness.TestCase):
    """A node that dies, and a client that is killed, while many keys are on their way."""
    KEYS = 20000
    SOME_BYTES = 60000      # of each of four connections: together less than a third of the keys

    @classmethod
    def setUpClass(cls):
        cls.directory = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.file = os.path.join(cls.directory, "many.rdb")
        rdb_file(cls.file, [(b"key%d" % i, b"\x00" + rdb_string(b"value%d" % i))
                            for i in range(cls.KEYS)], 9)

    def check(self, port):
        with Client(port) as client:
            self.assertEqual(client.call("DBSIZE"), self.KEYS)
            for i in range(0, self.KEYS, 997):
                self.assertEqual(client.call("GET", f"key{i}"), b"value%d" % i)

    def test_client_is_killed(self):
        with harness.Server() as server, Relay(server.port, self.SOME_BYTES) as relay:
            process = begin(relay.port, "import", self.file)
            relay.await_stuck()
            harness.await_true("keys arrive", lambda: server.command("EXISTS", "key0") == 1)
            process.kill()
            process.communicate()
            self.assertLess(server.command("DBSIZE"), self.KEYS)
            relay.allowance = NO_LIMIT
            status, out, err = run(relay.port, "import", self.file)
            self.assertEqual((status, err), (0, ""), out)
            self.assertIn("goes on behind the first", out)
            self.check(server.port)

    def test_after_a_long_pause_it_goes_on_only_if_told(self):
        earlier, last = states(), f"key{self.KEYS - 1}"
        with harness.Server() as server:
            server.command("ACL", "SETUSER", "default", "resetkeys", "~key?", "~key??", "~key???")
            self.assertIn("NOPERM", run(server.port, "import", self.file)[2])
            server.command("ACL", "SETUSER", "default", "allkeys")
            server.command("SET", last, "new")
            saved, = states() - earlier
            os.utime(saved, (time.time() - 3600,) * 2)
            status, _, err = run(server.port, "import", self.file)
            self.assertEqual((status, server.command("GET", last)), (1, b"new"))
            self.assertIn("add --resume", err)
            self.assertIn("goes on behind", run(server.port, "import", "--resume", self.file)[1])
            self.check(server.port)

    def begins_anew_after_a_flush(self, keys, others):
        file = os.path.join(self.directory, "long-key.rdb")
        allowance, earlier = 300 * (len(keys[-1]) + 150), states()
        rdb_file(file, [(key, b"\x00" + rdb_string(b"v" * 100)) for key in keys], 9)
        with harness.Server() as server, Relay(server.port, allowance) as relay:
            process = begin(relay.port, "import", file, "--replace")
            relay.await_stuck()
            time.sleep(1.1)     # An import saves its progress once a second.
            harness.await_true("it saves its progress", lambda: (
                saved_keys(earlier) > 0 or relay.break_if_stuck()))
            process.kill()
            process.communicate()
            relay.allowance = NO_LIMIT
            harness.await_true("its connections end", lambda: (
                b"connected_clients:1\r" in server.command("INFO", "clients")))
            server.command("FLUSHALL")
            for key in others:
                server.command("SET", key, "v")
            status, out, err = run(relay.port, "import", file, "--replace")
            self.assertEqual((status, err), (0, ""), out)
            self.assertIn("begins anew", out)
            self.assertEqual(server.command("DBSIZE"), len(keys) + len(others))

    def test_it_begins_anew_although_its_first_key_is_long(self):
        self.begins_anew_after_a_flush([b"k" * 600, *(b"key%d" % i for i in range(self.KEYS))],
                                       ["other"])

    def test_it_begins_anew_although_no_key_can_be_its_witness(self):
        self.begins_anew_after_a_flush([b"%0600d" % i for i in range(self.KEYS)], [])

    def test_node_dies(self):
        """The one that was named goes while keys come in, another while they go out again."""
        backup = os.path.join(self.directory, "backup")
        ask("FLUSHALL")
        with Relay(NODES[0].port, self.SOME_BYTES) as relay:
            process = begin(relay.port, "import", self.file)
            relay.await_stuck()
            NODES[0].kill()
        out, err = process.communicate(timeout=harness.WAIT_S * 2)
        self.assertEqual((process.returncode, err), (0, ""), out)
        self.assertIn(f"compared: {self.KEYS} keys are equal", out)
        self.check(NODES[1].port)
        NODES[0].start()
        NODES.wait_settled()
        # While the settings are read, and after a few partitions a connection.
        for allowance, directory in (120, backup + "-early"), (220, backup):
            with Relay(NODES[1].port, allowance=allowance) as relay:
                process = begin(relay.port, "backup", directory)
                relay.await_stuck()
                NODES[1].kill()
            out, err = process.communicate(timeout=harness.WAIT_S * 2)
            self.assertEqual((process.returncode, err), (0, ""), out)
            NODES[1].start()
            NODES.wait_settled()
        with harness.Server() as server:
            status, out, err = run(server.port, "restore", backup)
            self.assertEqual((status, err), (0, ""), out)
            self.check(server.port)


class Outage(harness.TestCase):
    def test_a_backup_saves_what_can_be_read(self):
        with cluster.Quick(3, "--partitions", "32", "--replication-factor", "2",
                           "--request-timeout", "2000", is_steady=True) as nodes, \
                tempfile.TemporaryDirectory() as directory:
            shards = nodes[0].json({"type": "CLUSTER", "command": "SHARDS"})["data"]
            lost = [shard["partition"] for shard in shards
                    if "n3" in [replica["id"] for replica in shard["replicas"]]]
            nodes[2].kill()
            status, _, errors = run(nodes[0].port, "backup", directory)
            self.assertEqual(status, 1)
            self.assertIn(f"not saved: {' '.join(map(str, lost))} (NOQUORUM", errors)
            self.assertIn("backup --local", errors)
            self.assertEqual(len(glob.glob(f"{directory}/*.rdb")), 32 - len(lost))
            nodes[2].start()
            self.assertEqual(run(nodes[0].port, "backup", directory)[0], 0)
            self.assertEqual(len(glob.glob(f"{directory}/*.rdb")), 32)


class Backup(harness.TestCase):
    def setUp(self):
        ask("FLUSHALL")
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        self.backup = os.path.join(self.directory, "backup")

    def restored(self, server, *options):
        status, out, err = run(server.port, "restore", self.backup, *options)
        self.assertEqual((status, err), (0, ""), out)
        return out

    def test_every_type(self):
        """To a cluster of another size, and redis-server takes the files for its own."""
        fill(NODES[0].port)
        expected = all_of(NODES[2].port)
        status, out, err = run(NODES[1].port, "backup", self.backup)
        self.assertEqual((status, err), (0, ""), out)
        self.assertIn(f"{len(expected)} keys", out)
        with harness.Server("--requirepass", "s") as server:
            status, out, err = run(server.port, "restore", self.backup, env={
                **os.environ, "MINIDB_PASSWORD": "s"})
            self.assertEqual((status, err), (0, ""), out)
            with Client(server.port) as client:
                client.call("AUTH", "s")
                client.call("CONFIG", "SET", "requirepass", "")
            self.assertEqual(all_of(server.port), expected, "restored")
        with harness.Server("--enable-debug-command", "yes", kind="redis") as redis:
            for file in glob.glob(os.path.join(self.backup, "*.rdb")):
                shutil.copy(file, os.path.join(redis.directory, "dump.rdb"))
                self.assertEqual(redis.command("DEBUG", "RELOAD", "NOSAVE", "NOFLUSH"), b"OK")
            self.assertEqual(all_of(redis.port), expected, "in redis-server")

    def test_one_moment(self):
        """What one transaction writes into a partition is in the backup together, or not at all;
        large lists are read in many pieces."""
        tags, items = ["a", "b", "c", "d"], 30000
        with Client(NODES[0].port) as client:
            for tag in tags:
                client.call("RPUSH", f"{{{tag}}}list", *(f"{i}:".ljust(40) for i in range(items)))
                client.call("SET", f"{{{tag}}}count", items)
        is_over = threading.Event()

        def write(tag):
            with Client(NODES[1].port) as client:
                while not is_over.is_set():
                    client.send(wire.encode("MULTI") + wire.encode("LPUSH", f"{{{tag}}}list", "x") +
                                wire.encode("INCR", f"{{{tag}}}count") + wire.encode("EXEC"))
                    for _ in range(4):
                        client.reply()
        writers = [threading.Thread(target=write, args=(tag,)) for tag in tags]
        for writer in writers:
            writer.start()
        try:
            harness.await_true("all write", lambda: all(
                int(ask("GET", f"{{{tag}}}count")) > items for tag in tags))
            status, out, err = run(NODES[0].port, "backup", self.backup)
        finally:
            is_over.set()
            for writer in writers:
                writer.join()
        self.assertEqual((status, err), (0, ""), out)
        with harness.Server() as server:
            self.restored(server)
            for tag in tags:
                count = int(server.command("GET", f"{{{tag}}}count"))
                self.assertEqual(server.command("LLEN", f"{{{tag}}}list"), count)
                self.assertGreater(count, items)

    def test_full_disk(self):
        """The same command goes on where it stopped."""
        with Client(NODES[0].port) as client:
            for i in range(400):
                client.call("SET", f"k{i}", "x" * 100)
            client.call("SET", "large", os.urandom(1 << 20))

        def limit():
            resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 19, resource.RLIM_INFINITY))
        status, out, err = run(NODES[0].port, "backup", self.backup, preexec_fn=limit)
        self.assertEqual(status, 1, out)
        self.assertRegex(err, r"^minidb-cli: [^\n]+\.rdb: File too large[^\n]*\n$")
        status, _, err = run(NODES[0].port, "restore", self.backup)
        self.assertEqual(status, 1)
        self.assertRegex(err, r"^minidb-cli: [^\n]+: the backup is not finished[^\n]*\n$")
        status, out, err = run(NODES[0].port, "backup", self.backup)
        self.assertEqual((status, err), (0, ""), out)
        with harness.Server() as server:
            self.restored(server)
            self.assertEqual(server.command("DBSIZE"), 401)
        status, out, err = run(NODES[0].port, "backup", self.backup)
        self.assertEqual((status, out), (1, ""))
        self.assertIn("complete backup already", err)

    def test_damage_is_named(self):
        """By file and place; nothing is written."""
        with Client(NODES[0].port) as client:
            client.call("SET", "large", os.urandom(3 << 20))
        status, out, err = run(NODES[0].port, "backup", self.backup)
        self.assertEqual((status, err), (0, ""), out)
        path = max(glob.glob(os.path.join(self.backup, "*.rdb")), key=os.path.getsize)
        with open(path, "r+b") as file:
            file.seek((2 << 20) + 5)
            byte = file.read(1)[0]
            file.seek((2 << 20) + 5)
            file.write(bytes([byte ^ 1]))
        with harness.Server() as server:
            status, out, err = run(server.port, "restore", self.backup)
            self.assertEqual((status, out), (1, ""))
            self.assertRegex(err, rf"^minidb-cli: {re.escape(path)}: [^\n]+ at byte 2097152 .+\n$")
            self.assertEqual(server.command("DBSIZE"), 0)
            os.unlink(path)
            status, out, err = run(server.port, "restore", self.backup)
            self.assertEqual((status, out), (1, ""))
            self.assertRegex(err, rf"^minidb-cli: {re.escape(path)}: No such file[^\n]+\n$")


if __name__ == "__main__":
    harness.main()
