// SPDX-License-Identifier: Apache-2.0

//! `--all-contexts`, `--contexts` and `--all-namespaces`: checks many clusters (a *fleet*) at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::error::{Kind, ShownError};
use base::plugin::Plugin;
use cli::output::Printer;
use cli::system::{forbid_prompts, shutdown_signal};
use cluster::access::args::KubeArgs;
use cluster::access::{ContextFile, Environment, settings, targets_kube_context};
use diagnosis::report::Assessment;
use futures_util::{StreamExt as _, stream};
use health_report::{ContextReport, FleetReport, Outcome, OutputFormat};
use kubernetes::{Fleet, KubeError};
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use wildmatch::WildMatch;

use super::assess::{assess_cluster, exit_code, remove_helpers, report_options, runtime};
use super::check_args::CheckArgs;
use crate::exit;

/// How long a cancelled check may take to remove its helper pod and end its child processes.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(15);

/// Checks the selected contexts, prints the report, and returns the worst verdict's exit code.
pub fn run(args: &CheckArgs, printer: Printer) -> Result<u8, ShownError> {
    validate(args)?;
    let fleet = Fleet::load(args.access.kube.kubeconfig.clone())?;
    let all_contexts = fleet.context_names();
    let (selected, noun) = match args.fleet.all_namespaces {
        true => (runtime()?.block_on(select_namespaces(args))?, "cluster"),
        false => {
            let names = select_contexts(&all_contexts, &args.fleet.contexts)?.into_iter();
            (
                names
                    .map(|name| {
                        (
                            name.clone(),
                            KubeArgs {
                                context: Some(name),
                                ..args.access.kube.clone()
                            },
                        )
                    })
                    .collect(),
                "context",
            )
        }
    };
    let settings_errors = ambiguous_settings(&all_contexts);
    forbid_prompts();
    raise_open_file_limit();

    let (cancel, cancelled) = watch::channel(false);
    let check = async |(name, kube): &(String, KubeArgs)| {
        let mut args = args.clone();
        args.access.kube = kube.clone();
        args.access.kube.fleet = Some(fleet.clone());
        let command = Plugin::Health.line_with("", &args.access.to_flags());
        let result = match settings_errors.get(name) {
            Some(error) => Err(error.clone()),
            None => check_in_thread(args, cancelled.clone(), printer).await,
        };
        ContextReport::new(name.clone(), command, outcome(result))
    };
    let status = |done| format!("checked {done} of {} {noun}s", selected.len());
    let progress = printer.progress(&status(0), None);
    let mut reports = Vec::new();
    runtime()?.block_on(async {
        tokio::spawn(async move {
            shutdown_signal().await;
            cancel.send_replace(true);
        });
        let pending = selected.iter().take_while(|_| !*cancelled.borrow());
        let mut checks = stream::iter(pending)
            .map(&check)
            .buffer_unordered(args.fleet.concurrency.into());
        while let Some(report) = checks.next().await {
            reports.push(report);
            progress.set_message(status(reports.len()));
        }
    });
    progress.finish_and_clear();
    if *cancelled.borrow() {
        return Err(interrupted());
    }
    let report = FleetReport::new(reports).of(noun);
    printer.data(&report.render(report_options(args, printer)));
    // The verdicts are sorted worst first.
    let verdicts = report.verdicts();
    let mut codes = verdicts.map(|verdict| exit_code(verdict, args.fail_on));
    let worst_failure = codes.find(|code| *code != exit::HEALTHY);
    Ok(worst_failure.unwrap_or(exit::HEALTHY))
}

/// Returns the name and the flags of the control plane's etcd, and of each one in a namespace.
async fn select_namespaces(args: &CheckArgs) -> Result<Vec<(String, KubeArgs)>, ShownError> {
    let kube = &args.access.kube;
    let options = cluster::access::kube_options(&settings(&args.access)?);
    let hosted =
        kubernetes::hosted_clusters(&kubernetes::KubeTarget::load(&options).await?).await?;
    let hosted = hosted.into_iter().map(|it| {
        let name = Vec::from_iter(it.namespace.iter().chain(&it.stateful_set).cloned()).join("/");
        (
            name,
            KubeArgs {
                namespace: it.namespace,
                statefulset: it.stateful_set,
                ..kube.clone()
            },
        )
    });
    Ok([("control-plane".to_owned(), kube.clone())]
        .into_iter()
        .chain(hosted)
        .collect())
}

/// Converts a check's result for the report. A control plane that a provider manages is not a failure.
pub fn outcome(result: Result<Assessment, ShownError>) -> Outcome {
    match result {
        Ok(assessment) => Outcome::Assessed(Box::new(assessment)),
        Err(error) if error.id() == Some(KubeError::MANAGED) => {
            Outcome::Managed(error.message().to_owned())
        }
        Err(error) => Outcome::Failed(error),
    }
}

/// Rejects the flags that cannot apply to several contexts, and a timeout that is too short.
fn validate(args: &CheckArgs) -> Result<(), ShownError> {
    use OutputFormat::{ComponentStatus, ComponentStatusJson, Name};
    if matches!(args.output, Name | ComponentStatus | ComponentStatusJson) {
        return Err(ShownError::usage(
            "`-o name` and `-o componentstatus` describe a single cluster",
        )
        .with_hint(
            "for multiple contexts, use `-o table`, `wide`, `json`, `yaml` or `prometheus`",
        ));
    }
    // Reject flags such as `--endpoints`, which would report one cluster under the name of every context.
    let mut access = args.access.clone();
    access.kube = KubeArgs::default();
    if !targets_kube_context(&access, &Environment::default()) {
        return Err(ShownError::usage(format!(
            "`{}` selects a single cluster and cannot be used for multiple contexts",
            base::shell::for_user_shell(&access.to_flags().join(" "))
        ))
        .with_hint(
            "store each cluster's addresses in ~/.config/kubectl-etcd/contexts/CONTEXT.yaml",
        ));
    }
    if args.fleet.context_timeout <= args.sample.unwrap_or_default() {
        return Err(ShownError::usage(format!(
            "`--context-timeout {:?}` leaves no time for a check",
            args.fleet.context_timeout
        ))
        .with_hint("choose a timeout that is longer than zero and longer than `--sample`"));
    }
    Ok(())
}

/// Returns the contexts that match a plain glob and no `!GLOB`. Without a plain glob, every context
/// that is not excluded is selected. An empty selection is an error.
fn select_contexts(
    all_contexts: &BTreeSet<String>,
    globs: &[String],
) -> Result<Vec<String>, ShownError> {
    let selection_error = |message: String| {
        ShownError::usage(message).with_hint("list the contexts:\n  kubectl config get-contexts")
    };
    let (mut include, mut exclude) = (Vec::new(), Vec::new());
    for glob in globs {
        if let Some(glob) = glob.strip_prefix('!') {
            exclude.push(WildMatch::new(glob));
            continue;
        }
        // A typing error must not leave clusters unmonitored without notice.
        let pattern = WildMatch::new(glob);
        if !all_contexts.iter().any(|name| pattern.matches(name)) {
            return Err(selection_error(format!("no context matches {glob:?}")));
        }
        include.push(pattern);
    }
    let matches_any =
        |patterns: &[WildMatch], name: &str| patterns.iter().any(|pattern| pattern.matches(name));
    let selected: Vec<_> = all_contexts
        .iter()
        .filter(|name| {
            (include.is_empty() || matches_any(&include, name)) && !matches_any(&exclude, name)
        })
        .cloned()
        .collect();
    if selected.is_empty() {
        return Err(selection_error("there are no contexts to check".to_owned()));
    }
    Ok(selected)
}

/// Returns an error for each context that shares its settings file. Names such as `eu/prod` and
/// `eu:prod` map to the same settings file. Using it for both could report the health of one
/// cluster under the name of the other.
fn ambiguous_settings(all_contexts: &BTreeSet<String>) -> BTreeMap<&String, ShownError> {
    let (mut context_by_path, mut errors) = (BTreeMap::new(), BTreeMap::new());
    for name in all_contexts {
        if let Some(path) = ContextFile::path(name).filter(|path| path.exists())
            && let Some(other) = context_by_path.insert(path.clone(), name)
        {
            let error = ShownError::usage(format!(
                "the contexts {other:?} and {name:?} share the settings file {path:?}"
            ))
            .with_hint("rename one of them with `kubectl config rename-context`")
            .with_id("settings-ambiguous");
            errors.extend([(other, error.clone()), (name, error)]);
        }
    }
    errors
}

/// Runs one check on its own thread and runtime. A blocking call then delays no other check, and
/// shutting the runtime down ends every task, connection and child process that it started.
async fn check_in_thread(
    args: CheckArgs,
    cancelled: watch::Receiver<bool>,
    printer: Printer,
) -> Result<Assessment, ShownError> {
    let limit = args.fleet.context_timeout;
    let (sender, mut receiver) = oneshot::channel();
    let stop = wait_for_stop(limit, cancelled.clone());
    let check = move || {
        let settings = settings(&args.access)?;
        let runtime = runtime()?;
        let result = runtime.block_on(async {
            let result = tokio::select! {
                result = assess_cluster(&args, settings, /* is_thorough */ true) => result,
                error = stop => Err(error),
            };
            remove_helpers(printer).await;
            result
        });
        // Dropping the runtime would wait for a DNS lookup that hangs.
        runtime.shutdown_background();
        result
    };
    std::thread::Builder::new()
        .stack_size(cli::STACK_BYTES)
        .spawn(move || drop(sender.send(check())))
        .map_err(|error| {
            ShownError::failed("cannot start a thread")
                .caused_by(error)
                .with_hint("use a lower `--concurrency`")
        })?;
    // The limit is also enforced here, because a blocked thread cannot notice its own timeout.
    let error = tokio::select! {
        Ok(result) = &mut receiver => return result,
        error = wait_for_stop(limit, cancelled) => error,
    };
    // The thread waits for the same timeout and cancellation. Give it time to clean up.
    match timeout(CLEANUP_TIMEOUT, receiver).await {
        Ok(Ok(result)) => result,
        _ => Err(error),
    }
}

/// Waits until a check must stop, and returns the reason.
async fn wait_for_stop(limit: Duration, mut cancelled: watch::Receiver<bool>) -> ShownError {
    tokio::select! {
        _ = cancelled.changed() => interrupted(),
        () = sleep(limit) => ShownError::unknown(format!("the check did not finish within {limit:?}"))
            .with_hint("check this context alone, or raise `--context-timeout`")
            .with_id("check-timeout"),
    }
}

fn interrupted() -> ShownError {
    ShownError::new(
        Kind::Interrupted,
        "interrupted before every context was checked",
    )
}

/// Raises the soft limit on open files. macOS sets it to 256, and one check holds about 30 connections.
fn raise_open_file_limit() {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, getrlimit, setrlimit};
        // OPEN_MAX of macOS, which rejects higher values.
        const WANTED: u64 = 10240;
        let mut limit = getrlimit(Resource::Nofile);
        let allowed = limit.maximum.unwrap_or(WANTED).min(WANTED);
        limit.current = limit.current.map(|current| current.max(allowed));
        // If this fails, a check that runs out of files reports it.
        let _ = setrlimit(Resource::Nofile, limit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn globs_include_and_exclude_contexts() {
        let all_contexts = ["arn:aws:eks:eu/prod", "dev", "prod-1", "prod-2"]
            .map(str::to_owned)
            .into();
        let select = |globs: &[&str]| {
            let globs: Vec<_> = globs.iter().map(|glob| (*glob).to_owned()).collect();
            select_contexts(&all_contexts, &globs)
                .map_or_else(|error| error.message().to_owned(), |names| names.join(" "))
        };
        assert_eq!(select(&["*prod"]), "arn:aws:eks:eu/prod");
        assert_eq!(select(&["prod-?", "prod-1", "dev"]), "dev prod-1 prod-2");
        assert_eq!(select(&["!*-2", "prod*"]), "prod-1");
        assert_eq!(select(&["!*prod*"]), "dev");
        assert_eq!(select(&["dev", "prdo*"]), "no context matches \"prdo*\"");
        assert_eq!(select(&["!*"]), "there are no contexts to check");
    }
}
