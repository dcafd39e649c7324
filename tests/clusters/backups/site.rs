// SPDX-License-Identifier: Apache-2.0

//! A kubeadm cluster and its administrator.

use std::fs;
use std::path::Path;
use std::time::Duration;

use lab::{Lab, LabSpec, PATIENCE, Run, User, assert_lacks, require, until};
use serde_json::{Value, json};

pub const KEY: &str = "b2xkLW9sZC1vbGQtb2xkLW9sZC1vbGQtb2xkLW9sZC0=";
pub const OTHER_KEY: &str = "bmV3LW5ldy1uZXctbmV3LW5ldy1uZXctbmV3LW5ldy0=";
pub const KEY_FILE: &str = "/etc/kubernetes/pki/encryption.yaml";
pub const IMAGE: &str = "localhost/pause:lab";
const CIPHERS: [(&str, &str); 3] = [
    ("secrets", "aescbc"),
    ("*.apps", "aesgcm"),
    ("serviceaccounts", "secretbox"),
];

pub struct Site {
    pub lab: Lab,
    pub user: User,
}

impl Site {
    /// `network` gives the lab other addresses than one that has just ended.
    pub fn up(name: &str, nodes: usize, network: Option<u8>) -> Self {
        Self::on(
            Lab::temporary(LabSpec {
                network,
                ..LabSpec::for_stateful_sets(name, nodes)
            })
            .unwrap(),
        )
    }

    pub fn on(lab: Lab) -> Self {
        let user = User::new("--ssh n1".to_owned(), &lab.folder().join("bin"))
            .env("KUBECONFIG", lab.kubeconfig());
        Self { lab, user }
    }

    pub fn kubectl(&self, line: &str) -> String {
        self.lab
            .kubectl_with(line.split(' '))
            .within(2 * PATIENCE)
            .succeed()
    }

    pub fn create(&self, objects: &[Value]) {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        self.lab
            .kubectl_with(["create", "-f-"])
            .input(list.to_string())
            .succeed();
    }

    pub fn wait_for(&self, line: &str, is_reached: impl Fn(&str) -> bool) {
        until(line, PATIENCE, || {
            let text = self.lab.kubectl_with(line.split(' ')).attempt();
            text.and_then(|text| require(is_reached(&text), text))
                .inspect_err(|_| std::thread::sleep(Duration::from_secs(1)))
        })
        .unwrap();
    }

    /// Writes the file that the API servers read at their next start.
    pub fn write_keys(&self, secret: &str) {
        self.write_rules(&CIPHERS, secret);
    }

    fn write_rules(&self, rules: &[(&str, &str)], secret: &str) {
        let rule = |&(resource, provider): &(&str, &str)| json!({"resources": [resource], "providers": [{provider: {"keys": [{"name": "key1", "secret": secret}]}}, {"identity": {}}]});
        let rules = Vec::from_iter(rules.iter().map(rule));
        let config = json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": rules});
        for node in self.lab.nodes() {
            fs::write(node.host_path(KEY_FILE), format!("{config:#}")).unwrap();
        }
    }

    /// Restarts the API servers with these keys.
    pub fn encrypt(&self, secret: &str) {
        self.encrypt_with(&CIPHERS, secret);
    }

    /// Each rule has a resource and its cipher.
    pub fn encrypt_with(&self, rules: &[(&str, &str)], secret: &str) {
        self.write_rules(rules, secret);
        for node in self.lab.nodes() {
            let path = node.host_path("/etc/kubernetes/manifests/kube-apiserver.yaml");
            let flag = format!("- kube-apiserver\n    - --encryption-provider-config={KEY_FILE}\n");
            // The kubelet would first wait for the old server's grace period.
            node.run(["systemctl", "stop", "kubelet"])
                .unwrap()
                .succeed();
            fs::write(
                &path,
                fs::read_to_string(&path)
                    .unwrap()
                    .replace("- kube-apiserver\n", &flag),
            )
            .unwrap();
            node.run([
                "sh",
                "-c",
                "pkill -KILL -x kube-apiserver; systemctl start kubelet",
            ])
            .unwrap()
            .succeed();
        }
        self.lab.wait_control_plane().unwrap();
    }

    pub fn save_backup(&self, path: &Path) {
        self.lab
            .etcdctl_at(0)
            .args(["snapshot", "save"])
            .arg(path)
            .succeed();
    }

    /// Checks the text and the journals for the keys, and for the value of the Secret in both encodings.
    pub fn assert_no_secret_in(&self, text: &str) {
        let files = Run::new("grep")
            .args(["-rah", ""])
            .arg(self.user.file(".local/state/kubectl-etcd/replace"))
            .done()
            .unwrap()
            .stdout;
        for secret in [KEY, OTHER_KEY, "old-old", "s3cret", "czNjcmV0"] {
            assert_lacks(&format!("{text}{files}"), secret);
        }
    }
}
