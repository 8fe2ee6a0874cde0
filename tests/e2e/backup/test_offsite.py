#!/usr/bin/python3
"""minidb-offsite: the copy restores, whatever has become of the directory or of a round.

The rclone on the PATH copies.  The S3 server is `rclone serve s3` of $RCLONE_SERVER, 1.65 or later.
"""
import http.client
import http.server
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading
from pathlib import Path

import e2e_path  # noqa: F401
import cluster
import harness
from test_backup_restore import all_of
from test_continuous_backup import SMALL, Case, Follower, listing, scramble, spans

OFFSITE = os.path.join(harness.ROOT, "dist", "offsite.sh")
SERVER = os.environ.get("RCLONE_SERVER", f"{harness.ROOT}/build/peers/rclone/bin/rclone")
KEYS = ("test-key", "test-secret")


def files(directory):
    return {str(path.relative_to(directory)): path.stat().st_size
            for path in directory.rglob("2*Z.*") if path.is_file()} | {
        str(path.relative_to(directory)): path.stat().st_size
        for path in directory.rglob("2*Z.base/*")}


def bases(directory):
    return sorted(path.name for path in directory.glob("*.base"))


def source_of(directory):
    return (directory / bases(directory)[-1] / "position").read_text()[:8]


def record(server, directory, seed, *options, until=lambda: True):
    """Leaves the last increment open.  Returns the state at its end."""
    with Follower(server.port, directory, *options) as follower:
        follower.says("records the changes")
        scramble(server.port, seed)
        harness.await_true("it has recorded enough", until)
        follower.catches_up()
    return all_of(server.port)


@harness.needs("rclone")
class Copying(Case):
    def setUp(self):
        super().setUp()
        self.home = self.directory.parent
        self.local, self.bucket = self.home / "the backup", self.home / "bucket"
        self.remote = str(self.bucket)
        (self.home / "bin").mkdir()
        (self.home / "bin/minidb-cli").symlink_to(harness.MINIDB_CLI)
        (self.home / "rclone.conf").touch()
        self.env = {"PATH": f"{self.home}/bin:{os.environ['PATH']}", "HOME": str(self.home),
                    "RCLONE_CONFIG": str(self.home / "rclone.conf"), "TMPDIR": str(self.home)}

    def begin(self, *options):
        process = subprocess.Popen(
            [OFFSITE, "--metrics-file", self.home / "metrics", *options, self.local, self.remote],
            env=self.env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            umask=0o022)
        self.addCleanup(process.communicate, timeout=harness.WAIT_S)
        self.addCleanup(process.terminate)
        return process

    def copy(self, *options, status=0):
        process = self.begin(*options)
        said = process.communicate(timeout=harness.WAIT_S)[0]
        self.assertEqual(process.returncode, status, said)
        return said

    def metrics(self):
        return {name: int(value) for name, value in re.findall(
            r"(?m)^minidb_offsite_(\w+)_timestamp_seconds (\d+)$",
            (self.home / "metrics").read_text())}

    def rclone(self, *words):
        return subprocess.run(["rclone", *words], env=self.env, text=True, check=True,
                              stdout=subprocess.PIPE, timeout=harness.WAIT_S).stdout


class BadDays(Copying):
    """Of one source the directory as it was early, and late when all of that had been dropped."""
    server: harness.Server
    early: Path
    late: Path
    early_state: dict
    late_state: dict

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        home = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.early, cls.late = home / "early", home / "late"
        cls.server = cls.enterClassContext(harness.Server(*SMALL))
        cls.early_state = record(cls.server, cls.late, 1)
        shutil.copytree(cls.late, cls.early)
        cls.late_state = record(cls.server, cls.late, 2, "--retain", "2s",
                                until=lambda: bases(cls.early)[0] not in bases(cls.late))

    def setUp(self):
        super().setUp()
        self.directory = self.bucket / source_of(self.early)
        shutil.copytree(self.early, self.directory)
        self.becomes(self.late)

    def becomes(self, directory):
        shutil.rmtree(self.local, ignore_errors=True)
        shutil.copytree(directory, self.local)

    def before_rclone(self, lines):
        wrapper = self.home / "bin/rclone"
        wrapper.write_text(f'#!/bin/bash\nreal={shutil.which("rclone")}\n{lines}\n'
                           'exec $real "$@"\n')
        wrapper.chmod(0o755)

    def assert_has(self, directory):
        self.assertLessEqual(files(directory).items(), files(self.directory).items())

    def test_an_empty_or_missing_directory_removes_nothing_and_is_no_success(self):
        shutil.rmtree(self.local)
        self.copy("--retain", "1s", status=1)
        self.local.mkdir()
        self.assertIn("has no base", self.copy("--retain", "1s", status=1))
        self.assertEqual(files(self.directory), files(self.early))
        self.assertEqual(self.metrics(), {"copied": 0, "uploading": 0})

    def test_what_the_directory_has_lost_stays_until_it_is_old(self):
        self.copy()
        self.assert_has(self.early)
        self.assert_has(self.late)
        self.restores(self.late_state)
        self.restores(self.early_state, "--until", spans(self.early)[0][1])
        self.assertIn("removed", self.copy("--retain", "1s"))
        self.assertEqual(files(self.directory), files(self.late))
        self.assertEqual(listing(self.directory).returncode, 0)
        self.restores(self.late_state)

    def test_the_retention_is_remembered_and_a_much_shorter_one_waits(self):
        self.copy("--retain", "90d")
        self.assertIn("will keep only 1 seconds", self.copy("--retain", "1s"))
        self.copy()
        self.assert_has(self.early)
        earlier, = self.directory.glob("retain-*-until-*")
        earlier.rename(earlier.with_name("retain-7776000-until-1600000000"))
        self.copy()
        self.assertEqual(files(self.directory), files(self.late))
        self.assertEqual([path.name for path in self.directory.glob("retain-*")], ["retain-1"])

    def test_the_increment_in_which_the_oldest_base_began_stays(self):
        self.copy()
        min(self.local.glob("*.aof")).unlink()
        self.copy("--retain", "1s")
        self.assertEqual(files(self.directory), files(self.late))

    def test_a_directory_that_was_rolled_back_shortens_nothing(self):
        self.copy()
        before = files(self.directory)
        for path in self.local.glob("*.aof*"):
            os.truncate(path, path.stat().st_size - 20)
        last, = self.local.glob("*.aof.open")
        self.copy()
        last.rename(last.with_suffix(""))       # as the backup finishes it at its start
        self.copy()
        self.becomes(self.early)
        self.copy("--retain", "1s")
        self.assertEqual(files(self.directory), before)
        state = record(self.server, self.local, 4)
        self.copy()
        self.restores(state)

    def test_another_cluster_has_a_folder_of_its_own(self):
        self.becomes(self.early)
        with harness.Server(*SMALL) as other:
            with Follower(other.port, self.local) as follower:
                follower.says("--new-source")
                source = re.findall(r"--new-source (\w+)", follower.said)[0]
            state = record(other, self.local, 3, "--new-source", source,
                           until=lambda: len(bases(self.local)) > 1)
        self.copy("--retain", "1s")
        shutil.rmtree(self.local / bases(self.early)[0])
        self.copy("--retain", "1s")
        self.restores(self.early_state)
        self.directory = self.bucket / source
        self.assertEqual(listing(self.directory).returncode, 0)
        self.restores(state)

    def test_a_damaged_base_is_not_copied_and_makes_nothing_needless(self):
        for base in bases(self.local):
            part = self.local / base / "00003.rdb"
            part.write_bytes(part.read_bytes()[::-1])
        self.assertIn("is damaged, so it is not copied", self.copy("--retain", "1s", status=1))
        self.assertEqual(bases(self.directory), bases(self.early))
        self.assertEqual(self.metrics()["copied"], 0)
        self.becomes(self.late)
        self.copy()
        (self.local / bases(self.late)[0] / "position").unlink()
        self.assertIn("has an incomplete", self.copy("--retain", "1s", status=1))
        self.assertIn(bases(self.early)[0], bases(self.directory))

    def test_a_round_may_break_off_in_any_step(self):
        """The step does a part of its work and fails, and so do all later ones."""
        for base in bases(self.local)[1:]:
            shutil.rmtree(self.local / base)
        self.before_rclone('''
            echo "$1" >>~/steps
            if (($(wc -l <~/steps) >= STEP)); then
                case $* in
                copy*".base "*) $real "$@" --exclude 00003.rdb ;;
                copy*) $real "$@" --max-transfer 1k --cutoff-mode soft --transfers 1 ;;
                esac
                exit 1
            fi''')
        steps = self.home / "steps"
        for step in range(1, 20):
            shutil.rmtree(self.directory)
            shutil.copytree(self.early, self.directory)
            steps.write_text("")
            self.env["STEP"] = str(step)
            process = self.begin("--retain", "1s")
            said = process.communicate(timeout=harness.WAIT_S)[0]
            whole = [path.parent for path in self.directory.glob("*.base/manifest")]
            self.assertEqual({listing(base).returncode for base in whole}, {0}, said)
            if process.returncode == 0:
                break
            if bases(self.local)[0] in [base.name for base in whole]:
                self.restores(self.late_state)
            else:
                self.restores(self.early_state, "--until", spans(self.early)[0][1])
        self.assertLessEqual({"copy", "purge"}, set(steps.read_text().split()))
        self.assertEqual(process.returncode, 0, said)
        self.restores(self.late_state)

    def test_files_that_arrived_in_part_are_sent_again(self):
        self.copy()
        for name in files(self.late):
            os.truncate(self.directory / name, 10)
        self.copy()
        self.assert_has(self.late)

    def test_two_at_once(self):
        for process in [self.begin("--retain", "1s") for _ in range(2)]:
            process.communicate(timeout=harness.WAIT_S)
        self.copy("--retain", "1s")
        self.assertEqual(files(self.directory), files(self.late))
        self.restores(self.late_state)

    def test_changes_pass_a_slow_base_which_excuses_the_copy_while_it_gets_on(self):
        self.before_rclone('''
            while [[ $* = *.base/manifest* && ! -e ~/go ]]; do sleep 0.1; done
            [ "$1" != lsf ] || echo >>~/passes''')
        last, = self.local.glob("*.aof.open")
        os.truncate(last, last.stat().st_size - 20)
        process = self.begin("--every", "1")
        harness.await_true("it is excused", lambda: self.metrics()["uploading"] > 0,
                           despite=(OSError,))
        shutil.copy(self.late / last.name, last)
        harness.await_true("the changes arrive", lambda: files(self.directory).get(last.name) ==
                           last.stat().st_size, despite=(OSError,))
        process.terminate()
        process.communicate(timeout=harness.WAIT_S)     # so no rclone holds the pipe
        self.assertEqual(self.metrics()["copied"], 0)

        (self.home / "metrics").unlink()
        (self.home / "passes").write_text("")
        self.begin("--every", "1")
        harness.await_true("three passes", lambda: (self.home / "passes").stat().st_size >= 3)
        self.assertEqual(self.metrics(), {"copied": 0, "uploading": 0})
        (self.home / "go").touch()
        harness.await_true("it is up to date", lambda: self.metrics()["copied"] > 0)
        self.assert_has(self.late)
        alerts = Path(harness.ROOT, "examples/monitoring/alerts.yml").read_text("utf-8")
        self.assertEqual(set(re.findall(r"minidb_offsite_(\w+)_timestamp_seconds", alerts)),
                         set(self.metrics()))

    def gauges_after_more_passes(self):
        """Of an upload that has got a little further, and then hangs."""
        self.before_rclone('''
            [ "$1" != lsf ] || echo >>~/passes
            if [[ $* = *--exclude* ]]; then
                $real "$@" --exclude 00003.rdb --exclude large
                touch ~/hangs
                exec sleep 600
            fi''')
        self.begin("--every", "1")
        harness.await_true("it is excused", lambda: self.metrics()["uploading"] > 0,
                           despite=(OSError,))
        harness.await_true("it hangs", (self.home / "hangs").exists)
        gauges = []
        for _ in range(2):
            (self.home / "passes").write_text("")
            harness.await_true("passes", lambda: (self.home / "passes").stat().st_size >= 3)
            gauges.append(self.metrics()["uploading"])
        return gauges

    def test_an_upload_that_gets_no_further_is_no_longer_excused(self):
        self.assertEqual(*self.gauges_after_more_passes())

    def test_a_large_file_is_given_its_time(self):
        with open(self.local / bases(self.local)[-1] / "large", "wb") as file:
            file.truncate(1 << 30)
        self.assertLess(*self.gauges_after_more_passes())

    def test_a_clock_that_is_ahead_removes_nothing(self):
        """The backup has the same clock, and names an increment by it."""
        (self.home / "bin/date").write_text(
            f'#!/bin/bash\nexec {shutil.which("date")} "${{@/%seconds/seconds 1 year}}"\n')
        (self.home / "bin/date").chmod(0o755)
        last, = self.local.glob("*.aof.open")
        shutil.copy(last, last.with_name(f"{int(last.name[:4]) + 1}0101T000000.000Z.aof"))
        self.copy("--retain", "1h")
        self.assert_has(self.early)

    def test_only_the_metrics_are_for_everybody(self):
        shutil.rmtree(self.bucket)
        self.copy()
        self.assertEqual({path.stat().st_mode & 0o77 for path in self.bucket.rglob("*")}, {0})
        self.assertEqual((self.home / "metrics").stat().st_mode & 0o777, 0o644)

    def test_a_connection_string_is_not_printed(self):
        self.remote = f":local,password='a:secret':{self.bucket}"
        said = self.copy("--retain", "1s")
        self.assertEqual(files(self.directory), files(self.late))
        self.remote = f":local,copy_links=maybe,password=secret:{self.bucket}"
        said += self.copy(status=1)
        self.assertRegex(said, "(?s)has arrived.*removed.*copy_links")
        self.assertNotIn("secret", said)

    def test_the_unit_lets_rclone_replace_its_file(self):
        unit = Path(harness.ROOT, "dist/minidb-offsite.service.in").read_text("utf-8")
        config = Path(re.findall(r"RCLONE_CONFIG=(.*)", unit)[0])
        self.assertIn(f"ReadWritePaths=-{config.parent}\n", unit)
        self.assertIn(f"chown -R minidb {config.parent}\n".replace("@CONFDIR@", "/etc/minidb"),
                      Path(harness.ROOT, "docs/operations/BACKUP.md").read_text("utf-8"))

    def test_a_remote_that_cannot_be_listed_is_not_taken_for_empty(self):
        self.before_rclone('[ "$1" != lsf ] || { echo access denied >&2; exit 1; }')
        self.assertIn("access denied", self.copy(status=1))
        self.assertEqual(files(self.directory), files(self.early))

    def test_the_command_of_the_unit_works(self):
        unit = Path(harness.ROOT, "dist/minidb-offsite.service.in").read_text("utf-8")
        line, = re.findall(r"ExecStart=@BINDIR@/minidb-offsite (.*)", unit)
        self.local.rename(self.home / "minidb-backup")
        (self.home / re.findall(r"StateDirectory=(.*)", unit)[0]).mkdir()
        subprocess.run(f"{OFFSITE} {line.replace('%S', '~')}", shell=True, check=True,
                       env={**self.env, "REMOTE": self.remote, "OPTIONS": "--retain 1s"},
                       stdout=subprocess.DEVNULL, timeout=harness.WAIT_S)
        self.assertEqual(files(self.directory), files(self.late))
        self.assertTrue((self.home / "minidb-offsite/offsite.prom").exists())

    def test_what_is_mistyped_is_refused(self):
        self.assertIn("with a unit", self.copy("--retain", "7", status=2))
        self.assertIn("takes seconds", self.copy("--every", "0", status=2))
        self.assertIn("no option --delete", self.copy("--delete", status=2))
        self.remote = "offsite"
        self.assertIn("is no remote", self.copy(status=2))


class LimitedKey(http.server.BaseHTTPRequestHandler):
    """Passes requests on to the S3 server at `port`, but refuses to create a bucket."""
    protocol_version = "HTTP/1.1"
    error_message_format = "<Error><Code>AccessDenied</Code></Error>"
    port = 0

    def log_message(self, *_):
        pass

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command == "PUT" and "/" not in self.path.strip("/"):
            self.send_error(403)
            return
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        connection.request(self.command, self.path, body or None, dict(self.headers))
        answer = connection.getresponse()
        self.send_response_only(answer.status)
        for name, value in *answer.getheaders(), ("Connection", "close"):
            if name != "Transfer-Encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(answer.read())
        connection.close()

    do_GET = do_HEAD = do_PUT = do_DELETE = serve


class Disaster(Copying):
    def serve_s3(self, is_limited):
        if not os.path.exists(SERVER):
            self.skipTest("no rclone that serves S3: tools/deps.sh ci")
        port = harness.free_port()
        (self.bucket / "backups").mkdir(parents=True, exist_ok=True)
        server = subprocess.Popen(
            [SERVER, "serve", "s3", "--quiet", "--addr", f"127.0.0.1:{port}", "--auth-key",
             ",".join(KEYS), self.bucket], env=self.env)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        harness.await_true("it listens", lambda: socket.create_connection(
            ("127.0.0.1", port)).close() is None, despite=(OSError,))
        if is_limited:
            LimitedKey.port = port
            gate = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), LimitedKey))
            threading.Thread(target=gate.serve_forever, daemon=True).start()
            self.addCleanup(gate.shutdown)
            port = gate.server_port
        (self.home / "rclone.conf").write_text(
            f"[s3]\ntype = s3\nprovider = Other\nenv_auth = false\naccess_key_id = {KEYS[0]}\n"
            f"secret_access_key = {KEYS[1]}\nendpoint = http://127.0.0.1:{port}\n"
            "[offsite]\ntype = crypt\nremote = s3:backups\n"
            f"password = {self.rclone('obscure', 'a passphrase')}")
        self.remote = "offsite:shop"

    def test_a_key_may_be_limited_to_its_bucket_or_create_it(self):
        with harness.Server(*SMALL) as server:
            record(server, self.local, 1)
        for is_limited, remote in (True, "offsite:shop"), (False, "s3:new"):
            self.serve_s3(is_limited)
            self.remote = remote
            self.copy()
            self.assertLessEqual(set(files(self.local)), set(
                self.rclone("lsf", "-R", f"{remote}/{source_of(self.local)}").split()))

    def test_the_cluster_and_the_volume_are_lost(self):
        self.serve_s3(is_limited=False)
        with cluster.Cluster(3) as nodes, Follower(nodes[0].port, self.local) as follower:
            follower.catches_up()
            copier = self.begin("--every", "1")
            scramble(nodes[0].port, 1)
            moment, before = follower.catches_up(), all_of(nodes[0].port)
            scramble(nodes[1].port, 2)
            state, end = all_of(nodes[0].port), follower.catches_up()
            seen = max(path.stat().st_mtime for path in self.local.glob("*.aof*"))
            harness.await_true("the copy has it", lambda: self.metrics()["copied"] > seen + 1)
        source = source_of(self.local)
        copier.terminate()
        shutil.rmtree(self.local)
        self.local.mkdir()
        self.copy("--retain", "1s", status=1)
        with harness.Server(*SMALL) as empty:
            record(empty, self.local, 3)
        self.copy("--retain", "1s")

        self.assertEqual(set(self.rclone("lsf", self.remote).split()),
                         {f"{source}/", f"{source_of(self.local)}/"})
        self.rclone("copy", f"{self.remote}/{source}", self.directory)
        self.assertEqual(listing(self.directory).returncode, 0)
        self.assertNotIn("clock", self.restores(state))
        self.restores(state, "--until", end)
        self.restores(before, "--until", moment)
        stored = [path.read_bytes() for path in self.bucket.rglob("*") if path.is_file()]
        self.assertEqual({one[:6] for one in stored}, {b"RCLONE"})


if __name__ == "__main__":
    harness.main()
