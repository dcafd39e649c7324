// SPDX-License-Identifier: Apache-2.0

//! Classifies the failures of ssh and sudo, and explains each to the user.

use base::error::{Kind, ShownError};
use base::shell;
use base::terminal::printable;

use super::destination::Destination;

/// The marker that appears in ssh's stderr when a non-interactive login refuses a prompt.
pub(super) const PROMPT_REFUSED: &str = "kubectl-etcd:prompt";

/// Why a login failed. Nothing on the node has been changed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum LoginError {
    NoSshClient(String),
    UnknownHostKey,
    ChangedHostKey,
    Denied(String),
    /// A jump host asked a question.
    NeedsPrompt,
    /// A `ProxyCommand` or a jump host's client exited without a known cause. It may need a terminal.
    ProxyFailed(String),
    /// The user's ssh configuration sets `RemoteCommand`, which conflicts with our command.
    RemoteCommand,
    /// A connection that the user has open (`ControlPath`) does not respond.
    SharedConnectionSilent,
    Unreachable(String),
    SudoNeedsPassword,
    SudoWrongPassword,
    SudoDenied(String),
    SudoNeedsTty,
    NoHelper(String),
    HelperFailed(String),
}

impl LoginError {
    /// Classifies the stderr of an ssh that ended before it ran the remote command.
    pub fn from_ssh(stderr: &str) -> Self {
        // A login banner comes first and can contain anything, so search from the end.
        let line_with = |text| stderr.lines().rfind(|line| line.contains(text));
        if line_with("REMOTE HOST IDENTIFICATION HAS CHANGED").is_some() {
            Self::ChangedHostKey
        } else if line_with("Host key verification failed").is_some() {
            Self::UnknownHostKey
        } else if line_with(PROMPT_REFUSED).is_some() {
            Self::NeedsPrompt
        } else if line_with("Cannot execute command-line and remote command").is_some() {
            Self::RemoteCommand
        } else if let Some(line) = line_with("Permission denied (")
            .or_else(|| line_with("Too many authentication failures"))
        {
            Self::Denied(last_line(line))
        } else {
            // Through a jump host, the last line only says that the connection was closed.
            let cause = ["ssh: ", "open failed", "timed out"]
                .into_iter()
                .find_map(line_with);
            match cause {
                // ssh prints this address for a host that it reaches through a proxy command.
                None if stderr.contains("UNKNOWN port 65535") => {
                    let mut lines = stderr
                        .lines()
                        .filter(|line| !line.contains("Connection closed"));
                    Self::ProxyFailed(last_line(lines.next_back().unwrap_or_default()))
                }
                _ => Self::Unreachable(last_line(cause.unwrap_or(stderr))),
            }
        }
    }

    /// Classifies the output of a sudo that did not run its command.
    pub fn from_sudo(output: &str) -> Self {
        let line = last_line(output);
        if output.contains("must have a tty") {
            Self::SudoNeedsTty
        } else if line.contains("password is required")
            || line.contains("authentication is required")
        {
            Self::SudoNeedsPassword
        } else {
            let cause = output.lines().find(|line| line.contains("sudoers"));
            Self::SudoDenied(cause.map_or(line, last_line))
        }
    }

    pub fn explain(self, destination: &Destination) -> ShownError {
        let target = shell::join(destination.arguments().iter().map(String::as_str));
        let kind = match self {
            Self::Unreachable(_)
            | Self::ProxyFailed(_)
            | Self::SharedConnectionSilent
            | Self::HelperFailed(_) => Kind::Unknown,
            _ => Kind::Usage,
        };
        let (message, hint) = match self {
            Self::NoSshClient(why) => (
                format!("cannot run ssh: {why}"),
                "install the OpenSSH client and make sure that `ssh` is on your PATH".to_owned(),
            ),
            Self::UnknownHostKey => (
                format!("the host key of {destination} is not in your known hosts"),
                format!("connect once, verify the fingerprint and accept the key:\n  ssh {target}"),
            ),
            Self::ChangedHostKey => (
                format!("the host key of {destination} has changed"),
                format!("find out why before you trust this host. For details, run:\n  ssh {target}"),
            ),
            Self::Denied(why) => (
                format!("cannot log in to {destination}: {why}"),
                format!("check the user name in `--ssh USER@HOST` and your key:\n  ssh -v {target}"),
            ),
            Self::NeedsPrompt => (
                format!("the jump host for {destination} needs a password or another answer, and this command cannot ask for it"),
                format!("run the command for one cluster in a terminal, or set `ControlMaster` and `ControlPersist` for the jump host and log in first:\n  ssh {target}"),
            ),
            Self::RemoteCommand => (
                format!("cannot override the `RemoteCommand` for {destination}"),
                format!("remove it from your ssh configuration for this host. To see the settings, run:\n  ssh -G {target}"),
            ),
            Self::SharedConnectionSilent => (
                format!("the shared ssh connection to {destination} does not respond"),
                format!("close it and try again:\n  ssh -O exit {target}"),
            ),
            Self::Unreachable(why) | Self::ProxyFailed(why) => (
                format!("{destination} is unreachable: {why}"),
                format!("check the connection, and raise `--dial-timeout` if it is slow:\n  ssh {target}"),
            ),
            Self::SudoNeedsPassword => (
                format!("sudo on {destination} needs a password, and there is no terminal to ask for it"),
                "run the command in a terminal, or log in as root or as a user with passwordless sudo".to_owned(),
            ),
            Self::SudoWrongPassword => (
                format!("sudo on {destination} rejected the password"),
                "run the command again. The password must be the same on every node".to_owned(),
            ),
            Self::SudoDenied(why) => (
                format!("cannot become root on {destination}: {why}"),
                format!("log in as root or as a user who may run `sudo sh`. To list your rights, run:\n  ssh -t {target} sudo -l"),
            ),
            Self::SudoNeedsTty => (
                format!("sudo on {destination} is configured with `requiretty`, and `script` could not give it a terminal"),
                "install `script` from util-linux on the node, log in as root, or add `Defaults:USER !requiretty` to the node's sudoers file".to_owned(),
            ),
            Self::NoHelper(why) => (
                format!("cannot work on {destination}: {why}"),
                "reinstall the plugin with `cargo xtask install`, or add the Linux targets and build it again:\n  \
                 rustup target add aarch64-unknown-linux-musl x86_64-unknown-linux-musl".to_owned(),
            ),
            Self::HelperFailed(why) => (
                format!("cannot start the node helper on {destination}: {why}"),
                "copy the plugin to the node and run it there with `--via local`".to_owned(),
            ),
        };
        ShownError::new(kind, message).with_hint(hint)
    }
}

/// Returns the last line that is not empty, shortened and escaped for a terminal.
pub(super) fn last_line(text: &str) -> String {
    let line = text.lines().map(str::trim).rfind(|line| !line.is_empty());
    let line = line.unwrap_or("the connection was closed");
    printable(&line.chars().take(200).collect::<String>())
}
