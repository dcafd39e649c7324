# These entries have no texts. The scanner derives them from the lines in events.yaml, so that the
# verdict does not depend on any signature.
group: L
title: "The member's state at the end of the log"
signatures:

  - id: no-quorum
    severity: critical
    rank: 50
    role: peer
    origin: other
    writers: any
    title: "the member has no leader, so it has no quorum"
    meaning: >-
      The member lost its leader or asked for votes, and the log shows no leader after that. Either
      the cluster has lost its quorum, or this member is cut off from the others.
    remedy: >-
      Check the other members. If they have no leader either, start the members that are down if
      they still have their data, or restore the connections between them.
    without_quorum: >-
      If a majority cannot be brought back, the quorum is lost, and `kubectl etcd-replace recover`
      restores the cluster from the remaining data.
    command: { replace: "recover --dry-run" }
    repeats_seconds: 30
    over_when: [ready, leader]
    references:
      - "etcd docs: op-guide/failures"
    texts: []

  - id: restart-loop
    severity: warning
    rank: 50
    role: peer
    origin: other
    writers: any
    title: "etcd keeps restarting"
    meaning: >-
      etcd started three times without becoming ready, or four times in all, with at most ten
      minutes between two starts. It did not exit on an error, so another process stops it.
    remedy: >-
      Find out what stops etcd. Check for a failed kubelet probe, a systemd timeout, an OOM kill, or
      different cgroup drivers in the kubelet and the container runtime.
    explained_by: [no-quorum, slow-fsync]
    references:
      - "Kubernetes docs: container runtimes"
    texts: []
