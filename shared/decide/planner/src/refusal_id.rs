// SPDX-License-Identifier: Apache-2.0

//! Every reason for which `kubectl etcd-replace` refuses to act.

use serde::{Deserialize, Serialize};

// Each entry has the form `Variant "id" override "--flag": "title", "why";`. The override is optional.
macro_rules! refusals {
    ($($variant:ident $id:literal $(override $flag:literal)?: $title:literal, $why:literal;)*) => {
        /// The stable id of a refusal. Refusals are shown in this order.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum RefusalId {
            $(#[doc = $title] #[serde(rename = $id)] $variant,)*
        }

        impl RefusalId {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            pub fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $id,)* }
            }

            /// The condition under which the refusal applies.
            pub fn title(self) -> &'static str {
                match self { $(Self::$variant => $title,)* }
            }

            /// Describes the harm that the refusal prevents.
            pub fn why(self) -> &'static str {
                match self { $(Self::$variant => $why,)* }
            }

            /// Returns the flag that overrides the refusal, or `None` if that is never safe.
            pub fn override_flag(self) -> Option<&'static str> {
                match self {
                    $($(Self::$variant => Some($flag),)?)*
                    _ => None,
                }
            }
        }
    };
}

impl std::fmt::Display for RefusalId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.as_str())
    }
}

refusals! {
    NotPermitted "not-permitted":
        "etcd's authentication rejects the user",
        "Without the root role, the state of the members cannot be read or changed.";
    QuorumLost "quorum-lost":
        "the cluster has no quorum",
        "etcd cannot add or remove a member without a quorum. Restore the quorum first.";
    ListNotCurrent "list-not-current":
        "no quorum confirmed the member list",
        "An isolated member reports an outdated member list.";
    SingleMember "single-member":
        "the cluster has only one voting member",
        "Removing that member would remove the only copy of the data.";
    QuorumWouldBeLost "quorum-would-be-lost":
        "the remaining healthy members would not form a quorum",
        "The cluster must keep its quorum while the member is stopped and removed. An unreachable member does not count as healthy.";
    VoterBesideOne "voter-beside-one" override "--even-if-unsafe-learner":
        "a voting member would be added to a single-member cluster",
        "The cluster would be unavailable until the new member starts. A learner avoids this, but some etcd releases have defects in learner promotion. The override adds a learner anyway.";
    ChangeWouldBeRefused "change-would-be-refused":
        "etcd would reject the membership change",
        "Before 3.5.30 and 3.6.11, etcd adds a member only while all voting members are connected. The replacement would stop after the removal.";
    TargetHealthy "target-healthy" override "--even-if-healthy":
        "the member is healthy",
        "Replacing a healthy member only adds risk. A member whose data differs from the majority does not count as healthy.";
    LearnerNotReady "learner-not-ready":
        "the learner cannot be promoted yet",
        "A voter that is down or far behind raises the quorum without helping to reach it.";
    ProcessAbsent "process-absent":
        "the node has no etcd container or pod",
        "The new member reuses the configuration of the old one. Without it, join the node with the tools of your distribution.";
    NodeUnreachable "node-unreachable":
        "the member's node is unreachable",
        "etcd may still be running on an unreachable node.";
    ProcessPaused "process-paused" override "--even-if-paused":
        "the member's process is paused",
        "A paused member has all its data and recovers when it is unpaused.";
    NotTheMember "not-the-member" override "--even-if-other-cluster":
        "the process does not belong to the member",
        "Its name, its peer URL or the ids in its write-ahead log belong to another member or cluster. The override applies only if its settings are the member's, and no working cluster counts on it.";
    MoreDataThanHere "more-data-than-here" override "--even-if-more-data":
        "the member may hold data that the cluster does not have",
        "Its database or its log has writes that the cluster lacks. Or that could not be ruled out, and there is a sign of a restore, a forced start or an older copy.";
    WouldFail "would-fail" override "--even-if-would-fail":
        "the member fails for a reason that new data does not fix",
        "The new member gets the same node, address and settings. A changed address, a port in use, missing permissions, a read-only disk, a rejected flag or a missing file would stop it too, after the old member was removed.";
    UnknownSettings "unknown-settings":
        "the member's configuration has no name or peer URL",
        "Both are needed to add the member again.";
    UnstartedMember "unstarted-member":
        "another member was added but never started",
        "An unstarted voting member counts towards the quorum, and it has no name to use in `--initial-cluster`.";
    AnotherLearner "another-learner":
        "another member is a learner",
        "etcd allows one learner by default, and a learner means that another membership change is in progress.";
    DuplicateNames "duplicate-names":
        "two members have the same name",
        "`--initial-cluster` is keyed by name, so the new member would fail to start.";
    DuplicatePeerUrls "duplicate-peer-urls":
        "two members have the same peer URL",
        "Members are identified by their peer URL.";
    ListsDiffer "lists-differ":
        "the healthy members report different member lists",
        "A membership change is in progress, or one member still lists a removed member. If the list has changed since the plan, somebody removed a member, restored one or used --force-new-cluster.";
    SurvivorForceNewCluster "survivor-force-new-cluster":
        "another member runs with `--force-new-cluster`",
        "At its next restart, that member removes all other members from the cluster.";
    AnotherReplace "another-replace":
        "another run is in progress",
        "Two concurrent runs could stop or remove two members.";
    NoLock "no-lock" override "--even-if-no-lock":
        "a member would be interrupted without any lock",
        "During an alarm, etcd cannot store the lock, so it takes a file on the node of every healthy voter. Without those, two operators could interrupt two members at once, and lose the quorum.";
    HashUnequal "hash-unequal":
        "the remaining members hold different data",
        "The new member could copy the wrong data.";
    HashUnknown "hash-unknown" override "--even-if-not-compared":
        "the data of the remaining members could not be compared",
        "The new member could copy the wrong data, and its copy could not be verified.";
    LogDiffers "log-differs":
        "a new member would get other data than the leader serves",
        "A young cluster sends its log to a new member. After a crash, `--force-new-cluster` can drop writes from that log which the database keeps. The members would then serve different data.";
    Nospace "nospace":
        "a NOSPACE alarm prevents a helper pod, or the join of an RKE2 or k3s server",
        "Both need to write to etcd. Over ssh, any other member can be replaced during the alarm.";
    CorruptSurvivor "corrupt-survivor":
        "another member has a CORRUPT alarm",
        "Its data must not be copied. Replace that member first.";
    SnapshotFailed "snapshot-failed":
        "the snapshot could not be saved",
        "Nothing is removed until a verified backup exists.";
    NoSnapshot "no-snapshot" override "--even-if-no-snapshot":
        "a NOSPACE alarm would be cleared without a snapshot",
        "Clearing it discards the old revisions and rewrites every database, and the etcdctl in a pod cannot send a snapshot.";
    SnapshotDamaged "snapshot-damaged":
        "the snapshot failed verification",
        "The member that provided it also has a corrupt database.";
    SnapshotNoRoom "snapshot-no-room":
        "there is not enough disk space for the snapshot",
        "Nothing is removed until a verified backup exists.";
    VersionUnknown "version-unknown":
        "no healthy member reports its version",
        "The safe procedure depends on the etcd version.";
    Etcd350 "etcd-3.5.0":
        "another member runs etcd 3.5.0",
        "After a member is removed, etcd 3.5.0 panics at its next restart.";
    UnsafeRemoval "unsafe-removal" override "--even-if-unsafe-removal":
        "another member runs etcd 3.6.0 to 3.6.3",
        "After a member that joined as a learner is removed, these releases can panic at every restart. Override it only if no learner was promoted since the last raft snapshot.";
    VersionSkew "version-skew":
        "the healthy members are more than one minor version apart",
        "etcd supports only adjacent minor versions, and only during an upgrade.";
    DowngradeEnabled "downgrade-enabled":
        "a downgrade is enabled",
        "Until it is finished or cancelled, a new member of either version exits as incompatible.";
    ImageTooOld "image-too-old":
        "the member's etcd is older than the cluster",
        "The new member would exit with \"incompatible with current running cluster\".";
    ImageTooNew "image-too-new":
        "the member's etcd is too new for the cluster",
        "Only the next minor version can join, and only after the cluster runs the patch release that the upgrade guide requires.";
    UnsupportedFlags "unsupported-flags":
        "the member's etcd version does not support its flags",
        "The new member would start with the same flags and exit. The old data is probably intact.";
    ImageVersionUnknown "image-version-unknown" override "--trust-image-version":
        "the etcd version of the member could not be read",
        "An incompatible version would only be noticed after the removal.";
    NoHelper "no-helper":
        "this build has no helper binary for the node's architecture",
        "The helper is needed to access files on the node.";
    HelperFailed "helper-failed":
        "the helper could not run on the node",
        "The data directory must be inspected before it can be moved safely.";
    DataSymlink "data-symlink":
        "the data directory or `member` is a symbolic link",
        "Renaming the link would leave the data in place.";
    DataMountPoint "data-mount-point":
        "`member`, the WAL directory or data that was set aside is a mount point or contains one",
        "A mount point cannot be renamed, and `cleanup` would delete the mounted files.";
    DataNotWritable "data-not-writable":
        "the data directory is not writable",
        "The replacement would fail after the member was removed.";
    AsideDir "aside-dir":
        "the `--aside-dir` directory cannot hold the old data",
        "It must exist, be on a different file system than the data, and have enough free space.";
    DataNotCopyable "data-not-copyable":
        "the data directory cannot be copied to `--aside-dir`",
        "It contains links, sockets or files that cannot be removed, so it cannot be moved exactly.";
    DataInUse "data-in-use":
        "another process has locked the database",
        "Data must not be moved while it is in use, and the new member would wait for the lock indefinitely.";
    ConfigFile "config-file":
        "etcd's configuration cannot be edited safely",
        "The new member needs `initial-cluster-state: existing` and the current member list.";
    NoRoom "no-room" override "--even-if-no-room":
        "there is not enough disk space on the node",
        "A new member receives a full copy of the database while the old data is kept. A defragmentation also writes a full copy, and a larger quota lets the database grow.";
    AutoRemove "auto-remove":
        "the container was started with `--rm`",
        "Stopping it would delete the container and its anonymous volumes.";
    HeldByAService "held-by-a-service" override "--even-if-held":
        "a service may manage the container",
        "The service could re-create the container in the middle of the replacement.";
    ComposeProject "compose-project" override "--even-if-compose":
        "the container belongs to a Compose project",
        "The old container keeps its Compose labels, so `docker compose up` could start both containers on the same data.";
    ReferringContainers "referring-containers" override "--even-if-referred-to":
        "other containers share this container's network, processes, volumes or links",
        "They would still refer to the old container.";
    ExtraManifest "extra-manifest":
        "the static pod directory has a second etcd manifest",
        "The kubelet runs every file there, so a copy such as `etcd.yaml.backup` would start etcd with the old configuration.";
    ManifestInvalid "manifest-invalid":
        "the only etcd manifest cannot be parsed",
        "The new manifest is derived from it, and it names the data directory.";
    ManifestEdited "manifest-edited":
        "the static pod directory changed during the replacement",
        "The plan was based on a different manifest.";
    ManifestFolder "manifest-folder":
        "the static pod directory or the etcd manifest is a link or a special file",
        "The manifest is moved out and back by renaming it within one file system.";
    KubeletSilent "kubelet-silent":
        "the pod keeps running after its manifest was removed",
        "The kubelet is not processing manifests, so it would not start the new member. It stops pods only after it has reached an API server.";
    NotOursToChange "not-ours-to-change":
        "an operator, a distribution or a service manager controls the member",
        "It would overwrite or undo the changes.";
    RolloutUnfinished "rollout-unfinished":
        "the StatefulSet has an unfinished rollout",
        "Once the repaired pod is ready, the controller restarts the next one, which could cost the quorum.";
    AddressUnpublished "address-unpublished":
        "the headless Service does not publish pods that are not ready",
        "The other members could not resolve the name of a member while it joins.";
    NoRight "no-right":
        "your account lacks a Kubernetes permission",
        "A helper pod or an ephemeral container is needed to access the member's files.";
    NotAdmitted "not-admitted":
        "an admission controller rejected the helper or the change to a pod",
        "Both are needed to stop the member and to access its files.";
    AlwaysPullImages "always-pull-images":
        "AlwaysPullImages would make the node pull the helper image",
        "Only images that you name are pulled.";
    NoHelperImage "no-helper-image":
        "the helper image is not on the node",
        "Only images that you name are pulled.";
    HelperNotStarted "helper-not-started":
        "the kubelet did not start the helper pod",
        "The data directory cannot be inspected, and the kubelet would not start the new member either.";
    NodeNotReady "node-not-ready":
        "the member's node is NotReady",
        "etcd may still be running there, and pods cannot be started or stopped without the kubelet. Since kubeadm 1.33, a node becomes NotReady when its etcd member fails.";
    OwnApiServer "own-api-server":
        "the kubeconfig or the kubelet uses the API server on the member's own node",
        "That API server stops with the member, so the replacement could be neither finished nor rolled back through it.";
    CertificateAddress "certificate-address" override "--even-if-certificate":
        "the member's certificate is expired, lacks its address or is from another CA",
        "The other members would reject the new member.";
    TooLate "too-late":
        "the run can no longer be rolled back",
        "etcd never accepts the id of a removed member again. Resume the run instead.";
    HasQuorum "has-quorum":
        "a recovery was requested although the cluster has a quorum",
        "A recovery stops every member. A replacement repairs the cluster while it keeps running. To put a backup in place of the current data, add --overwrite.";
    MembersIntact "members-intact":
        "enough members for a quorum have intact data",
        "Starting or reconnecting them restores the quorum without a recovery.";
    OldMajorityMayLive "old-majority-may-live":
        "the unreachable members could form a quorum",
        "Two clusters would accept writes at the same time.";
    ClustersDiffer "clusters-differ":
        "the members' files or the snapshot belong to different clusters or histories",
        "Their terms and indexes cannot be compared, so the wrong data could be restored.";
    NoSource "no-source":
        "no database or log can be trusted as the source of a recovery",
        "The new cluster would start with damaged or incomplete data.";
    NewerDataExists "newer-data-exists":
        "a member has data that the source of the recovery does not contain",
        "Acknowledged writes could be lost.";
    RecoveryNeedsConsent "recovery-needs-consent":
        "a recovery may lose writes, or would leave out a member",
        "`repair` recovers by itself only if that is proved to keep every write and every member.";
    NoRestoreTool "no-restore-tool":
        "the node has no suitable etcd or etcdutl binary",
        "The recovery would fail after it has stopped the members. Without a revision bump, clients would keep stale caches.";
    BackupDoesNotFit "backup-does-not-fit" override "--even-if-undecryptable":
        "the cluster could not use the backup",
        "Its API servers would fail after the restore, or etcd would reject writes. Values that cannot be decrypted need `--even-if-undecryptable`, and other faults `--even-if-would-fail`. A wrong token of RKE2 or k3s cannot be overridden.";
    NoAccess "no-access":
        "the member's node cannot be reached with the given access",
        "A replacement stops etcd and moves its data, which needs ssh, a Docker engine or a helper pod.";
    StillTerminating "still-terminating":
        "the deletion of the objects to undelete has not finished",
        "Their names are still taken, a terminating namespace accepts no object, and a deletion cannot be cancelled.";
    ObjectsNotFound "objects-not-found":
        "the source of an undeletion does not have the objects",
        "etcd keeps its history for five to ten minutes and its log for hours, and a backup has only what existed then.";
    SeveralDeletions "several-deletions":
        "the selection of an undeletion matches deletions that only you can choose between",
        "The latest deletion is often that of a reinstalled or regenerated object, and not what was lost.";
    NameTaken "name-taken":
        "other objects have the names of those to undelete",
        "An undeletion changes no object that it did not create.";
    CannotDecrypt "cannot-decrypt":
        "objects to undelete are encrypted with a key that is not available",
        "Their workloads would start without them, and an operator could generate new ones.";
    CannotRecoverHere "cannot-recover-here":
        "recovery does not support this member's setup",
        "The recovery could fail after it has stopped the members.";
    UnitNotUnderstood "unit-not-understood":
        "the member's systemd unit has a setting that cannot be interpreted with certainty",
        "The wrong data could be moved, or the new member could start with settings that create another cluster.";
    JoinServer "join-server":
        "an RKE2 or k3s server cannot be pointed at a healthy peer, has no token, or differs from that peer in a setting that must be equal",
        "Without its data, the server would fail to join or would create a new, empty cluster.";
    MemberRunning "member-running":
        "the member to remove is running, and its node is unreachable",
        "The member responds, or another member is connected to it, so its machine is not gone. `--destroyed` does not override this.";
    ControlPlaneEndpoint "control-plane-endpoint":
        "the API server that stops with the member is the control-plane endpoint",
        "The kubelets and all other clients would lose the Kubernetes API.";
    JoinInProgress "join-in-progress":
        "the member to remove may still be joining",
        "It has connected to the cluster, so whatever added it may be about to promote it.";
    MemberUnhealthy "member-unhealthy":
        "maintenance was requested while a member is unhealthy",
        "A member serves nothing while it is defragmented or restarted, so the cluster could lose its quorum. Only a leader that responds can hand over its role.";
    CannotStart "cannot-start":
        "the member could not start on its node",
        "Its definition, supervisor, runtime, program or data disk is not usable. An operation would stop or remove the member and then fail, or would write data that the next mount hides. The override applies only if nothing but a line of a log shows the fault.";
    StartUnsafe "start-unsafe":
        "the member must not be started with its data or settings",
        "A member that was wiped, restored or forced can stop the others, or serve different data.";
    StartUnchecked "start-unchecked" override "--even-if-unchecked":
        "nothing shows that the member's data fits the running cluster",
        "Its files could not be read, or the leader no longer has the part of the log to compare them with.";
    NoSuccessor "no-successor":
        "the leadership cannot be moved to that member, or to any other",
        "etcd drops writes while it waits for the successor, which must be a healthy voter that has caught up.";
    DefragDefect "defrag-defect":
        "a defect of this etcd release applies to the defragmentation",
        "Before 3.4.4, it can corrupt data. In 3.5.0 to 3.5.5, a kill during it can. Before 3.4.38, 3.5.23 and 3.6.5, a snapshot that arrives during it can.";
    LearnerFull "learner-full":
        "a learner's database is above 90% of its quota",
        "etcd cannot defragment a learner, so it would raise the NOSPACE alarm for the whole cluster.";
    OverQuota "over-quota":
        "the live data is above 90% of the quota",
        "The NOSPACE alarm would return at once. Delete data or raise the quota.";
    QuotaTooSmall "quota-too-small":
        "the new quota is below a member's quota, or its database would fill 90% of it",
        "The members would be restarted, and the NOSPACE alarm would follow soon.";
    CannotRaiseQuota "cannot-raise-quota":
        "a member's quota cannot be changed, or the member cannot be restarted safely",
        "The change could be undone or have no effect, or the member could start with other data or settings.";
    NoMemory "no-memory" override "--even-if-no-memory":
        "a member has too little memory for the new quota",
        "etcd maps its whole database into memory. It becomes slow or is killed if that does not fit.";
    Unfinished "unfinished":
        "cleanup was requested during an unfinished run",
        "The old data may still be needed.";
    NotHealthy "not-healthy":
        "cleanup was requested while the member is unhealthy",
        "The old data may still be needed.";
}
