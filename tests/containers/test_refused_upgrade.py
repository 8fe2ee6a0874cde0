#!/usr/bin/python3
"""The Debian package beside a running member of an old cluster, with the real dpkg and systemd."""

import os
import pathlib
import shutil
import subprocess
import sys

import debian
import harness

sys.path.insert(0, os.path.join(harness.ROOT, "tests", "released"))

import builds                                                      # noqa: E402

OLD = "0.7.0"
# The same package with the server of an earlier release, which had no preinst.
MAKE_OLD_PACKAGE = f"""
dpkg-deb -R /files/minidb-server_*.deb /old && cd /old
cp /old-minidb usr/bin/minidb && rm DEBIAN/preinst DEBIAN/md5sums
sed -i 's/^Version: .*/Version: {OLD}/' DEBIAN/control
dpkg-deb -Znone -b /old /old.deb
apt-get update
apt-get install -y --no-install-recommends systemd dbus lua-cjson lua-bitop /old.deb \\
    /files/minidb-tools_*.deb
rm -f /usr/sbin/policy-rc.d
"""


def eventually(shell, line, output):
    harness.await_true(line, lambda: shell(line) == output, pause_s=0.2,
                       despite=(AssertionError, IndexError, OSError))


@harness.needs("systemd-nspawn")
class RefusedUpgrade(debian.Installation):
    def boot(self):
        """Starts the container's systemd in a network of its own.  Returns a function that runs a
        line of the shell there."""
        machine = self.enterContext(subprocess.Popen(
            ["timeout", "600", "systemd-nspawn", "--boot", "--private-network", "--register=no",
             "--keep-unit", "--console=read-only", "-D", self.buildah("mount", self.container)],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL))
        self.addCleanup(machine.terminate)

        def shell(line, status=0):
            pid = machine.pid
            for _ in ("systemd-nspawn", "systemd"):
                pid = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0]
            return debian.run("nsenter", "-a", "-t", pid, "sh", "-c", f"exec 2>&1; {line}",
                              status=status)
        eventually(shell, "systemctl is-active multi-user.target", "active")
        return shell

    def test_a_refused_upgrade_stops_no_node(self):
        if why := builds.missing(OLD):
            self.skipTest(why)
        self.copy("deb", "*.deb")
        shutil.copy(builds.server(OLD), self.buildah("mount", self.container) + "/old-minidb")
        self.inside("sh", "-ec", MAKE_OLD_PACKAGE)
        shell = self.boot()
        shell("systemctl start minidb && minidb-cli SET k v && systemd-run -u second /old-minidb "
              "--port 7002 --node-id second --data-dir /second --seed 127.0.0.1:8001")
        eventually(shell, "minidb-cli -p 7002 GET k", "v")
        process, upgrade = "systemctl show -p MainPID minidb", "dpkg -i /files/minidb-server_*.deb"
        before = shell(process)
        self.assertIn("the installed release stays", shell(f"{upgrade} || {upgrade}", status=1))
        self.assertEqual(shell(process), before)
        self.assertEqual(shell("dpkg-query -W -f '${Version} ${Status}' minidb-server"),
                         f"{OLD} install ok installed")
        eventually(shell, "systemctl stop minidb && systemctl stop second", "")
        shell(f"{upgrade} && systemctl start minidb")
        self.assertIn("minidb_cluster_version:0.8", shell("minidb-cli INFO server"))


if __name__ == "__main__":
    debian.main()
