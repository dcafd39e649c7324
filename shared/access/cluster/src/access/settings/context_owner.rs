// SPDX-License-Identifier: Apache-2.0

//! Checks that a settings file leads to the cluster of its context, and remembers that cluster.
//!
//! The file is named after the context, and kubeadm, k3s and RKE2 give every cluster the same context name.
//! The addresses in one cluster's file would therefore also receive the commands for another cluster.

use std::fs;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use base::shell::quote;
use cli::output::Printer;
use etcd_files::Comparison;
use etcetera::BaseStrategy as _;
use kubernetes::CurrentContext;
use model::Via;
use serde::{Deserialize, Serialize};

use super::named::uses_endpoints;
use super::{ContextFile, Origin, Settings, kubernetes_ca};
use crate::access::Access;

const SCHEMA: &str = "kubectl-etcd/settings-owner/v1";

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Owner {
    schema: String,
    /// The fingerprint of the file's addresses. Other addresses may be meant for another cluster.
    addresses: String,
    server: String,
    ca: Option<String>,
    /// Whether the addresses were seen to have this CA. Otherwise, they were only first read for this cluster.
    #[serde(default)]
    is_confirmed: bool,
}

impl Owner {
    /// One cluster can get a new CA, and an operator can switch to another of its API servers. So they may be
    /// the same if they share either, except for a loopback address, at which any cluster's tunnel can end.
    fn is_other_cluster(&self, other: &Self) -> bool {
        if self.ca == other.ca {
            return self.ca.is_none() && self.server != other.server;
        }
        let is_loopback = ["127.", "localhost", "[::1]"]
            .iter()
            .any(|it| self.server.starts_with(it));
        is_loopback || self.server != other.server
    }
}

/// Fails unless the addresses of the settings file are known to be the context's. A read only fails if they were
/// first used for another cluster.
pub async fn check(access: &Access, context: &CurrentContext) -> Result<(), ShownError> {
    let (settings, via) = (&access.settings, access.report.via);
    if settings.is_for_change
        && !settings.is_selected_by_context(via)
        && settings.has_nodes_of_context.get().is_none()
        && let Some(ca) = &context.ca
    {
        let comparison = kubernetes_ca::compare_on_nodes(settings, ca).await;
        let _ = settings
            .has_nodes_of_context
            .set(comparison == Comparison::Agrees);
    }
    let addresses = addresses_from_file(settings, via);
    if let Some(file) = ContextFile::path(&context.name).filter(|_| !addresses.is_empty())
        && let Some(record) = record_path(&file)
    {
        let usage = Usage {
            record: &record,
            file: &file,
            addresses: &addresses,
            context,
            is_for_change: settings.is_for_change,
        };
        usage.check(kubernetes_ca::compare(access, context)).await?;
    }
    Ok(())
}

/// The flag and value of each address that `via` takes from the file. A pattern stands for the context's own nodes.
fn addresses_from_file(settings: &Settings, via: Via) -> Vec<(&'static str, String)> {
    let mut addresses = Vec::new();
    if settings.endpoints_origin == Origin::ContextFile && uses_endpoints(settings, via) {
        addresses.extend(
            settings
                .endpoints
                .iter()
                .map(|it| ("--endpoints", it.clone())),
        );
    }
    if settings.ssh_origin == Origin::ContextFile && via == Via::Ssh {
        let destinations = settings.ssh.iter().filter(|it| !it.is_pattern());
        addresses.extend(destinations.map(|it| ("--ssh", it.to_string())));
    }
    if settings.docker_origin == Origin::ContextFile
        && matches!(via, Via::Endpoints | Via::Docker | Via::Local)
    {
        let engines = settings.docker_hosts.iter().filter(|it| !it.is_pattern());
        addresses.extend(engines.map(|it| ("--docker-host", it.to_string())));
    }
    if let Some(talos) = settings
        .talos
        .get()
        .filter(|_| settings.talos_origin == Origin::ContextFile && via == Via::Talos)
    {
        let config = &talos.talosctl.config;
        addresses.push(("--talosconfig", config.path.to_string_lossy().into_owned()));
        // The same file can lead to another cluster later.
        addresses.extend(config.endpoints.iter().map(|it| ("", it.clone())));
    }
    addresses
}

/// The record is kept with the state, because users clear caches. One that is still in the cache stays in use.
fn record_path(file: &Path) -> Option<PathBuf> {
    let base = etcetera::choose_base_strategy().ok()?;
    let name = Path::new("kubectl-etcd/contexts")
        .join(file.file_name()?)
        .with_extension("json");
    let cached = base.cache_dir().join(&name);
    match base.state_dir().map(|it| it.join(name)) {
        Some(state) if state.exists() || !cached.exists() => Some(state),
        _ => Some(cached),
    }
}

/// One use of the addresses in a settings file.
struct Usage<'a> {
    record: &'a Path,
    file: &'a Path,
    addresses: &'a [(&'static str, String)],
    context: &'a CurrentContext,
    is_for_change: bool,
}

impl Usage<'_> {
    /// `comparison` of the CAs is only awaited if the record does not decide.
    async fn check(
        &self,
        comparison: impl Future<Output = Comparison<String>>,
    ) -> Result<(), ShownError> {
        let addresses = Vec::from_iter(self.addresses.iter().map(|(_, it)| it.as_bytes()));
        let mut current = Owner {
            schema: SCHEMA.to_owned(),
            addresses: net::fingerprint(&addresses),
            server: self.context.server.clone(),
            ca: self.context.ca.clone(),
            is_confirmed: false,
        };
        let stored = serde_json::from_slice::<Owner>(&fs::read(self.record).unwrap_or_default());
        let mut earlier = stored.ok().filter(|it| it.addresses == current.addresses);
        let same = earlier.take_if(|it| it.server == current.server && it.ca == current.ca);
        if same.is_some_and(|it| it.is_confirmed || !self.is_for_change) {
            return Ok(());
        }
        let printer = Printer::new(/* quiet */ false, /* plain */ false);
        // The CA cannot tell two clusters apart that share it.
        let shares_ca = earlier.as_ref().is_some_and(|it| it.ca == current.ca);
        match (comparison.await, earlier) {
            (Comparison::Agrees, _) if !shares_ca => current.is_confirmed = true,
            (_, Some(earlier)) => {
                let error = other_cluster_error(self.record, self.file, &earlier, self.context);
                if self.is_for_change || earlier.is_other_cluster(&current) {
                    return Err(error);
                }
                // The record stays, or a health check would clear the way for a change.
                printer.warning(&format!(
                    "{}. If it is the same cluster, run `rm {}`",
                    error.message(),
                    quote(&self.record.to_string_lossy())
                ));
                return Ok(());
            }
            (Comparison::Differs(place), None) => {
                let error = self.error(&format!("{place} has another Kubernetes CA"));
                if self.is_for_change {
                    return Err(error);
                }
                // A proxy in front of the API server, such as Rancher, has a CA of its own.
                printer.warning(&error.one_line());
                return Ok(());
            }
            (Comparison::NotCompared(why), None) if self.is_for_change => {
                return Err(self.error(&why));
            }
            _ => {}
        }
        // A read-only home directory must not stop a repair.
        if let (Some(directory), Ok(text)) =
            (self.record.parent(), serde_json::to_vec_pretty(&current))
        {
            let _ = fs::create_dir_all(directory).and_then(|()| fs::write(self.record, text));
        }
        Ok(())
    }

    fn error(&self, cause: &str) -> ShownError {
        let CurrentContext { name, server, .. } = self.context;
        let mut flags = format!("--context {}", quote(name));
        for (flag, value) in self.addresses {
            match *flag {
                "" => {}
                // With `--context`, the two would be compared again.
                "--talosconfig" => flags = format!("{flag} {}", quote(value)),
                _ => flags += &format!(" {flag} {}", quote(value)),
            }
        }
        ShownError::usage(format!(
            "the settings file {:?} may lead to another cluster than the context {name:?} at {server}",
            self.file
        ))
        .caused_by(cause)
        .with_hint(format!(
            "If these are two clusters, give this context a name of its own:\n  kubectl config rename-context {} NEW_NAME",
            quote(name)
        ))
        .with_hint(format!("If you mean these addresses, add them to the command:\n  {flags}"))
        .with_id("settings-ambiguous")
    }
}

fn other_cluster_error(
    record: &Path,
    file: &Path,
    earlier: &Owner,
    context: &CurrentContext,
) -> ShownError {
    let other_ca = if earlier.ca == context.ca {
        ""
    } else {
        " with another CA"
    };
    ShownError::usage(format!(
        "the settings file {file:?} was used for the cluster at {}, but the context {:?} now leads to {}{other_ca}",
        earlier.server, context.name, context.server
    ))
    .caused_by("two clusters can share a CA or an API server's address, so the file's addresses may be another cluster's")
    .with_hint(format!(
        "If these are two clusters, give this context a name of its own:\n  kubectl config rename-context {} NEW_NAME",
        quote(&context.name)
    ))
    .with_hint(format!(
        "If the file does describe this cluster, forget the earlier one:\n  rm {}",
        quote(&record.to_string_lossy())
    ))
    .with_id("settings-ambiguous")
}

#[cfg(test)]
mod tests {
    use super::*;

    use futures_util::FutureExt as _;

    /// A read at which the CAs cannot be compared.
    fn check(record: &Path, address: &str, server: &str, ca: &str) -> Result<(), ShownError> {
        check_for(
            /* is_for_change */ false,
            unknown(),
            record,
            [address, server, ca],
        )
    }

    fn unknown() -> Comparison<String> {
        Comparison::not_compared("nothing answers")
    }

    fn check_for(
        is_for_change: bool,
        comparison: Comparison<String>,
        record: &Path,
        [address, server, ca]: [&str; 3],
    ) -> Result<(), ShownError> {
        let context = CurrentContext {
            name: "default".to_owned(),
            fingerprint: String::new(),
            server: server.to_owned(),
            ca: Some(ca.to_owned()).filter(|it| !it.is_empty()),
        };
        let usage = Usage {
            record,
            file: Path::new("default.yaml"),
            addresses: &[("--ssh", address.to_owned())],
            context: &context,
            is_for_change,
        };
        usage.check(async { comparison }).now_or_never().unwrap()
    }

    #[test]
    fn a_change_needs_evidence_and_the_wrong_context_does_not_lock_out_the_right_one() {
        let directory = tempfile::tempdir().unwrap();
        let record = &directory.path().join("default.json");
        let change = |comparison, context| check_for(true, comparison, record, context);
        let (staging, production) = (["n1", "s:6443", "S"], ["n1", "p:6443", "P"]);
        check_for(false, unknown(), record, staging).unwrap();
        for comparison in [unknown(), Comparison::Differs("n1".to_owned())] {
            let error = change(comparison, staging).unwrap_err();
            assert!(
                error.hints()[1].ends_with("--context default --ssh n1"),
                "{error:?}"
            );
        }
        change(Comparison::Agrees, production).unwrap();
        // The record stands in for the comparison during an outage.
        change(unknown(), production).unwrap();
        change(unknown(), staging).unwrap_err();
    }

    #[test]
    fn the_addresses_of_one_cluster_are_not_used_for_another() {
        let directory = tempfile::tempdir().unwrap();
        let record = &directory.path().join("contexts/default.json");
        check(record, "n1", "a:6443", "A").unwrap();
        for _ in 0..2 {
            let error = check(record, "n1", "b:6443", "B").unwrap_err();
            assert!(error.message().contains("at a:6443"), "{error:?}");
        }
        check(record, "n1", "a2:6443", "A").unwrap();
        check(record, "n1", "a:6443", "renewed").unwrap();
        check(record, "edited", "b:6443", "B").unwrap();
    }

    #[test]
    fn a_change_needs_the_same_server_and_ca_even_after_a_health_check() {
        for (server, ca) in [("b:6443", "A"), ("a:6443", "B")] {
            let directory = tempfile::tempdir().unwrap();
            let record = &directory.path().join("default.json");
            let change =
                |server, ca| check_for(true, Comparison::Agrees, record, ["n1", server, ca]);
            change("a:6443", "A").unwrap();
            check(record, "n1", server, ca).unwrap();
            let comparison = match ca {
                "A" => Comparison::Agrees,
                _ => unknown(),
            };
            let error = check_for(true, comparison, record, ["n1", server, ca]).unwrap_err();
            assert_eq!(error.id(), Some("settings-ambiguous"));
            change("a:6443", "A").unwrap();
            fs::remove_file(record).unwrap();
            change(server, ca).unwrap();
        }
    }

    #[test]
    fn a_tunnel_or_a_missing_ca_identifies_no_cluster() {
        for [first, second] in [
            [("127.0.0.1:6443", "A"), ("127.0.0.1:6443", "B")],
            [("a:6443", ""), ("b:6443", "")],
        ] {
            let directory = tempfile::tempdir().unwrap();
            let record = &directory.path().join("default.json");
            for _ in 0..2 {
                check(record, "n1", first.0, first.1).unwrap();
            }
            check(record, "n1", second.0, second.1).unwrap_err();
        }
    }

    #[test]
    fn the_first_format_is_read() {
        let stored =
            include_str!("../../../../../../tests/fixtures/format-settings-owner/prod.json");
        let owner: Owner = serde_json::from_str(stored).unwrap();
        assert_eq!((&*owner.schema, &*owner.server), (SCHEMA, "10.0.0.1:6443"));
        assert!(!owner.is_confirmed);
        let stored =
            include_str!("../../../../../../tests/fixtures/format-settings-owner/confirmed.json");
        assert!(serde_json::from_str::<Owner>(stored).unwrap().is_confirmed);
    }
}
