// SPDX-License-Identifier: Apache-2.0

use serde_json::{Value, json};

use super::names;

/// Where a member's volume is in its container.
pub const VOLUME: &str = "/var/lib/kubectl-etcd-rehearsal";
/// Its data folder: below the mount, so that a restored one can be made there.
pub const DATA_DIR: &str = "/var/lib/kubectl-etcd-rehearsal/etcd";
/// Where the snapshot's volume is.
pub(crate) const SNAPSHOT_VOLUME: &str = "/kubectl-etcd-snapshot";
/// The ports inside the network, etcd's own.
const CLIENT: u16 = 2379;
const PEER: u16 = 2380;

/// A member as it is to be.
pub struct Member<'a> {
    /// The rehearsal.
    pub id: &'a str,
    /// Its number, from 1.
    pub number: usize,
    /// Of so many.
    pub count: usize,
    /// Port on 127.0.0.1 of the engine's machine.
    pub port: u16,
    /// Image.
    pub image: &'a str,
    /// Flags that say how it works.
    pub flags: &'a [(String, String)],
}

/// The client URL that a member advertises.
pub fn client_url(id: &str, number: usize) -> String {
    format!("http://{}:{CLIENT}", names::member(id, number))
}

/// Its peer URL.
pub fn peer_url(id: &str, number: usize) -> String {
    format!("http://{}:{PEER}", names::member(id, number))
}

/// `--initial-cluster`.
pub fn initial_cluster(id: &str, count: usize) -> String {
    (1..=count)
        .map(|number| format!("{}={}", names::member(id, number), peer_url(id, number)))
        .collect::<Vec<_>>()
        .join(",")
}

/// `--initial-cluster-token`.
pub fn token(id: &str) -> String {
    format!("rehearsal-{id}")
}

/// A volume mounted.
pub fn mount(volume: &str, target: &str) -> Value {
    json!({ "Type": "volume", "Source": volume, "Target": target,
            "VolumeOptions": { "NoCopy": true } })
}

impl Member<'_> {
    /// The request that makes its container.
    ///
    /// Plain HTTP inside a network of its own: a certificate maker would be in the program for the
    /// rehearsal alone, and what the replacement does is the same over both.
    pub fn request(&self) -> Value {
        let name = names::member(self.id, self.number);
        let network = names::network(self.id);
        let client = format!("{CLIENT}/tcp");
        let mut words = vec![
            format!("--name={name}"),
            format!("--data-dir={DATA_DIR}"),
            format!("--listen-client-urls=http://0.0.0.0:{CLIENT}"),
            format!(
                "--advertise-client-urls={}",
                client_url(self.id, self.number)
            ),
            format!("--listen-peer-urls=http://0.0.0.0:{PEER}"),
            format!(
                "--initial-advertise-peer-urls={}",
                peer_url(self.id, self.number)
            ),
            format!("--initial-cluster={}", initial_cluster(self.id, self.count)),
            format!("--initial-cluster-token={}", token(self.id)),
            "--initial-cluster-state=new".to_owned(),
        ];
        words.extend(
            self.flags
                .iter()
                .map(|(flag, value)| format!("--{flag}={value}")),
        );
        json!({
            "Image": self.image,
            "Entrypoint": ["etcd"],
            "Cmd": words,
            "User": "0",
            "WorkingDir": "/",
            "Healthcheck": { "Test": ["NONE"] },
            "Labels": { names::LABEL: self.id },
            "ExposedPorts": { client.as_str(): {} },
            "HostConfig": {
                "NetworkMode": network.as_str(),
                "PortBindings": {
                    client.as_str(): [{ "HostIp": "127.0.0.1", "HostPort": self.port.to_string() }]
                },
                "Mounts": [mount(&name, VOLUME)],
                "RestartPolicy": { "Name": "always", "MaximumRetryCount": 0 },
                "SecurityOpt": ["label=disable"],
                "LogConfig": { "Type": "json-file", "Config": {} },
            },
            "NetworkingConfig": {
                "EndpointsConfig": { network.as_str(): { "Aliases": [name.as_str()] } }
            },
        })
    }
}

/// A program of the image that runs once, without a network.
pub fn once(id: &str, image: &str, words: &[&str], mounts: &[Value]) -> Value {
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
