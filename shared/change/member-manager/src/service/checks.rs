// SPDX-License-Identifier: Apache-2.0

//! Rejects a systemd unit whose settings make a replacement unsafe, for example because they hide where the
//! data is, or run a hook that could change it. Every inspection of the unit runs these checks.

use machine::systemd::{EtcdService, RancherServer, UnitError};
use model::EtcdConfig;

use super::drop_ins::{self, JOIN_DROP_IN};
use super::state::{Program, Service};
use crate::JoinSettings;
use crate::paths::file_name;

const UNSUPPORTED_PROPERTIES: [(&str, &str); 3] = [
    ("PassEnvironment", "takes variables from outside the unit"),
    (
        "Transient",
        "means that the unit disappears when it is stopped",
    ),
    (
        "BoundBy",
        "lists units that would stop with it and stay stopped",
    ),
];

/// The etcd flags that must be left to RKE2 or k3s, because they move the data or change the membership.
const RESERVED_FLAGS: [&str; 4] = [
    "data-dir",
    "wal-dir",
    "force-new-cluster",
    "initial-cluster",
];
/// Programs that cannot delete or restore data, write settings or change the member list.
const HARMLESS_HOOKS: [&str; 10] = [
    "mkdir",
    "chown",
    "chmod",
    "restorecon",
    "ionice",
    "renice",
    "sleep",
    "test",
    "true",
    "echo",
];

/// Fails at the first unsafe setting. `running` is the configuration of the unit's etcd process.
pub(super) fn check(service: &Service, running: Option<&EtcdConfig>) -> Result<(), UnitError> {
    let directories = service.paths.dirs_to_set_aside();
    service
        .unit
        .check_paths(directories.iter().map(String::as_str))?;
    for (property, problem) in UNSUPPORTED_PROPERTIES {
        if !matches!(service.unit.get(property), "" | "no") {
            return Err(UnitError::new(format!("{property}="), problem));
        }
    }
    // A replacement writes its settings to `JOIN_DROP_IN`, and systemd applies drop-ins in the
    // order of their file names. The first file is skipped, because it is the unit itself.
    // An override from outside /etc is only caught later, when the join settings are read back.
    let mut drop_in_paths = service.unit.files().skip(1);
    let sorts_later = |path: &str| file_name(path) > JOIN_DROP_IN;
    if let Some(later) = drop_in_paths.find(|path| sorts_later(path) && path.starts_with("/etc/")) {
        let problem = format!("sorts after {JOIN_DROP_IN} and could override it");
        return Err(UnitError::new(later, problem));
    }
    match &service.program {
        Program::Etcd(etcd) => check_etcd(service, etcd, running),
        Program::Rancher(server) => check_rancher(server),
    }
}

fn check_etcd(
    service: &Service,
    etcd: &EtcdService,
    running: Option<&EtcdConfig>,
) -> Result<(), UnitError> {
    for hook in ["ExecStartPre", "ExecStop", "ExecStopPost"] {
        let is_harmless = |path: &str| HARMLESS_HOOKS.contains(&file_name(path));
        if let Some(program) = service.unit.programs(hook).find(|path| !is_harmless(path)) {
            let problem = format!("runs {program}, which could change etcd's data or settings");
            return Err(UnitError::new(format!("{hook}="), problem));
        }
    }
    // Overriding this flag would not help, because the tool removes its drop-in after the replacement.
    if etcd.config.is_true("force-new-cluster") {
        let problem = "is set, so the new member would leave the cluster at its next restart";
        return Err(UnitError::new("force-new-cluster", problem));
    }
    for flag in ["name", "data-dir", "wal-dir", "initial-advertise-peer-urls"] {
        let value = |config: &EtcdConfig| config.get(flag).unwrap_or_default().to_owned();
        if running.is_some_and(|running| value(running) != value(&etcd.config)) {
            let problem = "differs between the running process and the unit's files";
            return Err(UnitError::new(flag, problem));
        }
    }
    // Check that the join drop-in can be built for this unit. The result is discarded.
    drop_ins::join_files(service.unit.name(), etcd, &JoinSettings::default()).map(drop)
}

fn check_rancher(server: &RancherServer) -> Result<(), UnitError> {
    for key in [
        "cluster-reset",
        "cluster-reset-restore-path",
        "datastore-endpoint",
        "disable-etcd",
    ] {
        if let Some((value, source)) = server.setting(key)
            && !matches!(value, "" | "false")
        {
            let problem = "would keep the server from joining";
            return Err(UnitError::new(format!("{key} in {source}"), problem));
        }
    }
    for (value, source) in server.occurrences("etcd-arg") {
        if let Some(flag) = RESERVED_FLAGS.iter().find(|flag| value.contains(**flag)) {
            let problem = format!("overrides {flag}");
            return Err(UnitError::new(format!("etcd-arg in {source}"), problem));
        }
    }
    Ok(())
}
