"""loads.py - an application of redis-py, Celery or RQ; ../clients.py has the rules."""
import contextlib
import json
import os
import random
import sys
import threading
import time

import redis

GIVEN = json.loads(os.environ["DRILL"])
LIBRARY, NAME, ADDRESSES = GIVEN["library"], GIVEN["name"], GIVEN["addresses"]
HAS_SENTINELS = len(ADDRESSES) > 1
JOURNAL = os.open(GIVEN["journal"], os.O_WRONLY | os.O_APPEND)
pause_s = 0.5
# A producer takes one for each job, and the worker gives it back.
ROOM = threading.BoundedSemaphore(4)


def now():
    return time.monotonic_ns() // 1000


def note(kind, load, began, value=None):
    os.write(JOURNAL, json.dumps([now(), kind, load, began, value]).encode() + b"\n")


def follow_pace():
    global pause_s
    for line in open(0, "rb", buffering=0):
        pause_s = float(line)
    os._exit(0)


def watch_connections():
    """Notes what libraries keep to themselves: closed connections, and errors of their workers."""
    def watched(method):
        def call(self, *arguments, **options):
            try:
                return method(self, *arguments, **options)
            except redis.ConnectionError:
                if opened := vars(self).pop("opened", None):
                    note("closed", "connection", opened, self.port)
                raise
            except redis.ResponseError as error:
                if threading.current_thread() is threading.main_thread():
                    note("error", "worker", now(), str(error))
                raise
        return call

    def on_connect(self, greet=redis.Connection.on_connect):
        self.opened = now()
        greet(self)
    redis.Connection.on_connect = on_connect
    for name in "read_response", "can_read", "send_packed_command":
        setattr(redis.Connection, name, watched(getattr(redis.Connection, name)))


def repeat(load, step):
    def run():
        while True:
            # Celery and RQ add jobs faster than they run them, and a long backlog would look stuck.
            if load == "producer":
                ROOM.acquire(timeout=2)
            began = now()
            try:
                note("ok", load, began, step(began))
            except Exception as error:
                note("error", load, began, str(error) or repr(error))
                if load == "producer":
                    make_room()
            time.sleep(pause_s * random.uniform(0.5, 1.5))
    threading.Thread(target=run, daemon=True).start()


def connect():
    if HAS_SENTINELS:
        return redis.Sentinel(ADDRESSES).master_for("mymaster")
    return redis.Redis(*ADDRESSES[0])


def work(began):
    note("got", "worker", began, NAME)
    make_room()


def make_room():
    with contextlib.suppress(ValueError):
        ROOM.release()


def redis_py():
    client = connect()
    subscription = client.pubsub(ignore_subscribe_messages=True)
    subscription.subscribe(LIBRARY)

    def cache(began):
        client.set(f"{NAME}:page", began)
        both = client.pipeline(False).get(f"{NAME}:page").eval(GIVEN["limiter"], 1, f"{NAME}:views")
        return both.execute()[0] == b"%d" % began

    def take(began):
        key, value = f"{NAME}:token", b"%-8000d" % began
        client.set(key, value)
        return client.pipeline(False).get(key).delete(key).execute()[0] == value

    def reads(began):
        keys = [f"{NAME}:left", f"{NAME}:right"]
        client.mset(dict.fromkeys(keys, began))
        return client.pipeline(False).mget(keys).delete(*keys).execute()[0] == [b"%d" % began] * 2

    def begin(calls, key):
        """Watches the key, and returns whether the last WATCH of the pooled connection failed."""
        try:
            calls.watch(key)
        except redis.ResponseError:
            calls.connection.has_failed_watch = True
            raise
        return vars(calls.connection).pop("has_failed_watch", False)

    def transaction(_):
        with client.pipeline() as calls:
            follows_failure = begin(calls, f"{NAME}:a")
            calls.multi()
            try:
                return calls.incr(f"{NAME}:a").incr(f"{NAME}:b").execute()[0]
            except redis.WatchError as error:
                raise redis.WatchError("null after a failed WATCH") if follows_failure else error

    def watch(_):
        with client.pipeline() as calls:
            begin(calls, LIBRARY)
            old = int(calls.get(LIBRARY) or 0)
            calls.multi()
            try:
                return calls.incr(LIBRARY).execute() == [old + 1]
            except redis.WatchError:
                return True

    def subscriber(_):
        while True:
            if message := subscription.get_message(timeout=60):
                began, publisher = message["data"].decode().split()
                note("got", "subscriber", int(began), publisher)

    def worker(_):
        while True:
            work(int(client.blpop(f"queue:{NAME}")[1]))

    repeat("limiter", lambda _: client.eval(GIVEN["limiter"], 1, f"{NAME}:limit"))
    repeat("producer", lambda began: client.rpush(f"queue:{NAME}", began))
    repeat("publisher", lambda began: client.publish(LIBRARY, f"{began} {NAME}"))
    for step in cache, take, reads, transaction, watch, subscriber, worker:
        repeat(step.__name__, step)
    threading.Event().wait()


# These workers run jobs in their own process, since forks would take most of the drill's CPU time.

def celery():
    from celery import Celery
    # kombu 5.2 stops polling for good when Python frees a connection that has once been refused.
    del redis.Connection.__del__
    scheme = "sentinel" if HAS_SENTINELS else "redis"
    # Each client has Celery's default queue to itself, in a database that nobody flushes.
    database = 8 + int("".join(filter(str.isdigit, NAME)) or 0)
    app = Celery(broker=";".join(f"{scheme}://{host}:{port}/{database}"
                                 for host, port in ADDRESSES))
    app.conf.broker_transport_options = {"master_name": "mymaster"}
    task = app.task(work, name="work")
    app.finalize()
    repeat("producer", lambda began: task.delay(began).id)
    # With these three features, Celery 5.2 may stop consuming after it has connected again.
    app.worker_main(["--quiet", "worker", "--pool", "solo", "--hostname", NAME,
                     "--without-gossip", "--without-mingle", "--without-heartbeat"])


def rq():
    from rq import Queue, SimpleWorker
    queue = Queue(NAME, connection=connect())
    repeat("producer", lambda began: queue.enqueue("__main__.work", began, result_ttl=0).id)
    SimpleWorker([queue], connection=queue.connection).work(logging_level="WARNING")
    sys.exit("the worker has quit")


if __name__ == "__main__":
    threading.Thread(target=follow_pace, daemon=True).start()
    watch_connections()
    {"redis-py": redis_py, "celery": celery, "rq": rq}[LIBRARY]()
