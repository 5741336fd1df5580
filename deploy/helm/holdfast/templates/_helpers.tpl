{{/* An upgrade with --reuse-values omits the defaults of a newer values.yaml, so the templates must work without newer values. */}}

{{/* The name of the StatefulSet, from which all other names follow. */}}
{{- define "holdfast.name" -}}
{{- $release := .Release.Name }}
{{- if .Values.fullnameOverride }}
  {{- .Values.fullnameOverride }}
{{- else if .Values.nameOverride }}
  {{- $release }}-{{ .Values.nameOverride }}
{{- else if or .Chart.IsRoot (and (eq .Chart.Name "holdfast") (hasPrefix "holdfast" $release)) (include "holdfast.hasReleaseName" .) }}
  {{- $release }}
{{- else }}
  {{- /* A subchart leaves the release's name to its parent. */}}
  {{- $release }}-{{ .Chart.Name }}
{{- end }}
{{- end }}

{{/* Not empty if a cluster or its data already has the release's name, which earlier charts gave to subcharts too. */}}
{{- define "holdfast.hasReleaseName" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" .Release.Name) }}
{{- if or (and $set (include "holdfast.isCluster" $set)) (deepEqual ($claim.metadata).labels (dict "app.kubernetes.io/name" .Release.Name)) }}true{{ end }}
{{- end }}

{{/* Not empty if the given StatefulSet is one of this chart. */}}
{{- define "holdfast.isCluster" -}}
{{ if and (eq (first .spec.template.spec.containers).name "holdfast") (eq .spec.serviceName (print .metadata.name "-nodes")) }}true{{ end }}
{{- end }}

{{/* The labels, which are also the selector. The selector of an existing StatefulSet cannot change. */}}
{{- define "holdfast.labels" -}}
{app.kubernetes.io/name: {{ include "holdfast.name" . | quote }}}
{{- end }}

{{- define "holdfast.scheme" -}}
{{ if .Values.tls.existingSecret }}https{{ else }}http{{ end }}
{{- end }}

{{/* Not empty if the nodes advertise names with the namespace. */}}
{{- define "holdfast.namespacedNames" -}}
{{ if or .Values.tls.namespacedNames (not .Values.tls.existingSecret) }}true{{ end }}
{{- end }}

{{/* These names have no namespace, and must stay so: a change would discard the stored cluster ID. */}}
{{- define "holdfast.peers" -}}
{{- $name := include "holdfast.name" . }}
{{- range $i := until (int .Values.peers) -}}
{{ if $i }},{{ end }}{{ $name }}-{{ $i }}={{ include "holdfast.scheme" $ }}://{{ $name }}-{{ $i }}.{{ $name }}-nodes:7621
{{- end }}
{{- end }}
