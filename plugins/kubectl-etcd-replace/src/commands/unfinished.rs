// SPDX-License-Identifier: Apache-2.0

//! Finds and continues the run for `resume` and `rollback`. A run is one execution of an operation, and its
//! journal is on the machine that started it.

use base::error::{Kind, ShownError};
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use engine::interrupt::cancel_on_interrupt;
use engine::journal::{Run, is_in_use, load_runs};
use engine::output::Format;
use operations::{Continuation, Decisions, Unfinished};

use crate::args::{environment, parse_access_flags};
use crate::exit;
use crate::repair::Repair;
use planner::repair::Answers;

/// Continues a run with its original flags, unless others are given. `name` is a member's name or a run id.
pub async fn continue_run(
    name: Option<&str>,
    decisions: Decisions<'_>,
    options: engine::Options,
    access: AccessArgs,
    continuation: Continuation,
    printer: Printer,
) -> Result<u8, ShownError> {
    let run = select_run(runs_for(&options, &access, name)?, name)?;
    let (options, access) = flags_of(run.as_ref(), options, access)?;
    let environment = environment(options, access.clone(), printer)?;
    let options = environment.options.clone();
    if let Some(run) = &run
        && let Some(outcome) = &run.outcome
    {
        let id = &run.run;
        let why = format!("run {id} is closed, with the outcome \"{outcome}\"");
        return Err(ShownError::usage(why).with_hint(format!(
            "If a node still has its lock, remove that:\n  {}",
            options.abandon_command(id)
        )));
    }
    let name = name
        .or(run.as_ref().map(Run::resume_name))
        .unwrap_or_default();
    let unfinished = Unfinished {
        name,
        run: run.as_ref(),
        decisions,
    };
    let result = unfinished
        .resume_or_roll_back(environment, continuation)
        .await;
    if let (Ok(exit::DONE), Continuation::Resume, Some(progress)) =
        (&result, continuation, options.choices.repair.clone())
    {
        let answers = Answers {
            auth_was_off: decisions.auth_was_off,
            etcdutl: decisions.etcdutl.map(Into::into),
            etcd_binary: decisions.etcd_binary.map(Into::into),
            ..Answers::default()
        };
        let mut repair = Repair::new(options, &access, progress, answers, Format::Text, printer)?;
        return Box::pin(repair.run()).await;
    }
    let Some(advice) = run.and_then(|run| abandon_advice(&run.run, &options)) else {
        return result;
    };
    match result {
        Ok(exit::FAILED | exit::REFUSED) => printer.note(&advice),
        Err(error) if error.kind() != Kind::Interrupted => return Err(error.with_hint(advice)),
        _ => {}
    }
    result
}

/// Says how to abandon the run `id`, if it is still unfinished and no other process executes it.
fn abandon_advice(id: &str, options: &engine::Options) -> Option<String> {
    let run = select_run(load_runs(&options.runs_dir).ok()?, Some(id)).ok()??;
    (run.is_unfinished() && !is_in_use(&options.runs_dir, id).ok()?).then(|| {
        format!(
            "If the run can be neither resumed nor rolled back, for example because members were \
             wiped or restored since, abandon it:\n  {}",
            options.abandon_command(id)
        )
    })
}

/// Closes the run called `name` without undoing it.
pub async fn abandon(
    name: &str,
    options: engine::Options,
    access: AccessArgs,
    yes: bool,
    printer: Printer,
) -> Result<u8, ShownError> {
    let run = select_run(runs_for(&options, &access, Some(name))?, Some(name))?;
    let (options, access) = flags_of(run.as_ref(), options, access)?;
    let environment = environment(options, access, printer)?;
    cancel_on_interrupt(operations::abandon(environment, name, run.as_ref(), yes)).await
}

/// Completes the user's flags with those in the run's journal.
fn flags_of(
    run: Option<&Run>,
    mut options: engine::Options,
    mut access: AccessArgs,
) -> Result<(engine::Options, AccessArgs), ShownError> {
    if let Some(run) = run {
        options.choices = options.choices.merge_with_earlier(run.choices.clone());
        options.aside_dir = options.aside_dir.or(run.aside_dir.clone());
        // The journal stores no password, so a login alone does not replace the way to the cluster.
        let (user, password) = (access.etcd.user.take(), access.etcd.password.take());
        if !access.any_given() {
            access = stored_access_flags(run)?;
        }
        access.etcd.user = user.or(access.etcd.user);
        access.etcd.password = password;
        options.access_flags = access.to_flags();
    }
    Ok((options, access))
}

/// Leaves out the runs of other namespaces and StatefulSets, whose members often have the same names.
fn runs_for(
    options: &engine::Options,
    access: &AccessArgs,
    name: Option<&str>,
) -> Result<Vec<Run>, ShownError> {
    let differ = |a: &Option<String>, b: &Option<String>| a.is_some() && b.is_some() && a != b;
    let (others, runs): (Vec<_>, _) = load_runs(&options.runs_dir)?.into_iter().partition(|run| {
        stored_access_flags(run).is_ok_and(|it| {
            differ(&it.kube.namespace, &access.kube.namespace)
                || differ(&it.kube.statefulset, &access.kube.statefulset)
        })
    });
    match others.iter().find(|run| Some(run.run.as_str()) == name) {
        Some(run) => Err(ShownError::usage(format!(
            "run {} belongs to another namespace or StatefulSet",
            run.run
        ))
        .with_hint(format!(
            "pass its own flags: {}",
            run.access_flags.join(" ")
        ))),
        None => Ok(runs),
    }
}

/// Selects the unfinished run called `name`, any run with that id, or without `name` the only unfinished run.
/// Returns `None` if no local run matches `name`, because another machine may have started the run.
fn select_run(mut runs: Vec<Run>, name: Option<&str>) -> Result<Option<Run>, ShownError> {
    match name {
        Some(name) => runs.retain(|run| run.is_unfinished_with_name(name) || run.run == name),
        None => runs.retain(Run::is_unfinished),
    }
    if runs.len() > 1 {
        let names: Vec<_> = runs
            .iter()
            .map(|run| format!("{} (run {})", run.title(), run.run))
            .collect();
        return Err(ShownError::usage(format!(
            "several runs are unfinished: {}",
            names.join(", ")
        ))
        .with_hint("pass a member name, or the run id if two have the same name"));
    }
    if runs.is_empty() && name.is_none() {
        let error = ShownError::usage("no run that was started on this machine is unfinished");
        return Err(error
            .with_hint(
                "if it was started on another machine, pass the member's name and the access flags",
            )
            .with_hint("if `repair` was interrupted between two operations, run it again"));
    }
    Ok(runs.pop())
}

fn stored_access_flags(run: &Run) -> Result<AccessArgs, ShownError> {
    parse_access_flags(&run.access_flags).map_err(|error| {
        ShownError::usage(format!(
            "the access flags in the journal \"{}\" are not understood",
            run.folder.display()
        ))
        .caused_by(error)
        .with_hint("pass them again on the command line")
    })
}

#[test]
fn a_login_is_added_to_the_stored_flags() {
    let mut run = Run::new(engine::Kind::Undelete, "undelete");
    run.access_flags = vec!["--ssh n1".to_owned(), "--user old".to_owned()];
    let given = parse_access_flags(&["--user root:secret".to_owned()]).unwrap();
    let (options, access) = flags_of(Some(&run), engine::Options::default(), given).unwrap();
    assert_eq!(options.access_flags, ["--user root", "--ssh n1"]);
    assert_eq!(access.etcd.user.as_deref(), Some("root:secret"));
}
