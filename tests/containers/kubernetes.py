"""kubernetes.py - a Kubernetes in the test's own network: the real etcd, API server, controller
manager and scheduler, on six hosts in three zones that are only said to be there.

In place of kubelet and DNS a thread runs each pod's command in a sandbox (sandboxes.py), asks its
readiness probe, starts it again when it ends, and gives names to what EndpointSlices list.
"""

import base64
import json
import os
import re
import secrets
import signal
import ssl
import subprocess
import threading
import time
import traceback
import urllib.error
import urllib.request

import cluster
import sandboxes

PROGRAMS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "openssl")
SERVER = "https://127.0.0.1:6443"
NAMESPACE = "shop"
PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"
STATEFULSETS = f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets"
SLICES = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"
ZONES = "aaabbc"        # of the hosts
VOLUMES = 6
CONTROLLERS = ("statefulset,job,disruption,endpointslice,garbagecollector,serviceaccount,"
               "persistentvolume-binder,pvc-protection")
RESTART_S = 1
LIFE_S = "1800"         # of the control plane, if nobody ends it


def http_status(host, container, probe):
    """As the kubelet probes: it checks no certificate."""
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    get = container[probe]["httpGet"]
    host = f"[{host}]" if ":" in host else host
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    url = f"{get['scheme'].lower()}://{host}:{ports[get['port']]}{get['path']}"
    try:
        with urllib.request.urlopen(url, timeout=2, context=context):
            return 200
    except OSError as error:
        return getattr(error, "code", None)


class Kubernetes:
    def __init__(self, runtime):
        self.runtime = runtime
        self.token = secrets.token_hex(16)
        self.processes = []
        self.pods = {}      # uid -> Pod
        self.names = {}
        self.failure = None
        self.stopped = threading.Event()
        self.kubelet = threading.Thread(target=self.run_kubelet)
        self.config = self.path("kubeconfig")

    def path(self, name):
        return os.path.join(self.runtime.home, name)

    def call(self, method, path, body=None):
        """An error's answer has its "code"."""
        kind = "application/" + ("strategic-merge-patch+json" if method == "PATCH" else "json")
        request = urllib.request.Request(
            SERVER + path, body and json.dumps(body).encode(), method=method,
            headers={"Authorization": f"Bearer {self.token}", "Content-Type": kind})
        try:
            with urllib.request.urlopen(request, timeout=30, context=self.tls) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            return json.load(error)

    def create(self, path, name, labels=None, **parts):
        made = self.call("POST", path, {"metadata": {"name": name, "labels": labels}, **parts})
        if "code" in made:
            raise ValueError(made)

    def launch(self, *words):
        with open(self.path(words[0] + ".log"), "wb") as log:
            self.processes.append(subprocess.Popen(["timeout", "--foreground", LIFE_S, *words],
                                                   stdout=log, stderr=log))

    def start(self):
        key, certificate = self.path("key.pem"), self.path("certificate.pem")
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key,
                        "-out", certificate, "-subj", "/CN=test", "-addext",
                        "subjectAltName=IP:127.0.0.1"], capture_output=True, check=True)
        self.tls = ssl.create_default_context(cafile=certificate)
        with open(self.path("tokens"), "w", encoding="ascii") as file:
            print(f"{self.token},test,test,system:masters", file=file)
        with open(os.open(self.config, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "test",
                       "clusters": [{"name": "test", "cluster": {
                           "server": SERVER, "certificate-authority": certificate}}],
                       "users": [{"name": "test", "user": {"token": self.token}}],
                       "contexts": [{"name": "test", "context": {
                           "cluster": "test", "user": "test", "namespace": NAMESPACE}}]}, file)
        self.launch("etcd", "--data-dir", self.path("etcd"))
        self.launch("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379",
                    "--bind-address=127.0.0.1", f"--advertise-address={sandboxes.IPV4}1",
                    f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}",
                    f"--token-auth-file={self.path('tokens')}", "--authorization-mode=RBAC",
                    "--service-account-issuer=test", f"--service-account-key-file={key}",
                    f"--service-account-signing-key-file={key}",
                    "--service-cluster-ip-range=10.96.0.0/24",
                    "--feature-gates=PodTopologyLabelsAdmission=true",
                    "--disable-admission-plugins=TaintNodesByCondition")
        cluster.await_true("the API server answers", lambda: self.create(
            "/api/v1/namespaces", NAMESPACE,
            {"pod-security.kubernetes.io/enforce": "restricted"}) is None)
        common = (f"--kubeconfig={self.config}", "--leader-elect=false", "--secure-port=0")
        self.launch("kube-controller-manager", *common, f"--controllers={CONTROLLERS}")
        self.launch("kube-scheduler", *common)
        self.furnish()
        self.kubelet.start()

    def furnish(self):
        room = {"cpu": "8", "memory": "16Gi", "pods": "20"}
        for number, zone in enumerate(ZONES):
            self.create("/api/v1/nodes", f"host{number}", {
                "kubernetes.io/hostname": f"host{number}", "topology.kubernetes.io/zone": zone},
                status={"capacity": room, "allocatable": room})
        for number in range(VOLUMES):
            self.create("/api/v1/persistentvolumes", f"volume{number}", spec={
                "capacity": {"storage": "8Gi"}, "accessModes": ["ReadWriteOnce"],
                "hostPath": {"path": "/unused"}})

    def stop(self):
        self.stopped.set()
        if self.kubelet.is_alive():
            self.kubelet.join()
        for process in reversed(self.processes):
            process.terminate()
            process.wait(120)

    def secret(self, name, key):
        data = self.call("GET", f"/api/v1/namespaces/{NAMESPACE}/secrets/{name}")["data"]
        return base64.b64decode(data[key]).decode()

    def endpoints(self):
        """Those that are ready: (service, endpoint)."""
        slices = self.call("GET", SLICES)
        return [(one["metadata"]["labels"]["kubernetes.io/service-name"], endpoint)
                for one in slices["items"] for endpoint in one["endpoints"] or []
                if endpoint["conditions"]["ready"]]

    def run_kubelet(self):
        try:
            while not self.stopped.wait(0.3):
                self.tend()
        except Exception:
            self.failure = traceback.format_exc()
        # bwrap dies with this thread, and has no right to take another user's process along.
        for pod in self.pods.values():
            pod.sandbox.signal(signal.SIGKILL)

    def tend(self):
        pods = {}
        for said in self.call("GET", PODS)["items"]:
            uid = said["metadata"]["uid"]
            if "nodeName" in said["spec"]:
                pods[uid] = self.pods.get(uid) or Pod(self, said)
                pods[uid].tend(said)
        for uid in self.pods.keys() - pods.keys():
            self.pods[uid].sandbox.remove()
        self.pods = pods
        names = {f"{endpoint['hostname']}.{service}{domain}": endpoint["addresses"][0]
                 for service, endpoint in self.endpoints() if "hostname" in endpoint
                 for domain in ("", f".{NAMESPACE}.svc")}
        if names != self.names:
            self.names = names
            self.runtime.name(names)

    def running(self):
        """{name: Pod}"""
        return {pod.name: pod for pod in self.pods.values()}


class Pod:
    def __init__(self, kubernetes, said):
        self.kubernetes, self.name = kubernetes, said["metadata"]["name"]
        self.container, = said["spec"]["containers"]
        self.sandbox = kubernetes.runtime.sandbox()
        self.env = {one["name"]: self.value_of(one, said) for one in self.container["env"]}
        self.command = [re.sub(r"\$\((\w+)\)", lambda match: self.env[match[1]], word)
                        for word in self.container["command"]]
        sources = {one["name"]: one.get("persistentVolumeClaim", {}).get(
            "claimName", said["metadata"]["uid"]) for one in said["spec"].get("volumes", [])}
        self.volumes = {one["mountPath"]: kubernetes.runtime.volume(sources[one["name"]])
                        for one in self.container.get("volumeMounts", [])}
        self.statuses = []      # with which its container has ended
        self.start_at = 0       # None: it runs, or has for the last time
        self.ready_since = None     # when its probe began to succeed
        self.told = None
        self.is_told_to_end = False

    def value_of(self, variable, said):
        if "value" in variable:
            return variable["value"]
        source = variable["valueFrom"]
        if "secretKeyRef" in source:
            return self.kubernetes.secret(*map(source["secretKeyRef"].get, ("name", "key")))
        label = re.fullmatch(r"metadata\.labels\['(.*)'\]", source["fieldRef"]["fieldPath"])
        if label:
            return said["metadata"]["labels"].get(label[1], "")
        return said["metadata"][source["fieldRef"]["fieldPath"].removeprefix("metadata.")]

    def tend(self, said):
        is_deleted = "deletionTimestamp" in said["metadata"]
        if self.start_at is not None and time.monotonic() >= self.start_at:
            self.start_at = self.ready_since = None
            self.sandbox.start(self.command, self.env, self.volumes)
        status = self.sandbox.status()
        if status is None:
            if is_deleted and not self.is_told_to_end:
                self.is_told_to_end = True
                self.sandbox.signal(signal.SIGTERM)
            self.tell("Running", "readinessProbe" not in self.container or self.is_ready())
        elif is_deleted or said["spec"]["restartPolicy"] == "Never":
            self.tell("Succeeded" if status == 0 else "Failed", False)
            if is_deleted:
                self.kubernetes.call("DELETE", f"{PODS}/{self.name}", {
                    "gracePeriodSeconds": 0, "preconditions": {"uid": said["metadata"]["uid"]}})
        elif self.start_at is None:
            self.statuses.append(status)
            self.start_at = time.monotonic() + RESTART_S
            self.tell("Running", False)

    def is_ready(self):
        if http_status(self.sandbox.host, self.container, "readinessProbe") != 200:
            self.ready_since = None
            return False
        self.ready_since = self.ready_since or time.monotonic()
        probe = self.container["readinessProbe"]
        return (time.monotonic() - self.ready_since >=
                (probe["successThreshold"] - 1) * probe["periodSeconds"])

    def tell(self, phase, is_ready):
        if (phase, is_ready) != self.told:
            self.told = (phase, is_ready)
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            self.kubernetes.call("PATCH", f"{PODS}/{self.name}/status", {"status": {
                "phase": phase, "podIP": self.sandbox.host, "podIPs": [{"ip": self.sandbox.host}],
                "conditions": [{"type": "Ready", "status": str(is_ready),
                                "lastTransitionTime": now}]}})
