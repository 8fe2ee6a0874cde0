#!/usr/bin/python3
"""The Debian packages and the tarball in a clean Debian 12, which has nothing of our compiler.

They are those in the folder $RELEASE_FILES, or else are built without a profile.
"""

import glob
import os

import debian
import harness


@harness.needs("mmdebstrap")
class Packages(debian.Containers):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.make_base()

    def setUp(self):
        self.container = self.buildah("from", "--pull-never", debian.BASE)

    def copy(self, target, pattern):
        """Copies what that target of make writes to /files."""
        folder = os.environ.get("RELEASE_FILES")
        if not folder:
            debian.run("make", "BUILD=release", target)
            folder = f"build/{target}"
        self.buildah("copy", self.container, *glob.glob(f"{folder}/{pattern}",
                                                        root_dir=harness.ROOT), "/files/")

    def test_the_tarball_needs_no_package(self):
        self.copy("dist", "*-linux-*.tar.gz")
        self.inside("sh", "-c", "tar -xf /files/*.tar.gz -C /opt --strip-components=1")
        self.assert_a_node_serves("/opt/bin")

    def test_the_packages_bring_what_they_need(self):
        self.copy("deb", "*.deb")
        self.inside("sh", "-c", "apt-get update && "
                    "apt-get install -y --no-install-recommends /files/*.deb")
        self.assert_a_node_serves("/usr/bin")
        self.assertEqual(self.inside("id", "-un", "minidb"), "minidb")
        loaded = self.inside("sh", "-c", "ldd -r /usr/lib/*/libminidb.so.0 2>&1")
        self.assertNotRegex(loaded, "not found|undefined symbol")


if __name__ == "__main__":
    debian.main()
