{{- $name := include "holdfast.name" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "holdfast.labels" . }}
  annotations: {holdfast/pod-template-hash: {{ include "holdfast.podHash" . | quote }}}
spec:
  replicas: {{ .Values.replicas }} # never change this and HOLDFAST_PEERS in one step
  serviceName: {{ $name }}-nodes
  podManagementPolicy: Parallel # no node waits for another to be ready before it starts
  selector:
    matchLabels: {{ include "holdfast.labels" . }}
  template:
    {{- include "holdfast.pod" . | nindent 4 }}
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
