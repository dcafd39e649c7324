// SPDX-License-Identifier: Apache-2.0

//! The options of one login attempt, and how a failure changes them for the next.

use std::time::Duration;

use tokio::process::Command;

use super::destination::Destination;
use super::error::LoginError;

/// ssh's connect timeout also runs while a jump host waits for the user's answer.
const PROMPT_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SshOptions {
    pub connect_timeout: Duration,
    pub is_interactive: bool,
    /// Whether a connection that the user has open (`ControlPath`) is used.
    pub may_share_connection: bool,
    /// Only set when needed, because clients before OpenSSH 7.6 reject the option.
    clears_remote_command: bool,
}

impl SshOptions {
    pub fn new(connect_timeout: Duration) -> Self {
        Self {
            connect_timeout,
            is_interactive: false,
            may_share_connection: true,
            clears_remote_command: false,
        }
    }

    /// Returns the options with which a retry could succeed. Each change is made at most once.
    pub fn for_retry(mut self, error: &LoginError, may_prompt: bool) -> Option<Self> {
        match error {
            LoginError::RemoteCommand if !self.clears_remote_command => {
                self.clears_remote_command = true;
            }
            LoginError::SharedConnectionSilent if self.may_share_connection => {
                self.may_share_connection = false
            }
            LoginError::Denied(_) | LoginError::NeedsPrompt | LoginError::ProxyFailed(_)
                if may_prompt && !self.is_interactive =>
            {
                self.is_interactive = true;
                self.may_share_connection = false;
                self.connect_timeout += PROMPT_TIMEOUT;
            }
            _ => return None,
        }
        Some(self)
    }

    /// Builds the ssh command, up to and including the destination.
    pub fn command(&self, destination: &Destination) -> Command {
        let timeout_seconds = self.connect_timeout.as_secs().max(1);
        let mut command = Command::new("ssh");
        command
            // Request no terminal (`-T`), and forward no agent (`-a`), X11 (`-x`) or ports.
            .args(["-T", "-a", "-x", "-oClearAllForwardings=yes"])
            .args(["-oServerAliveInterval=10", "-oServerAliveCountMax=3"])
            // This client is killed at the end, so other sessions must not depend on it.
            // `ControlPersist` would also discard what a jump host's client prints.
            .args(["-oControlMaster=no", "-oControlPersist=no"])
            // `LogLevel QUIET` would hide why a login failed.
            .arg("-oLogLevel=ERROR")
            .arg(format!("-oConnectTimeout={timeout_seconds}"))
            .args((!self.is_interactive).then_some("-oBatchMode=yes"))
            .args((!self.may_share_connection).then_some("-oControlPath=none"))
            .args(self.clears_remote_command.then_some("-oRemoteCommand=none"))
            .args(destination.arguments());
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_that_an_answer_could_fix_leads_to_a_prompt() {
        let closed = "Connection closed by UNKNOWN port 65535";
        for (stderr, prompts) in [
            ("me@n1: Permission denied (publickey).", true),
            ("kubectl-etcd:prompt", true),
            ("proxy: cannot open /dev/tty", true),
            (
                "ssh: connect to host gate port 22: Connection refused",
                false,
            ),
            (
                "channel 0: open failed: connect failed: No route to host",
                false,
            ),
            ("Connection timed out during banner exchange", false),
            ("Host key verification failed.", false),
        ] {
            let error = LoginError::from_ssh(&format!("{stderr}\n{closed}\n"));
            let first = SshOptions::new(Duration::from_secs(6));
            assert_eq!(first.for_retry(&error, false), None, "{stderr}");
            let second = first.for_retry(&error, true);
            let is_interactive = second.is_some_and(|o| o.is_interactive);
            assert_eq!(is_interactive, prompts, "{stderr}");
            let third = second.and_then(|o| o.for_retry(&error, true));
            assert_eq!(third, None, "{stderr}");
        }
    }
}
