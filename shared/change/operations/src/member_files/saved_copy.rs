// SPDX-License-Identifier: Apache-2.0

//! Keeps a Talos member's files on this machine, because the reset destroys them.

use std::path::PathBuf;

use engine::journal::Event;
use engine::{Context, Failure};
use machine::Machine;
use model::TALOS_DATA_DIR;

/// Saves the files as they were last compared. Files that have changed since an earlier call get a new directory.
pub(crate) async fn save_copy(
    context: &Context,
    machine: Option<&dyn Machine>,
    member: &str,
) -> Result<(), Failure> {
    let failed = |cause: String| {
        let message =
            format!("cannot save the files of {member}, so it must not be reset: {cause}");
        Failure::failed(message)
    };
    let node = machine.and_then(Machine::as_talos);
    let node = node.ok_or_else(|| failed("its node was not reached".to_owned()))?;
    let _progress = context.progress(&format!("saving the files of {member}"), None);
    let name = member.replace(
        |it: char| !it.is_ascii_alphanumeric() && !"-.".contains(it),
        "_",
    );
    let name = format!("etcd-{}-{name}", context.lock_holder.run);
    let saved = node.save_files(context.options.snapshot_dir(), name).await;
    let to = saved
        .map_err(|it| failed(it.to_string()))?
        .display()
        .to_string();
    if context
        .run()
        .set_aside
        .iter()
        .all(|(_, known)| *known != to)
    {
        context.note(&format!("saved the files of {member} in {to}"));
        let from = format!("{member}:{TALOS_DATA_DIR}");
        context.write_event(Event::SetAside { from, to })?;
    }
    Ok(())
}

/// The last lines of a report.
pub(crate) fn deletion_advice(context: &Context, also: Option<PathBuf>) -> Option<String> {
    let run = context.run();
    let also = also.map(|it| it.display().to_string());
    let paths = run.set_aside.iter().map(|(_, path)| path).chain(&also);
    let paths = paths.map(String::as_str);
    (!run.set_aside.is_empty()).then(|| {
        format!(
            "The old data contains every Secret. To delete it once you no longer need it:\n  rm -r {}",
            base::shell::join(paths)
        )
    })
}
