#!/usr/bin/python3
"""Keyspace notifications that no single command causes, and their setting in a cluster.  Those of
commands are compared with Redis in tests/spec/notifications.py."""

import cluster
import harness
import wire

OPTION = "notify-keyspace-events"


def call(node, *words):
    with wire.Client(node.port, 60) as client:
        return client.call(*words)


class Listener(wire.Client):
    def __init__(self, node):
        super().__init__(node.port, 60)
        self.call("PSUBSCRIBE", "__keyevent@*")

    def take(self, count):
        """As "database event key"."""
        messages = [self.reply() for _ in range(count)]
        return [f"{channel[11:].replace(b'__:', b' ').decode()} {key.decode()}"
                for _, _, channel, key in messages]


class Alone(harness.TestCase):
    def test_the_letters(self):
        with harness.Server(f"--{OPTION}", "xE") as node:
            self.assertEqual(call(node, "CONFIG", "GET", OPTION)[1], b"xE")
            for said, shown in ("KEA", b"AKE"), ("Kg$lshzxetdm", b"AKm"), ("", b""), ("gKg", b"gK"):
                self.assertEqual(call(node, "CONFIG", "SET", OPTION, said), b"OK")
                self.assertEqual(call(node, "CONFIG", "GET", OPTION)[1], shown)
            self.assertIn("Invalid event class", str(call(node, "CONFIG", "SET", OPTION, "Ey")))

    def test_only_the_classes_that_are_set(self):
        with harness.Server() as node, Listener(node) as listener:
            for classes in "", "A", "KA", "E", "El", "E$":
                call(node, "CONFIG", "SET", OPTION, classes)
                call(node, "SET", f"set with {classes}", "v")
            self.assertEqual(listener.take(1), ["0 set set with E$"])

    def test_expiry_of_keys_and_fields(self):
        with harness.Server(f"--{OPTION}", "EA") as node, Listener(node) as listener, \
                wire.Client(node.port) as client:
            client.pipeline([("SELECT", 3), ("SET", "k", "v", "PX", 20)])
            self.assertEqual(listener.take(3), ["3 set k", "3 expire k", "3 expired k"])
            client.call("HSET", "h", "a", 1, "b", 2)
            client.call("HPEXPIRE", "h", 20, "FIELDS", 1, "a")
            self.assertEqual(listener.take(3), ["3 hset h", "3 hexpire h", "3 hexpired h"])
            client.call("HPEXPIRE", "h", 20, "FIELDS", 1, "b")
            self.assertEqual(listener.take(3), ["3 hexpire h", "3 hexpired h", "3 del h"])

    def test_a_write_in_the_place_of_an_expired_key(self):
        with harness.Server(f"--{OPTION}", "Exn", "--enable-debug-command", "yes") as node, \
                wire.Client(node.port) as client:
            client.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            client.pipeline([("SET", key, "v", "PX", 20) for key in "abcde"])
            harness.await_true("they have expired", lambda: client.call("EXISTS", *"abcde") == 0)
            with Listener(node) as listener:
                client.pipeline([("SET", "a", 1), ("RPUSH", "b", 1), ("DEL", "c"),
                                 ("MULTI",), ("SET", "d", 1), ("DEL", "d", "e"), ("SET", "d", 2),
                                 ("EXEC",), ("DEBUG", "SET-ACTIVE-EXPIRE", 1)])
                self.assertEqual(listener.take(9), [
                    "0 expired a", "0 new a", "0 expired b", "0 new b", "0 expired c",
                    "0 expired d", "0 new d", "0 new d", "0 expired e"])

    def test_eviction(self):
        with harness.Server(f"--{OPTION}", "Ege", "--maxmemory-policy", "allkeys-lru") as node, \
                Listener(node) as listener:
            call(node, "MSET", "a", 1, "b", 2)
            call(node, "CONFIG", "SET", "maxmemory", 1)
            self.assertEqual(sorted(listener.take(2)), ["0 evicted a", "0 evicted b"])


class Together(harness.TestCase):
    def check_cluster(self, count):
        with cluster.Cluster(count, "--partitions", "16", "--request-timeout", "60000",
                             "--appendfsync", "everysec", is_steady=True,
                             is_sharded=count > 3) as nodes:
            for node, classes in zip(nodes.nodes, ("K$", "Kg", "Ex$", "E$x")):
                call(node, "CONFIG", "SET", "timeout", 500, OPTION, classes)
                self.assertEqual(call(node, "CONFIG", "GET", "timeout")[1], b"500")
            keys = [f"k{i}" for i in range(20)]
            listeners = [self.enterContext(Listener(node)) for node in nodes.nodes]
            for key in keys:
                call(nodes[0], "SET", key, "v", "PX", 20)
            for listener in listeners:
                self.assertEqual(sorted(listener.take(2 * len(keys))),
                                 sorted(f"0 {event} {key}" for key in keys
                                        for event in ("set", "expired")))
            for node in nodes.nodes:
                self.assertEqual(node.stop(), 0)
            for node in nodes.nodes:
                node.start()
            nodes.wait_settled()
            self.assertEqual([call(node, "CONFIG", "GET", OPTION)[1] for node in nodes.nodes],
                             [b"$xE"] * count)

    def test_three_nodes(self):
        self.check_cluster(3)

    def test_several_groups(self):
        self.check_cluster(4)


if __name__ == "__main__":
    harness.main()
