#!/usr/bin/python3
"""lock.py - a lock that can be released safely, with a fencing number.

    examples/lock.py [port]

Whoever holds the lock has a number, and every later holder has a greater one.  The number does two
things.  It releases the lock only if nobody else has it by now.  And what the lock protects can
tell a holder that was away for too long: it refuses who comes with a lower number than it has seen.
"""

import sys
import time
import uuid

import redis


class Lock:
    def __init__(self, client: "redis.Redis[bytes]", name: str, hold_ms: int = 10000) -> None:
        self.client = client
        self.name = name
        self.hold_ms = hold_ms
        self.token = uuid.uuid4().hex.encode()
        self.number = 0

    def acquire(self) -> bool:
        """Takes the lock if it is free.  May be called again after an error."""
        number = self.client.execute_command("SETV", self.name, self.token, "NX", "PX",
                                             self.hold_ms)
        if number is None:  # taken: by us, perhaps, in a call whose answer was lost
            holder, version = self.client.execute_command("GETV", self.name)
            number = version if holder == self.token else 0
        self.number = number
        return self.number != 0

    def extend(self) -> bool:
        """Holds it for hold_ms from now.  False: it was lost.  The number grows."""
        number = self.client.execute_command("SETV", self.name, self.token, "IFVERSION",
                                             self.number, "PX", self.hold_ms)
        self.number = number or self.number
        return number is not None

    def release(self) -> bool:
        """False: it was lost before, and whoever holds it now keeps it."""
        return bool(self.client.execute_command("DELEX", self.name, "IFVERSION", self.number))


class Ledger:
    """What the lock protects.  A file server or a database can do the same."""

    def __init__(self) -> None:
        self.lines: list[str] = []
        self.highest = 0

    def write(self, number: int, line: str) -> bool:
        if number < self.highest:
            return False
        self.highest = number
        self.lines.append(line)
        return True


def main() -> None:
    client = redis.Redis(port=int(sys.argv[1]) if len(sys.argv) > 1 else 7001)
    ledger = Ledger()
    slow = Lock(client, "ledger", hold_ms=1000)
    quick = Lock(client, "ledger")
    print("slow takes the lock:", slow.acquire())
    print("quick has to wait:", not quick.acquire())
    while not quick.acquire():  # slow sleeps for too long: its time is over
        time.sleep(0.05)
    print("quick has it, with a greater number:", quick.number > slow.number)
    print("quick writes:", ledger.write(quick.number, "quick was here"))
    print("slow wakes up and is refused:", not ledger.write(slow.number, "slow was here"))
    print("slow releases nothing:", not slow.release())
    print("quick releases the lock:", quick.release())


if __name__ == "__main__":
    main()
