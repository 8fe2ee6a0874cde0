#!/usr/bin/python3
"""cold_tables.py [--on lone|three] [table ...] - the command tables, with all values on disk before
each row (lib/chill.py)."""

import argparse
import glob
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "lib"), os.path.join(HERE, "..", "e2e"), HERE]

import chill                                                       # noqa: E402
import run_spec                                                    # noqa: E402

# They are about the server and its clients, and would see or disturb the one that chills.
# READOUT and READCOPY begin with an empty piece for cold values.
LEFT_OUT = """acl client cluster command config connection fault info latency pubsub ratelimit
              readcopy readout sentinel server slowlog""".split()


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--on", choices=("lone", "three"), default="lone")
    parser.add_argument("tables", nargs="*")
    options = parser.parse_args()
    paths = options.tables or [
        path for path in sorted(glob.glob(os.path.join(HERE, "commands", "*.txt")))
        if os.path.basename(path).removesuffix(".txt") not in LEFT_OUT]
    tally = run_spec.Tally()
    with chill.lone() if options.on == "lone" else chill.three(groups="1") as target:
        run_spec.run_tables(paths, target, ["resp3"], tally, f"cold, {options.on}")
        faults = target.faults(loads_min=0 if options.tables else 300)
    tally.add("reads", not faults, "\n".join(faults))
    return int(tally.end())


if __name__ == "__main__":
    sys.exit(main())
