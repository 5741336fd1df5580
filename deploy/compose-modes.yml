# The settings of docker-compose.yml that depend on HOLDFAST_CLUSTER_MODE. docker-compose 1.29 has no conditional values.

services:
  priority:
    environment:
      HOLDFAST_JOURNAL: ${HOLDFAST_JOURNAL:-always} # the default, but not that of 0.2.6 after a rollback
  raft:
    environment:
      HOLDFAST_CLUSTER_MODE: raft
