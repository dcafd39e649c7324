// SPDX-License-Identifier: Apache-2.0

//! Finds why systemd cannot start a member's unit, which may be that of RKE2 or k3s.

use std::io::ErrorKind;
use std::path::Path;

use machine::Machine;
use machine::systemd::{GUARD_DROP_IN, Unit};
use model::{Break, ProcessObservation, Setting, StartFault};

use super::evidence::{Examined, Files};

const SOURCE: &str = "systemd";
/// The exit codes with which systemd reports that it could not run a program (systemd.exec(5)).
const OWN_EXIT_CODES: std::ops::RangeInclusive<i64> = 200..=245;
const EXIT_EXEC: i64 = 203;

pub(super) async fn examine(
    machine: &dyn Machine,
    name: &str,
    process: &ProcessObservation,
) -> Examined {
    let unit = Unit::list(machine, &[name]).await.ok()?.pop()?;
    let files = Files::read(machine, &Vec::from_iter(unit.files())).await;
    let settings = needed_paths(&unit, &files);
    let mut broken = current_fault(machine, &unit, &settings).await;
    // Only the journal says which setting is bad.
    if let Some(found) = broken
        .as_mut()
        .filter(|_| unit.get("LoadState") == "bad-setting")
    {
        let mut journal = process
            .log
            .value()
            .into_iter()
            .flat_map(|log| log.lines.iter().rev());
        let reason = journal.find(|line| {
            line.contains("Refusing") || unit.files().any(|path| line.contains(&format!("{path}:")))
        });
        if let Some((_, reason)) = reason.and_then(|line| line.split_once("]: ")) {
            found.message = etcd_logs::sanitize(reason);
        }
    }
    if broken.is_none()
        && !unit.has_drop_in(GUARD_DROP_IN)
        && unit.get("MainPID") == "0"
        && unit.get("ActiveState") != "active"
    {
        broken = last_attempt(machine, &unit, &files, process)
            .await
            .map(Break::of_last_attempt);
    }
    Some((broken, settings))
}

/// The files and directories without which systemd cannot run the unit.
pub(crate) fn needed_paths(unit: &Unit, files: &Files) -> Vec<Setting> {
    let environment = unit
        .environment_files()
        .filter(|(path, is_optional)| !is_optional && !path.contains('*'));
    let mut paths = Vec::from_iter(environment.map(|(path, _)| ("EnvironmentFile", path)));
    if !is_created_by_systemd(unit, unit.get("WorkingDirectory")) {
        paths.push(("WorkingDirectory", unit.get("WorkingDirectory")));
    }
    let config_file = unit
        .get("ExecStart")
        .split_once("-config-file")
        .and_then(|(_, rest)| rest.get(1..)?.split_once(' '))
        // systemd shows no quotes, so any other word may be the rest of a path with a space.
        .and_then(|(path, rest)| rest.starts_with(['-', ';']).then_some(path));
    paths.extend(config_file.map(|path| ("config-file", path)));
    paths.extend(unit.programs("ExecStart").map(|path| ("ExecStart", path)));
    paths.retain(|(_, path)| {
        path.starts_with('/') && !path.contains('$') && unit.get("RootDirectory").is_empty()
    });
    Vec::from_iter(
        paths
            .iter()
            .map(|(name, path)| files.setting(name, name, path)),
    )
}

pub(crate) async fn current_fault(
    machine: &dyn Machine,
    unit: &Unit,
    paths: &[Setting],
) -> Option<Break> {
    if unit.get("LoadState") != "loaded" {
        let message = format!(
            "{} is {} {}",
            unit.name(),
            unit.get("LoadState"),
            unit.get("LoadError")
        );
        return Some(
            Break::new(
                StartFault::UnitInvalid,
                SOURCE,
                etcd_logs::sanitize(message.trim_end()),
            )
            .at(Setting::new(
                "the unit file",
                unit.get("FragmentPath"),
                None,
            )),
        );
    }
    let found =
        futures_util::future::join_all(paths.iter().map(|path| machine.metadata(&path.value)))
            .await;
    paths.iter().zip(found).find_map(|(path, metadata)| {
        let is_program = path.name.starts_with("ExecStart");
        let problem = match metadata {
            Err(error) if error.kind() == ErrorKind::NotFound => "does not exist",
            Ok(file) if is_program && !file.is_executable() => "is not executable",
            _ => return None,
        };
        let fault = if is_program {
            StartFault::ProgramMissing
        } else {
            StartFault::UnitFileMissing
        };
        let found =
            Break::new(fault, "node", format!("{:?} {problem}", path.value)).at(path.clone());
        // An earlier command may write the configuration or install the program. It needs the other files itself.
        let may_be_prepared = matches!(path.name.as_str(), "config-file" | "ExecStart")
            && unit.programs("ExecStartPre").next().is_some();
        Some(if may_be_prepared {
            found.indirectly()
        } else {
            found
        })
    })
}

/// Whether systemd creates this directory before each start (systemd.exec(5)).
fn is_created_by_systemd(unit: &Unit, path: &str) -> bool {
    for (property, parent) in [
        ("StateDirectory", "/var/lib"),
        ("RuntimeDirectory", "/run"),
        ("CacheDirectory", "/var/cache"),
        ("LogsDirectory", "/var/log"),
        ("ConfigurationDirectory", "/etc"),
    ] {
        let mut names = unit.get(property).split_whitespace();
        if names.any(|name| Path::new(parent).join(name).starts_with(path)) {
            return true;
        }
    }
    false
}

async fn last_attempt(
    machine: &dyn Machine,
    unit: &Unit,
    files: &Files,
    process: &ProcessObservation,
) -> Option<Break> {
    let journal = process.log.value().map_or(&[][..], |log| &log.lines);
    let logged = |words: &str, last: usize| {
        journal
            .iter()
            .rev()
            .take(last)
            .find_map(|line| Some(etcd_logs::sanitize(&line[line.find(words)?..])))
    };
    let directive = |keys: &[&str]| {
        let (place, line) = files.find(|line| keys.iter().any(|key| line.starts_with(key)))?;
        let (name, value) = line.split_once('=')?;
        Some(Setting::new(name, value, Some(place)))
    };
    let conflicts = ["Conflicts", "ConflictedBy"].map(|key| unit.get(key).split(' '));
    let conflicts = Vec::from_iter(
        conflicts
            .into_iter()
            .flatten()
            .filter(|name| name.ends_with(".service")),
    );
    if !conflicts.is_empty()
        && let Some(other) = Unit::list(machine, &conflicts)
            .await
            .ok()?
            .iter()
            .find(|it| !it.is_down())
    {
        let found = Break::new(
            StartFault::UnitBlocked,
            SOURCE,
            format!("{} is active, and conflicts with it", other.name()),
        );
        return Some(found.at(Setting::new(
            "Conflicts= between it and",
            other.get("FragmentPath"),
            None,
        )));
    }
    if let Some(message) = logged("Dependency failed", 2) {
        return Some(
            Break::new(StartFault::UnitBlocked, SOURCE, message).at(directive(&[
                "Requires",
                "BindsTo",
                "Requisite",
            ])),
        );
    }
    for (key, result, time) in [
        ("Condition", "ConditionResult", "ConditionTimestamp"),
        ("Assert", "AssertResult", "AssertTimestamp"),
    ] {
        if unit.get(result) == "no"
            && !matches!(unit.get(time), "" | "n/a")
            && let Some(setting) = directive(&[key])
        {
            return Some(
                Break::new(StartFault::UnitBlocked, SOURCE, format!("{result}=no")).at(setting),
            );
        }
    }
    if let Some((program, status)) = unit.failed_program("ExecCondition") {
        let message = format!("{program:?} ended with status {status}, so the start was skipped");
        let found = Break::new(StartFault::UnitBlocked, SOURCE, message);
        return Some(found.at(files.setting("ExecCondition", "ExecCondition", program)));
    }
    if let Some((program, status)) = unit.failed_program("ExecStartPre") {
        let found = Break::new(
            StartFault::UnitPrestart,
            SOURCE,
            format!("{program:?} ended with status {status}"),
        );
        return Some(found.at(files.setting("ExecStartPre", "ExecStartPre", program)));
    }
    let code = process
        .exit_code
        .filter(|code| OWN_EXIT_CODES.contains(code))?;
    // `current_fault` has found the working directory. The program may have been put back too.
    let program = machine.metadata(unit.programs("ExecStart").next()?).await;
    let was_replaced = program.is_ok_and(|file| Some(file.changed()) >= process.started_at);
    let message = logged("Failed at step", 20)
        .unwrap_or_else(|| format!("the start failed with status {code}"));
    if (code == EXIT_EXEC && was_replaced)
        || (message.contains("CHDIR") && message.contains("No such file"))
    {
        return None;
    }
    let keys = [
        ("step USER", "User"),
        ("step GROUP", "Group"),
        ("step CHDIR", "WorkingDirectory"),
    ];
    let setting = keys
        .iter()
        .find(|(step, _)| message.contains(step))
        .and_then(|(_, key)| directive(&[key]));
    Some(Break::new(StartFault::StartFailed, SOURCE, message).at(setting))
}
