# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: F
title: "Refused membership changes"
signatures:

  - id: not-enough-started
    severity: refused
    rank: 72
    title: "a membership change was refused: too few started members"
    meaning: >-
      After the change fewer members than a quorum would be running. Members that were added
      but never started count as not started.
    remedy: >-
      Start or remove the pending member first, add one at a time, and prefer learners.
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
    title: "a membership change was refused: not all members are connected"
    meaning: >-
      Up to 3.5.29 and 3.6.10 the serving member must have been connected to all voters for
      five seconds, so one dead member blocks every addition, of learners too. From 3.5.30,
      3.6.11 and 3.7.0 a quorum is enough.
    remedy: >-
      On older versions bring every dead member back, or remove it if it is gone for good, before
      adding. Wait five seconds after a
      start and try again.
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
        in: "etcd 3.4.13 .. etcd 3.4.45"
      - text: "rejecting member add request; local member has not been connected to majority peers, reconfigure breaks active quorum"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.7.1"

  - id: remove-breaks-quorum
    severity: refused
    rank: 70
    title: "a member removal was refused: it would break the quorum"
    meaning: >-
      Without this active member fewer members than a quorum would be active. A member that is
      down may be removed.
    remedy: >-
      Bring other members back first, and remove the dead one rather than a living one.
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
    title: "no member has this id"
    meaning: >-
      The member was removed already, or a decimal id was given where hex is expected:
      etcdctl's JSON is decimal up to 3.6.
    remedy: >-
      Read `member list` again and use the hex id.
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
    title: "the peer URL or id is already in the member list"
    meaning: >-
      A member with this peer URL is listed: the old entry was not removed, or an earlier
      addition succeeded after its client had given up.
    remedy: >-
      Remove the stale entry; an unstarted entry with this URL may be taken as already added.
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
    title: "the learner is not in sync yet"
    meaning: >-
      The learner has not replicated nine tenths of the leader's log, or does not run.
    remedy: >-
      Wait and try again; check that the learner runs and receives the snapshot.
    over_when: [ready]
    references:
      - "kubernetes/kubernetes#136014"
      - "etcd etcdserver/server.go"
    texts:
      - text: "etcdserver: can only promote a learner member which is in sync with leader"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "rejecting promote learner: learner is not ready"
        kind: zap-msg
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: learner-not
    severity: refused
    rank: 78
    title: "the member is a voter already"
    meaning: >-
      Promotion was asked for a member that is no learner.
    remedy: >-
      Nothing to do: take it as promoted.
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
    title: "the cluster already has a learner"
    meaning: >-
      By default only one learner is allowed at a time.
    remedy: >-
      Promote or remove the other learner.
    over_when: [ready]
    references:
      - "etcd api/v3rpc/rpctypes/error.go"
      - "etcd membership/cluster.go"
    texts:
      - text: "etcdserver: too many learner members in cluster"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: learner-toomany-boot
    severity: fatal
    rank: 18
    title: "promoted members turn up as learners after an upgrade"
    meaning: >-
      Promotions done under 3.5.1 to 3.5.19 were not stored where 3.6 reads them, so at the
      start of 3.6 those members are learners again and too many.
    remedy: >-
      Go back to 3.5.20 or later (best 3.5.26) first, then upgrade to 3.6.
    references:
      - "etcd#19557"
      - "etcd#20793"
    texts:
      - text: "membership: too many learner members in cluster"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: learner-rpc
    severity: info
    rank: 79
    title: "a client asked a learner for a linearizable request"
    meaning: >-
      Learners answer serializable reads only, so `endpoint health` on a learner fails by
      design.
    remedy: >-
      Use the endpoints of voters.
    references:
      - "etcd docs: learning/design-learner"
      - "etcd api/v3rpc/rpctypes/error.go"
    texts:
      - text: "etcdserver: rpc not supported for learner"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"
