// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeSet;

use tokio::sync::watch;

/// Hosts that give no sign of life, told by who asks the members to who asks the engines.
///
/// An engine behind ssh may take several times as long as a plain connection. Where its node's own
/// etcd gives no sign either and all else is known, the report no longer waits for that engine.
#[derive(Clone, Debug, Default)]
pub struct SilentHosts(watch::Sender<BTreeSet<String>>);

impl SilentHosts {
    /// Takes note of hosts (names or addresses as in a URL, IPv6 without brackets).
    pub fn notify(&self, hosts: BTreeSet<String>) {
        self.0.send_if_modified(|known| {
            let before = known.len();
            known.extend(hosts);
            known.len() > before
        });
    }

    /// Ends when the host of this address (`ssh://root@10.0.0.1`) is told to be silent; never where
    /// the address has no host.
    pub async fn wait_until_silent(&self, address: &str) {
        let url = url::Url::parse(address).ok();
        if let Some(host) = url.as_ref().and_then(url::Url::host_str) {
            let host = host.trim_matches(['[', ']']);
            let mut known = self.0.subscribe();
            // It cannot close: `self` holds the other end.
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
        let hears = |address: &str| silent.wait_until_silent(address).now_or_never().is_some();
        assert!(!hears("ssh://root@10.0.0.2"));
        silent.notify(BTreeSet::from([
            "10.0.0.2".to_owned(),
            "fd00::2".to_owned(),
        ]));
        assert!(hears("ssh://root@10.0.0.2"));
        assert!(hears("ssh://root@[fd00::2]:2222"));
        assert!(hears("tcp://10.0.0.2:2376"));
        assert!(!hears("ssh://root@10.0.0.1"));
        assert!(!hears("unix:///var/run/docker.sock"));
    }
}
