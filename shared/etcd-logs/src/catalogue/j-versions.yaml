# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: J
title: "Versions, downgrades, v2 leftovers, storage schema"
signatures:

  - id: ver-downgrade
    severity: fatal
    rank: 18
    title: "this version is older than the cluster"
    cause: "etcd {version} is older than the cluster version {cluster_version}"
    meaning: >-
      The binary is older than the version that the cluster has agreed on.
    remedy: >-
      Start with the cluster's minor version. From 3.6 `etcdctl downgrade enable` allows one
      step back.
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

  - id: ver-remote
    severity: fatal
    rank: 19
    title: "the versions of the members lie too far apart"
    meaning: >-
      The joining binary and the running cluster are more than one minor version apart.
    remedy: >-
      Use the same minor version; upgrade step by step.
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

  - id: ver-leader
    severity: warning
    rank: 81
    title: "the members run different versions"
    meaning: >-
      An upgrade is under way, or one node was upgraded alone.
    remedy: >-
      Finish the upgrade.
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
    title: "data of the v2 API block the start"
    meaning: >-
      etcd 3.6 refuses to start while keys of the old v2 API exist.
    remedy: >-
      On 3.5 run `etcdutl check v2store`, remove the v2 data, let a raft snapshot be written
      (low --snapshot-count), then upgrade.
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
    title: "data of the v2 API exist"
    meaning: >-
      etcd 3.5 warns that keys of the v2 API are left; 3.6 will not start with them.
    remedy: >-
      Remove them before the upgrade to 3.6.
    persists: true
    references:
      - "etcd storage/util.go"
    texts:
      - text: "detected custom v2store content. Etcd v3.5 is the last version allowing to access it using API v2. Please remove the content."
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.6.14"

  - id: v2v3-members
    severity: fatal
    rank: 48
    title: "the two member lists inside etcd differ"
    meaning: >-
      etcd 3.5 keeps its member list in two stores, and they disagree: removed members come
      back after an upgrade. Releases from 3.5.26 on repair it at their start and say so; the
      panic comes only from a check made for tests.
    remedy: >-
      Upgrade to 3.5.26 or later, then compare the serializable `member list` of all members.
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

  - id: schema
    severity: fatal
    rank: 18
    title: "the storage version does not suit the binary"
    meaning: >-
      The database was written for another etcd version: a restored file, or an up- or
      downgrade that stopped half-way.
    remedy: >-
      Use the right binary, or `etcdutl migrate --target-version` on a copy.
    references:
      - "etcd storage/schema/schema.go"
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "Failed to detect storage schema version"
        kind: zap-msg
        in: "etcd 3.6.14 .. etcd 3.7.1"
      - text: "cannot detect storage schema version: {reason:any}"
        kind: any
        in: "etcd 3.6.14 .. etcd 3.7.1"
      - text: "Failed to validate schema"
        kind: zap-msg
        in: "etcd 3.6.14 .. etcd 3.7.1"
