{{- if (.Values.backup).enabled }}
{{- $name := include "minidb.name" . }}
{{- $backup := .Values.backup }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-backup
  labels: {{- include "minidb.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector:
    {{- include "minidb.release" . | nindent 4 }}
    app.kubernetes.io/component: backup
  ports:
    - {name: backup-metrics, port: 9122}
---
# The volume outlives the release.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-backup
  labels: {{- include "minidb.labels" . | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ $name }}-backup
  selector:
    matchLabels:
      {{- include "minidb.release" . | nindent 6 }}
      app.kubernetes.io/component: backup
  template:
    metadata:
      labels:
        {{- include "minidb.release" . | nindent 8 }}
        app.kubernetes.io/component: backup
      annotations: {{ $backup.podAnnotations | default dict | toJson }}
    spec:
      {{- include "minidb.pod" . | nindent 6 }}
      containers:
        - name: backup
          {{- include "minidb.container" . | nindent 10 }}
          command:
            - minidb-cli
            - --host
            - {{ $name }}
            - --port
            - {{ quote .Values.service.port }}
            {{- range include "minidb.cliTls" . | splitList " " | compact }}
            - {{ quote . }}
            {{- end }}
            - backup
            - --follow
            - --retain
            - {{ $backup.retain | default "7d" }}
            {{- with $backup.newSource }}
            - --new-source
            - {{ quote . }}
            {{- end }}
            - --metrics
            - "[$(POD_IP)]:9122"
            - /backup
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: MINIDB_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" . }}, key: password}}
          ports:
            - {name: backup-metrics, containerPort: 9122}
          resources: {{ $backup.resources | default dict | toJson }}
          volumeMounts:
            - {name: backup, mountPath: /backup}
            {{- if (.Values.tls).secret }}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- end }}
        {{- range $backup.sidecars }}
        - {{ toJson . }}
        {{- end }}
      {{- with (.Values.tls).secret }}
      volumes:
        - {name: tls, secret: {secretName: {{ quote . }}}}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: backup
      spec:
        accessModes: [ReadWriteOnce]
        {{- with ($backup.storage).className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ ($backup.storage).size | default "32Gi" | quote }}}
{{- end }}
