// SPDX-License-Identifier: Apache-2.0

//! Builds the Docker create requests of a rehearsal's containers.

use serde_json::{Value, json};

use super::certificates::{CA_FILE, CERT_FILE, KEY_FILE};
use super::names;

/// The mount point of a member's volume.
pub const DATA_MOUNT_POINT: &str = "/var/lib/kubectl-etcd-rehearsal";
/// The data directory is below the mount point, so that a restore can create it.
pub const DATA_DIR: &str = "/var/lib/kubectl-etcd-rehearsal/etcd";
/// The mount point of the snapshot's volume.
pub(crate) const SNAPSHOT_MOUNT_POINT: &str = "/kubectl-etcd-snapshot";
/// etcd's default ports, used within the Docker network.
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

pub struct MemberContainerSpec<'a> {
    /// The rehearsal's id.
    pub id: &'a str,
    /// The member's number, starting at 1.
    pub number: usize,
    /// The number of members.
    pub count: usize,
    /// The published client port on 127.0.0.1.
    pub port: u16,
    pub image: &'a str,
    /// The flags copied from the real cluster.
    pub flags: &'a [(String, String)],
}

pub fn client_url(id: &str, number: usize) -> String {
    format!("https://{}:{CLIENT_PORT}", names::member(id, number))
}

pub fn peer_url(id: &str, number: usize) -> String {
    format!("https://{}:{PEER_PORT}", names::member(id, number))
}

pub fn initial_cluster(id: &str, count: usize) -> String {
    (1..=count)
        .map(|number| format!("{}={}", names::member(id, number), peer_url(id, number)))
        .collect::<Vec<_>>()
        .join(",")
}

pub fn initial_cluster_token(id: &str) -> String {
    format!("rehearsal-{id}")
}

/// Returns a volume mount. `NoCopy` stops Docker from filling the volume with the image's files.
pub fn mount(volume: &str, target: &str) -> Value {
    json!({ "Type": "volume", "Source": volume, "Target": target,
            "VolumeOptions": { "NoCopy": true } })
}

impl MemberContainerSpec<'_> {
    /// The certificates are in the member's volume, so that the container that replaces this one has them too.
    pub fn request(&self) -> Value {
        let Self { id, number, .. } = *self;
        let name = names::member(id, number);
        let network = names::network(id);
        let client = format!("{CLIENT_PORT}/tcp");
        let mut words = vec![
            format!("--name={name}"),
            format!("--data-dir={DATA_DIR}"),
            format!("--listen-client-urls=https://0.0.0.0:{CLIENT_PORT}"),
            format!("--advertise-client-urls={}", client_url(id, number)),
            format!("--listen-peer-urls=https://0.0.0.0:{PEER_PORT}"),
            format!("--initial-advertise-peer-urls={}", peer_url(id, number)),
            format!("--initial-cluster={}", initial_cluster(id, self.count)),
            format!("--initial-cluster-token={}", initial_cluster_token(id)),
            "--initial-cluster-state=new".to_owned(),
        ];
        let [ca, cert, key] =
            [CA_FILE, CERT_FILE, KEY_FILE].map(|it| format!("{DATA_MOUNT_POINT}/{it}"));
        // The peer port is not published, but this machine can reach it, and it sends the data to any peer.
        for port in ["", "peer-"] {
            words.extend([
                format!("--{port}client-cert-auth=true"),
                format!("--{port}trusted-ca-file={ca}"),
                format!("--{port}cert-file={cert}"),
                format!("--{port}key-file={key}"),
            ]);
        }
        for (flag, value) in self.flags {
            words.push(format!("--{flag}={value}"));
        }
        json!({
            "Image": self.image,
            "Entrypoint": ["etcd"],
            "Cmd": words,
            // For `docker exec` in a cluster that was kept.
            "Env": [
                format!("ETCDCTL_ENDPOINTS=https://127.0.0.1:{CLIENT_PORT}"),
                format!("ETCDCTL_CACERT={ca}"),
                format!("ETCDCTL_CERT={cert}"),
                format!("ETCDCTL_KEY={key}"),
            ],
            "User": "0",
            "WorkingDir": "/",
            "Healthcheck": { "Test": ["NONE"] },
            "Labels": { names::LABEL: id },
            "ExposedPorts": { client.as_str(): {} },
            "HostConfig": {
                "NetworkMode": network.as_str(),
                "PortBindings": {
                    client.as_str(): [{ "HostIp": "127.0.0.1", "HostPort": self.port.to_string() }]
                },
                "Mounts": [mount(&name, DATA_MOUNT_POINT)],
                // `fault` waits for the damaged member to crash-loop, which needs restarts.
                "RestartPolicy": { "Name": "always", "MaximumRetryCount": 0 },
                // This turns off SELinux labelling for the container.
                "SecurityOpt": ["label=disable"],
                // The engine's default driver may not support reading logs.
                "LogConfig": { "Type": "json-file", "Config": {} },
            },
            "NetworkingConfig": {
                "EndpointsConfig": { network.as_str(): { "Aliases": [name.as_str()] } }
            },
        })
    }
}

/// Returns the create request of a container that runs one command without a network.
pub fn one_shot(id: &str, image: &str, words: &[&str], mounts: &[Value]) -> Value {
    let (program, arguments) = words.split_first().unwrap_or((&"etcd", &[]));
    json!({
        "Image": image,
        "Entrypoint": [program],
        "Cmd": arguments,
        "User": "0",
        "WorkingDir": "/",
        "Env": ["ETCDCTL_API=3"],
        "Healthcheck": { "Test": ["NONE"] },
        "NetworkDisabled": true,
        "Labels": { names::LABEL: id },
        "HostConfig": {
            "NetworkMode": "none",
            "Mounts": mounts,
            "RestartPolicy": { "Name": "no", "MaximumRetryCount": 0 },
            "SecurityOpt": ["label=disable"],
            "LogConfig": { "Type": "json-file", "Config": {} },
        },
    })
}
