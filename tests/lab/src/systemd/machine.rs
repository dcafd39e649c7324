// SPDX-License-Identifier: Apache-2.0

//! The operating system of a systemd node: its base units, its boot and its power switch.

use std::fs;
use std::path::Path;

use crate::error::{LabError, Result};
use crate::files;
use crate::node::{Node, write_program};
use crate::process;
use crate::wait::{self, PATIENCE};

/// Every unit that a node has besides etcd's.
const UNITS: &[(&str, &str)] = &[
    (
        "sysinit.target",
        "[Unit]\nDefaultDependencies=no\nWants=systemd-journald.service\nAfter=systemd-journald.service\n",
    ),
    (
        "basic.target",
        "[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n",
    ),
    (
        "multi-user.target",
        "[Unit]\nRequires=basic.target\nWants=ssh.service\nAllowIsolate=yes\n",
    ),
    (
        "systemd-journald.socket",
        "[Unit]\nDefaultDependencies=no\n[Socket]\nListenStream=/run/systemd/journal/stdout\n\
         ListenDatagram=/run/systemd/journal/socket\nPassCredentials=yes\nSocketMode=0666\n",
    ),
    (
        "systemd-journald.service",
        "[Unit]\nDefaultDependencies=no\nRequires=systemd-journald.socket\nAfter=systemd-journald.socket\n\
         [Service]\nType=notify\nExecStart=/usr/lib/systemd/systemd-journald\nStandardOutput=null\n",
    ),
    (
        "ssh.service",
        "[Service]\nExecStart=/etc/lab/services/sshd\nRuntimeDirectory=sshd\nKillMode=process\n",
    ),
];

/// Writes a file and the directories above it.
pub(super) fn write(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    files::create_parent(path)?;
    files::write(path, content)
}

/// Copies a file, with its mode.
pub(super) fn copy(from: &Path, to: &Path) -> Result<()> {
    files::create_parent(to)?;
    files::copy(from, to)
}

/// Makes a large binary available on a node, if possible without copying it.
pub(super) fn link(from: &Path, to: &Path) -> Result<()> {
    files::create_parent(to)?;
    // Copying over an earlier link would truncate the original.
    let _ = fs::remove_file(to);
    let from = fs::canonicalize(from).map_err(LabError::file("read", from))?;
    fs::hard_link(&from, to).or_else(|_| copy(&from, to))
}

pub(super) fn install(node: &Node) -> Result<()> {
    for (name, text) in UNITS {
        write(
            &node.folder().join("usr/lib/systemd/system").join(name),
            text,
        )?;
    }
    // The node may not read the host's kernel log, so a stand-in for dmesg shows an empty one.
    let dmesg = node.folder().join("usr/bin/dmesg");
    files::create_parent(&dmesg)?;
    write_program(&dmesg, "#!/bin/sh\n")?;
    for (file, entry) in [
        (
            "/etc/passwd",
            "etcd:x:2379:2379::/var/lib/etcd:/usr/sbin/nologin\n",
        ),
        ("/etc/group", "etcd:x:2379:\n"),
    ] {
        let path = node.host_path(file);
        let text = files::read(&path)?;
        write(&path, text + entry)?;
    }
    write(
        &node.host_path("/etc/machine-id"),
        format!("{:032x}\n", node.address.to_bits()),
    )?;
    write(
        &node.host_path("/etc/systemd/journald.conf"),
        "[Journal]\nReadKMsg=no\nAudit=\nForwardToWall=no\nRuntimeMaxUse=32M\n",
    )?;
    write(&node.folder().join("boot.sh"), include_str!("boot.sh"))
}

/// Lets systemd create mount namespaces from the next boot on. A login still cannot mount anything.
pub(super) fn allow_sandboxes(node: &Node) -> Result<()> {
    write(&node.host_path("/etc/lab/sandboxes"), "")?;
    write(
        &node.host_path("/etc/systemd/system/ssh.service.d/capabilities.conf"),
        "[Service]\nCapabilityBoundingSet=~CAP_SYS_ADMIN\n",
    )
}

/// Boots the node and waits until it accepts ssh connections.
pub(super) fn power_on(node: &Node, lab: &str) -> Result<()> {
    let log = node.folder().join("var-log/init.log");
    let pid = node
        .in_network(["sh"])
        .arg(node.folder().join("boot.sh"))
        .arg("enter")
        .arg(node.folder())
        .args([lab, &node.name])
        .detach(&log)?;
    process::note(&node.lab, &node.pid_label(), pid)?;
    wait::until(&format!("the boot of {}", node.name), PATIENCE, || {
        std::net::TcpStream::connect((node.address, 22))
            .map_err(|error| format!("{error}: {}", fs::read_to_string(&log).unwrap_or_default()))
    })?;
    let init = process::children(pid).pop().ok_or_else(|| node.is_down())?;
    process::note(&node.lab, &node.init_label(), init)
}

/// Kills PID 1, which ends every process of the node and discards its `/run`.
pub(super) fn power_off(node: &Node) {
    process::end(&node.lab, &node.init_label());
    process::end(&node.lab, &node.pid_label());
}
