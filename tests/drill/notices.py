"""notices.py - finds in the journals what clients have noticed, and in which step.

Journals are read when the run is over, so no step has to wait for a job that returns late.
"""
import bisect
import collections
import dataclasses

import imitated
from steps import Step

KINDS = ("error", "closed", "lost", "doubled", "wrong", "stuck")
# These loads return a counter, which each of their steps raises by one.
COUNTERS = ("limiter", "transaction")
# These loads return false if this has happened.
CHECKS = {"cache": ("wrong", "GET does not return the last SET"),
          "take": ("lost", "GET before DEL does not return the value"),
          "reads": ("lost", "a read of several keys before DEL does not return their values"),
          "watch": ("lost", "EXEC ignores a change of a watched key")}
SENDERS = {"worker": "producer", "subscriber": "publisher"}
# A subscription at the new master may wait for a silent node, but no longer than this.
MOVE_US = 5_000_000
# A handover waits half a second for open transactions, and usually a second in all.
HANDOVER_US = 1_000_000
# A lock of BullMQ lasts ten seconds (loads.mjs).  This is that time without its two edges.
LOCK_US = range(500_000, 9_000_000)
# A node has decided about a pop by then, if a new leader has been elected meanwhile.
DOUBT_US = 2_000_000


def moves_of(lines, load):
    """Each move to a new master lasts from the last arrival before it to the first one after it."""
    left, moved = 0, 0
    for line in lines:
        if (line.kind, line.load) == ("moved", load):
            moved = line.at
        elif (line.kind, line.load) == ("got", load):
            if moved:
                yield left, min(line.at, moved + MOVE_US)
            left, moved = line.began, 0


def outlasts_handover(step, lines):
    """The step had been open for longer than a master waits, when the library moved."""
    return any(line.kind == "moved" and step.began + HANDOVER_US < line.at < step.at
               for line in lines)


def outlasts_lock(arrived, lines):
    """The client has not reached its node again while it held the lock of a job."""
    return not any(line.kind in ("ok", "got") and line.at - arrived in LOCK_US for line in lines)


@dataclasses.dataclass
class Notice:
    step: Step
    at: int
    client: str
    # The client, or the connection, was at the failing node.
    is_own: bool
    kind: str
    load: str
    text: str


class Reading:
    """clients have a `name`, a `library` and `lines`; node_at gives the name of a port's node;
    parked is the text of the jobs that Celery or RQ keeps outside their queue; doubts are the
    times at which nodes have logged `jobs_in_doubt`, each with the node's name."""

    def __init__(self, steps, ended, clients, node_at, parked="", doubts=()):
        self.steps, self.ended, self.node_at, self.parked = steps, ended, node_at, parked
        self.doubts = doubts
        self.steps_with_exits = {self.step_at(line.at) for one in clients for line in one.lines
                                 if (line.kind, line.load) == ("stuck", "process")}
        self.notices = []
        # For each step and value of is_own, this is the longest pause in seconds, and whose it was.
        self.pauses = collections.defaultdict(lambda: (0.0, ""))
        # This has the same for each step and name of a client, without the load.
        self.client_pauses = collections.defaultdict(float)
        self.completed = collections.Counter()
        for client in clients:
            self.read_reports(client)
            self.read_counters(client)
            self.read_pauses(client)
            self.read_deliveries(client, "worker", client)
            for sender in clients:
                if sender.library == client.library:
                    self.read_deliveries(client, "subscriber", sender)
        for step in steps:
            for case in step.cases:
                node = node_at(case.port)
                self.notices.append(Notice(step, case.at, f"{imitated.NAME}@{node}",
                                           node == step.node, case.kind, case.load, case.text))
        self.notices.sort(key=lambda notice: notice.at)

    def step_at(self, at):
        index = bisect.bisect(self.steps, at, key=lambda step: step.began)
        return self.steps[index - 1] if index > 0 and at <= self.ended else None

    def add(self, client, at, *what):
        if step := self.step_at(at):
            self.notices.append(Notice(step, at, client.name, client.name in step.own, *what))

    def add_second_arrival(self, client, sender, first_at, load, text):
        """A sender whose node has failed may have sent it twice.  A worker may have got a job from
        that node, and moved to the master just before the failure."""
        if step := self.step_at(first_at):
            name = sender.name if sender.name in step.own else client.name
            has_moved = load == "worker" and name in step.served and first_at < step.struck
            is_own = name in step.own or has_moved
            if load == "worker" and not is_own and self.is_doubted(client, step, first_at):
                text += ", since a process has exited during its claim"
            self.notices.append(Notice(step, first_at, name, is_own, "doubled", load, text))

    def is_doubted(self, client, step, arrived):
        """The client's node has logged that it lets jobs go back, and some process has exited."""
        return step in self.steps_with_exits and any(
            0 < at - arrived < DOUBT_US and client.name.endswith((f"@{node}", "@sentinel"))
            for at, node in self.doubts)

    def read_reports(self, client):
        for line in client.lines:
            if line.kind in ("error", "stuck"):
                self.add(client, line.at, line.kind, line.load, line.value)
            elif line.kind == "closed":
                self.read_close(client, line)
            elif line.value is False:
                kind, text = CHECKS[line.load]
                if line.load == "watch" and outlasts_handover(line, client.lines):
                    text += ", in a transaction of over a second"
                self.add(client, line.at, kind, line.load, text)

    def read_close(self, client, line):
        """A pool may find out much later that an idle connection has ended with its node."""
        node = self.node_at(line.value)
        step = next((step for step in self.steps if step.node == node
                     and line.began < step.exited < line.at), self.step_at(line.at))
        if step:
            self.notices.append(Notice(step, line.at, client.name, node == step.node, "closed",
                                       line.load, f"closed by {node}"))

    def read_counters(self, client):
        """A step that has failed may have counted."""
        for load in COUNTERS:
            last, doubts = None, 0
            for line in client.lines:
                if line.kind == "stuck" or (line.kind, line.load) == ("error", load):
                    doubts += 1
                elif (line.kind, line.load) == ("ok", load):
                    if last is not None:
                        for _ in range(line.value, last + 1):
                            self.add(client, line.at, "lost", load, "an increment is lost")
                        for _ in range(last + 1 + doubts, line.value):
                            self.add(client, line.at, "doubled", load, "an increment counts twice")
                    last, doubts = line.value, 0

    def read_deliveries(self, client, load, sender):
        what = "a job" if load == "worker" else "a message"
        arrived, moves = {}, [*moves_of(client.lines, load)]
        leaked = {line.began for line in client.lines if (line.kind, line.load) == ("leaked", load)}
        stalled = {line.began for line in client.lines if line.kind == "stalled"}
        for line in client.lines:
            if (line.kind, line.load, line.value) == ("got", load, sender.name):
                if line.began in arrived and line.began in leaked:
                    self.add(client, line.at, "doubled", load, "the library has subscribed twice")
                elif (line.began in arrived and line.began in stalled
                      and line.at >= arrived[line.began] + LOCK_US.stop
                      and outlasts_lock(arrived[line.began], client.lines)):
                    self.add(client, arrived[line.began], "doubled", load,
                             "a job arrives again after its lock has expired")
                elif line.began in arrived:
                    self.add_second_arrival(client, sender, arrived[line.began], load,
                                            f"{what} arrives twice")
                arrived.setdefault(line.began, line.at)
        for line in sender.lines:
            if (line.kind, line.load) == ("ok", SENDERS[load]) and line.began not in arrived:
                fate = "is parked" if str(line.began) in self.parked else "never arrives"
                if any(left <= line.at and line.began <= back for left, back in moves):
                    fate = "passes while the library moves"
                self.add(client, line.began, "lost", load, f"{what} {fate}")

    def read_pauses(self, client):
        """A pause lasts from the first attempt after a success until the next success."""
        succeeded, failed = {}, {}
        for line in client.lines:
            if line.kind == "error":
                failed.setdefault(line.load, line.began)
            elif line.kind in ("ok", "got"):
                began = max(min(failed.pop(line.load, line.began), line.began),
                            succeeded.get(line.load, 0))
                succeeded[line.load] = line.at
                if step := self.step_at(began):
                    self.completed[step] += 1
                    side = step, client.name in step.own
                    pause_s, own = (line.at - began) / 1e6, (step, client.name)
                    self.pauses[side] = max(self.pauses[side],
                                            (pause_s, f"{client.name} {line.load}"))
                    self.client_pauses[own] = max(self.client_pauses[own], pause_s)
