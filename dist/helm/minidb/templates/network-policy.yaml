{{- if .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "minidb.name" . }}
  labels: {{- include "minidb.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "minidb.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 7001}
        - {port: 9121}
        {{- with get .Values.options "slot-port" | int }}
        - {port: {{ . }}}
        {{- end }}
    - from:
        - podSelector:
            matchLabels: {{- include "minidb.selector" . | nindent 14 }}
      ports:
        - {port: 8001}
        - {port: 8001, protocol: UDP}
{{- end }}
