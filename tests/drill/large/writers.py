"""writers.py - the clients of the large drill.  Each writes pipelined batches at a node of its own,
or at another while that one fails, and repeats a batch until it is acknowledged."""
import collections
import threading
import time

import cluster
from datasets import WRITERS

# A writer that was held up makes good at most so much time.
CREDIT_S = 1
TIMEOUT_S = 30


class Writers:
    def __init__(self, nodes, dataset):
        self.nodes, self.dataset = nodes, dataset
        self.counts = [0] * WRITERS
        # Errors at these nodes are not counted.
        self.failing = set()
        self.errors = collections.Counter()
        self.longest_wait_s = 0
        self.is_stopping = False
        self.threads = []

    def written_bytes(self):
        return sum(self.counts) * self.dataset.write_bytes

    def is_writing(self):
        return any(thread.is_alive() for thread in self.threads)

    def start(self, bytes_per_s=float("inf"), until=float("inf")):
        interval_s = WRITERS * self.dataset.batch * self.dataset.write_bytes / bytes_per_s
        self.is_stopping = False
        self.threads = [threading.Thread(target=self.work, args=(writer, interval_s, until))
                        for writer in range(WRITERS)]
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.is_stopping = True
        for thread in self.threads:
            thread.join()

    def work(self, writer, interval_s, until):
        node, connection, due, began = self.nodes[writer], None, time.monotonic(), None
        while not self.is_stopping and self.counts[writer] < until:
            home = self.nodes[writer]
            if connection and node is not home and home not in self.failing:
                connection = connection.close()
            began = began or time.monotonic()
            try:
                if not connection:
                    node = next((one for one in (home, *self.nodes) if one not in self.failing),
                                home)
                    connection = cluster.Connection(node, TIMEOUT_S)
                self.write_batch(writer, connection)
            except (OSError, EOFError, RuntimeError) as error:
                self.dataset.repeated.add((writer, self.counts[writer] // self.dataset.batch))
                if node not in self.failing:
                    self.errors[f"{node.name}: {error!r}"] += 1
                connection = connection and connection.close()
                time.sleep(0.1)
                continue
            self.longest_wait_s, began = max(self.longest_wait_s, time.monotonic() - began), None
            due = max(due + interval_s, time.monotonic() - CREDIT_S)
            time.sleep(max(0, due - time.monotonic()))
        if connection:
            connection.close()

    def write_batch(self, writer, connection):
        """The data is overwritten in time, so each batch also sets a bit that stays."""
        numbers = range(self.counts[writer], self.counts[writer] + self.dataset.batch)
        connection.socket.sendall(
            b"".join(self.dataset.write(writer, n) for n in numbers)
            + b"SETBIT batches:%d %d 1\r\n" % (writer, numbers.start // self.dataset.batch))
        replies = [connection.reply() for _ in range(len(numbers) + 1)]
        if error := next((one for one in replies if isinstance(one, cluster.Error)), None):
            raise RuntimeError(error)
        self.counts[writer] = numbers.stop
