"""debian.py - containers of a clean Debian 12, by buildah.

mmdebstrap makes the base of Debian's packages, unless $BASE_TAR names a tar file of one.  So no
registry is needed.
"""

import glob
import os
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e"))

import harness                                                     # noqa: E402

BASE = "localhost/base"
# The machine's own certificate authorities, which a mirror of packages may need.
AUTHORITIES = "/usr/local/share/ca-certificates"
# Arguments: the folder of the programs, and a port.  It prints what a restart has kept.
SERVE = """
export PATH=$1:$PATH MINIDB_HOST=127.0.0.1 MINIDB_METRICS_PORT=0 MINIDB_REQUIREPASS=secret
port=$2 data=$(mktemp -d)
for request in "EVAL return(redis.call('SET','k',bit.tohex(255))) 0" "GET k"; do
    timeout 60 minidb --port "$port" --data-dir "$data" &
    for _ in $(seq 300); do
        minidb-cli -p "$port" -a secret DBSIZE >/dev/null 2>&1 && break
        sleep 0.1
    done
    minidb-cli -p "$port" -a secret $request
    kill $!
    wait $!
done
"""


def run(*words, status=0, **env):
    done = subprocess.run(words, cwd=harness.ROOT, capture_output=True, text=True, timeout=1500,
                          env={**os.environ, **env}, check=False)
    if done.returncode != status:
        raise AssertionError(f"{words}: {done.returncode}\n{(done.stdout + done.stderr)[-4000:]}")
    return (done.stdout or done.stderr).strip()


@harness.needs("buildah")
class Containers(harness.TestCase):
    """Its images and containers lie in a temporary folder."""

    @classmethod
    def setUpClass(cls):
        cls.home = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="minidb-image-"))

    @classmethod
    def buildah(cls, *words, status=0):
        return run("buildah", "--root", f"{cls.home}/root", "--runroot", f"{cls.home}/run",
                   "--storage-driver", "vfs", *words, status=status, BUILDAH_ISOLATION="chroot",
                   BUILDAH_FORMAT="docker")

    @classmethod
    def make_image(cls, name, files):
        """files: a path in the image for each file, folder or tar file."""
        empty = cls.buildah("from", "scratch")
        for source, target in files.items():
            cls.buildah("add", empty, source, target)
        cls.buildah("commit", "--rm", empty, name)

    @classmethod
    def make_base(cls):
        base = os.environ.get("BASE_TAR", f"{cls.home}/base.tar")
        if not os.path.exists(base):
            run("mmdebstrap", "--variant=minbase", "bookworm", base)
        trusted = {AUTHORITIES: AUTHORITIES} if os.path.isdir(AUTHORITIES) else {}
        cls.make_image(BASE, {base: "/", **trusted})

    def inside(self, *words, status=0):
        return self.buildah("run", self.container, "--", *words, status=status)

    def assert_a_node_serves(self, folder):
        said = self.inside("bash", "-ec", SERVE, "bash", folder, str(harness.free_port()))
        self.assertEqual(said.split(), ["OK", "000000ff"])


@harness.needs("mmdebstrap")
class Installation(Containers):
    """Each test has a new container, into which it installs something."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.make_base()

    def setUp(self):
        self.container = self.buildah("from", "--pull-never", BASE)

    def copy(self, target, pattern):
        """Copies what that target of make writes to /files."""
        folder = os.environ.get("RELEASE_FILES")
        if not folder:
            run("make", "BUILD=release", target)
            folder = f"build/{target}"
        self.buildah("copy", self.container, *glob.glob(f"{folder}/{pattern}",
                                                        root_dir=harness.ROOT), "/files/")


def main():
    harness.main(skip=os.geteuid() != 0 and "root is needed")
