#!/usr/bin/python3
"""rate_limiter.py - so many requests in a time, counted exactly over all processes.

    examples/rate_limiter.py [port]

One key for whoever is limited holds one number: when all that was let through would have been due
if it had come evenly.  Reading and writing take a round trip each.  The write has the condition
that nobody was quicker, and the key vanishes by itself when there is nothing to remember.
"""

import sys

import redis


def wait_us(client: "redis.Redis[bytes]", who: str, limit: int, per_ms: int) -> int:
    """0: go on.  Else nothing was counted, and there is room in so many microseconds."""
    per_us = per_ms * 1000
    while True:
        (seconds, micros), (due, version) = (
            # The stubs of redis-py give execute_command no types.
            client.pipeline(transaction=False)  # type: ignore[no-untyped-call]
            .execute_command("TIME")
            .execute_command("GETV", f"limit:{who}")
            .execute())
        now = int(seconds) * 1000000 + int(micros)
        next_due = max(int(due or 0), now) + per_us // limit
        if next_due - now > per_us:
            return next_due - now - per_us
        left_ms = (next_due - now) // 1000 + 1
        if client.execute_command("SET", f"limit:{who}", next_due, "PX", left_ms,
                                  "IFVERSION", version):
            return 0


def main() -> None:
    client = redis.Redis(port=int(sys.argv[1]) if len(sys.argv) > 1 else 7001)
    answers = [wait_us(client, "alice", limit=5, per_ms=60000) for _ in range(8)]
    print("let through:", answers.count(0))
    print("the next one may come in", round(answers[-1] / 1000000), "seconds")
    print("bob has a limit of his own:", wait_us(client, "bob", limit=5, per_ms=60000) == 0)


if __name__ == "__main__":
    main()
