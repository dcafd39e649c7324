// SPDX-License-Identifier: Apache-2.0

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use cli::system::may_prompt;
use console::Term;
use node_helper::{HelperSource, frames};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::destination::Destination;
use super::error::{LoginError, last_line};
use crate::machine::agent::Agent;
use crate::machine::interface::Machine;
use crate::machine::remote::RemoteMachine;

// The scripts assemble these markers from parts, because sudo repeats a command that it refuses.
const LOGGED_IN: &str = "kubectl-etcd:login\n";
const PASSWORD_PROMPT: &str = "kubectl-etcd:password:";
const IS_ROOT: &str = "kubectl-etcd:root=";

/// Runs the script in `$0` as root, with the sudo option in `$1`. With `-n`, only `sudo -v` can tell
/// a user who needs a password from one who has no rights.
///
/// Both scripts are one line without `'`, `\` or `!`, so that fish and csh pass them on unchanged.
const BECOME_ROOT: &str = "m=kubectl-etcd; exec 2>&1; echo $m:login; export LC_ALL=C; \
    [ \"$(id -u)\" = 0 ] && exec sh -c \"$0\"; \
    sudo $1 -p $m:password: sh -c \"$0\" || [ $1 = -S ] || sudo -n -v";

/// Receives the helper and runs it. Root creates its file where no other user can replace it, and
/// unlinks it before the first byte is written, so nothing is left however the session ends.
/// Running a one-line script from the file first rules out full and `noexec` file systems.
const START_HELPER: &str = "m=kubectl-etcd; cd /; echo $m:root=$(uname -m); read n || exit; \
    for d in /run /dev/shm /var/lib /root /tmp; do \
    [ -O $d ] || continue; case $d in /dev/shm|/tmp) [ -k $d ] || continue;; esac; \
    f=$(mktemp $d/.$m.XXXXXXXXXX) || continue; \
    exec 4<$f; rm -f $f; f=/proc/self/fd/4; \
    chmod 700 $f && echo : >$f && $f || continue; \
    head -c $n >$f && [ $(wc -c <$f) = $n ] && exec $f agent; exit 1; \
    done; echo /run, /dev/shm, /var/lib, /root and /tmp are all full, read-only or noexec";

/// The most that banners and shell profiles may print.
const MAX_NOISE_BYTES: usize = 1 << 20;
/// The time for each stage after connecting. sudo can wait this long for DNS or a directory service.
const STAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Held during a prompt, so that only one is shown at a time. It keeps the sudo password.
static TERMINAL: Mutex<Option<String>> = Mutex::const_new(None);

/// Opens one connection to the node. Host key checking is left to the user's ssh configuration.
pub(crate) async fn log_in(
    destination: &Destination,
    helper: &HelperSource,
    connect_timeout: Duration,
) -> Result<Arc<dyn Machine>, ShownError> {
    // Nodes are tried in parallel without prompts. Those that need a passphrase then take turns.
    let mut result = attempt(destination, helper, connect_timeout, false).await;
    if matches!(result, Err(LoginError::Denied(_))) && may_prompt() {
        result = attempt(destination, helper, connect_timeout, true).await;
    }
    Ok(Arc::new(
        result.map_err(|error| error.explain(destination))?,
    ))
}

async fn attempt(
    destination: &Destination,
    helper: &HelperSource,
    connect_timeout: Duration,
    is_interactive: bool,
) -> Result<RemoteMachine, LoginError> {
    let terminal = match is_interactive {
        true => Some(TERMINAL.lock().await),
        false => None,
    };
    let mut ssh = ssh_command(destination, connect_timeout, is_interactive)
        .spawn()
        .map_err(|error| LoginError::NoSshClient(error.to_string()))?;
    let (Some(stdin), Some(stdout), Some(stderr)) =
        (ssh.stdin.take(), ssh.stdout.take(), ssh.stderr.take())
    else {
        return Err(LoginError::NoSshClient("it has no pipes".to_owned()));
    };
    let mut stderr = collect(stderr);
    let mut shell = RemoteShell {
        stdin,
        stdout: BufReader::with_capacity(frames::MAX_PAYLOAD, stdout),
        timeout: connect_timeout + STAGE_TIMEOUT,
    };
    if let Err(stdout) = shell.read_until(&[LOGGED_IN]).await? {
        // A ControlPersist master can keep stderr open after ssh has exited.
        let _ = timeout(Duration::from_secs(1), stderr.wait_for(|_| false)).await;
        // Cloud images answer a login as root with the right user name, on stdout.
        return Err(match stdout.trim() {
            "" => LoginError::from_ssh(&stderr.borrow()),
            text => LoginError::Denied(last_line(text)),
        });
    }
    drop(terminal);
    shell.become_root(destination).await?;
    shell.start_agent(helper).await?;
    Ok(RemoteMachine {
        name: destination.to_string(),
        agent: Agent::new(shell.stdout, shell.stdin),
        _ssh: Some(ssh),
    })
}

fn ssh_command(
    destination: &Destination,
    connect_timeout: Duration,
    is_interactive: bool,
) -> Command {
    // After Ctrl-C a replacement still needs the connection to finish its current step.
    let mut command = Command::new(if cfg!(unix) { "/bin/sh" } else { "ssh" });
    if cfg!(unix) {
        command.args(["-c", "trap '' INT; exec ssh \"$@\"", "sh"]);
    }
    let sudo_option = if may_prompt() { "-S" } else { "-n" };
    command
        .args(["-T", "-x", "-oClearAllForwardings=yes"])
        .args(["-oServerAliveInterval=10", "-oServerAliveCountMax=3"])
        .arg(format!(
            "-oConnectTimeout={}",
            connect_timeout.as_secs().max(1)
        ))
        .args((!is_interactive).then_some("-oBatchMode=yes"))
        .args(destination.arguments())
        .arg(base::shell::join([
            "exec",
            "sh",
            "-c",
            BECOME_ROOT,
            START_HELPER,
            sudo_option,
        ]))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

/// Reads ssh's stderr for as long as it is open, so that ssh never blocks on it.
fn collect(mut stderr: ChildStderr) -> watch::Receiver<String> {
    let (text, receiver) = watch::channel(String::new());
    tokio::spawn(async move {
        let mut buffer = [0; 4096];
        while let Ok(read @ 1..) = stderr.read(&mut buffer).await {
            if text.borrow().len() < MAX_NOISE_BYTES {
                text.send_modify(|text| text.push_str(&String::from_utf8_lossy(&buffer[..read])));
            }
        }
    });
    receiver
}

/// Nothing is sent before the node asks for it, so the password can only reach sudo.
struct RemoteShell {
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    timeout: Duration,
}

impl RemoteShell {
    async fn become_root(&mut self, destination: &Destination) -> Result<(), LoginError> {
        let mut has_answered = false;
        loop {
            match self.read_until(&[IS_ROOT, PASSWORD_PROMPT]).await? {
                Ok(text) if text.ends_with(IS_ROOT) => return Ok(()),
                // Further attempts on several nodes could lock the account.
                Ok(_) if has_answered => {
                    *TERMINAL.lock().await = None;
                    return Err(LoginError::SudoWrongPassword);
                }
                Ok(_) => {
                    let password = sudo_password(destination).await?;
                    self.write(format!("{password}\n").as_bytes()).await;
                    has_answered = true;
                }
                Err(text) if text.trim().is_empty() => {
                    return Err(LoginError::Unreachable(last_line(&text)));
                }
                Err(text) => return Err(LoginError::from_sudo(&text)),
            }
        }
    }

    async fn start_agent(&mut self, helper: &HelperSource) -> Result<(), LoginError> {
        let failed = |text: String| LoginError::HelperFailed(last_line(&text));
        let architecture = self.read_until(&["\n"]).await?.map_err(failed)?;
        let binary = helper.program(&last_line(&architecture));
        let binary = binary.map_err(LoginError::NoHelper)?;
        let length = format!("{}\n", binary.len());
        self.write(&[length.as_bytes(), &binary].concat()).await;
        self.read_until(&[frames::GREETING])
            .await?
            .map_err(failed)?;
        Ok(())
    }

    /// If this fails, the next read reports why.
    async fn write(&mut self, bytes: &[u8]) {
        let _ = timeout(self.timeout, self.stdin.write_all(bytes)).await;
    }

    /// Returns the output up to and including a marker, or as `Err` all output if it ends first.
    async fn read_until(&mut self, markers: &[&str]) -> Result<Result<String, String>, LoginError> {
        let read = async {
            let mut bytes = Vec::new();
            while bytes.len() < MAX_NOISE_BYTES
                && let Ok(byte) = self.stdout.read_u8().await
            {
                bytes.push(byte);
                if markers
                    .iter()
                    .any(|marker| bytes.ends_with(marker.as_bytes()))
                {
                    return Ok(String::from_utf8_lossy(&bytes).into_owned());
                }
            }
            Err(String::from_utf8_lossy(&bytes).into_owned())
        };
        timeout(self.timeout, read).await.map_err(|_| {
            let seconds = self.timeout.as_secs();
            LoginError::Unreachable(format!("the login did not finish within {seconds} s"))
        })
    }
}

/// Asks once per process. The password is kept in memory only.
async fn sudo_password(destination: &Destination) -> Result<String, LoginError> {
    let mut password = TERMINAL.lock().await;
    if password.is_none() {
        let prompt = format!("[sudo] password for {destination}: ");
        let (sender, answer) = tokio::sync::oneshot::channel();
        // Not a task of the runtime, which would wait for it after Ctrl-C.
        std::thread::spawn(move || {
            let terminal = Term::stderr();
            let shown = terminal.write_str(&prompt);
            let _ = sender.send(shown.and_then(|()| terminal.read_secure_line()).ok());
        });
        let _echo = EchoGuard;
        *password = answer.await.ok().flatten();
    }
    password.clone().ok_or(LoginError::SudoNeedsPassword)
}

/// Turns the terminal's echo back on, which a prompt that Ctrl-C interrupts leaves off.
struct EchoGuard;

impl Drop for EchoGuard {
    fn drop(&mut self) {
        let _ = std::process::Command::new("stty")
            .arg("echo")
            .stderr(Stdio::null())
            .status();
    }
}
