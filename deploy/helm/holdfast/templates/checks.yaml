{{- /* Renders nothing. It refuses values and upgrades that would cause an outage or a split brain. */}}
{{- $name := .Release.Name }}
{{- $replicas := int .Values.replicas }}
{{- $peers := int .Values.peers }}
{{- $raft := eq .Values.mode "raft" }}
{{- if gt $replicas $peers }}
  {{- fail "replicas exceeds peers: for a new cluster set both to the same number; to grow one, raise peers, wait for the rollout, then raise replicas" }}
{{- end }}
{{- if and $raft (or (lt $peers 3) (eq $replicas 1 2)) }}
  {{- fail "Raft mode needs at least 3 peers and replicas" }}
{{- end }}
{{- if and $raft .Values.env (or .Values.env.HOLDFAST_JOURNAL .Values.env.HOLDFAST_REPLICATION) }}
  {{- fail "HOLDFAST_JOURNAL and HOLDFAST_REPLICATION belong to priority mode: leave them empty in env" }}
{{- end }}

{{- /* The lookup finds nothing on a first installation, or without access to the cluster. A full stop is always allowed. */}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and $live $replicas (not .Values.skipUpgradeChecks) }}
  {{- $env := dict }}
  {{- range (first $live.spec.template.spec.containers).env }}
    {{- $_ := set $env .name .value }}
  {{- end }}
  {{- $oldReplicas := int $live.spec.replicas }}
  {{- $oldPeers := len (splitList "," (get $env "HOLDFAST_PEERS")) }}
  {{- $status := $live.status }}
  {{- if or (ne (int $status.observedGeneration) (int $live.metadata.generation)) (ne (int $status.replicas) $oldReplicas)
    (ne (int $status.updatedReplicas) $oldReplicas) (ne (int $status.readyReplicas) $oldReplicas) }}
    {{- fail "not every pod is up to date and ready: wait for the rollout, or set skipUpgradeChecks to repair the cluster" }}
  {{- end }}
  {{- if $oldReplicas }}
    {{- if or (ne $raft (eq (get $env "HOLDFAST_CLUSTER_MODE") "raft")) (ne (hasKey $env "HOLDFAST_TLS_CERT") (not (empty .Values.tls.existingSecret))) }}
      {{- fail "a rolling update cannot change the mode or turn TLS on or off: set replicas to 0 first, and for the mode see Helm in docs/running/containers.md" }}
    {{- end }}
    {{- if and (ne $peers $oldPeers) (ne $replicas $oldReplicas) }}
      {{- fail "peers and replicas cannot change in one upgrade: to grow, raise peers first; to shrink, lower replicas first" }}
    {{- end }}
    {{- if and $raft (lt $replicas (sub $oldReplicas 1)) }}
      {{- fail "lower replicas by one at a time, and run 'holdfast member remove' after each step" }}
    {{- end }}
    {{- if and $raft (lt $replicas $oldReplicas) (ne .Values.image (first $live.spec.template.spec.containers).image) }}
      {{- fail "the stopped pod is still a voter, so a rollout could lose the majority: lower replicas in an upgrade of its own" }}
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
