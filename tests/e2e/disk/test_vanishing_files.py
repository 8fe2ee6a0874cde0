#!/usr/bin/python3
"""Files and directories vanish under running nodes, on a real file system.  More cases are in
tests/sim/disk/vanishing_files_test.c."""
import fcntl
import os
import pathlib
import shutil
import signal
import socket
import subprocess

import e2e_path  # noqa: F401
import ask
import cluster
import harness
import wire

OPTIONS = ("--partitions", "16", "--aof-segment-size", "256kb", "--appendfsync", "always")
VALUE = b"v" * 3000


def copy_over(path):
    shutil.copy(path, f"{path}.new")
    os.rename(f"{path}.new", path)


ACCIDENTS = {
    "deleted": os.unlink,
    "renamed": lambda path: os.rename(path, f"{path}.1"),
    "truncated": lambda path: os.truncate(path, 0),
    "replaced": copy_over,
}


def data_of(server):
    return pathlib.Path(server.directory, "data")


def info(server):
    with wire.Client(server.port) as client:
        return ask.info(client)


def doctor_says(server):
    return subprocess.run([harness.MINIDB_CLI, "-p", str(server.port), "doctor"],
                          capture_output=True, text=True, timeout=60).stdout


def await_log(server, words):
    harness.await_true(words, lambda: words in server.log())


def await_mended(server):
    def is_mended():
        figures = info(server)
        return figures["scrub_files_mended"] != "0" and figures["files_damaged"] == "0"
    harness.await_true("the files are saved again", is_mended)


def is_locked(path):
    with open(path, "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


class Standalone(harness.TestCase):
    def filled(self, *options):
        server = self.enterContext(harness.Server(*OPTIONS, *options))
        self.written = 0
        self.write(server, 20)
        server.command("SAVE")
        self.write(server, 100)
        return server

    def write(self, server, count):
        for _ in range(count):
            self.assertEqual(server.command("SET", self.written, VALUE), b"OK")
            self.written += 1

    def check_restart(self, server):
        server.start()
        self.assertEqual(server.command("EXISTS", *range(self.written)), self.written)

    def check_refusal(self, server):
        await_log(server, "event=files_lost")
        self.assertIn(b"-MISCONF the data directory is gone", server.command("SET", "refused", "x"))
        self.assertEqual(server.command("GET", 0), VALUE)
        self.assertEqual(info(server)["aof_last_write_status"], "err")

    def test_the_log_is_saved_again_under_writes(self):
        for name, accident in ACCIDENTS.items():
            with self.subTest(name):
                server = self.filled()
                for path in list(data_of(server).glob("*.log")):
                    accident(path)
                self.write(server, 1 if name == "replaced" else 200)
                await_mended(server)
                server.kill()
                self.check_restart(server)

    def test_a_stop_saves_what_was_lost_just_before(self):
        for name, accident in ACCIDENTS.items():
            with self.subTest(name):
                server = self.filled()
                for path in list(data_of(server).iterdir()):
                    if name != "replaced" or path.name.startswith("aof-"):
                        accident(path)
                self.write(server, 1)
                self.assertEqual(server.stop(), 0)
                self.check_restart(server)

    def test_values_on_disk_outlast_their_files(self):
        server = self.filled("--maxmemory", "32mb", "--max-data", "1gb")
        for number in range(600):
            self.assertEqual(
                server.command("SET", f"large:{number}", bytes([number % 251]) * 100000), b"OK")
        self.assertLess(int(info(server)["used_memory"]), 600 * 100000)
        for path in list(data_of(server).glob("*.mdb")) + list(data_of(server).glob("*.log")):
            path.unlink(missing_ok=True)
        self.assertEqual(server.stop(), 0)
        self.check_restart(server)
        for number in range(0, 600, 7):
            self.assertEqual(server.command("GET", f"large:{number}"),
                             bytes([number % 251]) * 100000)

    def test_touching_the_files_is_no_damage(self):
        server = self.filled()
        (data_of(server) / "lock").unlink()
        await_log(server, "event=lock_renewed")     # That look has noted the files' times.
        for path in data_of(server).iterdir():
            os.utime(path)
        self.assertEqual(server.stop(), 0)
        self.assertNotIn("file_damaged", server.log())

    def test_touched_files_are_read_slowly_but_before_a_stop(self):
        def await_look():
            lock.unlink()
            harness.await_true("the lock is back", lock.exists)

        def bytes_read():
            return int(pathlib.Path(f"/proc/{server.process.pid}/io").read_text().split()[1])

        server = self.filled("--scrub-rate", "64kb")
        lock = data_of(server) / "lock"
        for number in range(100):
            server.command("SET", f"large:{number}", os.urandom(100000))
        await_look()
        await_look()
        before = bytes_read()
        logs = sorted(data_of(server).glob("*.log"))
        for path in logs:
            os.utime(path)
        await_look()
        await_look()
        self.assertLess(bytes_read() - before, 100 * 100000 / 2)
        with open(logs[len(logs) // 2], "r+b") as file:
            file.seek(50000)
            file.write(b"damage")
        self.assertEqual(server.stop(), 0)
        self.assertIn("event=file_damaged", server.log())
        self.check_restart(server)

    def test_a_deleted_directory_is_left_to_the_operator(self):
        server = self.filled()
        data_of(server).rename(data_of(server).with_name("old"))
        shutil.rmtree(data_of(server).with_name("old"))
        self.check_refusal(server)
        self.assertRegex(doctor_says(server), "files-lost.*has been deleted or renamed")
        backup = subprocess.run([harness.MINIDB_CLI, "-h", "127.0.0.1", "-p", str(server.port),
                                 "backup", os.path.join(server.directory, "backup")],
                                capture_output=True, text=True, timeout=60)
        self.assertEqual(backup.returncode, 0, backup.stderr)
        self.assertFalse(data_of(server).exists())
        data_of(server).mkdir()
        # The first write that is accepted has to survive a crash, with all before it.
        harness.await_true("it writes", lambda: server.command("SET", self.written, "v") == b"OK")
        self.written += 1
        self.assertNotIn("files-lost", doctor_says(server))
        server.kill()
        self.check_restart(server)

    def test_another_directory_at_the_path_stays_empty(self):
        server = self.filled()
        data, away = data_of(server), data_of(server).with_name("away")
        data.rename(away)
        data.mkdir()
        self.check_refusal(server)
        before = sorted(data.iterdir())
        self.assertEqual(server.stop(), 1)
        self.assertIn("event=stop_unsaved", server.log())
        self.assertEqual(sorted(data.iterdir()), before)
        shutil.rmtree(data)
        away.rename(data)
        self.check_restart(server)

    def test_a_backup_that_is_moved_into_place_is_kept(self):
        server = self.filled()
        data, backup = data_of(server), data_of(server).with_name("backup")
        server.stop()
        shutil.copytree(data, backup)
        server.start()
        self.assertEqual(server.command("FLUSHALL"), b"OK")
        shutil.rmtree(data)
        backup.rename(data)
        self.assertEqual(server.stop(), 1)
        self.check_restart(server)

    @harness.needs("setpriv")
    def test_a_new_directory_that_the_node_may_not_use(self):
        class Plain(harness.Server):
            def command_line(self):
                drop = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
                return drop * (os.geteuid() == 0) + super().command_line()

        server = self.enterContext(Plain(*OPTIONS))
        self.written = 0
        self.write(server, 5)
        server.process.send_signal(signal.SIGSTOP)
        shutil.rmtree(data_of(server))
        data_of(server).mkdir(0)
        server.process.send_signal(signal.SIGCONT)
        self.check_refusal(server)
        data_of(server).chmod(0o700)
        await_mended(server)
        server.kill()
        self.check_restart(server)

    def test_a_deleted_lock_file_lets_nobody_in(self):
        server = self.filled()
        lock = data_of(server) / "lock"
        lock.unlink()
        second = subprocess.run([harness.MINIDB, "--port", str(harness.free_port()), "--data-dir",
                                 data_of(server)], capture_output=True, text=True, timeout=20)
        self.assertIn("another process uses this data directory", second.stderr)
        await_log(server, "event=lock_renewed")
        self.assertTrue(is_locked(lock))
        self.write(server, 1)

    def test_an_earlier_release_has_got_in(self):
        server = self.filled()
        other = data_of(server) / "other"
        with open(other, "wb") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            other.rename(data_of(server) / "lock")
            self.check_refusal(server)
        self.assertIn("another process has taken", server.log())
        self.assertEqual(server.stop(), 1)


class Members(harness.TestCase):
    def test_all_members_lose_their_logs_before_they_stop(self):
        with cluster.Quick(3, *OPTIONS) as nodes:
            cluster.ask_until(nodes, "SET", "key", "value")
            for node in nodes.nodes:
                for path in pathlib.Path(node.directory).glob("*.log"):
                    path.unlink()
            for node in nodes.nodes:
                node.signal(signal.SIGTERM)
            for node in nodes.nodes:
                self.assertEqual(node.process.wait(60), 0)
            for node in nodes.nodes:
                node.start()
            self.assertEqual(cluster.ask_until(nodes, "GET", "key"), "value")

    def test_a_leader_without_its_directory_gives_way(self):
        with cluster.Quick(3, *OPTIONS) as nodes:
            cluster.ask_until(nodes, "SET", "key", "before")
            leader = nodes.leader_of("key")
            os.rename(leader.directory, f"{leader.directory}.away")
            await_log(leader, "event=files_lost")
            cluster.await_true("another node leads",
                               lambda: nodes.leader_of("key") not in (None, leader))
            cluster.ask_until_node(leader, "SET", "key", "after")
            self.assertFalse(os.path.exists(leader.directory))
            os.rename(f"{leader.directory}.away", leader.directory)
            await_log(leader, "event=files_usable")
            self.assertEqual(cluster.ask_until(nodes, "GET", "key", "ALL"), "after")

    def test_shutdown_save_does_not_wait_for_the_directory(self):
        with cluster.Quick(3, *OPTIONS) as nodes:
            cluster.ask_until(nodes, "SET", "key", "before")
            leader = nodes.leader_of("key")
            os.rename(leader.directory, f"{leader.directory}.away")
            await_log(leader, "event=files_lost")
            # It holds its log back, so a snapshot would wait for a sync for ever.
            cluster.ask_until_node(leader, "SET", "key", "after")
            leader.has_failed = True
            with socket.create_connection(("127.0.0.1", leader.port)) as connection:
                connection.sendall(wire.encode("SHUTDOWN", "SAVE"))
                self.assertEqual(leader.process.wait(30), 1)


harness.main()
