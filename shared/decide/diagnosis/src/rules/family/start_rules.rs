// SPDX-License-Identifier: Apache-2.0

//! Describes the faults that keep a member from being started. The `start` family reports them.

use model::StartFault;
use planner::Need;

use super::{manifests, pods};
use crate::report::Severity;
use crate::rules::{Rule, rank};

pub(super) const RULES: &[Rule] = &[
    UNIT_INVALID,
    FILE_MISSING,
    UNIT_BLOCKED,
    PRESTART,
    KUBELET_DOWN,
    KUBELET_CONFIG,
    KUBELET_SWAP,
    KUBELET_FLAG,
    KUBELET_CERTIFICATE,
    POD_PATH,
    RUNTIME_DOWN,
    PAUSE_IMAGE,
    PROGRAM_MISSING,
    NOT_MOUNTED,
    HIDDEN,
    ELSEWHERE,
    NOT_ON_VOLUME,
    FAILED,
];

pub(super) const FAILED: Rule = Rule {
    id: "start-failed",
    title: "the supervisor could not start etcd",
    severity: Severity::Degraded,
    // etcd's log is from an earlier run, so nothing in it outranks this.
    rank: rank::ROOT + 4,
    condition: "the kubelet, the runtime or systemd reports an error that has no rule of its own",
    authority: "the supervisor",
    meaning: "etcd has not run, so its log shows nothing about this.",
    need: Need::NodeRepair,
    remedy: "Fix the cause of that error.",
    reference: "docs/reference/start-chain.md",
};

const UNIT_INVALID: Rule = Rule {
    id: "unit-invalid",
    title: "systemd cannot load the unit",
    condition: "the unit is masked or has an invalid setting",
    meaning: "systemd refuses to start such a unit.",
    remedy: "Unmask or correct the unit, and then reload systemd.",
    ..FAILED
};

const FILE_MISSING: Rule = Rule {
    id: "unit-file-missing",
    title: "a file or directory that the unit needs is missing",
    condition: "its EnvironmentFile, WorkingDirectory or --config-file does not exist",
    meaning: "The start fails before etcd opens its data.",
    remedy: "Put it back, or correct its path.",
    ..FAILED
};

const UNIT_BLOCKED: Rule = Rule {
    id: "unit-blocked",
    title: "a condition, a dependency or a conflict blocks the unit",
    condition: "systemd skipped the last start for that reason, or a conflicting unit is active",
    meaning: "systemd does not retry such a start.",
    remedy: "Provide what the unit requires or stop what conflicts with it, or else remove that \
             setting.",
    ..FAILED
};

const PRESTART: Rule = Rule {
    id: "unit-prestart",
    title: "a command that runs before etcd fails",
    condition: "an ExecStartPre command failed at the last start",
    meaning: "systemd does not run etcd until that command succeeds. The unit's journal has its \
              output.",
    remedy: "Make that command succeed, or remove it from the unit.",
    ..FAILED
};

const KUBELET_DOWN: Rule = Rule {
    id: "kubelet-down",
    title: "the kubelet is not running",
    condition: "no kubelet runs, or its log ends with an unknown fatal error",
    meaning: "Only the kubelet starts a static pod.",
    remedy: "Correct any error that the kubelet reports, and then start the kubelet.",
    ..FAILED
};

const KUBELET_CONFIG: Rule = Rule {
    id: "kubelet-config",
    title: "the kubelet cannot use its configuration",
    condition: "the kubelet's log ends with that error, or the file is not valid YAML",
    meaning: "The file is missing or invalid, so the kubelet exits.",
    remedy: "Correct or restore the kubelet's configuration, and then restart the kubelet.",
    ..FAILED
};

const KUBELET_SWAP: Rule = Rule {
    id: "kubelet-swap",
    title: "the kubelet exits because swap is on",
    condition: "the kubelet's log ends with that error",
    meaning: "A reboot turns on the swap that /etc/fstab lists.",
    remedy: "Turn swap off with swapoff and remove it from /etc/fstab, and then restart the kubelet.",
    ..FAILED
};

const KUBELET_FLAG: Rule = Rule {
    id: "kubelet-flag",
    title: "the kubelet exits because of an unknown flag or feature gate",
    condition: "the kubelet's log ends with that error",
    meaning: "An upgrade can remove a flag that an older kubeadm wrote.",
    remedy: "Remove it from the kubelet's settings, and then restart the kubelet.",
    ..FAILED
};

const KUBELET_CERTIFICATE: Rule = Rule {
    id: "kubelet-certificate",
    title: "the kubelet's client certificate is expired or missing",
    condition: "the kubelet's log ends with that error",
    meaning: "The kubelet then looks for a bootstrap kubeconfig, and exits without one.",
    remedy: "Issue a new kubeconfig for the kubelet with kubeadm on a node that has the cluster CA's \
             key, and then restart the kubelet.",
    ..FAILED
};

const POD_PATH: Rule = Rule {
    id: "kubelet-pod-path",
    title: "the kubelet does not read the directory of etcd's manifest",
    condition: "its staticPodPath is missing or names another directory",
    meaning: "The kubelet runs only the static pods in that directory.",
    remedy: "Correct staticPodPath in the kubelet's configuration, and then restart the kubelet.",
    ..FAILED
};

const RUNTIME_DOWN: Rule = Rule {
    id: "runtime-down",
    title: "the container runtime is down",
    condition: "no runtime runs, or it does not answer the kubelet or this check",
    meaning: "No container can start on the node.",
    remedy: "Correct any error in the runtime's configuration, and then restart it.",
    ..FAILED
};

const PAUSE_IMAGE: Rule = Rule {
    id: "pause-image",
    title: "the sandbox image is missing and cannot be pulled",
    condition: "the kubelet's last error about the pod says so",
    meaning: "The runtime needs the pause image for every pod.",
    remedy: "Load that image on the node, or correct its name in the runtime's configuration and \
             restart the runtime.",
    ..FAILED
};

const PROGRAM_MISSING: Rule = Rule {
    id: "program-missing",
    title: "the program to start is missing or not executable",
    condition: "the runtime reports that, or the file that ExecStart names is unusable",
    meaning: "etcd has not run, so its log shows nothing about this.",
    remedy: "Make the file executable, correct the command, or install the etcd version that the member \
             last ran.",
    ..FAILED
};

pub(super) const NOT_MOUNTED: Rule = Rule {
    id: "data-not-mounted",
    title: "the data disk is not mounted",
    condition: "/etc/fstab or an enabled mount unit has a file system for the data, which is not \
                mounted",
    meaning: "etcd would use the disk below the mount point, and the next mount would hide that data.",
    remedy: "Mount it while etcd is stopped. If that disk is no longer in use, remove its entry \
             instead.",
    need: Need::DataAccess,
    ..FAILED
};

const HIDDEN: Rule = Rule {
    id: "data-hidden",
    title: "the data disk was mounted while etcd was running",
    condition: "a configured mount is active, but etcd has another file open under the name of its \
                database",
    meaning: "etcd still writes below the mount point. Its next start uses the data on the mounted \
              disk.",
    remedy: "Save a snapshot, and stop the member before you decide which data it should use.",
    ..NOT_MOUNTED
};

pub(super) const ELSEWHERE: Rule = Rule {
    id: "data-elsewhere",
    title: "the member's data is in another directory",
    condition: "its directory is empty or has a short history that is no restore, and another one has a \
                longer history of the same member",
    meaning: "The data directory or a mount was changed, as in half of a restore. The other directory \
              can also be an outdated copy.",
    remedy: "Stop the member, and make it use that directory again.",
    need: Need::DataAccess,
    ..FAILED
};

pub(super) const NOT_ON_VOLUME: Rule = Rule {
    id: "data-not-on-volume",
    title: "the data is not on a volume",
    condition: "no volume holds the data directory of a static pod (warning) or a Docker container \
                (info)",
    meaning: "The data is deleted with the container. A pod gets a new container at every restart.",
    remedy: "Save a snapshot, and then give the data directory a volume. That change starts the member \
             without its data, so it needs a replacement or a restore.",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    need: Need::Attention,
    ..FAILED
};

pub(super) fn rule(fault: StartFault) -> &'static Rule {
    match fault {
        StartFault::UnitInvalid => &UNIT_INVALID,
        StartFault::UnitFileMissing => &FILE_MISSING,
        StartFault::UnitBlocked => &UNIT_BLOCKED,
        StartFault::UnitPrestart => &PRESTART,
        StartFault::KubeletDown => &KUBELET_DOWN,
        StartFault::KubeletConfig => &KUBELET_CONFIG,
        StartFault::KubeletSwap => &KUBELET_SWAP,
        StartFault::KubeletFlag => &KUBELET_FLAG,
        StartFault::KubeletCertificate => &KUBELET_CERTIFICATE,
        StartFault::KubeletPodPath => &POD_PATH,
        StartFault::RuntimeDown => &RUNTIME_DOWN,
        StartFault::PauseImage => &PAUSE_IMAGE,
        StartFault::ProgramMissing => &PROGRAM_MISSING,
        StartFault::ManifestUnreadable => &manifests::INVALID_MANIFEST,
        StartFault::PodRejected => &pods::REJECTED,
        StartFault::PodImage => &pods::IMAGE_PULL_FAILED,
        StartFault::PodCannotStart => &pods::CANNOT_START,
        StartFault::DataNotMounted => &NOT_MOUNTED,
        StartFault::DataHidden => &HIDDEN,
        StartFault::StartFailed => &FAILED,
    }
}
