// SPDX-License-Identifier: Apache-2.0

//! Stands in for the calls of Talos 1.12's machined. A message's field 1 is left for apid's metadata.

use std::fs;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use serde_json::{Value, json};
use tonic::Status;

use super::node::{DATA, Machine, Request};
use super::wire::{Message, message};

pub type Messages = BoxStream<'static, Message>;

const RESOURCES: [&str; 4] = [
    "Members.cluster.talos.dev",
    "EtcdSpecs.etcd.talos.dev",
    "MachineTypes.config.talos.dev",
    "VolumeStatuses.block.talos.dev",
];

fn many(messages: impl IntoIterator<Item = Message>) -> Messages {
    stream::iter(Vec::from_iter(messages)).boxed()
}

fn unknown(error: impl ToString) -> Status {
    Status::unknown(error.to_string().replace("No such file", "no such file"))
}

/// Sends what `reader` has. With the fault `cut-METHOD`, the stream ends early without an error.
fn data(
    machine: &Machine,
    method: &str,
    bytes: u64,
    reader: impl std::io::Read + Send + 'static,
) -> Messages {
    let is_cut = machine.has(&format!("cut-{}", method.to_lowercase()));
    let mut reader = reader.take(if is_cut { bytes / 2 } else { bytes });
    let parts = std::iter::from_fn(move || {
        let mut part = Vec::new();
        reader.by_ref().take(32 << 10).read_to_end(&mut part).ok()?;
        (!part.is_empty()).then(|| message().with(2, part))
    });
    stream::iter(parts).boxed()
}

/// The path and everything below it, with relative names.
fn walk(root: &Path) -> Result<Vec<(PathBuf, String)>, Status> {
    let is_file = fs::metadata(root).map_err(unknown)?.is_file();
    let name = if is_file {
        root.file_name().unwrap().display().to_string()
    } else {
        ".".to_owned()
    };
    let (mut found, mut next) = (vec![(root.to_owned(), name)], 0);
    while let Some((path, _)) = found.get(next).cloned() {
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            let name = entry
                .path()
                .strip_prefix(root)
                .unwrap()
                .display()
                .to_string();
            found.push((entry.path(), name));
        }
        next += 1;
    }
    Ok(found)
}

pub async fn call(
    machine: Arc<Machine>,
    method: String,
    requests: Vec<Message>,
) -> Result<Messages, Status> {
    let request = requests.first().cloned().unwrap_or_default();
    if method.starts_with("Etcd") && machine.has("worker") {
        return Err(Status::unimplemented(
            "etcd is only available on control plane nodes",
        ));
    }
    let bytes = |bytes: Vec<u8>| {
        data(
            &machine,
            &method,
            bytes.len() as u64,
            std::io::Cursor::new(bytes),
        )
    };
    let answer = match &*method {
        "Version" => message().with(2, message().with(1, "v1.12.6")),
        "/cosi.resource.State/List" => return Ok(many(resources(&machine, &request.text(2)))),
        "/cosi.resource.State/Get" => resources(&machine, &request.text(2)).remove(0),
        "ServiceList" => {
            let state = machine.state.lock().unwrap();
            let event = |(state, text, at): &(&str, String, u64)| {
                message()
                    .with(1, text)
                    .with(2, state)
                    .with(3, message().number(1, *at))
            };
            let events = message().all(1, state.events.iter().map(event));
            let service = message()
                .with(1, "etcd")
                .with(2, state.events.last().map_or("", |it| it.0));
            message().with(2, service.with(3, events).with(4, message().number(1, 1)))
        }
        "Processes" => {
            let init = message().number(1, 1).with(3, "S").with(8, "init");
            let etcd = machine.process().map(|(id, state, words)| {
                let process = message().number(1, id).with(3, state);
                process.with(9, "/usr/local/bin/etcd").with(10, words)
            });
            message().with(2, init).all(2, etcd)
        }
        "Mounts" => {
            let mount = message().with(1, "/dev/sda6").number(2, 20u64 << 30);
            message().with(2, mount.number(3, 10u64 << 30).with(4, "/var"))
        }
        "Logs" => {
            let log = fs::read_to_string(machine.path("/log"))
                .map_err(|_| unknown("log \"etcd\" was not registered"))?;
            let lines = Vec::from_iter(log.split_inclusive('\n'));
            let tail = lines[lines.len().saturating_sub(request.get(5).0 as usize)..].concat();
            return Ok(bytes(machine.as_on_node(&tail).into_bytes()));
        }
        "Dmesg" => {
            let lines = machine.state.lock().unwrap().kernel_log.clone();
            return Ok(many(lines.iter().map(|it| {
                message().with(2, format!("user: warning: [talos] {it}\n"))
            })));
        }
        "List" => {
            let files = walk(&machine.path(&request.text(1)))?
                .into_iter()
                .filter_map(|(path, name)| {
                    let stat = fs::metadata(path).ok()?;
                    let mode = stat.mode() & 0o777 | u32::from(stat.is_dir()) << 31;
                    let file = message()
                        .with(2, &name)
                        .number(3, stat.len())
                        .number(4, mode);
                    Some(
                        file.number(5, stat.mtime())
                            .number(6, stat.is_dir())
                            .with(9, name),
                    )
                });
            return Ok(many(files));
        }
        "Read" => {
            machine.state.lock().unwrap().reads.push(request.text(1));
            let file = fs::File::open(machine.path(&request.text(1))).map_err(unknown)?;
            return Ok(data(&machine, &method, file.metadata()?.len(), file));
        }
        "Copy" => {
            machine.state.lock().unwrap().reads.push(request.text(1));
            let files = walk(&machine.path(&request.text(1)))?;
            let pack = move || {
                let mut archive = tar::Builder::new(flate2::write::GzEncoder::new(
                    Vec::new(),
                    flate2::Compression::fast(),
                ));
                archive.sparse(false);
                for (path, name) in files.iter().filter(|it| it.1 != ".") {
                    archive.append_path_with_name(path, name)?;
                }
                archive.into_inner()?.finish()
            };
            return Ok(bytes(
                tokio::task::spawn_blocking(pack)
                    .await
                    .unwrap()
                    .map_err(unknown)?,
            ));
        }
        "EtcdStatus" => {
            let it = machine.etcd().await.status().await.map_err(unknown)?;
            let status = message()
                .with(1, it.version)
                .number(2, it.db_size_bytes)
                .number(3, it.db_size_in_use_bytes);
            let status = status
                .number(4, it.leader.0)
                .number(5, it.raft_index)
                .number(6, it.raft_term);
            let status = status
                .number(7, it.raft_applied_index)
                .all(8, it.errors)
                .number(9, it.is_learner);
            message().with(
                2,
                status
                    .number(10, it.header.member_id.0)
                    .with(11, it.storage_version),
            )
        }
        "EtcdMemberList" => {
            let etcd = machine.etcd().await;
            etcd.read(/* serializable */ false).await.map_err(unknown)?;
            let (_, members) = etcd.member_list(false).await.map_err(unknown)?;
            message().all(
                3,
                members.into_iter().map(|it| {
                    let member = message()
                        .number(2, it.id.0)
                        .with(3, it.name)
                        .all(4, it.peer_urls);
                    member.all(5, it.client_urls).number(6, it.is_learner)
                }),
            )
        }
        "EtcdAlarmDisarm" => {
            let etcd = machine.etcd().await;
            for alarm in etcd.alarms().await.map_err(unknown)? {
                etcd.disarm(alarm).await.map_err(unknown)?;
            }
            message()
        }
        "EtcdDefragment" => machine
            .etcd()
            .await
            .defragment()
            .await
            .map(|()| message())
            .map_err(unknown)?,
        "EtcdRemoveMemberByID" => {
            let id = model::MemberId(request.get(1).0);
            machine
                .etcd()
                .await
                .member_remove(id)
                .await
                .map(|_| message())
                .map_err(unknown)?
        }
        "EtcdSnapshot" => {
            let (mut parts, mut whole) = (
                machine.etcd().await.snapshot().await.map_err(unknown)?,
                Vec::new(),
            );
            while let Some((part, _)) = parts.next().await.map_err(unknown)? {
                whole.extend(part);
            }
            whole[5000] ^= u8::from(machine.has("alter-snapshot"));
            return Ok(bytes(whole));
        }
        "EtcdRecover" => {
            let snapshot = Vec::from_iter(requests.iter().flat_map(|it| it.get(2).1.0));
            fs::write(machine.path("/var/lib/etcd.snapshot"), snapshot).map(|()| message())?
        }
        "Bootstrap" if fs::read_dir(machine.path(DATA))?.next().is_some() => {
            return Err(Status::already_exists("etcd data directory is not empty"));
        }
        "Bootstrap" => {
            machine.request(Request::Bootstrap {
                recovers: request.get(1).0 == 1,
            });
            message()
        }
        "Events" => {
            let event = |kind, data: Message| {
                let any = message()
                    .with(1, format!("talos/runtime/machine.{kind}"))
                    .with(2, data);
                message().with(2, any).with(4, "actor")
            };
            let stop = event("TaskEvent", message().with(1, "stopAllServices"));
            let ready = event(
                "MachineStatusEvent",
                message().number(1, 4).with(2, message().number(1, 1)),
            );
            return Ok(many([message(), stop, ready])
                .chain(stream::pending())
                .boxed());
        }
        "Reset" | "Reboot" => {
            let (label, has_partition) = (request.get(3).1.text(1), machine.has("partition"));
            if label == "ETCD" && !has_partition {
                return Err(unknown("failed to reset: volume \"ETCD\" has no location"));
            }
            assert!(
                method == "Reboot"
                    || request.get(1).0 == 0 && request.get(2).0 == 1 && !label.is_empty(),
                "a reset would wipe the machine"
            );
            machine.request(Request::Reboot {
                wipes: label == if has_partition { "ETCD" } else { "EPHEMERAL" },
            });
            if label == "EPHEMERAL" {
                machine.set("var-erased", true);
            }
            message().with(2, "actor")
        }
        _ => {
            return Err(Status::unimplemented(format!(
                "the stand-in lacks {method}"
            )));
        }
    };
    Ok(many([answer]))
}

/// The messages of COSI's `State`, which have a resource in field 1.
fn resources(machine: &Machine, kind: &str) -> Vec<Message> {
    let resource = |namespace: &str, id: &str, spec: Message| {
        let metadata = message()
            .with(1, namespace)
            .with(2, kind)
            .with(3, id)
            .with(4, "1")
            .with(6, "running");
        let metadata = metadata.with(7, message()).with(8, message());
        message().with(1, message().with(1, metadata).with(2, spec))
    };
    let one = |id: &str, spec: Value| resource("lab", id, message().with(2, spec.to_string()));
    let kind_of = |it: &Machine| {
        ["worker", "init"]
            .into_iter()
            .find(|name| it.has(name))
            .unwrap_or("controlplane")
    };
    match RESOURCES.iter().position(|it| *it == kind) {
        None => Vec::from_iter(RESOURCES.map(|name| {
            let definition = message().with(1, name).with(2, name).with(3, "lab");
            resource("meta", &name.to_lowercase(), message().with(1, definition))
        })),
        Some(0) => Vec::from_iter(machine.peers().iter().filter(|_| !machine.has("no-discovery")).map(|it| {
            let host = &it.host;
            one(&host.name, json!({"hostname": host.name, "addresses": [host.address], "machineType": kind_of(it)}))
        })),
        Some(1) => {
            let (host, image) = (&machine.host, format!("registry.k8s.io/etcd:v{}", machine.binaries.version));
            vec![one("etcd", json!({"name": host.name, "advertisedAddresses": [host.address], "image": image, "extraArgs": machine.extra_arguments()}))]
        }
        Some(2) => vec![one("machine-type", json!(kind_of(machine)))],
        _ if machine.has("partition") => vec![one("ETCD", json!({"type": "partition", "location": "/dev/sda7"}))],
        _ => vec![one("ETCD", json!({"type": "directory"}))],
    }
}
