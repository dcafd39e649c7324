// SPDX-License-Identifier: Apache-2.0

//! The settings of five public tutorials. The lab's etcd stands in for their images and downloads.

use serde_json::json;

use super::{CORRUPT, Engines, follow, machines, wait_for};

/// etcd's "Run etcd clusters inside containers": a bridged container on each host, with the host's address.
#[test]
fn etcd_container_guide() {
    let site = Engines::new("guide", 3);
    let cluster = Vec::from_iter(
        site.lab
            .nodes()
            .iter()
            .map(|it| format!("{}=http://{}:2380", it.name, it.address)),
    )
    .join(",");
    for node in site.lab.nodes() {
        // The lab's engines add no NAT rules themselves.
        site.shell(node.index, &format!("iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE; docker network create own; \
            docker run -d --network own -p 2379:2379 -p 2380:2380 -v /var/lib/data:/etcd-data --name etcd $IMAGE \
            /usr/local/bin/etcd --data-dir=/etcd-data --name {} --initial-advertise-peer-urls http://{1}:2380 \
            --listen-peer-urls http://0.0.0.0:2380 --advertise-client-urls http://{1}:2379 \
            --listen-client-urls http://0.0.0.0:2379 --initial-cluster {cluster}", node.name, node.address));
    }
    for _ in site.lab.nodes() {
        follow(
            &site.user,
            &wait_for(&site.user, "warning", 3, "restart-policy"),
        );
    }
    wait_for(&site.user, "healthy", 3, "");
    site.corrupt(1, "etcd", "/etcd-data");
    follow(&site.user, &wait_for(&site.user, "degraded", 3, "db-"));
    wait_for(&site.user, "healthy", 3, "");
}

/// Patroni's Compose demo: an entrypoint script adds the client URL, and the data is in no volume.
#[test]
fn patroni() {
    let site = Engines::new("patroni", 1);
    site.shell(0, r#"echo 'exec "$@" -advertise-client-urls "http://$HOSTNAME:2379"' >/var/lib/entrypoint.sh"#);
    let mut file = json!({});
    for name in ["etcd1", "etcd2", "etcd3"] {
        file["services"][name] = json!({
            "image": site.lab.image(), "container_name": format!("demo-{name}"), "hostname": name,
            "entrypoint": ["/bin/sh", "/entrypoint.sh"], "volumes": ["/var/lib/entrypoint.sh:/entrypoint.sh"],
            "command": format!("etcd --name {name} --initial-advertise-peer-urls http://{name}:2380"),
            "environment": ["ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380", "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379",
                "ETCD_INITIAL_CLUSTER=etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380"],
        });
    }
    site.compose(&file, &["up", "--detach"]);
    wait_for(&site.user, "healthy", 3, "");
    site.corrupt(0, "demo-etcd3", "/etcd3.etcd");
    follow(&site.user, &wait_for(&site.user, "degraded", 3, "db-"));
    follow(
        &site.user,
        &wait_for(&site.user, "warning", 3, "compose-duplicate"),
    );
    site.compose(&file, &["up", "--detach"]);
    wait_for(&site.user, "healthy", 3, "");
}

/// Milvus's standalone Compose file: one member that advertises a loopback address and publishes no port.
#[test]
fn milvus() {
    let site = Engines::new("milvus", 1);
    let file = json!({"services": {"etcd": {
        "image": site.lab.image(), "container_name": "milvus-etcd", "volumes": ["/var/lib/volumes/etcd:/etcd"],
        "command": "etcd -advertise-client-urls=http://127.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379 --data-dir /etcd",
    }}});
    site.compose(&file, &["up", "--detach"]);
    wait_for(&site.user, "healthy", 1, "");
    site.user.expect(&site.user.replace("snapshot"), 0, &[]);
    site.corrupt(0, "milvus-etcd", "/etcd");
    wait_for(&site.user, "quorum-lost", 1, "db-");
}

/// Kubernetes The Hard Way: a unit with flags, all on 127.0.0.1.
#[test]
fn the_hard_way() {
    let (lab, user) = machines("hardway", 1);
    let (peer, client) = ("http://127.0.0.1:2380", "http://127.0.0.1:2379");
    let unit = format!(
        "[Service]\nType=notify\nRestart=on-failure\nRestartSec=5\nExecStart=/usr/bin/etcd --name controller \
        --initial-advertise-peer-urls {peer} --listen-peer-urls {peer} --listen-client-urls {client} \
        --advertise-client-urls {client} --initial-cluster controller={peer} --data-dir=/var/lib/etcd\n"
    );
    std::fs::write(
        lab.node(0).host_path("/etc/systemd/system/etcd.service"),
        unit,
    )
    .unwrap();
    lab.shell(0, "systemctl daemon-reload; systemctl start etcd")
        .unwrap();
    wait_for(&user, "healthy", 1, "");
    lab.shell(
        0,
        &format!(
            "systemctl stop etcd; cd /var/lib/etcd; {CORRUPT}; systemctl start --no-block etcd"
        ),
    )
    .unwrap();
    wait_for(&user, "quorum-lost", 1, "db-");
}

/// etcd's Procfile: three plain processes on one machine, with default data directories.
#[test]
fn procfile() {
    let (lab, user) = machines("procfile", 1);
    lab.shell(0, "cd /var/lib/etcd; at=http://127.0.0.1; for i in 1 2 3; do \
        etcd --name infra$i --listen-client-urls $at:${i}2379 --advertise-client-urls $at:${i}2379 \
        --listen-peer-urls $at:${i}2380 --initial-advertise-peer-urls $at:${i}2380 \
        --initial-cluster infra1=$at:12380,infra2=$at:22380,infra3=$at:32380 >log$i 2>&1 & echo $! >pid$i; done").unwrap();
    wait_for(&user, "healthy", 3, "");
    lab.shell(
        0,
        "pid=$(cat /var/lib/etcd/pid2); while kill $pid; do sleep 1; done",
    )
    .unwrap();
    let report = wait_for(&user, "degraded", 3, "member-refused");
    let step = report["plan"]["steps"][0].to_string();
    lab::assert_contains(&step, "infra2");
    lab::assert_lacks(&step, "@127.0.0.1");
    lab::assert_lacks(&step, "ssh 127.0.0.1");
}
