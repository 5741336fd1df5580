{{- $name := include "holdfast.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{ include "holdfast.labels" . }}
spec:
  # Each node under its own name. Also while it is not ready: it becomes so only with its peers' help.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "holdfast.labels" . }}
  ports:
    - {name: native, port: 7620, targetPort: native}
    - {name: http, port: 7621, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "holdfast.labels" . }}
spec:
  # Any node that is ready: those that are not active pass HTTP requests on, and tell native clients where to go.
  selector: {{ include "holdfast.labels" . }}
  ports:
    - {name: native, port: 7620, targetPort: native}
    - {name: http, port: 7621, targetPort: http}
