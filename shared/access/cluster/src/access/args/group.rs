// SPDX-License-Identifier: Apache-2.0

//! Combines all access flags, and formats them again for suggested commands.

use base::shell::quote;
use clap::ValueEnum;
use model::Via;

use super::{DockerArgs, EtcdArgs, KubeArgs, SshArg};

/// How to reach etcd. Flatten it into a command's arguments.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct AccessArgs {
    /// etcd's own flags.
    #[command(flatten)]
    pub etcd: EtcdArgs,
    /// kubectl's flags.
    #[command(flatten)]
    pub kube: KubeArgs,
    /// Docker's flags.
    #[command(flatten)]
    pub docker: DockerArgs,
    /// Reach the nodes over ssh, as root or with sudo (can be repeated)
    ///
    /// DESTINATION is [USER@]HOST[:PORT]. One node is enough to find the others. With a kubeconfig,
    /// {address} and {node} stand for each etcd node, as in ubuntu@{address}.
    #[arg(long, value_name = "[NODE=]DESTINATION", conflicts_with_all = ["docker_host", "docker_context", "local"], help_heading = "Access")]
    pub ssh: Vec<SshArg>,

    /// Reach the other nodes through this one, as `ssh -J` does
    #[arg(long, value_name = "DESTINATION", help_heading = "Access")]
    pub ssh_jump: Option<machine::ssh::Destination>,

    /// Reach a Talos cluster with this file and talosctl
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath, conflicts_with_all = ["ssh", "docker_host", "docker_context", "endpoints", "local"], help_heading = "Access")]
    pub talosconfig: Option<std::path::PathBuf>,

    /// Use this access method instead of choosing one automatically
    #[arg(long, value_enum, value_name = "METHOD", help_heading = "Access")]
    pub via: Option<ViaArg>,
    /// Same as `--via local`
    #[arg(long, conflicts_with = "via", help_heading = "Access")]
    pub local: bool,
    /// Image for the helper pod; any image works [default: the node's etcd image]
    #[arg(long, value_name = "IMAGE", help_heading = "Access")]
    pub helper_image: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ViaArg {
    /// Connect to the endpoints given by --endpoints or ETCDCTL_ENDPOINTS
    Endpoints,
    /// Find the etcd containers through Docker engines
    Docker,
    /// Use the etcd files and processes on this machine
    Local,
    /// Log in to the nodes given by --ssh
    Ssh,
    /// Connect directly to the addresses found through the Kubernetes API
    Api,
    /// Port-forward to the etcd pods
    ApiPortforward,
    /// Run etcdctl inside the etcd pods
    ApiExec,
    /// Create a temporary helper pod on an etcd node
    ApiHelper,
    /// Use talosctl, with the file and context that it would choose
    Talos,
}

impl From<ViaArg> for Via {
    fn from(arg: ViaArg) -> Self {
        match arg {
            ViaArg::Endpoints => Self::Endpoints,
            ViaArg::Docker => Self::Docker,
            ViaArg::Local => Self::Local,
            ViaArg::Ssh => Self::Ssh,
            ViaArg::Api => Self::Api,
            ViaArg::ApiPortforward => Self::ApiPortforward,
            ViaArg::ApiExec => Self::ApiExec,
            ViaArg::ApiHelper => Self::ApiHelper,
            ViaArg::Talos => Self::Talos,
        }
    }
}

impl AccessArgs {
    /// Returns the given flags, without any password, for use in suggested commands.
    pub fn to_flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        self.etcd.push_flags(&mut flags);
        self.kube.push_flags(&mut flags);
        self.docker.push_flags(&mut flags);
        for ssh in &self.ssh {
            push_flag(&mut flags, "--ssh", &ssh.to_string());
        }
        if let Some(jump) = &self.ssh_jump {
            push_flag(&mut flags, "--ssh-jump", &jump.authority());
        }
        if let Some(path) = &self.talosconfig {
            push_flag(&mut flags, "--talosconfig", &path.to_string_lossy());
        } else if let Some(via) = self.via().and_then(|via| via.to_possible_value()) {
            push_flag(&mut flags, "--via", via.get_name());
        }
        if let Some(image) = &self.helper_image {
            push_flag(&mut flags, "--helper-image", image);
        }
        flags
    }

    /// Returns the access method that `--via`, `--local` or `--talosconfig` selects.
    pub fn via(&self) -> Option<ViaArg> {
        let talos = self.talosconfig.as_ref().map(|_| ViaArg::Talos);
        self.via.or(self.local.then_some(ViaArg::Local)).or(talos)
    }

    /// Whether any access flag was given, other than a password or a timeout.
    pub fn any_given(&self) -> bool {
        !self.to_flags().is_empty()
    }
}

/// Appends `--flag value`, the value quoted for a POSIX shell.
pub(super) fn push_flag(flags: &mut Vec<String>, flag: &str, value: &str) {
    flags.push(format!("{flag} {}", quote(value)));
}
