# Observations of a cluster. Each rule needs a case with its id that shows its finding. The others are shared, or
# serve refusals.txt. A case begins as a healthy cluster on Docker, and then has:
#
# like: another start, which is `ssh`, `kubeadm`, a case, or a recorded observation in the repository
# size: the number of members, if it is not 3
# down: the members whose requests all fail, by index, with the kind of failure
# set: changes to the observation's JSON, in order. `*` in a path stands for every item of a list.

access-ca:
  down: {0: unknown-ca, 1: unknown-ca, 2: unknown-ca}
  set:
    cluster_id: null
    list_source: {kind: "none"}
    members/*/listed: null
    members/*/process: null

access-client-certificate:
  down: {0: client-certificate, 1: client-certificate, 2: client-certificate}
  set:
    cluster_id: null
    list_source: {kind: "none"}
    members/*/listed: null
    members/*/process: null

access-from-cache:
  down: {0: dial-timeout, 1: dial-timeout, 2: dial-timeout}
  set:
    access/from_cache: 2026-11-21T08:00:00Z
    list_source: {kind: cache}
    members/*/process: null

access-learner:
  size: 1
  set:
    list_source: {kind: none}
    members/0/listed: null
    members/0/process: null
    members/0/member_list: {outcome: not-tried}
    members/0/status/value/is_learner: true
    members/0/linearizable_read: {outcome: failed, error: {kind: unsupported, message: "etcdserver: rpc not supported for learner"}}

access-login-timeout:
  down: {0: auth, 1: auth, 2: auth}
  set:
    members/*/linearizable_read/error: {kind: no-answer, message: the login got no answer within 5 s}
    members/*/process: null

access-needs-node:
  like: shared/decide/diagnosis/src/rules/tests/kubeadm-not-ready.json
  set:
    access/via: "api"
    access/distribution: "k3s"
    members/0: {listed: null, label: "", endpoint: "https://10.78.0.11:2379", status: {outcome: "failed", error: {kind: "client-certificate", message: "rejected"}}, linearizable_read: {outcome: "not-tried"}, serializable_read: {outcome: "not-tried"}, member_list: {outcome: "not-tried"}, alarms: {outcome: "not-tried"}, hash_kv: {outcome: "not-tried"}, http_health: {outcome: "not-tried"}, http_readyz: {outcome: "not-tried"}, metrics: {outcome: "not-tried"}, client_tls: {outcome: "not-tried"}, peer_tls: {outcome: "not-tried"}, process: null, clock_offset_seconds: null, node: null}
    members/1/listed: null
    members/1/label: ""
    members/1/status/error: {kind: "client-certificate", message: "rejected"}
    members/1/linearizable_read: {outcome: "not-tried"}
    members/1/serializable_read: {outcome: "not-tried"}
    members/1/member_list: {outcome: "not-tried"}
    members/1/alarms: {outcome: "not-tried"}
    members/1/http_health: {outcome: "not-tried"}
    members/1/http_readyz: {outcome: "not-tried"}
    members/1/metrics: {outcome: "not-tried"}
    members/1/client_tls: {outcome: "not-tried"}
    members/1/process: null
    members/1/node: null
    members/2: {listed: null, label: "", endpoint: "https://10.78.0.13:2379", status: {outcome: "failed", error: {kind: "client-certificate", message: "rejected"}}, linearizable_read: {outcome: "not-tried"}, serializable_read: {outcome: "not-tried"}, member_list: {outcome: "not-tried"}, alarms: {outcome: "not-tried"}, hash_kv: {outcome: "not-tried"}, http_health: {outcome: "not-tried"}, http_readyz: {outcome: "not-tried"}, metrics: {outcome: "not-tried"}, client_tls: {outcome: "not-tried"}, peer_tls: {outcome: "not-tried"}, process: null, clock_offset_seconds: null, node: null}
    kubernetes/etcd/distribution: "k3s"
    kubernetes/nodes/0/etcd_condition: "True: a voter"
    kubernetes/nodes/1/ready: true
    kubernetes/nodes/1/etcd_condition: "True: a voter"
    kubernetes/nodes/2/etcd_condition: "True: a voter"

access-needs-talosctl:
  like: access-needs-node
  set:
    access/distribution: "talos"
    kubernetes/etcd/distribution: "talos"

access-not-etcd:
  down: {0: not-etcd, 1: not-etcd, 2: not-etcd}
  set:
    cluster_id: null
    list_source: {kind: "none"}
    members/*/listed: null
    members/*/process: null

access-nothing-answers:
  down: {0: dial-timeout, 1: dial-timeout, 2: dial-timeout}
  set:
    cluster_id: null
    list_source: {kind: "none"}
    members/*/listed: null
    members/*/process: null

access-plain-http:
  down: {0: plain-http, 1: plain-http, 2: plain-http}
  set:
    cluster_id: null
    list_source: {kind: "none"}
    members/*/listed: null
    members/*/process: null

access-refused:
  down: {0: refused, 1: refused, 2: refused}
  set:
    cluster_id: null
    list_source: {kind: "none"}
    members/*/listed: null
    members/*/process: null

access-user:
  down: {0: auth, 1: auth, 2: auth}
  set:
    cluster_id: null
    list_source: {kind: "none"}
    members/*/listed: null
    members/*/process: null

address-not-listed:
  down: {2: refused}
  set:
    access/via: "ssh"
    access/flags/0: "--ssh first"
    members/2/listed: null
    members/2/process/state: "exited"
    members/2/process/config/flags/advertise-client-urls: "https://10.0.0.3:2379"
    members/2/process/config/flags/initial-advertise-peer-urls: "https://10.0.0.3:2380"
    members/2/process/host: {addresses: [], certificates: [], settings_files: [], unit: null, kubelet: null, storage: {data_dir: "", wal_dir: null, is_empty: true, ownership: null, file_system: null}}

address-unavailable:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: process, fault: address-unavailable, basis: current, source: "node", message: "this machine does not have the address 10.0.0.9", setting: {name: listen-peer-urls, value: "https://10.0.0.9:2380", place: {path: /etc/etcd.env, line: 3}}}]

alarm-corrupt:
  set:
    members/*/alarms/value: [{member_id: "0", kind: "CORRUPT"}]

alarm-nospace:
  set:
    members/*/alarms/value: [{member_id: "a100000000000002", kind: "NOSPACE"}]

alarm-of-removed-member:
  set:
    members/*/alarms/value: [{member_id: "dead", kind: "CORRUPT"}]

alarm-other:
  set:
    members/*/alarms/value: [{member_id: a100000000000002, kind: OTHER}]

alone:
  size: 1

api-server-down:
  like: member-without-node
  set:
    members/2/node: {name: "n3", addresses: ["10.0.0.3"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}
    kubernetes/reachable: {"Err": "connection refused"}
    kubernetes/nodes/2: {name: "n3", addresses: ["10.0.0.3"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}

applied-lag:
  set:
    members/1/status/value/raft_applied_index: 44999

boot-differs:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: supervisor, fault: boot-differs, basis: current, source: "systemd", message: "a drop-in below /run is lost at a reboot"}]

boot-mount:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: supervisor, fault: boot-mount, basis: current, source: "/etc/fstab", message: 'the device of "/mnt/old" is missing', setting: {name: the mount point, value: "/mnt/old", place: {path: /etc/fstab, line: 5}}}]

cause-unknown:
  set:
    members: []
    cluster_id: null
    list_source: {kind: none}

cert-address:
  down: {1: certificate-name}

cert-ca-not-loaded:
  like: ssh
  set:
    members/0/process/started_at: "2026-11-22T08:00:00Z"
    members/*/process/host/certificates/0/role: "ca"
    members/*/process/host/certificates/0/facts/subject: "CN=kube-ca"
    members/*/process/host/certificates/0/facts/not_before: "2026-11-22T08:00:00Z"
    members/*/process/host/certificates/0/facts/public_key_sha256: "01"
    members/1/process/started_at: "2026-11-22T07:00:00Z"
    members/2/process/started_at: "2026-11-22T08:00:00Z"

cert-empty:
  like: ssh
  down: {0: client-certificate, 1: client-certificate, 2: client-certificate}
  set:
    members/*/process/host/empty_certificates: ["/pki/member.crt"]

cert-expired:
  down: {1: certificate-expired}

cert-expiring:
  set:
    members/1/client_tls/value/chain/0/not_after: "2026-11-23T08:00:00Z"
    members/1/peer_tls/value/chain/0/not_after: "2026-11-23T08:00:00Z"

cert-foreign:
  down: {1: unknown-ca}

cert-not-yet-valid:
  set:
    members/1/client_tls/value/chain/0/not_before: "2026-11-22T08:00:01Z"
    members/1/peer_tls/value/chain/0/not_before: "2026-11-22T08:00:01Z"

cert-usage:
  set:
    members/1/client_tls/value/chain/0/client_auth: false
    members/1/peer_tls/value/chain/0/client_auth: false

certificate-unusable:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: process, fault: certificate-unusable, basis: current, source: "node", message: '"/pki/member.key" is not the key of "/pki/member.crt"'}]

clock-differs:
  set:
    members/0/clock_offset_seconds: 0.0
    members/1/clock_offset_seconds: 0.5
    members/2/clock_offset_seconds: 3.0

cluster-id-mismatch:
  down: {1: other}
  set:
    members/1/process/log: {outcome: "answered", value: {source: "docker logs etcd on ssh://root@10.0.0.2", lines: ["2026-11-22 07:59:58.000000 E | rafthttp: request cluster ID mismatch (got 7b11b47dcc5210c4 want 377139b5dd260e8e)", "2026-11-22 07:59:58.000000 E | rafthttp: request cluster ID mismatch (got 7b11b47dcc5210c4 want 377139b5dd260e8e)"]}, took_ms: 2.0}

cluster-slow:
  set:
    members/*/linearizable_read: {outcome: "failed", error: {kind: "no-answer", message: "no answer within 5 s"}}

cluster-started-anew:
  like: ssh
  size: 1
  set:
    access/notes: ["an earlier run saw another cluster at these addresses: 5c10c47dcc52b411, with 3 members"]

compaction-stopped:
  like: db-growing
  set:
    members/*/metrics/value/now/values/etcd_debugging_mvcc_db_compaction_last: 1795321800.0
    members/*/metrics/value/before/values/etcd_debugging_mvcc_db_compaction_last: 1795321800.0
    members/*/metrics/value/before/values/etcd_debugging_mvcc_keys_total: 1000.0
    members/*/metrics/value/before/values/etcd_mvcc_db_total_size_in_use_in_bytes: 314572800.0

compose-duplicate:
  set:
    members/1/process/compose_project: shop
    members/1/process/compose_duplicates: [etcd-before-20261121T101530Z]

corruption-checks-off:
  set:
    members/1/process/restart_policy: "on-failure"
    members/1/process/config/flags: {"initial-cluster": "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=https://10.0.0.3:2380", "initial-cluster-state": "new", "initial-cluster-token": "etcd-cluster-1", name: "etcd-n2"}

cpu-limit:
  like: tests/fixtures/slow/cpu-limit.json

cpu-starved:
  like: tests/fixtures/slow/slow-sync.json
  set:
    members/*/measurement/has_metrics: false

data-directory-changed:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: mounts, fault: data-directory-changed, basis: current, source: "node", message: 'the next start would use "/data/etcd"', setting: {name: data-dir, value: "/data/etcd", place: {path: /etc/etcd.env, line: 2}}}]

data-displaced:
  set:
    members/1/process/host: {addresses: [], certificates: [], settings_files: [], unit: null, kubelet: null, displaced_database: "/db (deleted)"}

data-elsewhere:
  size: 1
  like: ssh
  set:
    members/0/status/value/header/revision: 2
    members/0/status/value/raft_index: 6
    members/0/status/value/raft_applied_index: 6
    members/0/process/start_chain: {breaks: [], data_home: {kind: "unknown"}, other_data: [{path: "/old", identity: {member: "a100000000000001", cluster: "7b11b47dcc5210c4"}, commit_index: 900, bytes: 0, modified: "2026-11-22T08:00:00Z", correction: null}]}

data-hidden:
  like: ssh
  set:
    members/1/process/start_chain/breaks: [{link: mounts, fault: data-hidden, basis: current, source: "node", message: 'the database that etcd has open is not the one on "/var/lib/etcd"', setting: {name: the mount point, value: "/var/lib/etcd", place: {path: /etc/fstab, line: 4}}}]

data-not-mounted:
  like: unit-stopped
  set:
    members/1/process/start_chain/breaks: [{link: mounts, fault: data-not-mounted, basis: current, source: "/proc/self/mounts", message: 'nothing is mounted at "/var/lib/etcd"', setting: {name: the mount point, value: "/var/lib/etcd", place: {path: /etc/fstab, line: 4}}}]

data-not-on-volume:
  set:
    members/1/process/start_chain: {data_home: {kind: container}}

data-not-persistent:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: mounts, fault: data-not-persistent, basis: current, source: "/proc/self/mounts", message: '"/var/lib/etcd" is a file system in memory'}]

data-of-other-member:
  down: {2: refused}
  set:
    access/via: "ssh"
    access/flags/0: "--ssh first"
    members/2/process/state: "exited"
    members/2/process/config/flags/advertise-client-urls: "https://10.0.0.3:2379"
    members/2/process/config/flags/initial-advertise-peer-urls: "https://10.0.0.3:2380"
    members/2/process/host: {addresses: [], certificates: [], settings_files: [], unit: null, kubelet: null, storage: {data_dir: "", wal_dir: null, is_empty: false, identity: {member: "a100000000000001", cluster: "7b11b47dcc5210c4"}, ownership: null, file_system: null}}

data-unwritable:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: mounts, fault: data-unwritable, basis: current, source: "node", message: 'the user etcd cannot write "/var/lib/etcd/member": permission denied'}]

db-fragmented:
  set:
    members/1/status/value/db_size_bytes: 104857600
    members/1/status/value/db_size_in_use_bytes: 52428800

db-growing:
  set:
    members/*/metrics/value: {url: "", now: {taken_at: "2026-11-22T08:00:00Z", process_start_seconds: 1794974400.0, values: {etcd_debugging_mvcc_compact_revision: 50000.0, etcd_debugging_mvcc_current_revision: 90000.0, etcd_debugging_mvcc_db_compaction_last: 1795334200.0, etcd_debugging_mvcc_keys_total: 1000.0, etcd_mvcc_db_total_size_in_bytes: 419430400.0, etcd_mvcc_db_total_size_in_use_in_bytes: 314572800.0, etcd_mvcc_put_total: 90000.0, etcd_server_quota_backend_bytes: 2147483648.0}}, before: {taken_at: "2026-11-22T07:59:56Z", process_start_seconds: 1794974400.0, values: {etcd_debugging_mvcc_compact_revision: 50000.0, etcd_debugging_mvcc_current_revision: 90000.0, etcd_debugging_mvcc_db_compaction_last: 1795334200.0, etcd_debugging_mvcc_keys_total: 800.0, etcd_mvcc_db_total_size_in_bytes: 419430400.0, etcd_mvcc_db_total_size_in_use_in_bytes: 312475648.0, etcd_mvcc_put_total: 89800.0, etcd_server_quota_backend_bytes: 2147483648.0}}}

db-locked:
  down: {1: no-answer}
  set:
    members/1/process/log: {"outcome": "answered", "value": {"source": "docker logs etcd on ssh://root@10.0.0.2", "lines": ["2026-11-22 07:59:43.251403 I | etcdmain: etcd Version: 3.4.23", "2026-11-22 07:59:53.251403 W | etcdserver: another etcd process is using \"/var/lib/rancher/etcd/member/snap/db\" and holds the file lock, or loading backend file is taking >10 seconds", "2026-11-22 07:59:53.251413 W | etcdserver: waiting for it to exit before starting..."]}, "took_ms": 2.0}

db-near-quota:
  set:
    members/0/status/value/db_size_bytes: 2000000000
    members/0/status/value/db_size_in_use_bytes: 0

defragmenting:
  set:
    members/1/metrics/value/now/values/etcd_disk_defrag_inflight: 1

discovery-left:
  set:
    members/0/process/config/flags/discovery: "https://discovery.etcd.io/s3cr3t"

disk-commit-slow:
  set:
    'members/1/metrics/value/now/values/etcd_disk_backend_commit_duration_seconds_bucket{le="0.512"}': 1900
    'members/1/metrics/value/now/values/etcd_disk_backend_commit_duration_seconds_bucket{le="+Inf"}': 1900
    'members/1/metrics/value/before/values/etcd_disk_backend_commit_duration_seconds_bucket{le="0.512"}': 1000

disk-contended:
  like: tests/fixtures/slow/writer.json

disk-failing:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: mounts, fault: disk-failing, basis: current, source: "the kernel", message: "blk_update_request: I/O error, dev sdb, sector 2048"}]

disk-slow:
  like: tests/fixtures/slow/slow-sync.json

disk-space-low:
  like: ssh
  set:
    members/1/process/log: {outcome: answered, took_ms: 2.0, value: {source: journalctl --unit etcd, lines: ["2026-11-22 07:59:27.101112 W | etcdserver: write /var/lib/etcd/member/snap/db.tmp.1: no space left on device"]}}
    members/1/process/host/storage: {data_dir: /var/lib/etcd, is_empty: false}
    members/1/process/host/storage/file_system: {mount_point: /var, total_bytes: 10000000000, free_bytes: 4000000, is_out_of_inodes: false, largest: [{path: /var/log, bytes: 9000000000}], is_fully_measured: true}

downgrading:
  like: stopped
  set:
    members/0/status/value/version: 3.6.14
    members/2/status/value/version: 3.6.14
    members/0/status/value/downgrade_to: 3.5.0

duplicate-name:
  set:
    members/2/listed/name: "etcd-n1"

duplicate-url:
  set:
    members/2/listed/peer_urls/0: "https://10.0.0.1:2380"

even-voters:
  size: 2

expensive-requests:
  like: tests/fixtures/slow/lists.json

file-descriptors:
  set:
    members/1/metrics/value/now/values/process_open_fds: 820.0
    members/1/metrics/value/before/values/process_open_fds: 0.0

files-damaged:
  like: unit-stopped
  set:
    members/1/process/files: {state: damaged, detail: [page 63 of member/snap/db is referenced twice]}

untested-procedure:
  like: files-damaged
  set:
    access/distribution: "k0s"

first-release-of-3-5:
  like: stopped
  set:
    members/0/status/value/version: 3.5.0
    members/2/status/value/version: 3.5.0

force-new-cluster-left:
  set:
    members/0/process/config/flags/force-new-cluster: "true"

foreign-cluster:
  set:
    members/1/status/value/header/cluster_id: "bad"
    members/1/status/value/header/member_id: "bad2"
    members/1/status/value/leader: "bad2"
    members/1/linearizable_read/value/header: {cluster_id: "bad", member_id: "bad2", revision: 5000, raft_term: 3}
    members/1/serializable_read/value/header: {cluster_id: "bad", member_id: "bad2", revision: 1000, raft_term: 3}

hash-mismatch:
  set:
    members/2/hash_kv/value/hash: 7

hash-not-compared:
  set:
    members/2/hash_kv/value/revision: 991
    members/2/hash_kv/value/hash: 7

health-page:
  set:
    members/1/http_health/value: {url: "https://10.0.0.2:2379/health", status_code: 503, healthy: false, reason: "RANGE ERROR:context deadline exceeded"}

healthy: {}

heartbeats-missed:
  set:
    members/1/metrics/value/now/values/etcd_server_heartbeat_send_failures_total: 90.0

io-limit:
  like: tests/fixtures/slow/slow-sync.json
  set:
    members/*/measurement/node/io_limits: [{file: /sys/fs/cgroup/system.slice/etcd.service/io.max, setting: wiops=20, used_share: 0.98}]

join-stuck:
  like: ssh
  down: {1: refused}
  set:
    members/1/process/kind: "talos-service"
    members/1/process/state: "created"
    members/1/process/error: "error adding member: etcdserver: unhealthy cluster"
    members/1/process/host/storage: {data_dir: /var/lib/etcd, is_empty: true}

kubelet-certificate:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: supervisor, fault: kubelet-certificate, basis: current, source: "node", message: "its client certificate has expired", setting: {name: the kubeconfig, value: "/etc/kubernetes/kubelet.conf"}}]

kubelet-cgroup-driver:
  size: 1
  like: kubeadm
  down: {0: refused}
  set:
    members/0/process/state: "restarting"
    members/0/process/restart_count: 5
    members/0/process/host/kubelet: {last_termination: {exit_code: 0, signal: null, reason: null, message: null, started_at: "2026-11-22T07:57:00Z", finished_at: "2026-11-22T07:59:00Z"}, has_kept_sandbox: false, kubelet_driver: "systemd", runtime_driver: "cgroupfs", probe_ports: []}
    members/0/process/host/storage: {data_dir: "", wal_dir: null, is_empty: false, identity: {member: "a100000000000001", cluster: "7b11b47dcc5210c4"}, raft: {log: "used", commit_index: 0, entry_term: 0, removed_members: [], is_database_read: true, log_reaches_database: true, is_in_leader_log: true}, ownership: null, file_system: null}

kubelet-config:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: supervisor, fault: kubelet-config, basis: current, source: "/var/lib/kubelet/config.yaml", message: "mapping values are not allowed in this context", setting: {name: the file, value: "/var/lib/kubelet/config.yaml", place: {path: /var/lib/kubelet/config.yaml, line: 12}}}]

kubelet-down:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: supervisor, fault: kubelet-down, basis: current, source: "node", message: "no kubelet runs on n2"}]

kubelet-flag:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: supervisor, fault: kubelet-flag, basis: last-attempt, source: "the kubelet's log", message: "unknown flag: --network-plugin", setting: {name: the flag, value: "--network-plugin", place: {path: /var/lib/kubelet/kubeadm-flags.env, line: 1}}}]

kubelet-pod-path:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: supervisor, fault: kubelet-pod-path, basis: current, source: "/var/lib/kubelet/config.yaml", message: 'staticPodPath is "/etc/kubernetes/manifest"', setting: {name: staticPodPath, value: "/etc/kubernetes/manifest", place: {path: /var/lib/kubelet/config.yaml, line: 40}, wanted: /etc/kubernetes/manifests}}]

kubelet-probe:
  like: kubelet-cgroup-driver
  down: {0: refused}
  set:
    members/0/process/host/kubelet/has_kept_sandbox: true
    members/0/process/host/kubelet/runtime_driver: "systemd"

kubelet-stops-etcd:
  like: kubelet-cgroup-driver
  down: {0: refused}
  set:
    members/0/process/host/kubelet/runtime_driver: "systemd"

kubelet-swap:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: supervisor, fault: kubelet-swap, basis: last-attempt, source: "the kubelet's log", message: "running with swap on is not supported"}]

kubelet-without-pod:
  like: kubeadm
  down: {1: refused}
  set:
    members/*/process/host/unit: null
    members/1/process/state: exited
    members/1/process/state_text: no container

latent-damage:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: process, fault: latent-damage, basis: current, source: "node", message: "page 63 of member/snap/db is referenced twice"}]

leader-changes:
  set:
    members/1/metrics/value/now/values/etcd_server_leader_changes_seen_total: 5.0

leaders-differ:
  set:
    members/1/status/value/leader: "a100000000000002"

learner:
  set:
    members/1/listed/is_learner: true
    members/1/status/value/is_learner: true
    members/*/member_list/value/1/is_learner: true

learner-behind:
  like: learner
  set:
    members/1/status/value/raft_index: 1
    members/1/status/value/raft_applied_index: 1

learner-data-differs:
  like: learner

learner-full:
  like: learner
  set:
    members/1/status/value/db_size_bytes: 2100000000

learner-present:
  set:
    access/via: "ssh"
    access/flags/0: "--ssh first"
    members/2/listed/is_learner: true
    members/2/process/started_at: "2026-11-22T08:00:00Z"

learner-stalled:
  set:
    members/1/listed/is_learner: true

log-differs:
  like: ssh
  size: 1
  set:
    members/0/process/host/log_gap: Proved

majority-started-over:
  down: {2: refused}
  set:
    members/2/listed/client_urls: []
    members/2/process/state: "exited"

manifest-extra:
  like: pod-probes-fail
  set:
    members/0/process/pod/events: []
    manifest_folders: [{node: "n2", path: "/etc/kubernetes/manifests", files: [{name: "a.yaml", config: {flags: {"experimental-initial-corrupt-check": "true", "initial-cluster": "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=https://10.0.0.3:2380", "initial-cluster-state": "new", "initial-cluster-token": "etcd-cluster-1", name: "etcd-n2"}, config_file: null}, problem: null}, {name: "b.yaml", config: {flags: {"experimental-initial-corrupt-check": "true", "initial-cluster": "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=https://10.0.0.3:2380", "initial-cluster-state": "new", "initial-cluster-token": "etcd-cluster-1", name: "etcd-n2"}, config_file: null}, problem: null}]}]

manifest-moved:
  like: kubelet-without-pod
  set:
    members/1/process/host/moved_manifests:
      - {path: /root/etcd.yaml, image: "registry.k8s.io/etcd:3.5.21-0", data_dir: /var/lib/etcd, identity: {member: a100000000000002, cluster: 7b11b47dcc5210c4}}
      - {path: /tmp/etcd.yaml, image: "registry.k8s.io/etcd:3.5.16-0", data_dir: /var/lib/etcd-old}

manifest-not-applied:
  like: manifest-extra
  set:
    manifest_folders/0/files: [{name: "etcd.yaml", config: {flags: {"experimental-initial-corrupt-check": "true", "initial-cluster": "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=https://10.0.0.3:2380", "initial-cluster-state": "new", "initial-cluster-token": "etcd-cluster-1", name: "etcd-n2", "quota-backend-bytes": "8589934592", "root-password": "hunter2"}, config_file: null}, problem: null}]

manifest-unreadable:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: definition, fault: manifest-unreadable, basis: current, source: "/etc/kubernetes/manifests/etcd.yaml", message: "did not find expected key", setting: {name: the file, value: "/etc/kubernetes/manifests/etcd.yaml", place: {path: /etc/kubernetes/manifests/etcd.yaml, line: 21}}}]

member-connection-breaks:
  down: {1: other}
  set:
    members/1/process: null

member-error:
  down: {1: server}
  set:
    members/1/process: null

member-left-out:
  like: ssh
  size: 1
  set:
    members/0/process/host/former_voters:
      - {id: a100000000000001, name: etcd-n1, peer_urls: ["https://10.0.0.1:2380"], client_urls: [], is_learner: false}
      - {id: a100000000000002, name: etcd-n2, peer_urls: ["https://10.0.0.2:2380"], client_urls: [], is_learner: false}

member-lists-differ:
  set:
    members/1/member_list/value: [{id: "a100000000000001", name: "etcd-n1", peer_urls: ["https://10.0.0.1:2380"], client_urls: ["https://10.0.0.1:2379"], is_learner: false}, {id: "a100000000000002", name: "etcd-n2", peer_urls: ["https://10.0.0.2:2380"], client_urls: ["https://10.0.0.2:2379"], is_learner: false}]

member-moved:
  size: 1
  like: ssh
  set:
    members/0/listed/peer_urls/0: "http://localhost:2380"

member-name-unresolved:
  down: {1: dns}
  set:
    members/1/process: null

member-no-answer:
  down: {1: no-answer}

member-not-asked:
  down: {1: refused, 2: refused}
  set:
    members/1/listed/client_urls/0: "https://127.0.0.1:2379"
    members/1/process: null
    members/2/listed/client_urls/0: "https://127.0.0.1:2379"
    members/2/process: null

member-not-etcd:
  down: {1: not-etcd}

member-plain-http:
  down: {1: plain-http}

member-refused:
  down: {2: refused}

member-slow:
  like: tests/fixtures/slow/loss.json
  set:
    members/*/measurement/node: null
    members/*/measurement/links: []

member-tls:
  down: {1: tls}

member-unreachable:
  down: {0: dial-timeout}

member-unstarted:
  size: 4
  down: {1: dial-timeout}
  set:
    members/0/member_list/value/1/name: ""
    members/1/listed/name: ""
    members/1/process: null
    members/2/member_list/value/1/name: ""
    members/3/member_list/value/1/name: ""

member-without-node:
  set:
    members/0/node: {name: "n1", addresses: ["10.0.0.1"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}
    members/1/node: {name: "n2", addresses: ["10.0.0.2"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}
    kubernetes: {server: "https://10.0.0.1:6443", context: null, version: null, reachable: {"Ok": null}, etcd: null, nodes: [{name: "n1", addresses: ["10.0.0.1"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}, {name: "n2", addresses: ["10.0.0.2"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}], notes: []}

memory-paging:
  like: tests/fixtures/slow/slow-sync.json
  set:
    members/*/measurement/node/memory_pressure_share: 0.4
    members/*/measurement/node/major_faults_per_second: 300.0

no-leader:
  set:
    members/1/status/value/leader: "0"

no-quorum-read:
  set:
    members/2/linearizable_read: {outcome: "failed", error: {kind: "no-answer", message: "no answer within 5 s"}}

node-down-with-member:
  like: shared/decide/diagnosis/src/rules/tests/kubeadm-not-ready.json

node-not-ready:
  down: {1: dial-timeout}
  set:
    members/1/process: null
    kubernetes: {server: "", context: null, version: null, reachable: null, etcd: null, nodes: [{name: "n2", addresses: ["10.9.0.1"], roles: [], ready: null, pressures: [], unschedulable: false, machine: {namespace: "prod", name: "cp-x7"}}], notes: []}

node-pressure:
  like: member-without-node
  set:
    members/2/node: {name: "n3", addresses: ["10.0.0.3"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}
    kubernetes/nodes/1/ready: null
    kubernetes/nodes/2: {name: "n3", addresses: ["10.0.0.3"], roles: ["controlplane", "etcd"], ready: true, pressures: [{kind: "DiskPressure", message: "kubelet has disk pressure", since: null}], unschedulable: false}

node-without-member:
  like: member-without-node
  set:
    members/2/node: {name: "n3", addresses: ["10.0.0.3"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}
    kubernetes/nodes/2: {name: "n3", addresses: ["10.0.0.3"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}
    kubernetes/nodes/3: {name: "n4", addresses: ["10.0.0.4"], roles: ["controlplane", "etcd"], ready: true, pressures: [], unschedulable: false}

not-enabled:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: supervisor, fault: not-enabled, basis: current, source: "systemd", message: "etcd.service is disabled", setting: {name: the service, value: "etcd.service"}}]

one-voter-and-a-stranger:
  size: 2
  down: {1: refused}
  set:
    members/0/status/value/version: 3.5.16
    members/0/member_list/value: [{id: a100000000000001, name: etcd-n1, peer_urls: ["https://10.0.0.1:2380"], client_urls: ["https://10.0.0.1:2379"], is_learner: false}]
    members/1/listed: null
    members/1/process/state: exited

optional-fields:
  like: disk-space-low
  set:
    access/without_process: [etcd-n3]
    access/failed_logins: [{destination: root@10.0.0.3, names: [etcd-n3], message: Permission denied, jump_host: bastion}]
    contents: {current_bytes: 1000, history_bytes: 2000, text: Events fill it., delete: [kubectl delete events --all]}
    unfinished_runs: [{id: 20261122T070000Z-n2-1, title: the replacement of etcd-n2, member: etcd-n2, state: interrupted}]
    members/0/process/files: {state: sound}
    members/2/process/files: {state: not-checked, detail: the check timed out}
    members/1/history_hashes: [{header: {cluster_id: 7b11b47dcc5210c4, member_id: a100000000000002, revision: 1000, raft_term: 3}, revision: 900, hash: 7, compact_revision: 500}]
    members/1/process/exit_code: 0
    members/1/process/error: the last start failed
    members/1/process/finished_at: 2026-11-13T07:59:00Z
    members/1/process/config/config_file: /etc/etcd.yaml
    members/1/process/limits: [{resource: memory, setting: MemoryMax=1G, source: etcd.service}]
    members/1/process/start_chain: {node_events: [{kind: unclean-boot, message: recovering journal}], unchecked: [{check: mounts, reason: timed out}]}
    members/1/process/host/storage/wal_dir: /wal
    members/1/process/host/storage/ownership: {user: etcd, trees: [/var/lib/etcd], obstacle: {path: /wal, owner: root, mode: 448}}

pause-image:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: runtime, fault: pause-image, basis: last-attempt, source: "the kubelet's log", message: 'failed to get sandbox image "registry.k8s.io/pause:3.10"'}]

peer-blocked:
  like: tests/fixtures/slow/block.json

peer-disconnected:
  set:
    'members/0/metrics/value/now/values/etcd_network_active_peers{Local="a100000000000001",Remote="a100000000000002"}': 0.0

peer-mtu:
  like: tests/fixtures/slow/mtu.json

peer-packet-loss:
  like: tests/fixtures/slow/loss.json

peer-refused:
  like: tests/fixtures/slow/refuse.json

peer-slow:
  set:
    'members/0/metrics/value/now/values/etcd_network_peer_round_trip_time_seconds_bucket{To="a100000000000002",le="+Inf"}': 2.0
    'members/0/metrics/value/now/values/etcd_network_peer_round_trip_time_seconds_bucket{To="a100000000000002",le="0.1024"}': 0.0
    'members/0/metrics/value/now/values/etcd_network_peer_round_trip_time_seconds_bucket{To="a100000000000002",le="0.2048"}': 2.0

pod-cannot-start:
  like: member-without-node
  down: {1: refused}
  set:
    members/*/process/kind: "pod"
    members/0/process/name: "kube-system/etcd-n1"
    members/0/process/node: "n1"
    members/0/process/state_text: "Running"
    members/0/process/pod: {phase: "Running", reason: null, message: null, ready: true, mirror: true, deleting: false, last_termination: null, events: []}
    members/0/node/roles: ["control-plane"]
    members/1/process/name: "kube-system/etcd-n2"
    members/1/process/node: "n2"
    members/1/process/state: "created"
    members/1/process/state_text: "ContainerCreating"
    members/1/process/started_at: null
    members/1/process/pod: {phase: "Running", reason: null, message: null, ready: true, mirror: true, deleting: false, last_termination: null, events: [{reason: "FailedMount", message: "hostPath type check failed: /etc/kubernetes/pki/etcd is not a directory", count: 7, last_at: "2026-11-22T07:58:00Z"}]}
    members/1/node/roles: ["control-plane"]
    members/2/process/name: "kube-system/etcd-n3"
    members/2/process/node: "n3"
    members/2/process/state_text: "Running"
    members/2/process/pod: {phase: "Running", reason: null, message: null, ready: true, mirror: true, deleting: false, last_termination: null, events: []}
    members/2/node: {name: "n3", addresses: ["10.0.0.3"], roles: ["control-plane"], ready: true, pressures: [], unschedulable: false}
    kubernetes/etcd: {source: "kubeadm", what: "kubeadm static pods", static_pods: true, distribution: "kubeadm"}
    kubernetes/nodes/0/roles: ["control-plane"]
    kubernetes/nodes/1/roles: ["control-plane"]
    kubernetes/nodes/2: {name: "n3", addresses: ["10.0.0.3"], roles: ["control-plane"], ready: true, pressures: [], unschedulable: false}

pod-image:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: program, fault: pod-image, basis: current, source: "the container runtime", message: '"registry.k8s.io/etcd:3.6.99-0" is not on the node, and has not been pulled so far', setting: {name: image, value: "registry.k8s.io/etcd:3.6.99-0", place: {path: /etc/kubernetes/manifests/etcd.yaml, line: 35}}}]

pod-missing:
  like: replica-down
  set:
    members/1/process: null
    kubernetes/etcd/stateful_set/missing_pods: [etcd-1]

pod-not-a-member:
  like: replica-down
  set:
    members/1/listed: null
    members/1/process/state: exited
    members/1/process/state_text: Error
    members/1/process/pod/phase: Running
    members/0/member_list/value: &without_1 [{id: a100000000000001, name: etcd-0, peer_urls: ["https://10.0.0.1:2380"], client_urls: ["https://10.0.0.1:2379"], is_learner: false}, {id: a100000000000003, name: etcd-2, peer_urls: ["https://10.0.0.3:2380"], client_urls: ["https://10.0.0.3:2379"], is_learner: false}]
    members/2/member_list/value: *without_1

pod-pending:
  like: replica-down
  set:
    members/1/process/pod/replica/unscheduled: "0/3 nodes are available: 3 Insufficient memory."

pod-probes-fail:
  like: member-without-node
  set:
    members/*/process/kind: "pod"
    members/0/process/name: "kube-system/etcd-n1"
    members/0/process/node: "n1"
    members/*/process/state_text: "Running"
    members/0/process/pod: {phase: "Running", reason: null, message: null, ready: true, mirror: true, deleting: false, last_termination: null, events: [{reason: "Unhealthy", message: "Startup probe failed: HTTP probe failed with statuscode: 503", count: 3, last_at: "2026-11-22T07:58:00Z"}]}
    members/0/node/roles: ["control-plane"]
    members/1/process/name: "kube-system/etcd-n2"
    members/1/process/node: "n2"
    members/1/process/pod: {phase: "Running", reason: null, message: null, ready: true, mirror: true, deleting: false, last_termination: null, events: []}
    members/1/node/roles: ["control-plane"]
    members/2/process/name: "kube-system/etcd-n3"
    members/2/process/node: "n3"
    members/2/process/pod: {phase: "Running", reason: null, message: null, ready: true, mirror: true, deleting: false, last_termination: null, events: []}
    members/2/node: {name: "n3", addresses: ["10.0.0.3"], roles: ["control-plane"], ready: true, pressures: [], unschedulable: false}
    kubernetes/etcd: {source: "kubeadm", what: "kubeadm static pods", static_pods: true, distribution: "kubeadm"}
    kubernetes/nodes/0/roles: ["control-plane"]
    kubernetes/nodes/1/roles: ["control-plane"]
    kubernetes/nodes/2: {name: "n3", addresses: ["10.0.0.3"], roles: ["control-plane"], ready: true, pressures: [], unschedulable: false}

pod-rejected:
  down: {2: refused}
  set:
    access/via: "ssh"
    access/flags/0: "--ssh first"
    members/2/process/kind: "pod"
    members/2/process/node: "n3"
    members/2/process/state: "exited"
    members/2/process/config/flags/advertise-client-urls: "https://10.0.0.3:2379"
    members/2/process/config/flags/initial-advertise-peer-urls: "https://10.0.0.3:2380"
    members/2/process/pod: {phase: "Failed", reason: "Evicted", message: null, ready: null, mirror: false, deleting: false, last_termination: null, events: []}
    members/2/process/host: {addresses: [], certificates: [], settings_files: [], unit: null, kubelet: null, storage: {data_dir: "", wal_dir: null, is_empty: false, identity: {member: "a100000000000003", cluster: "7b11b47dcc5210c4"}, raft: {log: "used", commit_index: 50000, entry_term: 3, removed_members: ["dead", "a100000000000001"], is_database_read: true, log_reaches_database: true, is_in_leader_log: true}, ownership: null, file_system: null}}

pod-termination-message:
  like: pod-probes-fail
  down: {1: refused}
  set:
    members/0/process/pod/events: []
    members/1/process/state: "restarting"
    members/1/process/pod/last_termination: {"exit_code": 127, "signal": null, "reason": "ContainerCannotRun", "message": "exec: \"etcdd\": executable file not found", "finished_at": null}

process-created:
  down: {1: refused}
  set:
    members/1/process/state: "created"

process-exited:
  down: {1: refused}
  set:
    members/1/process/state: "exited"

process-not-a-member:
  size: 2
  down: {1: no-answer}
  set:
    cluster_id: "1134898d3d8c0abe"
    members/0/status/value/header/cluster_id: "1134898d3d8c0abe"
    members/0/linearizable_read/value/header/cluster_id: "1134898d3d8c0abe"
    members/0/serializable_read/value/header/cluster_id: "1134898d3d8c0abe"
    members/1/listed: null

process-oom:
  down: {1: refused}
  set:
    members/1/process/state: "exited"
    members/1/process/oom_killed: true

process-paused:
  down: {2: no-answer}
  set:
    members/2/process/state: "paused"

process-restarting:
  down: {1: refused}
  set:
    members/1/process/state: "restarting"

process-restarts:
  set:
    members/1/process/restart_count: 5
    members/1/process/started_at: "2026-11-22T07:59:00Z"

process-unclear:
  set:
    members/1/listed/name: "twin"
    members/1/process: null
    members/2/listed/name: "twin"
    members/2/process: null
    members/3: {listed: null, label: "twin", endpoint: "https://10.0.0.3:2379", status: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, linearizable_read: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, serializable_read: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, member_list: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, alarms: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, hash_kv: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, http_health: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, http_readyz: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, metrics: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, client_tls: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, peer_tls: {outcome: "failed", error: {kind: "refused", message: "Refused at https://10.0.0.3:2379"}}, process: {kind: "docker-container", name: "etcd", id: "c3", seen_on: "ssh://root@10.0.0.3", node: null, image: "rancher/coreos-etcd:v3.4.23", state: "exited", state_text: "Up 9 days", exit_code: null, oom_killed: false, restart_count: 0, started_at: "2026-11-13T08:00:00Z", finished_at: null, error: null, restart_policy: "always", config: {flags: {"experimental-initial-corrupt-check": "true", "initial-cluster": "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=https://10.0.0.3:2380", "initial-cluster-state": "new", "initial-cluster-token": "etcd-cluster-1", name: "twin"}, config_file: null}, log: {outcome: "not-tried"}}, clock_offset_seconds: null, node: null}

program-missing:
  like: unit-stopped
  set:
    members/1/process/start_chain/breaks: [{link: program, fault: program-missing, basis: current, source: "node", message: '"/usr/local/bin/etcd" does not exist', setting: {name: ExecStart, value: "/usr/local/bin/etcd", place: {path: /etc/systemd/system/etcd.service, line: 9}}}]

program-version:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: program, fault: program-version, basis: current, source: "node", message: '"/usr/local/bin/etcd" is now etcd 3.4.23, but the cluster runs 3.5'}]

proposals-failed:
  set:
    members/1/metrics/value/now/values/etcd_server_proposals_failed_total: 301.0

proposals-pending:
  set:
    members/1/metrics/value/now/values/etcd_server_proposals_pending: 6.0
    members/1/metrics/value/before/values/etcd_server_proposals_pending: 1.0

quorum-lost:
  set:
    members/*/status/value/raft_term: 4
    members/0/linearizable_read: {outcome: "failed", error: {kind: "no-leader", message: "etcdserver: request timed out"}}
    members/1/linearizable_read: {outcome: "failed", error: {kind: "no-answer", message: "no answer within 5 s"}}
    members/2/linearizable_read: {outcome: "failed", error: {kind: "no-answer", message: "no answer within 5 s"}}

raft-lag:
  set:
    members/1/status/value/raft_index: 44000
    members/1/status/value/raft_applied_index: 44000

readyz-page:
  set:
    members/1/http_readyz/value: {url: "https://10.0.0.2:2379/readyz", status_code: 503, healthy: false, reason: "[-]data_corruption failed"}

refused-certificate-address:
  set:
    members/1/peer_tls/value/verified: {"Err": "the certificate was not signed by the CA given"}

refused-change-would-be-refused:
  down: {1: dial-timeout, 2: refused}

refused-defrag-defect:
  set:
    members/1/status/value/version: "3.4.3"
    members/1/process/kind: "pod"

refused-duplicate-names:
  set:
    members/1/status/value/header/cluster_id: "bad"
    members/1/status/value/header/member_id: "bad2"
    members/1/status/value/leader: "bad2"
    members/1/linearizable_read/value/header: {cluster_id: "bad", member_id: "bad2", revision: 1000, raft_term: 3}
    members/1/serializable_read/value/header: {cluster_id: "bad", member_id: "bad2", revision: 1000, raft_term: 3}
    members/2/listed/name: "etcd-n2"

refused-hash-unequal:
  set:
    members/1/hash_kv/value/hash: 6
    members/2/hash_kv/value/hash: 7

refused-nospace:
  set:
    access/distribution: "k3s"
    members/*/status/value/db_size_bytes: 2147487744
    members/*/status/value/db_size_in_use_bytes: 2147483648
    members/*/status/value/db_size_quota_bytes: 2147483648
    members/*/alarms/value: [{member_id: "a100000000000002", kind: "NOSPACE"}]
    members/0/hash_kv/value/compact_revision: 999
    contents: {current_bytes: 100, history_bytes: 5, text: "", delete: ["kubectl delete reports --all"]}

refused-not-ours-to-change:
  down: {1: dial-timeout}
  set:
    access/distribution: "k0s"
    members/1/process: null

refused-over-quota:
  set:
    members/2/status/value/db_size_bytes: 1992294400

refused-process-paused:
  down: {1: no-answer}
  set:
    members/1/process/state: "paused"

refused-quorum-lost:
  down: {0: refused, 1: refused, 2: refused}

refused-start-unsafe:
  size: 1
  down: {0: no-answer}

refused-survivor-force-new-cluster:
  down: {1: refused, 2: refused}
  set:
    members/0/member_list/value: [{id: "a100000000000001", name: "etcd-n1", peer_urls: ["https://10.0.0.1:2380"], client_urls: ["https://10.0.0.1:2379"], is_learner: false}]
    members/0/process/config/flags/force-new-cluster: "true"
    members/1/listed: null
    members/1/process/state: "exited"
    members/2/listed: null
    members/2/process/state: "exited"

refused-unstarted-member:
  set:
    members/3: {listed: {id: "a100000000000004", name: "", peer_urls: ["https://10.0.0.4:2380"], client_urls: [], is_learner: true}, label: "https://10.0.0.4:2380", endpoint: null, status: {outcome: "not-tried"}, linearizable_read: {outcome: "not-tried"}, serializable_read: {outcome: "not-tried"}, member_list: {outcome: "not-tried"}, alarms: {outcome: "not-tried"}, hash_kv: {outcome: "not-tried"}, http_health: {outcome: "not-tried"}, http_readyz: {outcome: "not-tried"}, metrics: {outcome: "not-tried"}, client_tls: {outcome: "not-tried"}, peer_tls: {outcome: "not-tried"}, process: null, clock_offset_seconds: null, node: null}

replica-down:
  like: stateful-set
  down: {1: refused}
  set:
    members/1/process/state: created
    members/1/process/state_text: Pending
    members/1/process/pod/phase: Pending
    members/1/process/pod/ready: false

restart-policy:
  set:
    members/1/process/restart_policy: "no"

restored-separately:
  like: ssh
  down: {2: dial-timeout}
  set:
    members/0/member_list/value: [{id: "a100000000000001", name: "etcd-n1", peer_urls: ["https://10.0.0.1:2380"], client_urls: ["https://10.0.0.1:2379"], is_learner: false}]
    members/1/listed: null
    members/1/linearizable_read/value/header/revision: 1001
    members/1/member_list/value: [{id: "a100000000000002", name: "etcd-n2", peer_urls: ["https://10.0.0.2:2380"], client_urls: ["https://10.0.0.2:2379"], is_learner: false}]
    members/2/listed: null

revision-mismatch:
  set:
    members/1/status/value/header/revision: 995
    members/1/hash_kv/value/header/revision: 995

rollout-stuck:
  like: pod-pending
  set:
    kubernetes/etcd/stateful_set/is_rolling_out: true

runtime-config:
  like: kubeadm
  set:
    members/1/process/start_chain/dormant: [{link: runtime, fault: runtime-config, basis: current, source: "node", message: "containerd cannot parse its configuration", setting: {name: the file, value: "/etc/containerd/config.toml"}}]

runtime-down:
  like: kubelet-without-pod
  set:
    members/1/process/start_chain/breaks: [{link: runtime, fault: runtime-down, basis: current, source: "node", message: "containerd.service is not running", setting: {name: the service, value: "containerd.service"}}]

server-not-running:
  like: ssh
  set:
    access/distribution: rke2
    members/1/process/failing_unit: {name: rke2-server.service, state_text: activating (auto-restart), signature: bootstrap-token}

service-unpublished:
  like: replica-down
  set:
    kubernetes/etcd/stateful_set/unpublished_service: etcd-headless

settings-rejected:
  like: ssh
  set:
    members/1/process/start_chain/dormant: [{link: process, fault: settings-rejected, basis: current, source: "node", message: "flag provided but not defined: -enable-v3"}]

several-clusters:
  size: 2
  set:
    members/0/member_list/value: [{id: "a100000000000001", name: "etcd-n1", peer_urls: ["https://10.0.0.1:2380"], client_urls: ["https://10.0.0.1:2379"], is_learner: false}]
    members/1/listed: null
    members/1/member_list/value: [{id: "a100000000000002", name: "etcd-n2", peer_urls: ["https://10.0.0.2:2380"], client_urls: ["https://10.0.0.2:2379"], is_learner: false}]
    members/1/process: null

single-voter:
  size: 1

slow-applies:
  set:
    members/1/metrics/value/now/values/etcd_server_slow_apply_total: 4.0
    members/1/metrics/value/before/values/etcd_server_slow_apply_total: 3.0

slow-earlier:
  set:
    members/1/process/log: {"outcome": "answered", "value": {"source": "docker logs etcd on ssh://root@10.0.0.2", "lines": ["{\"level\":\"warn\",\"ts\":\"2026-11-22T07:59:00.000Z\",\"caller\":\"a/b.go:1\",\"msg\":\"slow fdatasync\",\"took\":\"2s\"}", "{\"level\":\"warn\",\"ts\":\"2026-11-22T07:59:00.000Z\",\"caller\":\"a/b.go:1\",\"msg\":\"slow fdatasync\",\"took\":\"2s\"}", "{\"level\":\"warn\",\"ts\":\"2026-11-22T07:59:00.000Z\",\"caller\":\"a/b.go:1\",\"msg\":\"slow fdatasync\",\"took\":\"2s\"}", "{\"level\":\"warn\",\"ts\":\"2026-11-22T07:59:00.000Z\",\"caller\":\"a/b.go:1\",\"msg\":\"slow fdatasync\",\"took\":\"2s\"}", "{\"level\":\"warn\",\"ts\":\"2026-11-22T07:59:00.000Z\",\"caller\":\"a/b.go:1\",\"msg\":\"slow fdatasync\",\"took\":\"2s\"}"]}, "took_ms": 2.0}

split-cluster:
  set:
    members/*/status/value/leader: "a100000000000002"
    members/0/linearizable_read: {outcome: "failed", error: {kind: "no-answer", message: "timed out"}}
    members/0/member_list/value: [{id: "a100000000000001", name: "etcd-n1", peer_urls: ["https://10.0.0.1:2380"], client_urls: ["https://10.0.0.1:2379"], is_learner: false}]

start-failed:
  like: unit-stopped
  set:
    members/1/process/start_chain/breaks: [{link: process, fault: start-failed, basis: last-attempt, source: "systemd", message: 'etcd.service failed with the result "resources"'}]

stateful-set:
  set:
    access: {via: api-portforward, source: StatefulSet db/etcd, flags: [--namespace db], notes: []}
    kubernetes: {server: "https://10.0.0.100:6443", reachable: {Ok: null}, nodes: [], notes: []}
    kubernetes/etcd: {source: stateful-set, what: StatefulSet db/etcd, static_pods: false, stateful_set: {namespace: db, name: etcd, replicas: 3}}
    members/*/process/kind: pod
    members/*/process/state_text: Running
    members/*/process/pod: {phase: Running, ready: true, mirror: false, deleting: false, replica: {}}
    members/0/label: etcd-0
    members/0/listed/name: etcd-0
    members/*/member_list/value/0/name: etcd-0
    members/0/process/name: db/etcd-0
    members/0/process/config/flags/name: etcd-0
    members/0/process/pod/replica/claim: data-etcd-0
    members/1/label: etcd-1
    members/1/listed/name: etcd-1
    members/*/member_list/value/1/name: etcd-1
    members/1/process/name: db/etcd-1
    members/1/process/config/flags/name: etcd-1
    members/1/process/pod/replica/claim: data-etcd-1
    members/2/label: etcd-2
    members/2/listed/name: etcd-2
    members/*/member_list/value/2/name: etcd-2
    members/2/process/name: db/etcd-2
    members/2/process/config/flags/name: etcd-2
    members/2/process/pod/replica/claim: data-etcd-2

stateful-set-unreadable:
  like: replica-down
  set:
    kubernetes/etcd/stateful_set/exclusion: {reason: unreadable, detail: your account may not get statefulsets}

static-pod-missing:
  like: pod-probes-fail
  down: {2: refused}
  set:
    members/0/process/pod/events: []
    members/2/process: null

stopped:
  down: {1: refused}
  set:
    members/1/process/state: exited
    members/1/process/state_text: Exited (0) 2 hours ago
    members/1/process/exit_code: 0

storage-version-skew:
  set:
    members/0/status/value/storage_version: "3.6.0"
    members/1/status/value/storage_version: "3.6.0"
    members/2/status/value/storage_version: "3.5.0"

terms-differ:
  set:
    members/1/status/value/raft_term: 4

too-many-voters:
  size: 9

unit-blocked:
  like: unit-stopped
  set:
    members/1/process/start_chain/breaks: [{link: supervisor, fault: unit-blocked, basis: current, source: "systemd", message: "rescue-etcd.service is active, and conflicts with it", setting: {name: Conflicts, value: "rescue-etcd.service", place: {path: /etc/systemd/system/etcd.service, line: 3}}}]

unit-file-missing:
  like: unit-stopped
  set:
    members/1/process/start_chain/breaks: [{link: definition, fault: unit-file-missing, basis: current, source: "node", message: '"/etc/etcd.env" does not exist', setting: {name: EnvironmentFile, value: "/etc/etcd.env", place: {path: /etc/systemd/system/etcd.service, line: 7}}}]

unit-invalid:
  like: unit-stopped
  set:
    members/1/process/start_chain/breaks: [{link: definition, fault: unit-invalid, basis: current, source: "systemd", message: "Unit configuration has fatal error, unit will not be started.", setting: {name: the unit, value: "/etc/systemd/system/etcd.service", place: {path: /etc/systemd/system/etcd.service, line: 9}}}]

unit-prestart:
  like: unit-stopped
  set:
    members/1/process/start_chain/breaks: [{link: supervisor, fault: unit-prestart, basis: current, source: "systemd", message: '"/usr/local/bin/prepare" ended with status 1', setting: {name: ExecStartPre, value: "/usr/local/bin/prepare", place: {path: /etc/systemd/system/etcd.service, line: 8}}}]

unit-stopped:
  like: ssh
  down: {1: refused}
  set:
    members/1/process/state: exited
    members/1/process/state_text: failed (exit-code)

version-data-inconsistency:
  set:
    members/*/status/value/version: "3.5.2"

version-end-of-life:
  set:
    members/*/status/value/version: "3.4.23"

version-too-new:
  set:
    members/*/status/value/version: "3.8.0-alpha.0"

version-removal-panic:
  set:
    members/*/status/value/version: "3.6.3"

version-skew:
  set:
    members/2/status/value/version: "3.6.14"

version-skew-wide:
  set:
    members/2/status/value/version: "3.7.1"

version-unknown:
  like: stopped
  set:
    members/0/status/value/version: ""
    members/2/status/value/version: ""

volume-full:
  like: replica-down
  set:
    members/1/process/state: restarting
    members/1/process/state_text: CrashLoopBackOff
    members/1/process/pod/phase: Running
    members/1/process/log: {outcome: answered, took_ms: 2.0, value: {source: kubectl logs etcd-1, lines: ["2026-11-22 07:59:27.101112 C | etcdserver: open /data/member/wal/0.tmp: no space left on device"]}}

volume-nearly-full:
  like: stateful-set
  set:
    members/1/process/pod/replica/volume: {source: kubelet, total_bytes: 1073741824, free_bytes: 52428800}

volume-unbound:
  like: replica-down
  set:
    members/1/process/pod/replica/unbound_phase: Lost

wrong-member:
  set:
    members/2/linearizable_read/value/header/member_id: "a100000000000002"
