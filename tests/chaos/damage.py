#!/usr/bin/python3
"""damage.py - every kind of damage, done to a running node of three: a table.

Each row has a cluster of its own, and a model of what was acknowledged.  The damage hits the bytes
of one key, on the leader of its partition or on a follower.  Nobody sends SCRUB or VERIFY.

    served right      the levels at which the damaged node answers as the model does: right after
                      the damage, and again and again, between writes, until it is mended
    mended by itself  the node says so, and names the file
    all killed        then all are killed: `minidb --check` finds nothing, and after the start
                      each node has everything
    killed unmended   the same damage once more, and the node is killed before it has noticed:
                      after the start each node has everything
"""
import argparse
import itertools
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "e2e"))
import cluster  # noqa: E402
import harness  # noqa: E402

MEMORY = "key in memory"
FILES = {"log": "aof-0*.log", "snapshot": "snap-*.mdb", "meta file": "meta-?"}
HARMS = {"flipped bit": [], "zeroed block": ["ZERO"], "truncated": ["CUT"], "missing": ["LOSE"]}
MISTAKE = "deleted around the log"      # as a bug would do it: no byte is damaged
LEVELS = ("ANY", "STRONG", "QUORUM", "ALL")
OPTIONS = ("--partitions", "16", "--aof-segment-size", "128kb", "--scrub-interval", "0")
KEY = "victim"
BLOCK = 4096


def harm_file(path, at, harm):
    if harm == "missing":
        path.unlink()
        return
    with open(path, "r+b") as file:
        content = file.read()
        if harm == "truncated":
            file.truncate(at)
        elif harm == "flipped bit":
            file.seek(at)
            file.write(bytes([content[at] ^ 16]))
        else:
            begin = file.seek(at - at % BLOCK)
            file.write(bytes(len(content[begin:begin + BLOCK])))


def save(node):
    cluster.ask_until_node(node, "SAVE")


class Row:
    def __init__(self, nodes, what, harm, role):
        self.nodes, self.what, self.harm, self.role = nodes, what, harm, role
        self.model = {}
        self.numbers = itertools.count()
        self.wrong_at = set()

    def write(self, key=None):
        number = next(self.numbers)
        key, value = key or f"key:{number}", f"<{number}>" * 200
        cluster.ask_until(self.nodes, "SET", key, value)
        self.model[key] = value

    def await_whole(self):
        """Reads at ALL are answered when every replica says the same."""
        for key, value in self.model.items():
            if cluster.ask_until(self.nodes, "GET", key, "ALL", timeout_s=60) != value:
                raise RuntimeError(f"{key} is lost")
        for node in self.nodes.nodes:
            cluster.await_true("all replicas count",
                               lambda: "raft_groups_suspect:0" in node.command("INFO", "all"))

    def prepare(self):
        """The newest value of KEY stands only in the log, unless a snapshot is to be damaged."""
        for last in (False, False, True):
            for i in range(60):
                self.write(KEY if i == 30 else None)
            self.await_whole()
            for node in self.nodes.nodes if not last or self.what == "snapshot" else []:
                save(node)

    def damage(self):
        """Returns the node, and what it is going to say when that is mended."""
        self.prepare()
        self.nodes.wait_steady()
        leader = self.nodes.leader_of(KEY)
        if leader is None:
            raise RuntimeError("nobody leads")
        node = leader if self.role == "leader" else self.nodes[leader.number % 3]
        if self.what == MEMORY:
            how = ["DROP"] if self.harm == MISTAKE else HARMS[self.harm]
            cluster.ask_until_node(node, "DEBUG", "CORRUPT", KEY, *how)
            return node, "event=" + ("memory_restored" if "LOSE" in how else "replica_mended")
        paths = sorted(pathlib.Path(node.directory).glob(FILES[self.what]))
        if self.what == "meta file":    # the one that counts
            path = max(paths, key=lambda one: int.from_bytes(one.read_bytes()[16:24], "little"))
            at = 30
        else:
            value = self.model[KEY].encode()
            path = [one for one in paths if value in one.read_bytes()][-1]
            at = path.read_bytes().index(value) + 10
        harm_file(path, at, self.harm)
        return node, f"event=file_mended file={path.name}"

    def read(self, node):
        """An error is no wrong answer, but some answer has to come."""
        for level in LEVELS:
            if cluster.ask_until_node(node, "GET", KEY, level) != self.model[KEY]:
                self.wrong_at.add(level)

    def mends(self):
        node, words = self.damage()
        self.read(node)
        node.command("CONFIG", "SET", "scrub-interval", 1)

        def is_mended():
            self.write()
            self.read(node)
            return words in node.log()
        cluster.await_true(words, is_mended)
        if node.log().count("event=file_damaged") != (self.what != MEMORY):
            raise RuntimeError("a false alarm")
        self.await_whole()

    def all_killed(self):
        for node in self.nodes.nodes:
            node.kill()
        for node in self.nodes.nodes:
            check = subprocess.run([harness.MINIDB, "--check", node.directory], text=True,
                                   capture_output=True, timeout=60)
            if check.returncode != 0:
                raise RuntimeError(check.stdout)
            node.start()
        self.await_whole()

    def killed_unmended(self):
        node, _ = self.damage()
        node.kill()
        node.start()
        self.await_whole()

    def run(self):
        """Its cells, and whether they are as promised."""
        cells = []
        try:
            for step, word in ((self.mends, "yes"), (self.all_killed, "nothing lost"),
                               (self.killed_unmended, "nothing lost")):
                step()
                cells.append(word)
        except (RuntimeError, *cluster.FAILURES) as failure:
            print(failure, *(node.log()[-2000:] for node in self.nodes.nodes), sep="\n",
                  file=sys.stderr)
        # No seal is broken by a mistake.
        alone = {"ANY", "STRONG"}
        is_good = len(cells) == 3 and self.wrong_at <= (alone if self.harm == MISTAKE else set())
        right = ", ".join(level for level in LEVELS if level not in self.wrong_at)
        return [right if self.wrong_at else "every level", *(cells + ["FAILED"] * 3)[:3]], is_good


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--only", nargs="+", default=[], help="rows that have all of these words")
    only = parser.parse_args().only
    print("| what | damage | on the | served right at | mended by itself | all killed "
          "| killed unmended |\n" + "|---" * 7 + "|")
    outcomes = []
    damages = [*itertools.product([*FILES, MEMORY], HARMS), (MEMORY, MISTAKE)]
    for case in ((*damage, role) for damage in damages for role in ("leader", "follower")):
        if all(word in " ".join(case) for word in only):
            with cluster.Quick(3, *OPTIONS) as nodes:
                cells, is_good = Row(nodes, *case).run()
            print("|", " | ".join([*case, *cells]), "|", flush=True)
            outcomes.append(is_good)
    print(f"{outcomes.count(True)} passed, {outcomes.count(False)} failed")
    return 0 if outcomes and all(outcomes) else 1


if __name__ == "__main__":
    sys.exit(main())
