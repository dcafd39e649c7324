// SPDX-License-Identifier: Apache-2.0

//! Builds the command that resets an RKE2 or k3s cluster to one member. It omits secrets, as it is printed.

use base::secret::is_secret;

use super::{RancherServer, SettingSource};

/// The command line to run as root, and what was left out of it.
pub struct ResetCommand {
    pub words: Vec<String>,
    /// The flags and variables that can hold a credential. The join tokens are not listed, because
    /// the reset reads the token from the data directory.
    pub omitted: Vec<String>,
}

impl RancherServer {
    /// Builds the `--cluster-reset` command. It runs outside the unit, so it repeats the unit's flags
    /// and variables, which can set the data directory and the node's address.
    pub fn reset_command(&self) -> ResetCommand {
        let mut omitted = Vec::new();
        let mut push_unless_secret = |words: &mut Vec<String>, name: &str, value: &str| {
            // A URL can have a user, and a possible secret can be passed on to another component.
            // The value of `--etcd-arg` and its like is `NAME=VALUE`, whose value can have further settings.
            let mentions_secret = value.split(['=', ',']).any(is_secret);
            let holds_credential =
                value.contains('@') || (name.ends_with("-arg") && mentions_secret);
            if !is_credential(name) && !holds_credential {
                words.push(format!("{name}={value}"));
            } else if !is_join_token(name) {
                omitted.push(name.to_owned());
            }
        };
        // The reset fails while `server` is set, so that flag and its variable (`K3S_URL`) are left out.
        let mut words: Vec<String> = Vec::new();
        for (name, value) in self.variables.iter().filter_map(|it| it.split_once('=')) {
            if setting_name(name) != "url" {
                push_unless_secret(&mut words, name, value);
            }
        }
        if !words.is_empty() {
            words.insert(0, "env".to_owned());
        }
        // The empty `--server=` overrides the configuration files.
        words.extend([&self.binary, "server", "--cluster-reset", "--server="].map(str::to_owned));
        for (key, value, source) in &self.settings {
            if *source == SettingSource::Flag && key != "server" {
                push_unless_secret(&mut words, &format!("--{key}"), value);
            }
        }
        // Otherwise the reset would first overwrite that file with the password of the server's present cluster.
        if self.get("token-file").is_none()
            && self.value_from_files("token").is_none_or(str::is_empty)
        {
            words.push(format!("--token-file={}", self.data_path("server/token")));
        }
        ResetCommand { words, omitted }
    }
}

/// Returns `agent-token` for both `--agent-token` and `K3S_AGENT_TOKEN`.
fn setting_name(name: &str) -> String {
    let name = name.trim_start_matches('-');
    let name = name.trim_start_matches("K3S_").trim_start_matches("RKE2_");
    name.to_lowercase().replace('_', "-")
}

fn is_join_token(name: &str) -> bool {
    matches!(setting_name(name).as_str(), "t" | "token" | "agent-token")
}

/// Whether the value of this flag or variable is always secret.
pub(super) fn is_credential(name: &str) -> bool {
    is_join_token(name) || is_secret(name)
}
