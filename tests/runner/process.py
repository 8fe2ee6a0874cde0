"""process.py - runs a command with a time limit, and leaves none of its children behind."""

import dataclasses
import os
import signal
import subprocess
import threading
import time

RUNNING = set()     # processes that lead a group


@dataclasses.dataclass(frozen=True)
class Ended:
    status: int | None          # None: it took too long
    output: str
    seconds: float
    processor_s: float          # its own, and that of the children that it has waited for

    @property
    def why(self):
        if self.status is None:
            return "took too long and was killed"
        if self.status < 0:
            return f"died of {signal.Signals(-self.status).name}"
        return f"exit status {self.status}"


def end_group(process):
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


def end_all(number, _):
    """A handler of signals."""
    for process in list(RUNNING):
        end_group(process)
    os._exit(128 + number)    # threads would go on with the next test


def run(command, timeout_s, env, log):
    """In a process group of its own, but not in a session of its own: Linux gives each session an
    equal share of the processors (autogroups), whatever the priority of what runs in it."""
    start = time.monotonic()
    with open(log, "wb") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output,
                                   stderr=subprocess.STDOUT, process_group=0,
                                   env={**os.environ, **env})
        RUNNING.add(process)
        watchdog = threading.Timer(timeout_s, end_group, [process])
        watchdog.start()
        _, ended, usage = os.wait4(process.pid, 0)
        watchdog.cancel()
        process.returncode = os.waitstatus_to_exitcode(ended)
        end_group(process)
        RUNNING.discard(process)
    seconds = time.monotonic() - start
    with open(log, "rb") as output:
        return Ended(process.returncode if seconds < timeout_s else None,
                     output.read().decode("utf-8", "replace"), seconds,
                     usage.ru_utime + usage.ru_stime)
