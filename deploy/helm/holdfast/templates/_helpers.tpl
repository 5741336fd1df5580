{{/* An upgrade with --reuse-values omits the defaults of a newer values.yaml, so the templates must work without newer values. */}}

{{/* The name of the StatefulSet, from which all other names follow. */}}
{{- define "holdfast.name" -}}
{{- $release := .Release.Name }}
{{- if .Values.fullnameOverride }}
  {{- .Values.fullnameOverride }}
{{- else if .Values.nameOverride }}
  {{- $release }}-{{ .Values.nameOverride }}
{{- else if or .Chart.IsRoot (and (eq .Chart.Name "holdfast") (hasPrefix "holdfast" $release)) }}
  {{- $release }}
{{- else }}
  {{- include "holdfast.subchartName" . }}
{{- end }}
{{- end }}

{{/* A subchart leaves the release's name to its parent. Earlier charts took it, so a cluster that has it keeps it, as do its volumes. */}}
{{- define "holdfast.subchartName" -}}
{{- $namespace := .Release.Namespace }}
{{- $old := .Release.Name }}
{{- $new := printf "%s-%s" $old .Chart.Name }}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $old }}
{{- $isOld := false }}
{{- if eq (lookup "apps/v1" "StatefulSet" $namespace $new | dig "metadata" "annotations" "meta.helm.sh/release-name" "") $old }}
{{- else if $set }}
  {{- $isOld = include "holdfast.isCluster" $set }}
{{- else if $claim := lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" $old) }}
  {{- $isOld = deepEqual $claim.metadata.labels (dict "app.kubernetes.io/name" $old) }}
  {{- if or (not $isOld) (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" $new)) }}
    {{- fail (printf "cannot tell whether the volume claim data-%s-0 is Holdfast's: set this subchart's fullnameOverride to %s if so, and else to %s" $old $old $new) }}
  {{- end }}
{{- else if not (or (hasKey .Values "enabled") (include "holdfast.parentTakesName" .)) }}
  {{- /* Without access to the cluster, as in helm template, even a list is empty. Assume an earlier chart, which refused "enabled". */}}
  {{- $isOld = not (lookup "apps/v1" "StatefulSet" $namespace "") }}
{{- end }}
{{- if $isOld }}{{ $old }}{{ else }}{{ $new }}{{ end }}
{{- end }}

{{/* Not empty if the release's name contains that of a parent chart, which by Helm's convention then gives it to its own objects. */}}
{{- define "holdfast.parentTakesName" -}}
{{ range initial (splitList "/charts/" .Template.BasePath) }}{{ if contains . $.Release.Name }}true{{ end }}{{ end }}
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

{{/* These names have no namespace, and must stay so: a change would discard the stored cluster ID. */}}
{{- define "holdfast.peers" -}}
{{- $name := include "holdfast.name" . }}
{{- range $i := until (int .Values.peers) -}}
{{ if $i }},{{ end }}{{ $name }}-{{ $i }}={{ include "holdfast.scheme" $ }}://{{ $name }}-{{ $i }}.{{ $name }}-nodes:7621
{{- end }}
{{- end }}
