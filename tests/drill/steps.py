"""steps.py - takes a system and its clients through the steps of events.

Clients live as long as the run.  They work slowly, and hurry while a step begins, so that requests
are under way at that moment.  A step ends when the cluster is whole and every load has progressed.
"""
import contextlib
import dataclasses
import re
import threading
import time

import harness
import imitated
from clients import ALL, LIBRARIES, WRITES, Client, now

# These are the pauses of a load between two of its steps, on three nodes.
CALM_S, BUSY_S, HURRIED_S = 0.5, 0.15, 0.03
# Clients hurry for so long before a step, and for so long into it.
BEFORE_S, AFTER_S = 0.8, 0.7
# A failure may return the jobs of so long before it, so they have to lie in its step.
UNSETTLED_S = 2.0
POLL_S = 0.1


@dataclasses.dataclass(eq=False)
class Step:
    event: str
    round: int
    began: int
    # This is the name of the node that fails or leaves, if one does.
    node: str | None = None
    # This is when that node's process had ended, if it ends.
    exited: int = 0
    # This is when the failure or operation began, after the clients had begun to hurry.
    struck: int = 0
    # These are the names of that node's clients.
    own: set = dataclasses.field(default_factory=set)
    # These clients had a connection to it when the step began, and may have left since.
    served: set = dataclasses.field(default_factory=set)
    # This is true if the step has ended with another master than the step before it.
    moves_master: bool = False
    # This is what the imitated clients have seen.
    cases: list = dataclasses.field(default_factory=list)


class Run:
    def __init__(self, system, libraries, directory, patience_s):
        self.system, self.patience_s = system, patience_s
        places = {None: [(node.host, node.sentinel_port) for node in system.members()]}
        if system.serves_at_every_node:
            places |= {node.name: [(node.host, node.port)] for node in system.members()}
        self.clients = [Client(library, node, addresses, directory) for library in libraries
                        if library != imitated.NAME for node, addresses in places.items()
                        if node is None or not LIBRARIES[library].variable]
        self.imitates = imitated.NAME in libraries and system.serves_at_every_node
        # For each imitated case, this is how often it could have happened.
        self.chances = {}
        self.steps, self.ended = [], 0
        self.event, self.round = None, 0
        self.pause_s = CALM_S
        self.master = None

    @contextlib.contextmanager
    def step(self, node=None, moves_data=False):
        """Clients stay busy while data moves, since nobody knows when its leaders will change."""
        step = Step(self.event, self.round, now(), node and node.name)
        self.steps.append(step)
        master = self.master or self.system.leader()
        with self.imitating(step):
            step.served = self.clients_of(node)
            time.sleep(UNSETTLED_S - BEFORE_S)
            self.pace(HURRIED_S)
            time.sleep(BEFORE_S)
            step.own = self.clients_of(node)
            step.struck = now()
            calming = threading.Timer(AFTER_S, self.pace, [BUSY_S if moves_data else CALM_S])
            calming.start()
            try:
                yield
            finally:
                calming.join()
            self.system.await_whole()
            self.master = self.system.leader()
            step.moves_master = self.master is not master
            self.pace(CALM_S)
            self.await_recovery()
        self.ended = now()

    def note_exit(self):
        self.steps[-1].exited = now()

    def clients_of(self, node):
        """A client of Sentinels keeps old connections, and opens new ones at the master."""
        if node is None:
            return set()
        is_master = node is self.system.leader()
        return {one.name for one in self.clients if one.node == node.name
                or one.node is None
                and (is_master or {*one.connections().values()} & {*node.data_ports})}

    @contextlib.contextmanager
    def imitating(self, step):
        if not self.imitates:
            yield
            return
        members, leader = self.system.members(), self.system.leader()
        with imitated.running([node.port for node in members],
                              members.index(leader) if leader in members else 0,
                              lambda: self.pause_s) as it:
            yield
        step.cases = it.cases
        for what, count in it.counts.items():
            self.chances[what] = self.chances.get(what, 0) + count.chances

    def pace(self, pause_s):
        """More nodes have more clients, and a request across groups costs more."""
        self.pause_s = pause_s * len(self.system.members()) / 3
        for client in self.clients:
            client.pace(self.pause_s)

    def late(self, clients, since, within_s, among=ALL):
        """Waits for progress of all loads.  Returns the living clients that have made none."""
        deadline = time.monotonic() + within_s
        while (clients := [one for one in clients
                           if one.waiting(since, among) and not one.has_exited()]) \
                and time.monotonic() < deadline:
            time.sleep(POLL_S)
        return clients

    def await_others(self, at_least_s=0):
        """Keeps a failure up until the cluster serves without the node."""
        step, since, until = self.steps[-1], now(), time.monotonic() + at_least_s
        witness = next(node for node in self.system.members() if node.name != step.node)
        harness.await_true("another node leads",
                           lambda: self.system.master_of(witness).name != step.node,
                           despite=(TypeError,), pause_s=POLL_S)
        others = [client for client in self.clients if client.name not in step.own]
        self.restart_late(others, since, "no progress while the node was away")
        # A library may need several of its timeouts in a row to notice a silent master.
        movers = [one for one in self.clients
                  if one.name in step.own and LIBRARIES[one.library].variable]
        self.restart_late(movers, since, "it stays with the failed node", WRITES, patiences=2)
        time.sleep(max(0, until - time.monotonic()))

    def await_recovery(self):
        since = now()
        self.restart_exited()
        self.restart_late(self.clients, since, "no progress after the event")
        self.restart_exited()
        self.await_started(since)

    def restart_late(self, clients, since, why, among=ALL, patiences=1):
        for client in self.late(clients, since, patiences * self.patience_s, among):
            if loads := client.waiting(since, among):
                self.log_connections(client)
                client.restart(loads[0], why)

    def log_connections(self, client):
        """What its nodes say tells a request that hangs from a library that sends none."""
        with client.path.with_suffix(".log").open("a") as log:
            for near, far in client.connections().items():
                with contextlib.suppress(OSError, EOFError):
                    rows = self.system.clients_at(far)
                    print("stuck:", *re.findall(rf".* addr=\S+:{near} .*", rows), file=log)

    def restart_exited(self):
        for client in filter(Client.has_exited, self.clients):
            client.restart("process", f"it has exited: {client.last_words()}")

    def await_started(self, since):
        self.late(self.clients, since, 2 * harness.WAIT_S)
        if idle := {one.name: loads for one in self.clients if (loads := one.waiting(since))}:
            raise RuntimeError(f"clients do not begin to work: {idle}")
