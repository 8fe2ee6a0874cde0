"""rules.py - what a client may notice.  Whatever no row here allows fails the drill.

A row needs a reason why no design of the server could avoid it.  The drill prints its count.
"""
import dataclasses
import re


@dataclasses.dataclass(frozen=True)
class Rule:
    # This pattern matches the start of "KIND LOAD: TEXT".
    what: str
    reason: str
    # These patterns match the start of the client's name, and the end of the event's.
    client: str = ""
    event: str = ""
    # With this, the rule also holds in any step that moves the master, as a rebalancing may.
    at_new_master: bool = False

    def allows(self, notice):
        return (re.match(self.what, f"{notice.kind} {notice.load}: {notice.text}")
                and re.match(self.client, notice.client)
                and (re.search(f"({self.event})$", notice.step.event)
                     or self.at_new_master and notice.step.moves_master))


FAILURES = "crash|pause|cut|stall"
HANDOVERS = "failover|leader-stop|restart|join|drain|split"
LONG_CUT = "(leader|follower)-cut"

# These hold for every client, even at a healthy node.
EXCEPTIONS = [
    Rule("wrong case: a read at ANY",
         "A read at ANY asks no other node, so it cannot know of newer writes."),
    Rule("wrong case: a client-side cache is stale",
         "A cache answers without asking, so a pause of its invalidations shows as an old value."),
    Rule("error transaction: null after a failed WATCH",
         "A pool has kept a connection whose WATCH failed in an earlier cut, and the node cannot "
         "tell that from a client which ignores the error.", client="redis-py"),
    Rule("lost subscriber: a message passes while the library moves",
         "node-redis ends its subscription at the old master before it subscribes at the new one."),
    Rule("doubled subscriber: the library has subscribed twice",
         "A bug of node-redis keeps a subscription that was connecting again when it moved.",
         client="node-redis@sentinel"),
    Rule("doubled subscriber: the library has subscribed twice",
         "StackExchange.Redis may restore one subscription at two nodes at once.",
         client="stackexchange"),
    Rule("doubled worker: a job arrives twice$",
         "Jedis resets its connection to a former master as soon as it has read a job, which looks "
         "like a job that never arrived.", client="jedis", event=HANDOVERS,
         at_new_master=True),
    Rule("doubled worker: .* a process has exited during its claim",
         "An EXEC that a dying process abandons during an election may be the claim on a job of "
         "that moment. Claims come on other connections than pops, so no server can know whose it "
         "was, and the job goes back.", event="crash"),
    Rule("lost watch: EXEC ignores .* over a second",
         "All clients wait while a master lets transactions end, so that has a limit. node-redis "
         "then sends MULTI and EXEC to the new master, without their WATCH.",
         client="node-redis@sentinel"),
    Rule("error.*use of closed network connection",
         "go-redis closes its connections when it hears of a new master, and the guide turns off "
         "its retries. The old master has held these requests back.", client="go-redis",
         event=HANDOVERS, at_new_master=True),
    Rule("error.*RedisResponseTimeoutException",
         "Redisson closes its connections when it finds a new master, and lets their requests time "
         "out.", client="redisson", event=HANDOVERS, at_new_master=True),
]

# These hold only for clients of the node that fails or leaves.
AT_THE_NODE = [
    Rule("closed|error(?!.*(NOQUORUM|UNKNOWN))", "A node that is away cannot serve."),
    Rule("error.*UNKNOWN", "A node that has failed may not know what became of a write.",
         event=FAILURES),
    Rule("error", "A node without a majority has to refuse requests after request-timeout.",
         event=LONG_CUT),
    Rule("lost subscriber|lost case: .* before a new subscription",
         "A subscription has no position, so it cannot resume where its connection ended."),
    Rule("doubled (limiter|transaction|subscriber|case)|lost (take|reads)|"
         "\\w+ case: (SET NX|GETDEL)",
         "The library sends an unanswered request again, and nothing marks it as a repetition.",
         event=FAILURES),
    Rule("doubled worker",
         "Nobody knows whether a failed node has delivered a job, so the job goes back.",
         event=FAILURES),
    Rule("doubled worker: .* after its lock has expired",
         "BullMQ runs a job again if the worker's only node is away for longer than its lock.",
         client="bullmq@n"),
    Rule("lost (watch|case): EXEC ignores",
         "The library sends MULTI and EXEC on a new connection, without their WATCH.",
         client="ioredis|imitated", event="crash"),
    Rule("lost watch: EXEC ignores",
         "node-redis sends an unanswered MULTI and EXEC to the new master, without their WATCH.",
         client="node-redis@sentinel", event=FAILURES),
    Rule("lost case: XREADGROUP NOACK", "NOACK asks the server to forget what it has sent.",
         event="crash"),
    Rule("lost worker: a job is parked",
         "Celery has stored the job, and runs it after its visibility timeout of an hour.",
         client="celery", event=FAILURES),
    Rule("lost worker: a job is parked",
         "RQ has stored the job as started or failed, and runs it again only if told to retry.",
         client="rq", event=f"crash|{LONG_CUT}"),
    Rule("stuck process: .*((Connection|MasterNotFound|Watch)Error|Loading|NOQUORUM|UNKNOWN)",
         "RQ's worker exits if its node is away while it has a job.",
         client="rq", event=f"crash|{LONG_CUT}"),
    Rule("stuck process: .*Set changed size during iteration",
         "A bug of kombu 5.2 ends Celery's worker if a connection closes just before a poll.",
         client="celery"),
]


def rule_for(notice):
    """The row that allows it, or None."""
    rules = EXCEPTIONS + (AT_THE_NODE if notice.is_own else [])
    return next((rule for rule in rules if rule.allows(notice)), None)
