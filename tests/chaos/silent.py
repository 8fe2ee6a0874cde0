#!/usr/bin/python3
"""silent.py - counts what applications lose or misread without an error in one failure.

The applications of silent_cases.py run at each of three real nodes while one node fails.  A table
for each kind of failure shows how often each case happened:

  chances     how many requests, messages or scans were judged
  its own     cases at clients that began at the node that failed
  others      cases at the other clients
  failures    in how many failures there was a case
  worst s     the age of the stalest value

What the manual rules out is marked with "!".  The exit status is 1 if such a case has happened, or
if a case had no chance.
"""
import argparse
import asyncio
import os
import signal
import sys
import time
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))
import cluster  # noqa: E402
import silent_cases  # noqa: E402
from silent_cases import Count, Round  # noqa: E402

BEFORE_S, AFTER_S = 0.7, 1.3    # of load around a failure
CUT_S = 6                       # longer than a node waits before it closes its subscribers
HANG_S = 3
ROUND_S = 90


def crash(node: cluster.Node) -> None:
    node.kill()


def stop(node: cluster.Node) -> None:
    if node.stop() != 0:
        raise RuntimeError(node.log()[-2000:])


def command(node: cluster.Node, *words: str) -> None:
    if isinstance(reply := node.command(*words), cluster.Error):
        raise RuntimeError(f"{words[0]}: {reply}")


def failover(node: cluster.Node) -> None:
    command(node, "FAILOVER")


def cut(node: cluster.Node) -> None:
    command(node, "FAULT", "PARTITION", "ALL", "FOR", f"{CUT_S}s")
    time.sleep(CUT_S)


def hang(node: cluster.Node) -> None:
    """As a paused machine: nothing closes its clients' sockets."""
    node.signal(signal.SIGSTOP)
    time.sleep(HANG_S)
    node.signal(signal.SIGCONT)


Failure = Callable[[cluster.Node], None]
# name -> what happens, and to which node, counted from the leader
FAILURES: dict[str, tuple[Failure, int]] = {
    "leader-crash": (crash, 0), "follower-crash": (crash, 1), "leader-stop": (stop, 0),
    "leader-cut": (cut, 0), "follower-cut": (cut, 1), "leader-hang": (hang, 0),
    "failover": (failover, 0),
}


async def under_load(it: Round, fail: Failure, victim: cluster.Node) -> None:
    async def story() -> None:
        await asyncio.sleep(BEFORE_S)
        await asyncio.to_thread(fail, victim)
        await asyncio.sleep(AFTER_S)
        it.is_over = True
    await it.ask("FLUSHALL")
    await asyncio.wait_for(asyncio.gather(story(), *silent_cases.all_of(it)), ROUND_S)


def one_failure(nodes: Any, fail: Failure, behind_leader: int) -> tuple[int, dict[str, Count]]:
    """Which node has failed, and the counts."""
    port = int(nodes[0].command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1])
    ports = [node.port for node in nodes.nodes]
    it = Round(ports, ports.index(port))
    victim = (it.leader + behind_leader) % len(ports)
    asyncio.run(under_load(it, fail, nodes[victim]))
    if fail in (crash, stop):
        nodes[victim].start()
    if fail is not failover:    # after that, a node shuns its groups for a minute
        nodes.wait_settled(ROUND_S)
    return victim, it.counts


def print_table(name: str, rounds: list[tuple[int, dict[str, Count]]]) -> bool:
    """Whether all is as promised."""
    print(f"\n{f'{name}, {len(rounds)} times':62}  chances  its own  others  failures  worst s")
    is_right = True
    for what, first in rounds[0][1].items():
        counts = [counted[what] for _, counted in rounds]
        chances = sum(count.chances for count in counts)
        cases = [count.by_node.total() for count in counts]
        own = sum(counted[what].by_node[victim] for victim, counted in rounds)
        worst_s = max(count.worst_s for count in counts)
        print(f"{'!' if first.is_promised else ' '} {what:60} {chances:8} {own:8} "
              f"{sum(cases) - own:7} {sum(map(bool, cases)):9}"
              + (f" {worst_s:8.2f}" if worst_s else ""), flush=True)
        is_right &= chances > 0 and not (first.is_promised and any(cases))
    return is_right


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--times", type=int, default=10, help="failures of each kind")
    parser.add_argument("--only", nargs="+", choices=FAILURES, default=list(FAILURES))
    parser.add_argument("--groups", default="1", help="of several, the first one's leader counts")
    options = parser.parse_args()
    if options.times < 1:
        parser.error("--times is at least 1")
    with cluster.Quick(3, "--chaos", "yes", "--notify-keyspace-events", "K$x",
                       groups=options.groups) as nodes:
        verdicts = [print_table(name, [one_failure(nodes, *FAILURES[name])
                                       for _ in range(options.times)]) for name in options.only]
    sys.exit(0 if all(verdicts) else 1)


if __name__ == "__main__":
    main()
