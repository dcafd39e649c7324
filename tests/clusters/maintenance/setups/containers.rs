// SPDX-License-Identifier: Apache-2.0

//! Containers whose URLs are only valid in their own network.

use lab::assert_contains;
use serde_json::json;

use super::{Engines, follow, wait_for};

#[test]
fn a_compose_member_is_replaced() {
    let mut site = Engines::new("compose", 1);
    let mut file = json!({});
    for number in 1..=3 {
        let name = format!("etcd{number}");
        file["volumes"][&name] = json!({});
        file["services"][&name] = json!({
            "image": site.lab.image(), "restart": "always", "volumes": [format!("{name}:/data")], "ports": [format!("{number}2379:2379")],
            "command": format!("etcd --name {name} --data-dir /data --listen-client-urls http://0.0.0.0:2379 \
                --advertise-client-urls http://{name}:2379 --listen-peer-urls http://0.0.0.0:2380 \
                --initial-advertise-peer-urls http://{name}:2380 \
                --initial-cluster etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380"),
        });
    }
    site.compose(&file, &["up", "--detach"]);
    wait_for(&site.user, "healthy", 3, "");
    site.shell(0, "docker exec demo-etcd1-1 etcdctl put key kept");
    site.corrupt(0, "demo-etcd2-1", "/data");

    let (engine, address) = (site.user.access.clone(), site.lab.node(0).address);
    for access in [
        format!("{engine} --endpoints {address}:12379,{address}:22379,{address}:32379"),
        format!("{engine} --endpoints demo-etcd2-1"),
        format!("--endpoints {address}:12379 --ssh {{address}}"),
        "--ssh n1".to_owned(),
        engine,
    ] {
        site.user.access = access;
        let step = &wait_for(&site.user, "degraded", 3, "db-")["plan"]["steps"][0];
        assert_contains(&step["commands"][0], "node etcd2");
    }
    follow(&site.user, &wait_for(&site.user, "degraded", 3, "db-"));
    follow(
        &site.user,
        &wait_for(&site.user, "warning", 3, "compose-duplicate"),
    );
    for arguments in [
        &["up", "--detach"][..],
        &["up", "--detach", "--force-recreate"],
    ] {
        site.compose(&file, arguments);
        wait_for(&site.user, "healthy", 3, "");
    }
    assert_contains(
        &site.shell(0, "docker exec demo-etcd2-1 etcdctl get key"),
        "kept",
    );
    assert_eq!(site.shell(0, "docker ps --all --quiet").lines().count(), 3);
}

#[test]
fn a_single_container_and_its_limits() {
    let mut site = Engines::new("single", 1);
    let etcd = "$IMAGE etcd --data-dir /data --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://0.0.0.0:2379";
    site.shell(0, &format!("docker network create own; docker run -d --restart always --network own --name my-etcd -v data:/data {etcd}"));
    wait_for(&site.user, "healthy", 1, "");

    // Both have the same URLs and ids, and the healthy one must not hide the other.
    site.shell(
        0,
        &format!("docker run -d --network own --name small --memory 6m --memory-swap 6m {etcd}"),
    );
    site.user.expect(
        &site.user.health(""),
        2,
        &["2 separate etcd clusters", "--endpoints http://small:2379"],
    );
    site.user.access += " --endpoints http://small:2379";
    assert_contains(
        &wait_for(&site.user, "quorum-lost", 1, "process-oom")["findings"],
        "--memory 6m",
    );

    site.shell(0, "docker rm small; docker exec -d my-etcd sh -c 'for i in 1 2 3 4 5 6 7 8; do while :; do :; done & done; wait'; docker update --cpu-period 1000000 --cpu-quota 1000 my-etcd");
    (site.user.access, site.user.timeouts) = ("--ssh n1".to_owned(), Some(["1s", "2s"]));
    let report = wait_for(&site.user, "degraded", 1, "cpu-limit");
    site.shell(
        0,
        "docker update --cpu-quota -1 my-etcd; docker rm -f my-etcd",
    );
    assert_contains(&report["findings"][0]["cause"], "--cpu-quota 1000");
}

#[test]
fn servers_with_the_same_ids_are_kept_apart() {
    let mut site = Engines::new("alike", 2);
    let engines = [0, 1].map(|node| format!("--docker-host {}", site.lab.node(node).docker_host()));
    for (node, engine) in engines.iter().enumerate() {
        site.shell(node, "docker network create own; docker run -d --restart always --network own --name one -p 12379:2379 -v data:/data $IMAGE \
            etcd --data-dir /data --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://0.0.0.0:2379");
        site.user.access.clone_from(engine);
        wait_for(&site.user, "healthy", 1, "");
    }
    let user = &site.user;
    user.expect_health(
        &format!("--endpoints {}:12379", site.lab.node(0).address),
        2,
        &["are different processes"],
    );

    site.shell(1, "docker stop one");
    drop(user.run_until(&user.replace("restart default --yes"), "wait"));
    site.user.access.clone_from(&engines[0]);
    lab::assert_lacks(&wait_for(&site.user, "healthy", 1, "")["plan"], "resume");
    site.user.expect(
        &site.user.replace("resume"),
        3,
        &["may be another cluster with the same ids"],
    );

    site.shell(
        0,
        &format!(
            "cd /var/lib; {} >log 2>&1 & echo $! >pid",
            site.lab.binaries().etcd.display()
        ),
    );
    site.user.access = "--ssh n1".to_owned();
    assert_contains(
        &wait_for(&site.user, "healthy", 1, ""),
        "were not checked (one)",
    );
    site.shell(0, "kill -STOP $(cat /var/lib/pid)");
    site.user.timeouts = Some(["2s", "2s"]);
    wait_for(&site.user, "quorum-lost", 1, "process-paused");
}
