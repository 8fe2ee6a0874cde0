"""sandboxes.py - runs command lines as a container runtime would, without one.

    hosts.enter()
    with sandboxes.Runtime() as runtime:
        sandbox = runtime.sandbox()             # a network with an address that nobody had before
        runtime.name({"db-0": sandbox.host})
        sandbox.start(["minidb"], env, {"/data": runtime.volume("db-0")})

A command is the first process of its own namespace, with the user and the environment that the
Dockerfile names, and can write to its volumes only.  It sees the files of $IMAGE_ROOT, an unpacked
image; without that the machine's /usr, and in /usr/local/bin what the image would have there.
"""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile

import cluster
import harness
from hosts import ip

CONTAINER = os.path.join(harness.ROOT, "dist", "container")
IMAGE_ROOT = os.environ.get("IMAGE_ROOT", "")
IPV4, IPV6 = "10.88.0.", "fd88::"
MERGED = [word for name in ("bin", "lib", "lib64") for word in ("--symlink", f"usr/{name}", name)]


def of_image(instruction):
    with open(os.path.join(CONTAINER, "Dockerfile"), encoding="ascii") as file:
        return re.search(rf"(?m)^{instruction} (.*)", file.read())[1]


USER = int(of_image("USER").split(":")[0])
ENV = {"PATH": "/usr/local/bin:/usr/bin",
       **dict(one.split("=") for one in shlex.split(of_image("ENV")))}


def why_not():
    """The reason why no sandbox can run here, or None."""
    probe = ("ip link add name bridge0 type bridge && "
             f"bwrap --unshare-pid --ro-bind / / --proc /proc setpriv --reuid {USER} true")
    if not shutil.which("bwrap"):
        return "not installed: bwrap"
    if subprocess.run(["unshare", "--net", "sh", "-c", probe], capture_output=True).returncode != 0:
        return "namespaces are not permitted here (root is needed)"
    return None


def on_link(host, device):
    return [f"{host}/64", "dev", device, "nodad"] if ":" in host else [f"{host}/24", "dev", device]


class Sandbox:
    port = 7001

    def __init__(self, runtime, number):
        self.runtime = runtime
        self.host = f"{runtime.network}{number + 1}"
        self.namespace = f"minidb-{os.getpid()}-{number}"
        self.link = f"v{number}"
        self.log_path = os.path.join(runtime.home, f"{number}.log")
        self.process = self.first_process = None
        ip("netns", "add", self.namespace)
        ip("link", "add", self.link, "type", "veth", "peer", "name", "e0", "netns", self.namespace)
        ip("link", "set", self.link, "master", "bridge0", "up")
        ip("-n", self.namespace, "addr", "add", *on_link(self.host, "e0"))
        ip("-n", self.namespace, "link", "set", "lo", "up")
        ip("-n", self.namespace, "link", "set", "e0", "up")

    def start(self, command, env, volumes):
        files = ["--ro-bind", f"{IMAGE_ROOT}/usr", "/usr", *MERGED, "--proc", "/proc", "--dev",
                 "/dev", "--dir", "/etc", "--ro-bind", self.runtime.hosts, "/etc/hosts"]
        for name in ("/etc/alternatives", "/etc/nsswitch.conf"):
            files += ["--ro-bind-try", IMAGE_ROOT + name, name]
        if not IMAGE_ROOT:
            files += ["--ro-bind", self.runtime.programs, "/usr/local/bin"]
        for inside, outside in volumes.items():
            files += ["--dir", inside, "--bind", outside, inside]
        settings = [word for pair in {**ENV, **env}.items() for word in ("--setenv", *pair)]
        reading, writing = os.pipe()
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                ["ip", "netns", "exec", self.namespace, "bwrap", "--info-fd", str(writing),
                 "--unshare-pid", "--as-pid-1", "--die-with-parent", *files, "--remount-ro", "/",
                 "--clearenv", *settings, "setpriv", f"--reuid={USER}", f"--regid={USER}",
                 "--clear-groups", "--no-new-privs", "--pdeathsig=KILL", *command],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, pass_fds=[writing])
        os.close(writing)
        with open(reading, "rb") as told:
            self.first_process = json.load(told)["child-pid"]

    def status(self):
        """None while it runs."""
        return self.process.poll()

    def signal(self, number):
        if self.status() is None:
            try:
                os.kill(self.first_process, number)
            except ProcessLookupError:
                pass

    def remove(self):
        if self.process is not None:
            self.signal(signal.SIGKILL)
            self.process.wait(60)
        self.runtime.sandboxes.remove(self)
        ip("link", "del", self.link)    # the namespace, and with it the link, may linger
        ip("netns", "del", self.namespace)

    def log(self):
        return harness.read_log(None, self.log_path)

    def connect(self, password):
        connection = cluster.Connection(self)
        connection.command("AUTH", password)
        return connection


class Runtime:
    def __init__(self, network=IPV4):
        self.network = network

    def __enter__(self):
        self.home = tempfile.mkdtemp(prefix="minidb-sandboxes-")
        self.hosts = os.path.join(self.home, "hosts")
        self.programs = os.path.join(self.home, "bin")
        self.sandboxes, self.count = [], 0
        self.name({})
        os.chmod(self.hosts, 0o644)
        if not IMAGE_ROOT:
            self.copy_programs()
        ip("link", "set", "lo", "up")
        ip("link", "add", "name", "bridge0", "up", "type", "bridge")
        ip("addr", "add", *on_link(f"{self.network}1", "bridge0"))
        return self

    def copy_programs(self):
        """Without an image, this tree's programs and scripts stand for those in it."""
        os.mkdir(self.programs)
        os.chmod(self.programs, 0o755)
        programs = {"minidb": harness.MINIDB, "minidb-cli": harness.MINIDB_CLI,
                    "minidb-offsite": os.path.join(harness.ROOT, "dist", "offsite.sh"),
                    **{f"minidb-{name[:-3]}": os.path.join(CONTAINER, name)
                       for name in os.listdir(CONTAINER) if name.endswith(".sh")}}
        for name, path in programs.items():
            os.chmod(shutil.copy(path, os.path.join(self.programs, name)), 0o755)

    def __exit__(self, *_):
        for sandbox in list(self.sandboxes):
            sandbox.remove()
        ip("link", "del", "bridge0")
        shutil.rmtree(self.home, ignore_errors=True)

    def sandbox(self):
        self.count += 1
        self.sandboxes.append(Sandbox(self, self.count))
        return self.sandboxes[-1]

    def name(self, addresses):
        """{name: address}.  The file stays the same one: it is mounted."""
        with open(self.hosts, "w", encoding="ascii") as file:
            file.write("".join(f"{address} {name}\n" for name, address in addresses.items()))

    def volume(self, name):
        path = os.path.join(self.home, "volumes", name)
        os.makedirs(path, exist_ok=True)
        os.chown(path, USER, USER)
        return path


def members(sandbox, password):
    """NODES: {id: {field: value}}."""
    with sandbox.connect(password) as connection:
        nodes = connection.command("NODES")
    if isinstance(nodes, cluster.Error):
        raise ValueError(nodes)
    return {node[1]: dict(zip(node[::2], node[1::2])) for node in nodes}


def await_all_keys(sandbox, password, values):
    def has_all():
        with sandbox.connect(password) as connection:
            got = connection.command("MGET", *values)
        return got == list(values.values()) or str(got)[:200]
    cluster.await_true("all keys are there", has_all)
