// SPDX-License-Identifier: Apache-2.0
//! Implements `--recreate`: the checks, messages and prompt around [`containers::recreate`].

use std::time::Duration;

use base::error::ShownError;
use base::terminal::visible;
use cli::output::{Printer, Steps};
use containers::inspect::{Changes, InspectSource, edit_container};
use containers::recreate::{
    FilesOutsideVolumes, Plan, assigned_ports, check_owner, dependents, is_already_applied,
    original_name, recreate as recreate_container,
};
use docker_client::Engine;
use serde_json::Value;

use crate::args::Cli;
use crate::print::print_changes;
use crate::{ask, container_lock, earlier_run, gather, new_image, signals};

pub async fn recreate(cli: &Cli, printer: Printer) -> Result<(), ShownError> {
    let [container] = cli.input.containers.as_slice() else {
        return Err(ShownError::usage("--recreate needs exactly one container"));
    };
    if container == "-" {
        let message = "--recreate cannot be used with saved inspect output";
        return Err(ShownError::usage(message));
    }
    let changes = cli.change.changes()?;
    let engine = gather::engine(&cli.engine)?;
    // An interrupted `--recreate` may have left the container under a temporary name.
    let name = original_name(&engine, container).await?;
    let steps = Steps::new(printer);
    let stop = signals::stop_on_signal(steps.clone());
    // The plan is shown before a confirmation prompt, even in quiet mode.
    let plan_printer = if cli.act.yes {
        printer
    } else {
        Printer::new(/* quiet */ false, printer.is_plain())
    };
    let engine_id = engine_identity(&engine.info().await?, engine.host());
    let _lock = container_lock::acquire(&engine_id, &name)?;
    let keeps_new_container =
        earlier_run::recover_interrupted_run(&engine, &name, cli, plan_printer, &stop).await?;
    if keeps_new_container && is_already_applied(&engine, &name, &changes).await? {
        printer.note("the earlier run already made this change");
        let name = cli.change.name.as_ref().unwrap_or(&name);
        printer.data(&format!("container/{name} recreated"));
        return Ok(());
    }
    let inspected = engine.inspect_named(&name).await?;
    let source = InspectSource::fetch(&engine, string_field(&inspected, "Id")).await?;
    // An owner is a tool that manages the container: Swarm, Kubernetes, Compose or systemd.
    if let Some(warning) = check_owner(&source.container, cli.act.remove_old)? {
        printer.warning(&visible(&warning));
    }
    let plan = build_plan(&engine, cli, source.clone(), &changes, plan_printer).await?;
    refuse_references(&engine, &source, cli, printer).await?;
    let files = check_files(&engine, &plan.old_id, &plan.name, cli, printer).await?;
    print_plan(&plan, plan_printer);
    for port in assigned_ports(&source.container) {
        plan_printer.note(&format!(
            "{port} on the host was assigned by the engine and may change"
        ));
    }
    if !cli.act.yes {
        ask::confirm(&format!("Re-create \"{}\"?", plan.name), printer, &stop).await?;
    }
    let outcome = recreate_container(&engine, &plan, &|step| steps.start_step(step), &stop).await;
    steps.finish();
    let outcome = outcome?;
    for warning in &outcome.warnings {
        printer.warning(&visible(warning));
    }
    match &outcome.old {
        Some(old) if plan.auto_removed.is_some() => {
            printer.note(&format!(
                "--rm removed the old container with its files; \"{old}\" has its settings and volumes; remove it with `docker rm {old}`"
            ));
        }
        Some(old) if let Some(files) = &files => {
            printer.note(&format!(
                "the old container is stopped and kept as \"{old}\"; only it has {files}"
            ));
        }
        Some(old) => {
            printer.note(&format!(
                "the old container is stopped and kept as \"{old}\"; remove it with `docker rm {old}`"
            ));
        }
        None => printer.note("the old container was removed"),
    }
    printer.data(&format!("container/{} recreated", plan.request.name));
    Ok(())
}

fn string_field<'a>(object: &'a Value, key: &str) -> &'a str {
    object.get(key).and_then(Value::as_str).unwrap_or_default()
}

/// Identifies an engine regardless of how it is reached. podman returns a new ID in every response
/// (podman `compat/info.go`), so its address is used instead.
fn engine_identity(info: &Value, host: &str) -> String {
    let is_podman = info.get("BuildahVersion").is_some();
    match string_field(info, "ID") {
        id if !id.is_empty() && !is_podman => id.to_owned(),
        _ => host.to_owned(),
    }
}

/// Builds the plan. Prints the settings that change, and those that cannot be carried over.
async fn build_plan(
    engine: &Engine,
    cli: &Cli,
    source: InspectSource,
    changes: &Changes,
    printer: Printer,
) -> Result<Plan, ShownError> {
    let old = source.clone();
    let mut edited = edit_container(source, changes, cli.output.fresh_volumes)?;
    print_changes(&edited.changed, printer);
    for difference in new_image::apply(engine, &mut edited, changes, printer).await? {
        printer.note(&format!("changed by the new image: {}", difference.line));
    }
    let mut request = edited.request;
    for loss in &request.losses {
        printer.warning(&format!("{}: {}", loss.field, loss.why));
    }
    // The losses were reported above.
    request.losses.clear();
    let mut plan = Plan::new(&old, request)?;
    plan.fresh_volumes = cli.output.fresh_volumes;
    plan.remove_old = cli.act.remove_old;
    plan.discard_files = cli.act.discard_files;
    plan.start |= cli.act.start;
    plan.machine_id = container_lock::local_machine_id();
    plan.min_uptime = Duration::from_secs(cli.act.stay_up);
    plan.health_timeout = cli.act.wait.map(Duration::from_secs);
    Ok(plan)
}

/// Refuses if other containers depend on this one, unless `--allow-references` is set.
async fn refuse_references(
    engine: &Engine,
    source: &InspectSource,
    cli: &Cli,
    printer: Printer,
) -> Result<(), ShownError> {
    let dependent_containers = dependents(engine, source).await?;
    if dependent_containers.is_empty() {
        return Ok(());
    }
    let list = dependent_containers.join(", ");
    if cli.act.allow_references {
        printer.warning(&format!(
            "these refer to the old container and must be re-created too: {list}"
        ));
        return Ok(());
    }
    Err(
        ShownError::refused(format!("other containers refer to this one: {list}"))
            .with_hint("add `--allow-references` to continue, then re-create those containers"),
    )
}

/// Refuses if the container has files outside its volumes, unless `--discard-files` is set.
pub async fn check_files(
    engine: &Engine,
    id: &str,
    name: &str,
    cli: &Cli,
    printer: Printer,
) -> Result<Option<FilesOutsideVolumes>, ShownError> {
    let Some(files) = FilesOutsideVolumes::find(engine, id).await? else {
        return Ok(None);
    };
    if !cli.act.discard_files {
        return Err(files.refusal(name).into());
    }
    printer.warning(&format!("these files of \"{name}\" are given up: {files}"));
    Ok(Some(files))
}

fn print_plan(plan: &Plan, printer: Printer) {
    printer.note(&format!(
        "\"{}\" will be {}; a new container from image \"{}\" will replace it",
        plan.name,
        match (plan.was_running, plan.remove_old) {
            _ if plan.auto_removed.is_some() => "stopped, which removes it",
            (true, false) => "stopped and kept",
            (true, true) => "stopped, and removed at the end",
            (false, false) => "kept",
            (false, true) => "removed at the end",
        },
        plan.request.image
    ));
    if !plan.start {
        printer.note(
            "the container is not running, so the new one will not be started; add `--start` to \
         start it",
        );
    }
    for volume in &plan.request.anonymous_volumes {
        let volume_action = if plan.fresh_volumes {
            "gets a new, empty volume"
        } else {
            "keeps its volume"
        };
        printer.note(&format!("{} {volume_action}", volume.destination));
    }
    if plan.auto_removed.is_some() {
        printer.note(
            "the container was created with --rm and is removed when it stops; a rollback would re-create it from its saved settings and volumes",
        );
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::engine_identity;

    #[test]
    fn an_engine_is_identified_by_its_stable_id_or_else_its_address() {
        let docker = json!({ "ID": "ABCD", "Name": "n1" });
        assert_eq!(engine_identity(&docker, "unix:///a"), "ABCD");
        let podman = json!({ "ID": "made up", "BuildahVersion": "1.28" });
        assert_eq!(engine_identity(&podman, "unix:///a"), "unix:///a");
        assert_eq!(engine_identity(&json!({}), "unix:///a"), "unix:///a");
    }
}
