// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::time::Duration;

use lab::Style::{Debian, Etcdadm, Kubeasz, Rpm};
use lab::{ServiceLab, Style, Writers};

use crate::procedures::operator::{Operator, commands, data};

const PKI: &str = "/etc/etcd/pki";

/// Only the first node has the CA's key.
pub fn cluster(name: &str, styles: &[Style], access: &str) -> (ServiceLab, Operator, String) {
    let lab = ServiceLab::up(name, styles).unwrap();
    let key = lab.node(0).host_path(&format!("{PKI}/ca-key.pem"));
    fs::copy(lab.directory().join("pki/ca-key.pem"), key).unwrap();
    let operator = Operator::new(access, &lab.directory().join("bin"));
    let keys = data(lab.etcdctl(0), "/registry/");
    (lab, operator, keys)
}

pub fn assert_whole(lab: &ServiceLab, operator: &Operator, keys: &str) {
    let nodes = lab.nodes();
    operator.assert_healthy(nodes.len());
    let urls = lab
        .member_list(0)
        .unwrap()
        .into_iter()
        .flat_map(|member| member.peer_urls);
    let mut urls: Vec<_> = urls.collect();
    let mut expected: Vec<_> = nodes.iter().map(|node| node.peer_url()).collect();
    urls.sort();
    expected.sort();
    assert_eq!(urls, expected);
    for node in nodes {
        assert!(
            data(lab.etcdctl(node.index), "/registry/") == keys,
            "{}",
            node.name
        );
    }
}

/// Restores one snapshot on each node, with the flags that `flags` returns for it.
fn restore_separately(lab: &ServiceLab, flags: impl Fn(&lab::Node) -> String) {
    let snapshot = lab.directory().join("snapshot.db");
    lab.etcdctl(0)
        .args(["snapshot", "save"])
        .arg(&snapshot)
        .succeed();
    for node in lab.nodes() {
        fs::copy(&snapshot, node.host_path("/var/lib/snapshot.db")).unwrap();
        // After a peer has moved, an orderly stop can wait a minute for its dead connections.
        let stop = "systemctl stop --no-block etcd; systemctl kill -s KILL etcd || true; systemctl stop etcd";
        lab.shell(node.index, stop).unwrap();
    }
    for node in lab.nodes() {
        let (directory, flags) = (lab.style(node.index).data_dir(), flags(node));
        let script = format!(
            "rm -r {directory}; etcdctl snapshot restore /var/lib/snapshot.db --data-dir {directory} {flags}; \
             chown -R etcd: {directory}; systemctl start etcd"
        );
        lab.shell(node.index, &script).unwrap();
    }
}

/// Pastes the procedure for `id` while the CA's key is encrypted, and while it is another key.
fn assert_a_bad_key_changes_nothing(lab: &ServiceLab, operator: &Operator, id: &str) {
    let state = || {
        let files = format!("cat {PKI}/ca.pem {PKI}/member.pem; find /etc -name '*.before-*'");
        (
            [0, 1, 2].map(|node| lab.shell(node, &files).unwrap()),
            lab.member_list(0).unwrap(),
        )
    };
    let (report, before) = (operator.report(id), state());
    let in_pki = |script: &str| lab.shell(0, &format!("cd {PKI}; {script}")).unwrap();
    in_pki("mv ca-key.pem right-key.pem");
    for key in [
        "openssl pkey -in right-key.pem -aes256 -passout pass:secret",
        "cat member-key.pem",
    ] {
        in_pki(&format!("{key} > ca-key.pem"));
        assert_ne!(
            operator.paste(commands(&report).next().unwrap()).code,
            Some(0)
        );
        assert!(state() == before, "{key}");
    }
    in_pki("mv right-key.pem ca-key.pem");
}

pub fn one_moved_then_restored_separately() {
    let (mut lab, operator, keys) = cluster(
        "moved",
        &[Etcdadm, Debian, Kubeasz],
        "--ssh n1 --ssh n2 --ssh n3",
    );
    let (urls, pause) = ([lab.node(0).client_url()], Duration::from_millis(100));
    let writers = Writers::start(&urls, &lab.client_files(), 1, pause).unwrap();
    lab.change_address(1).unwrap();
    // A member that was running when its address changed takes a minute to stop.
    lab.power_cycle(1).unwrap();
    let link = format!(
        "cd {PKI}; mv member.pem real.pem; ln -s real.pem member.pem; chown etcd real.pem; chmod 640 real.pem"
    );
    lab.shell(1, &link).unwrap();
    assert_a_bad_key_changes_nothing(&lab, &operator, "member-moved");
    let report = operator.follow("member-moved");
    let files =
        format!("cd {PKI}; test -L member.pem && test ! -e ca-key.pem && stat -c %U:%a real.pem");
    assert_eq!(lab.shell(1, &files).unwrap().trim(), "etcd:640");
    operator.assert_evidence("one_moved_then_restored_separately");
    assert!(report.contains("old address again"));
    // It had exited, and only the next step compares its data with the cluster's.
    assert!(report.contains("leave a member stopped"));
    operator.follow("process-exited");
    assert_whole(&lab, &operator, &keys);
    assert_eq!(writers.stop().missing(lab.etcdctl(1)).unwrap(), [""; 0]);

    // Without flags, every member gets the same ids and the peer URL localhost:2380.
    restore_separately(&lab, |_| String::new());
    for (node, key) in [(1, "/newest"), (1, "/newest"), (2, "/other")] {
        lab.etcdctl(node).args(["put", key, "value"]).succeed();
    }
    let report = operator.report("restored-separately");
    let refusal = operator.paste(commands(&report).next().unwrap());
    let choices = refusal.expect(3, &["only n3 has them: 1 object other keys (1): /other"]);
    let accepted = commands(&choices).find(|line| line.contains("--keep n2"));
    assert_eq!(operator.paste(accepted.unwrap()).code, Some(0));
    assert_whole(&lab, &operator, &keys);
    data(lab.etcdctl(0), "/newest");
    lab.shell(2, "grep -qa /other /var/lib/etcd/member.before-*/snap/db")
        .unwrap();
}

pub fn restored_without_later_writes() {
    let (lab, operator, keys) = cluster("restored", &[Rpm, Debian, Kubeasz], "--ssh n1");
    restore_separately(&lab, |node| {
        let (name, url) = (&node.name, node.peer_url());
        format!("--name {name} --initial-cluster {name}={url} --initial-advertise-peer-urls {url}")
    });
    lab.etcdctl(2).args(["put", "/newest", "value"]).succeed();
    let report = operator.report("restored-separately");
    let choices = operator.paste(commands(&report).next().unwrap()).text();
    operator.succeed(commands(&choices).next().unwrap());
    assert_whole(&lab, &operator, &keys);
    data(lab.etcdctl(0), "/newest");
}

pub fn expired_then_all_moved() {
    let (mut lab, operator, keys) = cluster(
        "all-moved",
        &[Rpm, Debian, Kubeasz],
        "--ssh n1 --ssh n2 --ssh n3",
    );
    for file in ["member.pem", "ca.pem"] {
        let on_all = |script: String| {
            for node in 0..3 {
                lab.shell(node, &format!("cd {PKI}; {script}")).unwrap();
            }
        };
        on_all(format!("cp -a {file} copy; : > {file}"));
        let report = operator.report("cert-empty");
        assert!(report.contains("\nn1, n2, n3: ") && report.contains(file));
        assert!(!report.contains("etcd-replace"));
        on_all(format!("mv copy {file}"));
        operator.assert_healthy(3);
    }

    let shorten = format!("cd {PKI}; openssl x509 -in ca.pem -signkey ca-key.pem -days 3");
    let ca = lab.shell(0, &shorten).unwrap();
    for node in lab.nodes() {
        fs::write(node.host_path(&format!("{PKI}/ca.pem")), &ca).unwrap();
    }
    assert_a_bad_key_changes_nothing(&lab, &operator, "cert-expiring");
    operator.follow("cert-expiring");
    assert_whole(&lab, &operator, &keys);

    let expire = format!(
        "cd {PKI}; openssl x509 -x509toreq -copy_extensions copy -in member.pem -signkey member-key.pem -out /run/csr; \
         openssl x509 -req -copy_extensions copy -in /run/csr -CA ca.pem -CAkey /etc/issuer.pem -days -1 -out member.pem"
    );
    for node in 0..3 {
        fs::copy(
            lab.directory().join("pki/ca-key.pem"),
            lab.node(node).host_path("/etc/issuer.pem"),
        )
        .unwrap();
        lab.shell(node, &expire).unwrap();
    }
    // Only the last node has the right key. The first has another one, and the second an encrypted one.
    let ca_keys = [
        "cat member-key.pem",
        "openssl pkey -in /etc/issuer.pem -aes256 -passout pass:secret",
        "cat /etc/issuer.pem",
    ];
    for (node, key) in ca_keys.iter().enumerate() {
        lab.shell(node, &format!("cd {PKI}; {key} > ca-key.pem"))
            .unwrap();
    }
    let report = operator.follow("cert-expired");
    assert!(report.contains("\nn1, n2, n3: ") && !report.contains("kubeadm"));
    assert_whole(&lab, &operator, &keys);

    for node in 0..3 {
        lab.change_address(node).unwrap();
        lab.power_cycle(node).unwrap();
    }
    let early = operator.paste(&format!(
        "kubectl etcd-replace recover {}",
        operator.user.access
    ));
    early.assert_exit(3, &[]);
    operator.follow("member-moved");
    assert_whole(&lab, &operator, &keys);
    operator.assert_evidence("expired_then_all_moved");
}

pub fn the_only_member_moved() {
    let (mut lab, operator, keys) = cluster("single", &[Etcdadm], "--ssh n1");
    // The member list can only be changed once the member answers at its new address.
    lab.change_address(0).unwrap();
    operator.follow("member-moved");
    assert!(operator.follow("member-moved").contains("member update"));
    assert_whole(&lab, &operator, &keys);

    lab.change_address(0).unwrap();
    lab.power_cycle(0).unwrap();
    operator.follow("member-moved");
    assert_eq!(
        operator.paste("kubectl etcd-replace recover --ssh n1").code,
        Some(0)
    );
    assert_whole(&lab, &operator, &keys);
    operator.assert_evidence("the_only_member_moved");
}
