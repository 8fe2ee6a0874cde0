#!/usr/bin/python3
"""optimistic_update.py - change a value that others change as well, without a lock.

    examples/optimistic_update.py [port]

Read the value with its version, compute the new one, and write it if the version is still the same.
If it is not, somebody was quicker: begin again with what they wrote.  Version 0 is that of a key
that does not exist.
"""

import json
import sys
from collections.abc import Callable
from typing import Any

import redis


def update(client: "redis.Redis[bytes]", key: str, change: Callable[[Any], Any]) -> Any:
    """Replaces the JSON value of the key by change(value); None stands for no value."""
    while True:
        text, version = client.execute_command("GETV", key)
        value = change(None if text is None else json.loads(text))
        if client.execute_command("SET", key, json.dumps(value), "IFVERSION", version):
            return value


def add(cart: dict[str, int] | None, what: str, count: int) -> dict[str, int]:
    cart = dict(cart or {})
    cart[what] = cart.get(what, 0) + count
    return cart


def main() -> None:
    client = redis.Redis(port=int(sys.argv[1]) if len(sys.argv) > 1 else 7001)
    client.delete("cart:alice")
    print(update(client, "cart:alice", lambda cart: add(cart, "apples", 3)))
    print(update(client, "cart:alice", lambda cart: add(cart, "pears", 1)))
    print(update(client, "cart:alice", lambda cart: add(cart, "apples", 2)))


if __name__ == "__main__":
    main()
