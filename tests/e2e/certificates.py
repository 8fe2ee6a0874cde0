"""certificates.py - authorities and certificates for tests: by minidb-cli, and by openssl where a
test wants what that command does not make."""

import os
import socket
import ssl
import subprocess

import harness

SIGNING = """[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
unique_subject = no
copy_extensions = copy
policy = any
[any]
commonName = supplied
"""


def run(*words, **more):
    return subprocess.run([str(word) for word in words], capture_output=True, text=True,
                          timeout=120, check=False, **{"input": "", **more})


def must(*words, **more):
    result = run(*words, **more)
    if result.returncode != 0:
        raise RuntimeError(f"{words}: {result.stdout}{result.stderr}")
    return result.stdout


class Authority:
    """With certificates of the nodes n1 to n3, which are good for 127.0.0.1, and of a client."""

    def __init__(self, directory):
        self.directory = directory
        must(harness.MINIDB_CLI, "certificates", directory, "n1,db.test", "n2", "n3")
        self.file = self.path("ca.crt")

    def path(self, name):
        return os.path.join(self.directory, name)

    def sign(self, name, hosts="IP:127.0.0.1", dates=("-days", "30"), key="ed25519", usages=None):
        for file, text in (("signing.cnf", SIGNING), ("index", "")):
            with open(self.path(file), "w", encoding="ascii") as out:
                out.write(text)
        must("openssl", "req", "-new", "-newkey", key, "-nodes", "-keyout", f"{name}.key", "-subj",
             f"/CN={name}", "-addext", f"subjectAltName={hosts}", "-out", "request",
             *(["-addext", f"extendedKeyUsage={usages}"] if usages else []), cwd=self.directory)
        must("openssl", "ca", "-batch", "-notext", "-config", "signing.cnf", "-cert", "ca.crt",
             "-keyfile", "ca.key", "-in", "request", "-out", f"{name}.crt", *dates,
             cwd=self.directory)
        return name

    def for_node(self, name="n1"):
        return ["--tls-cert-file", self.path(f"{name}.crt"), "--tls-key-file",
                self.path(f"{name}.key"), "--tls-ca-cert-file", self.file]

    def for_cli(self, name="client"):
        """minidb-cli and redis-cli take the same."""
        return ["--tls", "--cacert", self.file, "--cert", self.path(f"{name}.crt"), "--key",
                self.path(f"{name}.key")]

    def context(self, name="client", trusts=None):
        context = ssl.create_default_context(cafile=(trusts or self).file)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        if name:
            context.load_cert_chain(self.path(f"{name}.crt"), self.path(f"{name}.key"))
        return context


def connect(port, context, **more):
    return context.wrap_socket(socket.create_connection(("127.0.0.1", port), 30),
                               server_hostname="127.0.0.1", **more)


def ask(connection, line):
    """An inline command, and the first line of its answer."""
    connection.sendall(line.encode() + b"\r\n")
    with connection.makefile("rb") as file:
        return file.readline().decode().rstrip()
