# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: K
title: "Messages of clients, the kubelet and distributions"
signatures:

  - id: bootstrap-token
    severity: fatal
    rank: 22
    role: identity
    origin: node
    writers: any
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
    role: identity
    origin: other
    writers: any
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

  - id: newer-credentials
    severity: fatal
    rank: 22
    role: identity
    origin: node
    writers: any
    title: "certificates or credentials on disk are newer than those in etcd"
    meaning: >-
      k3s and RKE2 compare the files in server/tls and server/cred with their copies in etcd, and
      exit if a file differs and is newer. This happens after a restore, a changed token or a
      manual edit.
    remedy: >-
      Check that `token` is the cluster's token. Move the files that the message names to a backup
      directory and start the server again, which recreates them from etcd.
    over_when: [datastore]
    references:
      - "rancher/rke2#4034"
    texts:
      - text: "newer than datastore and could cause a cluster outage"
        kind: plain

  - id: reset-done
    severity: fatal
    rank: 22
    role: identity
    origin: node
    writers: any
    title: "the server was started with --cluster-reset again"
    meaning: >-
      k3s and RKE2 refuse a second reset, because the first one has already made this server the
      only member.
    remedy: >-
      Remove `cluster-reset` from the command line, the unit and config.yaml, and start the server
      normally.
    over_when: [datastore]
    references:
      - "k3s pkg/cluster/managed.go"
    texts:
      - text: "please remove the cluster-reset flag and start "
        kind: plain

  - id: reconcile-no-answer
    severity: error
    rank: 53
    role: peer
    origin: other
    writers: any
    title: "the server cannot start, because the local etcd does not answer"
    meaning: >-
      k3s and RKE2 read their certificates from the local etcd before they start anything else. An
      etcd process that is left from the previous start can hold the port without answering.
    remedy: >-
      Read etcd's own log on this node, and look for a leftover process with `pgrep -a etcd`.
    details: >-
      If there is one and the other servers have quorum without it, run `rke2-killall.sh` or
      `k3s-killall.sh`, which stops every container on this node, and start the server again. We
      have not run this command.
    over_when: [datastore]
    references:
      - "rancher/rke2#11056"
    texts:
      - text: "failed to reconcile with local datastore: "
        kind: plain
        needs: ["deadline exceeded", "connection refused"]

  - id: startup-defrag-timeout
    severity: error
    rank: 53
    role: peer
    origin: other
    writers: any
    title: "the server cannot start, because defragmenting etcd takes too long"
    meaning: >-
      k3s and RKE2 defragment etcd at every start. Older releases allow 30 seconds and then begin
      again, so a large database on a slow disk never finishes in time.
    remedy: >-
      Upgrade k3s or RKE2 to a release without the 30 s limit. Until then, stop other work on the
      disk or use a faster one.
    over_when: [datastore]
    references:
      - "k3s-io/k3s#11241"
      - "k3s-io/k3s#11164"
      - "k3s pkg/etcd/etcd.go"
    texts:
      - text: "failed to defragment etcd database: "
        kind: plain
        needs: ["deadline exceeded"]

  - id: dir-not-empty
    severity: error
    rank: 53
    role: peer
    origin: other
    writers: any
    title: "the data directory is not empty"
    meaning: >-
      `kubeadm init`, `kubeadm join` and `snapshot restore` refuse a directory that has files in
      it, because they can be a member's data.
    remedy: >-
      Restore a snapshot into a new directory. To reuse this one, check that no member still needs
      it, and move it aside instead of deleting it.
    details: >-
      The same applies before kubeadm creates a member there.
    references:
      - "etcd etcdutl/snapshot/v3_snapshot.go"
      - "kubernetes cmd/kubeadm/app/preflight/checks.go"
    texts:
      - text: "[ERROR DirAvailable-"
        kind: plain
        needs: ["etcd"]
      - text: "data-dir {path:quoted} not empty or could not be read"
        kind: plain
      - text: "Error: data-dir {path:quoted} exists"
        kind: plain

  - id: join-dead-member
    severity: error
    rank: 52
    role: peer
    origin: other
    writers: any
    title: "kubeadm found a listed member that does not answer"
    cause: "the listed member at {address} does not answer"
    meaning: >-
      Before kubeadm adds a member, it asks every listed member for its status. A node that was
      reset or deleted can stay in the member list.
    remedy: >-
      If that member's node was reset or is gone, remove the member and join again. Otherwise read
      the etcd log on that node.
    command: { replace: "remove {address}" }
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
    role: peer
    origin: other
    writers: any
    title: "the member that kubeadm added did not become available"
    meaning: >-
      kubeadm added a member and wrote its static pod, but the member did not start or cannot
      reach the others. Its entry stays in the member list.
    remedy: >-
      Read the etcd log on the joining node, or the kubelet's log if there is none. Remove the new
      member before you join again.
    command: { replace: "remove NAME" }
    explained_by: [learner-notready]
    references:
      - "kubernetes/kubeadm#1353"
      - "kubernetes cmd/kubeadm/app/util/etcd/etcd.go"
    texts:
      - text: "timeout waiting for etcd cluster to be available"
        kind: plain
      - text: "the etcd member {added:hex} is not started"
        kind: plain

  - id: join-no-answer
    severity: error
    rank: 53
    role: peer
    origin: other
    writers: any
    title: "the joining node got no answer from the existing members"
    meaning: >-
      A node asks the existing members for the member list before it joins. The request timed out.
    remedy: >-
      Check that the existing cluster has a quorum, and that this node can reach its members on
      ports 2379 and 2380 at the addresses in the member list.
    explained_by: [tls-expired, tls-unknown-ca, tls-san, tls-eku, tls-bad-cert, tls-plain, net-dns, net-proxy, unhealthy-cluster, learner-toomany]
    references:
      - "k3s-io/k3s#8446"
      - "kubernetes cmd/kubeadm/app/util/etcd/etcd.go"
    texts:
      - text: "etcd cluster join failed: context deadline exceeded"
        kind: plain
      - text: "error syncing endpoints with etc"
        kind: plain
        needs: ["deadline exceeded", "timed out"]

  - id: upgrade-failed
    severity: error
    rank: 56
    role: symptom
    origin: other
    writers: any
    title: "kubeadm could not upgrade etcd"
    cause: "the upgrade of etcd failed and was {outcome}"
    meaning: >-
      kubeadm replaced the static pod, but the new one did not appear or did not become healthy in
      time. kubeadm then tries to roll the member back.
    remedy: >-
      Check the cluster before you try again. Read the log of the new etcd container, or the
      kubelet's log if there is none.
    echo: true
    references:
      - "kubernetes/kubeadm#2927"
    texts:
      - text: "[upgrade/etcd] Failed to upgrade etcd"
        kind: plain
      - text: "[upgrade/etcd] Etcd was {outcome=rolled back} and is now available"
        kind: plain
      - text: "static Pod hash for component etcd on Node {node:word} did not change"
        kind: plain
      - text: "fatal error when trying to upgrade the etcd cluster"
        kind: plain

  - id: local-etcd-down
    severity: error
    rank: 53
    role: peer
    origin: other
    writers: any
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

  - id: sandbox-changed
    severity: error
    rank: 54
    role: peer
    origin: other
    writers: any
    title: "the kubelet keeps re-creating the pod's sandbox"
    meaning: >-
      The kubelet stops every container of a pod whose sandbox has changed, even a healthy one. If
      this repeats, the kubelet and the container runtime usually have different cgroup drivers.
    remedy: >-
      Check that the kubelet and the container runtime use the same cgroup driver. For containerd
      on a systemd host, that is SystemdCgroup = true.
    references:
      - "kubernetes/kubernetes#110177"
    texts:
      - text: "Pod sandbox changed, it will be killed and re-created"
        kind: plain
        needs: [" over "]
        except: ["pod/", "Pod/"]

  - id: probe-failed
    severity: error
    rank: 55
    role: symptom
    origin: other
    writers: any
    title: "the kubelet restarts etcd after failed probes"
    meaning: >-
      A probe fails while etcd has no leader, is too slow or is still starting. The event does not
      say which.
    remedy: >-
      Diagnose the log of the container that the kubelet stopped.
    command: { shell: "kubectl -n kube-system logs --previous etcd-NODE | kubectl etcd-health logs -" }
    echo: true
    references:
      - "Kubernetes docs: configure liveness, readiness and startup probes"
    texts:
      - text: "Container etcd failed {probe:word} probe"
        kind: plain
      - text: "(x{times:int} over {age:any} probe failed: "
        kind: plain
        needs: [":2381/", "/etcd/healthcheck.sh"]
        except: ["Readiness"]

  - id: pod-backoff
    severity: error
    rank: 56
    role: symptom
    origin: other
    writers: any
    title: "the etcd container keeps exiting"
    meaning: >-
      The kubelet delays the next start because the container exited several times. The event does
      not say why.
    remedy: >-
      Diagnose the log of the container that exited.
    command: { shell: "kubectl -n kube-system logs --previous etcd-NODE | kubectl etcd-health logs -" }
    echo: true
    over_when: [ready, kubelet]
    references:
      - "Kubernetes docs: pod lifecycle"
    texts:
      - text: "restarting failed container etcd in pod"
        kind: plain
      - text: "restarting failed container=etcd pod="
        kind: plain
      - text: "Back-off restarting failed container"
        kind: plain
        needs: ["BackOff "]
        except: [" in pod ", "pod/", "Pod/"]

  - id: talos-restart
    severity: error
    rank: 56
    role: symptom
    origin: other
    writers: any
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

  - id: talos-waiting
    severity: error
    rank: 56
    role: symptom
    origin: other
    writers: any
    title: "Talos has not started etcd, because the node has not joined a cluster"
    meaning: >-
      A control plane node waits until it is bootstrapped or an existing member adds it.
    remedy: >-
      If the cluster has members, check that they have a quorum and that this node can reach them
      on ports 2379 and 2380.
    details: >-
      Run `talosctl bootstrap` only for a new cluster, and only on one node. We have not run this
      command.
    echo: true
    explained_by: [learner-notready, learner-toomany, unhealthy-cluster, peerurl-exists, not-enough-started]
    references:
      - "siderolabs/talos#11625"
      - "siderolabs/talos#12898"
    texts:
      - text: "etcd is waiting to join the cluster"
        kind: plain
      - text: "failed to build initial etcd cluster"
        kind: plain
      - text: "service \"etcd\" not in expected state"
        kind: plain

  - id: talos-no-spec
    severity: error
    rank: 57
    role: symptom
    origin: other
    writers: any
    title: "Talos has not started etcd, because it cannot generate etcd's configuration"
    meaning: >-
      Talos needs a node address for etcd to advertise. The service waits until there is one, which
      takes only a moment in a normal start.
    remedy: >-
      Check that the node has an address in `cluster.etcd.advertisedSubnets` of its machine
      configuration.
    details: >-
      We have not run this command.
    command: { shell: "talosctl --nodes NODE get addresses" }
    echo: true
    over_when: [ready, configured]
    references:
      - "Talos machine configuration: cluster.etcd"
    texts:
      - text: "Waiting for etcd spec"
        kind: plain

  - id: chart-prestop
    severity: error
    rank: 53
    role: peer
    origin: other
    writers: any
    title: "the pod's preStop hook failed, so its member is probably still listed"
    meaning: >-
      The hook of Bitnami's chart removes the member of a pod that stops. A member that stays listed
      after a scale-down still counts toward the quorum.
    remedy: >-
      Compare the member list with the pods. If a scale-down deleted this pod, remove its member
      before you scale down further.
    command: { health: "--namespace NAMESPACE" }
    references:
      - "bitnami/containers etcd/prestop.sh"
    texts:
      - text: "/etcd/prestop.sh"
        kind: plain
        needs: ["failed", "exited with"]

  - id: chart-rejoin
    severity: error
    rank: 53
    role: peer
    origin: other
    writers: any
    title: "the container's startup script cannot rejoin the cluster"
    meaning: >-
      Before it starts etcd, the script in Bitnami's image adds this member or updates its entry.
      That fails if the other members have no quorum, or if the script cannot find this member's ID.
    remedy: >-
      Check the member list and the quorum from another pod. Keep the volumes of all pods until the
      cluster works again.
    explained_by: [tls-expired, tls-unknown-ca, tls-san, tls-eku, tls-bad-cert, tls-plain, net-dns, net-proxy]
    references:
      - "bitnami/containers#23531"
    texts:
      - text: "Cluster not healthy, not adding self to cluster"
        kind: plain
      - text: "bad member ID arg (strconv.ParseUint: parsing \"\": "
        kind: plain
        except: ["prestop.sh"]

  - id: client-tls-file
    severity: warning
    rank: 70
    role: refusal
    origin: other
    writers: etcd
    title: "etcdctl or another client cannot use its own certificate or key file"
    meaning: >-
      The client failed before it connected, so the error shows nothing about the member.
    remedy: >-
      Check that the client's certificate, key and CA files exist, belong together, and are readable
      by the user that runs it. This error shows nothing about the member.
    references:
      - "Go crypto/tls"
    texts:
      - text: "Error: open {path:any}: "
        kind: plain
        needs: [".pem: ", ".key: ", ".crt: "]
      - text: "Error: tls: "
        kind: plain
        needs: ["PEM", "private key"]
      - text: "Error: KeyFile and CertFile must both be present"
        kind: plain

  - id: client-v2-api
    severity: warning
    rank: 70
    role: refusal
    origin: other
    writers: any
    title: "a client uses the v2 API, which this endpoint does not serve"
    meaning: >-
      The endpoint answered a request under /v2 with 404. That API is off by default since etcd 3.4,
      and etcd 3.6 does not have it.
    remedy: >-
      Make the client use the v3 API. In Patroni's configuration, use the section `etcd3` instead
      of `etcd`.
    details: >-
      Keys that were written with the v2 API are not visible with v3, so change all clients together.
    references:
      - "Patroni docs: YAML configuration settings"
    texts:
      - text: "Failed to get list of machines from {url:any}/v2: "
        kind: plain
        needs: ["404 page not found"]

  - id: rke2-kubelet-exits
    severity: error
    rank: 52
    role: peer
    origin: other
    writers: any
    title: "RKE2's kubelet exits, so it cannot start etcd's pod"
    meaning: >-
      RKE2 runs etcd as a static pod, and restarts the kubelet whenever it exits. The reason for the
      exit is only in the kubelet's own log.
    remedy: >-
      Read /var/lib/rancher/rke2/agent/logs/kubelet.log on this node, and correct the error with
      which the kubelet exits.
    at_least: 2
    repeats_seconds: 30
    over_when: [ready, datastore]
    references:
      - "RKE2 docs: logging"
    texts:
      - text: "Kubelet exited: exit status "
        kind: plain

  - id: openshift-member-unhealthy
    severity: warning
    rank: 58
    role: symptom
    origin: other
    writers: any
    title: "OpenShift's etcd operator reports an unhealthy member, and a quorum"
    cause: "the operator reports that {unhealthy} is unhealthy, and that a quorum is available"
    meaning: >-
      A majority of the members passed the operator's health check. The condition does not say why
      the named member failed it.
    remedy: >-
      Read the log of that member's pod in the namespace openshift-etcd. Keep the other members
      running, because the quorum may need all of them.
    repeats_seconds: 30
    explained_by: [no-answer]
    references:
      - "OpenShift docs: replacing an unhealthy etcd member"
    texts:
      - text: " members are available, {unhealthy:word} is unhealthy"
        kind: plain
        needs: ["2 of 3 members", "3 of 4 members", "3 of 5 members", "4 of 5 members"]
        except: ["1 of 3 members", "2 of 4 members", "2 of 5 members"]

  - id: talos-not-up
    severity: warning
    rank: 78
    role: refusal
    origin: other
    writers: any
    title: "Talos is waiting for etcd, which has not come up"
    meaning: >-
      Talos repeats this during a boot until etcd passes its health check. It does not say why etcd
      has not passed it yet.
    remedy: >-
      If this lasts, read the state and the events of the etcd service on that node.
    details: >-
      One possible cause, which this line does not prove, is a node address that lies in the pod or
      service range. We have not run this command.
    command: { shell: "talosctl --nodes NODE service etcd" }
    echo: true
    over_when: [ready, configured]
    references:
      - "Talos docs: troubleshooting"
    texts:
      - text: "service \"etcd\" to be \"up\""
        kind: plain

  - id: no-answer
    severity: error
    rank: 59
    role: symptom
    origin: other
    writers: etcd
    title: "etcd did not answer a client"
    meaning: >-
      A client gave up waiting. The etcd client retries until its deadline, so the same error
      hides a member that is down, a lost quorum, a slow disk and a rejected certificate.
    remedy: >-
      Check the member that was asked. Its own log shows whether it is down, has no leader, is too
      slow, or rejects the client's certificate or URL scheme.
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
      - text: "Failed to bring up Etcd Plane"
        kind: plain
        wrapper: true
      - text: " members are available, {name:word} is unhealthy"
        kind: plain
        wrapper: true

  - id: lease-lost
    severity: error
    rank: 63
    role: slowness
    origin: other
    writers: any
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

  - id: undecryptable
    severity: error
    rank: 61
    role: slowness
    origin: other
    writers: any
    title: "the API server cannot decrypt what is stored in etcd"
    meaning: >-
      etcd returned the data, but no provider in the API server's encryption configuration can read
      it. This follows a restore or a key rotation that dropped a key.
    remedy: >-
      Add the key that the data was written with to the encryption configuration of every API
      server. Do not delete the stored objects.
    repeats_seconds: 30
    references:
      - "Kubernetes docs: encrypting confidential data at rest"
    texts:
      - text: "unable to transform key "
        kind: plain

  - id: auth-refused
    severity: refused
    rank: 77
    role: refusal
    origin: other
    writers: any
    title: "a client's credentials were refused"
    meaning: >-
      Authentication is enabled, and a request had no user, a wrong password, an expired token or
      too few permissions. The member is healthy.
    remedy: >-
      Give the client a valid user and password, or a certificate whose common name is a user, and
      check that user's roles.
    at_least: 10
    repeats_seconds: 30
    references:
      - "etcd api/v3rpc/rpctypes/error.go"
    texts:
      - text: "etcdserver: user name is empty"
        kind: any
      - text: "authentication failed, invalid user ID or password"
        kind: any
      - text: "etcdserver: permission denied"
        kind: any
      - text: "invalid auth token"
        kind: any

  - id: compacted
    severity: info
    rank: 91
    role: harmless
    origin: other
    writers: any
    title: "a client asked for a revision that has been compacted"
    meaning: >-
      A watch or a read started from a revision that etcd no longer keeps. Kubernetes components
      then list the objects again.
    remedy: >-
      No action is needed, unless the client does not recover. In that case, keep more history.
    references:
      - "etcd docs: op-guide/maintenance"
    texts:
      - text: "mvcc: required revision has been compacted"
        kind: any

  - id: unknown-user
    severity: info
    rank: 91
    role: harmless
    origin: other
    writers: etcd
    title: "a client's certificate names no etcd user"
    meaning: >-
      Authentication is enabled, and etcd refused a client that did not log in. A health check
      without --user causes this too.
    remedy: >-
      If that client needs access, give it a user and password.
    references:
      - "etcd auth/store.go"
    texts:
      - text: "cannot find a user for permission check"
        kind: zap-msg

  - id: dial-canceled
    severity: info
    rank: 91
    role: harmless
    origin: other
    writers: any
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

  - id: client-no-gateway
    severity: warning
    rank: 70
    role: refusal
    origin: other
    writers: any
    title: "a client needs the HTTP gateway, which this endpoint does not serve"
    meaning: >-
      The endpoint answered a request under /v3 with 404. The gateway is off if etcd reads a
      configuration file that does not enable it.
    remedy: >-
      Set `enable-grpc-gateway: true` in etcd's configuration, and restart one member at a time.
    references:
      - "Patroni docs: YAML configuration settings"
    texts:
      - text: "Failed to get list of machines from {url:any}/v3"
        kind: plain
        needs: ["404 page not found"]

  - id: etcdctl-command-removed
    severity: warning
    rank: 70
    role: refusal
    origin: other
    writers: any
    title: "etcdctl 3.6 no longer has this command"
    meaning: >-
      The commands that work on files have moved to etcdutl: `snapshot restore`, `snapshot status`,
      `backup` and `defrag --data-dir`. Nothing was changed.
    remedy: >-
      Run the same command with `etcdutl` in place of `etcdctl`, without the connection flags.
    references:
      - "etcd CHANGELOG-3.6.md"
    texts:
      - text: "Error: unknown flag: --data-dir"
        kind: plain
      - text: "snapshot - Manages etcd node snapshots"
        kind: plain
      - text: "unknown command {command:word} for "
        kind: plain
        needs: ["\"backup\" for \"etcdctl", "\"restore\" for \"etcdctl", "\"status\" for \"etcdctl snapshot"]

  - id: health-check-passed
    severity: info
    rank: 95
    role: harmless
    origin: other
    writers: any
    title: "a health check of etcd succeeded"
    meaning: >-
      Talos logs this when the result changes, so an earlier check has failed.
    remedy: >-
      If checks keep failing in between, look at the latency of the disk and the network.
    persists: true
    references:
      - "talos internal/app/machined/pkg/system/service_runner.go"
    texts:
      - text: "(Running): Health check successful"
        needs: ["service[etcd]"]
        kind: plain
