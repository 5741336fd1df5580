{{- /* Renders nothing. It refuses values and upgrades that would cause an outage or a split brain. */}}
{{- $name := include "holdfast.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $peers := int .Values.peers }}
{{- $raft := eq .Values.mode "raft" }}
{{- if gt (len $name) 52 }}
  {{- fail (printf "the name %s is too long for a StatefulSet, which would get no pods: use a release name or fullnameOverride of at most 52 characters" $name) }}
{{- end }}
{{- /* Helm would let one subchart overwrite another's objects. All charts of a release share the map .Release. */}}
{{- $nameKey := print "holdfast/" $name }}
{{- if hasKey .Release $nameKey }}
  {{- fail (printf "two subcharts would be named %s: give the one that does not have that name yet a fullnameOverride" $name) }}
{{- end }}
{{- $_ := set .Release $nameKey true }}
{{- if and (.Values.tokens).existingSecret (.Values.env).HOLDFAST_TOKENS_FILE }}
  {{- fail "tokens.existingSecret sets HOLDFAST_TOKENS_FILE: leave that empty in env" }}
{{- end }}
{{- if gt $replicas $peers }}
  {{- fail "replicas exceeds peers: for a new cluster set both to the same number; to grow one, raise peers, wait for the rollout, then raise replicas" }}
{{- end }}
{{- if and $raft (or (lt $peers 3) (eq $replicas 1 2)) }}
  {{- fail "Raft mode needs at least 3 peers and replicas" }}
{{- end }}
{{- if and $raft .Values.env (or .Values.env.HOLDFAST_JOURNAL .Values.env.HOLDFAST_REPLICATION) }}
  {{- fail "HOLDFAST_JOURNAL and HOLDFAST_REPLICATION belong to priority mode: leave them empty in env" }}
{{- end }}

{{- /* A lookup finds nothing without access to the cluster, as in helm template. A list needs a further permission, so it comes last. */}}
{{- $checking := not .Values.skipUpgradeChecks }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and $checking .Release.IsUpgrade (not $live) }}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- if and (include "holdfast.isCluster" .) (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name) }}
      {{- fail (printf "this release has the cluster %s, and renaming it to %s would replace it with an empty one: keep its name, or set skipUpgradeChecks if you are adding a second cluster" .metadata.name $name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $env := dict }}
{{- if $live }}
  {{- range (first $live.spec.template.spec.containers).env }}
    {{- $_ := set $env .name .value }}
  {{- end }}
{{- end }}
{{- $wasRaft := eq (get $env "HOLDFAST_CLUSTER_MODE") "raft" }}

{{- if and $checking $raft $replicas (lt $replicas $peers) }}
  {{- $hasLog := and (or $wasRaft (not $live)) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name)) }}
  {{- /* With access to the cluster, even a list without items is not empty. */}}
  {{- if and (not $hasLog) (or $live (lookup "apps/v1" "StatefulSet" .Release.Namespace "")) }}
    {{- fail "a new Raft cluster forms only when all its peers run: set peers and replicas to the same number" }}
  {{- end }}
{{- end }}

{{- /* A full stop is always allowed. */}}
{{- if and $checking $live $replicas }}
  {{- $oldReplicas := int $live.spec.replicas }}
  {{- $oldPeers := len (splitList "," (get $env "HOLDFAST_PEERS")) }}
  {{- $status := $live.status }}
  {{- if or (ne (int $status.observedGeneration) (int $live.metadata.generation)) (ne (int $status.replicas) $oldReplicas)
    (ne (int $status.updatedReplicas) $oldReplicas) (ne (int $status.readyReplicas) $oldReplicas) }}
    {{- fail "not every pod is up to date and ready: wait for the rollout, or set skipUpgradeChecks to repair the cluster" }}
  {{- end }}
  {{- if $oldReplicas }}
    {{- if or (ne $raft $wasRaft) (ne (hasKey $env "HOLDFAST_TLS_CERT") (not (empty .Values.tls.existingSecret))) }}
      {{- fail "a rolling update cannot change the mode or turn TLS on or off: set replicas to 0 first, and for the mode see docs/running/kubernetes.md" }}
    {{- end }}
    {{- if and (ne $peers $oldPeers) (ne $replicas $oldReplicas) }}
      {{- fail "peers and replicas cannot change in one upgrade: to grow, raise peers first; to shrink, lower replicas first" }}
    {{- end }}
    {{- if and $raft (lt $replicas (sub $oldReplicas 1)) }}
      {{- fail "lower replicas by one at a time, and run 'holdfast member remove' after each step" }}
    {{- end }}
    {{- /* The hash misses a change by kubectl set image, which the upgrade would undo. */}}
    {{- $replacesPods := or (ne (include "holdfast.podHash" .) (dig "metadata" "annotations" "holdfast/pod-template-hash" "" $live))
      (ne .Values.image (first $live.spec.template.spec.containers).image) }}
    {{- if and $raft (lt $replicas $oldReplicas) $replacesPods }}
      {{- fail "the stopped pod is still a voter, so replacing the others could lose the majority: lower replicas in an upgrade of its own, with the same chart and other values" }}
    {{- end }}
  {{- end }}
  {{- /* A template cannot ask for the voters. The volume claim of a stopped node shows that its removal is unfinished. */}}
  {{- if or $raft (lt $replicas $oldReplicas) (lt $peers $oldPeers) }}
    {{- range $i := untilStep (int (max $oldReplicas $replicas)) $oldPeers 1 }}
      {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name $i) }}
        {{- fail (printf "finish removing %s-%d: in Raft mode run 'holdfast member remove', then delete the volume claim data-%s-%d" $name $i $name $i) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
