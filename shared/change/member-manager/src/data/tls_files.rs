// SPDX-License-Identifier: Apache-2.0

//! Checks that the TLS files in etcd's settings exist, because a replaced member could not start without
//! them. The files are never opened, because some are keys.

use std::collections::BTreeSet;

use model::EtcdConfig;
use node_helper::{Command, Kind, Outcome, Reply as _};
use planner::RefusalId;

use crate::NodeError;
use crate::transport::HelperRunner;
use crate::view::Obstacle;

const CLIENT_SETTINGS: [&str; 3] = ["cert-file", "key-file", "trusted-ca-file"];
const PEER_SETTINGS: [&str; 3] = ["peer-cert-file", "peer-key-file", "peer-trusted-ca-file"];

/// The files without which etcd does not start, as far as their paths are certain.
pub(super) fn required_paths(config: &EtcdConfig) -> Vec<String> {
    // etcd always loads the peer files, but it loads the client files only for a listener with TLS.
    let urls = config.urls("listen-client-urls");
    let serves_tls = urls.iter().any(|url| url.starts_with("https://"));
    let client = CLIENT_SETTINGS.iter().filter(|_| serves_tls);
    let paths: BTreeSet<&str> = client
        .chain(&PEER_SETTINGS)
        .filter_map(|setting| config.get(setting))
        // Skip uncertain paths: a shell or the kubelet expands variables, and `..` can leave a mount.
        .filter(|path| path.starts_with('/') && !path.contains('$') && !path.contains("/../"))
        .collect();
    paths.into_iter().map(str::to_owned).collect()
}

/// Returns an obstacle if any of `files` is known to be missing. This is a separate run of the
/// helper, because a run ends at its first error and the data directory may be missing too.
pub(super) async fn check_missing(
    runner: &dyn HelperRunner,
    files: &[String],
) -> Result<Option<Obstacle>, NodeError> {
    let paths: BTreeSet<&str> = files.iter().flat_map(|file| path_prefixes(file)).collect();
    if paths.is_empty() {
        return Ok(None);
    }
    let lines = runner
        .send(paths.into_iter().map(Command::stat).collect())
        .await?;
    Ok(obstacle(&lines, files, runner.description()))
}

/// `/a`, `/a/b` and `/a/b/c` for the path `/a/b/c`.
fn path_prefixes(path: &str) -> impl Iterator<Item = &str> {
    let directories = path.match_indices('/').skip(1);
    directories.map(|(end, _)| &path[..end]).chain([path])
}

/// Reports the files that `stat` shows to be missing or to be directories, if there are any.
fn obstacle(lines: &[Outcome], files: &[String], member_label: &str) -> Option<Obstacle> {
    let kind_of = |path: &str| lines.kind(path);
    let problem = |file: &String| {
        let mut kinds = path_prefixes(file).map(kind_of);
        // The first component that is not known to be a directory decides. `None` means that all are.
        match kinds.find(|kind| *kind != Some(Kind::Folder)) {
            Some(Some(Kind::Absent)) => Some(format!("\"{file}\" does not exist")),
            // Docker creates a directory in place of a mounted file that is missing.
            None => Some(format!("\"{file}\" is a directory")),
            // A symbolic link can lead to a mount that etcd has and the helper does not.
            Some(_) => None,
        }
    };
    let problems: Vec<_> = files.iter().filter_map(problem).collect();
    (!problems.is_empty()).then(|| Obstacle {
        refusal: RefusalId::WouldFail,
        sentence: format!(
            "{member_label} cannot start without the TLS files in its settings: {}",
            problems.join(", ")
        ),
        remedy: "Restore each file, or correct its path in the settings. New data does not fix \
                 this, so do it first even if the member's data is also damaged."
            .to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_that_etcd_loads_from_a_certain_path_are_required() {
        let required_for = |url: &str| {
            let args = [
                &format!("--listen-client-urls={url}"),
                "--cert-file=/pki/client.crt",
                "--key-file=/pki/$(NODE).key",
                "--trusted-ca-file=/pki/ca.crt",
                "--peer-cert-file=peer.crt",
                "--peer-key-file=/pki/../peer.key",
                "--peer-trusted-ca-file=/pki/ca.crt",
            ];
            required_paths(&EtcdConfig::from_command(args, []))
        };
        assert_eq!(
            required_for("https://0.0.0.0:2379"),
            ["/pki/ca.crt", "/pki/client.crt"]
        );
        assert_eq!(required_for("http://0.0.0.0:2379"), ["/pki/ca.crt"]);
    }

    #[test]
    fn a_file_is_missing_only_if_the_helper_saw_the_whole_path() {
        let stats = [
            ("/pki", "folder"),
            ("/pki/present", "file"),
            ("/pki/gone", "absent"),
            ("/pki/gone/key", "absent"),
            ("/pki/directory", "folder"),
            ("/pki/link", "symlink"),
            ("/pki/link/key", "absent"),
        ];
        let line = |(path, kind)| format!(r#"{{"did":"stat","path":"{path}","kind":"{kind}"}}"#);
        let lines = node_helper::parse(&stats.map(line).join("\n")).unwrap();
        let message_for = |file: &str| Some(obstacle(&lines, &[file.to_owned()], "it")?.sentence);
        for (file, problem) in [
            ("/pki/gone", "does not exist"),
            ("/pki/gone/key", "does not exist"),
            ("/pki/directory", "is a directory"),
        ] {
            let sentence = message_for(file).unwrap();
            assert!(
                sentence.ends_with(&format!("\"{file}\" {problem}")),
                "{sentence}"
            );
        }
        for file in [
            "/pki/present",
            "/pki/link",
            "/pki/link/key",
            "/pki/not-reported",
        ] {
            assert_eq!(message_for(file), None, "{file}");
        }
    }
}
