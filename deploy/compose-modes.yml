# The settings of docker-compose.yml that depend on HOLDFAST_CLUSTER_MODE. docker-compose 1.29 has no conditional values.

services:
  priority:
    environment:
      HOLDFAST_JOURNAL: ${HOLDFAST_JOURNAL:-} # Raft mode refuses it
  raft:
    environment:
      HOLDFAST_CLUSTER_MODE: raft
