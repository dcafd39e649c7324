// SPDX-License-Identifier: Apache-2.0

//! Some distributions manage etcd themselves, and would undo a recovery by this tool. This module refuses to
//! recover their clusters, and gives the distribution's own procedure instead.

use cluster::access::DiscoveredNode;
use diagnosis::distributions::HasProcedures as _;
use etcd_api::Endpoint;
use machine::systemd::{RancherServer, SettingSource, Unit};

pub(crate) use diagnosis::distributions::rancher::reset::Server;
use diagnosis::distributions::rancher::reset::{
    self, ETCD_DATA_PATH, ETCD_MANIFEST_PATH, JOIN_CONFIG,
};
use diagnosis::view::Target;
use model::Observation;
use planner::{Refusal, RefusalId, Remedy};
use recovery::Evidence;

pub(crate) fn has_own_procedure(observation: &Observation) -> bool {
    observation.procedures().recovery().is_some()
}

/// Reads a node's RKE2 or k3s settings. Returns `None` if it was not reached or has no readable unit.
/// `target` has the member's name and URLs, and `stamp` is the timestamp for backup file names.
pub(crate) async fn read_server(
    node: &DiscoveredNode,
    target: &Target,
    stamp: &str,
) -> Option<Server> {
    let machine = node.machine.as_ref().ok()?.as_ref();
    let installation = node.installation.as_ref()?;
    let distribution = installation
        .distribution
        .filter(|distribution| distribution.joins_automatically())?;
    let unit = installation.unit.clone()?;
    let loaded_unit = Unit::list(machine, &[&unit]).await.ok()?.pop()?;
    let settings = RancherServer::load(machine, distribution, Some(&loaded_unit));
    let settings = settings.await.ok()?;
    // Other servers join this one at its peer host, on the distribution's own port.
    let mut endpoint = Endpoint::parse(target.peer_urls.first()?, /* default_tls */ true).ok()?;
    (endpoint.tls, endpoint.port) = (true, settings.join_port());
    // The printed procedure writes this file to tell the server which other server to join.
    let join_file = SettingSource::File(format!("{}/{JOIN_CONFIG}", settings.drop_in_directory));
    // Sources sort by precedence, so this `server` setting would override the join file.
    let server_override = settings
        .setting("server")
        .filter(|(_, source)| **source > join_file);
    let reset = settings.reset_command();
    let server = Server {
        name: target.name.clone(),
        url: endpoint.to_string(),
        host: endpoint.host,
        unit,
        data_directory: settings.data_path(""),
        drop_in_directory: settings.drop_in_directory.clone(),
        snapshot_directory: settings.get("etcd-snapshot-dir").map(str::to_owned),
        fixed_server: server_override.map(|(value, source)| (value.to_owned(), source.to_string())),
        reset_command: reset.words,
        omitted: reset.omitted,
        has_token: settings.get("token").is_some() || settings.get("token-file").is_some(),
        has_data: machine.exists(&settings.data_path(ETCD_DATA_PATH)).await,
        has_manifest: machine
            .exists(&settings.data_path(ETCD_MANIFEST_PATH))
            .await,
        is_provisioned_by_rancher: settings.is_provisioned_by_rancher,
        stamp: stamp.to_owned(),
    };
    // After a lost connection, every file seems to be missing.
    machine.check_connection().ok().map(|()| server)
}

/// Builds the refusal with the distribution's procedure, and names the best intact member for it.
/// Returns `None` if the distribution has no recovery procedure of its own.
pub(crate) fn refusal<'a>(
    observation: &Observation,
    evidence: &Evidence,
    servers: impl IntoIterator<Item = &'a Server>,
) -> Option<Refusal> {
    let distribution = observation.distribution()?;
    let Remedy { text, commands, .. } = distribution.procedures().recovery()?;
    let sentence = format!(
        "{} manages this cluster and has its own recovery procedure",
        distribution.name()
    );
    let refusal_with = |remedy: String| Refusal::new(RefusalId::NotOursToChange, sentence, remedy);
    let servers: Vec<&Server> = servers.into_iter().collect();
    if servers.iter().any(|s| s.is_provisioned_by_rancher) {
        return Some(refusal_with(reset::RESTORE_IN_RANCHER.to_owned()));
    }
    let is_rke2_or_k3s = distribution.joins_automatically();
    let best = evidence.most_advanced_sound_voter();
    let source_advice = match best {
        Some(best) => format!("{} is the most advanced member with intact files", best.name),
        None if evidence.candidates.iter().any(|member| member.presence.is_reached()) => {
            let mut refusal = refusal_with("no member that was read has intact files, so restore a backup with that procedure".to_owned());
            if is_rke2_or_k3s {
                refusal.steps = reset::restore_steps(distribution, "UNCOMPRESSED_SNAPSHOT");
            }
            return Some(refusal);
        }
        None => "find the member with the highest term and then index, by running this command with `--ssh` or `kubectl etcd-health db` on each data directory".to_owned(),
    };
    let remedy = format!(
        "{source_advice}. Copy every data directory first, because the procedure can lose the latest writes. Next, {text}"
    );
    let mut refusal = refusal_with(remedy).with_commands(commands);
    if is_rke2_or_k3s {
        refusal.steps = best
            .and_then(|best| reset::steps(&best.name, &evidence.candidates, &servers))
            .unwrap_or_else(|| reset::general_steps(distribution, /* flags */ ""));
    }
    Some(refusal)
}
