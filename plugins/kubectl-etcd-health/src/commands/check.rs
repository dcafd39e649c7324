// SPDX-License-Identifier: Apache-2.0

//! The default command, which checks the health of a running cluster.

use std::time::Duration;

use base::error::{Kind, ShownError};
use cli::output::Printer;
use cli::system::shutdown_signal;
use cluster::access::args::{AccessArgs, ViaArg};
use cluster::access::{Environment, prompt_for_password, settings, targets_kube_context};
use health_report::{ContextReport, OutputFormat, health_metrics, render};
use kubernetes::{KubeOptions, cluster_roles, current_context};
use model::Via;

use super::assess::{assess_cluster, exit_code, remove_helpers, report_options, runtime};
use super::check_args::CheckArgs;
use super::{fleet, watch};
use crate::exit;

pub fn cmd_check(args: &CheckArgs, printer: Printer) -> Result<u8, ShownError> {
    if args.rbac {
        let mut roles = cluster_roles(args.access.via().map(Via::from));
        if let Some(namespace) = args
            .access
            .kube
            .namespace
            .as_ref()
            .filter(|_| args.access.kube.selection().is_hosted() && args.access.via().is_none())
        {
            roles += &format!(
                "---\n# Checks and repairs a StatefulSet. It needs none of the roles above.\n{}",
                kubernetes::stateful_set_role(namespace)
            );
        }
        if roles.is_empty() {
            return Err(ShownError::usage("this access method needs no Kubernetes permissions")
                .with_hint("`--rbac` applies to `--via api`, `api-portforward`, `api-exec` and `api-helper`"));
        }
        printer.raw_data(&roles);
        return Ok(exit::HEALTHY);
    }
    net::install_crypto();
    if args.fleet.is_requested() {
        return fleet::run(args, printer);
    }
    if args.watch.is_some() && args.output == OutputFormat::Prometheus {
        return Err(
            ShownError::usage("`-o prometheus` cannot be used with `--watch`").with_hint(
                "run the check from cron or a systemd timer, and write each result to a file",
            ),
        );
    }
    // Prompt before any output, and only once for all rounds of a watch.
    let args = &CheckArgs {
        access: prompt_for_password(&args.access)?,
        ..args.clone()
    };
    runtime()?.block_on(async {
        let work = async {
            if let Some(target) = args.upgrade_to {
                return super::upgrade::check_running_cluster(args, target, printer).await;
            }
            match args.watch {
                Some(seconds) => watch::run(args, Duration::from_secs(seconds), printer).await,
                None => check_and_print(args, printer).await,
            }
        };
        let outcome = tokio::select! {
            outcome = work => outcome,
            () = wait_for_interrupt(args) => Err(ShownError::new(Kind::Interrupted, "interrupted")),
        };
        remove_helpers(printer).await;
        outcome
    })
}

/// Prints one check and returns the exit code. `is_thorough` adds the hashes and crashed members' files.
async fn check_and_print(args: &CheckArgs, printer: Printer) -> Result<u8, ShownError> {
    let mut settings = settings(&args.access)?;
    settings.progress = Some(printer);
    let mut result = assess_cluster(args, settings.clone(), /* is_thorough */ true).await;
    if let Ok(assessment) = &mut result
        && args.output != OutputFormat::Prometheus
    {
        cluster::top::add_database_contents(assessment, settings).await;
    }
    let options = report_options(args, printer);
    if args.output == OutputFormat::Prometheus {
        // Print metrics even after an error, because monitoring has to learn that the verdict is unknown.
        let (context, access) = metric_labels(&args.access);
        let report = ContextReport::new(
            context,
            /* command */ String::new(),
            fleet::outcome(result.clone()),
        );
        printer.data(&health_metrics(&[report], &access));
    } else if let Ok(assessment) = &result {
        printer.data(&render(assessment, options));
    }
    Ok(exit_code(result?.verdict, args.fail_on))
}

/// The context that was checked, and the flags that selected a cluster without one. The other is empty.
pub(super) fn metric_labels(access: &AccessArgs) -> (String, String) {
    let selection = KubeOptions {
        kubeconfig: access.kube.kubeconfig.clone(),
        ..KubeOptions::default()
    };
    let current = || Some(current_context(&selection).ok()??.name);
    let name = access.kube.context.clone().or_else(current);
    let environment = Environment::from_process();
    if let Some(name) = name.filter(|_| targets_kube_context(access, &environment)) {
        return (name, String::new());
    }
    let mut flags = access.to_flags();
    flags.extend(environment.get("ETCDCTL_ENDPOINTS").map(str::to_owned));
    (String::new(), base::url::hide_passwords(&flags.join(" ")))
}

/// Waits for a signal, so that the pod of `--via api-helper` and the copies of `--read-db` can be removed before
/// the exit. Never returns without those, or with `--watch`, which handles signals itself.
async fn wait_for_interrupt(args: &CheckArgs) {
    let creates_pods = matches!(args.access.via(), Some(ViaArg::ApiHelper));
    if !(creates_pods || args.read_db.is_some()) || args.watch.is_some() {
        std::future::pending::<()>().await;
    }
    shutdown_signal().await;
}
