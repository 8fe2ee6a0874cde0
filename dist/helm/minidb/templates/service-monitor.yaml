{{- if (.Values.serviceMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "minidb.name" . }}
  labels: {{ merge (include "minidb.labels" . | fromYaml) (.Values.serviceMonitor.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{- include "minidb.release" . | nindent 6 }}
  # The jobs have the names that the alerts expect.  A port that no Service has gives no target.
  endpoints:
    {{- range $port, $job := dict "metrics" "minidb" "backup-metrics" "minidb-backup" "offsite-metrics" "minidb-offsite" }}
    - port: {{ $port }}
      interval: {{ $.Values.serviceMonitor.interval | default "15s" }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- if and (eq $port "metrics") (include "minidb.cliTls" $) }}
      scheme: https
      tlsConfig:
        serverName: {{ include "minidb.tlsName" $ | quote }}
        ca: {secret: {name: {{ quote $.Values.tls.secret }}, key: ca.crt}}
      {{- end }}
    {{- end }}
{{- end }}
