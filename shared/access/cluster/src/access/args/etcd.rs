// SPDX-License-Identifier: Apache-2.0

//! The connection flags that have the same names as etcdctl's.

use std::path::PathBuf;
use std::time::Duration;

use super::group::push_flag;
use super::parse_duration;

/// The flags that etcdctl also has. [`crate::access::Settings`] reads the `ETCDCTL_*` variables
/// instead of clap, because a kubectl, ssh or Docker flag also overrides them.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "etcd access")]
pub struct EtcdArgs {
    /// etcd client endpoints, separated by commas [env: ETCDCTL_ENDPOINTS]
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub endpoints: Vec<String>,
    /// CA that signed etcd's server certificates [env: ETCDCTL_CACERT]
    #[arg(long, value_name = "FILE")]
    pub cacert: Option<PathBuf>,
    /// Client certificate for etcd [env: ETCDCTL_CERT]
    #[arg(long, value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Key of the client certificate [env: ETCDCTL_KEY]
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// etcd user name, optionally followed by a colon and the password [env: ETCDCTL_USER]
    #[arg(long, value_name = "NAME[:PASSWORD]")]
    pub user: Option<String>,
    /// Password of the etcd user [env: ETCDCTL_PASSWORD]
    #[arg(long, value_name = "PASSWORD")]
    pub password: Option<String>,
    /// Do not verify etcd's server certificates (the API server's is still verified) [env: ETCDCTL_INSECURE_SKIP_TLS_VERIFY]
    #[arg(long)]
    pub insecure_skip_tls_verify: bool,
    /// Timeout for connecting to a member [env: ETCDCTL_DIAL_TIMEOUT] [default: 2s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub dial_timeout: Option<Duration>,
    /// Timeout for each request to a member [env: ETCDCTL_COMMAND_TIMEOUT] [default: 5s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub command_timeout: Option<Duration>,
}

impl EtcdArgs {
    /// Appends the given flags, except the password and timeouts, for use in a suggested command.
    pub(super) fn push_flags(&self, flags: &mut Vec<String>) {
        if !self.endpoints.is_empty() {
            push_flag(flags, "--endpoints", &self.endpoints.join(","));
        }
        let files = [
            ("--cacert", &self.cacert),
            ("--cert", &self.cert),
            ("--key", &self.key),
        ];
        for (flag, file) in files {
            if let Some(file) = file {
                push_flag(flags, flag, &file.to_string_lossy());
            }
        }
        if let Some(user) = &self.user {
            // The name only: what follows the colon is the password.
            push_flag(flags, "--user", user.split(':').next().unwrap_or_default());
        }
        if self.insecure_skip_tls_verify {
            flags.push("--insecure-skip-tls-verify".to_owned());
        }
    }
}
