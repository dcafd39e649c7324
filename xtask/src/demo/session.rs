// SPDX-License-Identifier: Apache-2.0

use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Command;

use base::error::ShownError;
use base::shell;
use cli::output::{Printer, Style};

use super::picture::WIDTH;

pub const HEALTH: &str = "etcd-health";
pub const REPLACE: &str = "etcd-replace";
/// The exit code of etcd-health for a degraded cluster or a fatal log.
pub const DEGRADED: i32 = 4;

/// Announces a phase of the demo.
pub fn heading(printer: Printer, text: &str) {
    printer.note(&format!(
        "\n{}",
        Style::Heading.paint(format!("==> {text}"))
    ));
}

/// Runs the plugins as a user would, but apart from the user's own clusters and settings.
pub struct Session {
    pub printer: Printer,
    /// Directories that come first on PATH.
    pub path: Vec<PathBuf>,
    /// Everything shown, with colour.
    pub screen: String,
    has_kubectl: bool,
    variables: Vec<(&'static str, String)>,
    home: tempfile::TempDir,
}

impl Session {
    pub fn new(printer: Printer, plugins: &Path) -> Result<Self, ShownError> {
        let failed =
            |error| ShownError::failed("cannot prepare the demo's directories").caused_by(error);
        let kubectl = lab::setup::kubectl().inspect_err(|error| {
            printer.note(&format!(
                "Running the plugins without kubectl because {error}."
            ));
        });
        let mut path = vec![std::path::absolute(plugins).map_err(failed)?];
        path.extend(
            kubectl
                .iter()
                .filter_map(|file| file.parent())
                .map(Path::to_owned),
        );
        Ok(Self {
            printer,
            path,
            screen: String::new(),
            has_kubectl: kubectl.is_ok(),
            variables: Vec::new(),
            home: tempfile::tempdir().map_err(failed)?,
        })
    }

    /// Sets an environment variable for the following commands.
    pub fn set(&mut self, name: &'static str, value: impl ToString) {
        self.variables.push((name, value.to_string()));
    }

    fn path_prefix(&self) -> String {
        let directories: Vec<_> = self
            .path
            .iter()
            .map(|path| path.to_string_lossy())
            .collect();
        directories.join(":")
    }

    /// The shell command that gives a terminal access to the demo's cluster.
    pub fn export_line(&self) -> String {
        let mut line = format!(
            "export PATH={}:\"$PATH\"",
            shell::quote(&self.path_prefix())
        );
        for (name, value) in &self.variables {
            line.push_str(&format!(" {name}={}", shell::quote(value)));
        }
        line
    }

    /// What a user types to run a plugin.
    pub fn name_of(&self, plugin: &str) -> String {
        if self.has_kubectl {
            format!("kubectl {plugin}")
        } else {
            format!("kubectl-{}", plugin.replace('-', "_"))
        }
    }

    fn command(&self, plugin: &str) -> Command {
        let name = self.name_of(plugin);
        let mut words = name.split(' ');
        let mut command = lab::user_command(words.next().unwrap_or_default(), self.home.path());
        let path = std::env::var("PATH").unwrap_or_default();
        command
            .args(words)
            .env("PATH", format!("{}:{path}", self.path_prefix()))
            // All nodes share this machine's processors, which makes an ssh login slow.
            .env("ETCDCTL_DIAL_TIMEOUT", "10s")
            .env("ETCDCTL_COMMAND_TIMEOUT", "15s")
            .envs(self.variables.iter().cloned());
        command
    }

    /// Shows a command and its output as it arrives. Any exit code but the expected ones is an error.
    pub fn show(
        &mut self,
        plugin: &str,
        args: &[&str],
        expected: &[i32],
    ) -> Result<(), ShownError> {
        let name = self.name_of(plugin);
        self.print(&format!(
            "\x1b[1m$ {name} {}\x1b[0m",
            shell::join(args.iter().copied())
        ));
        let failed =
            |error: io::Error| ShownError::failed(format!("cannot run {name}")).caused_by(error);
        // One pipe keeps stdout and stderr in order.
        let (reader, writer) = io::pipe().map_err(failed)?;
        let mut child = self
            .command(plugin)
            .args(args)
            // The picture needs colour. The printer removes it where the terminal has none.
            .env("CLICOLOR_FORCE", "1")
            .env(
                "COLUMNS",
                self.printer
                    .stdout_columns()
                    .unwrap_or(WIDTH)
                    .min(WIDTH)
                    .to_string(),
            )
            .env_remove("NO_COLOR")
            .stdout(writer.try_clone().map_err(failed)?)
            .stderr(writer)
            .spawn()
            .map_err(failed)?;
        for line in BufReader::new(reader).lines().map_while(Result::ok) {
            self.print(&line);
        }
        let code = child.wait().map_err(failed)?.code().unwrap_or(-1);
        self.print(&format!("\x1b[2m(exit code {code})\x1b[0m"));
        self.screen.push('\n');
        if expected.contains(&code) {
            return Ok(());
        }
        Err(ShownError::failed(format!(
            "{name} exited with the unexpected code {code}"
        )))
    }

    fn print(&mut self, line: &str) {
        let line = format!("{line}\n");
        self.printer.data(&line);
        self.screen.push_str(&line);
    }
}
