// SPDX-License-Identifier: Apache-2.0

//! Connects with ssh, becomes root, and uploads and starts the node helper.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use cli::output::Printer;
use cli::system::may_prompt;
use console::Term;
use futures_util::future::OptionFuture;
use node_helper::{HelperSource, frames};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::destination::Destination;
use super::error::{LoginError, last_line};
use super::job::LoginGuard;
use super::jump_host;
use super::options::SshOptions;
use crate::agent::Agent;
use crate::interface::Machine;
use crate::remote::RemoteMachine;

// The scripts assemble these markers from parts. sudo prints a command that it refuses, and a whole marker
// in that text would be mistaken for progress.
const LOGGED_IN: &str = "kubectl-etcd:login\n";
const PASSWORD_PROMPT: &str = "kubectl-etcd:password:";
const HAS_TERMINAL: &str = "kubectl-etcd:terminal\n";
const IS_ROOT: &str = "kubectl-etcd:root=";

/// Runs the script in `$0` as root, with the sudo option in `$1`. A failed `sudo -n` does not show whether
/// the user needs a password or has no rights, so `sudo -v` follows. If sudo requires a terminal, the program
/// script(1) provides one and runs `$2`.
///
/// All scripts are one line without `'`, `\` or `!`, so that fish and csh pass them on unchanged.
const BECOME_ROOT: &str = "m=kubectl-etcd; exec 2>&1; echo $m:login; export LC_ALL=C; \
    [ \"$(id -u)\" = 0 ] && exec sh -c \"$0\"; \
    sudo $1 -p $m:password: sh -c \"$0\" && exit; v=$(sudo -n -v 2>&1); \
    case $v in *\"must have a tty\"*) \
    m=$m h=$0 o=$1 SHELL=/bin/sh script -qc \"$2\" /dev/null 3<&0 4>&1 </dev/null >/dev/null;; \
    *) [ $1 = -S ] || echo \"$v\";; esac";

/// Runs sudo under `script`, which only provides its controlling terminal. The helper's stream stays on
/// ssh's pipes, where no line discipline can change it. `BECOME_ROOT` passes those pipes as descriptors 3
/// and 4, the marker prefix as `$m`, the script as `$h` and the sudo option as `$o`.
const SUDO_WITH_TERMINAL: &str = "exec <&3 >&4 2>&4 3<&- 4>&-; echo $m:terminal; \
    sudo $o -p $m:password: sh -c \"$h\" || [ $o = -S ] || sudo -n -v";

/// Prints the architecture, reads the helper's length (`$n`) and then its bytes, and runs it.
/// The helper's file is created where only root can replace it. It is unlinked before the first
/// byte is written, so nothing is left however the session ends.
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

/// Held during a prompt, so that only one is shown at a time. Its value is the cached sudo password.
static TERMINAL: Mutex<Option<String>> = Mutex::const_new(None);

/// Opens one connection to the node. Host key checking is left to the user's ssh configuration.
///
/// If `give_up` completes before ssh has connected or asked a question, its text is the error.
pub async fn log_in(
    destination: &Destination,
    helper: &HelperSource,
    connect_timeout: Duration,
    give_up: impl Future<Output = String>,
) -> Result<Arc<dyn Machine>, ShownError> {
    // The first attempt allows no ssh prompts, so nodes log in in parallel. Retries that prompt run in turn.
    let mut options = SshOptions::new(connect_timeout);
    let mut give_up = Some(give_up);
    if may_prompt()
        && jump_host::needs_prompt(destination).await
        && let Some(interactive) = options.for_retry(&LoginError::NeedsPrompt, true)
    {
        (options, give_up) = (interactive, None);
    }
    loop {
        let timer = base::log::Timer::start(format!("ssh login to {destination}"));
        let result = try_log_in(destination, helper, options, give_up.take()).await;
        timer.end(if result.is_ok() { "done" } else { "failed" });
        jump_host::record_result(result.as_ref().err());
        match result {
            Ok(machine) => return Ok(Arc::new(machine)),
            Err(error) => match options.for_retry(&error, may_prompt()) {
                Some(next) => options = next,
                None => {
                    let error = error.explain(destination);
                    base::log::event(&error);
                    return Err(error);
                }
            },
        }
    }
}

/// Prints a waiting message after a second, but only on a terminal, so that cron sends no mail.
pub async fn announce_wait(destination: &Destination, printer: Option<Printer>) {
    if let Some(printer) = printer.filter(|_| Term::stderr().is_term()) {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let _terminal_guard = TERMINAL.lock().await;
        printer.note(&format!("waiting for {destination}"));
    }
}

async fn try_log_in(
    destination: &Destination,
    helper: &HelperSource,
    options: SshOptions,
    give_up: Option<impl Future<Output = String>>,
) -> Result<RemoteMachine, LoginError> {
    if let Some(stand_in) = crate::stand_in::installed() {
        let stream = stand_in.log_in(&destination.host).await;
        let (reader, writer) = tokio::io::split(stream.map_err(|it| LoginError::from_ssh(&it))?);
        let agent = Agent::new(reader, writer);
        return Ok(RemoteMachine::new(destination.to_string(), agent, None));
    }
    let (ssh, mut shell) = connect(destination, options, give_up).await?;
    base::log::event(format_args!(
        "ssh login to {destination}: connected, becoming root"
    ));
    shell.become_root(destination).await?;
    // Upload the helper for the architecture that `START_HELPER` prints, and await its greeting.
    let require_marker = |output: ShellOutput| match output.marker {
        Some(_) => Ok(output.text),
        None => Err(LoginError::HelperFailed(last_line(&output.text))),
    };
    let architecture = require_marker(shell.read_until(&["\n"]).await?)?;
    let binary = helper.load_binary(&last_line(&architecture));
    let binary = binary.map_err(LoginError::NoHelper)?;
    let length = format!("{}\n", binary.len());
    shell.write(&[length.as_bytes(), &binary].concat()).await;
    require_marker(shell.read_until(&[frames::GREETING]).await?)?;
    let agent = Agent::new(shell.stdout, shell.stdin);
    let name = destination.to_string();
    Ok(RemoteMachine::new(name, agent, Some(ssh)))
}

/// Starts ssh and waits until our script runs on the node.
async fn connect(
    destination: &Destination,
    options: SshOptions,
    give_up: Option<impl Future<Output = String>>,
) -> Result<(Child, RemoteShell), LoginError> {
    // With `-S`, sudo reads a password from stdin. With `-n`, it fails if it needs one.
    let sudo_option = if may_prompt() { "-S" } else { "-n" };
    // The shell runs the first entry, and receives the others as `$0`, `$1` and `$2`.
    let arguments = [BECOME_ROOT, START_HELPER, sudo_option, SUDO_WITH_TERMINAL];
    let mut command = options.command(destination);
    let remote_command = base::shell::join(["exec", "sh", "-c"].into_iter().chain(arguments));
    command
        .arg(remote_command)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    let (_terminal_guard, started) = match options.is_interactive {
        true => (
            Some(TERMINAL.lock().await),
            LoginGuard::with_prompts(command),
        ),
        false => (None, LoginGuard::without_prompts(command)),
    };
    let (mut ssh, login_guard) =
        started.map_err(|error| LoginError::NoSshClient(error.to_string()))?;
    let (Some(stdin), Some(stdout), Some(stderr)) =
        (ssh.stdin.take(), ssh.stdout.take(), ssh.stderr.take())
    else {
        return Err(LoginError::NoSshClient("it has no pipes".to_owned()));
    };
    let mut stderr = collect_stderr(stderr);
    let mut shell = RemoteShell {
        stdin,
        stdout: BufReader::with_capacity(frames::MAX_PAYLOAD, stdout),
        timeout: options.connect_timeout + STAGE_TIMEOUT,
    };
    let login = tokio::select! {
        login = shell.read_until(&[LOGGED_IN]) => login,
        () = shared_connection_timeout(destination, options) => {
            Err(LoginError::SharedConnectionSilent)
        }
        Some(reason) = OptionFuture::from(give_up) => Err(LoginError::Unreachable(reason)),
    };
    let error = match login {
        Ok(output) if output.marker.is_some() => return Ok((ssh, shell)),
        // The output ended without the marker, so the script never ran.
        Ok(output) => {
            // Wait for stderr to close, but not for long: a ControlPersist master can keep it open.
            let _ = timeout(Duration::from_secs(1), stderr.wait_for(|_| false)).await;
            // Cloud images refuse root by printing the user name to use instead, on stdout.
            match output.text.trim() {
                "" => LoginError::from_ssh(&stderr.borrow()),
                text => LoginError::Denied(last_line(text)),
            }
        }
        Err(error) => error,
    };
    login_guard.abort(ssh).await;
    Err(error)
}

/// Completes after the connect timeout if the login shares the user's open connection (`ControlPath`), and
/// otherwise never. Such a connection can be dead after a network change, and ssh applies neither the connect
/// timeout nor our keepalives to it.
async fn shared_connection_timeout(destination: &Destination, options: SshOptions) {
    if options.may_share_connection {
        // An ssh that connects by itself reports its own timeout first.
        tokio::time::sleep(options.connect_timeout + Duration::from_secs(1)).await;
        let check = Command::new("ssh")
            .args(["-O", "check"])
            .args(destination.arguments())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .status();
        if check.await.is_ok_and(|status| status.success()) {
            return;
        }
    }
    std::future::pending().await
}

/// Reads ssh's stderr for as long as it is open, so that ssh never blocks on it.
fn collect_stderr(mut stderr: ChildStderr) -> watch::Receiver<String> {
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

/// The login shell's streams. Nothing is sent unasked, so the password can only reach sudo.
struct RemoteShell {
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    timeout: Duration,
}

/// What the shell printed, up to and including `marker`.
struct ShellOutput {
    text: String,
    /// `None` if the output ended or grew too long before any of the expected markers.
    marker: Option<&'static str>,
}

impl RemoteShell {
    /// Waits until the script runs as root, and answers sudo's password prompt at most once.
    async fn become_root(&mut self, destination: &Destination) -> Result<(), LoginError> {
        let mut has_answered = false;
        loop {
            let markers = [IS_ROOT, PASSWORD_PROMPT, HAS_TERMINAL];
            let ShellOutput { text, marker } = self.read_until(&markers).await?;
            match marker {
                Some(IS_ROOT) => return Ok(()),
                // sudo starts again under `script`, so discard its "must have a tty" message.
                Some(HAS_TERMINAL) => {}
                // A second prompt means that the password was wrong. Forget it, because further
                // attempts on several nodes could lock the account.
                Some(PASSWORD_PROMPT) if has_answered => {
                    *TERMINAL.lock().await = None;
                    return Err(LoginError::SudoWrongPassword);
                }
                Some(PASSWORD_PROMPT) => {
                    let password = sudo_password(destination).await?;
                    self.write(format!("{password}\n").as_bytes()).await;
                    has_answered = true;
                }
                // sudo printed nothing. For empty text, `last_line` gives "the connection was closed".
                _ if text.trim().is_empty() => {
                    return Err(LoginError::Unreachable(last_line(&text)));
                }
                _ => return Err(LoginError::from_sudo(&text)),
            }
        }
    }

    /// Sends bytes to the shell. If this fails, the next read reports why.
    async fn write(&mut self, bytes: &[u8]) {
        let _ = timeout(self.timeout, self.stdin.write_all(bytes)).await;
    }

    /// Reads until one of `markers` arrives. Fails only on a timeout.
    async fn read_until(&mut self, markers: &[&'static str]) -> Result<ShellOutput, LoginError> {
        let read = async {
            let mut bytes = Vec::new();
            let mut marker: Option<&'static str> = None;
            while marker.is_none()
                && bytes.len() < MAX_NOISE_BYTES
                && let Ok(byte) = self.stdout.read_u8().await
            {
                bytes.push(byte);
                let has_arrived = |marker: &&str| bytes.ends_with(marker.as_bytes());
                marker = markers.iter().copied().find(has_arrived);
            }
            let text = String::from_utf8_lossy_owned(bytes);
            ShellOutput { text, marker }
        };
        timeout(self.timeout, read).await.map_err(|_| {
            let seconds = self.timeout.as_secs();
            LoginError::Unreachable(format!("the login did not finish within {seconds} s"))
        })
    }
}

/// Returns the sudo password. It is requested once per process, and kept only in memory.
async fn sudo_password(destination: &Destination) -> Result<String, LoginError> {
    let mut password = TERMINAL.lock().await;
    if password.is_none() {
        let prompt = format!("[sudo] password for {destination}: ");
        let (sender, answer) = tokio::sync::oneshot::channel();
        // Use a plain thread, because after Ctrl-C the runtime would wait for a blocking task.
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
