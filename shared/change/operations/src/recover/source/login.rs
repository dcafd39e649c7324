// SPDX-License-Identifier: Apache-2.0

//! Checks that a recovery can log in to the new cluster, whose users come with the restored data.

use engine::{Failure, refuse};
use etcd_files::{AccessChange, DatabaseSummary};
use planner::Refusal;
use recovery::{Access, BaseData, CertificateLogin, Source};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::plan::rejoins;
use crate::recover::Recovery;

impl Recovery {
    /// Refuses if neither a password was given, nor the client certificate has the role `root` in the source.
    pub(super) fn check_login(&self, source: Source) -> Result<(), Failure> {
        let (mut access, changes) = self.access_in(source);
        for change in changes {
            access.apply(change);
        }
        self.login_refusal(&access).map_or(Ok(()), refuse)
    }

    /// Whether the replay of `source` may demand a login, although there is no password.
    pub(super) fn replay_needs_certificate(&self, source: Source) -> bool {
        let (access, changes) = self.access_in(source);
        let may_be_enabled = access.is_auth_enabled
            || changes.contains(&&AccessChange::Enable)
            || self
                .salvage()
                .is_some_and(salvage::Salvage::replays_auth_changes);
        may_be_enabled && self.context.cluster.login().is_none()
    }

    /// Like `check_login`, for a database or snapshot that is restored as it is.
    pub(crate) fn login_refusal_for(&self, data: &DatabaseSummary) -> Option<Refusal> {
        self.login_refusal(&data.identity.as_ref()?.into())
    }

    fn login_refusal(&self, access: &Access) -> Option<Refusal> {
        match self.context.cluster.login() {
            Some(_) => None,
            None => access.refusal(&self.certificate_login()),
        }
    }

    /// The users in the source's database, and the changes that its log then requests.
    fn access_in(&self, source: Source) -> (Access, Vec<&AccessChange>) {
        let database = match source.base {
            BaseData::Member(position) => self.members[position].files.database(),
            BaseData::Snapshot => self.snapshot_summary.as_ref(),
            BaseData::Empty => None,
            BaseData::Salvaged => {
                let access = self.salvage().map(|salvage| Access {
                    is_auth_enabled: salvage.is_auth_enabled(),
                    root_users: salvage.root_users(),
                });
                return (access.unwrap_or_default(), Vec::new());
            }
        };
        let identity = database.and_then(|database| database.identity.as_ref());
        // The log of a restored cluster counts its entries from 1 again.
        let is_restored_again = source.base == BaseData::Snapshot && self.earlier_restore.is_some();
        let applied_index = identity
            .filter(|_| !is_restored_again)
            .and_then(|identity| identity.consistent_index)
            .unwrap_or(0);
        let log = source.log.and_then(|owner| self.members[owner].files.log());
        let mut changes = Vec::new();
        if let Some(replay) = log.and_then(|log| log.replay.as_ref()) {
            for (index, change) in &replay.access_changes {
                if *index > applied_index {
                    changes.push(change);
                }
            }
        }
        (identity.map(Access::from).unwrap_or_default(), changes)
    }

    fn certificate_login(&self) -> CertificateLogin {
        for (position, node) in self.reached_nodes() {
            let member = &self.members[position];
            // RKE2 and k3s always set the flag.
            let takes_user =
                member.server.is_some() || node.view.settings.is_true("client-cert-auth");
            if rejoins(member) && !takes_user {
                return CertificateLogin::IgnoredBy(member.name().to_owned());
            }
        }
        let pem = self.context.cluster.client_certificate();
        let der = pem.and_then(|pem| CertificateDer::from_pem_slice(&pem.text).ok());
        match der.and_then(|der| etcd_api::common_name(&der)) {
            Some(user) => CertificateLogin::User(user),
            None => CertificateLogin::Missing,
        }
    }
}
