// SPDX-License-Identifier: Apache-2.0

//! Builds shell commands for a static pod: the rescue script that installs a manifest, and the manual
//! equivalent of each step of a replacement.

use base::shell::quote;

use super::names;
use crate::NodeStep;
use crate::data::set_aside_commands;
use crate::transport::lock_holders;

/// A script that writes a manifest outside the kubelet's directory and then moves it in, so that the
/// kubelet never reads a partial file.
///
/// A manifest with the old settings requires the old data in `required_dir`. Without that, etcd would
/// create a new cluster and the node's API server would serve it.
pub fn rescue_script(file: &str, manifest: &str, required_dir: Option<&str>) -> String {
    let target = quote(&names::active_manifest_path(file));
    let draft = quote(&format!("{}/{file}.by-hand", names::BACKUP_DIR));
    let check = required_dir.map_or_else(String::new, |folder| {
        format!(
            "[ -d {} ] || {{ echo 'the data of this member was set aside: without it etcd would begin a \
             new, empty cluster' >&2; exit 1; }}\n",
            quote(folder)
        )
    });
    format!(
        "#!/bin/sh\n\
         # Writes the manifest of etcd on its node; the kubelet then runs it.\n\
         set -eu\n\
         {check}\
         # What an interrupted replacement left holding the database: etcd would wait for it.\n\
         pkill -f '^({holders}) lock ' || true\n\
         umask 077\n\
         mkdir -p {backup_dir}\n\
         cat > {draft} <<'END_OF_MANIFEST'\n\
         {manifest}\n\
         END_OF_MANIFEST\n\
         mv {draft} {target}\n",
        backup_dir = names::BACKUP_DIR,
        holders = lock_holders::PROCESS_NAMES.join("|"),
        manifest = manifest.trim_end_matches('\n'),
    )
}

/// Returns the manual commands that start the member with its manifest unchanged.
pub fn start_commands(node: &str, file: Option<&str>) -> Vec<String> {
    let manifest = quote(&names::active_manifest_path(
        file.unwrap_or(names::MANIFEST_FILE),
    ));
    let stopped = names::stopped_manifest_path();
    vec![
        format!("# on node {node}"),
        format!("mv -nT {stopped} {manifest}"),
    ]
}

/// Returns the manual commands that are equivalent to a step. `file` is the name of the manifest in the
/// kubelet's directory, or `None` if it was already moved from there.
pub fn manual_commands(node: &str, file: Option<&str>, step: NodeStep<'_>) -> Vec<String> {
    let manifest = quote(&names::active_manifest_path(
        file.unwrap_or(names::MANIFEST_FILE),
    ));
    let stopped = names::stopped_manifest_path();
    let staged = names::staged_manifest_path();
    let wait_for_exit = "while pgrep -x etcd; do sleep 1; done".to_owned();
    let heading = format!("# on node {node}");
    let mut lines = match step {
        NodeStep::Save if file.is_none() => vec![format!("cp -p {stopped} ~/")],
        NodeStep::Save => vec![format!("cp -p {manifest} ~/")],
        NodeStep::Stop if file.is_none() => vec![wait_for_exit],
        NodeStep::Stop => vec![
            format!("mkdir -p -m 700 {}", names::BACKUP_DIR),
            format!("mv -nT {manifest} {stopped}"),
            wait_for_exit,
        ],
        NodeStep::SetAside { view, stamp } => set_aside_commands(&view.data, stamp),
        NodeStep::Recreate { new, stamp } => {
            // `sed` deletes the old flags, and adds the new ones below `--name` with its indentation (`\1`).
            let deletions: String = new
                .removed
                .iter()
                .map(|flag| {
                    // A variable is renamed, because `sed` cannot tell how many lines its entry has.
                    let variable = flag.to_uppercase().replace('-', "_");
                    format!(" -e '/- --{flag}/d' -e 's/\\bETCD_{variable}\\b/REMOVED_&/'")
                })
                .collect();
            vec![
                format!(
                    "sed -e '/- --initial-cluster=/d' -e '/- --initial-cluster-state=/d'{deletions} -e 's|^\\( *\\)- --name=.*|&\\n\\1- --initial-cluster={}\\n\\1- --initial-cluster-state=existing|' {stopped} > {staged}",
                    new.initial_cluster
                ),
                format!("mv -nT {stopped} {}", names::backup_manifest_path(stamp)),
                format!("mv -nT {staged} {manifest}"),
            ]
        }
    };
    lines.insert(0, heading);
    lines
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    /// Runs the script with this directory as the node's root. It kills no process.
    fn run(script: &str, root: &std::path::Path) -> bool {
        let root = root.display().to_string();
        let script = script
            .replace("/etc/kubernetes", &format!("{root}/etc/kubernetes"))
            .replace("[ -d ", &format!("[ -d {root}"))
            .replace("pkill ", ": ");
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", &script])
            .output()
            .unwrap()
            .status
            .success()
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "the script uses GNU options")]
    fn the_script_writes_the_manifest_and_never_the_old_one_without_its_data() {
        let root = tempfile::tempdir().unwrap();
        let manifest = root.path().join("etc/kubernetes/manifests/etcd.yaml");
        fs::create_dir_all(manifest.parent().unwrap()).unwrap();
        // An editor may omit the final newline.
        let script = rescue_script("etcd.yaml", "kind: Pod\na: '$b'", Some("/data/member"));
        assert!(!run(&script, root.path()));
        assert!(!manifest.exists());
        fs::create_dir_all(root.path().join("data/member")).unwrap();
        assert!(run(&script, root.path()));
        assert_eq!(
            fs::read_to_string(&manifest).unwrap(),
            "kind: Pod\na: '$b'\n"
        );
    }

    #[test]
    fn manual_commands_disable_a_forbidden_variable() {
        let new = crate::JoinSettings {
            initial_cluster: "a=https://1:2380".to_owned(),
            removed: vec!["force-new-cluster".to_owned()],
        };
        let stamp = "20261122T101530Z";
        let commands = manual_commands("n1", None, NodeStep::Recreate { new: &new, stamp });
        let rename = r"-e 's/\bETCD_FORCE_NEW_CLUSTER\b/REMOVED_&/'";
        assert!(commands[1].contains(rename), "{commands:?}");
    }

    #[test]
    fn manual_commands_name_the_manifest_of_the_member() {
        let commands = manual_commands("n1", None, NodeStep::Save);
        assert!(commands[1].contains("etcd.yaml.stopped"), "{commands:?}");
        let commands = manual_commands("n1", Some("my etcd.yml"), NodeStep::Save);
        assert_eq!(
            commands[1],
            "cp -p '/etc/kubernetes/manifests/my etcd.yml' ~/"
        );
    }
}
