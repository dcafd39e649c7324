// SPDX-License-Identifier: Apache-2.0

//! Ends the wait for a Docker engine whose host is *silent*: its etcd port does not respond.

use std::collections::BTreeSet;

use tokio::sync::watch;

/// The hosts whose etcd does not respond. The member probes report them to the Docker queries.
///
/// An engine behind ssh has a much longer timeout than a member. If its host is silent and all other
/// results are in, the report stops waiting for that engine.
#[derive(Clone, Debug, Default)]
pub struct SilentHosts(watch::Sender<BTreeSet<String>>);

impl SilentHosts {
    /// Marks hosts as silent. IPv6 addresses have no brackets.
    pub fn mark_silent(&self, hosts: BTreeSet<String>) {
        self.0.send_if_modified(|known| {
            let before = known.len();
            known.extend(hosts);
            known.len() > before
        });
    }

    /// Completes when the host of a URL such as `ssh://root@10.0.0.1` is marked as silent. It never
    /// completes if the URL has no host.
    pub async fn wait_until_silent(&self, address: &str) {
        let url = url::Url::parse(address).ok();
        if let Some(host) = url.as_ref().and_then(url::Url::host_str) {
            let host = host.trim_matches(['[', ']']);
            let mut known = self.0.subscribe();
            // The channel cannot close, because `self` holds the sender.
            if known.wait_for(|silent| silent.contains(host)).await.is_ok() {
                return;
            }
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_the_engine_of_a_silent_host_is_notified() {
        let silent = SilentHosts::default();
        let is_notified =
            |address: &str| silent.wait_until_silent(address).now_or_never().is_some();
        assert!(!is_notified("ssh://root@10.0.0.2"));
        silent.mark_silent(BTreeSet::from([
            "10.0.0.2".to_owned(),
            "fd00::2".to_owned(),
        ]));
        assert!(is_notified("ssh://root@10.0.0.2"));
        assert!(is_notified("ssh://root@[fd00::2]:2222"));
        assert!(is_notified("tcp://10.0.0.2:2376"));
        assert!(!is_notified("ssh://root@10.0.0.1"));
        assert!(!is_notified("unix:///var/run/docker.sock"));
    }
}
