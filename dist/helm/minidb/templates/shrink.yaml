{{- range $hook, $job := dict "pre-upgrade" "shrink" "pre-rollback" "rollback" }}
---
# Before the StatefulSet changes, nodes that it will lose give their partitions to the others.
# An upgrade also needs every member to count. A rollback does not: it may be the repair.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "minidb.name" $ }}-{{ $job }}
  labels: {{- include "minidb.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "minidb.release" $ | nindent 8 }}
        app.kubernetes.io/component: shrink
        {{- include "minidb.podLabels" $ | indent 8 }}
    spec:
      {{- include "minidb.pod" $ | nindent 6 }}
      {{- if not ($.Values.serviceAccount).create }}{{/* else it may not exist before the upgrade */}}
      serviceAccountName: {{ include "minidb.account" $ | quote }}
      {{- end }}
      restartPolicy: Never
      containers:
        - name: shrink
          {{- include "minidb.container" $ | nindent 10 }}
          command:
            - minidb-shrink
            - {{ $.Values.replicas | quote }}
            - {{ include "minidb.firstNodes" $ }}
            {{- range include "minidb.cliTls" $ | splitList " " | compact }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: MINIDB_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" $ }}, key: password}}
            {{- if eq $hook "pre-rollback" }}
            - {name: MINIDB_ALLOW_DEGRADED, value: "yes"}
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 64Mi}
          {{- with ($.Values.tls).secret }}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
      volumes:
        - {name: tls, secret: {secretName: {{ quote . }}}}
          {{- end }}
{{- end }}
