#!/usr/bin/python3
"""job_queue.py - a job queue that loses no job when a node, or a worker, is killed.

    examples/job_queue.py 7001,7002,7003 work NAME
    examples/job_queue.py 7001,7002,7003 add JOB ...

The nodes are given to redis-py as Sentinels, so it finds another one when its own has died.  A
worker moves each job to a list of its own before it begins, and removes it from there when it is
done.  Whatever breaks in between, the job is in that list, and the worker looks there first.  So
a job is done at least once.  The producer numbers its writes, so a repetition adds nothing twice.
"""

import sys
import time
import uuid

import redis
from redis.sentinel import Sentinel

WAITING = "{jobs}:waiting"
PAUSE_S = 0.1


def is_passing(error: redis.RedisError) -> bool:
    """The node has gone, or had no majority for the moment."""
    return (isinstance(error, (redis.ConnectionError, redis.TimeoutError))
            or str(error).startswith(("NOQUORUM", "UNKNOWN")))


def add(client: "redis.Redis[str]", jobs: list[str]) -> None:
    producer = uuid.uuid4().hex
    added = 0
    while added < len(jobs):
        try:
            client.execute_command("ONCE", producer, added + 1, "RPUSH", WAITING, jobs[added])
            added += 1
        except redis.RedisError as error:
            if not is_passing(error):
                raise
            time.sleep(PAUSE_S)


def work(client: "redis.Redis[str]", name: str) -> None:
    taken = f"{{jobs}}:taken:{name}"
    while True:
        try:
            job = client.lindex(taken, 0) or client.blmove(WAITING, taken, 1, "LEFT", "RIGHT")
            if job is not None:
                print(job, flush=True)      # the work
                client.lrem(taken, 1, job)
        except redis.RedisError as error:
            if not is_passing(error):
                raise
            time.sleep(PAUSE_S)


def main() -> None:
    if len(sys.argv) < 4 or sys.argv[2] not in ("add", "work"):
        sys.exit(__doc__)
    nodes = Sentinel([("127.0.0.1", int(port)) for port in sys.argv[1].split(",")],
                     socket_timeout=10)
    client = nodes.master_for("mymaster", decode_responses=True)
    if sys.argv[2] == "add":
        add(client, sys.argv[3:])
    else:
        work(client, sys.argv[3])


if __name__ == "__main__":
    main()
