// SPDX-License-Identifier: Apache-2.0

//! Finds the faults of a running member's next start that take at most one more request. `preflight` finds the rest.

use std::io::ErrorKind;

use machine::Machine;
use machine::systemd::Unit;
use model::{Break, Distribution, ProcessKind, ProcessObservation, Setting, StartFault};

use crate::access::nodes::Installation;

/// A new member creates its database shortly before its log.
const STARTING_SECONDS: i64 = 10;

/// Reports a service that nothing starts at a boot, as far as systemd has loaded the units.
pub(super) async fn disabled_service(
    machine: &dyn Machine,
    installation: Option<&Installation>,
) -> Option<Break> {
    let name = match installation? {
        Installation {
            distribution: Some(Distribution::Kubeadm),
            ..
        } => "kubelet.service",
        other => other.unit.as_deref()?,
    };
    let unit = Unit::list(machine, &[name]).await.ok()?.pop()?;
    let state = unit.get("UnitFileState");
    (state == "disabled" && unit.wanted_by().next().is_none()).then(|| not_enabled(name, state))
}

pub(crate) fn not_enabled(unit: &str, state: &str) -> Break {
    Break::new(
        StartFault::NotEnabled,
        "systemd",
        format!("{unit} is {state}"),
    )
    .at(Setting::new("the service", unit, None))
}

/// Reports a unit whose next start would use other directories than its process does.
pub(super) async fn changed_directory(
    machine: &dyn Machine,
    installation: Option<&Installation>,
    process: &ProcessObservation,
) -> Option<Break> {
    // Only then is the installation read from the unit, and the process's configuration from the process.
    let next = &installation
        .filter(|it| !it.unit_files.is_empty() && process.kind == ProcessKind::LocalProcess)?
        .config;
    let directories = |config: &model::EtcdConfig| {
        let data = config.get("data-dir")?.trim_end_matches('/');
        let log = config
            .get("wal-dir")
            .map_or_else(|| format!("{data}/member/wal"), str::to_owned);
        Some([("data-dir", data.to_owned()), ("wal-dir", log)])
    };
    for ((flag, next), (_, now)) in directories(next)?
        .into_iter()
        .zip(directories(&process.config)?)
    {
        if next == now {
            continue;
        }
        let (real_next, real_now) = tokio::join!(machine.real_path(&next), machine.real_path(&now));
        if real_now.is_ok() && real_next.ok() != real_now.ok() {
            let place = process
                .host
                .as_ref()
                .and_then(|host| host.setting_places.get(flag)?.last().cloned());
            let message = format!("etcd runs on {now:?}, but its settings now name {next:?}");
            let setting = Setting::new(flag, &next, place).wanting(&now);
            return Some(Break::new(StartFault::DataDirectoryChanged, "node", message).at(setting));
        }
    }
    None
}

/// Reports a database without a log. Both paths are on the node.
pub(super) async fn missing_log(
    machine: &dyn Machine,
    process: &ProcessObservation,
    data_dir: &str,
    wal_dir: Option<&str>,
) -> Option<Break> {
    let is_starting = process
        .started_at
        .is_some_and(|at| jiff::Timestamp::now().duration_since(at).as_secs() < STARTING_SECONDS);
    let log = wal_dir.map_or_else(|| format!("{data_dir}/member/wal"), str::to_owned);
    let database = format!("{data_dir}/member/snap/db");
    let (names, has_database) = tokio::join!(machine.list(&log), machine.exists(&database));
    let is_gone = match names {
        Ok(names) => !names.iter().any(|name| name.ends_with(".wal")),
        Err(error) => error.kind() == ErrorKind::NotFound && !is_starting,
    };
    (is_gone && has_database).then(|| {
        Break::new(
            StartFault::FilesDamaged,
            "node",
            format!("{log:?} has no write-ahead log"),
        )
    })
}
