"""imitated.py - small applications on an imitated library (library.py), each of which counts what
it loses or misreads without being given an error.  They know which connection has carried each
request, so they can check promises that real libraries hide.  Each has clients at all nodes, for
one step of the drill."""
import asyncio
import bisect
import collections
import concurrent.futures
import contextlib
import dataclasses
import itertools
import random
import threading
import time
from typing import Any, Callable, Coroutine, Iterator, Sequence

from clients import now
from library import BROKEN, Client, Push, Refusal, Words

NAME = "imitated"
DATABASE = 1        # the real libraries use another, since each step flushes this one
USERS = 4           # on a connection that is shared
LATE_S = 0.1        # a value that was replaced so long ago counts as stale
DELIVERY_S = 7.0    # by then a subscriber has a message, or is disconnected
END_S = 60          # by then all applications have ended

# The load is "promise" for what the manual rules out at any node.
Case = collections.namedtuple("Case", "at port kind load text")


@dataclasses.dataclass
class Count:
    cases: list[Case]
    kind: str
    what: str
    is_promised: bool
    chances: int = 0


class Round:
    """What the applications share during one step."""

    def __init__(self, ports: Sequence[int], leader: int, pause_s: Callable[[], float]) -> None:
        self.ports, self.leader, self.pause_s = ports, leader, pause_s
        self.nodes = range(len(ports))
        self.has_begun = threading.Event()
        self.is_over = False
        self.counts: dict[str, Count] = {}
        self.cases: list[Case] = []
        self.clients: list[asyncio.Task[None]] = []

    async def run(self) -> None:
        self.task = asyncio.current_task()
        await self.ask("FLUSHDB")
        await self.ask("XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM")
        await fill_for_scans(self)
        self.has_begun.set()
        await asyncio.gather(*all_of(self))

    def client(self, home: int, *greeting: Words, resends: bool = False) -> Client:
        client = Client(self.ports, home, (("SELECT", DATABASE), *greeting), resends)
        client.on_trouble = lambda kind, text: self.cases.append(
            Case(now(), self.ports[client.at], kind, "connection", text))
        self.clients.append(asyncio.create_task(client.run()))
        return client

    def count(self, kind: str, what: str, is_promised: bool = False) -> Count:
        return self.counts.setdefault(what, Count(self.cases, kind, what, is_promised))

    async def goes_on(self, pauses: int = 1) -> bool:
        for _ in range(pauses):
            if not self.is_over:
                await asyncio.sleep(random.uniform(0, self.pause_s()))
        return not self.is_over

    async def ask(self, *words: object) -> Any:
        """When the failure is over, or has not begun."""
        reply = await self.client(self.leader, resends=True).call(*words)
        if isinstance(reply, Refusal):
            raise RuntimeError(f"{words[0]}: {reply}")
        return reply


@contextlib.contextmanager
def running(ports: Sequence[int], leader: int, pause_s: Callable[[], float]) -> Iterator[Round]:
    it = Round(ports, leader, pause_s)
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        result = thread.submit(asyncio.run, it.run())
        result.add_done_callback(lambda _: it.has_begun.set())
        try:
            it.has_begun.wait()
            yield it
            it.is_over = True
            result.result(END_S)
        finally:
            if not result.done():
                it.task.get_loop().call_soon_threadsafe(it.task.cancel)


def note(count: Count, client: Client, is_wrong: bool) -> None:
    count.chances += 1
    if is_wrong:
        count.cases.append(Case(now(), client.ports[client.home], count.kind,
                                "promise" if count.is_promised else "case", count.what))


# ── requests that a library sends again ───────────────────────────────────────────────────────────

async def increments(it: Round, client: Client, count: Count, key: str, once: bool) -> None:
    known: int | None = 0
    for number in itertools.count(1):
        if not await it.goes_on():
            return
        reply = await client.call(*(("ONCE", key, number) if once else ()), "INCR", key)
        if isinstance(reply, int) and known is not None:
            note(count, client, reply != known + 1)
        known = reply if isinstance(reply, int) else None


async def counters(it: Round, once: bool) -> None:
    count = it.count("doubled", "ONCE INCR counts twice" if once else "INCR counts twice",
                     is_promised=once)
    clients = [it.client(node, resends=True) for node in it.nodes]
    await asyncio.gather(*(increments(it, client, count, f"n:{random.getrandbits(64)}", once)
                           for client in clients for _ in range(USERS)))


async def following_sentinel(it: Round) -> None:
    """The library leaves its node as soon as a Sentinel names another master."""
    count = it.count("doubled", "INCR counts twice, following +switch-master")
    undone = it.count("lost", "a SET that was left behind undoes a later one, likewise")
    client = it.client(it.leader, resends=True)

    async def set_twice(user: int) -> None:
        keys: list[str] = []
        while await it.goes_on():
            key = f"twice:{user}:{random.getrandbits(64)}"
            if [await client.call("SET", key, value) for value in (1, 2)] == ["OK", "OK"]:
                keys.append(key)
        for value in await it.ask("MGET", *keys) if keys else ():
            note(undone, client, value != "2")

    def follow(push: Push) -> None:
        if push[0] == "message":
            client.move_to(int(push[2].split()[-1]))
    for node in it.nodes:
        it.client(node, ("SUBSCRIBE", "+switch-master")).on_push = follow
    await asyncio.gather(*(increments(it, client, count, f"moved:{user}", once=False)
                           for user in range(USERS)), *map(set_twice, range(USERS)))


async def tokens(it: Round) -> None:
    refused = it.count("wrong", "SET NX is refused by its own write")
    lost = it.count("lost", "GETDEL deletes, and answers null")

    async def use(client: Client) -> None:
        while await it.goes_on():
            key = f"token:{random.getrandbits(64)}"
            reply = await client.call("SET", key, 1, "NX")
            note(refused, client, reply is None)
            if not isinstance(reply, Refusal) and await it.goes_on():
                note(lost, client, await client.call("GETDEL", key) is None)
    clients = [it.client(node, resends=True) for node in it.nodes]
    await asyncio.gather(*(use(client) for client in clients for _ in range(USERS)))


async def watched_updates(it: Round) -> None:
    kept = it.count("lost", "WATCH misses a change on its connection", is_promised=True)
    lost = it.count("lost", "EXEC ignores a change, sent on a new connection")

    async def update(client: Client) -> None:
        while await it.goes_on():
            watched = await client.call("WATCH", "watched")
            session = client.sessions[-1]
            old = await client.call("GET", "watched")
            done = await client.together(("MULTI",), ("INCR", "watched"), ("EXEC",))
            if watched == "OK" and not isinstance(old, Refusal):
                is_missed = isinstance(done, list) and done != [int(old or 0) + 1]
                note(kept, client, is_missed and not session.is_over)
                note(lost, client, is_missed and session.is_over)
    await asyncio.gather(*(update(it.client(node, resends=True)) for node in it.nodes))


async def stream_without_acks(it: Round) -> None:
    count = it.count("lost", "XREADGROUP NOACK loses an entry")
    added: set[str] = set()
    taken: set[str] = set()
    broken: list[Client] = []

    async def add(client: Client) -> None:
        while await it.goes_on():
            if not isinstance(entry := await client.call("XADD", "stream", "*", "f", 1), Refusal):
                added.add(entry)

    async def take(client: Client) -> None:
        while True:
            is_last = it.is_over and adding.done()
            reply = await client.call("XREADGROUP", "GROUP", "group", client.home, "COUNT", 10,
                                      "BLOCK", 100, "NOACK", "STREAMS", "stream", ">")
            if isinstance(reply, list):
                taken.update(entry[0] for entry in reply[1])
            elif reply is BROKEN:   # a library would ask again, and say nothing
                broken.append(client)
            elif is_last:
                return
    producers = [it.client(node) for node in it.nodes]
    adding = asyncio.gather(*(add(client) for client in producers for _ in range(2)))
    await asyncio.gather(adding, *(take(it.client(node)) for node in it.nodes))
    for entry in added:
        note(count, (broken or producers)[0], entry not in taken)


# ── messages ──────────────────────────────────────────────────────────────────────────────────────

@dataclasses.dataclass
class Sent:
    name: str
    at: float


class Subscriber:
    def __init__(self, it: Round, node: int, pattern: str) -> None:
        self.client = it.client(node, ("PSUBSCRIBE", pattern))
        self.client.on_push = self.take
        self.heard: dict[str, list[int]] = {}   # name -> in which sessions

    def take(self, push: Push) -> None:
        if push[0] == "pmessage":
            name = push[2].removeprefix(f"__keyspace@{DATABASE}__:")
            if not name.startswith("expired:") or push[3] == "expired":
                self.heard.setdefault(name, []).append(len(self.client.sessions) - 1)

    def gaps(self, sent: list[Sent], is_ordered: bool) -> Iterator[Sent]:
        """What a connection has not got, though it is still open or has got a later one."""
        reached = {number for number, one in enumerate(self.client.sessions) if not one.is_over}
        for one in reversed(sent):
            if one.name not in self.heard:
                if any(self.client.sessions[number].begun < one.at for number in reached):
                    yield one
            elif is_ordered:
                reached.update(self.heard[one.name])


async def messages(it: Round, kind: str, what: str) -> None:
    unseen = it.count("lost", f"{what} is missed or doubled on a connection", is_promised=True)
    missed = it.count("lost", f"{what} is missed before a new subscription")
    pattern = f"{kind}:*" if kind == "message" else f"__keyspace@{DATABASE}__:{kind}:*"
    subscribers = [Subscriber(it, node, pattern) for node in it.nodes]
    while any(one.client.writer is None for one in subscribers):
        await asyncio.sleep(0.01)

    async def send(client: Client) -> list[Sent]:
        sent: list[Sent] = []
        while await it.goes_on(3):
            one = Sent(f"{kind}:{random.getrandbits(64)}", time.monotonic())
            reply = await client.call("PUBLISH" if kind == "message" else "SET", one.name, 1,
                                      *(("PX", 100) if kind == "expired" else ()))
            if not isinstance(reply, Refusal):
                sent.append(one)
        return sent
    senders = await asyncio.gather(*(send(it.client(node)) for node in it.nodes))
    deadline = time.monotonic() + DELIVERY_S
    for subscriber, sent in itertools.product(subscribers, senders):
        while (gaps := list(subscriber.gaps(sent, is_ordered=kind != "expired"))) \
                and time.monotonic() < deadline:
            await asyncio.sleep(0.1)
        for one in sent:
            sessions = subscriber.heard.get(one.name, [])
            note(unseen, subscriber.client, one in gaps or len(set(sessions)) < len(sessions))
            note(missed, subscriber.client, not sessions and one not in gaps)


# ── reads ─────────────────────────────────────────────────────────────────────────────────────────

class Rising:
    """A counter that is written through all nodes, and when it reached its values."""

    def __init__(self, key: str, pauses: int) -> None:
        self.key, self.pauses = key, pauses
        self.values: list[int] = []
        self.times: list[float] = []

    async def write(self, it: Round, client: Client) -> None:
        while await it.goes_on(self.pauses):
            value = await client.call("INCR", self.key)
            if isinstance(value, int) and self.values[-1:] < [value]:
                self.values.append(value)
                self.times.append(time.monotonic())

    def judge(self, count: Count, client: Client, value: int, asked: float, late_s: float) -> None:
        newer = bisect.bisect_right(self.values, value)
        age_s = asked - self.times[newer] if newer < len(self.times) else 0.0
        note(count, client, age_s > late_s)


async def read_at(it: Round, client: Client, rising: Rising, level: str) -> None:
    is_strong = level == "STRONG"
    stale = it.count("wrong", f"a read at {level} is stale", is_promised=is_strong)
    back = it.count("wrong", f"a read at {level} goes back", is_promised=is_strong)
    last = 0
    while await it.goes_on(2):
        asked = time.monotonic()
        if not isinstance(reply := await client.call("GET", rising.key, level), Refusal):
            rising.judge(stale, client, int(reply or 0), asked, 0.0 if is_strong else LATE_S)
            note(back, client, int(reply or 0) < last)
            last = int(reply or 0)


async def read_cached(it: Round, client: Client, rising: Rising) -> None:
    stale = it.count("wrong", "a client-side cache is stale")
    cache: dict[int, int | None] = {}   # by session; None: it is being fetched
    client.on_push = lambda push: cache.clear()
    while await it.goes_on(2):
        session = len(client.sessions)
        if (value := cache.get(session)) is not None and client.writer is not None:
            rising.judge(stale, client, value, time.monotonic(), LATE_S)
            continue
        cache[session] = None
        reply = await client.call("GET", rising.key)
        if session in cache and not isinstance(reply, Refusal):
            cache[session] = int(reply or 0)


async def reads(it: Round) -> None:
    rising, cached = Rising("rising", 3), Rising("cached", 30)
    await asyncio.gather(*(user for node in it.nodes for user in (
        rising.write(it, it.client(node)), cached.write(it, it.client(node)),
        read_at(it, it.client(node, resends=True), rising, "STRONG"),
        read_at(it, it.client(node, resends=True), rising, "ANY"),
        read_cached(it, it.client(node, ("CLIENT", "TRACKING", "ON")), cached))))


SCANNED = [f"scanned:{number}" for number in range(600)]


async def fill_for_scans(it: Round) -> None:
    await it.ask("MSET", *(word for name in SCANNED for word in (name, 1)))
    await it.ask("SADD", "set", *SCANNED)
    await it.ask("HSET", "hash", *(word for name in SCANNED for word in (name, 1)))
    await it.ask("ZADD", "zset", *(word for name in SCANNED for word in (1, name)))


async def scans(it: Round) -> None:
    """A cursor goes on at the next node."""
    count = it.count("wrong", "SCAN, SSCAN, HSCAN or ZSCAN skips a name", is_promised=True)

    async def scan(client: Client, *command: str) -> None:
        cursor, seen = "0", set()
        while await it.goes_on(4):
            reply = await client.call(*command, cursor, "COUNT", 100)
            if not isinstance(reply, Refusal):
                cursor = reply[0]
                seen.update(reply[1])
                if cursor == "0":
                    note(count, client, not seen.issuperset(SCANNED))
                    seen.clear()
    clients = [it.client(node, resends=True) for node in it.nodes]
    await asyncio.gather(*(scan(client, *command) for client in clients for command in (
        ("SCAN",), ("SSCAN", "set"), ("HSCAN", "hash"), ("ZSCAN", "zset"))))


# ── order and time ────────────────────────────────────────────────────────────────────────────────

async def pipelines(it: Round) -> None:
    """Each pushes rising numbers to several lists."""
    count = it.count("wrong", "a write of a pipeline is skipped, doubled or overtaken",
                     is_promised=True)
    depth, lists = 16, 4

    async def push(client: Client) -> None:
        keys = [f"list:{client.home}:{number}" for number in range(lists)]
        replies: list[Any] = []
        while await it.goes_on(3):
            replies += await asyncio.gather(*(
                client.call("RPUSH", keys[number % lists], number)
                for number in range(len(replies), len(replies) + depth)))
        stored = [[int(one) for one in await it.ask("LRANGE", key, 0, -1)] for key in keys]
        times = collections.Counter(itertools.chain(*stored))
        overtaken = {late for numbers in stored for early, late in itertools.pairwise(numbers)
                     if late < early and (isinstance(replies[late], int)
                                          or late // depth == early // depth)}
        for number, reply in enumerate(replies):
            later = range(number + 1, number - number % depth + depth)
            is_due = isinstance(reply, int) or (reply is BROKEN and any(times[n] for n in later))
            note(count, client, times[number] > 1 or number in overtaken
                 or (is_due and times[number] == 0))
    await asyncio.gather(*(push(it.client(node)) for node in it.nodes))


async def locks(it: Round) -> None:
    """A holder counts the lock's time from when it asked, as Redlock does."""
    count = it.count("wrong", "a lock with an expiry has two holders", is_promised=True)
    held_ms, rounding_ms = 500, 2
    until = 0.0

    async def lock(client: Client) -> None:
        nonlocal until
        while await it.goes_on(2):
            ends = time.monotonic() + (held_ms - rounding_ms) / 1000
            if await client.call("SET", "lock", 1, "NX", "PX", held_ms) == "OK":
                note(count, client, time.monotonic() < min(until, ends))
                until = max(until, ends)
    await asyncio.gather(*(lock(it.client(node, resends=True)) for node in it.nodes))


def all_of(it: Round) -> list[Coroutine[Any, Any, None]]:
    return [counters(it, once=False), following_sentinel(it), counters(it, once=True), tokens(it),
            watched_updates(it), stream_without_acks(it), messages(it, "message", "a message"),
            messages(it, "written", "a write's event"),
            messages(it, "expired", "an expiry's event"), reads(it), scans(it), pipelines(it),
            locks(it)]
