{{- $probeScheme := ternary "" ", scheme: HTTPS" (empty .Values.tls.existingSecret) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "holdfast.labels" . }}
spec:
  replicas: {{ .Values.replicas }} # never change this and HOLDFAST_PEERS in one step
  minReadySeconds: {{ .Values.dnsDelaySeconds }} # DNS
  serviceName: {{ .Release.Name }}-nodes
  podManagementPolicy: Parallel # no node waits for another to be ready before it starts
  selector:
    matchLabels: {{ include "holdfast.labels" . }}
  template:
    metadata:
      labels: {{ include "holdfast.labels" . }}
    spec:
      enableServiceLinks: false # they would set variables that begin with HOLDFAST_
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30 # above HOLDFAST_STOP_TIMEOUT
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity: # spread the nodes over machines
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ .Values.topologyKey }}
              labelSelector:
                matchLabels: {{ include "holdfast.labels" . }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ .Values.topologyKey }}
                labelSelector:
                  matchLabels: {{ include "holdfast.labels" . }}
          {{- end }}
      containers:
        - name: holdfast
          image: {{ .Values.image }}
          ports:
            - {name: native, containerPort: 7620}
            - {name: http, containerPort: 7621}
          env:
            - name: HOLDFAST_NODE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: HOLDFAST_PEERS
              value: >-
                {{ include "holdfast.peers" . }}
            - {name: HOLDFAST_CLUSTER_SECRET_FILE, value: /etc/holdfast/cluster-secret}
            - {name: HOLDFAST_AUTH_TOKEN_FILE, value: /etc/holdfast/auth-token}
            - {name: HOLDFAST_DATA_DIR, value: /data/holdfast}
            {{- if eq .Values.mode "raft" }}
            - {name: HOLDFAST_CLUSTER_MODE, value: raft}
            {{- else }}
            {{- if not (hasKey (.Values.env | default dict) "HOLDFAST_JOURNAL") }}
            - {name: HOLDFAST_JOURNAL, value: interval} # locks outlive a restart of all nodes
            {{- end }}
            - {name: HOLDFAST_START_GRACE, value: {{ .Values.dnsDelaySeconds }}s} # DNS
            {{- end }}
            - {name: HOLDFAST_TAKEBACK_DELAY, value: {{ .Values.dnsDelaySeconds }}s} # DNS
            # A service in front knows nothing of roles, and not every HTTP client follows a redirect.
            - {name: HOLDFAST_HTTP_STANDBY, value: forward}
            # Gives the services time to notice that a node is going.
            - {name: HOLDFAST_DRAIN_DELAY, value: 3s}
            - {name: HOLDFAST_LOG_FORMAT, value: json}
            {{- if .Values.tls.existingSecret }}
            - {name: HOLDFAST_TLS_CERT, value: /etc/holdfast-tls/tls.crt}
            - {name: HOLDFAST_TLS_KEY, value: /etc/holdfast-tls/tls.key}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast-tls/ca.crt}
            {{- end }}
            {{- range $name, $value := .Values.env }}
            {{- if $value }}
            - {name: {{ quote $name }}, value: {{ quote $value }}}
            {{- end }}
            {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: http{{ $probeScheme }}}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe: # never depends on peers
            httpGet: {path: /livez, port: http{{ $probeScheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe: # the active, and a standby in sync
            httpGet: {path: /readyz, port: http{{ $probeScheme }}}
            initialDelaySeconds: {{ .Values.dnsDelaySeconds }} # DNS; unlike minReadySeconds, it also paces evictions
            periodSeconds: 2
            timeoutSeconds: 2
          resources: # default limits follow the memory limit; a CPU limit would pause the process
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /etc/holdfast, readOnly: true}
            {{- if .Values.tls.existingSecret }}
            - {name: tls, mountPath: /etc/holdfast-tls, readOnly: true}
            {{- end }}
      volumes:
        - name: secrets
          secret:
            secretName: {{ quote .Values.existingSecret }}
            defaultMode: 0440
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
