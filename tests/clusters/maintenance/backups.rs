// SPDX-License-Identifier: Apache-2.0

//! Recoveries from the backups that the distributions write.

use std::fs;
use std::path::Path;

use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Lab, LabSpec, Run, ServiceLab, Style, User};

use crate::maintenance::advice::printed;
use crate::maintenance::data::Data;

const REFUSED: i32 = 3;
const RKE1: &str = "/opt/rke/etcd-snapshots";
const STATE: &str = "the private keys of the state file";

/// A ZIP64 file with the absolute names that RKE1 uses.
fn zip(snapshot: &Path) -> std::path::PathBuf {
    let script = "import sys, zipfile
with zipfile.ZipFile(sys.argv[2], 'w', zipfile.ZIP_DEFLATED) as archive:
    with archive.open('/backup/daily', 'w', force_zip64=True) as entry:
        entry.write(open(sys.argv[1], 'rb').read())
    archive.writestr('/etc/kubernetes/daily.rkestate', sys.argv[3])";
    let to = snapshot.with_extension("zip");
    let python = Run::new("python3").args(["-c", script]);
    python.arg(snapshot).arg(&to).arg(STATE).succeed();
    to
}

fn user_of(lab: &Lab) -> User {
    let access = format!("--ssh 'ubuntu@{}'", lab.node(0).address);
    User::new(access, &lab.ssh().wrapper_folder)
}

/// The restore tool that etcd 3.4.23 lacks.
fn etcdutl() -> String {
    let etcdutl = EtcdBinaries::of(&EtcdRelease::Trixie).unwrap().etcdutl;
    format!("--etcdutl {}", etcdutl.unwrap().display())
}

/// Leaves no member with a database or a log that can be used.
pub fn ruin(member: &Path) {
    fs::write(member.join("snap/db"), [0xff; 65536]).unwrap();
    fs::remove_dir_all(member.join("wal")).unwrap();
}

fn ruin_all(lab: &Lab) {
    for node in lab.members() {
        node.stop_etcd().unwrap();
        ruin(&node.data_dir().join("member"));
    }
}

pub fn found_on_the_nodes() {
    let lab = Lab::temporary(LabSpec::named("backups").without_api()).unwrap();
    let (user, data) = (user_of(&lab), Data(&|| lab.etcdctl_on([lab.node(0)])));
    let store = |node: usize, path: &str, bytes: Vec<u8>| {
        // A node shares the host's /opt, so it gets one of its own.
        let script = r#"mount -t tmpfs tmpfs /opt; mkdir -p "${0%/*}"; cat > "$0""#;
        let run = lab.node(node).run(["sh", "-ec", script, path]).unwrap();
        run.input(bytes).succeed();
    };
    let database = fs::read(lab.node(0).data_dir().join("member/snap/db")).unwrap();
    store(
        0,
        "/etc/kubernetes/tmp/kubeadm-backup-etcd-1/etcd/member/snap/db",
        database,
    );
    lab.put("/registry/only-in-the-zip", "value").unwrap();
    user.expect(&user.replace("snapshot daily.db"), 0, &["cluster.rkestate"]);
    let archive = fs::read(zip(&user.file("daily.db"))).unwrap();
    store(1, &format!("{RKE1}/it's daily.zip"), archive.clone());
    store(
        2,
        &format!("{RKE1}/cut.zip"),
        archive[..archive.len() / 2].to_vec(),
    );

    data.assert_repairs("/registry/", || {
        ruin_all(&lab);
        let recover = user.replace(&format!("recover --yes {}", etcdutl()));
        let text = user.expect(&recover, REFUSED, &["(no-source)"]);
        for (name, state) in [
            ("cut.zip", "not usable"),
            ("daily.zip", "sound"),
            ("kubeadm-backup", "sound"),
        ] {
            assert!(
                text.lines()
                    .any(|line| line.contains(name) && line.contains(state)),
                "{name}"
            );
        }
        let kept = fs::read_dir(user.file(".local/state/kubectl-etcd/snapshots")).unwrap();
        // A refusal leaves no copy of a node's backup, and its command downloads it again.
        assert!(kept.count() == 0 && !text.contains(STATE));
        user.expect(&printed(&text, "recover").unwrap(), 0, &["3 members"]);
    });
}

pub fn resumed_and_rehearsed() {
    let lab = Lab::temporary(LabSpec::named("archives").without_api()).unwrap();
    let (user, data) = (user_of(&lab), Data(&|| lab.etcdctl_on([lab.node(0)])));
    user.expect(&user.replace("snapshot daily.db"), 0, &[]);
    zip(&user.file("daily.db"));
    let rehearse = format!(
        "nsenter --net=/run/netns/{} kubectl etcd-replace rehearse --snapshot daily.zip --on {} --image {}",
        lab.network().namespace(0),
        lab.node(0).docker_host(),
        lab.image()
    );
    user.expect(&rehearse, 0, &["daily.zip"]);

    data.assert_repairs("/registry/", || {
        ruin_all(&lab);
        let recover = user.replace(&format!("recover --yes --snapshot daily.zip {}", etcdutl()));
        user.run_until(&recover, "restore").kill();
        user.expect("kubectl etcd-replace resume", 0, &["3 members"]);
    });

    // Only kubeadm's copy of the data directory is left, which has no checksum.
    lab.node(0).docker(["stop", "etcd"]).succeed();
    let backup = lab
        .node(0)
        .host_path("/etc/kubernetes/tmp/kubeadm-backup-etcd-1");
    fs::create_dir_all(&backup).unwrap();
    let copy = Run::new("cp").arg("-r").arg(lab.node(0).data_dir());
    copy.arg(backup.join("etcd")).succeed();
    lab.node(0).start_etcd().unwrap();
    data.assert_repairs("/registry/", || {
        ruin_all(&lab);
        let recover = user.replace(&format!("recover --yes {}", etcdutl()));
        let text = user.expect(
            &recover,
            REFUSED,
            &["The best is /etc/kubernetes/tmp/kubeadm"],
        );
        user.expect(&printed(&text, "recover").unwrap(), 0, &["3 members"]);
    });
}

pub fn k3s() {
    let lab = ServiceLab::up("backups-k3s", &[Style::K3s; 3]).unwrap();
    let access = (0..3).map(|node| format!("--ssh ubuntu@{} ", lab.node(node).address));
    let user = User::new(access.collect(), &lab.directory().join("bin"));
    user.expect(&user.replace("snapshot daily.db"), 0, &["k3s/server/token"]);
    let setting = "cd /etc/rancher/k3s; mkdir -p config.yaml.d; echo 'etcd-snapshot-dir: /var/lib/saved' > config.yaml.d/saved.yaml";
    lab.shell(1, setting).unwrap();
    let path = "/var/lib/saved/daily.zip";
    let on_node = lab.node(1).host_path(path);
    fs::create_dir_all(on_node.parent().unwrap()).unwrap();
    fs::copy(zip(&user.file("daily.db")), on_node).unwrap();
    for node in lab.nodes() {
        lab.shell(node.index, "systemctl stop k3s").unwrap();
        ruin(&node.host_path(Style::K3s.data_dir()).join("member"));
    }
    let advice = ["The best is /var/lib/saved/daily.zip", "recover --snapshot"];
    user.expect(&user.replace("recover --yes"), REFUSED, &advice);
}
