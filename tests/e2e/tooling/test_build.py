#!/usr/bin/python3
"""The sources as people unpack them: in folders with names of their own, on machines without the
packages.
"""

import glob
import os
import shutil
import subprocess
import tempfile

import e2e_path  # noqa: F401
import harness
from toolchains import GCC


class Sources(harness.TestCase):
    def setUp(self):
        home = tempfile.TemporaryDirectory(prefix="minidb-build-")
        self.addCleanup(home.cleanup)
        self.root = os.path.join(home.name, "my projects", "mini db (1)")
        for name in ("Makefile", "dist", "include", "src", "tests", "tools"):
            path = os.path.join(harness.ROOT, name)
            copy = shutil.copytree if os.path.isdir(path) else shutil.copy
            os.makedirs(self.root, exist_ok=True)
            copy(path, os.path.join(self.root, name))

    def make(self, *words, env=None):
        return subprocess.run(["make", "--no-print-directory", *words], cwd=self.root, text=True,
                              env=env, capture_output=True, timeout=500, check=False)

    def with_old_gcc(self):
        """An environment like Debian 12's: `gcc` is version 12, and nothing can be installed."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        for name in set(os.listdir("/usr/bin")) - {"gcc", "gcc-16", "apt-cache", "micromamba"}:
            os.symlink(f"/usr/bin/{name}", f"{folder}/{name}")
        os.symlink(shutil.which("gcc-12"), f"{folder}/gcc")
        return {"PATH": folder}

    def test_a_folder_with_spaces_in_its_name(self):
        result = self.make("CFLAGS=-O0", "build/release/machine/io_sim_disk.o",
                           "build/release/tests/base/bytes_test")
        self.assertEqual((result.returncode, result.stderr), (0, ""))

    def test_a_tarball_knows_its_commit(self):
        def git(*words):
            return subprocess.run(["git", *words], cwd=harness.ROOT, capture_output=True,
                                  check=True).stdout
        subprocess.run(["tar", "-x", "-C", self.root], input=git("archive", "HEAD", "dist"),
                       check=True)
        self.assertEqual(self.make("CFLAGS=-O0", "build/release/src/cli/cli.o").returncode, 0)
        with open(os.path.join(self.root, "build/release/src/cli/cli.o"), "rb") as file:
            self.assertIn(git("rev-parse", "HEAD")[:12], file.read())

    def test_a_new_warning_stops_the_checks_and_not_a_build(self):
        os.environ.pop("WERROR", None)
        with open(os.path.join(self.root, "src/base/prng.c"), "a", encoding="ascii") as file:
            file.write("#warning of a compiler to come\n")
        for words, status in (([], 0), (["WERROR=1"], 2), (["WERROR=1"], 2), ([], 0)):
            result = self.make(*words, "build/release/src/base/prng.o")
            self.assertEqual(result.returncode, status, words)
            self.assertIn("of a compiler to come", result.stderr)

    def test_a_build_shows_progress_and_serves_the_checks(self):
        words = "Q=", "CFLAGS=-O0", "build/release/libbase.a", "build/release/libsharding.a"
        self.assertRegex(self.make("WERROR=", *words).stdout, r"compiling file 20 of up to \d{3}")
        for setting in "WERROR=1", "WERROR=":
            result = self.make(setting, "CC=gcc", *words)
            self.assertEqual(result.returncode, 0)
            self.assertNotIn("compil", result.stdout)

    def test_a_users_linker_flags_are_added_to_ours(self):
        said = self.make("--dry-run", "LDFLAGS=-L/opt/x", "build/release/libminidb.so").stdout
        self.assertRegex(said.splitlines()[-1], "-L/opt/x .*-z,relro,-z,now")

    def test_without_the_packages_one_line_says_what_to_run(self):
        result = self.make("CFLAGS=-nostdinc")
        self.assertNotEqual(result.returncode, 0)
        self.assertRegex(result.stderr, r"\A[^\n]*tools/deps.sh build[^\n]*\n\Z")

    @harness.needs("gcc-12")
    def test_an_old_compiler_gets_one_line_and_compiles_nothing(self):
        env = self.with_old_gcc()
        for words in ["-j2"], ["run"], ["install"], ["deb"], ["lib"], ["pgo"]:
            result = self.make(*words, env=env)
            self.assertNotEqual(result.returncode, 0)
            said = [line for line in result.stderr.splitlines() if "] Error" not in line]
            self.assertEqual(len(said), 1, result.stderr)
            self.assertRegex(said[0], "needs GCC 16 or later, but gcc is GCC 12.*micromamba")
        self.assertEqual(glob.glob("**/*.o", root_dir=self.root, recursive=True), [])

    @harness.needs("gcc-12")
    def test_a_chosen_gcc_serves_every_step(self):
        chosen, env = f"CC={shutil.which(GCC)}", self.with_old_gcc()
        result = self.make(chosen, "--eval", "deps: ; @tools/deps.sh build", "deps", env=env)
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        result = self.make(chosen, "--dry-run", "lib", env=env)
        self.assertEqual((result.returncode, result.stderr), (0, ""))

    @harness.needs("gcc-12", "micromamba")
    def test_the_compiler_that_is_installed_builds_programs_that_do_not_need_it(self):
        prefix = self.enterContext(tempfile.TemporaryDirectory(prefix="minidb-gcc-"))
        subprocess.run(["tools/compiler.sh", "install", prefix], cwd=self.root, check=True)
        program = "build/release/tests/base/bytes_test"
        env = self.with_old_gcc()
        result = self.make("CFLAGS=-O0", program, env=env | {"PATH": f"{prefix}/bin:{env['PATH']}"})
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        self.assertNotIn(prefix, subprocess.check_output(["readelf", "-d", program], cwd=self.root,
                                                         text=True))
        shutil.rmtree(f"{prefix}/lib")
        subprocess.run([program], cwd=self.root, check=True, capture_output=True)


if __name__ == "__main__":
    harness.main()
