#!/usr/bin/python3
"""A user finds no key that the user may not read, and deletes none that the user may not write."""

import e2e_path  # noqa: F401
import cluster
import harness
import wire

QUERIES = ["FT.SEARCH i *", "FT.SEARCH i * LIMIT 0 0", "FT.AGGREGATE i * LOAD *", "FT.INFO i",
           "FT.TAGVALS i g"]
CHANGES = ["FT.ALTER i SCHEMA ADD m TAG", "FT.DROPINDEX i", "FT.DROP i KEEPDOCS"]
DELETES = ["FT.DROPINDEX i DD", "FT.DROP i"]
CREATE = "FT.CREATE i PREFIX 2 a: b: SCHEMA n NUMERIC g TAG"


class OneNode(harness.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.ports = [cls.enterClassContext(harness.Server("--partitions", "16")).port] * 2

    def setUp(self):
        self.admin, self.user = (self.enterContext(wire.Client(port)) for port in self.ports)
        self.order("FLUSHALL", "HSET a:1 n 1", "HSET b:1 n 2", "HSET secret n 3", CREATE)

    def order(self, *lines):
        for line in lines:
            self.assertNotIsInstance(self.admin.call(*line.split()), wire.Error, line)

    def become(self, rules):
        self.user.call("RESET")
        self.assertEqual(self.user.call("ACL", "SETUSER", "u", "reset", "on", "nopass",
                                        *rules.split()), b"OK")
        self.assertEqual(self.user.call("AUTH", "u", "x"), b"OK")

    def assert_refused(self, lines):
        """Alone, in a transaction and in a script."""
        for words in map(str.split, lines):
            self.assertRegex(str(self.user.call(*words)), "^-NOPERM", words)
            for reply in (self.user.pipeline([["MULTI"], words, ["EXEC"]])[-1],
                          self.user.call("EVAL", "return redis.call(unpack(ARGV))", 0, *words)):
                self.assertIsInstance(reply[0] if type(reply) is list else reply, wire.Error, words)
        self.assertEqual(self.admin.call("DBSIZE"), 3)
        self.assertEqual(self.admin.call("FT._LIST"), [b"i"])

    def test_every_prefix_has_to_be_readable(self):
        for keys in ("", "~i", "~a:*", "~a:* ~b:", "~a:* ~b:1*", "~a:* ~b:?", "~a:* ~b:*1",
                     "~a:* ~b:\\*", "~a:* %W~b:*", "~a:* (+get ~*)"):
            with self.subTest(keys):
                self.become(f"+@all {keys}")
                self.assert_refused(QUERIES + CHANGES + DELETES)

    def test_readers(self):
        for rules in ("+@search ~a:* ~b:*", "+@read %R~a* %R~b*", "+get (+@search %R~*)"):
            self.become(rules)
            for line in QUERIES:
                self.assertIsInstance(self.user.call(*line.split()), list, (rules, line))
            self.assertEqual(self.user.call("FT.SEARCH", "i", "*", "NOCONTENT"),
                             [2, b"a:1", b"b:1"])

    def test_a_script_gets_the_definition(self):
        self.order("FT.ALIASADD live i")
        self.become("+@all ~a:* ~b:*")
        for client in (self.admin, self.user):
            for way in ("EVAL", "EVAL_RO"):
                call = (way, "return redis.call(unpack(ARGV))", 1, "a:1")
                self.assertEqual(client.call(*call, "FT.INFO", "live"),
                                 client.call("FT.INFO", "i")[:8])
                self.assertEqual(client.call(*call, "FT._LIST"), [b"i"])
                self.assertIn("Unknown index name", str(client.call(*call, "FT.INFO", "none")))

    def test_category(self):
        self.become("+@all -@search ~*")
        self.assert_refused([*QUERIES, *CHANGES, *DELETES, CREATE, "FT._LIST"])

    def test_dangerous_and_admin_are_as_in_redis(self):
        self.become("+@all -@dangerous ~*")
        self.assert_refused([*DELETES, "FT.DROPINDEX i", "FT.DROP i KEEPDOCS", "FT.TAGVALS i g"])
        self.assertEqual(self.user.call("FT._LIST"), [b"i"])
        self.become("+@all -@admin ~*")
        self.assert_refused(["FT._LIST"])
        for rules in "+@read +@write", "+@all -@dangerous +ft.dropindex":
            self.become(f"~* {rules}")
            self.assertEqual(self.user.call("FT._LIST"), [b"i"])
            self.assertEqual(self.user.call("FT.DROPINDEX", "i"), b"OK")
            self.order(CREATE)

    def test_deleting_needs_the_right_to_write(self):
        self.become("+@all ~a:* %R~b:*")
        self.assert_refused(DELETES)
        self.become("+@all ~a:* ~b:*")
        self.assertEqual(self.user.call("FT.DROPINDEX", "i", "DD"), b"OK")
        self.assertEqual(self.admin.call("KEYS", "*"), [b"secret"])

    def test_a_dump_has_only_the_indexes_that_the_user_may_query(self):
        self.order("FT.CREATE own PREFIX 1 a: SCHEMA n NUMERIC", "FT.ALIASADD mine own",
                   "FT.ALIASADD live i")
        revision, *whole = self.admin.call("FT._DUMP")
        for keys, names in (("", []), ("~a:*", [b"mine", b"own"]), ("%W~*", []),
                            ("~a:* ~b:*", [b"i", b"live", b"mine", b"own"])):
            self.become(f"+@all {keys}")
            dump = self.user.call("FT._DUMP")
            self.assertEqual(dump[0], revision)
            self.assertCountEqual(dump[1:], [one for one in whole if one[9:9 + one[8]] in names])
            self.assertRegex(str(self.user.call("EXEC", 1, "FT._DUMP")), "^-NOPERM")

    def test_the_current_definition_counts(self):
        self.become("+@all ~a:* ~b:*")
        for _ in range(5):
            self.assertEqual(self.user.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0), [2])
            self.order("FT.DROPINDEX i", "FT.CREATE i SCHEMA n NUMERIC")
            self.assert_refused(QUERIES)
            self.order("FT.DROPINDEX i", CREATE)


class SeveralGroups(OneNode):
    """The user's node has no replica of the definitions."""

    @classmethod
    def setUpClass(cls):
        nodes = cls.enterClassContext(cluster.Cluster(
            4, "--partitions", "16", groups=4))
        holders = [replica["id"] for replica in nodes[0].asked("SHARDS")[0]["replicas"]]
        ordered = sorted(nodes.nodes, key=lambda node: f"n{node.number}" not in holders)
        cls.ports = [ordered[0].port, ordered[-1].port]


if __name__ == "__main__":
    harness.main()
