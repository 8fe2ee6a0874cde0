#!/usr/bin/python3
"""same_code.py - shows that the working tree compiles to the same code as a commit.

    tools/same_code.py [COMMIT]        HEAD unless named; the exit status is 1 if code differs

It compares the optimised assembly of each C file of src/, with all strings and data.  Left out are
the names of files and symbols, line numbers and the texts of assertions.  A call has to go to the
same function as before: a global name may change only together with its definition.

Both trees get the working tree's flags for a release, so code under other #ifs is not compared.
Files with equal preprocessed tokens are not compiled.  Results stay in build/same_code.
"""

import argparse
import concurrent.futures
import dataclasses
import functools
import hashlib
import itertools
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[1]
CACHE = ROOT / "build" / "same_code"
STRING = r'"(?:\\.|[^"\\\n])*"'
TOKEN = re.compile(r"\.?\d(?:[eEpP][-+]|[\w.])*|\w+|" + STRING
                   + r"|'(?:\\.|[^'\\\n])*'|->|\+\+|--|&&|\|\||<<=?|>>=?|[-+*/%&|^<>=!]=|\S")
# __FILE__ is defined as this, and so marks the file, line and text of an assertion.
FILE = '"<file>"'
ASSERTION = re.compile(rf"{FILE}\s*,\s*\d+\s*,\s*{STRING}")
# In operands: a string, a register, a number or a suffix like @PLT; or else a symbol.
OPERAND = re.compile(STRING + r"|[%@\d]\w*|([A-Za-z_.][\w.]*)")
OWN_NAMES = re.compile(r"main$|__wrap_")        # which the linker looks for


def run(*words: str, cwd: pathlib.Path = ROOT, text: str | None = None,
        env: dict[str, str] | None = None) -> str:
    done = subprocess.run(words, cwd=cwd, input=text, env=env, stdout=subprocess.PIPE,
                          encoding="utf-8", errors="surrogateescape")
    if done.returncode != 0:
        sys.exit(f"same_code: {words[0]} has failed on {words[-1]} in {cwd}")
    return done.stdout


def digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogateescape")).hexdigest()[:32]


def store(path: pathlib.Path, text: str) -> None:
    """An interrupted run leaves no half file."""
    part = path.with_suffix(f".{os.getpid()}")
    part.write_text(text, encoding="utf-8", errors="surrogateescape")
    part.replace(path)


@dataclasses.dataclass(frozen=True)
class Code:
    """The assembly of a file, with a number in the place of each symbol."""
    shape: str                      # a digest of that
    functions: list[list[str]]      # name and digest of each function, to say where it differs
    names: list[str]                # the global symbols, in the order of their first use
    defined: list[str]              # those of them that this file defines


def numbered(lines: list[str], labels: set[str], exported: set[str]) -> tuple[str, list[str]]:
    """(a digest of the lines without symbols, the symbols that are not local)"""
    local: dict[str, int] = {}
    outer: dict[str, int] = {}

    def number(match: re.Match[str]) -> str:
        if not match[1]:
            return match[0]
        is_local = match[1] in labels and match[1] not in exported
        table = local if is_local else outer
        return f"<{is_local} {table.setdefault(match[1], len(table))}>"

    out = []
    for line in lines:
        operation = re.match(r"\t\.section.*|\t\S+|", line)
        start = operation.end() if operation else 0
        out.append(line[:start] + OPERAND.sub(number, line[start:]))
    return digest("\n".join(out)), list(outer)


def read_assembly(text: str) -> Code:
    lines = [line for line in text.splitlines() if not line.startswith(("\t.file", "#"))]
    labels = {label or other for label, other in
              re.findall(r"(?m)^(?:([\w.]+):|\t\.(?:set|comm)\s+([\w.]+))", text)}
    exported = set(re.findall(r"(?m)^\t\.(?:globl|weak)\s+([\w.]+)", text))
    shape, names = numbered(lines, labels, exported)
    bodies = re.findall(r"(?ms)^\t\.type\s+([\w.]+), .function$(.*?)^\t\.size", "\n".join(lines))
    functions = [[name, numbered(body.splitlines(), labels, exported)[0]] for name, body in bodies]
    return Code(shape, functions, names, [name for name in names if name in labels])


@dataclasses.dataclass(frozen=True)
class Tree:
    folder: pathlib.Path
    compiler: tuple[str, ...]
    salt: str                       # of all but the source that a result depends on

    def paths(self) -> list[str]:
        return sorted(str(path.relative_to(self.folder)) for path in self.folder.glob("src/**/*.c"))

    def preprocess(self, path: str) -> str:
        text = run(*self.compiler, "-Iinclude", "-Isrc", f"-D__FILE__={FILE}",
                   '-DMINIDB_REVISION=""', "-E", "-P", path, cwd=self.folder)
        return ASSERTION.sub('"", 0, ""', text)

    def key(self, path: str) -> str:
        return digest(self.salt + " ".join(TOKEN.findall(self.preprocess(path))))

    def code(self, path: str, key: str) -> Code:
        cached = CACHE / f"{key}.json"
        if not cached.exists():
            assembly = run(*self.compiler, "-S", "-o", "-", "-x", "cpp-output", "-",
                           text=self.preprocess(path))
            store(cached, json.dumps(dataclasses.asdict(read_assembly(assembly))))
        return Code(**json.loads(cached.read_text()))


def moves(commit: str) -> dict[str, str]:
    """Old path -> new path.  An index of its own lets git see the files that are not yet added."""
    with tempfile.TemporaryDirectory() as folder:
        env = {**os.environ, "GIT_INDEX_FILE": f"{folder}/index"}
        run("git", "add", "src", env=env)
        words = run("git", "diff", "--cached", "-z", "--name-status", "-M30%", "-l0",
                    "--diff-filter=R", commit, "--", "src", env=env).split("\0")
    return dict(zip(words[1::3], words[2::3]))


def pair_anew(pairs: dict[str, str], old: dict[str, Code], new: dict[str, Code]) -> dict[str, str]:
    """Git loses a file whose text has changed too much, or whose name another one has taken."""
    found = {was: now for was, now in pairs.items()
             if was in old and now in new and old[was].shape == new[now].shape}
    free = sorted(new.keys() - found.values())
    for is_by_shape in (True, False):
        for was in sorted(old.keys() - found.keys()):
            fits = [now for now in free if (old[was].shape == new[now].shape if is_by_shape
                                            else pairs.get(was) == now)]
            if fits:
                found[was] = fits[0]
                free.remove(fits[0])
    return found


def new_names(pairs: list[tuple[Code, Code]]) -> dict[str, str]:
    """Old name -> new name of the global symbols whose definitions have been renamed."""
    renamed = {}
    for old, new in pairs:
        was, now = old.defined, new.defined
        if old.shape != new.shape:  # a guess, so that its callers are not reported as well
            was, now = [n for n in was if n not in now], [n for n in now if n not in was]
        if len(was) == len(now):
            renamed.update({a: b for a, b in zip(was, now) if a != b and not OWN_NAMES.match(a)})
    return renamed


def difference(old: Code, new: Code, renamed: dict[str, str]) -> str | None:
    if old.shape != new.shape:
        known = {shape for _, shape in old.functions}
        changed = [name for name, shape in new.functions if shape not in known]
        return (f"other code in {', '.join(changed)}" if changed else
                "other strings or data; or functions are called, ordered or left out otherwise")
    taken = set(renamed.values()) - renamed.keys()
    wrong = [f"{now} instead of {'the former ' * (was == now)}{was}"
             for was, now in zip(old.names, new.names)
             if renamed.get(was, was) != now or was in taken]
    return f"uses {', '.join(wrong)}" if wrong else None


def compare(commit: str, base: Tree, work: Tree, pool: concurrent.futures.Executor) -> int:
    def keys(tree: Tree) -> dict[str, str]:
        return dict(zip(tree.paths(), pool.map(tree.key, tree.paths())))

    def codes(tree: Tree, known: dict[str, str], paths: list[str]) -> dict[str, Code]:
        return dict(zip(paths, pool.map(tree.code, paths, [known[path] for path in paths])))

    index = CACHE / f"{digest(base.salt + run('git', 'rev-parse', f'{commit}:'))}.keys"
    if not index.exists():
        store(index, json.dumps(keys(base)))
    old_keys: dict[str, str] = json.loads(index.read_text())
    new_keys, moved = keys(work), moves(commit)
    pairs = {path: moved.get(path, path) for path in old_keys}
    equal = {was: now for was, now in pairs.items() if old_keys[was] == new_keys.get(now)}
    old = codes(base, old_keys, sorted(old_keys.keys() - equal.keys()))
    new = codes(work, new_keys, sorted(new_keys.keys() - equal.values()))
    pairs = pair_anew(pairs, old, new)
    renamed = new_names([(old[was], new[now]) for was, now in pairs.items()])
    if renamed:                     # equal tokens may mean other functions now
        for was, code in codes(base, old_keys, list(equal)).items():
            now = pairs[was] = equal.pop(was)
            old[was] = new[now] = code
    said = itertools.chain(
        ((now, difference(old[was], new[now], renamed)) for was, now in pairs.items()),
        ((was, "is gone") for was in old.keys() - pairs.keys()),
        ((now, "is new") for now in new.keys() - pairs.values()))
    found = sorted(f"{path}: {text}" for path, text in said if text)
    print(*found, f"same_code: {len(new_keys)} files, {len(new)} compared as code, "
          f"{len(renamed)} global names changed, {len(found)} differ from {commit}", sep="\n")
    return 1 if found else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n\n")[0])
    parser.add_argument("commit", nargs="?", default="HEAD", metavar="COMMIT")
    commit = parser.parse_args().commit
    command = run("make", "-s", "VARIANT=release", "--eval",
                  "compiler: ; $(info $(CC) $(FLAGS))", "compiler")
    compiler = (*shlex.split(command), "-g0", "-w", "-fno-verbose-asm")
    salt = digest(command + run(compiler[0], "--version") + pathlib.Path(__file__).read_text())
    tree = functools.partial(Tree, compiler=compiler, salt=salt)
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as folder, concurrent.futures.ProcessPoolExecutor() as pool:
        run("git", "archive", "-o", f"{folder}/base.tar", commit, "src", "include")
        run("tar", "-xf", "base.tar", cwd=pathlib.Path(folder))
        return compare(commit, tree(pathlib.Path(folder)), tree(ROOT), pool)


if __name__ == "__main__":
    sys.exit(main())
