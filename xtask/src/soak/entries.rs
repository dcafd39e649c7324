// SPDX-License-Identifier: Apache-2.0

use Cargo::{Lab, Other};

/// One long test.
pub struct Entry {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it shows.
    pub what: &'static str,
    /// What cargo runs.
    cargo: Cargo,
    /// Variables that make it long.
    pub env: &'static [(&'static str, &'static str)],
}

enum Cargo {
    /// A lab suite, followed by further arguments of `cargo test`.
    Lab(&'static str),
    /// All of cargo's arguments.
    Other(&'static str),
}

impl Entry {
    /// Whether it runs a lab suite.
    pub fn is_lab(&self) -> bool {
        matches!(self.cargo, Lab(_))
    }

    /// The words after `cargo`.
    pub fn arguments(&self) -> Vec<&'static str> {
        let (prefix, rest) = match self.cargo {
            Lab(rest) => ("test --workspace --features=lab --test", rest),
            Other(all) => ("", all),
        };
        prefix.split_whitespace().chain(rest.split(' ')).collect()
    }
}

const PROCEDURES: Cargo =
    Lab("etcd_procedures -- the_printed_commands_repair_the_cluster --nocapture");

/// docs/development/soak.md has the duration of each.
pub const ENTRIES: &[Entry] = &[
    Entry {
        name: "inspect-round-trips",
        what: "300 random containers on each of three Docker engines, and all variants and pairs of options on those and on podman: printed, made again, the same",
        cargo: Lab("docker_inspect_run -- random_options beside_each_other every_option"),
        env: &[("INSPECT_RUN_CASES", "300")],
    },
    Entry {
        name: "helper-arm64",
        what: "the node helper's tests and one replacement over ssh, with its arm64 build under qemu",
        cargo: Lab("helper_arm64 --test etcd_services -- commands:: arm64"),
        env: &[],
    },
    Entry {
        name: "slow-members",
        what: "each cause of slowness is the first finding of one check, the printed command cures a slow leader, and a busy or recovered cluster raises no warning",
        cargo: Lab("etcd_slow -- --nocapture --test-threads=1"),
        env: &[],
    },
    Entry {
        name: "simulation",
        what: "every operation on a simulated cluster: killed or stopped at every point, then resumed or rolled back",
        cargo: Other("test --package=operations --lib simulation"),
        env: &[("SIMULATION_POINTS", "all")],
    },
    Entry {
        name: "replace-crashes",
        what: "a replacement killed before and after every call to the engine and to etcd and at every line of its journal, then resumed or rolled back",
        cargo: Lab("etcd_replace -- crash_calls crash_etcd crash_journal --nocapture"),
        env: &[("ETCD_REPLACE_CRASHES", "all")],
    },
    Entry {
        name: "ssh-drops",
        what: "a replacement over ssh whose connections are killed at each step, then resumed",
        cargo: Lab("etcd_ssh -- dropped_connections --nocapture"),
        env: &[(
            "ETCD_SSH_DROP_AT",
            "lock,snapshot,save,stop,remove,set-aside,add,recreate,wait,verify",
        )],
    },
    Entry {
        name: "ssh-settings",
        what: "a replacement that is interrupted by Ctrl-C and resumed, once for each ssh and sudo setting",
        cargo: Lab("etcd_ssh -- stops_at_ctrl_c --nocapture"),
        env: &[("ETCD_SSH_EACH_SETTING", "1")],
    },
    Entry {
        name: "k3s-never-ready",
        what: "a replacement on the k3s stand-in whose unit does not become active in time",
        cargo: Lab("etcd_services -- rancher::k3s --nocapture"),
        env: &[("ETCD_SERVICES_NEVER_READY", "1")],
    },
    Entry {
        name: "service-power-cuts",
        what: "a power cut of the node at every step of a replacement, on a systemd unit and on the RKE2 stand-in",
        cargo: Lab("etcd_services -- kubeasz rancher::rke2 --nocapture"),
        env: &[("ETCD_SERVICES_POWER_CUTS", "all")],
    },
    Entry {
        name: "replace-outages",
        what: "a survivor dying and the target's network cut at every step of a replacement",
        cargo: Lab("etcd_replace -- outages --nocapture"),
        env: &[("ETCD_REPLACE_OUTAGES", "all")],
    },
    Entry {
        name: "recover-cases",
        what: "recovery with five members, one member, a learner, an alarm, authentication, ssh, systemd and in a rehearsal",
        cargo: RECOVER,
        env: &[(
            "ETCD_RECOVER_SCENARIOS",
            "nospace,three-of-five,learner,single,auth,lost,missing-segment,foreign-snapshot,moved-member,restored-flags,restored-kept,restored-rejoined,restored-emptied,full-disk,ssh,rehearsal,systemd",
        )],
    },
    Entry {
        name: "recover-kubeadm",
        what: "recovery of a kubeadm cluster over ssh, with an open watch, after a restore on one node, and with moved manifests",
        cargo: RECOVER,
        env: &[("ETCD_RECOVER_SCENARIOS", "kubeadm")],
    },
    Entry {
        name: "recover-salvage",
        what: "a salvage of a single kubeadm control plane, of three systemd members, and of every way in which a single member fails to start",
        cargo: RECOVER,
        env: &[("ETCD_RECOVER_SCENARIOS", "salvage")],
    },
    Entry {
        name: "salvage-evidence",
        what: "2,040 seeded cases of damage on six histories of an operator, on etcd 3.4 and 3.5",
        cargo: Lab("etcd_salvage -- evidence --nocapture"),
        env: &[
            ("ETCD_SALVAGE_CASES", "170"),
            ("ETCD_SALVAGE_RELEASES", "3.4.23,3.5.16"),
        ],
    },
    Entry {
        name: "salvage-damage",
        what: "20 seeds of each kind of damage on etcd 3.4 and 3.5, salvaged and compared with the acknowledged writes",
        cargo: Lab("etcd_salvage -- seeded --nocapture"),
        env: &[("ETCD_SALVAGE_SEEDS", "20")],
    },
    Entry {
        name: "recover-kills",
        what: "a recovery killed at every step and resumed, and one rolled back after the swap",
        cargo: RECOVER,
        env: &[("ETCD_RECOVER_SCENARIOS", "kills,undo-swap")],
    },
    Entry {
        name: "recover-rounds",
        what: "50 crashes with two corrupt databases, recovered beside a plain restore of the same files",
        cargo: RECOVER,
        env: &[("ETCD_RECOVER_SCENARIOS", "rounds")],
    },
    Entry {
        name: "incidents",
        what: "every incident script on real etcd, compared with its simulation",
        cargo: Lab("etcd_incidents -- every_script --nocapture"),
        env: &[],
    },
    Entry {
        name: "incident-search",
        what: "10,000 generated incidents on a simulated cluster, repaired by following the advice",
        cargo: Other("run --profile=search --package=incidents -- search 1 10000"),
        env: &[],
    },
    Entry {
        name: "recover-histories",
        what: "the recovery decisions on 100,000 simulated raft histories",
        cargo: Other("test --package=recovery --lib simulation"),
        env: &[("RECOVERY_SEEDS", "100000")],
    },
    Entry {
        name: "faults-3.5",
        what: "the diagnosis of every fault on etcd 3.5.16",
        cargo: Lab("etcd_replace etcd_3_5_16_is_diagnosed"),
        env: &[("ETCD_FAULTS", "all")],
    },
    Entry {
        name: "statefulsets",
        what: "each fault, interruption and refusal of etcd in a StatefulSet",
        cargo: Lab("etcd_statefulsets -- scenarios --nocapture"),
        env: &[("ETCD_STATEFULSET_CASES", "all")],
    },
    Entry {
        name: "released-runs",
        what: "every operation of every released commit, killed after each step on Docker and systemd, and resumed by this build",
        cargo: Lab(
            "etcd_recover -- releases::docker releases::systemd releases::second_recoveries --nocapture",
        ),
        env: &[],
    },
    Entry {
        name: "released-runs-kubeadm",
        what: "replacements, recoveries and undeletions of every released commit, killed after each step that moves a manifest or creates an object, and resumed by this build",
        cargo: Lab("etcd_recover -- releases::kubeadm --nocapture"),
        env: &[],
    },
    Entry {
        name: "replace-pairs",
        what: "every pair of etcd's version, number of members, role of the target and way to the engine",
        cargo: Lab("etcd_replace pairwise"),
        env: &[("ETCD_REPLACE_PAIRS", "all")],
    },
    Entry {
        name: "kubeadm-requests",
        what: "kill -9 before and after every API request of a replacement that changes something",
        cargo: KUBEADM,
        env: &[("ETCD_KUBEADM_SOAK", "requests")],
    },
    Entry {
        name: "kubeadm-steps",
        what: "Ctrl-C and kill -9 in every step of a replacement, through the API and on the node",
        cargo: KUBEADM,
        env: &[("ETCD_KUBEADM_SOAK", "steps")],
    },
    Entry {
        name: "kubeadm-ssh-drops",
        what: "a replacement through a jump host whose ssh connections are killed at each step",
        cargo: KUBEADM,
        env: &[("ETCD_KUBEADM_SOAK", "ssh-drops")],
    },
    Entry {
        name: "kubeadm-faults",
        what: "every fault, diagnosed through the Kubernetes API",
        cargo: KUBEADM,
        env: &[("ETCD_KUBEADM_SOAK", "faults")],
    },
    Entry {
        name: "kubeadm-outages",
        what: "a second member or the network fails in every step of a replacement",
        cargo: KUBEADM,
        env: &[("ETCD_KUBEADM_SOAK", "outages")],
    },
    Entry {
        name: "kubeadm-waits",
        what: "a kubelet that stops, a pod that stays, AlwaysPullImages, and a replacement run from a pod",
        cargo: KUBEADM,
        env: &[("ETCD_KUBEADM_SOAK", "waits")],
    },
    Entry {
        name: "maintenance",
        what: "defrag under writes on etcd 3.4, a resumed recovery and a rehearsal from a zip file, and the backups of kubeadm and k3s",
        cargo: MAINTENANCE,
        env: &[("ETCD_MAINTENANCE_SOAK", "fragmented,archives,k3s")],
    },
    Entry {
        name: "maintenance-kubeadm",
        what: "a snapshot, and a NOSPACE alarm cleared, on kubeadm with only a kubeconfig",
        cargo: MAINTENANCE,
        env: &[("ETCD_MAINTENANCE_SOAK", "kubeadm")],
    },
    Entry {
        name: "maintenance-quota",
        what: "defrag --quota on systemd and Docker is refused, killed, rolled back and resumed, also with a single member",
        cargo: MAINTENANCE,
        env: &[(
            "ETCD_MAINTENANCE_SOAK",
            "quota-systemd,quota-docker,quota-single",
        )],
    },
    Entry {
        name: "full-quota",
        what: "two controllers fill a kubeadm cluster, health warns, and top names them with only a kubeconfig",
        cargo: MAINTENANCE,
        env: &[("ETCD_MAINTENANCE_SOAK", "filling")],
    },
    Entry {
        name: "maintenance-pauses",
        what: "defrag with passwords and a learner on etcd 3.4, on a process without a unit, during a long election, and with a pause that outlasts the lock",
        cargo: MAINTENANCE,
        env: &[("ETCD_MAINTENANCE_SOAK", "passwords,election,pause,plain")],
    },
    Entry {
        name: "kubeadm-shrink",
        what: "a healthy member is removed over ssh, but not while its node is the control-plane endpoint",
        cargo: MAINTENANCE,
        env: &[("ETCD_MAINTENANCE_SOAK", "shrink")],
    },
    Entry {
        name: "kubeadm-node-gone",
        what: "a destroyed node is removed with only a kubeconfig, and kubeadm joins its successor",
        cargo: KUBEADM,
        env: &[("ETCD_KUBEADM_SOAK", "node-gone")],
    },
    Entry {
        name: "procedures",
        what: "the commands that health prints for expired certificates, changed addresses and separate restores on systemd, and for Docker containers",
        cargo: PROCEDURES,
        env: &[("ETCD_PROCEDURES_SOAK", "all-moved,restored,single,docker")],
    },
    Entry {
        name: "procedures-kubeadm",
        what: "expired certificates, a failing probe and a changed address on kubeadm",
        cargo: PROCEDURES,
        env: &[(
            "ETCD_PROCEDURES_SOAK",
            "kubeadm-expired,kubeadm-expiring,kubeadm-probe,kubeadm-moved,kubeadm-all-moved",
        )],
    },
    Entry {
        name: "repair-pairs",
        what: "30 seeded pairs of faults on three or five systemd members, cured by repair and the decisions that it asks for",
        cargo: MAINTENANCE,
        env: &[("ETCD_MAINTENANCE_SOAK", "repair-pairs")],
    },
    Entry {
        name: "repair-kubeadm",
        what: "repair on kubeadm with two moved manifests, and with a NOSPACE alarm and a corrupt member",
        cargo: MAINTENANCE,
        env: &[("ETCD_MAINTENANCE_SOAK", "repair-kubeadm")],
    },
    Entry {
        name: "manual-procedures",
        what: "a manual replacement, join and restore, stopped after each step or without a step or flag, and finished by following health, on systemd and Docker",
        cargo: Lab("etcd_manual -- --nocapture"),
        env: &[("ETCD_MANUAL_CASES", "all")],
    },
    Entry {
        name: "workstations",
        what: "the Windows binaries under Wine, a compile check for macOS, and its limit on open files",
        cargo: Lab("etcd_workstations -- --test-threads=1"),
        env: &[],
    },
    Entry {
        name: "logs-fuzz",
        what: "seeded mutation fuzzing and property tests of the log reader",
        cargo: Other("test --workspace --test saved_logs properties"),
        env: &[("PROPTEST_CASES", "12000")],
    },
    Entry {
        name: "db-fuzz",
        what: "ten minutes of coverage-guided fuzzing of the readers of etcd's files",
        cargo: Other("xtask fuzz db --seconds 600"),
        env: &[],
    },
];

/// The test that runs the matrix named by `ETCD_KUBEADM_SOAK`.
const KUBEADM: Cargo = Lab("etcd_kubeadm -- an_interrupted_replacement --nocapture");

const RECOVER: Cargo = Lab("etcd_recover -- --exact scenarios --nocapture");

const MAINTENANCE: Cargo = Lab("etcd_maintenance -- a_full_database --nocapture");
