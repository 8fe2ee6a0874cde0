"""clients.py - runs the programs of applications/, and reads their journals.

A client is one process of one library.  $DRILL tells it its name and the addresses of one node, or
of several Sentinels.  For languages that do not read JSON, each field is also in a variable of its
own, such as $DRILL_NAME.  Each line of its input is the pause between two steps of a load, in
seconds, and the end of its input ends it.

A client appends a Line to its journal, as a JSON array, for each of:

  kind      what has happened                   began                   value
  ok        A step of a load has succeeded.     when the step began     its result
  error     A step or a worker has failed.      when the step began     the error's text
  got       A job or message has arrived.       when its step began     the sender's name
  closed    A server has closed a connection.   when that was opened    the server's port
  moved     A library has left for a new master.
  leaked    A message finds two subscriptions.  when its step began
  stalled   BullMQ has taken a job back.        when its step began

The drill adds `stuck` when a client exits or makes no progress, and then starts it again.
Times are microseconds of the monotonic clock, which all processes share.
"""
import collections
import contextlib
import importlib.util
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

import harness
import toolchains

PROGRAMS = pathlib.Path(__file__).resolve().parent / "applications"
MODULES = pathlib.Path(harness.ROOT, "build", "node")
LIMITER = """local count = redis.call('INCR', KEYS[1])
             redis.call('EXPIRE', KEYS[1], 3600)
             return count"""

Line = collections.namedtuple("Line", "at kind load began value")
# A library that Debian lacks is named by a `variable`, and has `build` in place of a command.  It
# runs only by Sentinel, and has to leave a failed master by itself.
Library = collections.namedtuple("Library", "command loads is_installed variable build",
                                 defaults=[None, None])

QUEUE = ("producer", "worker")
ALL = (*QUEUE, "cache", "limiter", "take", "reads", "transaction", "watch", "publisher",
       "subscriber")
WRITES = ("cache", "limiter", "producer")


def of_node(module, loads):
    return Library(("node", "loads.mjs"), loads, (MODULES / "node_modules" / module).is_dir())


def of_python(module, loads):
    return Library((sys.executable, "loads.py"), loads, bool(importlib.util.find_spec(module)))


def compiled(variable, sources, build):
    def build_in(folder):
        folder.mkdir()
        for source in sources:
            shutil.copy(PROGRAMS / source, folder)
        return build(folder)
    return Library(None, (*WRITES, "worker", "publisher", "subscriber"), variable in os.environ,
                   variable, build_in)


def of_java(name):
    variable, main = f"{name.upper()}_CLASSPATH", f"{name}Loads"
    return compiled(variable, ["java/Loads.java", f"java/{main}.java"],
                    lambda folder: toolchains.build_java(folder, variable, main))


LIBRARIES = {
    "ioredis": of_node("ioredis", ALL),
    "node-redis": of_node("redis", ALL),
    "redis-py": of_python("redis", ALL),
    "celery": of_python("celery", QUEUE),
    "rq": of_python("rq", QUEUE),
    "sidekiq": Library(("sidekiq", "-r", "./loads.rb"), QUEUE, bool(shutil.which("sidekiq"))),
    "bullmq": of_node("bullmq", QUEUE),
    "go-redis": compiled("GO_REDIS_MODULE", ["loads.go"],
                         lambda folder: toolchains.build_go(folder, "GO_REDIS_MODULE")),
    "stackexchange": compiled("STACKEXCHANGE_REDIS", ["Loads.cs"], toolchains.build_dotnet),
    **{name.lower(): of_java(name) for name in ("Spring", "Lettuce", "Jedis", "Redisson")},
}


def now():
    return time.monotonic_ns() // 1000


class Client:
    def __init__(self, library, node, addresses, directory):
        """node: the name of the one that it knows, or None if it asks Sentinels."""
        self.library, self.node, self.addresses = library, node, addresses
        self.name = f"{library}@{node or 'sentinel'}"
        self.path = directory / f"{self.name}.journal"
        self.command = (LIBRARIES[library].command
                        or LIBRARIES[library].build(directory / f"{library}.build"))
        self.lines = []
        # For each load, this is when its latest successful step began.
        self.reached = dict.fromkeys(LIBRARIES[library].loads, 0)

    def __enter__(self):
        self.journal = self.path.open("a+b", buffering=0)
        self.unread = b""
        self.start()
        return self

    def __exit__(self, *_):
        self.end()
        self.journal.close()

    def start(self):
        """Its priority is low, because real clients take no CPU time from their servers."""
        given = {"library": self.library, "name": self.name, "addresses": self.addresses,
                 "journal": str(self.path), "modules": str(MODULES), "limiter": LIMITER}
        fields = {**given, "addresses": ",".join(f"{host}:{port}" for host, port in self.addresses)}
        with self.path.with_suffix(".log").open("ab") as log:
            self.log_offset = log.tell()
            self.process = subprocess.Popen(
                ["nice", "-n", "8", *self.command], cwd=PROGRAMS, bufsize=0,
                stdin=subprocess.PIPE, stdout=log, stderr=log,
                env={**os.environ, "DRILL": json.dumps(given),
                     **{f"DRILL_{name.upper()}": value for name, value in fields.items()}})

    def end(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()

    def has_exited(self):
        return self.process.poll() is not None

    def last_words(self):
        """The error that Celery calls fatal, or else the last one that the process has printed."""
        log = self.path.with_suffix(".log").read_bytes()[self.log_offset:].decode(errors="replace")
        return (re.findall("Unrecoverable error: (.*)", log) or re.findall(r"\w*Error: .*", log)
                or [f"status {self.process.returncode}"])[-1]

    def restart(self, load, why):
        self.end()
        self.read()
        self.lines.append(Line(now(), "stuck", load, now(), why))
        self.start()

    def pace(self, pause_s):
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(b"%f\n" % pause_s)

    def read(self):
        *texts, self.unread = (self.unread + self.journal.read()).split(b"\n")
        for text in texts:
            line = Line(*json.loads(text))
            self.lines.append(line)
            if line.kind in ("ok", "got"):
                self.reached[line.load] = max(self.reached[line.load], line.began)

    def waiting(self, since, among=ALL):
        """The loads that have completed nothing that began after this time."""
        self.read()
        return [load for load, began in self.reached.items() if began < since and load in among]

    def connections(self):
        """The server's port of each, by the client's port."""
        process, files = pathlib.Path(f"/proc/{self.process.pid}"), set()
        try:
            for file in (process / "fd").iterdir():
                with contextlib.suppress(FileNotFoundError):
                    files.add(os.readlink(file))
            rows = [line.split() for table in process.glob("net/tcp*")
                    for line in table.read_text().splitlines()[1:]]
        except OSError:     # it has exited
            return {}
        return {int(row[1][-4:], 16): int(row[2][-4:], 16) for row in rows
                if row[3] == "01" and f"socket:[{row[9]}]" in files}
