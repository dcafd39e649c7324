// SPDX-License-Identifier: Apache-2.0

use std::path::Path;

use super::again::again;
use super::say;
use crate::error::{LabError, Result};
use crate::files;
use crate::run::Run;

/// A program the lab calls and the Debian/Ubuntu package that has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tool {
    /// The program.
    pub command: &'static str,
    /// Its package; the first that this machine's suite has.
    pub packages: &'static [&'static str],
}

pub(super) const fn tool(command: &'static str, packages: &'static [&'static str]) -> Tool {
    Tool { command, packages }
}

/// What a lab of Docker nodes needs on the machine.
const TOOLS: &[Tool] = &[
    tool("dockerd", &["docker.io"]),
    // A package of its own from trixie on.
    tool("docker", &["docker-cli", "docker.io"]),
    tool("containerd", &["containerd"]),
    // Its library is what bookworm's dockerd needs beside what every system has.
    tool("dmsetup", &["dmsetup"]),
    tool("runc", &["runc"]),
    tool("sshd", &["openssh-server"]),
    tool("ssh", &["openssh-client"]),
    tool("ssh-keygen", &["openssh-client"]),
    tool("iptables", &["iptables"]),
    tool("ip", &["iproute2"]),
    tool("ss", &["iproute2"]),
    tool("nsenter", &["util-linux"]),
    tool("unshare", &["util-linux"]),
    tool("setpriv", &["util-linux"]),
    tool("setsid", &["util-linux"]),
    tool("flock", &["util-linux"]),
    tool("lsblk", &["util-linux"]),
    tool("losetup", &["mount"]),
    tool("mount", &["mount"]),
    tool("mkfs.ext4", &["e2fsprogs"]),
    tool("rsync", &["rsync"]),
    tool("socat", &["socat"]),
    tool("sudo", &["sudo"]),
    tool("xz", &["xz-utils"]),
    tool("find", &["findutils"]),
    tool("dpkg-deb", &["dpkg"]),
    tool("python3", &["python3"]),
    tool("pip3", &["python3-pip"]),
];

/// What only the tests and the other labs need. The demo does not install these.
const TEST_TOOLS: &[Tool] = &[
    // Completion is tested in the shells themselves.
    tool("fish", &["fish"]),
    tool("zsh", &["zsh"]),
    tool("tmux", &["tmux"]),
    tool("shellcheck", &["shellcheck"]),
    // PID 1 of the nodes on which etcd is a service.
    tool("systemctl", &["systemd"]),
    // The balancer before the API servers of a kubeadm lab.
    tool("haproxy", &["haproxy"]),
    // Kills a program at a system call of its own.
    tool("strace", &["strace"]),
    // docker-inspect-run is tested behind its socket too, and behind TLS.
    tool("podman", &["podman"]),
    tool("curl", &["curl"]),
    tool("openssl", &["openssl"]),
    // Remedies name these programs.
    tool("fio", &["fio"]),
    tool("fuser", &["psmisc"]),
    tool("ping", &["iputils-ping"]),
    tool("pkill", &["procps"]),
    tool("unzip", &["unzip"]),
];

/// The Debian packages whose installation would start a service nobody asked for.
const SERVICES: &[(&str, &str)] = &[
    ("docker.io", "docker"),
    ("openssh-server", "ssh"),
    ("haproxy", "haproxy"),
    ("fio", "fio"),
];

/// Where the kernel confines containers, the engine cannot start one without this.
const APPARMOR: Tool = tool("apparmor_parser", &["apparmor"]);

/// The list, for this machine.
fn tools() -> Vec<Tool> {
    let mut tools = TOOLS.to_vec();
    let enabled = std::fs::read_to_string("/sys/module/apparmor/parameters/enabled");
    if enabled.is_ok_and(|text| text.trim() == "Y") {
        tools.push(APPARMOR);
    }
    tools
}

fn missing_of(tools: &[Tool]) -> Vec<Tool> {
    tools
        .iter()
        .copied()
        .filter(|tool| !present(tool.command))
        .collect()
}

fn present(command: &str) -> bool {
    // A user's PATH often lacks the sbin folders; the lab adds them itself.
    which::which(command).is_ok()
        || ["/usr/sbin", "/sbin"]
            .iter()
            .any(|dir| Path::new(dir).join(command).is_file())
        || (command == "pip3" && super::pypi::has_pip())
}

/// Checks for root and for every tool; installs what is missing where that can be done.
///
/// # Errors
/// [`LabError::Missing`] by name, with the command that installs it.
pub fn ensure_tools() -> Result<()> {
    check_privileges()?;
    ensure(&[&tools(), TEST_TOOLS].concat())
}

/// Like [`ensure_tools`], but only for what Docker nodes need.
pub(crate) fn ensure_node_tools() -> Result<()> {
    check_privileges()?;
    ensure(&tools())
}

/// Installs the C compiler and the linker for Windows.
///
/// # Errors
/// As [`ensure_tools`].
pub fn ensure_mingw() -> Result<()> {
    ensure(&[tool(
        "x86_64-w64-mingw32-gcc",
        &["gcc-mingw-w64-x86-64-win32"],
    )])
}

/// Checks that this process may create the namespaces of a lab. It changes nothing.
///
/// # Errors
/// [`LabError::Missing`] with what is not permitted.
pub fn check_privileges() -> Result<()> {
    let namespaces = [
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--mount-proc",
        "true",
    ];
    let (what, install) = if !is_root() {
        (
            "root on Linux",
            "run the command as root, for example with `sudo -E`",
        )
    } else if !Run::new("unshare").args(namespaces).try_it() {
        (
            "permission to create namespaces",
            "use a virtual machine or a privileged container",
        )
    } else {
        return Ok(());
    };
    Err(LabError::Missing {
        what: what.to_owned(),
        install: install.to_owned(),
    })
}

/// The same for other tools.
pub(super) fn ensure(tools: &[Tool]) -> Result<()> {
    let missing = missing_of(tools);
    if missing.is_empty() {
        return Ok(());
    }
    let commands: Vec<&str> = missing.iter().map(|tool| tool.command).collect();
    // A new machine knows no package yet, and which of two names there is decides what is installed.
    if missing.iter().any(|tool| tool.packages.len() > 1) && which::which("apt-get").is_ok() {
        Run::new("apt-get").args(["update", "-qq"]).try_it();
    }
    let mut packages: Vec<&str> = missing.iter().map(|tool| package(tool)).collect();
    packages.sort_unstable();
    packages.dedup();
    let install = format!(
        "apt-get install --no-install-recommends {}",
        packages.join(" ")
    );
    if which::which("apt-get").is_err() {
        return Err(LabError::Missing {
            what: format!("the programs {}", commands.join(", ")),
            install: format!(
                "install them with this system's package manager (on Debian or Ubuntu: `{install}`)"
            ),
        });
    }
    say(&format!(
        "installing {} (for {}): `{install}`",
        packages.join(" "),
        commands.join(", ")
    ));
    install_packages(&packages).map_err(|error| LabError::Missing {
        what: format!("the programs {} ({error})", commands.join(", ")),
        install: format!("`apt-get update && {install}`"),
    })?;
    let still: Vec<&str> = missing_of(tools).iter().map(|tool| tool.command).collect();
    if still.is_empty() {
        return Ok(());
    }
    Err(LabError::Missing {
        what: format!("the programs {}", still.join(", ")),
        install: format!("`{install}`"),
    })
}

fn package(tool: &Tool) -> &'static str {
    let known = |name: &&&str| {
        Run::new("apt-cache")
            .args(["show", "--no-all-versions", name])
            .done()
            .is_ok_and(|done| done.success && !done.stdout.trim().is_empty())
    };
    let last = tool.packages.last().copied().unwrap_or(tool.command);
    match tool.packages {
        [_, _, ..] => tool.packages.iter().find(known).copied().unwrap_or(last),
        _ => last,
    }
}

fn install_packages(packages: &[&str]) -> Result<()> {
    let apt = || {
        Run::new("apt-get")
            .env("DEBIAN_FRONTEND", "noninteractive")
            // A fresh machine may be at its own updates.
            .args(["-o", "DPkg::Lock::Timeout=300"])
            .within(std::time::Duration::from_secs(900))
    };
    let _quiet = NoServiceStarts::begin()?;
    again("the installation", || {
        // Where one was killed in the middle, dpkg wants this before anything else.
        Run::new("dpkg")
            .env("DEBIAN_FRONTEND", "noninteractive")
            .args(["--configure", "-a"])
            .within(std::time::Duration::from_secs(900))
            .try_it();
        apt().args(["update", "-qq"]).ok()?;
        apt()
            .args(["install", "-y", "-qq", "--no-install-recommends"])
            .args(packages)
            .ok()
    })?;
    for (package, service) in SERVICES {
        if packages.contains(package) && which::which("systemctl").is_ok() {
            say(&format!("the service {service} of {package} stays off"));
            Run::new("systemctl")
                .args(["disable", "--quiet", service])
                .try_it();
        }
    }
    Ok(())
}

/// Debian's own way to keep packages from starting services while they are installed:
/// a `policy-rc.d` that says no, there only for as long.
struct NoServiceStarts {
    made: bool,
}

const POLICY: &str = "/usr/sbin/policy-rc.d";
const NO: &str = "#!/bin/sh\nexit 101\n";

impl NoServiceStarts {
    fn begin() -> Result<Self> {
        // One of ours is there when a run was killed: it goes, too.
        if Path::new(POLICY).exists() && std::fs::read_to_string(POLICY).ok().as_deref() != Some(NO)
        {
            return Ok(Self { made: false });
        }
        files::write(POLICY, NO)?;
        files::set_mode(POLICY, 0o755)?;
        Ok(Self { made: true })
    }
}

impl Drop for NoServiceStarts {
    fn drop(&mut self) {
        if self.made {
            let _ = std::fs::remove_file(POLICY);
        }
    }
}

fn is_root() -> bool {
    std::fs::read_to_string("/proc/self/status").is_ok_and(|status| {
        status
            .lines()
            .find_map(|line| line.strip_prefix("Uid:"))
            .and_then(|ids| ids.split_whitespace().nth(1).map(|id| id == "0"))
            .unwrap_or(false)
    })
}
