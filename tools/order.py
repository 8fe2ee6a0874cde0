#!/usr/bin/python3
"""order.py - proves that some folders of one layer use each other only downwards.

    tools/order.py build/release src/services stats admin acl ...     # from the top down

It judges includes, and the symbols of the objects.  The functions of commands are exempt: the table
of commands declares them for everybody, and their addresses tell subcommands apart.

A dot stands for the layer's own files, and then all its folders must be named.  Its own headers may
include any other, since the state that the folders share embeds their structs.
"""

import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator


def symbols(build: str, source: pathlib.Path, kind: str) -> list[str]:
    words = ["nm", "--extern-only", "--format=just-symbols", kind,
             f"{build}/{source.with_suffix('.o')}"]
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout.split()


def faults(build: str, layer: pathlib.Path, folders: list[str]) -> Iterator[str]:
    prefix = layer.relative_to("src")
    above: dict[str, pathlib.Path] = {}     # the symbols of the folders so far
    for path in sorted(layer.iterdir()):
        if "." in folders and path.is_dir() and path.name not in folders:
            yield f"{path} has no place in the order"
    for at, folder in enumerate(folders):
        sources = sorted((layer / folder).glob("*.c"))
        if not sources and not list((layer / folder).glob("*.h")):
            yield f"{layer / folder} has no source"
        for path in sorted((layer / folder).glob("*.c" if folder == "." else "*.[ch]")):
            for other in re.findall(rf'#include "{prefix}/(\w+)/', path.read_text("utf-8")):
                if other in folders[:at]:
                    yield f"{path} may not include from {other}/"
        for path in sources:
            for name in symbols(build, path, "--undefined-only"):
                if name in above and not name.endswith("_command"):
                    yield f"{path} may not use {name} of {above[name]}"
        above.update((name, path) for path in sources
                     for name in symbols(build, path, "--defined-only"))


def main() -> None:
    build, layer, *folders = sys.argv[1:]
    sys.exit("\n".join(faults(build, pathlib.Path(layer), folders)) or None)


if __name__ == "__main__":
    main()
