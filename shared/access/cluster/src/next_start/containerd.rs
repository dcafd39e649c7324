// SPDX-License-Identifier: Apache-2.0

//! Reads what `containerd config dump` prints. That command parses the files, but no plugin validates its settings.

use machine::Machine;

use crate::access::source::machine::start::evidence::{ScriptError, script_lines};
use crate::access::source::machine::start::kubelet::age_seconds;

/// Takes a process, its file, and the patterns of imports. Prints the time, the uptime, the state of the process, and
/// when each file was changed. The directory stands in for a file that may have been deleted.
const CHANGES: &str = include_str!("containerd_changes.sh");

/// The dump has one header or one setting on each line. The names of tables are stored without their quotes.
pub(super) struct Dump {
    tables: Vec<String>,
    /// The table, the key and the value.
    settings: Vec<(String, String, String)>,
}

/// Settings with which containerd starts, but without CRI.
pub(super) struct InvalidSetting {
    pub key: &'static str,
    pub message: String,
}

impl Dump {
    pub fn parse(text: &str) -> Self {
        let (mut tables, mut settings) = (Vec::new(), Vec::new());
        for line in text.lines().map(str::trim) {
            if line.starts_with('[') {
                tables.push(line.replace(['[', ']', '"', '\''], ""));
            } else if let Some((key, value)) = line.split_once(" = ") {
                let table = tables.last().cloned().unwrap_or_default();
                settings.push((
                    table,
                    key.to_owned(),
                    value.trim_matches(['"', '\'']).to_owned(),
                ));
            }
        }
        Self { tables, settings }
    }

    /// A setting outside every table.
    pub fn get(&self, key: &str) -> &str {
        let setting = self
            .settings
            .iter()
            .find(|(table, name, _)| table.is_empty() && name == key);
        setting.map_or("", |(.., value)| value)
    }

    /// A setting of CRI that is not empty, in a table whose name ends with `suffix`. The plugins' names differ by version.
    fn cri(&self, suffix: &str, key: &str) -> Option<&str> {
        let mut settings = self.settings.iter();
        let found = settings.find(|(table, name, value)| {
            is_cri(table) && table.ends_with(suffix) && name == key && !value.is_empty()
        });
        found.map(|(.., value)| value.as_str())
    }

    fn cri_tables(&self) -> impl Iterator<Item = &String> {
        self.tables.iter().filter(|table| is_cri(table))
    }

    pub fn sandbox_image(&self) -> Option<&str> {
        self.cri(".pinned_images", "sandbox")
            .or(self.cri("", "sandbox_image"))
    }

    pub fn imports(&self) -> impl Iterator<Item = &str> {
        self.get("imports").split(['"', '\'']).skip(1).step_by(2)
    }

    /// The rules are those of containerd's ValidatePluginConfig, ValidateImageConfig and ValidateRuntimeConfig.
    pub fn invalid_setting(&self) -> Option<InvalidSetting> {
        let invalid = |key, message: &str| {
            let message = format!("{message}, so containerd would start without CRI");
            Some(InvalidSetting { key, message })
        };
        let is_first_major = self.get("version") == "2";
        if self.cri(".registry", "config_path").is_some() {
            if self
                .cri_tables()
                .any(|table| table.contains(".registry.mirrors."))
            {
                return invalid(
                    "config_path",
                    "the registry has both `mirrors` and `config_path`",
                );
            }
            let is_tls =
                |table: &String| table.contains(".registry.configs.") && table.ends_with(".tls");
            if is_first_major && self.cri_tables().any(is_tls) {
                return invalid(
                    "config_path",
                    "the registry has both `configs.tls` and `config_path`",
                );
            }
        }
        // This deprecated table replaces the named runtime.
        if self
            .cri(".containerd.default_runtime", "runtime_type")
            .is_some()
        {
            return None;
        }
        let name = self.cri(".containerd", "default_runtime_name")?;
        let runtime = format!(".containerd.runtimes.{name}");
        if !self.cri_tables().any(|table| table.ends_with(&runtime)) {
            return invalid(
                "default_runtime_name",
                &format!("the default runtime {name:?} is not defined"),
            );
        }
        if is_first_major
            && self.cri("", "systemd_cgroup") == Some("true")
            && self.cri(&runtime, "runtime_type") != Some("io.containerd.runtime.v1.linux")
        {
            return invalid(
                "systemd_cgroup",
                "`systemd_cgroup` is set, which only the runtime io.containerd.runtime.v1.linux supports",
            );
        }
        None
    }
}

fn is_cri(table: &str) -> bool {
    table.starts_with("plugins.io.containerd.grpc.v1.cri")
        || table.starts_with("plugins.io.containerd.cri.")
}

/// Returns a file of the configuration that has changed since the process `pid` started.
pub(super) async fn changed_file(
    machine: &dyn Machine,
    pid: u32,
    path: &str,
    dump: &Dump,
) -> Result<Option<String>, ScriptError> {
    let pid = pid.to_string();
    let arguments = Vec::from_iter([pid.as_str(), path].into_iter().chain(dump.imports()));
    let lines = script_lines(machine, CHANGES, &arguments).await?;
    let unknown = || ScriptError::Failed("the start time of containerd was not found".to_owned());
    let [now, uptime, stat, files @ ..] = &lines[..] else {
        return Err(unknown());
    };
    // BusyBox has no fractions of a second.
    let now: f64 = now
        .trim_end_matches(['%', 'N'])
        .parse()
        .map_err(|_| unknown())?;
    let started = now - age_seconds(stat, uptime).ok_or_else(unknown)?;
    for (changed, file) in files.iter().filter_map(|line| line.split_once(' ')) {
        if changed.parse::<f64>().map_err(|_| unknown())? > started {
            return Ok(Some(file.to_owned()));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::Dump;

    const FIRST: &str = r#"imports = ["/etc/containerd/config.toml", "conf.d/*.toml"]
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "pause:3.6"
  systemd_cgroup = false
  [plugins."io.containerd.grpc.v1.cri".containerd]
    default_runtime_name = "runc"
    [plugins."io.containerd.grpc.v1.cri".containerd.default_runtime]
      runtime_type = ""
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = ""
    [plugins."io.containerd.grpc.v1.cri".registry.mirrors]
[plugins."io.containerd.transfer.v1.local"]
  config_path = "/other"
"#;

    #[test]
    fn only_settings_that_cri_rejects_are_invalid() {
        let with_mirror = FIRST.replace("mirrors]", r#"mirrors."docker.io"]"#);
        let with_tls = FIRST.replace("mirrors]", r#"configs."a.example".tls]"#);
        let with_path =
            |text: &str| text.replace(r#"config_path = """#, r#"config_path = "/certs.d""#);
        for (text, key) in [
            (FIRST.to_owned(), None),
            (with_mirror.clone(), None),
            (with_path(FIRST), None),
            (with_path(&with_mirror), Some("config_path")),
            (with_path(&with_tls), Some("config_path")),
            (
                FIRST.replace(r#"= "runc""#, r#"= "nvidia""#),
                Some("default_runtime_name"),
            ),
            (FIRST.replace("= false", "= true"), Some("systemd_cgroup")),
        ] {
            assert_eq!(
                Dump::parse(&text).invalid_setting().map(|found| found.key),
                key,
                "{text}"
            );
        }
    }

    #[test]
    fn both_formats_name_their_imports_and_their_sandbox_image() {
        let first = Dump::parse(FIRST);
        assert_eq!(first.sandbox_image(), Some("pause:3.6"));
        assert_eq!(
            Vec::from_iter(first.imports()),
            ["/etc/containerd/config.toml", "conf.d/*.toml"]
        );
        let second = Dump::parse(
            "imports = []\n[plugins.'io.containerd.cri.v1.images'.pinned_images]\n  sandbox = 'pause:3.10'",
        );
        assert_eq!(second.sandbox_image(), Some("pause:3.10"));
        assert_eq!(second.imports().count(), 0);
    }
}
