# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: F
title: "Refused membership changes"
signatures:

  - id: not-enough-started
    severity: refused
    rank: 72
    role: refusal
    origin: other
    writers: any
    title: "a membership change was refused: too few started members"
    meaning: >-
      After the change fewer members than a quorum would be running. Members that were added
      but never started count as not started.
    remedy: >-
      Start or remove the unstarted member first. Add one member at a time, preferably as a
      learner.
    over_when: [ready]
    references:
      - "etcd#15243"
      - "kubernetes-sigs/cluster-api#8250"
      - "rancher/rke#3612"
      - "etcd etcdserver/server.go"
    texts:
      - text: "etcdserver: re-configuration failed due to not enough started members"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "not enough started members, rejecting member add {request:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "rejecting member add request; not enough healthy members"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "rejecting member remove request; not enough healthy members"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: unhealthy-cluster
    severity: refused
    rank: 71
    role: refusal
    origin: other
    writers: any
    title: "a membership change was refused: not all members are connected"
    meaning: >-
      Up to 3.5.29 and 3.6.10 the serving member must have been connected to all voters for five
      seconds, so one failed member prevents adding any member, even a learner. From 3.5.30, 3.6.11
      and 3.7.0 a quorum is enough.
    remedy: >-
      Start the members that are down, or remove those that are permanently lost, and try again
      after five seconds. If the joining node was reinstalled or renamed, check whether its old
      member is still listed at the same address.
    over_when: [ready]
    references:
      - "etcd#6106"
      - "etcd#7820"
      - "etcd#10114"
      - "etcd#10499"
      - "etcd#10738"
      - "etcd#21667"
      - "etcd#21669"
      - "k3s-io/k3s#7428"
      - "etcd etcdserver/server.go"
    texts:
      - text: "etcdserver: unhealthy cluster"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
        except: ["leadership transfer failed", "failed to transfer leadership"]
      - text: "not healthy for reconfigure, rejecting member add {request:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "rejecting member add request; local member has not been connected to all peers, reconfigure breaks active quorum"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.6.10"
      - text: "rejecting member add request; local member has not been connected to majority peers, reconfigure breaks active quorum"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.7.1"

  - id: remove-breaks-quorum
    severity: refused
    rank: 70
    role: refusal
    origin: other
    writers: any
    title: "a member removal was refused: it would break quorum"
    meaning: >-
      Without this active member fewer members than a quorum would be active. A member that is
      down may be removed.
    remedy: >-
      Start the members that are down before you remove a running member.
    over_when: [ready]
    references:
      - "etcd#8847"
      - "etcd etcdserver/server.go"
    texts:
      - text: "reconfigure breaks active quorum, rejecting remove member {peer:hex}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "rejecting member remove request; local member has not been connected to all peers, reconfigure breaks active quorum"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: member-notfound
    severity: refused
    rank: 74
    role: refusal
    origin: other
    writers: any
    title: "the member ID was not found"
    meaning: >-
      The member was already removed, or a decimal ID was used. etcdctl prints decimal IDs in
      JSON unless you pass --hex.
    remedy: >-
      Use the hexadecimal ID from `etcdctl member list`.
    over_when: [ready]
    references:
      - "etcd api/v3rpc/rpctypes/error.go"
    texts:
      - text: "etcdserver: member not found"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: peerurl-exists
    severity: refused
    rank: 73
    role: refusal
    origin: other
    writers: any
    title: "the peer URL or id is already in the member list"
    meaning: >-
      A member with this peer URL is listed: the old entry was not removed, or an earlier
      addition succeeded after its client had given up.
    remedy: >-
      Check `etcdctl member list` for the entry with this URL. Start that member if it is
      unstarted, or remove the entry if it is stale.
    over_when: [ready]
    references:
      - "kubernetes/kubeadm#2095"
      - "etcd api/v3rpc/rpctypes/error.go"
    texts:
      - text: "etcdserver: Peer URLs already exists"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "etcdserver: member ID already exist"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: learner-notready
    severity: refused
    rank: 75
    role: refusal
    origin: other
    writers: any
    title: "the learner is not in sync yet"
    meaning: >-
      The learner is not running or has replicated less than 90% of the leader's log.
    remedy: >-
      Wait for the learner to catch up, and promote it again. If it does not catch up, read the
      learner's own log.
    over_when: [ready]
    references:
      - "kubernetes/kubernetes#136014"
      - "etcd etcdserver/server.go"
    texts:
      - text: "etcdserver: can only promote a learner member which is in sync with leader"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "Health check failed: etcdserver: rpc not supported for learner"
        kind: plain
      - text: "rejecting promote learner: learner is not ready"
        kind: zap-msg
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: learner-not
    severity: refused
    rank: 78
    role: refusal
    origin: other
    writers: any
    title: "the member is already a voting member"
    meaning: >-
      A client tried to promote a member that is not a learner.
    remedy: >-
      No action is needed.
    over_when: [ready]
    references:
      - "etcd api/v3rpc/rpctypes/error.go"
    texts:
      - text: "etcdserver: can only promote a learner member"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"
        except: ["which is in sync with leader"]

  - id: learner-toomany
    severity: refused
    rank: 76
    role: refusal
    origin: other
    writers: any
    title: "the cluster already has a learner"
    meaning: >-
      By default only one learner is allowed at a time.
    remedy: >-
      Another node is probably still joining, so wait and try again. Remove its learner only if
      that join is stuck.
    over_when: [ready]
    explained_by: [learner-notready]
    references:
      - "etcd api/v3rpc/rpctypes/error.go"
      - "etcd membership/cluster.go"
    texts:
      - text: "etcdserver: too many learner members in cluster"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: confchange-rejected
    severity: refused
    rank: 77
    role: refusal
    origin: other
    writers: any
    title: "this member rejected a membership change"
    meaning: >-
      Each member checks a committed membership change against its own member list. If all reject
      it, the request was invalid and nothing changed. If only some do, their lists differ, for
      example because etcd 3.5 did not store the promotion of a learner.
    remedy: >-
      Compare `etcdctl member list` on every member, including who is a learner. If one list
      differs, replace that member while the others have quorum.
    details: >-
      If the lists agree, only the request failed.
    cause: "this member rejected a membership change: {reason}"
    references:
      - "etcd#20793"
      - "etcd etcdserver/server.go"
    texts:
      # `true` is the value of shouldApplyV3, which is false while a member replays its log.
      - text: "Validation on configuration change failed"
        kind: zap-msg
        in: "etcd 3.5.24 .. etcd 3.6.14"
        needs: ["true"]

  - id: learner-toomany-boot
    severity: fatal
    rank: 18
    role: member
    origin: node
    writers: any
    title: "promoted members became learners again after an upgrade"
    meaning: >-
      Promotions done under 3.5.1 to 3.5.19 were not stored where 3.6 reads them, so those members
      become learners again when 3.6 starts, which exceeds the learner limit.
    remedy: >-
      Roll this member back to 3.5. Update every member to the latest 3.5 release, then upgrade
      to 3.6.
    references:
      - "etcd#19557"
      - "etcd#20793"
    texts:
      - text: "membership: too many learner members in cluster"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"
        fatal_only: true

  - id: learner-rpc
    severity: info
    rank: 79
    role: refusal
    origin: other
    writers: any
    title: "a client sent a request that a learner cannot serve"
    meaning: >-
      Learners answer serializable reads only, so `endpoint health` on a learner fails by
      design.
    remedy: >-
      Point clients at voting members only.
    references:
      - "etcd docs: learning/design-learner"
      - "etcd api/v3rpc/rpctypes/error.go"
    texts:
      - text: "etcdserver: rpc not supported for learner"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"
