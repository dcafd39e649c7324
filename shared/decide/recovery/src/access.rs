// SPDX-License-Identifier: Apache-2.0

//! Decides whether a client certificate has the rights to run a recovery on the restored data.
//!
//! etcd's users come with the data. Only the role `root` may take snapshots, clear alarms and add members.

use std::collections::BTreeSet;

use etcd_files::{AccessChange, Identity};
use planner::{Refusal, RefusalId};

/// Who has every permission in some data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    pub is_auth_enabled: bool,
    pub root_users: BTreeSet<String>,
}

/// What the members make of the client certificate of a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateLogin {
    /// There is no certificate, or it has no common name.
    Missing,
    /// This member runs without `--client-cert-auth`, so it takes no user from a certificate.
    IgnoredBy(String),
    User(String),
}

impl From<&Identity> for Access {
    fn from(identity: &Identity) -> Self {
        Self {
            is_auth_enabled: identity.auth_is_enabled,
            root_users: identity.root_users.clone(),
        }
    }
}

impl Access {
    /// Predicts the effect of a logged request. etcd may have rejected it, so check the replayed data too.
    pub fn apply(&mut self, change: &AccessChange) {
        // etcd enables authentication only if the user `root` has its role, and then never takes that away.
        match change {
            AccessChange::Enable => {
                self.is_auth_enabled |= self.root_users.contains(etcd_files::ROOT)
            }
            AccessChange::Disable => self.is_auth_enabled = false,
            AccessChange::GrantRoot(user) => {
                self.root_users.insert(user.clone());
            }
            AccessChange::RevokeRoot(user) if self.is_auth_enabled && user == etcd_files::ROOT => {}
            AccessChange::RevokeRoot(user) => {
                self.root_users.remove(user);
            }
        }
    }

    /// Refuses a recovery that has no password, unless its certificate is enough.
    pub fn refusal(&self, login: &CertificateLogin) -> Option<Refusal> {
        if !self.is_auth_enabled {
            return None;
        }
        let users = Vec::from_iter(self.root_users.iter().map(|user| format!("{user:?}")));
        let mut remedy = format!(
            "pass `--cert FILE --key FILE` with a certificate whose common name is a user with the role root ({}). If root has a password, you can add `--user root` instead",
            users.join(", ")
        );
        let problem = match login {
            CertificateLogin::User(user) if self.root_users.contains(user) => return None,
            CertificateLogin::User(user) => format!(
                "the data to restore does not give the role root to {user:?}, the user of the client certificate"
            ),
            CertificateLogin::Missing => {
                "there is neither a user nor a client certificate that names one".to_owned()
            }
            CertificateLogin::IgnoredBy(member) => {
                "add `--user root`. If root has no password, set `--client-cert-auth` on every member, and use a certificate whose common name is root".clone_into(&mut remedy);
                format!(
                    "no user was given. {member} runs without `--client-cert-auth`, so a certificate cannot log in"
                )
            }
        };
        let sentence = format!("etcd's authentication is enabled, and {problem}");
        Some(Refusal::new(RefusalId::CannotRecoverHere, sentence, remedy))
    }
}

#[cfg(test)]
mod tests {
    use AccessChange::{Disable, Enable, GrantRoot, RevokeRoot};

    use super::*;

    fn after(changes: &[AccessChange]) -> Access {
        let mut access = Access::default();
        for change in changes {
            access.apply(change);
        }
        access
    }

    #[test]
    fn a_certificate_is_enough_only_while_its_user_has_the_role_root() {
        let login = CertificateLogin::User("n1".to_owned());
        let mut log = vec![GrantRoot("root".to_owned())];
        for (change, is_refused) in [
            (Enable, true),
            (GrantRoot("n1".to_owned()), false),
            (RevokeRoot("n1".to_owned()), true),
            (Disable, false),
        ] {
            log.push(change);
            assert_eq!(after(&log).refusal(&login).is_some(), is_refused, "{log:?}");
        }
    }

    #[test]
    fn requests_that_etcd_always_rejects_change_nothing() {
        assert!(!after(&[Enable]).is_auth_enabled);
        let enabled = [GrantRoot("root".to_owned()), Enable];
        let revoked = [&enabled[..], &[RevokeRoot("root".to_owned())]].concat();
        assert_eq!(after(&revoked), after(&enabled));
    }

    #[test]
    fn a_refusal_says_what_would_work() {
        let access = after(&[GrantRoot("root".to_owned()), Enable]);
        let remedy = |login| access.refusal(&login).unwrap().remedy;
        assert!(remedy(CertificateLogin::Missing).contains(r#"the role root ("root")"#));
        assert!(
            remedy(CertificateLogin::IgnoredBy("n1".to_owned())).contains("--client-cert-auth")
        );
    }
}
