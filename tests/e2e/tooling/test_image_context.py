#!/usr/bin/python3
"""What can be known of the container image without building it, which `make release` does."""

import os
import re
import shutil
import sys
import unittest

import e2e_path  # noqa: F401
import harness

sys.path.insert(0, os.path.join(harness.ROOT, "tests", "containers"))

import debian                                                      # noqa: E402


@unittest.skipUnless(os.geteuid() == 0, "root is needed")
class Context(debian.Containers):
    def test_the_context_has_all_that_the_build_reads_and_nothing_that_is_built(self):
        context = f"{self.home}/context"
        with open(f"{self.home}/Dockerfile", "w", encoding="ascii") as file:
            file.write("FROM scratch\nCOPY . .\n")
        self.buildah("build", "-f", file.name, "-t", "context", ".")
        container = self.buildah("from", "--pull-never", "localhost/context")
        shutil.copytree(self.buildah("mount", container), context, symlinks=True)
        self.assertFalse({"build", ".git"} & set(os.listdir(context)))
        debian.run("make", "-C", context, "--dry-run", "all")
        sources = debian.run("git", "ls-files").splitlines()
        self.assertEqual([path for path in sources if os.path.exists(f"{harness.ROOT}/{path}")
                          and not os.path.exists(f"{context}/{path}")], [])


@harness.needs("dpkg-query")
class Libraries(harness.TestCase):
    def test_the_image_installs_each_library_that_the_programs_load(self):
        with open(f"{harness.ROOT}/dist/container/Dockerfile", encoding="ascii") as file:
            installed = set(file.read().rpartition("\nFROM ")[2].split()) | {"libc6"}
        needed = re.findall(r"\(NEEDED\).*\[(.*)\]",
                            debian.run("readelf", "-d", "build/minidb", "build/minidb-cli"))
        self.assertIn("libssl.so.3", needed)
        for library in needed:
            owners = re.findall(r"(?m)^[^:]+", debian.run("dpkg-query", "-S", f"*/{library}"))
            self.assertTrue(installed.intersection(owners), f"{library} of {owners}")


if __name__ == "__main__":
    harness.main()
