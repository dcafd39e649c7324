// SPDX-License-Identifier: Apache-2.0
//! A `docker run` command as structured data, before it is rendered as text.

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunOption {
    /// The long name with its dashes.
    pub flag: &'static str,
    /// The option's value, or `None` for a switch.
    pub value: Option<Value>,
    /// The inspect field that the option reproduces, such as `HostConfig.Memory`.
    pub field: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    Word(String),
    /// `prefix` followed by a process substitution that provides `content` as a file.
    File {
        prefix: String,
        content: String,
    },
}

/// A setting that the command cannot reproduce.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// The field, such as `Config.Entrypoint`.
    pub field: String,
    /// The reason, as a clause that follows the field's name.
    pub why: String,
    /// Whether the container runs the same regardless. `--strict` allows such a loss.
    pub harmless: bool,
}

impl Loss {
    pub fn new(field: &str, why: impl Into<String>) -> Self {
        Self {
            field: field.to_owned(),
            why: why.into(),
            harmless: false,
        }
    }

    pub(super) fn harmless(field: &str, why: impl Into<String>) -> Self {
        Self {
            harmless: true,
            ..Self::new(field, why)
        }
    }
}

/// A network that `docker network connect` adds after the container was created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkConnect {
    /// Network name or ID.
    pub network: String,
    pub options: Vec<(&'static str, String)>,
    /// Whether to disconnect first, because `--network` attached it without these options.
    pub reconnect: bool,
}

/// The command that creates one container. The `options` module fills it, and `render` prints it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunSpec {
    pub name: String,
    pub detach: bool,
    /// Options in their documented order, `--name` first.
    pub options: Vec<RunOption>,
    pub image: String,
    /// The words after the image.
    pub command: Vec<String>,
    /// Networks to connect before the start.
    pub connects: Vec<NetworkConnect>,
    /// The variables passed as a bare `--env NAME`. They must be unset, or docker copies the caller's value.
    pub unset_variables: Vec<String>,
    pub losses: Vec<Loss>,
    /// Set for Podman, which does not report attached streams. Suppresses the notes about them.
    pub streams_unknown: bool,
    pub redacted: bool,
    /// Whether the command is for the podman CLI instead of the docker CLI.
    pub uses_podman: bool,
}

impl RunSpec {
    pub(super) fn program(&self) -> &'static str {
        if self.uses_podman { "podman" } else { "docker" }
    }

    /// Whether `docker network connect` commands are needed too.
    pub fn needs_script(&self) -> bool {
        !self.connects.is_empty()
    }

    /// Adapts the options to `docker run` if `is_run` is set, or else to `docker create`. A run
    /// always gets `--detach`, so that Ctrl-C or a closed terminal cannot stop the container.
    /// `docker create` has no `--detach`, so the effects of omitting it are recorded as losses.
    pub fn adapt_to_verb(&mut self, is_run: bool) {
        if is_run && !self.detach {
            self.detach = true;
            // Docker rejects --attach together with --detach.
            self.options.retain(|option| option.flag != "--attach");
            let why = "it ran in the foreground; `--detach` is added so that the command returns";
            self.add_harmless_loss("Config.AttachStdout", why);
        }
        let loses_detach = !is_run && self.detach;
        if !loses_detach || self.streams_unknown {
            return;
        }
        let is_interactive = |option: &RunOption| option.flag == "--interactive";
        if self.options.iter().any(is_interactive) {
            let why = "`docker create` has no --detach: stdin closes after the first client";
            self.add_loss("Config.StdinOnce", why);
        }
        let why = "`docker create` has no --detach: this only affects how a client attaches";
        self.add_harmless_loss("Config.AttachStdout", why);
    }

    fn push_option(&mut self, flag: &'static str, value: Option<Value>, field: &str) {
        let field = field.to_owned();
        self.options.push(RunOption { flag, value, field });
    }

    pub(super) fn add_switch(&mut self, flag: &'static str, field: &str) {
        self.push_option(flag, None, field);
    }

    pub(super) fn add_option(&mut self, flag: &'static str, value: impl Into<String>, field: &str) {
        let word = self.strip_nul(value.into(), field);
        self.push_option(flag, Some(Value::Word(word)), field);
    }

    pub(super) fn add_file_option(
        &mut self,
        flag: &'static str,
        prefix: &str,
        content: &str,
        field: &str,
    ) {
        let content = self.strip_nul(content.to_owned(), field);
        let prefix = prefix.to_owned();
        self.push_option(flag, Some(Value::File { prefix, content }), field);
    }

    /// Removes NUL characters, which the engine stores but a command line cannot contain.
    pub(super) fn strip_nul(&mut self, word: String, field: &str) -> String {
        if !word.contains('\0') {
            return word;
        }
        let why = "it is omitted, because a command line cannot contain a NUL character";
        self.add_loss(field, why);
        word.replace('\0', "")
    }

    pub(super) fn add_loss(&mut self, field: &str, why: impl Into<String>) {
        self.losses.push(Loss::new(field, why));
    }

    pub(super) fn add_harmless_loss(&mut self, field: &str, why: impl Into<String>) {
        self.losses.push(Loss::harmless(field, why));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docker_run_always_detaches() {
        let foreground = || {
            let mut spec = RunSpec::default();
            spec.add_option("--attach", "stdout", "Config.AttachStdin");
            spec.add_option("--user", "1", "Config.User");
            spec
        };
        let mut run = foreground();
        run.adapt_to_verb(true);
        let flags: Vec<&str> = run.options.iter().map(|option| option.flag).collect();
        assert!(run.detach && flags == ["--user"], "{flags:?}");
        assert!(run.losses.iter().all(|loss| loss.harmless) && run.losses.len() == 1);
        // `docker create` never blocks the shell.
        let mut create = foreground();
        create.adapt_to_verb(false);
        assert_eq!(create, foreground());
    }
}
