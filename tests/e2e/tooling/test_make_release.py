#!/usr/bin/python3
"""`make release`, and the workflows that test and publish a release.

The release is that of a tiny project, whose packages are text.  test_install.py makes real ones.
"""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import e2e_path  # noqa: F401
import harness

MAKEFILE = """
release: ; @dist/release.sh tiny-1 $(or $(BUILD),release)
deb: ; @mkdir -p build/deb && echo $(BUILD) *.c >build/deb/tiny.deb
dist: ; @mkdir -p build/dist && $(or $(PACK),touch) build/dist/tiny-1-linux.tar.gz
try-release: ; @$(or $(TRY),test) -f $(FILES)/tiny.deb
.PHONY: dist
"""
STUB = """#!/bin/bash
echo "${0##*/} $*" >>"$HOME/calls"
case "${0##*/} $*" in
"helm lint"* | "helm package"* | "helm template"*) exec "$HELM" "$@" ;;
"docker run"*) exec "$MINIDB" --version ;;
"gh release view"*) echo "${DRAFT:-${FAILURE:-release not found}}" && [ -n "$DRAFT" ] ;;
esac
"""
ACTIONLINT = (shutil.which(f"{harness.ROOT}/build/peers/actionlint/bin/actionlint")
              or "actionlint")


@harness.needs("git")
class Release(harness.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="minidb release-")))
        self.out = self.home / "build/publish"
        (self.home / "dist").mkdir()
        shutil.copy(f"{harness.ROOT}/dist/release.sh", self.home / "dist")
        (self.home / "Makefile").write_text(MAKEFILE)
        self.assertEqual(self.shell(
            "touch main.c && git init -qb main && git add . && touch untracked.c && "
            "git -c user.name=test -c user.email=test@localhost commit -qm first"), (0, ""))

    def shell(self, line):
        result = subprocess.run(line, shell=True, cwd=self.home, env={"PATH": os.environ["PATH"]},
                                text=True, capture_output=True, timeout=60, check=False)
        return result.returncode, result.stderr

    def test_it_is_the_commit_and_each_file_has_a_checksum(self):
        self.assertEqual(self.shell("make -j2 release BUILD=quick"), (0, ""))
        names = ["tiny-1-linux.tar.gz", "tiny-1.tar.gz", "tiny.deb"]
        self.assertEqual(sorted(os.listdir(self.out)), ["SHA256SUMS", *names])
        self.assertEqual((self.out / "SHA256SUMS").read_text().split()[1::2], names)
        self.assertEqual(self.shell("cd build/publish && sha256sum -c SHA256SUMS"), (0, ""))
        self.assertEqual((self.out / "tiny.deb").read_text(), "quick main.c\n")

    def test_a_failure_leaves_nothing_to_publish(self):
        self.assertEqual(self.shell("make release"), (0, ""))
        for line, why in (("make release PACK=false", "dist] Error"),
                          ("make release TRY=false", "try-release] Error"),
                          ("make release BUILD=pgo", "profile-guided build has failed"),
                          ("echo >main.c; make release", "commit or stash"),
                          ("rm -rf .git; make release", "no git checkout")):
            status, said = self.shell(line)
            self.assertIn(why, said)
            self.assertEqual((status, self.out.exists()), (2, False))


@harness.needs("git")
class Publish(harness.TestCase):
    """dist/publish.sh.  What would build an image or reach GitHub is only written down."""

    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ("dist", "examples/monitoring"):
            shutil.copytree(f"{harness.ROOT}/{folder}", self.home / folder)
        self.version = re.search(r"(?m)^version: (.*)", self.read("dist/helm/minidb/Chart.yaml"))[1]
        self.write("src/base/version.h", f'#define MINIDB_VERSION "{self.version}"\n')
        self.write("CHANGELOG.md", f"## {self.version} (2030-01-02)\n")
        self.write("build/publish/tiny.deb", "")
        for program in ("docker", "gh", "helm"):
            self.write(f"stubs/{program}", STUB)
            (self.home / "stubs" / program).chmod(0o755)
        self.assertEqual(self.shell(
            "(cd build/publish && sha256sum tiny.deb >SHA256SUMS) && touch calls && git init -qb m "
            "&& git -c user.name=t -c user.email=t@localhost commit -qm m --allow-empty"), (0, ""))

    def read(self, path):
        return (self.home / path).read_text("utf-8")

    def write(self, path, text):
        (self.home / path).parent.mkdir(parents=True, exist_ok=True)
        (self.home / path).write_text(text)

    def shell(self, line):
        result = subprocess.run(line, shell=True, cwd=self.home, text=True, env={
            "PATH": f"{self.home}/stubs:{os.environ['PATH']}", "HOME": self.home,
            "HELM": shutil.which("helm") or "false", "MINIDB": harness.MINIDB,
            "GITHUB_REF_NAME": f"v{self.version}", "GITHUB_REPOSITORY": "Some-One/DB",
            "GITHUB_SERVER_URL": "https://github.com", "GITHUB_ACTOR": "me", "GH_TOKEN": "secret"},
            stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=False)
        return result.returncode, result.stderr

    @harness.needs("helm")
    def test_the_chart_installs_the_image_and_the_alerts_link_to_the_manual(self):
        self.assertEqual(self.shell("dist/publish.sh prepare"), (0, ""))
        self.assertNotRegex(self.read("calls"), "push|login|gh ")
        chart = f"build/publish/minidb-{self.version}.tgz"
        self.assertEqual(self.shell(
            f"dist/publish.sh push && helm template db {chart} >rendered && "
            "cd build/publish && sha256sum -c SHA256SUMS"), (0, ""))
        image, calls = f"ghcr.io/some-one/db:{self.version}", self.read("calls")
        self.assertEqual(set(re.findall(r'image: "(.*)"', self.read("rendered"))), {image})
        self.assertIn(f"docker push {image}\nhelm push {chart} oci://ghcr.io/some-one/db/charts\n"
                      f"gh release create v{self.version} build/publish/SHA256SUMS "
                      f"build/publish/alerts.yml {chart} build/publish/tiny.deb ", calls)
        self.assertNotIn("secret", calls)
        self.assertEqual(len(self.read("build/publish/SHA256SUMS").splitlines()), 3)
        alerts = self.read("build/publish/alerts.yml")
        self.assertEqual(set(re.findall(r"(?m)^ +runbook_url: (.*)docs/", alerts)),
                         {f"https://github.com/Some-One/DB/blob/v{self.version}/"})

    def test_nothing_is_uploaded_unless_all_agrees_and_the_release_is_new(self):
        for before, why in (("GITHUB_REF_NAME=v99.0.0", "version.h"),
                            ("GITHUB_SERVER_URL=https://git.example", "not known"),
                            ("DRAFT=false", "already released"), ("DRAFT=true", "draft"),
                            ("FAILURE=timeout", "cannot tell"),
                            ("sed -i 's/(.*)/(unreleased)/' CHANGELOG.md;", "no date"),
                            ("sed -i /^appV/d dist/helm/minidb/Chart.yaml;", "Chart.yaml")):
            status, said = self.shell(before + " dist/publish.sh push")
            self.assertIn(why, said)
            self.assertEqual(status, 1)
        self.assertNotRegex(self.read("calls"), "push|login|create")


class Workflow(harness.TestCase):
    @harness.needs(ACTIONLINT)
    def test_it_passes_actionlint(self):
        files = [f".github/workflows/{name}.yml" for name in ("ci", "release")]
        result = subprocess.run([ACTIONLINT, *files], cwd=harness.ROOT,
                                text=True, capture_output=True, timeout=60, check=False)
        self.assertEqual((result.returncode, result.stdout + result.stderr), (0, ""))


if __name__ == "__main__":
    harness.main()
