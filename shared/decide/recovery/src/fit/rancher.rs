// SPDX-License-Identifier: Apache-2.0

//! Decides whether an RKE2 or k3s server could use a backup. The backup has the CAs and the keys, so only the
//! server's token and its settings matter.

use kube_objects::{Profile, ServerToken};

use super::{Aspect, Check, Outcome};

#[derive(Clone)]
pub struct Server {
    pub tokens: Vec<Token>,
    /// Whether its API server is given the encryption configuration.
    pub encrypts_secrets: bool,
}

#[derive(Clone)]
pub struct Token {
    pub used_for: TokenUse,
    /// The file that has it.
    pub place: String,
    /// `None` if that is missing or empty.
    pub token: Option<ServerToken>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TokenUse {
    /// The unit's start, which may have to join the restored server.
    Start,
    /// The printed restore command.
    Reset,
}

impl Server {
    pub(super) fn compare(&self, backup: &Profile, definition: &str) -> Vec<Check> {
        let mut checks = Vec::from_iter(self.tokens.iter().filter_map(|it| it.fault(backup)));
        if backup.bootstrap_keys.is_empty() {
            let detail = "the backup has no CAs and keys, so it is not one of RKE2 or k3s";
            checks = vec![Aspect::ServerToken.check(Outcome::Differs, detail)];
        } else if checks.is_empty() {
            checks.push(Aspect::ServerToken.check(
                Outcome::Matches,
                "the servers take their CAs and keys from the backup",
            ));
        }
        if !self.encrypts_secrets && !backup.encrypted().is_empty() {
            checks.push(Aspect::Encryption.unreadable(
                "the backup has encrypted values, and the server does not decrypt any".to_owned(),
                format!("Set `secrets-encryption: true` in {definition}."),
            ));
        }
        checks
    }
}

impl Token {
    fn fault(&self, backup: &Profile) -> Option<Check> {
        let place = &self.place;
        let (detail, remedy) = match &self.token {
            Some(token) if !token.opens(&backup.bootstrap_keys) => (
                format!("the token in {place} is not the one that the data was written with"),
                format!(
                    "Put the old cluster's token in {place}, and do not restart the server. After editing a unit, run `systemctl daemon-reload`. The old servers have it in `server/token`. Keep the present token, because a rollback needs it."
                ),
            ),
            Some(token)
                if self.used_for == TokenUse::Start && token.names_other_ca(&backup.ca_hashes) =>
            {
                (
                    format!(
                        "the token in {place} names another CA than the data has, so the server could not join"
                    ),
                    format!(
                        "In {place}, remove the beginning of the token, from `K10` to `::server:`. That works with both CAs."
                    ),
                )
            }
            Some(_) => return None,
            None => (
                format!("{place} is missing or empty"),
                format!(
                    "Put the old cluster's token in {place}. The old servers have it in `server/token`."
                ),
            ),
        };
        Some(Aspect::ServerToken.unreadable(detail, remedy))
    }
}
