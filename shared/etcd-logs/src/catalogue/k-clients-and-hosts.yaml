# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: K
title: "Messages of clients, the kubelet and distributions"
signatures:

  - id: bootstrap-token
    severity: fatal
    rank: 22
    origin: node
    title: "the server token is not the one that the data was written with"
    meaning: >-
      k3s and RKE2 store their certificates in etcd, encrypted with the server token. They exit if
      the token cannot decrypt them. The etcd data is not damaged.
    remedy: >-
      Set `token` to the original token, or pass it with --token when you restore a snapshot. A
      server of the original cluster has it in /var/lib/rancher/k3s/server/token or
      /var/lib/rancher/rke2/server/token.
    over_when: [datastore]
    references:
      - "k3s pkg/cluster/storage.go"
    texts:
      - text: "bootstrap data already found and encrypted with different token"
        kind: plain

  - id: duplicate-node-name
    severity: fatal
    rank: 22
    origin: other
    title: "the member list already has a member with this node's name"
    meaning: >-
      k3s and RKE2 refuse to add a member for a node name that is already listed. The node was
      usually reinstalled or reset while its old member stayed in the cluster.
    remedy: >-
      If the listed member is this node's old one, remove it with `kubectl delete node NAME` and
      join again. If it belongs to another server, give this one a different `node-name`.
    over_when: [datastore]
    references:
      - "k3s pkg/etcd/etcd.go"
    texts:
      - text: "duplicate node name found"
        kind: plain

  - id: join-dead-member
    severity: error
    rank: 52
    origin: other
    title: "kubeadm found a listed member that does not answer"
    cause: "the listed member at {address} does not answer"
    meaning: >-
      Before kubeadm adds a member, it asks every listed member for its status. A node that was
      reset or deleted can stay in the member list.
    remedy: >-
      If that member's node was reset or is gone, remove the member and join again. Otherwise read
      the etcd log on that node.
    command: "kubectl etcd-replace remove {address}"
    references:
      - "kubernetes/kubeadm#1432"
      - "kubernetes cmd/kubeadm/app/util/etcd/etcd.go"
    texts:
      - text: "failed to dial endpoint https://{address:any}:2379 with maintenance client"
        kind: plain
      - text: "etcd cluster is not healthy: "
        kind: plain

  - id: join-not-started
    severity: error
    rank: 53
    origin: other
    title: "the member that kubeadm added did not become available"
    meaning: >-
      kubeadm added a member and wrote its static pod, but the member did not start or cannot
      reach the others. Its entry stays in the member list.
    remedy: >-
      Read the etcd log on the joining node. If there is none, read the kubelet's log there.
      Remove the new member before you join again.
    command: "kubectl etcd-replace remove NAME"
    explained_by: [learner-notready]
    references:
      - "kubernetes/kubeadm#1353"
      - "kubernetes cmd/kubeadm/app/util/etcd/etcd.go"
    texts:
      - text: "timeout waiting for etcd cluster to be available"
        kind: plain
      - text: "the etcd member {added:hex} is not started"
        kind: plain

  - id: local-etcd-down
    severity: error
    rank: 53
    origin: other
    title: "a client cannot reach the local etcd: nothing listens on port 2379"
    meaning: >-
      The API server or another client on a member's node was refused at the loopback address.
      etcd is not running there, or does not listen on that address.
    remedy: >-
      Read etcd's own log on this node to find out why it is not running. If it is running, check
      that --listen-client-urls includes the loopback address.
    echo: true
    repeats_seconds: 30
    references:
      - "kubernetes/kubernetes#107491"
    texts:
      - text: "127.0.0.1:2379: connect: connection refused"
        kind: os
      - text: "127.0.0.1:2379: getsockopt: connection refused"
        kind: os
      - text: "[::1]:2379: connect: connection refused"
        kind: os

  - id: probe-failed
    severity: error
    rank: 55
    origin: other
    title: "the kubelet restarts etcd after failed probes"
    meaning: >-
      A probe fails while etcd has no leader, is too slow or is still starting. The event does not
      say which.
    remedy: >-
      Diagnose the log of the container that the kubelet stopped.
    command: "kubectl -n kube-system logs --previous etcd-NODE | kubectl etcd-health logs -"
    echo: true
    references:
      - "Kubernetes docs: configure liveness, readiness and startup probes"
    texts:
      - text: "Container etcd failed {probe:word} probe"
        kind: plain

  - id: pod-backoff
    severity: error
    rank: 56
    origin: other
    title: "the etcd container keeps exiting"
    meaning: >-
      The kubelet delays the next start because the container exited several times. The event does
      not say why.
    remedy: >-
      Diagnose the log of the container that exited.
    command: "kubectl -n kube-system logs --previous etcd-NODE | kubectl etcd-health logs -"
    echo: true
    references:
      - "Kubernetes docs: pod lifecycle"
    texts:
      - text: "restarting failed container etcd in pod"
        kind: plain
      - text: "restarting failed container=etcd pod="
        kind: plain

  - id: talos-restart
    severity: error
    rank: 56
    origin: other
    title: "etcd exited, and Talos restarts it"
    meaning: >-
      Talos starts etcd again whenever it exits. An exit without an error usually means that the
      member was removed from the cluster.
    remedy: >-
      Diagnose etcd's own log on that node.
    echo: true
    explained_by: [learner-notready]
    references:
      - "siderolabs/talos#9153"
    texts:
      - text: "Runner Containerd(etcd) exited"
        kind: plain

  - id: no-answer
    severity: error
    rank: 59
    origin: other
    title: "etcd did not answer a client"
    meaning: >-
      A client gave up waiting. The etcd client retries until its deadline, so the same error
      hides a member that is down, a lost quorum, a slow disk and a rejected certificate.
    remedy: >-
      The member that was asked is down, has no leader, is too slow, or rejects the client's
      certificate or URL scheme. Its own log shows which.
    echo: true
    repeats_seconds: 30
    over_when: [ready, peer, leader]
    explained_by: [timeout, slow-fsync, slow-heartbeat, overload, learner-notready, learner-toomany, unhealthy-cluster, not-enough-started, peerurl-exists, learner-rpc]
    references:
      - "etcd client/v3/retry_interceptor.go"
    texts:
      - text: "context deadline exceeded"
        kind: os
        wrapper: true
      - text: "code = DeadlineExceeded"
        kind: os
        wrapper: true
      - text: "etcd cluster is unavailable or misconfigured"
        kind: plain
        wrapper: true
      - text: " is unhealthy: failed to "
        kind: plain
        wrapper: true
      - text: "i/o timeout"
        kind: os
        wrapper: true
        needs: ["tcp 127.", "udp 127.", "tcp [::1]", "tcp localhost"]
      - text: "error creating storage factory"
        kind: plain
        wrapper: true
      - text: "Unable to create storage backend"
        kind: plain
        wrapper: true
      - text: "[-]etcd failed"
        kind: plain
        wrapper: true
      - text: "Failed to test data store connection"
        kind: plain
        wrapper: true
      - text: "Failed to test etcd connection"
        kind: plain
        wrapper: true
      - text: "Waiting for etcd server to become available"
        kind: plain
        wrapper: true

  - id: lease-lost
    severity: error
    rank: 63
    origin: other
    title: "a controller could not renew its leader lease and exited"
    meaning: >-
      A Kubernetes controller exits if it cannot write its lease in time. k3s runs the controllers
      and etcd in one process, so the member exits too.
    remedy: >-
      Check etcd's log at that time for a slow disk or a lost leader, and check the node's CPU load.
    explained_by: [no-quorum, slow-fsync, slow-heartbeat, timeout, slow-apply]
    references:
      - "kubernetes client-go/tools/leaderelection"
    texts:
      - text: "leaderelection lost"
        kind: plain

  - id: dial-canceled
    severity: info
    rank: 91
    origin: other
    title: "a client canceled a connection that it no longer needed"
    meaning: >-
      The API server of Kubernetes 1.34 logs this every few seconds while etcd is healthy. The
      client ended the attempt itself, and etcd refused nothing.
    remedy: >-
      No action is needed.
    references:
      - "kubernetes/kubernetes#134080"
      - "siderolabs/talos#11797"
    texts:
      - text: "operation was canceled"
        kind: plain
        needs: ["createTransport"]
      - text: "authentication handshake failed: context canceled"
        kind: plain
        needs: ["createTransport"]
