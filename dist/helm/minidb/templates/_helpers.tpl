{{- define "minidb.name" -}}
{{- contains "minidb" .Release.Name | ternary .Release.Name (printf "%s-minidb" .Release.Name) -}}
{{- end -}}

{{- define "minidb.secret" -}}
{{- .Values.existingSecret | default (include "minidb.name" .) -}}
{{- end -}}

{{- define "minidb.release" -}}
app.kubernetes.io/name: minidb
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "minidb.selector" -}}
{{ include "minidb.release" . }}
app.kubernetes.io/component: node
{{- end -}}

{{- define "minidb.labels" -}}
{{ include "minidb.release" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{/* What follows a pod's name in its host name.  A node's has at most 63 characters: where that
leaves no room for the namespace, it is found by the pod's search path. */}}
{{- define "minidb.domain" -}}
{{- $name := include "minidb.name" . -}}
{{- $short := printf "%s-nodes" $name -}}
{{- $long := printf "%s.%s.svc" $short .Release.Namespace -}}
{{- if le (len (printf "%s-15.%s" $name $long)) 63 -}}
{{- $long -}}
{{- else if le (len (printf "%s-15.%s" $name $short)) 63 -}}
{{- $short -}}
{{- else -}}
{{- fail (printf "the name %s is too long for the host names of nodes: at most 26 characters" $name) -}}
{{- end -}}
{{- end -}}

{{/* The first three, so that pods stay as they are when the cluster grows or shrinks. */}}
{{- define "minidb.firstNodes" -}}
{{- range $i := until (min 3 .Values.replicas | int) -}}
{{- if $i }},{{ end }}{{ include "minidb.name" $ }}-{{ $i }}.{{ include "minidb.domain" $ }}
{{- end -}}
{{- end -}}

{{/* Values as YAML reads them: yes is true, and a large number is a float. */}}
{{- define "minidb.optionValue" -}}
{{- if kindIs "bool" . -}}{{ ternary "yes" "no" . }}
{{- else if kindIs "float64" . -}}{{ printf "%.0f" . }}
{{- else -}}{{ . }}{{- end -}}
{{- end -}}

{{/* `helm upgrade --reuse-values` passes no defaults of settings that the last chart lacked, so
`tls` and `preStop` may be missing. */}}
{{- define "minidb.tlsName" -}}
{{- (.Values.tls).name | default (printf "%s.%s.svc" (include "minidb.name" .) .Release.Namespace) -}}
{{- end -}}

{{/* The options of minidb-cli for nodes that take only TLS; empty for others. */}}
{{- define "minidb.cliTls" -}}
{{- if and (.Values.tls).secret (not (.Values.tls).allowPlain) -}}
--cacert /run/tls/ca.crt --cert /run/tls/tls.crt --key /run/tls/tls.key --sni {{ include "minidb.tlsName" . }}
{{- end -}}
{{- end -}}

{{/* The further ports for clients that are open, by name, as YAML.  A default gives way to the
slot-port. */}}
{{- define "minidb.morePorts" -}}
{{- $slot := get .Values.options "slot-port" | int }}
{{- range $name, $default := dict "sentinel" 26379 "replica" 6380 "slot" 0 }}
{{- with dig (printf "%s-port" $name) (eq $default $slot | ternary 0 $default) $.Values.options | int }}
{{ $name }}: {{ . }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "minidb.podLabels" -}}
{{- range $label, $value := .Values.podLabels }}
{{- if has $label (include "minidb.selector" $ | fromYaml | keys) }}
{{- fail (printf "podLabels.%s is set by the chart" $label) }}
{{- end }}
{{ quote $label }}: {{ quote $value }}
{{- end }}
{{- end -}}

{{- define "minidb.account" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- $account.name | default (empty $account.create | ternary "default" (include "minidb.name" .)) -}}
{{- end -}}

{{- define "minidb.pod" -}}
# A Service called minidb would set MINIDB_PORT.
enableServiceLinks: false
automountServiceAccountToken: {{ (.Values.serviceAccount).mountToken | default false }}
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end -}}

{{/* The items of a list that was given, to go after the chart's own. */}}
{{- define "minidb.items" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end -}}

{{- define "minidb.container" -}}
image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}
