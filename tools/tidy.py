#!/usr/bin/python3
"""tidy.py - the house style as a test: what clang-format does not see.

  - lines of at most 100 columns, no tabs, no trailing spaces
  - functions of at most 70 lines, files of at most 1000, without the lines of comments
  - every C file begins with a comment that says what it is
  - calls that belong to one place (the heap, the clock, the disk) occur nowhere else
  - no mutable statics at file scope
  - links between documents resolve, and their prose has at most 120 columns
  - a page of docs/ that a program, a comment or an example names exists

Exceptions are named in the tables below, each with its reason.
"""

import os
import re
import subprocess
import sys

import wrap

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
LINE_COLUMNS_MAX = 100
FUNCTION_LINES_MAX = 70
FILE_LINES_MAX = 1000

# These functions may exceed FUNCTION_LINES_MAX, each for the reason given.
LONG_FUNCTIONS = {
    "acknowledged_means_durable": "one scenario, whose steps depend on each other",
    "request_table": "a table of requests and what they parse to",
}

# Files whose paths end like these may exceed LINE_COLUMNS_MAX, each for the reason given.
LONG_LINES = {
    "commands.def": "a table: one row a command",
    "figures.def": "a table: one row a figure",
    "src/base/limits.h": "a table: one row a bound",
}

# The simulated machine keeps the product's rules: a seed has to decide all that it does.
STRICT = ("src/", "tests/machine/")

# Each row has a pattern, the folders in which it is banned, the files that may use it all the same,
# and what to use instead.
BANNED: list[tuple[str, tuple[str, ...], set[str], str]] = [
    (r"\b(malloc|calloc|realloc|strdup|strndup|asprintf|posix_memalign|aligned_alloc)\s*\(",
     STRICT, {"src/base/mem.c"}, "mem_alloc and friends (base/mem.h)"),
    # text.c lays out numbers of known size; io_usage.c reads two numbers that the kernel wrote.
    (r"\b(strcpy|strcat|sprintf|vsprintf|gets|strtok|strncpy|strncat|scanf|sscanf|atoi|atol)\s*\(",
     STRICT, {"src/base/text.c", "src/io/linux/io_usage.c"},
     "struct buffer, struct slice, base/text.h"),
    (r"(?<![>.\w])(rand|srand|random|drand48|time|gettimeofday|localtime|gmtime|ctime)\s*\(",
     STRICT, set(), "base/prng.h and the clock of io.h"),
    (r"\b(alloca|setjmp|longjmp|system|popen)\s*\(", STRICT, set(), "nothing"),
    (r"\bpthread_create\s*\(", ("src/io/",), {"src/io/linux/io_spawn_thread.c"}, "io_spawn"),
    (r"\bgoto\b", STRICT, set(), "early returns"),
    (r"\bconsensus [!=]= NULL", STRICT, set(), "its replicas: a lone node has them, too"),
]

# Only these files may test whether the node is a lone node or a member, and each exactly as often
# as stated.  ARCHITECTURE.md calls this the seam.
SEAM = {
    "src/partition/shard_propose.c": 3,
    "src/partition/shard_apply.c": 1,
    "src/partition/shard.c": 2,
    "src/partition/snapshot/snapshots.c": 1,
    "src/control/membership/admission.c": 1,
    "src/control/membership/upgrade.c": 1,
    "src/node/host_cluster.c": 2,
    "src/node/host_membership.c": 3,
    "src/node/host_acl_user_storage.c": 1,
}
ASKS_ALONE = re.compile(r"(->|\.)is_lone\b(?! = )|[!=]= &(lone|member)_role\b")

# Generic code knows no type but strings (ADD-A-TYPE.md).  Beside its folder, these may name one.
KNOW_TYPES = {
    "src/search/": "it reads the two types that can be indexed",
    "src/storage/values/": "the value_ops",
    "src/types/common/": "what the collections share",
    "src/types/zset/cmd_zset_union_inter_diff.c": "ZUNION also takes sets",
    "src/types/generic/cmd_random_and_scan.c": "commands of several collections",
    "src/types/generic/cmd_blocking.c": "likewise",
    "src/types/generic/cmd_sort.c": "likewise",
    "src/types/generic/blocking_key_readiness.c": "what those commands wait for",
    "src/services/catalog/": "it keeps its tables in hashes and a list",
    "src/services/admin/cmd_debug.c": "only the digest of a list depends on the order",
}


class Tidy:
    def __init__(self) -> None:
        self.problems = 0

    def report(self, path: str, line: int, text: str) -> None:
        print(f"{path}:{line}: {text}")
        self.problems += 1


def repository_files() -> list[str]:
    output = subprocess.run(["git", "ls-files", "--cached", "--others", "--exclude-standard"],
                            cwd=ROOT, capture_output=True, text=True, check=True).stdout
    return [path for path in output.splitlines() if os.path.isfile(os.path.join(ROOT, path))]


def read(path: str) -> str:
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


TYPES = re.findall(r"^TYPE\((\w+)", read("src/storage/types.def"), flags=re.M)


def without_comments(text: str) -> str:
    """Returns the text with comments and the contents of strings replaced by spaces."""
    def blank(match: re.Match[str]) -> str:
        piece = match.group(0)
        if piece.startswith("/"):
            return re.sub(r"[^\n]", " ", piece)
        return piece[0] + re.sub(r"[^\n]", " ", piece[1:-1]) + piece[-1]
    pattern = r'/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\''
    return re.sub(pattern, blank, text, flags=re.S)


def check_lines(tidy: Tidy, path: str, text: str) -> None:
    for number, line in enumerate(text.split("\n"), 1):
        if len(line) > LINE_COLUMNS_MAX and not path.endswith(tuple(LONG_LINES)):
            tidy.report(path, number, f"{len(line)} columns, at most {LINE_COLUMNS_MAX}")
        if "\t" in line and path.endswith((".c", ".h", ".py", ".def")):
            tidy.report(path, number, "a tab")
        if line != line.rstrip():
            tidy.report(path, number, "spaces at the end of the line")


def counted_lines(text: str, lines: list[str]) -> list[bool]:
    """Returns for each line whether it counts towards a length.  Lines with only a comment do not,
    so that a limit is no reason to shorten comments."""
    return [bool(code.strip()) or not line.strip() for line, code in zip(text.split("\n"), lines)]


def check_functions(tidy: Tidy, path: str, lines: list[str], counted: list[bool]) -> None:
    """Reports functions that are too long.  A function begins and ends with a brace in column 0."""
    start = None
    for number, line in enumerate(lines, 1):
        if line == "{":
            start = number
        elif line.startswith("}") and start is not None:
            length = sum(counted[start - 1:number])
            name = function_name(lines, start)
            if length > FUNCTION_LINES_MAX and name not in LONG_FUNCTIONS:
                tidy.report(path, start, f"{name} has {length} lines, at most {FUNCTION_LINES_MAX}")
            start = None


def function_name(lines: list[str], brace: int) -> str:
    head = " ".join(line for line in lines[max(0, brace - 6):brace - 1]
                    if not line.startswith("#"))
    test = re.search(r"TEST\((\w+)\)$", head.strip())
    if test:
        return test.group(1)
    names: list[str] = re.findall(r"(\w+)\s*\(", head.split(";")[-1].split("}")[-1])
    return names[0] if names else "?"


def check_banned(tidy: Tidy, path: str, lines: list[str]) -> None:
    for pattern, folders, allowed, instead in BANNED:
        if not path.startswith(folders) or path in allowed:
            continue
        for number, line in enumerate(lines, 1):
            match = re.search(pattern, line)
            if match:
                tidy.report(path, number, f"{match.group(0).strip()}: use {instead}")


def check_types(tidy: Tidy, path: str, lines: list[str]) -> None:
    if not path.startswith("src/") or path.startswith(tuple(KNOW_TYPES)):
        return
    for number, line in enumerate(lines, 1):
        for name in re.findall(r"\bKV_(\w+)", line):
            is_own = path.startswith(f"src/types/{name.lower()}/")
            if name in TYPES and not is_own and (name != "STRING" or "case " in line):
                tidy.report(path, number, f"KV_{name}: use value_ops or type_ops")


# These variables are static because a signal handler, which gets no context, has to reach them.
MUTABLE_STATICS = {"src/node/main.c": {"stop_signals", "stop_signal", "wants_files_reopened",
                                       "signal_io", "signal_log", "signal_node"},
                   "src/io/linux/io_crash.c": {"crash"}}
STATIC = re.compile(r"^static (?!const\b|inline\b)[\w\s\*]*?\b(\w+)(\[[^\]]*\])*\s*(=|;)")


def check_statics(tidy: Tidy, path: str, lines: list[str]) -> None:
    for number, line in enumerate(lines, 1):
        match = STATIC.match(line)
        if match and "const " not in line and match.group(1) not in MUTABLE_STATICS.get(path, ()):
            tidy.report(path, number, "a mutable static: state hangs off a struct")


def check_seam(tidy: Tidy, path: str, lines: list[str]) -> None:
    asked = sum(len(ASKS_ALONE.findall(line)) for line in lines)
    allowed = SEAM.get(path, 0)
    if asked > allowed:
        tidy.report(path, 1, f"asks {asked} times whether the node is alone, at most {allowed}: "
                    "ask its replicas or its list of members what you need to know")
    elif asked < allowed:
        tidy.report(path, 1, f"asks only {asked} times whether the node is alone: lower SEAM")


def check_c(tidy: Tidy, path: str) -> None:
    text = read(path)
    check_lines(tidy, path, text)
    if not text.startswith("/*\n * "):
        tidy.report(path, 1, "no comment at the top that says what the file is")
    lines = without_comments(text).split("\n")
    counted = counted_lines(text, lines)
    if (length := sum(counted[:-1])) > FILE_LINES_MAX:
        tidy.report(path, 1, f"{length} lines, at most {FILE_LINES_MAX}")
    check_functions(tidy, path, lines, counted)
    check_banned(tidy, path, lines)
    check_types(tidy, path, lines)
    if path.startswith(STRICT):
        check_statics(tidy, path, lines)
        check_seam(tidy, path, lines)


def anchors(path: str) -> set[str]:
    """Returns the anchors of a document's headings, as GitHub names them."""
    headings = re.findall(r"^#+ (.*)$", read(path), re.M)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def check_links(tidy: Tidy, path: str) -> None:
    in_code = False
    for number, line in enumerate(read(path).split("\n"), 1):
        in_code ^= line.startswith("```")
        for target in re.findall(r"\]\(([^)\s]+)\)", "" if in_code else line):
            name, _, place = target.partition("#")
            if re.match(r"[a-z]+:", name):
                continue
            where = os.path.normpath(os.path.join(ROOT, os.path.dirname(path), name)
                                     if name else os.path.join(ROOT, path))
            if not os.path.exists(where):
                tidy.report(path, number, f"link to {name}, which does not exist")
            elif place and where.endswith(".md") and place not in anchors(where):
                tidy.report(path, number, f"link to #{place}, which {name or path} does not have")


def check_named_pages(tidy: Tidy, path: str) -> None:
    with open(os.path.join(ROOT, path), encoding="utf-8", errors="replace") as file:
        lines = file.readlines()
    for number, line in enumerate(lines, 1):
        for name, place in re.findall(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?", line):
            if not os.path.exists(os.path.join(ROOT, name)):
                tidy.report(path, number, f"names {name}, which does not exist")
            elif place and place not in anchors(name):
                tidy.report(path, number, f"names #{place}, which {name} does not have")


def check_prose(tidy: Tidy, path: str) -> None:
    lines = [(is_prose, line) for is_prose, block in wrap.blocks(read(path)) for line in block]
    for number, (is_prose, line) in enumerate(lines, 1):
        if is_prose and len(line) > wrap.COLUMNS_MAX:
            tidy.report(path, number, f"{len(line)} columns, at most {wrap.COLUMNS_MAX}: "
                        f"run tools/wrap.py {path}")


def main() -> int:
    tidy = Tidy()
    files = repository_files()
    for path in files:
        if path.endswith((".c", ".h")):
            check_c(tidy, path)
        elif path.endswith((".def", ".py", ".sh")):
            check_lines(tidy, path, read(path))
        elif path.endswith(".md"):
            check_links(tidy, path)
            check_prose(tidy, path)
        if not path.endswith(".md"):
            check_named_pages(tidy, path)
    print(f"tidy: {len(files)} files, {tidy.problems} problems")
    return 1 if tidy.problems else 0


if __name__ == "__main__":
    sys.exit(main())
