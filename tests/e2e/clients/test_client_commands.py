#!/usr/bin/python3
"""CLIENT LIST, KILL, PAUSE, UNPAUSE and UNBLOCK in a cluster, by each port and protocol.

Nodes that fail, return or join: tests/sim/messaging/client_commands_test.c.
"""
import re
import select
import subprocess

import e2e_path  # noqa: F401
import cluster
import harness
import wire

LINES = ("CLIENT LIST", "CLIENT KILL TYPE pubsub", "CLIENT PAUSE 1 WRITE", "CLIENT UNPAUSE",
         "CLIENT UNBLOCK 1")


class ThreeNodes(harness.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = cluster.Cluster(3, "--partitions", "16", has_slot_ports=True)
        for node in cls.nodes.nodes:
            node.sentinel_port, node.replica_port = harness.free_port(), harness.free_port()
            node.options += ["--sentinel-port", str(node.sentinel_port),
                             "--replica-port", str(node.replica_port)]
        cls.enterClassContext(cls.nodes)

    def connect(self, port):
        return self.enterContext(wire.Client(port))

    def paused(self):
        return [re.findall(r"paused_actions:(\w+)", node.command("INFO", "clients"))[0]
                for node in self.nodes]

    def test_a_port_that_shows_one_server_of_several_reaches_only_that(self):
        for node in self.nodes:
            self.connect(node.port).call("CLIENT", "SETNAME", "worker")
        reaches = []
        for node in self.nodes:
            for port in node.port, node.replica_port, node.slot_port:
                client = self.connect(port)
                self.assertEqual(client.call("CLIENT", "PAUSE", 600000, "WRITE"), b"OK")
                reaches.append(self.paused().count("write"))
                self.assertEqual(client.call("CLIENT", "LIST", "NAME", "worker").count(b"\n"),
                                 reaches[-1])
                self.assertEqual(client.call("CLIENT", "UNPAUSE"), b"OK")
                self.assertEqual(self.paused(), ["none"] * 3)
        self.assertEqual([sorted(reaches[at::3]) for at in range(3)],
                         [[3, 3, 3], [1, 1, 3], [1, 1, 1]])

    def test_minidb_cli_ends_a_pause_of_everything_and_sentinels_answer_meanwhile(self):
        self.addCleanup(self.nodes[0].command, "CLIENT", "UNPAUSE")
        self.assertEqual(self.nodes[0].command("CLIENT", "PAUSE", 600000), "OK")
        reader = self.connect(self.nodes[1].port)
        reader.send(wire.encode("GET", "missing"))
        self.assertEqual(self.connect(self.nodes[1].sentinel_port).call("PING"), b"PONG")
        self.assertFalse(select.select([reader.socket], [], [], 0.2)[0])
        done = subprocess.run([harness.MINIDB_CLI, "-p", str(self.nodes[2].port), "-n", "3",
                               "CLIENT", "UNPAUSE"], capture_output=True, text=True, check=False,
                              timeout=harness.WAIT_S)
        self.assertEqual((done.returncode, done.stdout), (0, "OK\n"))
        self.assertIsNone(reader.reply())

    def test_they_are_refused_without_the_right_and_inside_other_commands(self):
        admin, user = self.connect(self.nodes[0].port), self.connect(self.nodes[1].port)
        admin.call("ACL", "SETUSER", "shop", "on", "nopass", "+@all", "-@admin")
        user.call("AUTH", "shop", "any")
        sentinel = self.connect(self.nodes[0].sentinel_port)
        for words in map(str.split, LINES):
            self.assertRegex(str(user.call(*words)), "^-NOPERM ")
            self.assertIsInstance(sentinel.call(*words), wire.Error)
            self.assertRegex(str(admin.pipeline([("MULTI",), words, ("EXEC",)])[2]), "^-EXECABORT")
            self.assertRegex(str(admin.call("EVAL", "return redis.call(unpack(ARGV))", 0, *words)),
                             "not allowed from script")
        admin.call("ACL", "SETUSER", "killer", "on", "nopass", "+client|kill")
        admin.call("AUTH", "killer", "any")
        self.assertEqual(admin.call("CLIENT", "KILL", "USER", "shop"), 1)
        self.assertEqual(user.socket.recv(1), b"")

    def test_json(self):
        def ask(line):
            return self.nodes[0].json({"type": "CLIENT", "command": line})["data"]
        far = self.connect(self.nodes[2].port)
        number = far.call("CLIENT", "ID")
        self.assertRegex(ask(f"CLIENT LIST ID {number}"), rf"\Aid={number} .* node=n3\n\Z")
        self.assertEqual([ask(line) for line in LINES[1:]], [0, "OK", "OK", 0])
        self.assertEqual(ask(f"CLIENT KILL ID {number}"), 1)
        self.assertEqual(far.socket.recv(1), b"")

    def test_a_list_that_is_longer_than_a_frame(self):
        far = self.connect(self.nodes[2].port)
        long = "x" * 1000
        far.pipeline([("CLIENT", "SETNAME", long), ("CLIENT", "SETINFO", "lib-name", long),
                      ("CLIENT", "SETINFO", "lib-ver", long)])
        ids = [far.call("CLIENT", "ID")] * 1500
        listed = self.connect(self.nodes[0].port).call("CLIENT", "LIST", "ID", *ids)
        self.assertEqual(listed.count(b" node=n3\n"), len(ids))


if __name__ == "__main__":
    harness.main()
