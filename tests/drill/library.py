"""library.py - a connection as client libraries keep it: shared by many users, and opened again at
the next node when it breaks.  Like ioredis, it can then send again what was not answered."""
import asyncio
import collections
import dataclasses
import time
from typing import Any, Callable, Sequence

import wire

RECONNECT_S = 0.05
Words = Sequence[object]


class Refusal(str):
    """What the application sees as an error."""


BROKEN = Refusal("the connection broke")


class Push(list[Any]):
    pass


async def read(reader: asyncio.StreamReader) -> Any:
    """One value of RESP3; a map is a list."""
    line = await reader.readuntil(b"\r\n")
    kind, rest = line[:1], line[1:-2].decode()
    if kind == b"$":
        return (await reader.readexactly(int(rest) + 2))[:-2].decode()
    if kind in b"*%~>":
        items = [await read(reader) for _ in range(int(rest) * (2 if kind == b"%" else 1))]
        return Push(items) if kind == b">" else items
    if kind == b":":
        return int(rest)
    return None if kind == b"_" else Refusal(rest) if kind == b"-" else rest


@dataclasses.dataclass
class Request:
    text: bytes
    commands: int
    last_reply: asyncio.Future[Any]


@dataclasses.dataclass
class Session:
    """One connection, from when its greeting was answered."""
    begun: float = float("inf")
    is_over: bool = False


class Client:
    def __init__(self, ports: Sequence[int], home: int, greeting: Sequence[Words] = (),
                 resends: bool = False) -> None:
        self.ports, self.home, self.greeting, self.resends = ports, home, greeting, resends
        self.at = home
        self.on_push: Callable[[Push], None] = lambda push: None
        # This is told the kind and the text of each error and close.
        self.on_trouble: Callable[[str, str], None] = lambda kind, text: None
        self.sessions: list[Session] = []
        self.unanswered: collections.deque[Request] = collections.deque()
        self.writer: asyncio.StreamWriter | None = None
        self.named: int | None = None

    def call(self, *words: object) -> asyncio.Future[Any]:
        return self.together(words)

    def together(self, *commands: Words) -> asyncio.Future[Any]:
        """The reply to the last of them."""
        request = Request(b"".join(wire.encode(*words) for words in commands), len(commands),
                          asyncio.get_running_loop().create_future())
        self.unanswered.append(request)
        if self.writer is not None and not self.writer.is_closing():
            self.writer.write(request.text)
        return request.last_reply

    def move_to(self, port: int) -> None:
        if self.writer is not None and port in self.ports and port != self.ports[self.at]:
            self.named = self.ports.index(port)
            self.writer.close()

    async def run(self) -> None:
        """Until it is cancelled."""
        while True:
            self.sessions.append(Session())
            try:
                reader, writer = await asyncio.open_connection("127.0.0.1", self.ports[self.at])
                try:
                    await self._serve(reader, writer)
                finally:
                    writer.close()
            except (OSError, EOFError):
                if self.writer is not None and self.named is None:
                    self.on_trouble("closed", " ".join(map(str, self.greeting[-1])))
            self.sessions[-1].is_over = True
            while self.writer is not None and self.unanswered and not self.resends:
                self.unanswered.popleft().last_reply.set_result(BROKEN)
            self.at = (self.at + 1) % len(self.ports) if self.named is None else self.named
            self.writer = self.named = None
            await asyncio.sleep(RECONNECT_S)

    async def _reply(self, reader: asyncio.StreamReader) -> Any:
        while isinstance(value := await read(reader), Push):
            self.on_push(value)
        if isinstance(value, Refusal):
            self.on_trouble("error", value)
        return value

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        for words in (("HELLO", 3), *self.greeting, ("PING",)):
            writer.write(wire.encode(*words))
        while (reply := await self._reply(reader)) != "PONG":
            if isinstance(reply, Refusal):
                return
        self.sessions[-1].begun = time.monotonic()
        self.writer = writer
        writer.write(b"".join(request.text for request in self.unanswered))
        while True:
            reply = await self._reply(reader)
            for _ in range(self.unanswered[0].commands - 1):
                reply = await self._reply(reader)
            self.unanswered.popleft().last_reply.set_result(reply)
