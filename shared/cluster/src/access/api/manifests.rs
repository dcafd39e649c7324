// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use diagnosis::model::{ManifestFile, ManifestFolder};
use node_helper::{Kind, Outcome};

use crate::access::source::machine::manifest_folder::parse;
use crate::kubernetes::helper_pod::HelperPod;

/// The kubelet's `staticPodPath` as kubeadm sets it.
pub const FOLDER: &str = "/etc/kubernetes/manifests";
/// Longer files are no manifests of etcd.
const MOST_BYTES: u64 = 1 << 18;
/// Reading some small files.
const DEADLINE: Duration = Duration::from_secs(30);

/// The manifests on the helper's node; nothing where they cannot be read, which is no reason to do
/// without the rest.
pub async fn read(helper: &HelperPod, node: &str) -> Option<ManifestFolder> {
    let words = ["tree", FOLDER, "--flat", "--if-there"];
    let listed = helper.run(&words, None, DEADLINE).await.ok()?;
    let paths = files(&listed);
    let commands: Vec<Vec<&str>> = paths
        .iter()
        .map(|path| vec!["read", path, "--if-there"])
        .collect();
    if commands.is_empty() {
        return None;
    }
    let words = commands.join(&"--");
    let lines = helper.run(&words, None, DEADLINE).await.ok()?;
    Some(folder(&paths, &lines, node))
}

/// The files that a kubelet would read.
fn files(listed: &[Outcome]) -> Vec<String> {
    let mut found: Vec<String> = listed
        .iter()
        .filter_map(|line| match line {
            Outcome::Entry(stat) if stat.kind == Kind::File && stat.size_bytes <= MOST_BYTES => {
                Some(stat.path.clone())
            }
            _ => None,
        })
        .collect();
    found.sort();
    found
}

fn folder(paths: &[String], lines: &[Outcome], node: &str) -> ManifestFolder {
    let file = |path: &String| -> Option<ManifestFile> {
        let bytes = node_helper::read_content(lines, path)?;
        let name = path.rsplit('/').next().unwrap_or_default();
        parse(name, &String::from_utf8_lossy(&bytes))
    };
    ManifestFolder {
        node: Some(node.to_owned()),
        path: FOLDER.to_owned(),
        files: paths.iter().filter_map(file).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_beside_the_manifest_is_seen_through_the_helper() {
        let pod = "kind: Pod\nmetadata: {name: etcd}\nspec:\n  containers:\n  - name: etcd\n    \
                   command: [etcd, --name=n2]\n";
        let names = ["etcd.yaml", "etcd.yaml.backup", "kube-apiserver.yaml"];
        let texts = [pod, pod, "kind: Pod\n"];
        let listed: String = names
            .iter()
            .map(|name| {
                format!("{{\"did\":\"entry\",\"path\":\"{FOLDER}/{name}\",\"kind\":\"file\"}}\n")
            })
            .collect();
        let paths = files(&node_helper::parse(&listed).unwrap());
        assert_eq!(paths.len(), 3);
        let read: String = names
            .iter()
            .zip(texts)
            .map(|(name, text)| {
                let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
                let path = format!("{FOLDER}/{name}");
                format!(
                    "{{\"did\":\"part\",\"path\":\"{path}\",\"hex\":\"{hex}\"}}\n\
                     {{\"did\":\"read\",\"path\":\"{path}\",\"ok\":true,\"bytes\":{}}}\n",
                    text.len()
                )
            })
            .collect();
        let folder = folder(&paths, &node_helper::parse(&read).unwrap(), "n2");
        let seen: Vec<&str> = folder.files.iter().map(|file| file.name.as_str()).collect();
        assert_eq!(seen, ["etcd.yaml", "etcd.yaml.backup"]);
        assert_eq!(folder.node.as_deref(), Some("n2"));
    }
}
