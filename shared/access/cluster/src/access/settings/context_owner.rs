// SPDX-License-Identifier: Apache-2.0

//! Remembers the cluster for which a settings file is used.
//!
//! The file is named after the context, and kubeadm, k3s and RKE2 give every cluster the same context name.
//! The addresses in one cluster's file would therefore also receive the commands for another cluster.

use std::fs;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use base::shell::quote;
use cli::output::Printer;
use etcetera::BaseStrategy as _;
use kubernetes::CurrentContext;
use serde::{Deserialize, Serialize};

const SCHEMA: &str = "kubectl-etcd/settings-owner/v1";

/// What a command does with the cluster that the file leads to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Read,
    Change,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Owner {
    schema: String,
    /// The fingerprint of the file's addresses. Other addresses may be meant for another cluster.
    addresses: String,
    server: String,
    ca: Option<String>,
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

/// Fails if these `addresses` of `file` were first used for another cluster. If that is in doubt, only a change fails.
pub(super) fn check(
    file: &Path,
    addresses: &[String],
    context: &CurrentContext,
    purpose: Purpose,
) -> Result<(), ShownError> {
    match record_path(file) {
        Some(record) if !addresses.is_empty() => {
            check_record(&record, file, addresses, context, purpose)
        }
        _ => Ok(()),
    }
}

fn record_path(file: &Path) -> Option<PathBuf> {
    let cache = etcetera::choose_base_strategy().ok()?.cache_dir();
    let record = cache.join("kubectl-etcd/contexts").join(file.file_name()?);
    Some(record.with_extension("json"))
}

fn check_record(
    record: &Path,
    file: &Path,
    addresses: &[String],
    context: &CurrentContext,
    purpose: Purpose,
) -> Result<(), ShownError> {
    let current = Owner {
        schema: SCHEMA.to_owned(),
        addresses: net::fingerprint(&Vec::from_iter(addresses.iter().map(String::as_bytes))),
        server: context.server.clone(),
        ca: context.ca.clone(),
    };
    let stored = fs::read(record).unwrap_or_default();
    if let Ok(earlier) = serde_json::from_slice::<Owner>(&stored)
        && earlier.addresses == current.addresses
    {
        if earlier == current {
            return Ok(());
        }
        let error = other_cluster_error(record, file, &earlier, context);
        if purpose == Purpose::Change || earlier.is_other_cluster(&current) {
            return Err(error);
        }
        // The record stays, or a health check would clear the way for a change.
        Printer::new(/* quiet */ false, /* plain */ false).warning(&format!(
            "{}. If it is the same cluster, run `rm {}`",
            error.message(),
            quote(&record.to_string_lossy())
        ));
        return Ok(());
    }
    // A read-only home directory must not stop a repair.
    if let (Some(directory), Ok(text)) = (record.parent(), serde_json::to_vec_pretty(&current)) {
        let _ = fs::create_dir_all(directory).and_then(|()| fs::write(record, text));
    }
    Ok(())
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

    fn check(record: &Path, address: &str, server: &str, ca: &str) -> Result<(), ShownError> {
        check_for(Purpose::Read, record, address, server, ca)
    }

    fn check_for(
        purpose: Purpose,
        record: &Path,
        address: &str,
        server: &str,
        ca: &str,
    ) -> Result<(), ShownError> {
        let context = CurrentContext {
            name: "default".to_owned(),
            fingerprint: String::new(),
            server: server.to_owned(),
            ca: Some(ca.to_owned()).filter(|it| !it.is_empty()),
        };
        let file = Path::new("default.yaml");
        check_record(record, file, &[address.to_owned()], &context, purpose)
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
            let change = |server, ca| check_for(Purpose::Change, record, "n1", server, ca);
            change("a:6443", "A").unwrap();
            check(record, "n1", server, ca).unwrap();
            assert_eq!(
                change(server, ca).unwrap_err().id(),
                Some("settings-ambiguous")
            );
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
    }
}
