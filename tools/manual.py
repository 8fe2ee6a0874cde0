#!/usr/bin/env python3
"""manual.py DIRECTORY - adapts the links of the manual that `make install` has copied there.

The pages link to sources and tests, which are not installed.  Each such link becomes its text,
followed by the file's path in the sources.
"""

import os
import re
import sys
from pathlib import Path

# Code is matched as well, so that what looks like a link inside it stays.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`]*`|\[([^\[\]]*)\]\(([^)#:\s]+)(?:#[^)]*)?\)", re.S)


def adapt(page: Path, root: Path) -> None:
    def adapted(match: re.Match[str]) -> str:
        text, target = match.groups()
        if target is None or (page.parent / target).exists():
            return match[0]
        source = os.path.relpath(page.parent / target, root)
        return f"`{source}`" if source.endswith(text.strip("`")) else f"{text} (`{source}`)"
    page.write_text(CODE_OR_LINK.sub(adapted, page.read_text("utf-8")), "utf-8")


def main() -> None:
    root = Path(sys.argv[1])
    for page in root.rglob("*.md"):
        adapt(page, root)


if __name__ == "__main__":
    main()
