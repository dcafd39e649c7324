// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::{Path, PathBuf};

use super::Node;
use super::services::write_program;
use crate::error::{LabError, Result};
use crate::files;
use crate::run::Run;

/// The accounts that exist on the nodes only, with their password hashes.
/// `ubuntu` has passwordless sudo, `operator` needs the password `it's the $lab password`, and
/// `guest` and `bastion` have no sudo rights but may forward connections, as on a jump host.
/// `bastion` logs in with the password of `operator` instead of the key.
const USERS: [(&str, &str); 4] = [
    ("ubuntu", "*"),
    ("operator", PASSWORD_HASH),
    ("guest", "*"),
    ("bastion", PASSWORD_HASH),
];
const PASSWORD_HASH: &str = "$5$lab$HcBlUa0n41gXd5iAzcQBp.bj2FLUklUAiknCu8cz6u1";

/// The lab's ssh keys: one for the user, one for all nodes.
#[derive(Debug)]
pub(crate) struct SshKeys {
    folder: PathBuf,
}

impl SshKeys {
    /// Makes both keys.
    pub(crate) fn make(lab: &Path) -> Result<Self> {
        let folder = lab.join("ssh");
        files::create_dir(&folder)?;
        for name in ["user", "host"] {
            Run::new("ssh-keygen")
                .args([
                    "-q",
                    "-t",
                    "ed25519",
                    "-N",
                    "",
                    "-C",
                    "kubectl-etcd-lab",
                    "-f",
                ])
                .arg(folder.join(name))
                .ok()?;
        }
        Ok(Self { folder })
    }

    fn public(&self, name: &str) -> Result<String> {
        files::read(self.folder.join(name).with_extension("pub"))
    }

    /// Writes what ssh needs to reach the nodes by name or address, and the `ssh` that uses it.
    pub(crate) fn write_client_files(&self, lab: &Path, nodes: &[Node]) -> Result<()> {
        let host_key = self.public("host")?;
        let key: String = host_key
            .split_whitespace()
            .take(2)
            .collect::<Vec<_>>()
            .join(" ");
        let known: String = nodes
            .iter()
            .map(|node| format!("{},{} {key}\n", node.name, node.address))
            .collect();
        let known_hosts = self.folder.join("known_hosts");
        files::write(&known_hosts, known)?;
        let mut config = String::new();
        for node in nodes {
            config.push_str(&format!(
                "Host {}\n    HostName {}\n",
                node.name, node.address
            ));
        }
        config.push_str(&format!(
            "Host *\n    User root\n    IdentityFile {}\n    IdentitiesOnly yes\n    \
             UserKnownHostsFile {}\n    GlobalKnownHostsFile /dev/null\n    \
             StrictHostKeyChecking yes\n    BatchMode yes\n    ConnectTimeout 30\n",
            self.folder.join("user").display(),
            known_hosts.display()
        ));
        let config_path = lab.join("ssh_config");
        files::write(&config_path, config)?;
        let bin = lab.join("bin");
        files::create_dir(&bin)?;
        let ssh = which::which("ssh").unwrap_or_else(|_| PathBuf::from("/usr/bin/ssh"));
        write_program(
            &bin.join("ssh"),
            &format!(
                "#!/bin/sh\nexec {} -F {} \"$@\"\n",
                ssh.display(),
                config_path.display()
            ),
        )
    }

    /// Writes the node's sshd service.
    pub(crate) fn install(&self, node: &Node) -> Result<()> {
        add_users(node)?;
        let ssh = node.host_path("/etc/ssh");
        files::create_dir(&ssh)?;
        let host_key = ssh.join("host_key");
        fs::copy(self.folder.join("host"), &host_key).map_err(LabError::file("copy", &host_key))?;
        files::set_mode(&host_key, 0o600)?;
        files::write(ssh.join("authorized_keys"), self.public("user")?)?;
        let config = format!(
            "Port 22\nHostKey /etc/ssh/host_key\nAuthorizedKeysFile /etc/ssh/authorized_keys\n\
             PidFile none\nUsePAM no\nStrictModes no\nPasswordAuthentication no\n\
             PermitRootLogin prohibit-password\nMaxStartups 100\nMaxSessions 100\n\
             PrintMotd no\nSetEnv PATH={}\nDisableForwarding yes\nBanner /etc/ssh/banner\n\
             Match User guest,bastion\n    DisableForwarding no\n\
             Match User bastion\n    PasswordAuthentication yes\n    PubkeyAuthentication no\n",
            crate::run::search_path()
        );
        files::write(ssh.join("sshd_config"), config)?;
        let sshd = which::which("sshd").unwrap_or_else(|_| PathBuf::from("/usr/sbin/sshd"));
        write_program(
            &node.host_path("/etc/lab/services/sshd"),
            &format!(
                "#!/bin/sh\nexec {} -D -e -f /etc/ssh/sshd_config\n",
                sshd.display()
            ),
        )
    }
}

fn add_users(node: &Node) -> Result<()> {
    files::create_dir(node.host_path("/etc/pam.d"))?;
    let write = |file: &str, text: &str| files::write(node.host_path(file), text);
    // With the host's /root as its home, every login would run the developer's shell start-up files,
    // which can be slow or block on a lock.
    files::create_dir(node.host_path("/var/lib/home/root"))?;
    let accounts = fs::read_to_string(node.host_path("/etc/passwd")).unwrap_or_default();
    write(
        "/etc/passwd",
        &accounts.replace(":/root:", ":/var/lib/home/root:"),
    )?;
    for ((user, hash), id) in USERS.into_iter().zip(61_000..) {
        let home = format!("/var/lib/home/{user}");
        files::create_dir(node.host_path(&home))?;
        for (file, fields) in [
            ("/etc/passwd", format!("x:{id}:65534::{home}:/bin/bash")),
            ("/etc/shadow", format!("{hash}:19000:0:99999:7:::")),
        ] {
            // The first entry wins over an account of the same name that was copied from the host.
            let rest = fs::read_to_string(node.host_path(file)).unwrap_or_default();
            write(file, &format!("{user}:{fields}\n{rest}"))?;
        }
    }
    let path = crate::run::search_path();
    write(
        "/etc/sudoers",
        &format!(
            "Defaults env_reset, use_pty, !fqdn, secure_path=\"{path}\"\n\
         root, ubuntu ALL=(ALL) NOPASSWD: ALL\noperator ALL=(ALL) ALL\n"
        ),
    )?;
    write(
        "/etc/pam.d/sudo",
        "auth required pam_unix.so nodelay\naccount required pam_permit.so\nsession required pam_permit.so\n",
    )
}
