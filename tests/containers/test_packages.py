#!/usr/bin/python3
"""The Debian packages and the tarball in a clean Debian 12, which has nothing of our compiler.

They are those in the folder $RELEASE_FILES, or else are built without a profile.
"""

import debian


class Packages(debian.Installation):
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
