{{- $name := include "holdfast.name" . -}}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ merge (dict "app.kubernetes.io/name" $name) (.Values.serviceMonitor.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{ include "holdfast.labels" . }}
  endpoints:
    - port: http
      scheme: {{ include "holdfast.scheme" . }}
      authorization:
        credentials: {name: {{ .Values.existingSecret | quote }}, key: auth-token}
      {{- with .Values.tls.existingSecret }}
      tlsConfig:
        serverName: {{ $name }}
        ca:
          secret: {name: {{ quote . }}, key: ca.crt}
      {{- end }}
      relabelings:
        # Both services lead to every pod; scrape each pod once.
        - {action: keep, sourceLabels: [__meta_kubernetes_service_name], regex: {{ $name }}-nodes}
        # The alerts expect one job per cluster, with a name that begins with "holdfast".
        - {action: replace, targetLabel: job, replacement: holdfast/{{ .Release.Namespace }}/{{ $name }}}
{{- end }}
