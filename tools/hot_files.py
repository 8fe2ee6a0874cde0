"""hot_files.py FOLDER LIST - writes the list of the files in which the server spends its time.

FOLDER has the counters of a build in which all files were instrumented (`make hot-files`).  Only
the listed files are optimised by profile, which takes a fraction of the time for nearly all the
gain.  A list that is out of date costs speed and nothing else.
"""
import struct
import sys
from pathlib import Path

# The last percent has the functions that every turn of the loop calls, and that do nothing.  They
# take few branches, but each costs a miss of the cache after a sleep unless it is inlined.
SHARE = 0.999
# The layout of a .gcda file is that of GCC's gcov-io.h.
HEAD_BYTES, ARCS_TAG = 16, 0x01A10000


def arcs_taken(counters: bytes) -> int:
    total, at = 0, HEAD_BYTES
    while at + 8 <= len(counters):
        tag, size = struct.unpack_from("=Ii", counters, at)
        # A negative size stands for counters that are all zero, and are left out.
        size = max(size, 0)
        if tag == ARCS_TAG:
            total += sum(struct.unpack_from(f"={size // 8}Q", counters, at + 8))
        at += 8 + size
    return total


def main() -> None:
    folder, listing = map(Path, sys.argv[1:])
    counts = {str(path.relative_to(folder).with_suffix(".c")): arcs_taken(path.read_bytes())
              for path in folder.glob("src/**/*.gcda")}
    left, hot = SHARE * sum(counts.values()), []
    for name in sorted(counts, key=counts.__getitem__, reverse=True):
        if left > 0:
            hot.append(name)
        left -= counts[name]
    listing.write_text(f"# These files have {SHARE:.1%} of the branches that the training takes.  "
                       "`make hot-files` writes this list.\n" + "\n".join(sorted(hot)) + "\n")
    print(f"{len(hot)} of {len(counts)} files are hot")


if __name__ == "__main__":
    main()
