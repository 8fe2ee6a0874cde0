{{- $name := include "minidb.name" . }}
{{- $tls := .Values.tls | default dict }}
{{- $scheme := include "minidb.cliTls" . | empty | ternary "HTTP" "HTTPS" }}
{{- $pause := dig "pauseSeconds" 5 (.Values.preStop | default dict) | int }}
{{- $wait := dig "waitSeconds" 30 (.Values.preStop | default dict) | int }}
{{- $indexWait := dig "indexWaitSeconds" 3600 (.Values.preStop | default dict) | int }}
{{- if lt (min .Values.replicas (get .Values.options "replication-factor" | default 3)) 3 }}
{{- $wait = 0 }}{{/* no stop is ever safe */}}
{{- end }}
{{- $steady := eq (int .Values.replicas) 1 | ternary 0 (hasKey .Values "readySeconds" | ternary .Values.readySeconds 10) | int }}
{{- $ours := list "node-id" "announce-host" "seed" "port" "cluster-port" "metrics-port" "data-dir" "requirepass" "cluster-secret" "rejoin" }}
{{- if $tls.secret }}
{{- $ours = concat $ours (list "tls-port" "tls-cluster" "tls-cluster-name" "tls-cert-file" "tls-key-file" "tls-ca-cert-file" "tls-auth-clients") }}
{{- else if or $tls.name $tls.authClients }}{{ fail "tls.name and tls.authClients need tls.secret" }}
{{- end }}
{{- range $ours }}
{{- if hasKey $.Values.options . }}{{ fail (printf "options.%s is set by the chart" .) }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "minidb.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready without a majority, so none may wait for another to be.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "minidb.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "minidb.selector" . | nindent 8 }}
        {{- include "minidb.podLabels" . | indent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "minidb.pod" . | nindent 6 }}
      serviceAccountName: {{ include "minidb.account" . | quote }}
      affinity: {{ toJson .Values.affinity }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add 60 $pause $wait (eq $wait 0 | ternary 0 $indexWait) }}
      topologySpreadConstraints:
        {{- range $key, $when := dict "topology.kubernetes.io/zone" .Values.spread.zones "kubernetes.io/hostname" .Values.spread.hosts }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $when }}
          {{- if eq $key "kubernetes.io/hostname" }}
          nodeTaintsPolicy: Honor
          {{- end }}
          labelSelector:
            matchLabels: {{- include "minidb.selector" $ | nindent 14 }}
        {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: minidb
          {{- include "minidb.container" . | nindent 10 }}
          command:
            - minidb-member
            - $(POD).{{ include "minidb.domain" . }}
            - {{ include "minidb.firstNodes" . }}
            - --zone=$(ZONE)
            {{- range $option, $value := omit .Values.options "recover" "data-moved" }}
            - {{ printf "--%s=%s" $option (include "minidb.optionValue" $value) | quote }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: MINIDB_REQUIREPASS
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" . }}, key: password}}
            - name: MINIDB_CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" . }}, key: cluster-secret}}
            {{- /* As variables these act once, and as flags at every start. */}}
            {{- range $option, $value := pick .Values.options "recover" "data-moved" }}
            - {name: MINIDB_{{ $option | replace "-" "_" | upper }}, value: {{ include "minidb.optionValue" $value | quote }}}
            {{- end }}
            # The kubelet probes the pod's address, of whichever family.
            - {name: MINIDB_HOST, value: "0.0.0.0 -::"}
            # As variables: `options` overrides them, and an earlier release passes over them.
            - {name: MINIDB_SLOT_PORT_PER_NODE, value: "yes"}
            {{- if and (eq .Values.service.type "ClusterIP") (not $tls.name) }}
            # Otherwise clients may not reach this name, or the certificate may lack it.
            - {name: MINIDB_MAINT_NOTIFICATIONS, value: "yes"}
            - {name: MINIDB_MOVING_ENDPOINT, value: "{{ $name }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}"}
            {{- end }}
            {{- range $kind, $port := include "minidb.morePorts" . | fromYaml }}
            - {name: MINIDB_{{ upper $kind }}_PORT, value: {{ quote $port }}}
            {{- end }}
            {{- if $tls.secret }}
            {{- if $tls.allowPlain }}
            # With any tls-port, the other ports take TLS too.
            - {name: MINIDB_TLS_PORT, value: "7443"}
            - {name: MINIDB_TLS_CLUSTER, value: optional}
            {{- else }}
            - {name: MINIDB_PORT, value: "0"}
            - {name: MINIDB_TLS_PORT, value: "7001"}
            - {name: MINIDB_TLS_CLUSTER, value: "yes"}
            {{- end }}
            - {name: MINIDB_TLS_CLUSTER_NAME, value: {{ include "minidb.tlsName" . | quote }}}
            - {name: MINIDB_TLS_CERT_FILE, value: /run/tls/tls.crt}
            - {name: MINIDB_TLS_KEY_FILE, value: /run/tls/tls.key}
            - {name: MINIDB_TLS_CA_CERT_FILE, value: /run/tls/ca.crt}
            # The kubelet replaces the files when the Secret is renewed, and tells nobody.
            - {name: MINIDB_TLS_AUTO_RELOAD_INTERVAL, value: "60"}
            - {name: MINIDB_TLS_AUTH_CLIENTS, value: {{ empty $tls.authClients | ternary "no" "yes" | quote }}}
            {{- end }}
            # For minidb-cli in the pod.
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: {{ include "minidb.secret" . }}, key: password}}
          ports:
            - {name: client, containerPort: 7001}
            - {name: cluster, containerPort: 8001}
            - {name: gossip, containerPort: 8001, protocol: UDP}
            - {name: metrics, containerPort: 9121}
            {{- range $kind, $port := include "minidb.morePorts" . | fromYaml }}
            - {name: {{ $kind }}, containerPort: {{ $port }}}
            {{- end }}
          # A node answers /healthz while it loads; the first one may wait for the others before.
          startupProbe:
            httpGet: {path: /healthz, port: metrics, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: metrics, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
            # The next pod stops as soon as this one is ready, so it first has to stay up for a
            # while. Evictions ignore minReadySeconds, and so may an update of parallel pods.
            successThreshold: {{ add1 (div (add1 $steady) 2) }}
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - -c
                  - |
                    sleep {{ $pause }}
                    {{- if $wait }}
                    give_up=$((SECONDS + {{ $wait }}))
                    check() { minidb-cli safe-to-stop "$POD" {{ include "minidb.cliTls" . }}; }
                    # The cluster has the password of this pod's start, or the Secret's present one.
                    until check || { first=$?; MINIDB_PASSWORD_FILE=/run/minidb-login/password check; }; do
                      # Status 3: only search indexes hold it up.
                      (($? != 3 && first != 3)) || give_up=$((SECONDS + {{ $wait }}))
                      ((SECONDS < give_up && SECONDS < {{ add $pause $wait $indexWait }})) || exit 1
                      sleep 1
                    done
                    {{- end }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: pod, mountPath: /run/pod}
            - {name: minidb-login, mountPath: /run/minidb-login, readOnly: true}
            {{- if $tls.secret }}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- end }}
            {{- include "minidb.items" .Values.extraVolumeMounts | indent 12 }}
        {{- include "minidb.items" .Values.sidecars | indent 8 }}
      volumes:
        - {name: pod, emptyDir: {}}
        - name: minidb-login
          secret: {secretName: {{ include "minidb.secret" . | quote }}, items: [{key: password, path: password}]}
        {{- with $tls.secret }}
        - {name: tls, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- include "minidb.items" .Values.extraVolumes | indent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size | quote }}}
