# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: J
title: "Versions, downgrades, v2 leftovers, storage schema"
signatures:

  - id: ver-downgrade
    severity: fatal
    rank: 18
    role: member
    origin: node
    writers: any
    title: "this version is older than the cluster"
    cause: "etcd {version} is older than the cluster version {cluster_version}"
    meaning: >-
      The binary is older than the version that the cluster has agreed on.
    remedy: >-
      Run the same minor version as the cluster.
    details: >-
      To go back from 3.6 or later, run `etcdctl downgrade enable VERSION` first. We have not run
      this command.
    references:
      - "etcd docs: downgrades"
      - "etcd membership/cluster.go"
      - "etcd version/downgrade.go"
    texts:
      - text: "cluster cannot be downgraded (current version: {version:word} is lower than determined cluster version: {cluster_version:word})."
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.13"
      - text: "invalid downgrade; server version is lower than determined cluster version"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "invalid downgrade; server version is not allowed to join when downgrade is enabled"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.5.33"

  - id: downgrade-stuck
    severity: warning
    rank: 80
    role: harmless
    origin: other
    writers: any
    title: "the requested downgrade cannot proceed"
    meaning: >-
      A downgrade is enabled, but its target is not one minor version below the cluster or its
      oldest member.
    remedy: >-
      Compare the versions of all members with the target in the message. Cancel the downgrade,
      and enable it again once all members run the same minor version.
    repeats_seconds: 30
    references:
      - "etcd version/monitor.go"
    texts:
      - text: "Cannot downgrade from cluster-version to downgrade-target"
        kind: zap-msg
        in: "etcd 3.6.4 .. etcd 3.6.14"
      - text: "Cannot downgrade from minimal-server-version to downgrade-target"
        kind: zap-msg
        in: "etcd 3.6.4 .. etcd 3.6.14"

  - id: ver-remote
    severity: fatal
    rank: 19
    role: member
    origin: node
    writers: any
    title: "the member versions are too far apart"
    meaning: >-
      The joining binary and the running cluster are more than one minor version apart.
    remedy: >-
      Run the same minor version as the cluster, and upgrade one minor version at a time.
    references:
      - "etcd etcdserver/cluster_util.go"
    texts:
      - text: "the running cluster version({remote:word}) is lower than the minimal cluster version({minimum:word}) supported"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "cluster version of remote member is not compatible; too low"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "cluster version of remote member is not compatible; too high"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "the running cluster version({remote:word}) is higher than the maximum cluster version({maximum:word}) supported"
        kind: capnslog
        in: "etcd 3.4.13 .. etcd 3.4.45"

  - id: ver-peer
    severity: error
    rank: 46
    role: network
    origin: other
    writers: any
    title: "a peer rejects the etcd version of this member"
    meaning: >-
      The peer ignores this member's raft messages, because one of the two is older than the other
      supports.
    remedy: >-
      Compare the etcd versions of both members. Run the same minor version as the cluster on
      both.
    over_when: [ready, peer]
    references:
      - "etcd rafthttp/util.go"
    texts:
      - text: "request sent was ignored by peer"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"

  - id: ver-leader
    severity: warning
    rank: 81
    role: harmless
    origin: other
    writers: any
    title: "the members run different versions"
    meaning: >-
      An upgrade is under way, or one node was upgraded alone.
    remedy: >-
      Upgrade the remaining members to the same version.
    references:
      - "etcd etcdserver/cluster_util.go"
      - "etcd version/monitor.go"
    texts:
      - text: "the local etcd version {version:word} is not up-to-date"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "member {peer:hex} has a higher version {version:word}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "leader found higher-versioned member"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: v2-content
    severity: fatal
    rank: 18
    role: member
    origin: node
    writers: any
    title: "v2 data prevents etcd from starting"
    meaning: >-
      etcd 3.6 does not start while the v2 store has keys or the WAL has v2 requests. `etcdutl
      check v2store` reads the WAL only from 3.5.32. From 3.5.32 and 3.6.13,
      --v2-deprecation=write-only-skip-check skips the check of the store.
    remedy: >-
      Roll this member back to 3.5, delete the v2 keys, and lower --snapshot-count until etcd
      writes a raft snapshot. Then upgrade again.
    command: { health: "db DATA_DIR --upgrade-to 3.6" }
    references:
      - "etcd CHANGELOG 3.5.32, 3.6.13"
      - "etcd storage/util.go"
    texts:
      - text: "illegal v2store content"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.6.14"
      - text: "detected disallowed custom content in v2store for stage --v2-deprecation={stage:word}"
        kind: any
        in: "etcd 3.5.33 .. etcd 3.6.14"
      - text: "detected disallowed v2 WAL for stage --v2-deprecation=write-only"
        kind: any
        in: "etcd 3.6.14 .. etcd 3.6.14"

  - id: v2-warn
    severity: warning
    rank: 82
    role: harmless
    origin: other
    writers: any
    title: "the v2 store contains keys"
    meaning: >-
      etcd 3.5 warns that keys of the v2 API remain. etcd 3.6 will not start with them.
    remedy: >-
      Migrate or delete the v2 keys before you upgrade to 3.6.
    persists: true
    references:
      - "etcd storage/util.go"
    texts:
      - text: "detected custom v2store content. Etcd v3.5 is the last version allowing to access it using API v2. Please remove the content."
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.6.14"

  - id: v2-proxy
    severity: fatal
    rank: 18
    role: member
    origin: node
    writers: any
    title: "the data directory belongs to a v2 proxy"
    meaning: >-
      The data directory contains a proxy subdirectory. etcd 3.6 removed the v2 proxy.
    remedy: >-
      Use `etcd grpc-proxy` or `etcd gateway` instead. To run a member on this host, give it a
      new data directory.
    references:
      - "etcd etcdmain/etcd.go"
    texts:
      - text: "v2 http proxy has already been deprecated in 3.6"
        kind: zap-msg
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: member-and-proxy
    severity: fatal
    rank: 18
    role: member
    origin: node
    writers: any
    title: "the data directory has both a member and a proxy subdirectory"
    meaning: >-
      The directory was used by a member and by a v2 proxy, so etcd cannot tell which to start.
    remedy: >-
      To run the member, move the proxy subdirectory out of the data directory. Leave the member
      subdirectory in place.
    references:
      - "etcd etcdmain/etcd.go"
    texts:
      - text: "invalid datadir; both member and proxy directories exist"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
      - text: "invalid datadir. Both member and proxy directories exist."
        kind: any
        in: "etcd 3.3.27 .. etcd 3.4.45"

  - id: v2v3-members
    severity: fatal
    rank: 48
    role: network
    origin: other
    writers: any
    title: "the member lists in the v2 and v3 stores differ"
    meaning: >-
      etcd 3.5 keeps its member list in two stores, and they disagree: removed members come back
      after an upgrade. etcd 3.5.26 and later repair this at startup and log the repair. The panic
      comes only from a check intended for tests.
    remedy: >-
      Update to 3.5.26 or later, which repairs the list at startup. Then compare `etcdctl member
      list` on every member.
    references:
      - "etcd#20967"
      - "etcd membership/cluster.go"
      - "etcd etcdserver/server.go"
    texts:
      - text: "panic: members in v2store doesn't match v3store"
        kind: plain
        in: "etcd 3.5.33 .. etcd 3.6.14"
      - text: "Syncing member in v3store"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.6.14"

  - id: zombie-members
    severity: warning
    rank: 80
    role: harmless
    origin: other
    writers: any
    title: "the database lists a removed member, which an upgrade to 3.6 would bring back"
    meaning: >-
      etcd 3.5 reads its member list from the v2 store, and 3.6 reads it from the database. A
      member that is only in the database reappears after the upgrade and can cost the cluster its
      quorum.
    remedy: >-
      Do not upgrade to 3.6 yet: first update every member to 3.5.26 or later, which removes such
      entries. On 3.6, remove the member once you have checked that it no longer exists.
    persists: true
    references:
      - "etcd#20967"
      - "etcd membership/cluster.go"
    texts:
      # A member that joined after the last snapshot causes this too. It is dismissed once raft lists it.
      - text: "ID:{peer:hex} RaftAttributes:"
        kind: any
        in: "etcd 3.6.4 .. etcd 3.6.14"
        needs: ["Detected member only in v3store"]
        except: ["IsLearner:true"]
      - text: "Failed to sync learner promotion for v3store"
        kind: zap-msg
        in: "etcd 3.5.24 .. etcd 3.5.33"
        needs: ["only in v3store"]

  - id: schema
    severity: fatal
    rank: 18
    role: member
    origin: data
    writers: any
    title: "this etcd version does not support the storage version"
    meaning: >-
      The database was written for another etcd version. The file was restored, or an upgrade or
      downgrade is incomplete.
    remedy: >-
      Run the etcd version that wrote the data.
    details: >-
      You can also run `etcdutl migrate --data-dir COPY --target-version VERSION` on a copy. We
      have not run this command.
    references:
      - "etcd storage/schema/schema.go"
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "Failed to validate schema"
        kind: zap-msg
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: db-tx-closed
    severity: fatal
    rank: 14
    role: member
    origin: other
    writers: any
    title: "etcd used a database transaction that it had closed"
    meaning: >-
      This is a defect in etcd and does not show that the database is damaged. etcd 3.5.0 and
      3.5.1 panic like this when they recover the database from a snapshot at startup.
    remedy: >-
      Start the member again. Then update etcd to the latest patch release, one member at a time.
    explained_by: [disk-full, disk-ro]
    references:
      - "etcd#13494"
      - "etcd#13501"
    texts:
      - text: "panic: assertion failed: tx closed"
        kind: plain

  - id: confstate-missing
    severity: warning
    rank: 80
    role: harmless
    origin: other
    writers: any
    title: "etcd cannot update its storage version: missing confstate information"
    meaning: >-
      etcd 3.6.0 to 3.6.4 look for a database field that is written only when the membership
      changes. A cluster that was created before 3.5 can lack it. The member still serves clients.
    remedy: >-
      Upgrade to etcd 3.6.5 or later, one member at a time. The data is not damaged.
    at_least: 3
    repeats_seconds: 300
    references:
      - "etcd#20494"
      - "etcd#20495"
    texts:
      - text: "cannot detect storage schema version: missing confstate information"
        kind: any
        in: "etcd 3.6.0 .. etcd 3.6.4"
