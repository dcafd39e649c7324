// SPDX-License-Identifier: Apache-2.0

//! Judges by a line's text whether etcd wrote it, or whether it concerns etcd.

/// The Go packages that log in an etcd server. `v3@` and `raft` are the raft library.
const PACKAGES: &[&str] = &[
    "api",
    "apply",
    "auth",
    "backend",
    "bbolt",
    "compactor",
    "discovery",
    "embed",
    "etcd",
    "fileutil",
    "flags",
    "grpclog",
    "lease",
    "membership",
    "mvcc",
    "netutil",
    "osutil",
    "pkg/",
    "raft",
    "schema",
    "snap",
    "storage",
    "traceutil",
    "transport",
    "txn",
    "v2",
    "v3",
    "verify",
    "version",
    "wal",
    "zapgrpc",
];

/// Whether a record's caller or package can be in etcd.
pub(crate) fn is_etcd_source(source: &str) -> bool {
    PACKAGES.iter().any(|name| {
        source.strip_prefix(name).is_some_and(|rest| {
            rest.is_empty()
                || rest.starts_with(['/', '@'])
                || matches!(*name, "etcd" | "raft" | "v2" | "v3" | "pkg/")
        })
    })
}

/// Whether a pod or program with "etcd" in its name only works with etcd, as `etcd-backup` does.
pub fn is_etcd_tool(name: &str) -> bool {
    let rest = name
        .rsplit_once("etcd")
        .map_or("", |(_, rest)| rest.trim_start_matches(['-', '_']));
    [
        "backup", "snapshot", "defrag", "exporter", "operator", "ctl",
    ]
    .iter()
    .any(|it| rest.starts_with(it))
        || name.starts_with("backup")
}

/// Whether the text names etcd's endpoint, pod or data.
pub(crate) fn names_etcd(text: &str) -> bool {
    // The API server calls etcd its storage, and k3s its data store.
    const NAMES: &[&str] = &[
        ":2379",
        ":2380",
        ":2381",
        "Port-23",
        "etcdserver: ",
        "member/snap",
        "member/wal",
        "rafthttp",
        "rejected connection",
        // This is etcd's own wording, unlike Go's other TLS errors.
        "does not match any of DNSNames",
        "storage factory",
        "storage backend",
        "data store",
        "datastore",
    ];
    // A failed request to the API server can name etcd's pod, and says nothing about etcd.
    NAMES.iter().any(|it| text.contains(it))
        || ((["etcd", "Etcd", "ETCD"].iter().any(|it| text.contains(it)))
            && !text.contains("/api/v1/"))
}

/// Whether this is an event about another pod, as `kubectl get events` prints it.
pub(crate) fn names_other_pod(text: &str) -> bool {
    (text.contains(" pod/") || text.contains(" in pod ")) && !names_etcd(text)
}
