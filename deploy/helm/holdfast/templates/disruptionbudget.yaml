{{- $name := include "holdfast.name" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ include "holdfast.labels" . }}
spec:
  # Nodes are drained one at a time: each switches over first, and the next waits until it is back in sync.
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "holdfast.labels" . }}
