"""events.py - the failures and planned operations.  Each leaves the cluster with the members and
groups that it had, in one or more steps (steps.py), of which each has at most one failing node."""
import collections
import random
import signal
import time

# A cut outlasts request-timeout, and the time after which a node closes its subscribers.
CUT_S = 7
# A short cut outlasts an election, but no timeout of a request.
SHORT_CUT_S = 1.5
PAUSE_S = 3
STALL_S = 4


def crash(run, node):
    with run.step(node):
        node.kill()
        run.note_exit()
        run.await_others()
        node.start()


def stop(run, node, is_brief=False):
    with run.step(node):
        if (status := node.stop()) != 0:
            raise RuntimeError(f"{node.name} has stopped with status {status}")
        run.note_exit()
        if not is_brief:
            run.await_others()
        node.start()


def pause(run, node):
    with run.step(node):
        node.signal(signal.SIGSTOP)
        run.await_others(PAUSE_S)
        node.signal(signal.SIGCONT)


def cut(run, node):
    with run.step(node), run.system.isolated(node):
        run.await_others(CUT_S)
        # By now the node knows that it is alone, and its Sentinel port has said so.
        run.await_others()


def short_cut(run, node):
    with run.step(node), run.system.isolated(node):
        time.sleep(SHORT_CUT_S)


def stall(run, node):
    with run.step(node), run.system.stalled(node, STALL_S):
        time.sleep(STALL_S - 0.5)    # the fault ends before it delays the next operation


def failover(run):
    with run.step():
        run.system.fail_over()


def rolling_restart(run):
    for node in run.system.members():
        stop(run, node, is_brief=True)


def join(run, meanwhile=lambda: None):
    """One node more joins, and leaves again."""
    system, spare = run.system, run.system.nodes[-1]
    with run.step(moves_data=True):
        system.join(spare)
    meanwhile()
    with run.step(spare, moves_data=True):
        system.drain(spare)
        run.note_exit()


def drain(run):
    """The leader leaves, and joins again for its clients.  Three nodes need a fourth for that."""
    system, node = run.system, run.system.leader()

    def replace():
        with run.step(node, moves_data=True):
            system.drain(node)
            run.note_exit()
            system.join(node)
    if len(system.members()) == 3:
        join(run, replace)
    else:
        replace()


def split(run):
    """The groups split, and merge again."""
    for count in run.system.groups * 4, run.system.groups:
        with run.step(moves_data=True):
            run.system.regroup(count)


def of_leader(fail):
    return lambda run: fail(run, run.system.leader())


def of_follower(fail):
    return lambda run: fail(run, random.choice([*{*run.system.members()} - {run.system.leader()}]))


# An event applies to the systems that have the method which it needs.
Event = collections.namedtuple("Event", "happen needs", defaults=["leader"])
EVENTS = {
    "leader-crash": Event(of_leader(crash)),
    "follower-crash": Event(of_follower(crash)),
    "leader-stop": Event(of_leader(stop)),
    "follower-stop": Event(of_follower(stop)),
    "leader-stall": Event(of_leader(stall), "stalled"),
    "follower-stall": Event(of_follower(stall), "stalled"),
    "leader-pause": Event(of_leader(pause)),
    "follower-pause": Event(of_follower(pause)),
    "leader-cut": Event(of_leader(cut), "isolated"),
    "follower-cut": Event(of_follower(cut), "isolated"),
    "leader-short-cut": Event(of_leader(short_cut), "isolated"),
    "failover": Event(failover),
    "rolling-restart": Event(rolling_restart),
    "join": Event(join, "join"),
    "drain": Event(drain, "drain"),
    "split": Event(split, "regroup"),
}
