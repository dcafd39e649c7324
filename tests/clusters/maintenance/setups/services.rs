// SPDX-License-Identifier: Apache-2.0

//! Debian's package, with its defaults and in clusters that the workstation cannot address.

use lab::ServiceLab;

use super::{CORRUPT, follow, machines, wait_for};

fn corrupt(lab: &ServiceLab, node: usize) {
    lab.shell(node, &format!("etcdctl put key kept; systemctl stop etcd; cd /var/lib/etcd/default; {CORRUPT}; ! systemctl start etcd")).unwrap();
}

/// Starts a cluster from configuration files. `{}` in `host` stands for the node's number.
fn start_cluster(lab: &ServiceLab, host: &str) {
    let host = |node: usize| host.replace("{}", &(node + 1).to_string());
    let cluster = [0, 1, 2]
        .map(|node| format!("m{node}=http://{}:2380", host(node)))
        .join(",");
    for node in 0..3 {
        let text = format!(
            "name: m{node}\ndata-dir: /var/lib/etcd/default\nlisten-client-urls: http://[::]:2379\n\
            listen-peer-urls: http://[::]:2380\nadvertise-client-urls: http://{0}:2379\n\
            initial-advertise-peer-urls: http://{0}:2380\ninitial-cluster: {cluster}\n",
            host(node)
        );
        std::fs::write(lab.node(node).host_path("/etc/etcd/etcd.yaml"), text).unwrap();
        lab.shell(node, "echo ETCD_CONFIG_FILE=/etc/etcd/etcd.yaml >/etc/default/etcd; systemctl start --no-block etcd").unwrap();
    }
}

#[test]
fn the_package_with_its_defaults() {
    let (lab, user) = machines("package", 1);
    lab.shell(0, "systemctl start etcd").unwrap();
    wait_for(&user, "healthy", 1, "");
    lab.shell(0, "systemctl stop etcd").unwrap();
    follow(&user, &wait_for(&user, "quorum-lost", 1, "process-exited"));
    wait_for(&user, "healthy", 1, "");
    corrupt(&lab, 0);
    let report = wait_for(&user, "quorum-lost", 1, "db-");
    let dry_run = report["plan"]["steps"][0]["commands"][0].as_str().unwrap();
    user.expect(dry_run, 4, &["run the same command without `--dry-run`"]);
    user.expect(&dry_run.replace("--dry-run", "--yes"), 0, &[]);
    wait_for(&user, "healthy", 1, "");
    assert!(lab.shell(0, "etcdctl get key").unwrap().contains("kept"));
}

#[test]
fn names_that_only_the_nodes_resolve() {
    let (lab, mut user) = machines("names", 3);
    let hosts = String::from_iter(
        lab.nodes()
            .iter()
            .map(|it| format!("{} {}.etcd.invalid\n", it.address, it.name)),
    );
    for node in 0..3 {
        lab.shell(node, &format!("printf '{hosts}' >>/etc/hosts"))
            .unwrap();
    }
    start_cluster(&lab, "n{}.etcd.invalid");
    wait_for(&user, "healthy", 3, "");
    corrupt(&lab, 1);
    follow(&user, &wait_for(&user, "degraded", 3, "db-"));

    // Only the first node can now reach the third one's sshd.
    corrupt(&lab, 2);
    lab.shell(
        2,
        &format!(
            "iptables -I INPUT -p tcp --dport 22 ! -s {} -j REJECT",
            lab.node(0).address
        ),
    )
    .unwrap();
    lab.shell(
        0,
        "sed -i '/^DisableForwarding/d' /etc/ssh/sshd_config; systemctl restart ssh",
    )
    .unwrap();
    let report = wait_for(&user, "degraded", 3, "member-refused");
    assert!(!report["plan"].to_string().contains("--destroyed"));
    let command = report["plan"]["steps"][0]["commands"][0].as_str().unwrap();
    user.access = command
        .strip_prefix("kubectl etcd-health ")
        .unwrap()
        .to_owned();
    follow(&user, &wait_for(&user, "degraded", 3, "db-"));
    wait_for(&user, "healthy", 3, "");

    // etcd needs `initial-cluster` only for its first start, so people remove it.
    for node in 0..3 {
        lab.shell(
            node,
            "systemctl stop etcd; sed -i /^initial-cluster/d /etc/etcd/etcd.yaml",
        )
        .unwrap();
    }
    assert_eq!(
        wait_for(&user, "quorum-lost", 3, "process-exited")["observation"]["list_source"]["kind"],
        "files"
    );
}

#[test]
fn ipv6_addresses() {
    let (lab, mut user) = machines("ipv6", 3);
    let known_hosts = lab.directory().join("ssh/known_hosts");
    let mut keys = std::fs::read_to_string(&known_hosts).unwrap();
    for node in lab.nodes() {
        let address = format!("fd00:78::{}", node.index + 1);
        node.in_network([
            "ip",
            "address",
            "add",
            &format!("{address}/64"),
            "dev",
            "eth0",
            "nodad",
        ])
        .succeed();
        keys = keys.replace(
            &format!("{},", node.name),
            &format!("{},{address},", node.name),
        );
    }
    std::fs::write(known_hosts, keys).unwrap();
    lab.shell(
        0,
        "sed -i '/^DisableForwarding/d' /etc/ssh/sshd_config; systemctl restart ssh",
    )
    .unwrap();
    user.access += " --ssh-jump n1";
    start_cluster(&lab, "[fd00:78::{}]");
    wait_for(&user, "healthy", 3, "");
    corrupt(&lab, 1);
    follow(&user, &wait_for(&user, "degraded", 3, "db-"));
    wait_for(&user, "healthy", 3, "");
}
