// SPDX-License-Identifier: Apache-2.0

//! Collects key usage for `top` from one member, or else from the API server's metrics.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use base::error::{Kind, ShownError};
use diagnosis::view::ClusterView;
use etcd_api::{Endpoint, EtcdClient};
use futures_util::future::{LocalBoxFuture, try_join};
use kubernetes::{KubeLogin, current_context, metrics_page};
use model::{AlarmKind, Observation, Via};
use top::{Report, Source, Tally};

use super::estimate;
use super::member::MemberReader;
use super::scan;
use crate::access::Relay;
use crate::access::{Origin, Settings, kube_options, open};
use crate::observe::{ObserveOptions, observe};

/// Counts a cluster's keys, and measures write rates for the time `sample` unless it is zero.
/// `progress` receives the number of keys read. The caller adds access flags to suggested commands.
pub fn read_cluster(
    settings: Settings,
    sample: Duration,
    progress: &dyn Fn(u64),
) -> LocalBoxFuture<'_, Result<Report, ShownError>> {
    Box::pin(async move {
        // The API server's metrics are a fallback only if the user chose no target or method.
        // Otherwise the kubeconfig may describe another cluster.
        let origins = [
            settings.endpoints_origin,
            settings.docker_origin,
            settings.ssh_origin,
            settings.talos_origin,
        ];
        let mut may_fall_back = settings.via.is_none()
            && origins == [Origin::Unset; 4]
            && !settings.kube.selection().is_hosted();
        let error = match from_member(&settings, sample, progress, &mut may_fall_back).await {
            Err(error) if may_fall_back && error.kind() != Kind::Usage => error,
            result => return result,
        };
        match from_api_server(&settings, sample).await {
            Ok(mut report) => {
                let first_cause = error.causes().first();
                let cause = first_cause.map_or(error.message(), String::as_str);
                let note = format!("etcd itself was not read: {cause}.");
                report.notes.push(note);
                Ok(report)
            }
            Err(metrics_error) => Err(error.caused_by(format!(
                "the API server's metrics are not available either: {}",
                metrics_error.message()
            ))),
        }
    })
}

/// The kubeconfig context, if it is what selected the cluster. Endpoints, engines and nodes that the user has
/// named can belong to any cluster, also beside `--context`.
pub fn context_that_was_read(settings: &Settings, via: Via) -> Option<String> {
    if !settings.is_selected_by_context(via) {
        return None;
    }
    Some(current_context(&kube_options(settings)).ok()??.name)
}

/// Scans one member. Clears `may_fall_back` once a failure must not fall back to the API server.
async fn from_member(
    settings: &Settings,
    sample: Duration,
    progress: &dyn Fn(u64),
    may_fall_back: &mut bool,
) -> Result<Report, ShownError> {
    let access = open(settings.clone()).await?;
    // The etcd on this machine need not belong to the kubeconfig's cluster.
    *may_fall_back &= access.report.via != Via::Local;
    let context = context_that_was_read(settings, access.report.via);
    let (dialer, relay) = (access.dialer()?, access.relay.clone());
    let login = access.login.clone();
    let options = ObserveOptions {
        without_hash: true,
        ..ObserveOptions::default()
    };
    let mut observation = observe(access, &options).await?;
    // Hashes are expensive, so they are requested only if a member may hold the wrong data.
    if ClusterView::new(&observation).revisions_disagree() {
        let access = open(settings.clone()).await?;
        observation = observe(access, &ObserveOptions::default()).await?;
    }
    let (endpoint, mut report) = choose_member(&observation)?;
    report.context = context;
    // etcd can be reached, so a later failure is an error, which the metrics would hide.
    *may_fall_back = false;
    let connect = async |dialer: &etcd_api::Dialer| {
        let mut client = EtcdClient::connect(dialer, &endpoint, settings.command_timeout).await?;
        if let Some(login) = &login {
            client.authenticate(&login.name, &login.password).await?;
        }
        Ok::<_, ShownError>(client)
    };
    let mut member = match relay {
        Some(Relay::Talosctl(talos)) => {
            let (_directory, path) = talos.snapshot(&endpoint).await?;
            report.notes.push(
                "This is a snapshot, because only talosctl reaches etcd. Rates are unknown."
                    .to_owned(),
            );
            return top::tally_database(&path, report)
                .map_err(|error| ShownError::unknown("cannot read the snapshot").caused_by(error));
        }
        Some(Relay::Etcdctl(etcdctl)) => MemberReader::Etcdctl(etcdctl, endpoint.clone()),
        None => MemberReader::Grpc(Box::new(connect(&dialer).await?)),
    };
    let mut length_client = None;
    if estimate::is_needed(&member, &report).await {
        let dialers = [estimate::READ_WINDOW_BYTES, estimate::LENGTH_WINDOW_BYTES]
            .map(|bytes| dialer.with_stream_window(bytes));
        let clients = try_join(connect(&dialers[0]), connect(&dialers[1])).await?;
        (member, length_client) = (MemberReader::Grpc(Box::new(clients.0)), Some(clients.1));
    }
    let watch_bytes = if length_client.is_some() {
        estimate::WATCH_BYTES
    } else {
        usize::MAX
    };
    let tally = RefCell::new(Tally::default());
    // The outer `Ok` keeps a failed watch from cancelling the scan of the keys.
    let writes = async { Ok(scan::count_writes(&member, &tally, sample, watch_bytes).await) };
    let keys = async {
        match &length_client {
            Some(length_client) => {
                estimate::count_keys(&member, length_client, &tally, &mut report, progress).await
            }
            None => scan::count_keys(&member, &tally, &mut report, progress).await,
        }
    };
    let result = try_join(keys, writes).await;
    let hint = "this command must be allowed to read every key. For a slow member, raise `--command-timeout`";
    let (_, sampled_seconds) = result.map_err(|error| error.with_hint(hint))?;
    match sampled_seconds {
        Ok(seconds) => report.sample_seconds = seconds,
        Err(error) => report
            .notes
            .push(format!("Rates are unknown: {}.", error.message())),
    }
    Ok(tally.into_inner().finish(report))
}

/// Chooses a voter to read, preferably an up-to-date follower. A learner cannot serve the watch that counts
/// writes. Returns the voter's endpoint, and a report that holds its status but no key counts yet.
pub(crate) fn choose_member(observation: &Observation) -> Result<(Endpoint, Report), ShownError> {
    let view = ClusterView::new(observation);
    let voters = view
        .responding_members()
        .filter(|member| !member.observed.is_learner());
    let best = voters
        .filter_map(|member| Some((member, member.observed.status.value()?)))
        .min_by_key(|(member, status)| {
            let may_be_stale = member.observed.linearizable_read.value().is_none();
            let is_leader = status.leader == status.header.member_id;
            // The drawbacks are in order of importance, and `false` sorts first.
            (view.has_wrong_data(member.id()), may_be_stale, is_leader)
        });
    let Some((member, status)) = best else {
        let mut error = ShownError::unknown("no etcd member could be read");
        for cause in observation.members.iter().filter_map(|m| m.status.error()) {
            error = error.caused_by(&cause.message);
        }
        return Err(error.with_hint(format!(
            "run `{}`, or name a snapshot file",
            view.commands().health_command()
        )));
    };
    let file_size = status.db_size_bytes.unsigned_abs();
    let used_size = status.db_size_in_use_bytes.unsigned_abs();
    let quota_bytes = member.known_quota_bytes();
    let is_leader = status.leader == status.header.member_id;
    let mut notes = Vec::new();
    if is_leader && view.voters().count() > 1 {
        notes.push("This is the leader, because no follower was available.".to_owned());
    }
    if member.observed.linearizable_read.value().is_none() {
        notes.push("No quorum confirmed that this member's data is current.".to_owned());
    }
    if quota_bytes.is_none() {
        notes.push("The quota is disabled or unknown, so the conclusion assumes 2 GiB.".to_owned());
    }
    if let Some(warning) = view.divergence_warning(member) {
        notes.push(format!("Warning: {warning}."));
    }
    let report = Report {
        source: Source::Member,
        source_name: member.label().to_owned(),
        quota_bytes,
        has_alarm: view
            .alarms()
            .iter()
            .any(|alarm| alarm.kind == AlarmKind::NoSpace),
        file_bytes: Some(file_size),
        free_bytes: (used_size > 0).then(|| file_size.saturating_sub(used_size)),
        revision: Some(status.header.revision),
        notes,
        ..Report::default()
    };
    let default_tls = true;
    Ok((Endpoint::parse(member.endpoint(), default_tls)?, report))
}

async fn from_api_server(settings: &Settings, sample: Duration) -> Result<Report, ShownError> {
    let target = KubeLogin::load(&kube_options(settings))?.log_in().await?;
    // The metrics page has several megabytes, so it gets more time than an ordinary request.
    let timeout = settings.command_timeout * 4;
    // Without a sampling period, `before` stays empty and the report has no rates.
    let (mut before, mut now) = (String::new(), metrics_page(&target, timeout).await?);
    let began = Instant::now();
    if !sample.is_zero() {
        tokio::time::sleep(sample).await;
        (before, now) = (now, metrics_page(&target, timeout).await?);
    }
    top::from_api_metrics(&target.server, &before, &now, began.elapsed().as_secs_f64())
        .ok_or_else(|| ShownError::unknown("they count no stored objects"))
}
