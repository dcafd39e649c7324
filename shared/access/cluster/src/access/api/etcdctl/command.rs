// SPDX-License-Identifier: Apache-2.0

//! Builds the command line for the etcdctl in a pod.

use std::collections::BTreeMap;
use std::time::Duration;

use etcd_api::Endpoint;
use kubernetes::EtcdPod;

/// How etcdctl is called in one pod.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Etcdctl {
    /// The paths of the CA, the client certificate and its key in the container.
    pub certificate_paths: Option<[String; 3]>,
    /// The container's environment. etcdctl rejects a flag whose variable is also set.
    pub environment: BTreeMap<String, String>,
    pub dial_timeout: Duration,
    pub command_timeout: Duration,
}

impl Etcdctl {
    pub fn in_pod(pod: &EtcdPod, dial_timeout: Duration, command_timeout: Duration) -> Self {
        Self {
            certificate_paths: pod.certificate_paths().into_iter().next(),
            environment: pod.environment.clone(),
            dial_timeout,
            command_timeout,
        }
    }

    /// Builds the command line that runs `command` against one endpoint.
    pub fn command_line(&self, endpoint: &str, command: &[&str]) -> Vec<String> {
        let mut command_line = vec!["etcdctl".to_owned()];
        let mut flag = |name: &str, value: String| {
            let variable = format!("ETCDCTL_{}", name.to_ascii_uppercase().replace('-', "_"));
            if !self.environment.contains_key(&variable) {
                command_line.push(format!("--{name}={value}"));
            }
        };
        flag("endpoints", endpoint.to_owned());
        if let Some([ca, cert, key]) = &self.certificate_paths {
            flag("cacert", ca.clone());
            flag("cert", cert.clone());
            flag("key", key.clone());
        }
        flag("dial-timeout", go_duration(self.dial_timeout));
        flag("command-timeout", go_duration(self.command_timeout));
        flag("write-out", "json".to_owned());
        command_line.extend(command.iter().map(|word| (*word).to_owned()));
        command_line
    }
}

/// Returns the pod's `ETCDCTL_ENDPOINTS` if it leads to a member other than `endpoint`.
///
/// etcdctl rejects `--endpoints` while that variable is set, so another member's response would be
/// mistaken for this one's. `is_pod_endpoint` means that `endpoint` is the pod's own member, which a
/// loopback address also reaches.
pub fn conflicting_endpoints<'a>(
    environment: &'a BTreeMap<String, String>,
    endpoint: &Endpoint,
    is_pod_endpoint: bool,
) -> Option<&'a str> {
    let variable_value = environment.get("ETCDCTL_ENDPOINTS")?;
    let is_loopback = |host: &str| matches!(host, "127.0.0.1" | "::1" | "localhost");
    let reaches_endpoint = Endpoint::parse(variable_value, endpoint.tls).is_ok_and(|configured| {
        configured.authority() == endpoint.authority()
            || (is_pod_endpoint && is_loopback(&configured.host))
    });
    let names_several = variable_value.contains(',');
    (names_several || !reaches_endpoint).then_some(variable_value)
}

fn go_duration(duration: Duration) -> String {
    format!("{}ms", duration.as_millis())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoints_variable_for_other_members_conflicts() {
        let endpoint = Endpoint::parse("https://10.0.0.1:2379", true).unwrap();
        let cases = [
            (None, true, false),
            (Some("https://10.0.0.1:2379"), true, false),
            (Some("https://127.0.0.1:2379"), true, false),
            (Some("https://127.0.0.1:2379"), false, true),
            (Some("https://10.0.0.2:2379"), true, true),
            (
                Some("https://10.0.0.1:2379,https://10.0.0.2:2379"),
                true,
                true,
            ),
        ];
        for (variable_value, is_pod_endpoint, conflicts) in cases {
            let variable_value = variable_value
                .map(|variable_value| ("ETCDCTL_ENDPOINTS".to_owned(), variable_value.to_owned()));
            let environment = variable_value.into_iter().collect();
            let got = conflicting_endpoints(&environment, &endpoint, is_pod_endpoint).is_some();
            assert_eq!(got, conflicts, "{environment:?} {is_pod_endpoint}");
        }
    }

    #[test]
    fn a_flag_is_omitted_if_its_variable_is_set() {
        let etcdctl = Etcdctl {
            certificate_paths: Some(["/ca", "/cert", "/key"].map(str::to_owned)),
            environment: BTreeMap::from([("ETCDCTL_CACERT".to_owned(), "/x".to_owned())]),
            dial_timeout: Duration::from_secs(2),
            command_timeout: Duration::from_secs(5),
        };
        assert_eq!(
            etcdctl
                .command_line("https://a:2379", &["member", "list"])
                .join(" "),
            "etcdctl --endpoints=https://a:2379 --cert=/cert --key=/key --dial-timeout=2000ms \
             --command-timeout=5000ms --write-out=json member list"
        );
    }
}
