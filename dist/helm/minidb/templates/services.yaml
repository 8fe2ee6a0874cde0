# For clients: any node that is ready takes any command.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "minidb.name" . }}
  labels: {{- include "minidb.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  selector: {{- include "minidb.selector" . | nindent 4 }}
  ports:
    - {name: client, port: {{ .Values.service.port }}, targetPort: client}
    {{- if and (eq .Values.service.type "ClusterIP") (ne (int .Values.service.port) 7001) }}
    # A pod that stops sends its clients here, and redis-py keeps the port that it had dialed.
    - {name: moved, port: 7001, targetPort: client}
    {{- end }}
    {{- range $kind, $port := omit (include "minidb.morePorts" . | fromYaml) "replica" }}
    {{- if ne (int $port) (int $.Values.service.port) }}
    - {name: {{ $kind }}, port: {{ $port }}}
    {{- end }}
    {{- end }}
---
# The names of the nodes, which they need to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "minidb.name" . }}-nodes
  labels: {{- include "minidb.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "minidb.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 7001}
    - {name: cluster, port: 8001}
    - {name: gossip, port: 8001, protocol: UDP}
    - {name: metrics, port: 9121}
    {{- range $kind, $port := include "minidb.morePorts" . | fromYaml }}
    - {name: {{ $kind }}, port: {{ $port }}}
    {{- end }}
