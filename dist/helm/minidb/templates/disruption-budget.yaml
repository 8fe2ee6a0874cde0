{{- if gt (int .Values.replicas) 1 }}
# A partition has three voters, however many nodes there are.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "minidb.name" . }}
  labels: {{- include "minidb.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "minidb.selector" . | nindent 6 }}
{{- end }}
