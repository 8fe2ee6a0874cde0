"""shares.py - what clusters that grow and shrink must come to, whatever happened on the way.

    shares.add_items(nodes[0], 5000)
    shares.await_shared(nodes)            # each node holds and leads its share, all say the same
    shares.drain(nodes, nodes[3])         # until the process has ended with status 0
    shares.items_trouble(nodes, 5000)     # None: every node answers for every item

What is wrong comes as a text, nothing as None, so that a test and a scenario can both use it.
"""
import math
import random

import cluster

PARTITIONS = 256
# A cluster of four to eight nodes has this many groups.
FEW_GROUPS = 16
REPLICAS = 3
# A node may hold this multiple of the mean number of partitions.
OVER = 1.10
LEADERS_OVER = 1.15
BATCH = 500


def asked(node, command):
    return node.asked(command)


def members(node):
    """Returns this node's rows of NODES by id, without the members that have left."""
    return {one["id"]: one for one in asked(node, "NODES") if one["state"] != "LEFT"}


# ── items ─────────────────────────────────────────────────────────────────────────────────────────

def item(number, size):
    return f"{number}:".ljust(size, "v")


def add_items(node, count, size=64):
    with cluster.Connection(node, 60) as connection:
        for first in range(0, count, BATCH):
            names = range(first, min(first + BATCH, count))
            for number in names:
                connection.send("SET", f"item:{number}", item(number, size))
            for _ in names:
                answer = connection.reply()
                if answer != "OK":
                    raise RuntimeError(f"SET answered {answer}")


def items_trouble(nodes, count, size=64):
    """Describes an item that a running node does not return, or returns None."""
    for node in nodes.running():
        with cluster.Connection(node, 60) as connection:
            for first in range(0, count, BATCH):
                numbers = range(first, min(first + BATCH, count))
                found = connection.command("MGET", *[f"item:{i}" for i in numbers])
                if isinstance(found, cluster.Error):
                    return f"n{node.number}: {found}"
                for number, value in zip(numbers, found):
                    if value != item(number, size):
                        return f"n{node.number}: item:{number} is {value}"
    return None


# ── shares ────────────────────────────────────────────────────────────────────────────────────────

def is_shared(nodes):
    """Returns True when the cluster is balanced, or else describes what differs.  It has to have
    the expected number of groups.  Each running node holds its share, and leads its share if there
    are several groups.  All nodes agree, and SHARDS names the holders that NODES counts."""
    names = nodes.names()
    groups = PARTITIONS if nodes.is_sharded else FEW_GROUPS if len(names) > REPLICAS else 1
    views = []
    for node in nodes.running():
        found = members(node)
        held = {name: one["partitions_held"] for name, one in found.items()}
        led = {name: one["partitions_led"] for name, one in found.items()}
        counted = dict.fromkeys(names, 0)
        view = []
        shards = asked(node, "SHARDS")
        if shards[-1]["group"] + 1 != groups:
            return f"n{node.number}: {shards[-1]['group'] + 1} groups"
        for shard in shards:
            holders = sorted(one["id"] for one in shard["replicas"])
            view.append((shard["leader"], holders))
            for name in holders:
                counted[name] = counted.get(name, 0) + 1
        views.append(view)
        if set(found) != names or held != counted:
            return f"n{node.number}: NODES says {held}, SHARDS {counted}, {sorted(names)} run"
        if sum(held.values()) != REPLICAS * PARTITIONS or sum(led.values()) != PARTITIONS:
            return f"n{node.number}: held {held}, led {led}"
        if (max(held.values()) > OVER * REPLICAS * PARTITIONS / len(names)
                or max(led.values()) > max(LEADERS_OVER * PARTITIONS / min(groups, len(names)),
                                           math.ceil(groups / len(names)) * PARTITIONS / groups)):
            return f"n{node.number}: held {held}, led {led}"
    if any(view != views[0] for view in views):
        return "SHARDS differs between nodes"
    return True


def await_shared(nodes, within_s=90):
    cluster.await_true(f"{len(nodes.running())} nodes hold their shares",
                       lambda: is_shared(nodes), within_s)


def at_any(nodes, *arguments):
    """Sends a command to a random running node, and returns the cluster's decision.  The command is
    repeated when the cluster's leader has changed meanwhile, or suspects a node that has
    stalled."""
    answers = []

    def is_decided():
        node = random.choice([one for one in nodes.running() if one.process.poll() is None])
        try:
            answers.append(node.command(*arguments))
        except (OSError, EOFError) as failure:
            if not node.has_failed and "event=left" not in node.log():
                raise RuntimeError(f"n{node.number} does not answer {arguments}") from failure
            is_sent = not isinstance(failure, ConnectionRefusedError)
            answers.append(cluster.LOST if is_sent else "TRYAGAIN")
        is_open = answers[-1].startswith(("UNKNOWN", "NOQUORUM", "TRYAGAIN", "ERR without that"))
        return answers[-1] if is_open else True
    cluster.await_true("the cluster decides", is_decided)
    was_done = (any(answer.startswith("UNKNOWN") for answer in answers)
                and answers[-1].startswith(("ERR Unknown node", "ERR that node has left")))
    return "OK" if was_done else answers[-1]


def is_moving(nodes):
    """Returns whether some node reports a running migration."""
    for node in nodes.running():
        try:
            if asked(node, "MIGRATE STATUS")["running"] > 0:
                return True
        except cluster.FAILURES:
            pass
    return False


def begin_drain(nodes, node):
    answer = at_any(nodes, "CLUSTER", "DRAIN", f"n{node.number}")
    if answer != "OK":
        raise RuntimeError(f"CLUSTER DRAIN n{node.number} answered {answer}")


def left(node):
    """Returns whether a drained node's process has ended.  Raises if it did not end cleanly."""
    status = node.process.poll()
    if status is None:
        return False
    if status != 0 or "event=left" not in node.log():
        raise RuntimeError(f"n{node.number}, drained, ended with {status}: {node.log()[-1000:]}")
    node.process = None
    return True


def await_left(node, within_s=90):
    cluster.await_true(f"n{node.number} has left", lambda: left(node), within_s)


def drain(nodes, node, within_s=90):
    begin_drain(nodes, node)
    await_left(node, within_s)
