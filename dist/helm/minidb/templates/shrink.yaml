# Before the StatefulSet changes: nodes that it is going to lose give their partitions to the others.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "minidb.name" . }}-shrink
  labels: {{- include "minidb.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "minidb.release" . | nindent 8 }}
        app.kubernetes.io/component: shrink
    spec:
      {{- include "minidb.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: shrink
          {{- include "minidb.container" . | nindent 10 }}
          command:
            - minidb-shrink
            - {{ .Values.replicas | quote }}
            - {{ include "minidb.firstNodes" . }}
          env:
            - name: MINIDB_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" . }}, key: password}}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 64Mi}
