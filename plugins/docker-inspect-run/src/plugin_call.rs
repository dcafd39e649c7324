// SPDX-License-Identifier: Apache-2.0

//! Implements the protocol by which the docker CLI calls a plugin.

use std::ffi::OsString;
use std::path::Path;

/// docker's name for this plugin: it allows letters and digits only.
pub const PLUGIN_NAME: &str = "inspectrun";

pub const METADATA_COMMAND: &str = "docker-cli-plugin-metadata";

const VENDOR: &str = "kubectl-etcd";

/// Options that docker puts before a plugin's name, with a value in the next word.
const OPTIONS_WITH_VALUE: [&str; 10] = [
    "--config",
    "-c",
    "--context",
    "-H",
    "--host",
    "-l",
    "--log-level",
    "--tlscacert",
    "--tlscert",
    "--tlskey",
];

/// The purpose for which this program was invoked.
#[derive(Debug, PartialEq, Eq)]
pub enum PluginCall {
    Metadata,
    /// `__complete`, with the words so far. The last word is incomplete.
    Complete(Vec<OsString>),
    /// The command line, without the plugin's own name in it.
    Run(Vec<OsString>),
}

/// Parses an invocation by a user, or by docker as its plugin.
pub fn parse_call(mut argv: Vec<OsString>) -> PluginCall {
    let words: Vec<String> = argv
        .iter()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    match words.first().map(String::as_str) {
        Some(METADATA_COMMAND) => return PluginCall::Metadata,
        Some("__complete" | "__completeNoDesc") => {
            let mut rest: Vec<OsString> = argv.into_iter().skip(2).collect();
            // Drop the plugin's name unless it is the last word, which may be an incomplete container name.
            if let Some(index) =
                plugin_name_index(&words[1..]).filter(|index| index + 1 < rest.len())
            {
                rest.remove(index);
            }
            return PluginCall::Complete(rest);
        }
        _ => {}
    }
    let as_plugin = argv
        .first()
        .and_then(|program| Path::new(program).file_stem())
        .is_some_and(|name| name == "docker-inspectrun");
    if as_plugin && words.first().is_some_and(|word| word == "help") {
        // `docker help inspectrun`
        argv.truncate(1);
        argv.push("--help".into());
    } else if as_plugin && let Some(index) = plugin_name_index(&words) {
        // Unlike `words`, `argv` begins with the program's path.
        argv.remove(index + 1);
    }
    PluginCall::Run(argv)
}

/// Returns the position of the plugin's name, which follows docker's options.
fn plugin_name_index(words: &[String]) -> Option<usize> {
    let mut rest = words.iter().enumerate();
    while let Some((index, word)) = rest.next() {
        if word == PLUGIN_NAME {
            return Some(index);
        }
        if !word.starts_with('-') {
            return None;
        }
        if OPTIONS_WITH_VALUE.contains(&word.as_str()) {
            rest.next();
        }
    }
    None
}

/// Returns the plugin's metadata. It does no I/O, because docker requests it for `docker help` and
/// every completion.
pub fn metadata() -> String {
    serde_json::json!({
        "SchemaVersion": "0.1.0",
        "Vendor": VENDOR,
        "Version": concat!("v", env!("CARGO_PKG_VERSION")),
        "ShortDescription": "Print, change and re-create the command behind a container",
        "URL": env!("CARGO_PKG_REPOSITORY"),
    })
    .to_string()
}

/// Whether the metadata belongs to any version of this plugin.
pub fn is_this_plugins_metadata(response: &[u8]) -> bool {
    serde_json::from_slice(response)
        .is_ok_and(|response: serde_json::Value| response["Vendor"] == VENDOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_plugin_is_recognised_by_its_vendor() {
        assert!(is_this_plugins_metadata(metadata().as_bytes()));
        for other in ["", "theirs", r#"{"SchemaVersion":"0.1.0","Vendor":"x"}"#] {
            assert!(!is_this_plugins_metadata(other.as_bytes()), "{other}");
        }
    }

    fn call(words: &[&str]) -> PluginCall {
        parse_call(words.iter().map(OsString::from).collect())
    }

    fn run(words: &[&str]) -> PluginCall {
        PluginCall::Run(words.iter().map(OsString::from).collect())
    }

    #[test]
    fn invocations_by_the_docker_cli_are_parsed() {
        let plugin = "/x/docker-inspectrun";
        assert_eq!(
            call(&[plugin, "docker-cli-plugin-metadata"]),
            PluginCall::Metadata
        );
        assert_eq!(
            call(&[plugin, "--context", "c", "-H", "h", "inspectrun", "web"]),
            run(&[plugin, "--context", "c", "-H", "h", "web"])
        );
        assert_eq!(
            call(&[plugin, "--host=h", "inspectrun"]),
            run(&[plugin, "--host=h"])
        );
        // A container of that name.
        assert_eq!(
            call(&[plugin, "inspectrun", "inspectrun"]),
            run(&[plugin, "inspectrun"])
        );
        assert_eq!(
            call(&[plugin, "help", "inspectrun"]),
            run(&[plugin, "--help"])
        );
        assert_eq!(
            call(&["docker-inspect-run", "inspectrun"]),
            run(&["docker-inspect-run", "inspectrun"])
        );
        assert_eq!(
            call(&[plugin, "__complete", "inspectrun", "--all", "we"]),
            PluginCall::Complete(vec!["--all".into(), "we".into()])
        );
    }
}
