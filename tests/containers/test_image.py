#!/usr/bin/python3
"""The Dockerfile, built on a clean Debian 12 and with this machine's micromamba."""

import json
import os
import shutil
import sys

import debian
import harness

COMMIT = "0123456789abcdef"


@harness.needs("mmdebstrap", "micromamba")
class Image(debian.Containers):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.make_base()
        cls.make_image("localhost/micromamba", {shutil.which("micromamba"): "/bin/micromamba"})
        cls.buildah("build", "--pull-never", f"--build-arg=BASE={debian.BASE}",
                    "--build-arg=MICROMAMBA=localhost/micromamba", f"--build-arg=COMMIT={COMMIT} 0",
                    f"--build-arg=BUILD={os.environ.get('BUILD', 'pgo')}",
                    "-f", "dist/container/Dockerfile", "-t", "minidb", ".")
        cls.container = cls.buildah("from", "--pull-never", "localhost/minidb")

    def test_a_node_serves(self):
        self.assert_a_node_serves("/usr/local/bin")

    def test_it_is_not_root_and_knows_its_commit(self):
        self.assertEqual(self.inside("id", "-un"), "minidb")
        self.assertEqual(self.inside("stat", "-c", "%U", "/data"), "minidb")
        for program in ("minidb", "minidb-cli"):
            self.assertIn(COMMIT[:12], self.inside(program, "--version"))

    def test_it_can_copy_a_backup_off_site(self):
        self.assertIn("has no base", self.inside("minidb-offsite", "/data", "/tmp/far", status=1))
        self.assertIn("s3", self.inside("rclone", "help", "backends").split())
        self.inside("test", "-s", "/etc/ssl/certs/ca-certificates.crt")

    def test_its_command_wants_a_password(self):
        command = json.loads(self.buildah("inspect", self.container))["Docker"]["config"]["Cmd"]
        self.assertIn("requirepass", self.inside(*command, "--check-config", status=1))

    def test_a_cluster_runs_on_its_files(self):
        said = debian.run(sys.executable, "tests/e2e/tooling/test_compose.py",
                          IMAGE_ROOT=self.buildah("mount", self.container))
        if "SKIPPED" in said:
            self.skipTest(said.splitlines()[0])


if __name__ == "__main__":
    debian.main()
