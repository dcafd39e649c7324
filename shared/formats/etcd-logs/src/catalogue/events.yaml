# Lines that mark changes in a member's state. A start prints several lines: one whose step is not
# higher than the previous step begins a new run.
- event: start
  step: 1
  texts:
    - { text: "Starting k3s v", kind: plain }
    - { text: "Starting rke2 v", kind: plain }
- event: start
  step: 2
  texts:
    - { text: "etcd Version: {version:word}", kind: capnslog }
    - { text: "Running: ", kind: zap-msg }
- event: start
  step: 3
  texts:
    - { text: "configuring peer listeners", kind: zap-msg }
    # A start that fails on its flags may print nothing else. Without these texts, its error would be
    # attributed to the previous run, or ignored if that run was shut down.
    - { text: "flag provided but not defined: -", kind: plain }
    - { text: "invalid value {value:quoted} for flag -", kind: plain }
    - { text: "invalid boolean value {value:quoted} for -", kind: plain }
    - { text: "flag needs an argument: -", kind: plain }
    - { text: "error verifying flags, ", kind: capnslog }
    - { text: "failed to verify flags", kind: zap-msg }
    - { text: "is shadowed by corresponding command-line flag", kind: any }
- event: start
  step: 4
  texts:
    - { text: "starting an etcd server", kind: zap-msg }
- event: identity
  texts:
    - { text: "name = {name:any}", kind: capnslog, whole: true }
    - { text: "advertise client URLs = {client_urls:any}", kind: capnslog }
    - { text: "data dir = {data_dir:any}", kind: capnslog }
    - { text: "starting member {member:hex} in cluster {cluster:hex}", kind: capnslog }
    - { text: "restarting member {member:hex} in cluster {cluster:hex}", kind: capnslog }
    - { text: "starting local member", kind: zap-msg }
    - { text: "restarting local member", kind: zap-msg }
    - { text: "starting etcd server", kind: zap-msg }
- event: ready
  texts:
    - { text: "ready to serve client requests", kind: capnslog }
    - { text: "ready to serve client requests", kind: zap-msg }
    # 3.4 with zap says nothing else.
    - { text: "serving client traffic insecurely; this is strongly discouraged!", kind: zap-msg }
    - { text: "serving client traffic securely", kind: zap-msg }
- event: leader
  texts:
    - { text: "elected leader {leader:hex} at term {term:int}", kind: any }
    - { text: "became leader at term {term:int}", kind: any }
    - { text: "changed leader from {from:hex} to {leader:hex} at term {term:int}", kind: any }
# Only a leader sends heartbeats and snapshots.
- event: leader-activity
  texts:
    - { text: "failed to send out heartbeat on time", kind: any }
    - { text: "receiving database snapshot", kind: any }
    - { text: "received and saved database snapshot", kind: any }
    - { text: "saved database snapshot to disk", kind: any }
    - { text: "sending database snapshot", kind: zap-msg }
    - { text: "applying snapshot", kind: zap-msg }
    - { text: "applying snapshot at index ", kind: capnslog }
- event: snapshot-applied
  texts:
    - { text: "applied snapshot", kind: zap-msg }
    - { text: "finished applying incoming snapshot", kind: capnslog }
- event: voters
  texts:
    - { text: "switched to configuration voters=({voters:any})", kind: any }
- event: leaderless
  texts:
    - { text: "lost leader {leader:hex} at term {term:int}", kind: any }
    - { text: "is starting a new election at term {term:int}", kind: any }
    - { text: "no leader at term {term:int}; dropping", kind: any }
    - { text: "sent MsgVote request to", kind: any }
    - { text: "sent MsgPreVote request to", kind: any }
    - { text: "stepped down to follower since quorum is not active", kind: any }
    - { text: "/health false; no leader", kind: any }
    - { text: "/health error; no leader", kind: any }
- event: publish-timeout
  texts:
    - { text: "publish error: etcdserver: request timed out", kind: capnslog }
    - { text: "failed to publish local member to cluster through raft", kind: zap-msg, except: ["server stopped", "request cancelled"] }
- event: peer-active
  texts:
    - { text: "peer {peer:hex} became active", kind: capnslog }
    - { text: "established a TCP streaming connection with peer {peer:hex} (", kind: capnslog }
    - { text: "peer became active", kind: zap-msg }
    - { text: "established TCP streaming connection with remote peer", kind: zap-msg }
- event: peer-removed
  texts:
    - { text: "removed peer {peer:hex}", kind: capnslog }
    - { text: "removed member {peer:hex} from cluster", kind: capnslog }
    - { text: "removed remote peer", kind: zap-msg }
    - { text: "removed member", kind: zap-msg }
- event: disarmed
  texts:
    - { text: "alarm disarmed", kind: any }
    - { text: "alarm {alarm:word} disarmed", kind: capnslog }
    - { text: "Alarms disarmed on etcd server", kind: plain }
    # A member that starts without data has none of the alarms of its predecessor.
    - { text: "starting local member", kind: zap-msg }
    - { text: "starting member {member:hex} in cluster {cluster:hex}", kind: capnslog, whole: true }
- event: entries-discarded
  texts:
    - { text: "discarding uncommitted WAL entries", kind: zap-msg }
    - { text: "discarding {count:int} uncommitted WAL entries", kind: capnslog }
- event: shutdown
  texts:
    - { text: "received {signal:word} signal, shutting down", kind: capnslog }
    - { text: "received signal; shutting down", kind: zap-msg }
    - { text: ".service: Deactivated successfully", kind: plain, needs: ["etcd", "k3s", "rke2"] }
    - { text: ".service: Succeeded", kind: plain, needs: ["etcd", "k3s", "rke2"] }
    - { text: "Stopping k3s.service", kind: plain }
    - { text: "Stopping Lightweight Kubernetes", kind: plain }
    - { text: "the container {container:word} exited with code {code:int}", kind: plain, whole: true, needs: ["code 0", "code 143"] }
- event: exit
  texts:
    - { text: "the container {container:word} exited with code {code:int}", kind: plain, whole: true, except: ["code 0", "code 143"] }
    - text: "ain process exited, code="
      kind: plain
      needs: ["etcd", "k3s", "rke2"]
      except: ["status=0/SUCCESS", "status=15/TERM"]
    - { text: ".service: Failed with result '", kind: plain, needs: ["etcd", "k3s", "rke2"] }
# etcd 3.6 and later do not log that an alarm was disarmed, so the next two events stand in for it.
- event: defragmented
  texts:
    - { text: "finished defragmenting directory", kind: zap-msg }
- event: consistent
  texts:
    - { text: "successfully checked hash on whole cluster", kind: zap-msg }
    # etcd rejects compactions while the CORRUPT alarm is active.
    - { text: "compact tree index", kind: zap-msg }
- event: datastore
  texts:
    - { text: "etcd data store connection OK", kind: plain }
    - { text: "ETCD server is now running", kind: plain }
    - { text: "Connection to etcd is ready", kind: plain }
- event: client-works
  texts:
    # The API server opens its port after it has connected to etcd.
    - { text: "Serving securely on ", kind: plain, needs: [":6443", ":6444", ":8443", ":443"] }
    - { text: "service[etcd](Running): Health check successful", kind: plain }
- event: configured
  texts:
    - { text: "service[etcd](Preparing)", kind: plain }
    - { text: "service[etcd](Running)", kind: plain }
- event: kubelet-started
  texts:
    - { text: "Started kubelet", kind: plain }
- event: pod-starting
  texts:
    # A new kubelet logs this before it reads the manifests, and then repeats any error that remains.
    - { text: "Adding static pod path", kind: plain }
    - { text: "Adding pod path", kind: plain }
    - { text: "Observed pod startup duration", kind: plain }
    - { text: "ContainerStarted", kind: plain }
- event: harmless
  texts:
    # etcd 3.6 retries this until the first raft snapshot exists.
    - { text: "cannot detect storage schema version: missing", kind: any }
    - { text: "missing term information", kind: any }
    - { text: "missing confstate information", kind: any }
    # A learner fails /readyz by design.
    - { text: "[-]non_learner failed", kind: any }
    # The request was refused, and its own signature says why.
    - { text: "Validation on configuration change failed", kind: zap-msg }
- event: platform
  platform: rancher
  texts:
    - { text: "/var/lib/rancher/k3s/", kind: any }
    - { text: "/var/lib/rancher/rke2/", kind: any }
    - { text: "k3s.service", kind: plain }
    - { text: "Lightweight Kubernetes", kind: plain }
    - { text: "rke2-server.service", kind: plain }
    - { text: "this server is a not a member of the etcd cluster", kind: plain }
    - { text: "Failed to test etcd connection", kind: plain }
    - { text: "Failed to test data store connection", kind: plain }
    - { text: "bootstrap data already found", kind: plain }
    - { text: "newer than datastore", kind: plain }
    - { text: "duplicate node name found", kind: plain }
- event: platform
  platform: k0s
  texts:
    - { text: "k0scontroller", kind: plain }
    - { text: "k0s etcd ", kind: plain }
    - { text: "/var/lib/k0s/", kind: any }
# Only pods behind a Service have such peer URLs.
- event: platform
  platform: workload
  texts:
    - { text: ".svc.cluster.local:2380", kind: any }
    - { text: ".svc:2380", kind: any }
    - { text: ".svc.cluster.local:2379", kind: any, needs: ["ClientURLs"] }
    - { text: ".svc:2379", kind: any, needs: ["ClientURLs"] }
    - { text: "-headless.", kind: any, needs: [":2380"] }
    # The pods of Bitnami's chart are named RELEASE-etcd-N.
    - { text: "/bitnami/etcd/", kind: any, needs: ["-etcd-"] }
    - { text: "not adding self to cluster", kind: plain }
    - { text: "/etcd/prestop.sh", kind: plain }
- event: platform
  platform: talos
  texts:
    - { text: "[talos] ", kind: plain }
    - { text: "/system/secrets/", kind: any }
    - { text: "talosctl ", kind: plain }
