#!/usr/bin/python3
"""scrub_bench.py - what a pass of the scrub costs a lone node, and how long mending takes."""
import os
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "e2e"))
import ask  # noqa: E402
import harness  # noqa: E402

MIB = 1 << 20


def used(server: harness.Server) -> tuple[float, float, int]:
    """Seconds, seconds of the processor, and bytes that came from the disk, as the kernel says."""
    assert server.process is not None
    process = pathlib.Path("/proc", str(server.process.pid))
    ticks = sum(map(int, (process / "stat").read_text().split()[13:15]))
    io = dict(line.split(": ") for line in (process / "io").read_text().splitlines())
    return time.monotonic(), ticks / os.sysconf("SC_CLK_TCK"), int(io["read_bytes"])


def scrub(server: harness.Server, what: str) -> None:
    before = used(server)
    with ask.Json(server.port) as client:
        report = client.data("SCRUB")
    seconds, cpu, disk = (now - then for now, then in zip(used(server), before))
    print(f"{what}: {report['bytes'] / MIB:.0f} MiB ({disk / MIB:.0f} from the disk) in "
          f"{seconds:.1f} s, {100 * cpu / seconds:.1f} % of a core; {report}")


def main() -> None:
    with harness.Server() as server:
        subprocess.run(["redis-benchmark", "-p", str(server.port), "-t", "set", "-d", "100",
                        "-n", "250000", "-r", "1000000000", "-P", "64"],
                       check=True, capture_output=True)
        server.command("SAVE")
        scrub(server, "a pass")
        server.command("CONFIG", "SET", "scrub-rate", "10gb")
        scrub(server, "at full speed")
        max(pathlib.Path(server.directory, "data").glob("aof-0*.log")).unlink()
        scrub(server, "the log is deleted, and mended")


main()
