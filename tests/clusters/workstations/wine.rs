// SPDX-License-Identifier: Apache-2.0

//! A stand-in for a Windows workstation: PowerShell for Linux, in which the binaries run under Wine.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use base::shell::quote;
use lab::Output;

/// Rust's standard library needs a newer Wine than that of Debian 12, which in turn needs a newer libc.
const PACKAGES: &[&str] = &[
    "wine64",
    "wine",
    "libwine",
    "libc6",
    "libunwind8",
    "libz-mingw-w64",
];

pub struct Wine {
    home: tempfile::TempDir,
    powershell: PathBuf,
    pub binaries: PathBuf,
}

impl Wine {
    pub fn new() -> Self {
        let wine = Self {
            home: tempfile::tempdir().unwrap(),
            powershell: lab::setup::conda_packages(&["powershell"]).unwrap(),
            binaries: crate::workstations::toolchain::build_for_windows(),
        };
        let files = lab::setup::debian_packages("trixie", PACKAGES).unwrap();
        // An installation would add this library to Wine's own, which have a mark after the DOS header.
        let mut zlib = fs::read(files.join("usr/x86_64-w64-mingw32/lib/zlib1.dll")).unwrap();
        zlib[64..81].copy_from_slice(b"Wine builtin DLL\0");
        fs::write(
            files.join("usr/lib/x86_64-linux-gnu/wine/x86_64-windows/zlib1.dll"),
            zlib,
        )
        .unwrap();
        // The packages cover /usr only in a private mount namespace.
        for (name, program) in [("wine", "wine64"), ("wineserver", "wineserver64")] {
            let script = format!(
                r#"mount -t overlay -o "lowerdir=$0/usr:/usr" wine /usr && exec /usr/lib/wine/{program} "$@""#
            );
            wine.add_command(
                name,
                &format!(
                    "unshare --mount sh -c {} {}",
                    quote(&script),
                    quote(&files.to_string_lossy())
                ),
            );
        }
        for name in [
            "kubectl-etcd_health",
            "kubectl-etcd_replace",
            "docker-inspect-run",
        ] {
            wine.add_command(
                name,
                &format!(
                    "wine {}.exe",
                    quote(&wine.binaries.join(name).to_string_lossy())
                ),
            );
        }
        // Otherwise, Wine's services would start with each command and keep its output open.
        fs::create_dir(wine.path("prefix")).unwrap();
        crate::workstations::toolchain::run(
            wine.command("sh")
                .args(["-c", "wineserver --persistent=300 && wine wineboot --init"]),
        );
        wine
    }

    fn add_command(&self, name: &str, line: &str) {
        fs::write(self.path(name), format!("#!/bin/sh\nexec {line} \"$@\"\n")).unwrap();
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o755)).unwrap();
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// The plugins' directory in `AppData\Local` or `AppData\Roaming`.
    pub fn state(&self, kind: &str) -> PathBuf {
        self.path(&format!(
            "prefix/drive_c/users/root/AppData/{kind}/kubectl-etcd"
        ))
    }

    pub fn command(&self, program: &str) -> Command {
        let home = self.home.path();
        let mut command = lab::user_command(program, home);
        command
            .current_dir(home)
            .env(
                "PATH",
                format!(
                    "{}:/usr/bin:{}/bin",
                    home.display(),
                    self.powershell.display()
                ),
            )
            .env("WINEPREFIX", self.path("prefix"))
            .env("DOTNET_ROOT", self.powershell.join("lib/dotnet"))
            .envs([
                ("USER", "root"),
                ("WINEDEBUG", "-all"),
                ("WINEDLLOVERRIDES", "mscoree,mshtml="),
                ("POWERSHELL_TELEMETRY_OPTOUT", "1"),
                ("POWERSHELL_UPDATECHECK", "Off"),
                ("DOTNET_SYSTEM_GLOBALIZATION_INVARIANT", "1"),
                ("ETCDCTL_DIAL_TIMEOUT", "10s"),
                ("ETCDCTL_COMMAND_TIMEOUT", "20s"),
            ]);
        command
    }

    /// Runs a line in PowerShell, checks its exit code and a phrase, and returns what it printed.
    #[track_caller]
    pub fn expect(&self, line: &str, code: i32, phrase: &str) -> String {
        let output = Output::of(
            self.command("pwsh")
                .args(["-Command", &format!("{line}; exit $LASTEXITCODE")]),
        );
        let text = output.text();
        println!("PS> {line}\n{text}");
        output.assert_exit(code, &[]);
        assert!(text.contains(phrase), "{phrase:?} is missing");
        text
    }
}

impl Drop for Wine {
    fn drop(&mut self) {
        // This ends only the processes of this prefix.
        let _ = self.command("wineserver").arg("--kill").status();
    }
}
