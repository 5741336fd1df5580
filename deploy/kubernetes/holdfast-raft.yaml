# Three Holdfast nodes in Raft mode. A new cluster forms once all three pods run.
#
#   kubectl create secret generic holdfast \
#     --from-literal=cluster-secret="$(head -c 24 /dev/urandom | base64)" \
#     --from-literal=auth-token="$(head -c 24 /dev/urandom | base64)"
#   kubectl apply -f deploy/kubernetes/holdfast-raft.yaml
#
# Put your registry's name before `image: holdfast`. Programs in the cluster use
#
#   native   holdfast-0.holdfast-nodes:7620,holdfast-1.holdfast-nodes:7620,holdfast-2.holdfast-nodes:7620
#   HTTP     http://holdfast:7621
#
# with the auth token of the secret above. See docs/operations.md.
#
# A new pod has a new IP address, which its peers may not see until their DNS cache expires (30 s in CoreDNS by default).
# Replacing pods faster than that would lose the quorum, so keep the values marked "DNS" above that time.

apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels: {app.kubernetes.io/name: holdfast}
spec:
  # Each node under its own name. Also while it is not ready: it becomes so only with its peers' help.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: native, port: 7620, targetPort: native}
    - {name: http, port: 7621, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  # Any node that is ready: those that are not active pass HTTP requests on, and tell native clients where to go.
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: native, port: 7620, targetPort: native}
    - {name: http, port: 7621, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  # Nodes are drained one at a time: each switches over first, and the next waits until it is back in sync.
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  replicas: 3 # and as many entries in HOLDFAST_PEERS
  minReadySeconds: 45 # DNS
  serviceName: holdfast-nodes
  podManagementPolicy: Parallel # no node waits for another to be ready before it starts
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  template:
    metadata:
      labels: {app.kubernetes.io/name: holdfast}
    spec:
      enableServiceLinks: false # they would set variables that begin with HOLDFAST_
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30 # above HOLDFAST_STOP_TIMEOUT
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity: # spread the nodes over machines
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: holdfast}
      containers:
        - name: holdfast
          image: holdfast
          ports:
            - {name: native, containerPort: 7620}
            - {name: http, containerPort: 7621}
          env:
            - name: HOLDFAST_NODE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: HOLDFAST_PEERS
              value: >-
                holdfast-0=http://holdfast-0.holdfast-nodes:7621,holdfast-1=http://holdfast-1.holdfast-nodes:7621,holdfast-2=http://holdfast-2.holdfast-nodes:7621
            - {name: HOLDFAST_CLUSTER_SECRET_FILE, value: /etc/holdfast/cluster-secret}
            - {name: HOLDFAST_AUTH_TOKEN_FILE, value: /etc/holdfast/auth-token}
            - {name: HOLDFAST_DATA_DIR, value: /data/holdfast}
            - {name: HOLDFAST_CLUSTER_MODE, value: raft}
            - {name: HOLDFAST_TAKEBACK_DELAY, value: 45s} # DNS
            # A service in front knows nothing of roles, and not every HTTP client follows a redirect.
            - {name: HOLDFAST_HTTP_STANDBY, value: forward}
            # Gives the services time to notice that a node is going.
            - {name: HOLDFAST_DRAIN_DELAY, value: 3s}
            - {name: HOLDFAST_LOG_FORMAT, value: json}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe: # never depends on peers
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe: # the active, and a standby in sync
            httpGet: {path: /readyz, port: http}
            initialDelaySeconds: 45 # DNS; unlike minReadySeconds, it also paces evictions
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 1Gi} # default limits follow it; no CPU limit, which would pause the process
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /etc/holdfast, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: holdfast
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
