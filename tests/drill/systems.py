"""systems.py - minidb, and Valkey with Sentinel, behind the operations that events need."""
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import time

import cluster
import harness
import hosts
import shares

MASTER = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")


def demand(node, *words, port=None):
    with cluster.Connection(node, port=port) as connection:
        if isinstance(reply := connection.command(*words), cluster.Error):
            raise RuntimeError(f"{node.name}: {words}: {reply}")
    return reply


class System:
    """What both add to a Cluster.  Its nodes have a `name`, `data_ports` and a `sentinel_port`."""

    def members(self):
        return self.nodes[:len(self.nodes) - self.spare]

    def at_port(self, port):
        return next(node for node in self.nodes if port in (*node.data_ports, node.sentinel_port))

    def clients_at(self, port):
        """Returns the CLIENT LIST of that node alone, which waits for no other node."""
        node = self.at_port(port)
        clause = ("ON", node.name) if self.name == "minidb" else ()
        return node.command("CLIENT", "LIST", *clause, timeout_s=1)

    def master_of(self, node):
        return self.at_port(int(demand(node, *MASTER, port=node.sentinel_port)[1]))

    def leader(self):
        """With several groups, this is the first one's leader."""
        return self.master_of(self.nodes[0])


class Minidb(System, cluster.Quick):
    name = "minidb"
    serves_at_every_node = True

    def __init__(self, count, has_celery, has_key_rules, strong_reads=None):
        families = r"bull:* queue:*,queues celery,celery\x06\x16*,unacked* rq:*"
        self.has_key_rules = has_key_rules
        super().__init__(count, "--chaos", "yes", "--notify-keyspace-events", "K$x",
                         "--close-on-timeout", "yes" if has_celery else "no",
                         *(["--together", families] if has_key_rules else []),
                         *(["--strong-reads", strong_reads] if strong_reads else []),
                         spare=1, groups=1 if count == 3 else 8)
        for node in self.nodes:
            node.name = f"n{node.number}"
            node.data_ports = (node.port, harness.free_port())
            node.sentinel_port = harness.free_port()
            node.options = ["--replica-port", str(node.data_ports[1]),
                            "--sentinel-port", str(node.sentinel_port)]

    def start(self):
        super().start()
        if self.has_key_rules:
            demand(self.nodes[0], "CONFIG", "SET", "CLUSTER", "independent",
                   "*:page *:views *:limit *:token")

    def await_whole(self):
        """Leaders may still move: after a FAILOVER, a node shuns its groups for a minute."""
        def is_whole():
            for node in self.running():
                moves = node.asked("MIGRATE STATUS")
                states = {name: one["state"] for name, one in shares.members(node).items()}
                if (states != dict.fromkeys(self.names(), "ALIVE")
                        or moves["running"] + moves["waiting"] > 0
                        or "\nready:1" not in node.command("INFO", "raft")):
                    return f"{node.name}: {states}, {moves}"
            return len(set(map(self.master_of, self.running()))) == 1
        cluster.await_true("the cluster is whole", is_whole)
        for node in self.running():
            node.await_dispensable()

    @contextlib.contextmanager
    def fault(self, node, *words):
        demand(node, "FAULT", *words, "FOR", "1h")
        yield
        demand(node, "FAULT", "CLEAR")

    def isolated(self, node):
        return self.fault(node, "PARTITION", "ALL")

    def stalled(self, node, seconds):
        return self.fault(node, "DISK", "DELAY", seconds * 1000)

    def fail_over(self):
        """It is refused while both followers have lately had a stalled disk."""
        cluster.await_true("FAILOVER is accepted", lambda: not isinstance(
            reply := self.leader().command("FAILOVER"), cluster.Error) or reply)

    def join(self, node):
        shutil.rmtree(node.directory, ignore_errors=True)
        if node is self.nodes[0] and "--seed" not in node.options:
            node.options += ["--seed", f"{self.nodes[1].host}:{self.nodes[1].cluster_port}"]
        node.start()

    def drain(self, node):
        shares.drain(self, node)

    def regroup(self, count):
        demand(self.leader(), "CONFIG", "SET", "CLUSTER", "groups", count)
        cluster.await_true(f"{count} groups", lambda: all(
            node.asked("SHARDS")[-1]["group"] + 1 == count for node in self.running()))


class ValkeyNode(cluster.Node):
    """A server with a Sentinel beside it.  Signals reach only the server."""
    launcher = ()

    def configure(self, master):
        self.name, self.data_ports = f"n{self.number}", (self.port,)
        self.sentinel_port = self.cluster_port
        os.mkdir(self.directory)
        both = f"bind {self.host}\nprotected-mode no\ndir {self.directory}\n"
        pathlib.Path(self.directory, "server.conf").write_text(
            f"{both}port {self.port}\nappendonly yes\nappendfsync always\nsave ''\n"
            "repl-diskless-sync-delay 0\n"
            + ("" if self is master else f"replicaof {master.host} {master.port}\n"))
        pathlib.Path(self.directory, "sentinel.conf").write_text(
            f"{both}port {self.sentinel_port}\nlogfile ../{self.name}-sentinel.log\n"
            f"sentinel monitor mymaster {master.host} {master.port} 2\n"
            "sentinel down-after-milliseconds mymaster 1000\n"
            "sentinel failover-timeout mymaster 3000\n")

    def command_line(self, role="server"):
        return [*self.launcher, os.environ["VALKEY_SERVER"], f"{self.directory}/{role}.conf"]


class Valkey(System, cluster.Quick):
    name = "Valkey"
    serves_at_every_node = False

    def __init__(self):
        super().__init__(3)
        self.sentinels = []
        for node in self.nodes:
            node.configure(self.nodes[0])

    def make_node(self, number):
        return ValkeyNode(self, number)

    def wait_settled(self):
        """The servers have just been started."""
        cluster.await_true("the replicas follow", lambda: self.is_followed(self.nodes[0]))
        for node in self.nodes:
            self.sentinels.append(subprocess.Popen([*node.command_line("sentinel"), "--sentinel"]))
        self.await_whole()

    def __exit__(self, *_):
        for sentinel in self.sentinels:
            sentinel.kill()
            sentinel.wait()
        super().__exit__()

    def is_followed(self, master):
        return master.command("INFO", "replication").count("state=online") == 2

    def await_whole(self):
        def flags(node):
            return [row[row.index("flags") + 1] for kind in ("MASTERS", "REPLICAS", "SENTINELS")
                    for row in demand(node, "SENTINEL", kind, *["mymaster"] * (kind != "MASTERS"),
                                      port=node.sentinel_port)]

        def is_whole():
            master = self.leader()
            for node in self.nodes:
                view = flags(node)
                if (self.master_of(node) is not master or len(view) < 5
                        or re.search("s_down|failover", str(view))):
                    return f"{node.name}: {view}"
            return self.is_followed(master)
        cluster.await_true("the replicas follow, and the Sentinels agree", is_whole)
        time.sleep(2)   # Sentinels may yet replace a master that has come back quickly
        cluster.await_true("they still do", is_whole)

    def fail_over(self):
        old = self.leader()

        def has_moved():
            if self.master_of(old) is not old:
                return True
            with cluster.Connection(old, port=old.sentinel_port) as sentinel:
                return sentinel.command("SENTINEL", "FAILOVER", "mymaster", "COORDINATED")
        cluster.await_true("the master has moved", has_moved)


class ValkeyHost(ValkeyNode, hosts.HostNode):
    @property
    def launcher(self):
        return ("ip", "netns", "exec", self.namespace)


class ValkeyOnHosts(Valkey, hosts.HostCluster):
    """Valkey injects no faults, so a cut takes network namespaces."""

    def make_node(self, number):
        return ValkeyHost(self, number)

    @contextlib.contextmanager
    def isolated(self, node):
        for other in set(self.nodes) - {node}:
            self.cut(node, other)
            self.cut(other, node)
        yield
        self.heal()
