{{/* An upgrade with --reuse-values omits the defaults of a newer values.yaml, so the templates must work without newer values. */}}

{{/* The name of the StatefulSet, from which all other names follow. */}}
{{- define "holdfast.name" -}}
{{- $name := .Release.Name }}
{{- $suffix := .Values.nameOverride }}
{{- if not (or $suffix .Values.fullnameOverride .Chart.IsRoot) }}
  {{- /* A subchart must leave the release's name to its parent, unless an earlier version of the chart has taken it. */}}
  {{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- if not (and $live (include "holdfast.isCluster" $live)) }}
    {{- $suffix = .Chart.Name }}
  {{- end }}
{{- end }}
{{- if and $suffix (not (contains $suffix $name)) }}
  {{- $name = printf "%s-%s" $name $suffix }}
{{- end }}
{{- .Values.fullnameOverride | default $name }}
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
