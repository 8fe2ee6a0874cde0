"""modes.py - redis-py for test_client_modes.py, which describes the rounds."""

import functools
import logging
import sys
import time
from typing import Any, Callable

import redis.cluster
import redis.exceptions
import redis.sentinel


@functools.cache
def cluster() -> Any:
    return redis.cluster.RedisCluster(startup_nodes=[
        redis.cluster.ClusterNode("127.0.0.1", int(port)) for port in sys.argv[2].split(",")])


def retried(client: Callable[[], Any], *arguments: str) -> Any:
    while True:
        try:
            return client().execute_command(*arguments)
        except (redis.exceptions.RedisError, redis.exceptions.RedisClusterException) as error:
            print(arguments, repr(error), file=sys.stderr)
            cluster.cache_clear()   # version 4.3 may never recover (docs/reference/PROTOCOL.md)
            time.sleep(0.1)


def main() -> None:
    logging.disable()
    sentinel = redis.sentinel.Sentinel(
        [("127.0.0.1", int(port)) for port in sys.argv[1].split(",")])
    master, replica = sentinel.master_for("mymaster"), sentinel.slave_for("mymaster")
    clients: dict[str, Any] = {"sentinel": (lambda: master, lambda: replica),
                               "cluster": (cluster, cluster)}
    before = None
    for value in map(str.strip, sys.stdin):
        for mode, (writer, reader) in clients.items():
            for key in (f"redis-py {mode}:{i}" for i in range(20)):
                assert retried(reader, "GET", key) == before, key
                retried(writer, "SET", key, value)
        before = value.encode()
        print(value, flush=True)


main()
