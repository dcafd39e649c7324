// SPDX-License-Identifier: Apache-2.0

//! Starts ssh outside this program's process group, so that Ctrl-C does not reach it.
//!
//! After Ctrl-C a replacement still needs its connections to finish the current step. Ignoring the
//! signal is not enough, because a client that shares a connection installs its own handler
//! (OpenSSH, mux.c), and so can the client that ssh starts for a jump host.

use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use rustix::process::{Pid, Signal, getpgrp, kill_current_process_group, kill_process_group};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr, tcsetpgrp};
use tempfile::TempPath;
use tokio::process::{Child, Command};

use super::error::PROMPT_REFUSED;

/// The askpass script or the terminal that ssh uses to log in. Drop it when the login has ended.
pub(super) struct LoginGuard {
    _askpass: Option<TempPath>,
    terminal: Option<LentTerminal>,
}

impl LoginGuard {
    /// Starts ssh in a session without a terminal.
    pub fn without_prompts(mut command: Command) -> io::Result<(Child, Self)> {
        // With `force`, the user has chosen an askpass program of their own, which is left in place.
        let has_user_askpass =
            std::env::var_os("SSH_ASKPASS_REQUIRE").is_some_and(|v| v == "force");
        let askpass = (!has_user_askpass).then(write_askpass).flatten();
        if let Some(path) = &askpass {
            command.env("SSH_ASKPASS", path);
            command.env("SSH_ASKPASS_REQUIRE", "force");
            // Before OpenSSH 8.4, the program is only used if there is a display.
            let display = std::env::var_os("DISPLAY").unwrap_or("none".into());
            command.env("DISPLAY", display);
        } else if !has_user_askpass {
            command.env("SSH_ASKPASS_REQUIRE", "never");
        }
        // SAFETY: the closure makes one async-signal-safe system call and does not allocate.
        #[allow(unsafe_code)]
        unsafe {
            command.pre_exec(|| Ok(rustix::process::setsid().map(drop)?));
        }
        let guard = Self {
            _askpass: askpass,
            terminal: None,
        };
        Ok((command.spawn()?, guard))
    }

    /// Starts ssh as the terminal's foreground process group, as a shell would.
    pub fn with_prompts(mut command: Command) -> io::Result<(Child, Self)> {
        // Without a terminal to lend, ssh can only prompt from this program's process group.
        let terminal = LentTerminal::open();
        if terminal.is_some() {
            command.process_group(0);
            // Ctrl-Z would stop ssh alone, and leave the terminal to a group that cannot read it.
            // SAFETY: signal(2) is async-signal-safe.
            #[allow(unsafe_code)]
            unsafe {
                command.pre_exec(|| {
                    libc::signal(libc::SIGTSTP, libc::SIG_IGN);
                    Ok(())
                });
            }
        }
        let child = command.spawn()?;
        if let (Some(terminal), Some(group)) = (&terminal, group_of(&child)) {
            terminal.give_to(group);
            // If ssh used the terminal before it was handed over, the kernel has stopped it. Resume it.
            let _ = kill_process_group(group, Signal::CONT);
        }
        let guard = Self {
            _askpass: None,
            terminal,
        };
        Ok((child, guard))
    }

    /// Ends a failed login. Ctrl-C at a prompt reaches only ssh, so this repeats the signal for our own
    /// group.
    pub async fn abort(self, mut ssh: Child) {
        // A jump host's client could still be prompting.
        if let Some(group) = group_of(&ssh) {
            let _ = kill_process_group(group, Signal::KILL);
        }
        let _ = ssh.start_kill();
        let status = ssh.wait().await.ok();
        let is_interrupted = |status: ExitStatus| status.signal() == Some(libc::SIGINT);
        if self.terminal.is_some() && status.is_some_and(is_interrupted) {
            drop(self);
            let _ = kill_current_process_group(Signal::INT);
            // Gives this program's handler time to run before the next node prompts.
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
    }
}

fn group_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(i32::try_from(child.id()?).ok()?)
}

/// Writes a program for `SSH_ASKPASS` that ends the ssh client that calls it.
///
/// ssh does not pass `BatchMode` to the client that it starts for a jump host. Without a terminal, that
/// client would send empty passwords, which can lock the account. The program spares the client in two cases:
/// it declines a passphrase, which only skips that key, and it ignores the notice to touch a security key
/// (prompt type `none`), which needs no answer.
fn write_askpass() -> Option<TempPath> {
    let script = format!(
        "#!/bin/sh\n[ \"$SSH_ASKPASS_PROMPT\" = none ] && exit\n\
         case $1 in 'Enter passphrase'*) exit 1;; esac\n\
         echo {PROMPT_REFUSED} >&2\nkill -KILL $PPID\n"
    );
    // The temporary directory can be mounted `noexec`.
    let directories = [Some(std::env::temp_dir()), std::env::home_dir()];
    directories.into_iter().flatten().find_map(|directory| {
        let mut file = tempfile::Builder::new()
            .prefix(".kubectl-etcd-askpass-")
            .permissions(Permissions::from_mode(0o700))
            .tempfile_in(directory)
            .ok()?;
        file.write_all(script.as_bytes()).ok()?;
        rustix::fs::access(file.path(), rustix::fs::Access::EXEC_OK).ok()?;
        Some(file.into_temp_path())
    })
}

/// The controlling terminal. Dropping this takes it back and restores its modes.
struct LentTerminal {
    file: File,
    modes: Termios,
}

impl LentTerminal {
    /// Opens the terminal, if this program is in the foreground.
    fn open() -> Option<Self> {
        let file = File::open("/dev/tty").ok()?;
        let modes = tcgetattr(&file).ok()?;
        (tcgetpgrp(&file).ok()? == getpgrp()).then(|| Self { file, modes })
    }

    fn give_to(&self, group: Pid) {
        // Unless SIGTTOU is ignored, it stops a background process that takes the terminal back.
        // SAFETY: ignoring a signal installs no handler.
        #[allow(unsafe_code)]
        unsafe {
            libc::signal(libc::SIGTTOU, libc::SIG_IGN);
        }
        let _ = tcsetpgrp(&self.file, group);
    }
}

impl Drop for LentTerminal {
    fn drop(&mut self) {
        self.give_to(getpgrp());
        let _ = tcsetattr(&self.file, OptionalActions::Now, &self.modes);
        // SAFETY: the default action installs no handler.
        #[allow(unsafe_code)]
        unsafe {
            libc::signal(libc::SIGTTOU, libc::SIG_DFL);
        }
    }
}
