#!/usr/bin/python3
"""Settings and users survive a restore or a promotion, or are named.  The backup and the applier
start again without an operator, and the applier outlasts a standby's loss of writes."""
import contextlib
import re
import shutil
import signal
import socket
import tempfile
from pathlib import Path

import e2e_path  # noqa: F401
import cluster
import harness
from relay import Relay
from test_backup_restore import all_of, run
from test_continuous_backup import SMALL, Follower, Tool, spans
from test_standby import apply, ask, catch_up, transfers

UNIT = Path(harness.ROOT, "dist/minidb-standby.service.in").read_text("utf-8")
DISMISSED = int(re.findall(r"RestartPreventExitStatus=(\d+)", UNIT)[0])
BOTH = "--with-settings", "--with-users"


def setting(port, *words):
    return ask(port, "CONFIG", "GET", *words)[1].decode()


def await_setting(port, value, *words):
    harness.await_true(f"{words} is {value}", lambda: setting(port, *words) == value, pause_s=0.1)


def await_users(port, names):
    harness.await_true(names, lambda: sorted(ask(port, "ACL", "USERS")) == names.encode().split(),
                       pause_s=0.1)


def status_of(port):
    words = ask(port, "STANDBY", "STATUS")
    return dict(zip(words[::2], words[1::2]))


def rights(side):
    """All that the manual gives the applier's user on that side."""
    page = Path(harness.ROOT, "docs/operations/STANDBY.md").read_text("utf-8")
    row, = re.findall(rf"(?m)^\| {side} \|.*", page)
    return " ".join(re.findall(r"`([%~+].*?)`", row)).replace("\\", "").split()


class Case(harness.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def server(self, *options):
        return self.enterContext(harness.Server(*SMALL, *options))

    def pair(self):
        return self.enterContext(cluster.Cluster(2, *SMALL, is_steady=False))[0].port

    def tool(self, port, *words, status=0):
        found, out, err = run(port, *words)
        self.assertEqual(found, status, out + err)
        return out + err

    def applier(self, source, target, *options):
        """Runs the command of the unit."""
        line, = re.findall(r"ExecStart=@BINDIR@/minidb-cli (.*)", UNIT)
        values = {"${STATE_DIRECTORY}": [self.home / "state"], "$OPTIONS": ["-p", target, *options],
                  "${SOURCE}": [f"127.0.0.1:{source}"]}
        return self.enterContext(
            Tool(*(one for word in line.split() for one in values.get(word, [word]))))

    def ends(self, tool, status):
        self.assertEqual(tool.process.wait(harness.WAIT_S), status, tool.said)
        tool.reader.join()
        return tool.said


class Slips(Case):
    def test_patterns_with_a_slip_are_refused_but_stored_ones_are_carried(self):
        slip, warning = "queue:*,celery*", "redeliver may protect no queue"
        (self.home / "conf").write_text(f"redeliver {slip}\n")
        source, lone = self.server("--config", self.home / "conf"), self.server().port
        nodes = self.enterContext(cluster.Cluster(2, *SMALL, is_steady=False))
        pair = nodes[0].port
        self.assertIn(warning, source.log())
        for port, *scope in (lone,), (pair, "CLUSTER"):
            for wrong in slip, "a;b", "'a b'", "a\tb", "a[b", "a\\":
                self.assertRegex(ask(port, "CONFIG", "SET", *scope, "redeliver", wrong),
                                 r'^-ERR .*; for example: redeliver "mail\* shop:queue:\*"$')
            self.assertEqual(setting(port, "redeliver"), "")
            self.assertEqual(ask(port, "CONFIG", "SET", *scope, "redeliver", r"a\,b [,]"), b"OK")

        self.tool(source.port, "backup", self.home / "backup")
        self.assertIn(warning, self.tool(pair, "restore", "--with-settings", self.home / "backup"))
        await_setting(pair, slip, "redeliver")
        self.assertIn("event=redeliver_suspect", nodes[0].log())
        self.applier(pair, lone, "--with-settings").says(warning)
        self.assertEqual(setting(lone, "redeliver"), slip)
        nodes[0].stop()
        nodes[0].start()
        await_setting(pair, slip, "redeliver")
        self.assertEqual(nodes[0].log().count("event=redeliver_suspect"), 2)


class ClaimDropper(Relay):
    drops_claims = False

    def _pass_on(self, source, to, left):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if self.drops_claims and b"CLAIM" in data:
                    self.is_stuck = True
                else:
                    to.sendall(data)
        with contextlib.suppress(OSError):
            to.shutdown(socket.SHUT_RDWR)


class LostWrites(Case):
    """A standby that is put back to an earlier copy of its files has lost acknowledged writes, as
    after a power loss."""

    def setUp(self):
        super().setUp()
        self.source, self.target = self.server().port, self.server()
        self.port, self.nodes = self.target.port, [self.target]

    @contextlib.contextmanager
    def stopped(self):
        for node in self.nodes:
            node.kill()
        yield [(Path(node.directory, "data") if node is self.target else Path(node.directory),
                self.home / str(node.port)) for node in self.nodes]
        for node in self.nodes:
            node.start()

    def remember(self):
        with self.stopped() as directories:
            for data, copy in directories:
                shutil.copytree(data, copy)

    def forget(self):
        with self.stopped() as directories:
            for data, copy in directories:
                shutil.rmtree(data)
                shutil.copytree(copy, data)

    def write(self):
        """Each round is a batch at least, which must be neither skipped nor repeated."""
        for number in range(3):
            for name in "abcd":
                ask(self.source, "RPUSH", name, number)
            catch_up(self.source, self.port)

    def follower(self, state="state", *options):
        tool = self.enterContext(Tool("-p", self.port, "import", "--follow", "--standby", *options,
                                      "--state-dir", self.home / state, f"127.0.0.1:{self.source}"))
        tool.says("all is here")
        return tool

    def recovers(self, applier, how):
        self.write()
        self.forget()
        applier.says(f"{how}: the standby has lost its latest changes")
        self.write()
        self.assertEqual(all_of(self.port), all_of(self.source))

    def test_the_applier_goes_back_and_still_yields_to_a_rival(self):
        applier = self.follower()
        self.write()
        self.remember()
        before = status_of(self.port)[b"applier"]
        self.recovers(applier, "goes back")
        self.assertEqual(applier.said.count("keys"), 1, applier.said)
        self.assertIn("another applier",
                      apply(self.port, status_of(self.port)[b"sequence"] + 1, applier=before))
        self.follower("rival")
        self.assertIn("another applier", self.ends(applier, DISMISSED))

    def test_the_loss_is_printed_before_the_standby_is_claimed_again(self):
        relay = self.enterContext(ClaimDropper(self.port))
        applier = self.applier(self.source, relay.port)
        applier.says("all is here")
        self.remember()
        self.write()
        relay.drops_claims = True
        self.forget()
        harness.await_true("the applier claims the standby", lambda: relay.is_stuck)
        applier.process.kill()
        applier.says("goes back: the standby has lost its latest changes")

    def test_a_lost_claim_is_not_taken_for_a_rival(self):
        self.follower().stop()
        self.remember()
        self.recovers(self.follower(), "goes back")

    def test_a_rival_that_claims_after_the_loss_wins(self):
        applier = self.follower()
        self.remember()
        self.write()
        applier.process.send_signal(signal.SIGSTOP)
        self.forget()
        self.follower("rival")
        applier.process.send_signal(signal.SIGCONT)
        self.assertIn("another applier", self.ends(applier, DISMISSED))
        self.write()
        self.assertEqual(all_of(self.port), all_of(self.source))

    def test_a_lost_base_is_copied_again(self):
        ask(self.port, "STANDBY", "BEGIN", 7)
        self.remember()
        ask(self.source, "RPUSH", "early", 1)
        self.recovers(self.follower(), "begins anew")

    def cluster_follows(self, groups):
        nodes = self.enterContext(cluster.Quick(3, *SMALL, groups=groups))
        self.port, self.nodes = nodes[0].port, nodes.nodes
        applier = self.follower()
        self.assertEqual(status_of(self.port)[b"groups"], groups)
        self.write()
        self.remember()
        for node in self.nodes:
            node.options += ["--data-moved", "yes"]
        return applier

    def test_a_cluster_with_one_group_goes_back(self):
        self.recovers(self.cluster_follows(1), "goes back")

    def test_several_groups_keep_their_keys_until_a_new_base_is_allowed(self):
        applier, kept = self.cluster_follows(4), all_of(self.source)
        self.write()
        self.forget()
        applier.says("the standby has lost its latest changes")
        self.assertIn("cannot go back", applier.said)
        self.assertIn("--replace copies all anew", self.ends(applier, 1))
        self.assertIn("has no position", self.ends(self.applier(self.source, self.port), 1))
        position = status_of(self.port)[b"position"].decode()
        self.assertRegex(position, "^[0-9a-f]{8}0{8}-0{16}$")
        other = self.server().port
        self.assertIn("--new-source", self.ends(self.applier(other, self.port, "--replace"), 1))
        self.assertEqual(all_of(self.port), kept)
        self.follower("state", "--replace")
        self.write()
        self.assertEqual(all_of(self.port), all_of(self.source))

    def test_the_replies_that_replicas_keep_do_not_tell_of_groups(self):
        for verb in "BEGIN", "CLAIM":
            self.assertEqual(ask(self.port, "STANDBY", verb, 7)[-2], b"move")


class Straggler(Relay):
    """Lets a copy of a batch that was refused for memory arrive just before the next batch, when
    the standby has room again."""

    request, refused, has_arrived = b"", b"", False

    def _pass_on(self, source, to, left):
        with contextlib.suppress(OSError):
            is_reply = source.getpeername()[1] == self.server_port
            while data := source.recv(65536):
                if is_reply and data.startswith(b"-OOM"):
                    self.refused = self.request
                elif not is_reply and b"APPLY" in data:
                    self.request = data
                    if self.refused and not self.has_arrived:
                        self.arrive()
                to.sendall(data)

    def arrive(self):
        ask(self.server_port, "CONFIG", "SET", "maxmemory", 0)
        with socket.create_connection(("127.0.0.1", self.server_port)) as late:
            late.sendall(self.refused)
            self.has_arrived = late.recv(1) != b"-"


class LateCopies(Case):
    def test_a_batch_that_was_refused_for_memory_is_applied_once(self):
        source, target = self.server().port, self.server().port
        ask(source, "SET", "ballast", "x" * (74 << 20))  # This exceeds the extra room too.
        first = self.applier(source, target)
        first.says("all is here")
        first.stop()
        ask(target, "CONFIG", "SET", "maxmemory", "8mb")
        for number in range(20):
            ask(source, "RPUSH", "list", number)
        relay = self.enterContext(Straggler(target))
        shutil.rmtree(self.home / "state")  # It names the standby's own port.
        self.applier(source, relay.port).says("all is here")
        self.assertTrue(relay.has_arrived)
        catch_up(source, target)
        self.assertEqual(ask(target, "LRANGE", "list", 0, -1), ask(source, "LRANGE", "list", 0, -1))


class Restore(Case):
    def test_from_one_node_to_a_cluster_and_back(self):
        first, pair = self.server("--together", "bull:*").port, self.pair()
        ask(first, "ACL", "SETUSER", "shop", "on", ">secret")
        with Follower(first, self.home / "one") as follower:
            follower.says("took a base")
            ask(first, "CONFIG", "SET", "redeliver", "celery* rq:*")
            harness.await_true("it is recorded", lambda: any(
                b"celery" in path.read_bytes() for path in self.home.glob("one/*.aof*")))
            follower.stop()
        said = self.tool(pair, "restore", self.home / "one")
        self.assertIn('not taken: the setting redeliver "celery* rq:*": add --with-settings', said)
        self.assertIn('not taken: 1 users ("shop"): add --with-users', said)
        self.assertEqual(setting(pair, "redeliver"), "")
        self.assertEqual(ask(pair, "ACL", "USERS"), [b"default"])
        said = self.tool(pair, "restore", *BOTH, self.home / "one")
        self.assertEqual(re.findall(r"not taken: (.*?): ", said), ['the setting together "bull:*"'])
        await_setting(pair, "celery* rq:*", "CLUSTER", "redeliver")

        last = self.server().port
        self.tool(pair, "backup", self.home / "two")
        self.assertNotIn("together", (self.home / "two/settings").read_text(), "0.6.0 refuses it")
        self.assertIn("CONFIG REWRITE", self.tool(last, "restore", *BOTH, self.home / "two"))
        self.assertEqual(setting(last, "redeliver"), "celery* rq:*")
        ask(pair, "CONFIG", "SET", "CLUSTER", "independent", "cache:*")
        self.tool(pair, "backup", self.home / "three")
        self.assertIn('not taken: the setting independent "cache:*"',
                      self.tool(last, "restore", *BOTH, self.home / "three", status=1))
        (self.home / "three/settings").write_text("damaged")
        self.assertIn("not taken: settings", self.tool(last, "restore", self.home / "three"))

    def test_an_import_from_minidb(self):
        source, target = self.server("--redeliver", "jobs").port, self.server().port
        self.assertIn('not taken: the setting redeliver "jobs"',
                      self.tool(target, "import", f"127.0.0.1:{source}"))
        with Tool("-p", target, "import", "--follow", *BOTH, f"127.0.0.1:{source}") as move:
            move.says("goes on from")
            move.stop()
        self.assertEqual(setting(target, "redeliver"), "jobs")


class Standby(Case):
    def test_it_follows_settings_and_users_until_it_is_promoted(self):
        source, target = self.pair(), self.pair()
        ask(source, "ACL", "SETUSER", "applier", "on", ">one", *rights("source"))
        ask(target, "ACL", "SETUSER", "applier", "on", ">two", *rights("standby"))
        ask(target, "ACL", "SETUSER", "local")
        ask(source, "ACL", "SETUSER", "former", "on", ">secret")
        options = (*BOTH, *"--source-user applier --source-pass one --user applier -a two".split())
        with self.applier(source, target, *options) as applier:
            applier.says("goes on from")
            self.assertEqual(ask(target, "AUTH", "former", "secret"), b"OK")
            ask(source, "CONFIG", "SET", "CLUSTER", "redeliver", "jobs", "independent", "job*",
                "replication-factor", 5, "groups", 1)
            ask(source, "CONFIG", "SET", "notify-keyspace-events", "Ex")
            ask(source, "ACL", "SETUSER", "shop", "on", ">secret", "(%R~a* +get)")
            await_users(target, "applier default former local shop")
            await_setting(target, "xE", "notify-keyspace-events")
            await_setting(target, "job*", "CLUSTER", "independent")
        ask(source, "ACL", "DELUSER", "former")
        ask(source, "RPUSH", "jobs", "done", "waits")
        ask(source, "LPOP", "jobs")
        applier = self.applier(source, target, *options)
        await_users(target, "applier default local shop")
        catch_up(source, target)
        self.assertIn("--with-settings", self.tool(target, "STANDBY", "PROMOTE"))
        ask(source, "CONFIG", "SET", "CLUSTER", "redeliver", "late")
        said = self.ends(applier, DISMISSED)
        self.assertNotRegex(said, "[0-9a-f]{64}")
        self.assertEqual(set(re.findall(r"not taken: (.*?): ", said.partition("promoted:")[2])),
                         {'the setting replication-factor "5"', 'the setting groups "1"',
                          '1 users ("applier")'})
        self.assertEqual([setting(target, "CLUSTER", name) for name in (
            "redeliver", "replication-factor", "groups")], ["jobs", "3", "auto"])
        self.assertEqual(ask(target, "LRANGE", "jobs", 0, -1), [b"waits"])

    def test_the_password_of_default_follows_while_clients_write(self):
        source, target = self.server().port, self.server().port
        for port in source, target:
            ask(port, "ACL", "SETUSER", "u", "on", ">p", "~*", "+@all")
        ask(target, "CONFIG", "SET", "requirepass", "own")
        applier = self.applier(source, target, *BOTH,
                               *"--source-user u --source-pass p --user u -a p".split())
        with transfers(source):
            applier.says("it has no password in the source")
            ask(source, "ACL", "SETUSER", "shop")
            applier.says('taken: 1 users ("shop")')
        self.assertIn("NOAUTH", ask(target, "DBSIZE"))
        ask(source, "CONFIG", "SET", "requirepass", "theirs")
        applier.says('taken: 1 users ("default")')
        self.assertEqual([ask(target, "AUTH", word) == b"OK" for word in ("theirs", "own")],
                         [True, False])

    def test_a_promotion_without_the_source_names_what_stays_behind_and_is_final(self):
        source, target = self.server("--redeliver", "jobs", "--together", "q*"), self.server().port
        applier = self.applier(source.port, target)
        applier.says('redeliver "jobs": add --with-settings')
        ask(source.port, "ACL", "SETUSER", "shop")
        applier.says('("shop"): add --with-users')
        source.kill()
        ask(target, "STANDBY", "PROMOTE")
        report = '(?s)promoted:.*together "q.*redeliver "jobs".*"shop"'
        self.assertRegex(self.ends(applier, DISMISSED), report)
        self.assertRegex(self.ends(self.applier(source.port, target, *BOTH), DISMISSED), report)
        source.start()
        self.ends(self.applier(source.port, target), DISMISSED)
        self.assertEqual((ask(target, "SET", "k", 1), setting(target, "redeliver")), (b"OK", ""))

    def test_a_restart_writes_nothing_that_the_source_no_longer_tells(self):
        source, target = self.server("--redeliver", "jobs").port, self.server().port
        ask(source, "ACL", "SETUSER", "former", "on", ">secret")
        with self.applier(source, target, *BOTH) as applier:
            applier.says("goes on from")
        ask(source, "ACL", "SETUSER", "default", "-acl|list", "-config|get")
        for port in source, target:
            self.assertEqual(ask(port, "ACL", "DELUSER", "former"), 1)
            ask(port, "CONFIG", "SET", "redeliver", "new")
        self.applier(source, target, *BOTH).says("all is here")
        self.assertEqual((ask(target, "ACL", "USERS"), setting(target, "redeliver")),
                         ([b"default"], "new"))

    def test_neither_a_restart_nor_an_empty_source_takes_them_away(self):
        source, target = self.server("--redeliver", "jobs"), self.server()
        ask(source.port, "ACL", "SETUSER", "shop")
        first = self.applier(source.port, target.port, *BOTH)
        first.says("goes on from")
        applier = self.applier(source.port, target.port, *BOTH)
        self.assertIn("another applier", self.ends(first, DISMISSED))
        applier.says("all is here")
        target.stop()
        target.start()
        await_setting(target.port, "jobs", "redeliver")
        source.kill()
        empty = harness.Server(*SMALL)
        empty.port = source.port
        with empty:
            self.ends(applier, 1)
            self.ends(self.applier(source.port, target.port, *BOTH), 1)
        self.assertEqual(setting(target.port, "redeliver"), "jobs")
        self.assertIn(b"shop", ask(target.port, "ACL", "USERS"))


class NamedNode(Case):
    def test_services_start_without_it(self):
        source, target = (self.enterContext(cluster.Quick(3, *SMALL, is_steady=False))
                          for _ in range(2))
        backup = self.home / "backup"
        with (Follower(source[0].port, backup) as follower,
              self.applier(source[0].port, target[0].port) as applier):
            follower.catches_up()
            applier.says("all is here")
        self.assertNotIn("goes on", self.tool(source[0].port, "backup", "--follow", backup,
                                              "--user", "nobody", "-a", "wrong", status=1))
        source[0].await_dispensable()
        target[0].await_dispensable()
        source[0].kill()
        target[0].signal(signal.SIGSTOP)
        self.tool(target[0].port, "-t", "0.1", "backup", "--follow", backup, status=1)
        follower = self.enterContext(Follower(source[0].port, backup))
        self.applier(source[0].port, target[0].port, "-t", "2").says("goes on with the member", 2)
        catch_up(source[1].port, target[1].port)
        follower.catches_up()
        self.assertEqual(len(spans(backup)), 1, follower.said)


if __name__ == "__main__":
    harness.main()
