#!/usr/bin/env python3
"""wrap.py PAGE... - refills each paragraph of a Markdown page that has too long a line.

Tables, headings and code blocks stay as they are.  No line breaks inside code or a link.
"""

import re
import sys
from typing import Iterator

COLUMNS_MAX = 120
ITEM = r"(?:[-*+]|\d+[.)]) "
# A word that would begin a list, a heading, a quote or a table sticks to the word before it.
WORD = re.compile(rf"(?:\[[^\]]*\]\([^)]*\)|`[^`]*`|\S| (?={ITEM}|[#>|%]))+")


def blocks(text: str) -> Iterator[tuple[bool, list[str]]]:
    """The lines of each paragraph or list item with True, and every other line with False."""
    paragraph: list[str] = []
    in_code = False
    for line in text.split("\n"):
        start = line.lstrip()
        in_code ^= start.startswith("```")
        is_prose = bool(start) and not in_code and not start.startswith(("```", "|", "#", "<!--"))
        if paragraph and (not is_prose or re.match(ITEM, start)):
            yield True, paragraph
            paragraph = []
        if is_prose:
            paragraph.append(line)
        else:
            yield False, [line]
    if paragraph:
        yield True, paragraph


def filled(paragraph: list[str]) -> list[str]:
    margin = re.findall(rf"^ *(?:{ITEM})?", paragraph[0])[0]
    text = " ".join(line.strip() for line in [paragraph[0][len(margin):], *paragraph[1:]])
    first, *words = WORD.findall(text)
    lines = [margin + first]
    for word in words:
        if len(lines[-1]) + 1 + len(word) <= COLUMNS_MAX:
            lines[-1] += " " + word
        else:
            lines.append(" " * len(margin) + word)
    return lines


def main() -> None:
    for path in sys.argv[1:]:
        with open(path, encoding="utf-8") as file:
            text = file.read()
        wanted = "\n".join(
            "\n".join(filled(lines) if is_prose and max(map(len, lines)) > COLUMNS_MAX else lines)
            for is_prose, lines in blocks(text))
        if wanted != text:
            with open(path, "w", encoding="utf-8") as file:
                file.write(wanted)


if __name__ == "__main__":
    main()
