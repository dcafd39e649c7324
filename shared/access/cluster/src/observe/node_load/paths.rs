// SPDX-License-Identifier: Apache-2.0

//! Locates the kernel's counter files for one process, and names the pod, container or unit of a process.

pub(super) struct CounterPaths {
    pub pid: u32,
    /// The directory of the write-ahead log's device in `/sys`.
    pub device: Option<String>,
    /// The process's cgroup and its ancestors. Empty if the CPU controller is not mounted.
    pub cpu_groups: Vec<Cgroup>,
}

pub(super) struct Cgroup {
    /// The path within the cgroup hierarchy. `directory` is where that path is mounted.
    pub name: String,
    pub directory: String,
}

impl CounterPaths {
    /// Lists the files to read, as arguments of the node helper's `counters` command.
    pub fn files(&self) -> Vec<String> {
        let mut paths = Vec::new();
        let mut add = |directory: &str, files: &[&str]| {
            paths.extend(files.iter().map(|file| format!("{directory}/{file}")));
        };
        add("/proc", &["uptime", "stat"]);
        add("/proc/pressure", &["io", "memory"]);
        let process = format!("/proc/{}", self.pid);
        add(&process, &["stat", "task/*/schedstat"]);
        if let Some(device) = &self.device {
            // If the device is a partition, `..` is its disk.
            add(device, &["stat", "uevent", "../stat", "../uevent"]);
        }
        for group in &self.cpu_groups {
            add(
                &group.directory,
                &[
                    "cpu.stat",
                    "cpu.max",
                    "io.stat",
                    "io.max",
                    "memory.max",
                    "memory.high",
                ],
            );
            add(&group.directory, &["cpu.cfs_quota_us", "cpu.cfs_period_us"]);
        }
        add("/proc", &["*/io", "*/comm"]);
        paths
    }
}

struct Mount<'a> {
    device: &'a str,
    /// The directory of the file system that appears at `mount_point`.
    root: &'a str,
    mount_point: String,
    fs_type: &'a str,
    options: &'a str,
}

/// Parses mountinfo: `ID PARENT DEVICE ROOT MOUNT_POINT … - TYPE SOURCE OPTIONS`, where `\040` is a space.
fn mounts(text: &str) -> impl Iterator<Item = Mount<'_>> {
    text.lines().filter_map(|line| {
        let (head, tail) = line.split_once(" - ")?;
        let (mut head, mut tail) = (head.split(' '), tail.split(' '));
        Some(Mount {
            device: head.nth(2)?,
            root: head.next()?,
            mount_point: head.next()?.replace("\\040", " "),
            fs_type: tail.next()?,
            options: tail.nth(1)?,
        })
    })
}

/// Returns the rest of `path` if it is in `directory`.
fn strip_directory<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(directory.trim_end_matches('/'))?;
    (rest.is_empty() || rest.starts_with('/')).then_some(rest)
}

/// Returns the `/sys` directory of the block device that holds `path`.
pub(super) fn block_device_directory(path: &str, mountinfo: &str) -> Option<String> {
    let containing_mounts =
        mounts(mountinfo).filter(|mount| strip_directory(path, &mount.mount_point).is_some());
    let closest = containing_mounts.max_by_key(|mount| mount.mount_point.len())?;
    Some(format!("/sys/dev/block/{}", closest.device))
}

/// Returns a process's CPU cgroup and its visible ancestors. `cgroups` is the text of
/// `/proc/PID/cgroup`, whose lines are `ID:CONTROLLERS:PATH`. The line for cgroup v2 has no controllers.
pub(super) fn cpu_groups(cgroups: &str, mountinfo: &str) -> Vec<Cgroup> {
    let has_cpu = |list: &str| list.split(',').any(|controller| controller == "cpu");
    let lines = cgroups.lines().filter_map(|line| line.split_once(':'));
    let entries = Vec::from_iter(lines.filter_map(|(_id, rest)| rest.split_once(':')));
    let v1_entry = entries.iter().find(|(list, _)| has_cpu(list));
    let v2_entry = entries.iter().find(|(list, _)| list.is_empty());
    let mount = mounts(mountinfo).find(|mount| match v1_entry {
        Some(_) => mount.fs_type == "cgroup" && has_cpu(mount.options),
        None => mount.fs_type == "cgroup2",
    });
    let (Some((_, path)), Some(mount)) = (v1_entry.or(v2_entry), mount) else {
        return Vec::new();
    };
    // For `/a/b`, the names are `/a/b`, `/a` and the root, which is empty.
    let own_name = path.trim_end_matches('/');
    let names = std::iter::successors(Some(own_name), |&name| Some(name.rsplit_once('/')?.0));
    let group = |name: &str| {
        let below_root = strip_directory(name, mount.root)?;
        Some(Cgroup {
            name: name.to_owned(),
            directory: format!("{}{below_root}", mount.mount_point),
        })
    };
    names.filter_map(group).collect()
}

/// Names the pod, container or unit of a process, given the text of `/proc/PID/cgroup`. `pod_logs`
/// holds the kubelet's log directories, `NAMESPACE_POD_UID`. A pod's cgroup has the same UID.
pub(super) fn describe_process_owner(cgroups: &str, pod_logs: &[String]) -> Option<String> {
    // The systemd cgroup driver writes the UID's dashes as underscores.
    let with_dashes = cgroups.replace('_', "-");
    let mut pods = pod_logs.iter().filter_map(|name| name.rsplit_once('_'));
    if let Some((pod, _)) = pods.find(|(_, uid)| with_dashes.contains(&format!("pod{uid}"))) {
        return Some(format!("pod {}", pod.replacen('_', "/", 1)));
    }
    // A container id has 64 hex digits, of which Docker shows 12.
    let mut words = cgroups.split(|c: char| !c.is_ascii_hexdigit());
    if let Some(id) = words.find(|word| word.len() == 64) {
        return Some(format!("container {id:.12}"));
    }
    let mut names = cgroups.rsplit(['/', '\n']);
    let unit = names.find(|name| name.ends_with(".service") || name.ends_with(".scope"))?;
    Some(format!("unit {unit}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n\
        2 1 8:16 / /var/lib/etcd rw shared:1 - xfs /dev/sdb rw\n\
        3 1 0:9 / /v2 rw - cgroup2 none rw\n\
        4 1 0:10 / /set rw - cgroup none rw,cpuset\n\
        5 1 0:11 /a /v1 rw - cgroup none rw,cpu,cpuacct\n";

    #[test]
    fn the_device_is_that_of_the_closest_mount() {
        assert_eq!(
            block_device_directory("/var/lib/etcd", MOUNTS).unwrap(),
            "/sys/dev/block/8:16"
        );
        assert_eq!(
            block_device_directory("/var/lib/etcd2", MOUNTS).unwrap(),
            "/sys/dev/block/8:1"
        );
    }

    #[test]
    fn limits_are_looked_for_in_every_visible_cgroup_above() {
        let directories = |cgroups, mounts| {
            Vec::from_iter(
                cpu_groups(cgroups, mounts)
                    .into_iter()
                    .map(|group| group.directory),
            )
        };
        assert_eq!(
            directories("0::/a/b\n", MOUNTS),
            ["/v2/a/b", "/v2/a", "/v2"]
        );
        assert_eq!(
            directories("1:cpu,cpuacct:/a/b\n0::/c\n", MOUNTS),
            ["/v1/b", "/v1"]
        );
        assert!(directories("1:cpu:/a\n0::/c\n", "3 1 0:9 / /v2 rw - cgroup2 none rw").is_empty());
    }

    #[test]
    fn a_process_is_named_by_its_pod_container_or_unit() {
        let (pods, id) = (["shop_db-0_12-34".to_owned()], "ab".repeat(32));
        for (cgroup, expected) in [
            (
                format!("0::/kubepods-pod12_34.slice/cri-{id}.scope"),
                Some("pod shop/db-0"),
            ),
            (
                format!("0::/system.slice/docker-{id}.scope"),
                Some("container abababababab"),
            ),
            (
                "0::/system.slice/backup.service\n".to_owned(),
                Some("unit backup.service"),
            ),
            ("0::/\n".to_owned(), None),
        ] {
            assert_eq!(describe_process_owner(&cgroup, &pods).as_deref(), expected);
        }
    }
}
