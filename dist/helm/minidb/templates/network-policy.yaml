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
        {{- if and (.Values.tls).secret (.Values.tls).allowPlain }}
        - {port: 7443}
        {{- end }}
        {{- range include "minidb.morePorts" . | fromYaml }}
        - {port: {{ . }}}
        {{- end }}
    - from:
        - podSelector:
            matchLabels: {{- include "minidb.selector" . | nindent 14 }}
      ports:
        - {port: 8001}
        - {port: 8001, protocol: UDP}
{{- end }}
