"""datasets.py - the data of the large drill: what its writers write, and what must be there.

Each writer numbers its writes.  Writer and number decide the key and the value, so the count of
acknowledged writes is a whole model of the data."""
import base64
import math
import random
import re

WRITERS = 3
GB = 10 ** 9
BATCH_BYTES = 64 << 10
# Values are cut from this text, which does not compress.
NOISE = base64.b64encode(random.Random(1).randbytes(1 << 20))
# This prime scatters consecutive writes over the keys.
STRIDE = 1_000_000_007


def raw_reply(connection, request):
    """Returns the reply's bytes, because parsing gigabytes would take too long."""
    connection.socket.sendall(request + b"PING\r\n")
    reply = bytearray()
    while not reply.endswith(b"+PONG\r\n"):
        if not (more := connection.file.read1(1 << 20)):
            raise EOFError
        reply += more
    if reply.startswith(b"-"):
        raise RuntimeError(reply.decode())
    return bytes(reply[:-len(b"+PONG\r\n")])


class Dataset:
    """A subclass has the `name_bytes` and `overhead_bytes` of an item, `write` and `faults`."""

    def __init__(self, size, value_bytes, maxmemory, max_data=0):
        self.value_bytes = value_bytes
        self.write_bytes = self.name_bytes + value_bytes
        self.batch = BATCH_BYTES // self.write_bytes
        # After so many writes, a writer's next one replaces its first.
        self.share = math.ceil(size / (self.write_bytes + self.overhead_bytes) / WRITERS)
        # These batches, as (writer, number of the batch), were sent again after a failure.
        self.repeated = set()
        self.options = ["--maxmemory", str(int(maxmemory)), "--max-data", str(int(max_data))]

    def counts_in(self, connection):
        """Returns how many writes each writer has in batches without a gap before them."""
        return [connection.command("BITPOS", f"batches:{writer}", 0) * self.batch
                for writer in range(WRITERS)]

    def value(self, writer, number):
        start = number * STRIDE % (1 << 20)
        return b"<%d:%012d>%s" % (writer, number, NOISE[start:start + self.value_bytes - 16])


class Strings(Dataset):
    name_bytes, overhead_bytes = 40, 30

    def key(self, writer, number):
        return b"$40\r\nkey:%d:%034d\r\n" % (writer, number * STRIDE % self.share)

    def write(self, writer, number):
        return b"*3\r\n$3\r\nSET\r\n%s$%d\r\n%s\r\n" % (
            self.key(writer, number), self.value_bytes, self.value(writer, number))

    def faults(self, connection, counts, open_writes=0):
        """Each writer's first counts[writer] writes must be there; open_writes more may be."""
        for writer, count in enumerate(counts):
            for first in range(count + open_writes - self.share, count, 8 * self.batch):
                numbers = range(first, min(count, first + 8 * self.batch))
                reply = raw_reply(connection, b"*%d\r\n$4\r\nMGET\r\n%s" % (
                    len(numbers) + 1, b"".join(self.key(writer, n) for n in numbers)))
                if reply.split(b"\r\n")[2::2] != [self.value(writer, n) for n in numbers]:
                    yield f"a write of writer {writer} in {numbers} is lost or wrong"


class Stream(Dataset):
    name_bytes, overhead_bytes = len("eventsbody"), 10
    ENTRY = re.compile(rb"\n([0-9]+-[0-9]+)\r\n\*2\r\n\$4\r\nbody\r\n\$[0-9]+\r\n([^\r]*)")

    def write(self, writer, number):
        length = b"%d" % (self.share * WRITERS)
        return (b"*7\r\n$4\r\nXADD\r\n$6\r\nevents\r\n$6\r\nMAXLEN\r\n$%d\r\n%s\r\n$1\r\n*\r\n"
                b"$4\r\nbody\r\n$%d\r\n%s\r\n"
                % (len(length), length, self.value_bytes, self.value(writer, number)))

    def values(self, connection):
        last = b"0-0"
        while entries := self.ENTRY.findall(
                raw_reply(connection, b"XRANGE events (%s + COUNT 500\r\n" % last)):
            last = entries[-1][0]
            yield from (value for _, value in entries)

    def faults(self, connection, counts, open_writes=0):
        seen, length = [set() for _ in counts], 0
        for value in self.values(connection):
            writer, number = int(value[1:2]), int(value[3:15])
            if number in seen[writer] and (writer, number // self.batch) not in self.repeated:
                yield f"write {number} of writer {writer} is there twice"
            seen[writer].add(number)
            length += 1
            if value != self.value(writer, number) or number >= counts[writer] + open_writes:
                yield f"write {number} of writer {writer} is wrong"
        if length != self.share * WRITERS:
            yield f"the stream has {length} entries instead of {self.share * WRITERS}"
        for writer, count in enumerate(counts):
            if lost := set(range(min(seen[writer], default=0), count)) - seen[writer]:
                yield f"{len(lost)} writes of writer {writer} are lost, from {min(lost)} on"


# The limits leave room to grow, as in the examples of SIZING.md.
DATASETS = {
    "small-keys": lambda gb: Strings(2 * gb, 200, maxmemory=3 * gb),
    "stream": lambda gb: Stream(gb, 1000, maxmemory=1.5 * gb),
    "on-disk": lambda gb: Strings(4 * gb, 4000, maxmemory=gb, max_data=6 * gb),
}
