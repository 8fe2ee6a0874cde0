"""train.py - the load that profile-guided optimisation learns from (`make pgo`).

    MINIDB=build/pgo/minidb train.py

It uses the server as applications do, on one node and on three, with and without pipelines.  Code
that no load reaches is compiled as usual.  But a branch that no load takes, in a function that
runs, counts as rare and gets slower, so each common kind of request needs a load.

It needs nothing but Python.  Servers are ended by SIGTERM, because a program writes its counters
when it exits.
"""
import hashlib
import os
import random
import selectors
import sys
import tempfile
import time

import cluster_bench
import servers

KEYS = 100_000
# Each load runs with these numbers of clients and depths of pipelines.  With few clients, most of
# the time goes into turns of the loop that have little to do, as at a steady rate.
SHAPES = ((2, 1), (50, 1), (50, 16))
ROUND_S = 0.4
VALUE = "v" * servers.VALUE_BYTES

# These scripts do what those of rate limiters, locks and job libraries do.
SCRIPTS = {
    "limit": """
        local n = redis.call('INCR', KEYS[1])
        if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
        return n""",
    "unlock": """
        if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end
        return 0""",
    "add": """
        local options = cmsgpack.unpack(cmsgpack.pack({attempts = 3, delay = 0, name = 'mail'}))
        local id = redis.call('INCR', KEYS[1])
        redis.call('HMSET', ARGV[1] .. id, 'data', ARGV[2], 'options', cjson.encode(options))
        if redis.call('HEXISTS', KEYS[4], 'paused') == 0 then redis.call('LPUSH', KEYS[2], id) end
        redis.call('XADD', KEYS[3], 'MAXLEN', '~', 1000, '*', 'event', 'added', 'id', id)
        return id .. ''""",
    "work": """
        local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2])
        if not id then return {0, 0} end
        local job = ARGV[1] .. id
        redis.call('SET', job .. ':lock', 'token', 'PX', 30000)
        redis.call('HINCRBY', job, 'attempts', 1)
        local fields = redis.call('HGETALL', job)
        local options = cjson.decode(redis.call('HMGET', job, 'options', 'parent')[1])
        redis.call('LREM', KEYS[2], -1, id)
        redis.call('ZADD', KEYS[3], tonumber(id) + options.delay, id)
        redis.call('ZREMRANGEBYRANK', KEYS[3], 0, -1000)
        redis.call('DEL', job, job .. ':lock')
        return {fields, id}""",
}
RUN = {name: "EVALSHA " + hashlib.sha1(code.encode()).hexdigest() for name, code in SCRIPTS.items()}

# A load has operations, each with its share in percent.  An operation is one request, or several
# with semicolons between them.  Each # becomes the same random number.
Load = dict[str, int]
LOADS: list[Load] = [
    {f"SET key:# {VALUE}": 100},
    {"GET key:#": 100},
    {f"SET key:# {VALUE}": 35, "GET key:#": 35, f"SET key:# {VALUE} EX 2": 5, "INCR n:#": 5,
     "DEL key:#": 4, "EXISTS key:#": 3, "TTL key:#": 2, "APPEND a:# x": 2, "EXPIRE key:# 5": 2,
     f"SETNX key:# {VALUE}": 2, "MGET key:# n:# a:#": 3, f"MSET key:# {VALUE} a:# x": 2},
    {f"HSET h:# cart {VALUE}": 15, "HGET h:# cart": 10, "HGETALL h:#": 5, "ZADD top # m#": 15,
     "ZRANGE top 0 4": 5, f"LPUSH list {VALUE}": 10, "RPOP list": 10, "RPOP empty": 5,
     f"XADD stream MAXLEN ~ 10000 * field {VALUE}": 10, "SADD seen m#": 10, "SISMEMBER seen m#": 5},
    {f"MULTI; DECRBY account:# 5; INCRBY other:# 5; SET key:# {VALUE}; EXEC": 40,
     f"MULTI; HSET h:# cart {VALUE}; EXPIRE h:# 60; EXEC": 30,
     f"MULTI; SADD queues default; LPUSH jobs {VALUE}; EXEC; BRPOP jobs 1": 20,
     f"WATCH key:#; GET key:#; MULTI; SET key:# {VALUE}; EXEC": 10},
    {f"{RUN['limit']} 1 rate:# 60000": 100},
    {f"{RUN['limit']} 1 rate:# 60000": 25, "GET key:#": 25, f"SET key:# {VALUE}": 20,
     "LMOVE ring ring LEFT RIGHT": 15,
     f"SET lock:# me NX PX 30000; {RUN['unlock']} 1 lock:# me": 5,
     f"{RUN['add']} 4 q:id q:wait q:events q:meta q:job: {VALUE}": 5,
     f"{RUN['work']} 3 q:wait q:active q:done q:job:": 5},
]


def pipeline_of(load: Load, depth: int) -> tuple[bytes, int]:
    """Returns the bytes of so many operations, and the number of their requests."""
    requests = [request for operation in random.choices(list(load), list(load.values()), k=depth)
                for request in operation.replace("#", f"{random.randrange(KEYS):012d}").split("; ")]
    return b"".join(servers.encode(request.split()) for request in requests), len(requests)


class Client:
    def __init__(self, server: servers.Server, pipelines: list[tuple[bytes, int]]) -> None:
        self.socket = server.connect()
        self.pipelines = pipelines
        # The number of lines that are still to come.  No value here contains a line's end.
        self.awaited = 0
        self.rest = b""

    def send(self) -> None:
        data, self.awaited = random.choice(self.pipelines)
        self.socket.sendall(data)

    def receive(self) -> bool:
        """Reads what has arrived, and returns whether the whole pipeline has been answered."""
        more = self.socket.recv(65536)
        if not more:
            sys.exit("train.py: the server closed a connection")
        *lines, self.rest = (self.rest + more).split(b"\r\n")
        self.awaited -= len(lines)
        for line in lines:
            if line.startswith((b"-ERR", b"-WRONGTYPE", b"-NOSCRIPT")):
                sys.exit(f"train.py: the server answered {line!r}")
            if line.startswith((b"$", b"*")) and line[1:] != b"-1":
                self.awaited += int(line[1:]) if line[0] == ord("*") else 1
        return self.awaited == 0


def drive(nodes: list[servers.Server], load: Load, count: int, depth: int) -> None:
    """Sends requests for ROUND_S, over so many connections that are spread over the nodes."""
    pipelines = [pipeline_of(load, depth) for _ in range(4000 // depth)]
    clients = [Client(nodes[i % len(nodes)], pipelines) for i in range(count)]
    with selectors.DefaultSelector() as selector:
        for client in clients:
            selector.register(client.socket, selectors.EVENT_READ, client)
            client.send()
        end = time.monotonic() + ROUND_S
        while time.monotonic() < end:
            for ready, _ in selector.select(1):
                if ready.data.receive():
                    ready.data.send()
    for client in clients:
        client.socket.close()


def train(nodes: list[servers.Server]) -> None:
    servers.fill(nodes[0], KEYS)
    nodes[0].command("RPUSH", "ring", *range(100))
    for code in SCRIPTS.values():
        nodes[0].command("SCRIPT", "LOAD", code)
    for load in LOADS:
        for count, depth in SHAPES:
            drive(nodes, load, count, depth)
    with nodes[-1].connect() as s:
        lines = s.makefile("rb")
        for i in range(1_000):
            s.sendall(b'{"type":"CLIENT","command":"%s user:%d Alice"}\n' % (
                b"GET" if i % 2 else b"SET", i // 2))
            lines.readline()


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="minidb-train-") as directory:
        for reads, sync in ("readindex", "always"), ("lease", "everysec"):
            print(f"training: three nodes, appendfsync {sync}", flush=True)
            nodes = cluster_bench.minidb_cluster(os.path.join(directory, sync),
                                                 "--appendfsync", sync, strong_reads=reads)
            train(nodes)
            for node in nodes:
                node.stop()
        print("training: one node, appendfsync everysec and then always", flush=True)
        alone = servers.minidb(os.path.join(directory, "alone"), sync="everysec")
        train([alone])
        alone.stop()
        alone.start()
        alone.command("CONFIG", "SET", "appendfsync", "always")
        alone.command("BGSAVE")
        train([alone])
        alone.stop()


if __name__ == "__main__":
    main()
