# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: E
title: "Identity: cluster id, member id, bootstrapping"
signatures:

  - id: cluster-id-mismatch
    severity: error
    rank: 20
    title: "two members belong to different clusters"
    cause: "a member of cluster {remote_cluster} talks to this member of cluster {local_cluster}"
    meaning: >-
      A member started with an empty data directory, state "new" and an --initial-cluster
      other than the original one founded its own cluster, or its data comes from another
      cluster. In the line "got" is the sender's cluster id and "want" the id of the member
      that logs. Some fifty lines a second are usual.
    remedy: >-
      Stop the member with the wrong id and move its data aside. Make sure that it is exactly
      once in `member list` (member add), then start it with --initial-cluster-state=existing
      and the live list plus itself. If several members disagree, first find the id that the
      majority and the API server use.
    command: "kubectl etcd-replace node {member}"
    over_when: [ready]
    references:
      - "etcd#3710"
      - "etcd#6776"
      - "etcd#8169"
      - "etcd#8486"
      - "etcd rafthttp/http.go"
      - "etcd rafthttp/stream.go"
    texts:
      - text: "request cluster ID mismatch (got {remote_cluster:hex} want {local_cluster:hex})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "request cluster ID mismatch"
        kind: zap-msg
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "request sent was ignored (cluster ID mismatch: peer[{peer:hex}]={remote_cluster:hex}, local={local_cluster:hex})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "request sent was ignored (cluster ID mismatch: remote[{peer:hex}]={remote_cluster:hex}, local={local_cluster:hex})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "request sent was ignored by remote peer due to cluster ID mismatch"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "request sent was ignored due to cluster ID mismatch"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.7.1"
      - text: "cluster ID mismatch"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: member-id-mismatch
    severity: error
    rank: 21
    title: "a peer expects another member at this address"
    cause: "a peer expects member {got} here, but this is member {want}"
    meaning: >-
      Messages arrive for a member id that is not this one: a stale entry in the member list,
      a re-used address, or an old member that still runs.
    remedy: >-
      Compare `member list` with the ids that the processes print at their start. An entry that no
      process has may be a member that is only down: let `kubectl etcd-health` say which one is gone
      before anything is removed.
    over_when: [ready, peer]
    references:
      - "etcd rafthttp/http.go"
      - "etcd etcdserver/server.go"
    texts:
      - text: "streaming request ignored (ID mismatch got {got:hex} want {want:hex})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "ignored streaming request; ID mismatch"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "unhandled error \"to field mismatch"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "rejected Raft message to mismatch member"
        kind: zap-msg
        in: "etcd 3.4.45 .. etcd 3.7.1"

  - id: member-not-found
    severity: error
    rank: 23
    title: "a member is not in the member list of its peer"
    cause: "member {peer} is not in the member list of cluster {cluster}"
    meaning: >-
      The receiver does not know the sender: it was removed, is not added yet, or one of them
      lags behind. A short burst right after `member add` is normal.
    remedy: >-
      If it lasts: remove the member if it is listed, move its data aside, add it, and start
      it with state "existing".
    at_least: 10
    over_when: [ready, peer]
    references:
      - "etcd rafthttp/http.go"
      - "etcd rafthttp/stream.go"
      - "Rancher docs: troubleshooting etcd"
    texts:
      - text: "failed to find member {peer:hex} in cluster {cluster:hex}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "failed to find remote peer in cluster"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "peer {peer:hex} failed to find local node {local:hex}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: removed-stream
    severity: warning
    rank: 24
    title: "a removed member is still running"
    cause: "the removed member {peer} is still running and talks to this member"
    meaning: >-
      A member that was removed from the cluster keeps talking to this one with its old data.
    remedy: >-
      Stop that process, and move its data directory aside before it joins again.
    echo: true
    over_when: [ready]
    references:
      - "etcd#9613"
      - "etcd rafthttp/http.go"
      - "etcd etcdserver/server.go"
    texts:
      - text: "rejected the stream from peer {peer:hex} since it was removed"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "rejected stream from remote peer because it was removed"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "reject message from removed member {peer:hex}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "rejected Raft message from removed member"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: member-removed
    severity: fatal
    rank: 18
    title: "this member was removed from the cluster"
    cause: "member {member} was permanently removed from the cluster; its data directory cannot be used again"
    meaning: >-
      The data directory belongs to a member id that was removed, and etcd never accepts such
      an id again. A wiped member started with state "new" and the original list gets the same
      id and ends here too. The process ends with exit code 0, so a restart policy
      "on-failure" leaves it down.
    remedy: >-
      Move the data directory aside, `member add`, and start with state "existing". On RKE2 and
      k3s the next start does that by itself, but only where the settings name another server
      (`server:`): without it the start makes a new, empty cluster.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd#9613"
      - "etcd etcdserver/server.go"
    texts:
      - text: "the member has been permanently removed from the cluster"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "the data-dir used by this member must be removed."
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "data-dir used by this member must be removed"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: already-bootstrapped
    severity: fatal
    rank: 18
    title: "the data of a listed member is gone"
    cause: "member {member} starts empty although the cluster already knows it: its data directory was lost or wiped"
    meaning: >-
      State is "new" and the data directory empty, but a reachable peer already knows this
      member: its data was lost or wiped while it stayed in the list.
    remedy: >-
      Remove and add the member, then start it with state "existing". This works for one lost
      member while the others hold a quorum.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "member {member:hex} has already been bootstrapped"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: count-unequal
    severity: fatal
    rank: 18
    title: "--initial-cluster does not list the members the cluster has"
    meaning: >-
      State is "existing", but the number of members in --initial-cluster differs from that of
      the cluster: `member add` was forgotten, an entry is missing or left over, or two
      additions ran at once. The message prints the cluster's own list.
    remedy: >-
      Build --initial-cluster from `member list` as it is after `member add`. Add one member
      at a time.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd#13757"
      - "etcd membership/cluster.go"
    texts:
      - text: "error validating peerURLs {cluster:any}: {reason:any}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
        wrapper: true
      - text: "member count is unequal"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: peerurl-nomatch
    severity: fatal
    rank: 17
    title: "a peer URL differs from the one in the member list"
    meaning: >-
      The number of members fits but a peer URL does not: a typing error, a changed address,
      or a name that does not resolve.
    remedy: >-
      Use the very peer URLs of `member list`; after an address change run `member update`.
    references:
      - "etcd membership/cluster.go"
    texts:
      - text: "unmatched member while checking PeerURLs ({reason:any})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.13"
      - text: "PeerURLs: no match found for existing member ({existing:any}), last resolver error ({reason:any})"
        kind: any
        in: "etcd 3.4.45 .. etcd 3.7.1"

  - id: fetch-cluster
    severity: fatal
    rank: 22
    title: "no listed peer tells this member about the cluster"
    meaning: >-
      State is "existing" but none of the peers in --initial-cluster answers on its peer URL:
      network, firewall, TLS between peers, or all of them are down.
    remedy: >-
      Test every peer URL from this host with this member's peer certificate.
    explained_by: [tls-expired, tls-unknown-ca, tls-san, tls-eku, tls-bad-cert, tls-plain, net-dns]
    references:
      - "etcd etcdserver/cluster_util.go"
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "cannot fetch cluster info from peer urls: {reason:any}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "could not get cluster response from {url:any}: {reason:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "failed to get cluster response"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: incompatible
    severity: fatal
    rank: 18
    title: "the version does not fit the running cluster"
    meaning: >-
      This binary is outside the range of versions that the running cluster accepts. The entry
      made by `member add` stays unstarted.
    remedy: >-
      Use the same minor version as the other members.
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "incompatible with current running cluster"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: name-not-in-list
    severity: fatal
    rank: 18
    title: "--name is not in --initial-cluster"
    cause: "the name {name} is not one of those in --initial-cluster"
    meaning: >-
      The value of --name (or ETCD_NAME) is none of the names in --initial-cluster.
    remedy: >-
      Make the two equal.
    references:
      - "etcd server/config/config.go"
    texts:
      - text: "couldn't find local name {name:quoted} in the initial cluster configuration"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: advertise-mismatch
    severity: fatal
    rank: 18
    title: "--initial-cluster and --initial-advertise-peer-urls differ"
    meaning: >-
      For this member's name the peer URL in --initial-cluster is not the one in
      --initial-advertise-peer-urls.
    remedy: >-
      Make the two equal.
    references:
      - "etcd server/config/config.go"
      - "etcd docs: op-guide/clustering"
    texts:
      - text: "missing from --initial-advertise-peer-urls="
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "missing from --initial-cluster="
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: dup-url
    severity: fatal
    rank: 19
    title: "two members share a URL or a name"
    meaning: >-
      A URL stands twice in --initial-cluster, or two members have the same name, which
      `member add` does not prevent.
    remedy: >-
      Remove the entry of a member that is gone for good, by its id, and give every member its own
      name and URL.
    references:
      - "etcd#5244"
      - "etcd#8665"
      - "etcd#13757"
      - "etcd membership/cluster.go"
    texts:
      - text: "discovery cluster {cluster:any} has duplicate url"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "Found two members with the given name"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "two member with same name found"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: local-id
    severity: fatal
    rank: 19
    title: "this member is missing from its own list or is in it twice"
    meaning: >-
      The member id computed at the start is not in the list built from the flags, or two
      entries are the same (same URLs and token).
    remedy: >-
      Check --initial-cluster, then join again.
    references:
      - "etcd membership/cluster.go"
    texts:
      - text: "failed to find local ID"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "member exists with identical ID"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: no-config
    severity: fatal
    rank: 19
    title: "no cluster configuration in an empty data directory"
    meaning: >-
      The data directory is empty or foreign and no bootstrap flags are given: a wrong
      --data-dir, or a volume that is not mounted.
    remedy: >-
      Check the mount and --data-dir before anything else.
    references:
      - "etcd etcdmain/etcd.go"
      - "etcd server/config/config.go"
    texts:
      - text: "but could not find valid cluster configuration in the given data dir ({path:any})."
        kind: any
        in: "etcd 3.4.13 .. etcd 3.6.14"
      - text: "initial cluster unset and no discovery URL found"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.6.14"
      - text: "forgot to set --initial-cluster?"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: removal-panic
    severity: fatal
    rank: 10
    title: "replaying a member removal panics"
    meaning: >-
      A bug of etcd 3.5.0: after a member was removed, members that restart panic while they
      replay the removal from their log. From 3.6 the case is only logged.
    remedy: >-
      Upgrade to 3.5.1 or later before members are removed or restarted: on 3.5.0 it is the
      surviving members that crash at their next restart.
    references:
      - "etcd#13119"
      - "etcd#13196"
      - "etcd#13466"
      - "rancher/rancher#36874"
      - "kubermatic/kubermatic#8558"
      - "kubernetes-sigs/kubespray#8647"
      - "etcd rafthttp/transport.go"
    texts:
      - text: "panic: rafthttp: unexpected removal of unknown remote peer"
        kind: plain
        in: "etcd 3.4.13 .. etcd 3.5.33"
      - text: "unexpected removal of unknown peer"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "unexpected removal of unknown remote peer"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.5.33"

  - id: discovery
    severity: error
    rank: 25
    title: "cluster discovery failed"
    meaning: >-
      With zap every start error that is returned ends as "discovery failed" with the real
      cause in the error field, and it is seldom about discovery. This signature is reported
      only when the error does speak of discovery.
    remedy: >-
      If it really is discovery: do not use the token again; join with `member add` and state
      "existing".
    references:
      - "etcd#18647"
      - "etcd etcdmain/etcd.go"
      - "etcd docs: op-guide/clustering"
    texts:
      - text: "discovery failed"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
        when_error: "discovery"
      - text: "failed to bootstrap; discovery token was already used"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "discovery: cluster is full"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
