#!/usr/bin/python3
"""minidb-cli uses every part of its command line, or refuses it before it connects."""

import concurrent.futures
import os
import re
import shlex
import socket
import subprocess
import tempfile

import e2e_path  # noqa: F401
import harness
from test_cli import CliCase, environment

POSITION = "0123abcd00000001-0000000000000001"
TLS = ("tls, insecure, cacert none, cacertdir none, cert none, key none, sni name, "
       "tls-ciphers HIGH, tls-ciphersuites TLS_AES_128_GCM_SHA256").split(", ")


def options(*texts):
    return {option for text in texts for option in text.split(", ")}


# What each kind of work takes, as the manual describes it.  The program has no part in these lists.
CONNECT = options("-h 127.0.0.1, --host 127.0.0.1, -p {port}, --port {port}, -s none, "
                  "--socket none, -u redis://127.0.0.1:{port}/0, -a word, --pass word, --askpass, "
                  "--user name, -t 1, -2, --resp2, -3, --resp3, -c, --no-auth-warning, --no-tls",
                  *(f"--{option}" for option in TLS))
STYLES = "--json, --csv, --raw, --no-raw"
SCAN = "-n 3, -i 1, --pattern x*, --count 5"
LOAD = ("--replace, --keep, --databases 3, --no-compare, --skip-functions, --skip-module-data, "
        "--with-users, --with-settings, --resume, --allow-eviction")
SOURCE = ", ".join(f"--source-{option}" for option in (*TLS, "user name", "pass word"))
LIVE = f"{LOAD}, {SOURCE}, --one-node, --follow"
FOLLOWED = options(LIVE, "--standby, --new-source 0123abcd") - {"--keep"}
TAKES = {
    "FLUSHDB": options(STYLES, "-n 3, -e, -x, -r 2"),
    "-r 2 FLUSHDB": options(STYLES, "-n 3, -e, -x, -r 2, -i 1"),
    "": options(STYLES, "-n 3, -e"),
    "--eval file": options(STYLES, "-n 3, -e, -x, -r 2, --eval file"),
    "--pipe": options("-n 3, -e, --pipe"),
    "--scan": options(SCAN, STYLES, "--scan"),
    **{mode: options(SCAN, mode) for mode in ("--bigkeys", "--memkeys", "--hotkeys")},
    **{mode: options("-i 1", mode) for mode in ("--latency", "--latency-history")},
    "--stat": options("-n 3, -i 1, --stat"),
    "backup dir": options("--follow, --list, --local, --for redis-7.0"),
    "backup --local dir": options("--local"),
    "backup --list dir": options("--list"),
    "backup --follow dir": options("--follow, --retain 7d, --metrics 127.0.0.1:{port}, "
                                   "--new-source 0123abcd"),
    "backup --for redis-7.0 out": options(f"--for redis-7.0, --databases 3, --from {POSITION}"),
    f"backup --for redis-7.0 --from {POSITION} out": options(
        f"--for redis-7.0, --databases 3, --from {POSITION}, --until 14:02, --memory 1gb"),
    "restore dir": options(LOAD, "--match x*, --until 14:02, --memory 1gb"),
    # That a file cannot be followed is a failure of the import, with the exit status 1.
    "import file": options(LOAD, "--follow"),
    "import 127.0.0.1:{port}": options(LIVE),
    "import --follow 127.0.0.1:{port}": FOLLOWED,
    "import --follow --standby 127.0.0.1:{port}": FOLLOWED | {"--state-dir state"},
    "changes": options(f"--json, --match x*, --from {POSITION}, --timeout 1ms"),
    "safe-to-stop db1": options("--raw, --wait"),
    "safe-to-stop --any": options("--raw, --wait, --any"),
    "safe-to-stop --wait --timeout 1ms db1": options("--raw, --wait, --timeout 1ms"),
    "doctor": options("--json, --skip chaos, --report report"),
    "verify": options("-n 3, --duration 1, --clients 1, --keys 1, --rate 1, --levels any, "
                      "--faults none, --seed 1, --nodes 127.0.0.1:{port}, --svg svg"),
    "certificates tls db1": options("--client app, --days 1, --renew"),
    "help get": set(),
}
# These make another kind of work of a command line that has chosen none.
TAKES["FLUSHDB"] |= {"--eval file"}
TAKES["-r 2 FLUSHDB"] |= {"--eval file"}
TAKES[""] |= options("--eval file, --pipe, --scan, --bigkeys, --memkeys, --hotkeys, --latency, "
                     "--latency-history, --stat")
EVERY = CONNECT.union(*TAKES.values())


def tool_of(work):
    return re.match("[a-z-]*", work)[0] if work[:1].islower() else None


def is_mode(work):
    """Returns whether an earlier row has the same tool, and tries what they have in common."""
    return tool_of(work) and work != next(one for one in TAKES if tool_of(one) == tool_of(work))


def placed(choices, work):
    """Returns each option with a command line.  Every other one stands behind a tool's words."""
    return [(option, f"{work} {option}" if tool_of(work) and (i % 2 or "--eval" in option)
             else f"{option} {work}") for i, option in enumerate(sorted(choices))]


class Lines(harness.TestCase):
    """The server is a socket that never answers."""

    def setUp(self):
        self.home = self.enterContext(tempfile.TemporaryDirectory())
        with open(os.path.join(self.home, "file"), "w", encoding="ascii"):
            pass
        self.listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.listener.setblocking(False)
        self.port = self.listener.getsockname()[1]
        self.closed = self.enterContext(socket.socket())
        self.closed.bind(("127.0.0.1", 0))

    def cli(self, line, port, **variables):
        words = shlex.split(line.format(port=port, other=self.closed.getsockname()[1]))
        return subprocess.run(
            [harness.MINIDB_CLI, *words], cwd=self.home, text=True,
            stdin=subprocess.DEVNULL, capture_output=True, timeout=harness.WAIT_S, check=False,
            env={**environment(self.home), "MINIDBCLI_PORT": str(port), **variables})

    def is_accepted(self, line):
        """The missing file of a password ends most runs just after the command line is read."""
        done = self.cli(line, self.closed.getsockname()[1], MINIDB_PASSWORD_FILE="none")
        return done.returncode in (0, 1)

    def refusal(self, line):
        done = self.cli(f"-t 50ms {line}", self.port)
        self.assertEqual((done.returncode, done.stdout), (2, ""), (line, done.stderr))
        self.assertRaises(BlockingIOError, self.listener.accept)
        self.assertEqual(os.listdir(self.home), ["file"])
        return done.stderr

    def refuses(self, *rows):
        for line, said in rows:
            with self.subTest(line):
                self.assertIn(said, self.refusal(line))

    def test_the_lists_here_have_every_option(self):
        rows = re.findall(r"(?m)^  (-.*?)(?:  |$)", self.cli("--help", self.port).stdout)
        self.assertEqual({name.split()[0] for row in rows for name in row.split(", ")},
                         {option.split()[0] for option in EVERY} | {"--help", "--version", "-v"})

    def test_each_tool_takes_its_options(self):
        lines = []
        for work, takes in TAKES.items():
            if tool_of(work) in ("certificates", "help"):
                lines += [f"{option} {work}" for option in CONNECT]
            elif not is_mode(work):
                takes = takes | CONNECT
            lines += [line for _, line in placed(takes, work)]
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            self.assertEqual([line for line, is_accepted in zip(
                lines, pool.map(self.is_accepted, lines)) if not is_accepted], [])

    def test_each_tool_refuses_all_others(self):
        for work, takes in TAKES.items():
            of_tool = set().union(*(TAKES[one] for one in TAKES if tool_of(one) == tool_of(work)))
            others = (of_tool if is_mode(work) else EVERY - CONNECT) - takes
            for option, line in placed(others, work):
                with self.subTest(line):
                    self.assertIn(option.split()[0], self.refusal(line))

    def test_a_refusal_says_where_the_option_belongs(self):
        self.refuses(
            ("--databases 3 FLUSHDB", "--databases does not go with a command: it goes only with "
                                      "backup --for, restore and import; use -n"),
            ("restore --replace --pattern x* dir", "--scan, --bigkeys, --memkeys and --hotkeys; "
                                                   "use --match; see minidb-cli restore --help"),
            ("-n 0 restore --replace dir", "use --databases"),
            ("restore -n 3 dir", "use --databases"),
            ("-u redis://127.0.0.1:{port}/3 restore dir", "use --databases"),
            ("backup --databases 3 dir", "--databases needs --for"),
            ("certificates tls db1 --key file", "--key does not go with certificates"),
            ("backup dir --eval file", "--eval does not go with backup"))

    def test_surplus_words(self):
        self.refuses(*((f"{work} more", "too many") for work in (
            "--pipe", "--scan", "--stat", "--latency", "backup dir", "restore dir", "import file",
            "changes", "doctor", "verify", "safe-to-stop db1", "help config get")))

    def test_contradictions(self):
        url = "-u redis://me:word@127.0.0.1:{port}/3"
        self.refuses(
            *((line, "twice") for line in (
                "-n 1 -n 2 FLUSHDB", "-p {other} -p {port} FLUSHALL",
                "{other} -p {port} SHUTDOWN", "-h localhost -h 127.0.0.1",
                "-p {other} restore -p {port} dir", f"{url} {url}1 PING",
                "restore --databases 1 --databases 2 dir", "--scan --pattern a* --pattern *",
                "backup --follow --retain 30d --retain 1d dir", "--eval file --eval other")),
            *((f"{one} {other} FLUSHDB", "disagree")
              for option in ("-n 0", "-p {other}", "-h localhost", "--user you")
              for one, other in ((url, option), (option, url))),
            ("restore --keep --replace dir", "--keep"), ("--json --csv PING", "--csv"))
        for line in ("-n 1 -n 1 FLUSHDB", "-p {other} -p {port} GET k",
                     "-p {other} backup -p {port} dir", "-t 1 -t 2 --raw --no-raw FLUSHDB",
                     f"{url} -n 3 -p {{port}} FLUSHDB"):
            self.assertTrue(self.is_accepted(line), line)

    def test_values_are_read_whole(self):
        self.refuses(*((line, "not a valid value") for line in (
            "-n 3x FLUSHDB", "-n '' FLUSHDB", "-n -1 FLUSHDB", "-n '3 ' FLUSHDB", "-h '' FLUSHDB",
            "-p {port}x FLUSHDB", "-r 2x PING", "-t nan PING", "-t 1sx PING", "--scan --count 1e3",
            "restore --databases 3, dir", "restore --databases 1-3 dir", "restore --memory 1gx dir",
            "verify --levels ''", "certificates tls db1 --days 1y", "--help=all")))
        self.refuses(("restore --replace=no dir", "takes no value"), ("-n", "missing"),
                     ("restore --replace --match --no-compare dir", "value of --match is missing"))

    def test_names_are_spelled_out(self):
        self.refuses(*((line, "unknown option") for line in (
            "restore --rep dir", "--sca", "--data 3 FLUSHDB", "-all FLUSHDB", "-eval file", "-ce",
            "-n3 FLUSHDB", "-scan", "--=3 FLUSHDB", "restore -replace dir")))
        for line in ("-asecret PING", "--password=secret PING", "--pass=secret --nosuch"):
            self.assertNotIn("secret", self.refusal(line))

    def test_options_behind_a_command_that_deletes(self):
        self.refuses(*((line, "before the command") for line in (
            "DEL k -n 3", "del -n 3 k", "UNLINK k --port=1", "HDEL h f -h localhost",
            "MSET k v -n 3", "FLUSHDB --databases 3", "SHUTDOWN -p 1", "SINTERSTORE to a -n 3",
            *(f"DEL k {words}" for words in (
                "-n3", "-n=3", "--db 3", "--database=3", "-db 3", "-p1", "-port 1", "-hlocalhost",
                "-h127.0.0.1", "-h=localhost", "-s./db.sock", "--help", "-h", "--dry-run")))))
        self.assertNotIn("secret", self.refusal("DEL k -uredis://:secret@127.0.0.1"))
        self.assertTrue(self.is_accepted("SREM s -1 -inf -name -peter -house -s3 - -- --x 1 --db"))

    def test_a_socket_beside_a_host_or_port(self):
        self.refuses(*((line, "both name the server") for line in (
            "-s db.sock -p {port} FLUSHALL", "-h localhost -s db.sock", "{port} -s db.sock --pipe",
            "-u redis://127.0.0.1:{port} restore -s db.sock dir")))


class Data(CliCase):
    def test_the_arguments_of_a_command_are_data(self):
        self.check(["INCRBY", "n", "-1"], "-1\n")
        self.check(["RPUSH", "l", "head", "-n", "3", "--help", "--"], "5\n")
        self.check(["MSET", "a", "-n", "b", "-p"], "OK\n")
        self.check(["--", "MSET", "-n", "3"], "OK\n")
        self.check(["--", "DEL", "-n", "3"], "1\n")
        self.check(["--", "MSET", "-n3", "1", "--help", "2"], "OK\n")
        self.check(["--", "DEL", "-n3", "--help"], "2\n")

    def test_a_value_may_follow_an_equals_sign(self):
        self.check(["MSET", "--raw", "1", "b", "2"], "OK\n")
        self.check(["--scan", "--pattern=--raw"], "--raw\n")

    def test_a_url_leaves_what_it_does_not_name(self):
        said = self.run_cli("-n", "3", "-u", "redis://127.0.0.1", "CLIENT", "INFO").stdout
        self.assertRegex(said, f"laddr=127.0.0.1:{self.server.port} .* db=3 ")

    def test_passwords_are_wiped(self):
        with subprocess.Popen(
                [harness.MINIDB_CLI, "-a", "secret", "--pass=secret", "-a", "", "-u",
                 f"redis://:secret@127.0.0.1:{self.server.port}", "SUBSCRIBE", "c"],
                stdout=subprocess.PIPE, env=environment(self.home)) as client:
            subscribed = client.stdout.readline()
            with open(f"/proc/{client.pid}/cmdline", "rb") as file:
                shown = file.read()
            client.kill()
        self.assertEqual(subscribed, b"subscribe\n")
        self.assertNotIn(b"secret", shown)


if __name__ == "__main__":
    harness.main()
