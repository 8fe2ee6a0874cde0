{{- $name := include "minidb.name" . }}
{{- range list "node-id" "announce-host" "seed" "port" "cluster-port" "metrics-port" "data-dir" "requirepass" "cluster-secret" "rejoin" }}
{{- if hasKey $.Values.options . }}{{ fail (printf "options.%s is set by the chart" .) }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "minidb.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready without a majority, so none may wait for another to be.
  podManagementPolicy: Parallel
  # A pod is ready when it has caught up. This is time for leaders and clients to return to it.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "minidb.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "minidb.selector" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "minidb.pod" . | nindent 6 }}
      affinity: {{ toJson .Values.affinity }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        {{- range $key, $when := dict "topology.kubernetes.io/zone" .Values.spread.zones "kubernetes.io/hostname" .Values.spread.hosts }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $when }}
          labelSelector:
            matchLabels: {{- include "minidb.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: minidb
          {{- include "minidb.container" . | nindent 10 }}
          command:
            - minidb-member
            - $(POD).{{ include "minidb.domain" . }}
            - {{ include "minidb.firstNodes" . }}
            - --zone=$(ZONE)
            {{- range $option, $value := .Values.options }}
            - {{ printf "--%s=%s" $option (include "minidb.optionValue" $value) | quote }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: MINIDB_REQUIREPASS
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" . }}, key: password}}
            - name: MINIDB_CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" . }}, key: cluster-secret}}
            # For minidb-cli in the pod.
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" . }}, key: password}}
          ports:
            - {name: client, containerPort: 7001}
            - {name: cluster, containerPort: 8001}
            - {name: gossip, containerPort: 8001, protocol: UDP}
            - {name: metrics, containerPort: 9121}
          # A node answers /healthz while it loads; the first one may wait for the others before.
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: pod, mountPath: /run/pod}
      volumes:
        - {name: pod, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size | quote }}}
