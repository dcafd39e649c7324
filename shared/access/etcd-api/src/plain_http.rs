// SPDX-License-Identifier: Apache-2.0

//! Decides where etcd's API may be used without TLS.

use model::ListedMember;

use crate::Endpoint;

/// A member can advertise both schemes, and a password, a token or a value must not fall back to the plain one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PlainHttp {
    #[default]
    Anywhere,
    /// TLS was chosen. These are the `http://` endpoints that the user named beside it.
    OnlyAt(Vec<Endpoint>),
}

impl PlainHttp {
    /// The endpoints that the user `named` decide. Without any, TLS is chosen by an `https://` endpoint among those
    /// that were `found`, or by a TLS setting such as `--cacert`.
    pub fn new(named: &[Endpoint], found: &[Endpoint], has_tls_setting: bool) -> Self {
        let is_tls_chosen = match named {
            [] => has_tls_setting || found.iter().any(|it| it.tls),
            _ => named.iter().any(|it| it.tls),
        };
        if !is_tls_chosen {
            return Self::Anywhere;
        }
        Self::OnlyAt(named.iter().filter(|it| !it.tls).cloned().collect())
    }

    pub fn allows(&self, endpoint: &Endpoint) -> bool {
        match self {
            Self::Anywhere => true,
            Self::OnlyAt(named) => endpoint.tls || named.contains(endpoint),
        }
    }

    /// Moves the client URLs that may be used to the front, where etcd sorts those with `http://`.
    pub fn sort_client_urls(&self, members: &mut [ListedMember]) {
        let is_forbidden = |url: &String| {
            Endpoint::parse(url, /* default_tls */ true).is_ok_and(|it| !self.allows(&it))
        };
        for member in members {
            member.client_urls.sort_by_key(is_forbidden);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_choice_of_tls_forbids_the_plain_urls_that_the_user_did_not_name() {
        let [secure, plain, other] =
            ["https://a", "http://b", "http://c"].map(|url| Endpoint::parse(url, true).unwrap());
        let both = [secure, plain.clone()];
        let (secure, only_plain) = both.split_at(1);
        for (named, found, has_setting, expected) in [
            (secure, only_plain, false, [false, false]),
            (&both[..], &[][..], false, [true, false]),
            (&[], &both, false, [false, false]),
            (&[], only_plain, true, [false, false]),
            (&[], only_plain, false, [true, true]),
            (only_plain, secure, true, [true, true]),
        ] {
            let policy = PlainHttp::new(named, found, has_setting);
            let allowed = [&plain, &other].map(|it| policy.allows(it));
            assert_eq!(allowed, expected, "{named:?} {found:?} {has_setting}");
        }
    }
}
