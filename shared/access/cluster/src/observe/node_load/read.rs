// SPDX-License-Identifier: Apache-2.0

//! Measures the load of a member's process and node with the node helper.

use std::time::Duration;

use machine::Machine;
use model::{MemberObservation, NodeLoad};

use super::counters::{CounterInterval, Counters};
use super::paths::{CounterPaths, block_device_directory, cpu_groups, describe_process_owner};
use crate::access::running_servers;

/// Reads the counters twice, about `window` apart.
pub async fn measure(
    machine: &dyn Machine,
    member: &MemberObservation,
    window: Duration,
) -> Option<NodeLoad> {
    let window_end = tokio::time::sleep(window);
    let counter_paths = find_counter_paths(machine, member).await?;
    let paths = counter_paths.files();
    let command = node_helper::Command::counters(&Vec::from_iter(paths.iter().map(String::as_str)));
    let read = async || {
        let output = machine.call(&command).await.ok()?;
        Some(Counters::parse(&String::from_utf8_lossy(&output)))
    };
    let before = read().await?;
    // Keep the readings at least half a window apart, even if the first one was slow.
    tokio::join!(window_end, tokio::time::sleep(window / 2));
    let mut load = CounterInterval::new(before, read().await?)?.node_load(&counter_paths);
    if let Some(writer) = &mut load.top_writer {
        let path = format!("/proc/{}/cgroup", writer.pid);
        let (cgroups, pods) = tokio::join!(machine.read_text(&path), machine.list("/var/log/pods"));
        writer.owner =
            describe_process_owner(&cgroups.unwrap_or_default(), &pods.unwrap_or_default());
    }
    Some(load)
}

/// Finds the member's process, its cgroups and the device of its WAL.
async fn find_counter_paths(
    machine: &dyn Machine,
    member: &MemberObservation,
) -> Option<CounterPaths> {
    let listed = diagnosis::view::Target::new(member.listed.as_ref(), member.process.as_ref());
    let mut servers = running_servers(machine).await.ok()?;
    // Containers in separate networks can have the same settings.
    if let Some(id) = member
        .process
        .as_ref()
        .filter(|_| servers.len() > 1)
        .and_then(|it| it.id.as_ref())
    {
        servers.sort_by_key(|server| {
            server.pid.to_string() != *id && !(id.len() == 64 && server.cgroups.contains(id))
        });
    }
    let by_url = servers.iter().find(|server| {
        let urls = server.config.urls("initial-advertise-peer-urls");
        urls.iter().any(|url| listed.peer_urls.contains(url))
    });
    let by_name = servers
        .iter()
        .find(|server| server.config.get("name") == Some(listed.name.as_str()));
    let (pid, config) = match by_url.or(by_name) {
        Some(server) => (server.pid, &server.config),
        // etcd is embedded in the k3s process, which rewrites its command line and so has several names.
        None => {
            let names = ["k3s", "k3s server", "k3s-server"];
            let ids = machine.process_ids(&names).await.ok()?;
            (*ids.first()?, &member.process.as_ref()?.config)
        }
    };
    let mut directories = ["wal-dir", "data-dir"]
        .into_iter()
        .filter_map(|flag| config.get(flag));
    let directory = directories.find(|path| !path.is_empty()).unwrap_or(".");
    // Resolve the directory as etcd sees it, because etcd may run in a container.
    let base = if directory.starts_with('/') {
        "root"
    } else {
        "cwd"
    };
    let path = format!("/proc/{pid}/{base}/{directory}");
    let text = async |path: String| machine.read_text(&path).await.unwrap_or_default();
    let (real_directory, etcd_mounts, cgroups, mounts) = tokio::join!(
        machine.real_path(&path),
        text(format!("/proc/{pid}/mountinfo")),
        text(format!("/proc/{pid}/cgroup")),
        text("/proc/self/mountinfo".to_owned()),
    );
    let directory = real_directory.as_deref().unwrap_or(directory);
    Some(CounterPaths {
        pid,
        device: block_device_directory(directory, &etcd_mounts),
        cpu_groups: cpu_groups(&cgroups, &mounts),
    })
}
