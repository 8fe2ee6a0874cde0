{{- if not .Values.existingSecret }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace (include "minidb.secret" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "minidb.secret" . }}
  labels: {{- include "minidb.labels" . | nindent 4 }}
data:
  {{- range list "password" "cluster-secret" }}
  {{ . }}: {{ get $kept . | default (randAlphaNum 32 | b64enc) | quote }}
  {{- end }}
{{- end }}
