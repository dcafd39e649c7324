# Lines that mark changes in a member's state. A start prints several lines: one whose step is not
# higher than the previous step begins a new run.
- event: start
  step: 1
  texts:
    - { text: "etcd Version: {version:word}", kind: capnslog }
    - { text: "Running: ", kind: zap-msg }
- event: start
  step: 2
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
  step: 3
  texts:
    - { text: "starting an etcd server", kind: zap-msg }
- event: identity
  texts:
    - { text: "name = {name:any}", kind: capnslog, whole: true }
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
- event: shutdown
  texts:
    - { text: "received {signal:word} signal, shutting down", kind: capnslog }
    - { text: "received signal; shutting down", kind: zap-msg }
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
