{{- if and ((.Values.backup).offsite).remote (not .Values.backup.enabled) }}
{{- fail "backup.offsite needs backup.enabled" }}
{{- end }}
{{- if (.Values.backup).enabled }}
{{- $name := include "minidb.name" . }}
{{- $backup := .Values.backup }}
{{- $offsite := $backup.offsite | default dict }}
{{- if and $offsite.secret (not $offsite.remote) }}
{{- fail "backup.offsite.secret needs backup.offsite.remote" }}
{{- end }}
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
    {{- if $offsite.remote }}
    - {name: offsite-metrics, port: 9123}
    {{- end }}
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
        {{- include "minidb.podLabels" . | indent 8 }}
      annotations: {{ $backup.podAnnotations | default dict | toJson }}
    spec:
      {{- include "minidb.pod" . | nindent 6 }}
      serviceAccountName: {{ include "minidb.account" . | quote }}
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
            {{- with $backup.retain }}
            - --retain
            - {{ . }}
            {{- end }}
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
            {{- include "minidb.items" $backup.extraVolumeMounts | indent 12 }}
        {{- if $offsite.remote }}
        - name: offsite
          {{- include "minidb.container" . | nindent 10 }}
          command:
            - minidb-offsite
            - --every
            - "20"
            {{- with $offsite.retain | default $backup.retain }}
            - --retain
            - {{ . }}
            {{- end }}
            - --metrics-file
            - /run/offsite/metrics
            - /backup
            - {{ quote $offsite.remote }}
          env:
            - {name: HOME, value: /tmp}
            - {name: RCLONE_CONFIG, value: /run/rclone/rclone.conf}
            {{- include "minidb.items" $offsite.env | indent 12 }}
          resources: {{ $offsite.resources | default dict | toJson }}
          volumeMounts:
            # A restore fetches the copy to here.
            - {name: backup, mountPath: /backup}
            - {name: offsite-metrics, mountPath: /run/offsite}
            - {name: offsite-tmp, mountPath: /tmp}
            {{- if $offsite.secret }}
            - {name: rclone, mountPath: /run/rclone, readOnly: true}
            {{- end }}
            {{- include "minidb.items" $backup.extraVolumeMounts | indent 12 }}
        # It answers also while the copy hangs, and has neither the backup nor the remote's keys.
        - name: offsite-metrics
          {{- include "minidb.container" . | nindent 10 }}
          command: [rclone, serve, http, --config=/dev/null, --dir-cache-time=0, "--addr=:9123", /run/offsite]
          ports:
            - {name: offsite-metrics, containerPort: 9123}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: offsite-metrics, mountPath: /run/offsite, readOnly: true}
        {{- end }}
        {{- include "minidb.items" $backup.sidecars | indent 8 }}
      volumes:
        {{- with (.Values.tls).secret }}
        - {name: tls, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- if $offsite.remote }}
        - {name: offsite-metrics, emptyDir: {}}
        - {name: offsite-tmp, emptyDir: {}}
        {{- end }}
        {{- with $offsite.secret }}
        - {name: rclone, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- include "minidb.items" $backup.extraVolumes | indent 8 }}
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
