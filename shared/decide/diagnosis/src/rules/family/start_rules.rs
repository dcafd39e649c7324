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
    NOT_ENABLED,
    BOOT_MOUNT,
    BOOT_DIFFERS,
    DISK_FAILING,
    RUNTIME_CONFIG,
    PROGRAM_VERSION,
    SETTINGS_REJECTED,
    ADDRESS_UNAVAILABLE,
    CERTIFICATE_UNUSABLE,
    DATA_UNWRITABLE,
    NOT_PERSISTENT,
    DIRECTORY_CHANGED,
    FILES_DAMAGED,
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
    meaning: "A reboot turns on the swap of /etc/fstab, swap units, zram and GPT swap partitions.",
    remedy: "Turn swap off with swapoff, remove it from /etc/fstab and mask swap.target, and then restart the kubelet.",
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

/// The findings about a member whose data still exists, but not where etcd looks for it.
pub(crate) const DISPLACED_DATA: [&str; 4] =
    [NOT_MOUNTED.id, HIDDEN.id, ELSEWHERE.id, NOT_ON_VOLUME.id];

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
const NOT_ENABLED: Rule = Rule {
    id: "not-enabled",
    title: "it is not set to start at a boot",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "its service, the kubelet or the container runtime is not enabled, or its container has no restart policy",
    authority: "systemd or Docker",
    meaning: "The member runs only because someone has started it.",
    need: Need::Attention,
    remedy: "Make it start at a boot. This does not restart it.",
    reference: "docs/guides/preflight.md",
};
const BOOT_MOUNT: Rule = Rule {
    id: "boot-mount",
    title: "the boot needs a device that does not exist",
    condition: "/etc/fstab has such an entry without nofail (only in `preflight`)",
    authority: "systemd.mount(5)",
    meaning: "systemd stops the boot in emergency mode, before it starts the network.",
    remedy: "Correct or remove that entry. Add nofail only if the disk holds no data of etcd, which would start without it.",
    ..NOT_ENABLED
};
const BOOT_DIFFERS: Rule = Rule {
    id: "boot-differs",
    title: "a boot would change something that the member relies on",
    condition: "SELinux would become enforcing, a unit file or the images are in memory, or the data disk has no stable name \
                (only in `preflight`)",
    authority: "the files on the node",
    meaning: "The member has only been seen to work in the present state.",
    remedy: "Make the present state permanent.",
    ..NOT_ENABLED
};
const DISK_FAILING: Rule = Rule {
    id: "disk-failing",
    title: "the kernel reports errors of the disk that holds its data",
    condition: "it has logged one in the last 24 hours (read for a member that is down or slow, and in `preflight`)",
    authority: "the kernel's log",
    meaning: "New data on that disk would probably be damaged too.",
    remedy: "Replace the disk, or move the data directory to another one, before you repair the member.",
    ..NOT_ENABLED
};
const RUNTIME_CONFIG: Rule = Rule {
    id: "runtime-config",
    title: "the container runtime cannot use its configuration",
    condition: "containerd or dockerd rejects the file, or it turns CRI off or has settings that CRI rejects (only in `preflight`)",
    authority: "the runtime",
    meaning: "The runtime reads the file only when it starts.",
    remedy: "Correct the runtime's configuration.",
    ..NOT_ENABLED
};
const PROGRAM_VERSION: Rule = Rule {
    id: "program-version",
    title: "the next start would use another minor version of etcd",
    condition: "the installed binary and the running one differ in that (only in `preflight`)",
    authority: "etcd",
    meaning: "etcd does not start on the data of a newer version, and an upgrade cannot skip one.",
    remedy: "Install the version that runs now, unless this is a planned upgrade by one minor version.",
    ..NOT_ENABLED
};
const SETTINGS_REJECTED: Rule = Rule {
    id: "settings-rejected",
    title: "etcd rejects its next settings",
    condition: "the member's etcd exits when it tries them in a temporary directory (only in `preflight`)",
    authority: "etcd",
    meaning: "etcd reads its settings, its keys and its CAs only when it starts.",
    remedy: "Correct the setting or the file that etcd names.",
    ..NOT_ENABLED
};
const ADDRESS_UNAVAILABLE: Rule = Rule {
    id: "address-unavailable",
    title: "etcd would not listen at its address",
    condition: "its node lacks a listen address, a new port is in use, or a listed URL is no longer served (only in `preflight`)",
    authority: "the node",
    meaning: "etcd opens its ports only when it starts.",
    remedy: "Correct its listen URLs, or give the node that address.",
    ..NOT_ENABLED
};
const CERTIFICATE_UNUSABLE: Rule = Rule {
    id: "certificate-unusable",
    title: "the next start would use a certificate that is not valid",
    condition: "the file is expired or lacks the member's address, or the peer CA has not signed it (only in `preflight`)",
    authority: "the files on the node",
    meaning: "Open connections hide this, and a start ends them.",
    remedy: "Put a valid certificate and its CA in place.",
    ..NOT_ENABLED
};
const DATA_UNWRITABLE: Rule = Rule {
    id: "data-unwritable",
    title: "etcd could not open its data again",
    condition: "its user cannot write the data directory, the database or the log (only in `preflight`)",
    authority: "the kernel",
    meaning: "A file that is open stays writable when its owner or its mode changes.",
    remedy: "Give the data directory and its files back to etcd's user.",
    ..NOT_ENABLED
};
const NOT_PERSISTENT: Rule = Rule {
    id: "data-not-persistent",
    title: "the member would come back without its data",
    condition: "the data is in memory, on a disk that a boot would not mount, or on no lasting volume (only in `preflight`)",
    authority: "the node or Kubernetes",
    meaning: "A member that starts without its data crashes, or forms an empty cluster.",
    remedy: "Save a snapshot, and make that storage permanent. A disk needs an enabled mount unit or an entry in /etc/fstab, with its present UUID and without noauto.",
    ..NOT_ENABLED
};
const DIRECTORY_CHANGED: Rule = Rule {
    id: "data-directory-changed",
    title: "the next start would use other data",
    condition: "the settings name another data directory or log directory than the one that etcd runs on",
    authority: "the files on the node",
    meaning: "The member would start on an empty directory or on a copy, without the writes that it has acknowledged.",
    remedy: "Make its settings name the directory that it runs on.",
    ..NOT_ENABLED
};
pub(super) const FILES_DAMAGED: Rule = Rule {
    id: "latent-damage",
    title: "the member runs, but its files are damaged",
    severity: Severity::Degraded,
    condition: "its log is gone or, in `preflight`, a page, a record or a file that a start reads is damaged",
    authority: "the files on the node",
    meaning: "etcd reads its old log records and all pages of its database only when it starts.",
    remedy: "Do not restart it. Replace it while the other members run.",
    ..NOT_ENABLED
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
        StartFault::NotEnabled => &NOT_ENABLED,
        StartFault::BootMount => &BOOT_MOUNT,
        StartFault::DiskFailing => &DISK_FAILING,
        StartFault::BootDiffers => &BOOT_DIFFERS,
        StartFault::RuntimeConfig => &RUNTIME_CONFIG,
        StartFault::ProgramVersion => &PROGRAM_VERSION,
        StartFault::SettingsRejected => &SETTINGS_REJECTED,
        StartFault::AddressUnavailable => &ADDRESS_UNAVAILABLE,
        StartFault::CertificateUnusable => &CERTIFICATE_UNUSABLE,
        StartFault::DataUnwritable => &DATA_UNWRITABLE,
        StartFault::DataNotPersistent => &NOT_PERSISTENT,
        StartFault::DataDirectoryChanged => &DIRECTORY_CHANGED,
        StartFault::FilesDamaged => &FILES_DAMAGED,
    }
}
