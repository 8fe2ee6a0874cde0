#!/usr/bin/python3
"""A write whose answer was lost is sent again, and gets the whole answer of the first time."""

import cluster
import harness
import wire

JOB = "".join(f"{i:07} " for i in range(40000))


class Repetitions(harness.TestCase):
    def test_a_logged_command_outlives_the_leader(self):
        self.check_popping("RPOP", "jobs")

    def test_a_script_outlives_the_leader(self):
        body = "return redis.call('RPOPLPUSH', 'jobs', 'taken')"
        self.check_popping("EVAL", body, 0)

    def test_answers_of_any_size_outlive_the_leader_and_go_when_they_have_arrived(self):
        small = [bytes([number]) * (1 << 20) for number in range(6)]
        large = [bytes([number]) * (5 << 20) for number in range(3)]
        both = "return {redis.call('LPOP', 'jobs'), redis.call('LPOP', 'jobs')}"
        with cluster.Cluster(3, "--partitions", "16", "--chaos", "yes",
                             "--request-timeout", "60000", is_steady=True) as nodes:
            leader = nodes.leader_of("jobs")
            asked, third = (node for node in nodes.nodes if node is not leader)

            def held():
                info = third.command("INFO", "memory")
                return int(info.split("used_memory_dataset:")[1].split()[0])

            with wire.Client(asked.port) as worker:
                for job in small + large:
                    worker.call("RPUSH", "jobs", job)
                leader.command("FAULT", "PARTITION", f"n{asked.number}", "OUT")
                worker.send(wire.encode("LPOP", "jobs") * 7 + wire.encode("EVAL", both, 1, "jobs"))
                cluster.await_true("all are popped", lambda: third.command("EXISTS", "jobs") == 0)
                self.assertEqual(third.command("DBSIZE"), 0)
                leader.kill()
                for job in [*small, large[0], large[1:]]:
                    answer = worker.reply()
                    self.assertTrue(answer == job, str(answer)[:100])
                self.assertGreater(held(), 15 << 20)
                worker.call("DEL", "jobs")
                worker.call("DEL", "jobs")
                cluster.await_true("they are gone", lambda: held() < 1 << 20, within_s=20)

    def check_popping(self, *request):
        with cluster.Cluster(3, "--partitions", "16", "--chaos", "yes",
                             "--request-timeout", "60000", is_steady=True,
                             is_sharded=False) as nodes:
            nodes[0].command("RPUSH", "jobs", "next", JOB)
            leader = nodes.leader_of("jobs")
            asked, third = (node for node in nodes.nodes if node is not leader)
            self.assertEqual(asked.command("LLEN", "jobs"), 2)
            leader.command("FAULT", "PARTITION", f"n{asked.number}", "OUT")
            with cluster.Connection(asked, timeout_s=60) as worker:
                worker.send(*request)
                cluster.await_true("the job is popped",
                                   lambda: third.command("LLEN", "jobs", timeout_s=60) == 1)
                leader.kill()
                answer = worker.reply()
                self.assertTrue(answer == JOB, answer[:100])
                self.assertEqual(worker.command("LRANGE", "jobs", 0, -1), ["next"])

    def test_a_numbered_write_across_restarts(self):
        with harness.Server() as node:
            node.command("RPUSH", "a", JOB, "next")
            node.command("RPUSH", "b", JOB, "next")
            requests = [("ONCE", "one", 1, "LPOP", "a"),
                        ("ONCE", "two", 1, "LMOVE", "b", "taken", "LEFT", "LEFT")]
            for is_saved in False, True, False:     # from the log, then from a snapshot
                for request in requests:
                    answer = node.command(*request)
                    self.assertTrue(answer == JOB.encode(), answer[:100])
                if is_saved:
                    node.command("SAVE")
                node.kill()
                node.start()
            self.assertEqual([node.command("LLEN", key) for key in ("a", "b", "taken")], [1, 1, 1])


if __name__ == "__main__":
    harness.main()
