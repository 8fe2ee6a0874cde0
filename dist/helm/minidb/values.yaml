# Nodes: 1, or 3 to 256.  Change it with `helm upgrade`, which drains those that go.
# Three hold the data until it fills half a node, or there are 17.  To survive the loss of two
# at once, install five with the option replication-factor: 5.
replicas: 3

# Build it from dist/container/Dockerfile, and push it to where the cluster can pull it.
image:
  repository: minidb
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# A Secret with the keys `password` and `cluster-secret`.  Empty: the chart makes one at random.
existingSecret: ""

tls:
  # A Secret with the keys `tls.crt`, `tls.key` and `ca.crt`.  Empty: no TLS.
  # Pods use a renewed one without a restart.
  secret: ""
  # The name in that certificate, which nodes check.  Empty: the Service's, NAME.NAMESPACE.svc.
  name: ""
  # Clients have to show a certificate, too.
  authClients: false
  # Plain connections are taken as well: the step between no TLS and TLS for a running release.
  allowPlain: false

# A pod counts as ready, and the next one may be restarted, when its node has been ready for about
# so long without a break, at most 300.  The Service waits for that too, also after a lost majority.
# A single node does not wait.
readySeconds: 10

# Before a pod's node is told to stop.
preStop:
  # It goes on serving while the pod is taken out of the Service's endpoints.
  pauseSeconds: 5
  # Then it waits at most so long until it is safe to stop.  0: it does not ask.
  waitSeconds: 30
  # And so much longer while other nodes build their search indexes.
  indexWaitSeconds: 3600

# Options of minidb, such as {maxmemory-policy: allkeys-lru}.
# The chart's defaults are sentinel-port 26379, replica-port 6380 and slot-port-per-node yes.
# Sentinel names every pod by its replica-port, also the master.
options: {}

# A node refuses writes, or evicts, at three quarters of its limit.  With the option max-data it
# does so there instead, and idle values leave memory; its volume needs three times max-data.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# Of each node: twice its data, and 2.5 GiB for the log.
storage:
  size: 8Gi
  # Empty: the cluster's default.
  className: ""

# A pod that keeps a continuous backup on a volume of its own, with metrics on port 9122.
backup:
  enabled: false
  # How far back it restores.  Empty: as before, at first 7d.
  retain: ""
  # Lets it go on with another cluster than the one that it has copied.  Its log gives the id.
  newSource: ""
  # A base for each day, and all changes.
  storage:
    size: 32Gi
    className: ""
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  podAnnotations: {}
  # A sidecar that copies the backup to a remote of rclone, with metrics on port 9123.
  offsite:
    # Such as offsite:shop.  Empty: no copy.
    remote: ""
    # A Secret with the key `rclone.conf`, which defines the remote.
    secret: ""
    # How far back the copy restores.  Empty: as far as the backup.
    retain: ""
    # Variables of rclone, such as {name: RCLONE_BWLIMIT, value: 10M}.
    env: []
    resources:
      requests: {cpu: 100m, memory: 256Mi}
  # Further containers and volumes of this pod.  The mounts are for `backup` and `offsite`.
  sidecars: []
  extraVolumes: []
  extraVolumeMounts: []

service:
  type: ClusterIP
  port: 6379
  # PreferClose keeps clients in their zone while it has a ready pod.  It needs Kubernetes 1.31.
  trafficDistribution: ""
  annotations: {}

# DoNotSchedule: a pod waits rather than share a zone or a host unevenly.  Two voters on one host
# can fail together, with the only copies of a write.
spread:
  zones: ScheduleAnyway
  hosts: DoNotSchedule

# Only the release's pods reach the port on which nodes talk to each other.
networkPolicy: true

# For the Prometheus Operator.  It covers the nodes, the backup and its copy.
serviceMonitor:
  enabled: false
  # Those by which your Prometheus selects ServiceMonitors and PrometheusRules.
  labels: {}
  interval: 15s
  # A PrometheusRule tells the alerts which pods to expect, if the cluster knows that kind.
  expectTargets: true

# minidb needs no rights in Kubernetes, but a sidecar may, or the copy at its remote.
serviceAccount:
  create: false
  # Empty: the release's name with `create`, and else `default`.
  name: ""
  annotations: {}
  mountToken: false

# Further containers and volumes of the nodes' pods.  The mounts are for the container `minidb`.
initContainers: []
sidecars: []
extraVolumes: []
extraVolumeMounts: []

# Of all pods.
podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
