// SPDX-License-Identifier: Apache-2.0

//! The guide's two commands on kubeadm, up to a restore.
//!
//! `LAB_IMAGE` can name the image of `cargo xtask dist`. Otherwise the same code packs the test binaries, and the
//! node's C library is mounted as a stand-in for static linking. Only the schedules and `--keep` are shortened.

use std::collections::BTreeSet;
use std::path::PathBuf;

use delivery::dist::{image, platform::Platform};
use lab::{Lab, LabSpec, PATIENCE, User, eventually, health_binary, require, within};

use super::files::{from_guide, named, shipped};
use crate::maintenance::advice::printed;
use crate::maintenance::backups::ruin;
use crate::maintenance::data::Data;

#[test]
fn the_manifest_backs_up_and_defragments_on_kubeadm() {
    let lab = Lab::temporary(LabSpec::kubeadm("cronjob")).unwrap();
    let access = format!("--ssh ubuntu@{}", lab.node(0).address);
    let user = User::new(access, &lab.ssh().wrapper_folder).env("KUBECONFIG", lab.kubeconfig());
    let kubectl = |line: &str| {
        eventually(line, || {
            let output = user.run(&format!("kubectl {line}"));
            require(output.code == Some(0), &output.stderr).map(|()| output.stdout)
        })
    };
    let mut manifest = shipped("etcd-backup.yaml").replace("--keep=24", "--keep=1");
    let image = std::env::var_os("LAB_IMAGE").map_or_else(
        || {
            for (list, item) in [
                ("volumeMounts:\n    ", "mountPath: /DIR"),
                ("volumes:\n", "hostPath: { path: /DIR }"),
            ] {
                for name in ["lib", "lib64"] {
                    let item = item.replace("DIR", name);
                    manifest = manifest.replace(
                        list,
                        &format!(
                            "{list}            - {{ name: {name}, {item} }}\n{}",
                            list.rsplit('\n').next().unwrap()
                        ),
                    );
                }
            }
            let (programs, platform) = (
                health_binary().parent().unwrap(),
                Platform::of_this_machine().unwrap(),
            );
            image::write(programs, &platform, user.home.path(), |_| Ok(Vec::new())).unwrap()
        },
        PathBuf::from,
    );
    let import = from_guide("sudo ctr").replace("ctr -n k8s.io", "sh /etc/lab/ctr");
    for node in lab.nodes() {
        // A node's root is read-only.
        let script = format!(
            "mkdir /var/lib/backups; mount --bind /var/lib/backups /var/backups; cd {}; {import}",
            image.parent().unwrap().display()
        );
        node.run(["sh", "-ec", &script]).unwrap().succeed();
    }
    std::fs::write(user.file("etcd-backup.yaml"), manifest).unwrap();
    kubectl(from_guide("kubectl apply").trim_start_matches("kubectl "));
    kubectl("create secret generic kept --from-literal=a=b");

    let schedule = |job: &str, when: &str| {
        kubectl(&format!(
            r#"-n etcd-backup patch cronjob {job} -p '{{"spec":{{"schedule":"{when}"}}}}'"#
        ))
    };
    let wait_for = |what: &str, is_reached: &mut dyn FnMut() -> bool| {
        within(what, 3 * PATIENCE, || {
            std::thread::sleep(std::time::Duration::from_secs(2));
            if is_reached() {
                return Ok(());
            }
            let state = [
                "-n",
                "etcd-backup",
                "get",
                "pods",
                "-ojsonpath={.items[*].status}",
            ];
            Err(lab.kubectl_with(state).attempt()?)
        });
    };
    schedule("etcd-defrag", "0 0 1 1 *");
    schedule("etcd-backup", "* * * * *");
    let data = Data(&|| lab.etcdctl_at(0));
    let mut seen = BTreeSet::new();
    wait_for("a backup that replaces another", &mut || {
        for node in lab.nodes() {
            seen.extend(named(
                &node.host_path("/var/lib/backups/etcd/cronjob"),
                "-h1.db",
            ));
        }
        seen.iter().any(|it| !it.exists())
    });
    schedule("etcd-backup", "0 0 1 1 *");
    data.fragment();
    assert!(data.database_megabytes() >= 100);
    schedule("etcd-defrag", "* * * * *");
    wait_for("smaller databases", &mut || data.database_megabytes() < 20);
    for job in ["etcd-backup", "etcd-defrag"] {
        kubectl(&format!(
            "-n etcd-backup wait cronjob/{job} --for=jsonpath={{.status.lastSuccessfulTime}}"
        ));
    }
    kubectl("-n etcd-backup logs -l job-name --tail=-1");

    for node in lab.nodes() {
        node.stop_etcd().unwrap();
        ruin(&node.data_dir().join("member"));
    }
    for node in lab.nodes() {
        // The lab stops a member by moving its manifest. With the manifest back, it keeps crashing.
        let [stopped, live] = ["lab-stopped", "manifests"]
            .map(|it| node.host_path(&format!("/etc/kubernetes/{it}/etcd.yaml")));
        std::fs::rename(stopped, live).unwrap();
    }
    user.expect_replace("recover --yes", 3, &["Only one node was searched"]);
    let text = user.expect_replace(
        "recover --yes --ssh ubuntu@n2 --ssh ubuntu@n3",
        3,
        &["The best is /var/backups/etcd/cronjob/"],
    );
    user.expect(&printed(&text, "recover").unwrap(), 0, &["3 members"]);
    kubectl("get secret kept");

    let holder = lab.nodes().iter().find(|node| {
        seen.iter()
            .any(|it| it.starts_with(node.host_path("/var/lib/backups")))
    });
    user.expect(
        &from_guide("rsync").replace("cp1", &holder.unwrap().name),
        0,
        &[],
    );
    assert_eq!(named(&user.file("backups/cronjob"), "backup-").len(), 1);
}
