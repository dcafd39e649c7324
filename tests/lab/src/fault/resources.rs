// SPDX-License-Identifier: Apache-2.0

//! Faults in a member's port, disk, quota or stored values.

use super::bolt::Bolt;
use super::change::{db, edit_stopped, label};
use super::disk::{Limits, limit_writes, put_data_on_loop};
use super::fault_type::Fault;
use super::settled;
use crate::error::LabError;
use crate::process;
use crate::wait::{self, PATIENCE};

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        name: "port-taken",
        what: "another process listens on the client port",
        apply: |_, node| {
            node.stop_etcd()?;
            let pid = node
                .in_network(["socat", "TCP-LISTEN:2379,fork,reuseaddr", "PIPE"])
                .detach(&node.folder().join("var-log/port-taken.log"))?;
            process::note(&node.lab, &label(node, "port"), pid)?;
            wait::until("the other process to listen", PATIENCE, || {
                let listening = node.in_network(["ss", "-Hltn", "sport = :2379"]).ok()?;
                wait::require(!listening.trim().is_empty(), "no listener")
            })?;
            node.start_etcd()
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "datadir-not-writable",
        what: "etcd runs as a user who cannot write to the data directory",
        apply: |lab, node| {
            // RKE can run etcd under a user (`--user uid:gid`); here the folder stayed root's.
            // The key stays readable for that user, so that the data folder is what fails.
            node.run(["chmod", "-R", "a+rX", "/etc/kubernetes"])?.ok()?;
            node.run(["chmod", "0755", "/var/lib/etcd"])?.ok()?;
            lab.container_for(node).user("52034:52034").run(node)
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "disk-read-only",
        what: "the file system of the data directory is read-only",
        apply: |_, node| {
            node.stop_etcd()?;
            node.run(["mount", "--bind", "/var/lib/etcd", "/var/lib/etcd"])?
                .ok()?;
            node.run(["mount", "-o", "remount,bind,ro", "/var/lib/etcd"])?
                .ok()?;
            node.start_etcd()
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "disk-full",
        what: "the file system of the data directory is full",
        apply: |_, node| {
            node.stop_etcd()?;
            put_data_on_loop(node, 192)?;
            // Until it fails, and then the last blocks, too.
            for block in ["1M", "4k"] {
                let filler = format!("of=/var/lib/etcd/filler-{block}");
                let size = format!("bs={block}");
                node.run([
                    "dd",
                    "if=/dev/zero",
                    &filler,
                    &size,
                    "oflag=append",
                    "conv=notrunc",
                ])?
                .try_it();
            }
            node.start_etcd()
        },
        settled: |_, node| settled::log_says(node, &["no space left on device"]),
    },
    Fault {
        name: "slow-disk",
        what: "each write to the data directory takes one second",
        apply: |lab, node| {
            node.stop_etcd()?;
            let device = put_data_on_loop(node, 512)?;
            node.start_etcd()?;
            settled::does_answer(lab, node)?;
            limit_writes(
                node,
                &device,
                Some(&Limits {
                    bytes: 40_000,
                    operations: 1,
                }),
            )
        },
        settled: |lab, node| {
            settled::write_keys(lab, node, 20)?;
            // Once is a hiccup; etcd's word for the disk itself, twice.
            settled::log_says_often(node, &["sync duration of", "slow fdatasync"], 2)
        },
    },
    Fault {
        name: "nospace-alarm",
        what: "one member's database has reached its quota, so the NOSPACE alarm blocks all writes",
        apply: |lab, node| {
            lab.container_for(node)
                .flag("quota-backend-bytes", "65536")
                .run(node)?;
            settled::does_answer(lab, node)
        },
        settled: |lab, node| {
            wait::until("the alarm", PATIENCE, || {
                // The write that finds the quota exceeded raises the alarm; it fails itself.
                let put = lab.etcdctl_on([node]).args(["put", "lab-over-quota", "x"]);
                let put = put.done()?;
                let alarms = lab.etcdctl_on([node]).args(["alarm", "list"]).ok()?;
                wait::require(
                    alarms.contains("NOSPACE"),
                    format!("{alarms}{}", put.stderr),
                )
            })
        },
    },
    Fault {
        name: "diverged-data",
        what: "one value differs from the other members' (HashKV differs)",
        apply: |_, node| {
            edit_stopped(node, &db(node), |bytes| {
                let mut bolt = Bolt::open(bytes)?;
                let values = bolt.values(bolt.bucket(b"key")?)?;
                let bytes = bolt.bytes();
                let place = values
                    .into_iter()
                    .find_map(|value| {
                        let inside = bytes.get(value.clone())?;
                        let at = inside
                            .windows(VALUE.len())
                            .position(|window| window == VALUE)?;
                        Some(value.start + at + VALUE.len() - 3)
                    })
                    .ok_or_else(|| LabError::value("the lab's own key is not in the database"))?;
                // Pages have no checksums: bbolt cannot tell.
                bytes[place] = b'7';
                Ok(())
            })
        },
        settled: settled::does_answer,
    },
];

/// The specification of a key that is written once; its revision is the live one.
const VALUE: &[u8] = b"\"spec\":\"0001-0-0001-0-";
