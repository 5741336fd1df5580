# The objects are named after the release. See docs/running/containers.md.

# raft or priority. A change needs a full stop in several steps: see Helm in docs/running/containers.md.
mode: raft

# The number of pods, and the number of entries in HOLDFAST_PEERS. They are equal except during a resize,
# which changes only one of them in each upgrade.
replicas: 3
peers: 3

image: holdfast
imagePullSecrets: [] # names of Secrets

# A Secret with the keys cluster-secret and auth-token.
existingSecret: holdfast

tls:
  # A Secret with the keys tls.crt, tls.key and ca.crt; it turns TLS on. The certificate must be valid for RELEASE,
  # *.RELEASE-nodes and any other name that clients use. Turning TLS on or off needs a full stop.
  existingSecret: ""

# required: a pod stays pending rather than share a machine with another. preferred: pods may share one.
antiAffinity: required
# The node label that antiAffinity keeps apart. With topology.kubernetes.io/zone, each pod gets its own zone.
topologyKey: kubernetes.io/hostname

# Seconds that a new pod waits for its peers to see its address. Keep it above the DNS cache time (30 s in CoreDNS).
dnsDelaySeconds: 45

# The server's default limits follow the memory limit. A CPU limit would pause the process.
resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 1Gi}

# Kubernetes does not allow these to change after the installation.
storage:
  size: 1Gi
  className: "" # the default class

# More settings from docs/reference/configuration.md, as NAME: "value" or with --set-string. An empty value removes one.
# Those that the chart sets are refused, except HOLDFAST_JOURNAL in priority mode. An empty value turns the journal
# off: to return to the chart's default, set it to interval.
env: {}

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}

# For the HTTP API and the dashboard. If it terminates TLS, set HOLDFAST_TRUSTED_PROXIES in env. With tls.existingSecret,
# add your controller's annotation for an HTTPS backend.
ingress:
  enabled: false
  host: ""
  className: ""
  tlsSecret: ""
  annotations: {}

# Upgrade although the checks in templates/checks.yaml object, for example to repair a cluster that is not ready.
skipUpgradeChecks: false
