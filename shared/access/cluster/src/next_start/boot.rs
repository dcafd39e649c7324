// SPDX-License-Identifier: Apache-2.0

//! Checks which units a boot starts.

use diagnosis::preflight::Part;
use machine::Machine;
use machine::systemd::Unit;

use super::examination::Examination;
use crate::access::source::machine::start::evidence::Files;
use crate::access::source::machine::start::not_enabled;

/// The directories of units that a boot keeps.
const LASTING: [&str; 2] = ["/etc/systemd/system", "/usr/lib/systemd/system"];
/// How many services may lie between an enabled one and the one that it starts.
const MAX_DEPTH: usize = 3;

impl Examination<'_> {
    pub async fn check_enabled(&mut self, machine: &dyn Machine, unit: &str) {
        if !self.includes_boot() {
            return;
        }
        let Some(state) = enablement(machine, unit).await else {
            return self.skip(
                Part::Boot,
                format!("`systemctl is-enabled {unit}` does not work on its node"),
            );
        };
        if !starts_at_boot(machine, unit, &state).await {
            self.report([not_enabled(unit, &state)]);
        }
    }
}

/// Reads the links on the disk, which systemd may not have loaded.
pub(super) async fn enablement(machine: &dyn Machine, unit: &str) -> Option<String> {
    let output = machine
        .run(&["systemctl", "is-enabled", "--", unit])
        .await
        .ok()?;
    let is_missing = String::from_utf8_lossy(&output.stderr).contains("No such file");
    match String::from_utf8_lossy(&output.stdout).trim() {
        "" if is_missing && output.code != Some(127) => Some("not-found".to_owned()),
        "" => None,
        state => Some(state.to_owned()),
    }
}

/// `state` is the unit's [`enablement`].
pub(super) async fn starts_at_boot(machine: &dyn Machine, name: &str, state: &str) -> bool {
    is_started_within(machine, name, state, MAX_DEPTH).await
}

async fn is_started_within(machine: &dyn Machine, name: &str, state: &str, depth: usize) -> bool {
    match state {
        "enabled" | "alias" | "generated" => return true,
        "masked" | "not-found" | "transient" => return false,
        _ => {}
    }
    let Some(unit) = Unit::show(machine, name).await.filter(|_| depth > 0) else {
        return false;
    };
    for parent in unit.wanted_by() {
        let starts = if parent.ends_with(".target") {
            state == "static" || target_names(machine, parent, unit.name()).await
        } else {
            let state = enablement(machine, parent).await.unwrap_or_default();
            Box::pin(is_started_within(machine, parent, &state, depth - 1)).await
        };
        if starts {
            return true;
        }
    }
    false
}

/// Reads the target's links and files, because systemd still shows a dependency that was deleted by hand.
async fn target_names(machine: &dyn Machine, target: &str, name: &str) -> bool {
    for directory in LASTING {
        for kind in ["wants", "requires", "upholds"] {
            if machine
                .exists(&format!("{directory}/{target}.{kind}/{name}"))
                .await
            {
                return true;
            }
        }
    }
    // A target that is not active is not part of the boot.
    let target = Unit::show(machine, target).await;
    let Some(target) = target.filter(|target| target.get("ActiveState") == "active") else {
        return false;
    };
    let paths = Vec::from_iter(
        target
            .files()
            .filter(|path| !path.starts_with("/run/systemd/system/")),
    );
    let is_dependency = |line: &str| {
        line.split_once('=').is_some_and(|(key, units)| {
            matches!(key.trim(), "Wants" | "Requires" | "BindsTo" | "Upholds")
                && units.split_whitespace().any(|unit| unit == name)
        })
    };
    Files::read(machine, &paths)
        .await
        .find(is_dependency)
        .is_some()
}
