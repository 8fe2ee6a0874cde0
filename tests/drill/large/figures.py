"""figures.py - what the large drill measures in a step, and the bounds that it demands."""
import collections
import contextlib
import dataclasses
import pathlib
import re

HEAD = (f"{'data':11}{'step':13}{'seconds':>8}{'fetched':>9}{'copies':>8}{'memory':>8}{'rate':>7}"
        f"{'pause s':>9}{'errors':>8}")


@dataclasses.dataclass
class Row:
    """DRILL.md explains the columns.  None means that a column does not apply to the step."""
    data: str
    step: str
    seconds: float = 0
    fetched: float | None = None
    copies: float | None = None
    memory: float | None = None
    rate: float | None = None
    pause_s: float | None = None
    errors: collections.Counter = dataclasses.field(default_factory=collections.Counter)
    faults: list = dataclasses.field(default_factory=list)

    def __str__(self):
        cells = ((self.fetched, 9), (self.copies, 8), (self.memory, 8), (self.rate, 7),
                 (self.pause_s, 9))
        return (f"{self.data:11}{self.step:13}{self.seconds:8.0f}"
                + "".join(("" if x is None else f"{x:.2f}").rjust(width) for x, width in cells)
                + f"{self.errors.total():8}")

    def failures(self):
        for name, most in ("fetched", 1.5), ("copies", 1), ("memory", 1.5):
            if (figure := getattr(self, name) or 0) > most:
                yield f"{name} is {figure:.2f}, above {most}"
        if self.step in ("backup", "replace") and self.rate < 0.8:
            yield f"rate is {self.rate:.2f}, below 0.8"
        yield from (f"{count} times {error}" for error, count in self.errors.items())
        yield from self.faults


def memory_bytes(node, field):
    """Returns a field of the kernel's status of the process, or 0 if it has ended."""
    with contextlib.suppress(OSError):
        status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
        if found := re.search(field + r":\s*([0-9]+)", status):
            return int(found[1]) << 10
    return 0


def reset_peak(node):
    pathlib.Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")


def info(node, field):
    return int(re.search(rf"\n{field}:([0-9]+)", node.command("INFO", "everything"))[1])
