# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: E
title: "Identity: cluster id, member id, bootstrapping"
signatures:

  - id: cluster-id-mismatch
    severity: error
    rank: 20
    role: identity
    rule: cluster-id-mismatch
    origin: data
    writers: any
    title: "two members belong to different clusters"
    cause: "this member of cluster {local_cluster} receives requests from a member of cluster {remote_cluster}"
    meaning: >-
      A member created its own cluster because it started with an empty data directory,
      --initial-cluster-state=new and a changed --initial-cluster, or its data comes from
      another cluster. In the message, "got" is the sender's cluster ID and "want" is the local
      one. To fix it by hand, stop the member, move its data aside, add it again, and start it
      with --initial-cluster-state=existing.
    remedy: >-
      Find the cluster ID that the majority and the API server use, then replace the member that
      has the other ID.
    command: replace-member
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
    role: identity
    origin: other
    writers: any
    title: "a peer expects another member at this address"
    cause: "a peer expects member {got} here, but this is member {want}"
    meaning: >-
      This member receives messages for another member ID. The cause is a stale entry in the member
      list, a reused address, or an old member that is still running.
    remedy: >-
      Compare `etcdctl member list` with the ID that each member logs at startup. Run `kubectl
      etcd-health` before removing an entry, because its member may only be stopped.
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
    role: identity
    origin: other
    writers: any
    title: "a member is not in the member list of its peer"
    cause: "member {peer} is not in the member list of cluster {cluster}"
    meaning: >-
      The receiver does not know the sender: it was removed, is not added yet, or one of them
      lags behind. A short burst right after `member add` is normal.
    remedy: >-
      This is normal for a few seconds after a member is added. If it continues, replace the
      member that its peers do not recognize.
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
    role: identity
    origin: other
    writers: any
    title: "a removed member tried to connect"
    cause: "the removed member {peer} tried to connect to this member"
    meaning: >-
      A member that was removed from the cluster keeps connecting to this one with its old data.
    remedy: >-
      Stop the removed member, and move its data directory aside before it joins again.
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
    role: member
    origin: data
    writers: any
    title: "this member was removed from the cluster"
    cause: "member {member} was permanently removed from the cluster"
    meaning: >-
      The data directory belongs to a member id that was removed, and etcd never accepts such an id
      again. A wiped member started with state "new" and the original list gets the same id and
      fails the same way. The process exits with code 0, so the restart policy "on-failure" does not
      restart it.
    remedy: >-
      Add it again as a new member with an empty data directory. If --force-new-cluster removed
      this member, its old data can hold acknowledged writes that the cluster lacks.
    details: >-
      If the removal was planned, only keep this member stopped.
    rancher_remedy: >-
      Add it again as a new member with an empty data directory, but only with `server:` naming
      another server, or it creates an empty cluster. If --cluster-reset removed this member, its
      old data can hold acknowledged writes that the cluster lacks.
    rancher_details: >-
      With that setting, RKE2 and k3s add the member again on restart.
    command: replace-member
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
      - text: "This node has been removed from the cluster"
        kind: plain

  - id: already-bootstrapped
    severity: fatal
    rank: 18
    role: member
    origin: data
    writers: any
    title: "an existing member has lost its data"
    cause: "member {member} is already in the cluster but started without its write-ahead log"
    meaning: >-
      --initial-cluster-state is "new" and the data directory is empty, but a reachable peer already
      knows this member: its data was lost or wiped while it stayed in the list.
    remedy: >-
      Check that the data volume is mounted. If the data is lost, replace this member while the
      others have quorum.
    command: replace-member
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "member {member:hex} has already been bootstrapped"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "dataDir has been destroyed and must be removed from the cluster"
        kind: plain

  - id: count-unequal
    severity: fatal
    rank: 18
    role: member
    origin: data
    writers: any
    title: "--initial-cluster does not match the member list"
    meaning: >-
      --initial-cluster-state is "existing", but the number of members in --initial-cluster differs
      from that of the cluster: `member add` was forgotten, an entry is missing or left over, or two
      additions ran at once. The message prints the cluster's own list.
    remedy: >-
      Run `etcdctl member add` first, and use the --initial-cluster value that it prints. Add
      one member at a time.
    command: replace-member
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
    role: member
    origin: data
    writers: any
    title: "a peer URL differs from the one in the member list"
    meaning: >-
      The number of members is correct, but a peer URL differs because of a typo, a changed
      address, or a name that does not resolve.
    remedy: >-
      Use the exact peer URLs from `etcdctl member list`. If an address changed, run `etcdctl
      member update`.
    references:
      - "etcd membership/cluster.go"
    texts:
      - text: "unmatched member while checking PeerURLs ({reason:any})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.13"
      - text: "PeerURLs: no match found for existing member ({existing:any}), last resolver error ({reason:any})"
        kind: any
        in: "etcd 3.4.45 .. etcd 3.7.1"

  - id: address-changed
    severity: error
    rank: 21
    role: identity
    origin: node
    writers: any
    title: "this server's address differs from its address in the member list"
    cause: "this server is {expected}, but the member list has {listed}"
    meaning: >-
      At startup, k3s and RKE2 look for their own name and peer URL in the member list. They
      keep retrying if the node address has changed.
    remedy: >-
      Give the node its previous address, or set `node-ip` to it. To keep the new address, delete
      the node and join it again while the other servers have quorum.
    details: >-
      Use `k3s server --cluster-reset` (or `rke2`) only if this is the only server. We have not
      run this command on k3s or RKE2.
    over_when: [datastore]
    references:
      - "k3s pkg/etcd/etcd.go"
    texts:
      # The two sentences are often pasted on separate lines.
      - text: "not a member of the etcd cluster"
        kind: plain
        needs: ["this server is", "cluster. Found"]
      - text: "Found [{listed:any}], expect: {expected:word}"
        kind: plain
        needs: ["=http", "etcd cluster"]

  - id: fetch-cluster
    severity: fatal
    rank: 22
    role: identity
    origin: other
    writers: any
    title: "the member cannot fetch cluster information from any peer"
    meaning: >-
      --initial-cluster-state is "existing", but no peer in --initial-cluster responds on its peer
      URL. Either all of them are down, or there is a network, firewall or peer TLS problem.
    remedy: >-
      Check that each peer URL in --initial-cluster is reachable from this host with this
      member's peer certificate.
    explained_by: [tls-expired, tls-unknown-ca, tls-san, tls-eku, tls-bad-cert, tls-plain, net-dns, net-proxy]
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
    role: member
    origin: node
    writers: any
    title: "this etcd version is incompatible with the running cluster"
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
    role: member
    origin: data
    writers: any
    title: "--name is not in --initial-cluster"
    cause: "the name {name} is not in --initial-cluster"
    meaning: >-
      The value of --name (or ETCD_NAME) does not appear in --initial-cluster.
    remedy: >-
      Set --name to this member's name in --initial-cluster.
    references:
      - "etcd server/config/config.go"
    texts:
      - text: "couldn't find local name {name:quoted} in the initial cluster configuration"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: advertise-mismatch
    severity: fatal
    rank: 18
    role: member
    origin: data
    writers: any
    title: "--initial-cluster and --initial-advertise-peer-urls differ"
    meaning: >-
      For this member's name the peer URL in --initial-cluster is not the one in
      --initial-advertise-peer-urls.
    remedy: >-
      Use the same peer URL for this member in --initial-cluster and
      --initial-advertise-peer-urls.
    references:
      - "etcd server/config/config.go"
      - "etcd docs: op-guide/clustering"
    texts:
      - text: "--initial-cluster must include {entry:word} given --initial-advertise-peer-urls"
        kind: plain
      - text: "missing from --initial-advertise-peer-urls="
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "missing from --initial-cluster="
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: " to match --initial-cluster="
        kind: any
        wrapper: true

  - id: cluster-flag
    severity: fatal
    rank: 18
    role: member
    origin: data
    writers: any
    title: "--initial-cluster is not valid"
    meaning: >-
      etcd cannot build a member list from --initial-cluster. The rest of the message says why.
    remedy: >-
      Set --initial-cluster to a comma-separated list of NAME=URL pairs. Each URL needs a scheme
      and a port, and must not have a path.
    references:
      - "etcd embed/etcd.go"
    texts:
      - text: "error setting up initial cluster: "
        kind: any
        wrapper: true

  - id: dup-url
    severity: fatal
    rank: 19
    role: member
    origin: other
    writers: any
    title: "two members share a URL or a name"
    meaning: >-
      A URL appears twice in --initial-cluster, or two members have the same name, which `member
      add` does not prevent.
    remedy: >-
      Give each member a unique name and URL. If an entry belongs to a member that no longer
      exists, remove it by ID.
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
      - text: "initial cluster {cluster:any} has duplicate url"
        kind: any

  - id: local-id
    severity: fatal
    rank: 19
    role: member
    origin: data
    writers: any
    title: "this member is missing from its member list or is listed twice"
    meaning: >-
      The member id computed at startup is not in the list built from the flags, or two entries are
      the same (same URLs and token).
    remedy: >-
      Make sure that --initial-cluster lists this member exactly once, then restart it.
    references:
      - "etcd membership/cluster.go"
    texts:
      - text: "failed to find local ID"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "member exists with identical ID"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: restore-flags
    severity: fatal
    rank: 18
    role: member
    origin: data
    writers: any
    title: "this member is not in the member list of its own data"
    meaning: >-
      This usually follows a snapshot restore that did not specify the member name, peer URL and
      initial cluster, so the data has the default member instead.
    remedy: >-
      If the data was restored, restore the snapshot again into a new directory with the same
      name and peer URLs that this member starts with.
    command: { shell: "etcdutl snapshot restore FILE --data-dir NEW_DIR --name {member} --initial-cluster LIST --initial-advertise-peer-urls URL" }
    references:
      - "etcd membership/cluster.go"
    texts:
      - text: "failed to update; member unknown"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: no-config
    severity: fatal
    rank: 19
    role: member
    origin: data
    writers: any
    title: "the data directory is empty and no initial cluster is configured"
    meaning: >-
      The data directory is empty or foreign and no bootstrap flags are given: a wrong
      --data-dir, or a volume that is not mounted.
    remedy: >-
      Check that --data-dir is correct and that its volume is mounted. Set --initial-cluster
      only if this is a new member.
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
      - text: "initial cluster unset and no discovery endpoints found"
        kind: any
        in: "etcd 3.7.1 .. etcd 3.7.1"

  - id: removal-panic
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "etcd panics while replaying a member removal"
    meaning: >-
      This is a bug in etcd 3.5.0: after a member was removed, members that restart panic while they
      replay the removal from their log. etcd 3.6 and later only log this.
    remedy: >-
      Upgrade every member to 3.5.1 or later. On 3.5.0, the remaining members can crash at their
      next restart.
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
        fatal_only: true

  - id: promotion-panic
    severity: fatal
    rank: 18
    role: member
    origin: data
    writers: any
    title: "etcd panics while replaying a membership change"
    meaning: >-
      In etcd 3.6.0 to 3.6.3, a member can panic at startup when it replays the promotion of a
      learner after another member was removed.
    remedy: >-
      Upgrade to 3.6.4 or later before you restart any other member. If this member still
      panics, replace it.
    references:
      - "etcd#20340"
    texts:
      - text: "failed to update raftAttributes"
        kind: zap-msg
        in: "etcd 3.6.3 .. etcd 3.6.14"
      - text: "failed to nodeToMember"
        kind: zap-msg
        in: "etcd 3.6.3 .. etcd 3.7.1"

  - id: discovery
    severity: error
    rank: 25
    role: identity
    origin: data
    writers: any
    title: "cluster discovery failed"
    meaning: >-
      With zap, etcd logs every returned startup error as "discovery failed". The cause is in the
      error field and is rarely related to discovery. This signature is reported only if the error
      mentions discovery.
    remedy: >-
      Do not reuse a discovery token. Run `etcdctl member add`, then start the member with
      --initial-cluster-state=existing.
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
