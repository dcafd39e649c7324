// SPDX-License-Identifier: Apache-2.0

//! Reads the etcd manifests in the kubelet's directory and in the tool's backup directory, and
//! reports the obstacles to moving them, such as a second manifest for the same pod.

use kubernetes::pod_from_yaml;
use node_helper::{Command, Kind, Outcome, Reply as _};
use planner::RefusalId;

use super::manifest::Manifest;
use super::names;
use super::own_api_server::{ApiServers, LocalApiServer, kubeconfig_server};
use crate::NodeError;
use crate::paths::file_name;
use crate::transport::{HelperRunner, lock_holders};
use crate::view::Obstacle;

/// A larger file is not an etcd manifest.
const MAX_BYTES: u64 = 1 << 18;

/// The etcd manifests on a node, both the kubelet's and those that the tool keeps.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Manifests {
    /// The files in the kubelet's directory that define etcd's pod, by name. There should be only one.
    pub active: Vec<(String, Manifest)>,
    /// The manifest that was moved out to stop the member.
    pub stopped: Option<Manifest>,
    /// The operator's file from which `stopped` was read, until it is copied to its usual place.
    pub moved_from: Option<String>,
    /// The new manifest, before it is moved to the kubelet's directory.
    pub staged: Option<Manifest>,
    /// The paths of the backups, oldest first.
    pub backups: Vec<String>,
    /// The newest backup. It is read only if there is no other manifest.
    pub newest_backup: Option<Manifest>,
    /// Whether this tool's helper holds the lock on etcd's database. Reading it here saves a request.
    pub is_database_locked_by_us: bool,
    pub api_servers: ApiServers,
    pub obstacles: Vec<Obstacle>,
}

impl Manifests {
    /// The manifest that is running, or that the next start would use.
    pub fn current(&self) -> Option<&Manifest> {
        let active = self.active.first().map(|(_, manifest)| manifest);
        active.or(self.staged.as_ref()).or(self.stopped.as_ref())
    }

    /// The manifest that a new one is based on. It prefers the original (`stopped`) to its edit (`staged`).
    pub fn template(&self) -> Option<&Manifest> {
        let active = self.active.first().map(|(_, manifest)| manifest);
        active
            .or(self.stopped.as_ref())
            .or(self.staged.as_ref())
            .or(self.newest_backup.as_ref())
    }

    /// The file name in the kubelet's directory.
    pub fn file_name(&self) -> &str {
        let first = self.active.first();
        first.map_or(names::MANIFEST_FILE, |(file, _)| file)
    }
}

/// Lists the kubelet's and the backup directory, then reads the manifests. The kubelet's kubeconfig
/// and `/etc/hosts` are read too, because they show which API server the kubelet uses.
pub async fn read(runner: &dyn HelperRunner) -> Result<Manifests, NodeError> {
    let commands = [
        Command::stat(names::MANIFEST_DIR),
        Command::list(names::MANIFEST_DIR).if_there(),
        Command::list(names::BACKUP_DIR).if_there(),
        lock_holders::count(),
    ];
    let lines = runner.query(commands.into_iter().collect()).await?;
    let mut manifests = Manifests {
        is_database_locked_by_us: lock_holders::any_found(&lines),
        ..Manifests::default()
    };
    let (member_label, obstacles) = (runner.description(), &mut manifests.obstacles);
    let mut paths_to_read: Vec<String> = Vec::new();
    for line in &lines {
        match line {
            // A manifest cannot be renamed out of the kubelet's directory if the node mounts that directory.
            // A helper pod always sees it as a mount point, which does not count.
            Outcome::Stat(stat) => {
                let is_node_mount = stat.mount_point == Some(true) && !runner.has_separate_mounts();
                if stat.kind != Kind::Folder || is_node_mount {
                    let what = match stat.kind {
                        Kind::Absent => "is not there",
                        Kind::Folder => "is a mount point: a manifest cannot be renamed out of it",
                        _ => "is not a plain directory",
                    };
                    let sentence = format!("{member_label}: {} {what}", names::MANIFEST_DIR);
                    let remedy =
                        "make the kubelet's `staticPodPath` a plain directory, as kubeadm does";
                    obstacles.push(Obstacle::new(RefusalId::ManifestFolder, sentence, remedy));
                }
            }
            Outcome::Entry(stat) if stat.kind == Kind::Symlink => {
                let name = name_in_manifest_dir(&stat.path).unwrap_or_default();
                if name.starts_with("etcd") {
                    obstacles.push(symlink_obstacle(member_label, &stat.path));
                }
            }
            Outcome::Entry(stat) if stat.kind == Kind::File && stat.size_bytes <= MAX_BYTES => {
                // The kubelet ignores files whose names start with a dot.
                if name_in_manifest_dir(&stat.path).is_some_and(|name| !name.starts_with('.'))
                    || stat.path == names::stopped_manifest_path()
                    || stat.path == names::staged_manifest_path()
                {
                    paths_to_read.push(stat.path.clone());
                } else if names::is_backup_manifest_path(&stat.path) {
                    manifests.backups.push(stat.path.clone());
                }
            }
            _ => {}
        }
    }
    manifests.backups.sort();
    paths_to_read.extend([names::KUBELET_CONFIG, names::HOSTS_FILE].map(str::to_owned));
    let texts = read_files(runner, &paths_to_read).await?;
    classify_files(&mut manifests, member_label, texts);
    if manifests.current().is_none()
        && let Some(last) = manifests.backups.last()
    {
        let texts = read_files(runner, std::slice::from_ref(last)).await?;
        let text = texts.first().map(|(_, text)| text.as_str());
        manifests.newest_backup = text.and_then(Manifest::parse);
    }
    Ok(manifests)
}

/// The file name, if the path is in the kubelet's directory.
fn name_in_manifest_dir(path: &str) -> Option<&str> {
    path.strip_prefix(names::MANIFEST_DIR)?.strip_prefix('/')
}

/// Returns the path and text of each file that still exists.
pub(super) async fn read_files(
    runner: &dyn HelperRunner,
    paths: &[String],
) -> Result<Vec<(String, String)>, NodeError> {
    let lines = runner
        .query(
            paths
                .iter()
                .map(|it| Command::read(it).if_there())
                .collect(),
        )
        .await?;
    let with_text = |path: &String| {
        let bytes = lines.content(path)?;
        Some((path.clone(), String::from_utf8_lossy_owned(bytes)))
    };
    Ok(paths.iter().filter_map(with_text).collect())
}

fn is_pod(text: &str) -> bool {
    let spec = pod_from_yaml(text).and_then(|pod| pod.spec);
    spec.is_some_and(|spec| !spec.containers.is_empty())
}

/// Sorts the files, each a path and its text, into `manifests`, and reports those that conflict.
fn classify_files(manifests: &mut Manifests, member_label: &str, texts: Vec<(String, String)>) {
    let mut unparsable_names = Vec::new();
    for (path, text) in texts {
        let name = file_name(&path).to_owned();
        if path == names::KUBELET_CONFIG {
            manifests.api_servers.kubelet_server = kubeconfig_server(&text);
        } else if path == names::HOSTS_FILE {
            manifests.api_servers.hosts_file = text;
        } else if path == names::stopped_manifest_path() {
            manifests.stopped = Manifest::parse(&text);
        } else if path == names::staged_manifest_path() {
            manifests.staged = Manifest::parse(&text);
        } else if let Some(manifest) = Manifest::parse(&text) {
            manifests.active.push((name, manifest));
        } else if name == names::MANIFEST_FILE || (name.starts_with("etcd") && !is_pod(&text)) {
            // Valid pods, such as a backup job, can also have a name that starts with `etcd`.
            unparsable_names.push(name);
        } else if let Some(server) = LocalApiServer::parse(&text) {
            manifests.api_servers.local = server;
        }
    }
    retain_member_manifests(manifests);
    if manifests.current().is_none() {
        let paths = unparsable_names
            .drain(..)
            .map(|name| names::active_manifest_path(&name));
        manifests.obstacles.extend(paths.map(|path| Obstacle::new(
            RefusalId::ManifestInvalid,
            format!("{member_label}: \"{path}\" is not a valid manifest of an etcd pod"),
            &format!(
                "correct the file on the node, where `journalctl --unit kubelet` shows the error. To keep \
                 the kubelet from starting etcd with its present data, first move the file to {}",
                names::stopped_manifest_path()
            ),
        )));
    }
    let duplicates = manifests.active.iter().skip(1);
    let extra: Vec<String> = duplicates
        .map(|(name, _)| name.clone())
        .chain(unparsable_names)
        .map(|name| format!("\"{}\"", names::active_manifest_path(&name)))
        .collect();
    if !extra.is_empty() {
        manifests.obstacles.push(Obstacle {
            refusal: RefusalId::ExtraManifest,
            sentence: format!(
                "{member_label}: the static pod directory also contains {}",
                extra.join(" and ")
            ),
            remedy: format!(
                "move that to another directory, such as {}: the kubelet runs every file there \
                 regardless of its extension, and this one would take the place of the replaced etcd",
                names::KUBERNETES_DIR
            ),
        });
    }
    if manifests.stopped.is_some() && !manifests.active.is_empty() {
        // Someone added a manifest while the tool kept the member stopped.
        let sentence = format!(
            "{member_label}: someone has put a manifest into {} while \"{}\" is kept from running",
            names::MANIFEST_DIR,
            names::stopped_manifest_path()
        );
        let remedy = "decide which of the two is right and move the other one away, then resume";
        let obstacle = Obstacle::new(RefusalId::ManifestEdited, sentence, remedy);
        manifests.obstacles.push(obstacle);
    }
}

/// Drops the active manifests of any other etcd, which has a different pod name and data directory.
fn retain_member_manifests(manifests: &mut Manifests) {
    let active = &mut manifests.active;
    // kubeadm's file comes first, because `false` sorts before `true`.
    active.sort_by_key(|(name, _)| (name != names::MANIFEST_FILE, name.clone()));
    // Identify the member by its stopped or staged manifest, if any. While the member's manifest is out of
    // the kubelet's directory, the first active manifest may belong to a separate etcd for events.
    let moved_out = manifests.stopped.as_ref().or(manifests.staged.as_ref());
    let first = active.first().map(|(_, first)| first);
    if let Some(member) = moved_out.or(first).cloned() {
        let data_dir = |manifest: &Manifest| manifest.config().get("data-dir").map(str::to_owned);
        active.retain(|(_, manifest)| {
            manifest.etcd().name == member.etcd().name || data_dir(manifest) == data_dir(&member)
        });
    }
}

/// The kubelet follows symbolic links (k8s pkg/kubelet/config/file.go). A moved link may break, and its
/// target may be outside the helper's mounts.
fn symlink_obstacle(member_label: &str, path: &str) -> Obstacle {
    let sentence = format!("{member_label}: \"{path}\" is a symbolic link");
    let remedy = "put the file itself in its place, as kubeadm does, or move the link to another directory \
                  where it is not the manifest that runs";
    Obstacle::new(RefusalId::ManifestFolder, sentence, remedy)
}

#[cfg(test)]
mod tests {
    use diagnosis::testing::recorded::assert_refusal;

    use super::*;

    const POD: &str = "kind: Pod\nmetadata: {name: etcd}\nspec:\n  containers:\n  - name: etcd\n    \
                       command: [etcd, --data-dir=/d]\n";

    fn manifests_from(files: &[(&str, &str)]) -> Manifests {
        let mut manifests = Manifests::default();
        let texts = files
            .iter()
            .map(|(path, text)| ((*path).to_owned(), (*text).to_owned()));
        classify_files(&mut manifests, "here", texts.collect());
        manifests
    }

    fn refusals(manifests: &Manifests) -> Vec<RefusalId> {
        manifests.obstacles.iter().map(|o| o.refusal).collect()
    }

    #[track_caller]
    fn assert_only_refusal(manifests: Manifests, id: RefusalId) {
        assert_eq!(refusals(&manifests), [id]);
        assert_refusal(&manifests.obstacles[0].clone().into_refusal());
    }

    #[test]
    fn a_link_is_refused() {
        let path = names::active_manifest_path(names::MANIFEST_FILE);
        assert_refusal(&symlink_obstacle("here", &path).into_refusal());
    }

    #[test]
    fn a_second_manifest_for_the_same_pod_is_an_obstacle() {
        let file = |name: &str| names::active_manifest_path(name);
        let alone = manifests_from(&[
            (&file("etcd.yaml"), POD),
            (&file("kube-apiserver.yaml"), "kind: Pod\n"),
        ]);
        assert_eq!(refusals(&alone), []);
        assert!(alone.current().is_some());
        let two = manifests_from(&[(&file("etcd.yaml.backup"), POD), (&file("etcd.yaml"), POD)]);
        assert_eq!(two.file_name(), "etcd.yaml");
        assert_only_refusal(two, RefusalId::ExtraManifest);
        let backup = POD
            .replace("[etcd, --data-dir=/d]", "[backup]")
            .replace("name: etcd", "name: backup");
        let beside = manifests_from(&[
            (&file("etcd-backup.yaml"), &backup),
            (&file("etcd.yaml"), POD),
        ]);
        assert_eq!(refusals(&beside), []);
        let back = manifests_from(&[
            (&file("etcd.yaml"), POD),
            (&names::stopped_manifest_path(), POD),
        ]);
        assert_only_refusal(back, RefusalId::ManifestEdited);
    }

    #[test]
    fn a_separate_etcd_for_events_is_ignored() {
        let events = POD.replace("name: etcd}", "name: etcd-events}");
        let events = events.replace("/d", "/events");
        let file = names::active_manifest_path("etcd-events.yaml");
        for own in [
            names::active_manifest_path(names::MANIFEST_FILE),
            names::stopped_manifest_path(),
        ] {
            let manifests = manifests_from(&[(&own, POD), (&file, &events)]);
            assert_eq!(refusals(&manifests), [], "{own}");
            let data = manifests.current().unwrap().config().get("data-dir");
            assert_eq!(data, Some("/d"));
        }
    }

    #[test]
    fn the_template_is_the_stopped_manifest_rather_than_the_staged_one() {
        let manifests = manifests_from(&[
            (&names::stopped_manifest_path(), POD),
            (&names::staged_manifest_path(), &POD.replace("/d", "/new")),
        ]);
        assert_eq!(
            manifests.current().unwrap().config().get("data-dir"),
            Some("/new")
        );
        assert_eq!(
            manifests.template().unwrap().config().get("data-dir"),
            Some("/d")
        );
    }

    #[test]
    fn the_only_manifest_is_not_called_a_second_one_if_it_is_invalid() {
        let path = names::active_manifest_path(names::MANIFEST_FILE);
        let manifests = manifests_from(&[(&path, &POD.replace(']', ""))]);
        assert_only_refusal(manifests, RefusalId::ManifestInvalid);
    }
}
