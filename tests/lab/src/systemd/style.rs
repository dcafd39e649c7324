// SPDX-License-Identifier: Apache-2.0

//! The ways in which installers set etcd up as a service.

use std::path::Path;

use super::machine::{copy, link, write};
use crate::error::Result;
use crate::etcd::Pki;
use crate::files;
use crate::node::Node;
use crate::setup::EtcdBinaries;

/// How etcd is installed on a node. The styles before `K3s` can be mixed in one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// `/etc/etcd.env`, with a separate `etcd-events` service beside it.
    Kubespray,
    /// The unit from Debian's package, which runs as the user `etcd`.
    Debian,
    /// `/etc/etcd/etcd.env`.
    Etcdadm,
    /// Flags in `ExecStart`.
    Kubeasz,
    /// An environment file, and `bash -c` in `ExecStart`.
    Rpm,
    /// A unit with a custom name, `--config-file` and a separate WAL directory.
    ConfigFile,
    /// A stand-in for k3s, or the binary in `LAB_K3S_BINARY`.
    K3s,
    /// A stand-in for RKE2, or the binary in `LAB_RKE2_BINARY`, with a custom `data-dir`.
    Rke2,
}

impl Style {
    /// The join token of the k3s and RKE2 clusters.
    pub const TOKEN: &str = "lab-join-token-5f1c9e";

    /// The name of the unit.
    pub fn unit(self) -> &'static str {
        match self {
            Self::ConfigFile => "kv-store.service",
            Self::K3s => "k3s.service",
            Self::Rke2 => "rke2-server.service",
            _ => "etcd.service",
        }
    }

    /// etcd's data directory on the node.
    pub fn data_dir(self) -> &'static str {
        match self {
            Self::Debian => "/var/lib/etcd/default",
            Self::Rpm | Self::ConfigFile => "/var/lib/etcd/default.etcd",
            Self::K3s => "/var/lib/rancher/k3s/server/db/etcd",
            Self::Rke2 => "/var/lib/custom-rke2/server/db/etcd",
            _ => "/var/lib/etcd",
        }
    }

    /// The real k3s or RKE2 that takes the place of the stand-in.
    pub fn real_binary(self) -> Option<std::ffi::OsString> {
        match self {
            Self::K3s => std::env::var_os("LAB_K3S_BINARY"),
            Self::Rke2 => std::env::var_os("LAB_RKE2_BINARY"),
            _ => None,
        }
    }

    pub(super) fn joins_itself(self) -> bool {
        matches!(self, Self::K3s | Self::Rke2)
    }

    /// A running etcd keeps its old program.
    pub fn install_programs(self, node: &Node, binaries: &EtcdBinaries) -> Result<()> {
        let etcd = if self.joins_itself() {
            "usr/lib/stand-in/etcd"
        } else {
            "usr/bin/etcd"
        };
        link(&binaries.etcd, &node.folder().join(etcd))?;
        link(&binaries.etcdctl, &node.folder().join("usr/bin/etcdctl"))?;
        // From 3.6 on, etcdctl cannot restore a snapshot.
        if let Some(etcdutl) = binaries
            .etcdutl
            .as_ref()
            .filter(|_| binaries.version.as_str() >= "3.6")
        {
            link(etcdutl, &node.folder().join("usr/bin/etcdutl"))?;
        }
        Ok(())
    }

    pub(super) fn install(
        self,
        node: &Node,
        all: &[Node],
        pki: &Pki,
        binaries: &EtcdBinaries,
    ) -> Result<()> {
        self.install_programs(node, binaries)?;
        let file = |path: &str, text: &str| write(&node.host_path(path), text);
        let unit = |service: &str| write_unit(node, self.unit(), service);
        let settings = self.settings(node, all);
        let variables = |quote: &str| -> String {
            let name = |flag: &str| flag.to_uppercase().replace('-', "_");
            settings
                .iter()
                .map(|(flag, value)| format!("ETCD_{}={quote}{value}{quote}\n", name(flag)))
                .collect()
        };
        match self {
            Self::K3s | Self::Rke2 => return self.install_server(node, all, pki),
            Self::Kubespray => {
                let service = |name: &str| {
                    format!(
                        "User=root\nEnvironmentFile=/etc/{name}.env\nExecStart=/usr/bin/etcd\n\
                     NotifyAccess=all\nRestart=always\nRestartSec=10s"
                    )
                };
                file("/etc/etcd.env", &variables(""))?;
                unit(&service("etcd"))?;
                let (name, url) = (&node.name, format!("http://{}", node.address));
                file(
                    "/etc/etcd-events.env",
                    &format!(
                        "ETCD_NAME={name}-events\nETCD_DATA_DIR=/var/lib/etcd-events\n\
                     ETCD_LISTEN_CLIENT_URLS={url}:2383\nETCD_ADVERTISE_CLIENT_URLS={url}:2383\n\
                     ETCD_LISTEN_PEER_URLS={url}:2382\nETCD_INITIAL_ADVERTISE_PEER_URLS={url}:2382\n\
                     ETCD_INITIAL_CLUSTER={name}-events={url}:2382\n"
                    ),
                )?;
                write_unit(node, "etcd-events.service", &service("etcd-events"))?;
            }
            Self::Debian => {
                file(
                    "/etc/default/etcd",
                    &variables("\"")
                        .replace("ETCD_NAME", "# ETCD_NAME")
                        .replace("ETCD_DATA", "# ETCD_DATA"),
                )?;
                let package =
                    crate::setup::debian_packages("sid", &["etcd-server", "etcd-client"])?;
                let path = "usr/lib/systemd/system/etcd.service";
                copy(&package.join(path), &node.folder().join(path))?;
            }
            Self::Etcdadm => {
                file("/etc/etcd/etcd.env", &variables(""))?;
                unit(
                    "EnvironmentFile=/etc/etcd/etcd.env\nExecStart=/usr/bin/etcd\nTimeoutStartSec=0\nRestart=on-failure\nRestartSec=5s",
                )?;
            }
            Self::Kubeasz => {
                let flags: String = settings
                    .iter()
                    .map(|(flag, value)| format!(" \\\n  --{flag}={value}"))
                    .collect();
                unit(&format!(
                    "WorkingDirectory=/var/lib/etcd\nExecStart=/usr/bin/etcd{flags}\nRestart=always\nRestartSec=15"
                ))?;
            }
            Self::Rpm => {
                file(
                    "/etc/etcd/etcd.conf",
                    &variables("\"").replace("ETCD_NAME", "MEMBER"),
                )?;
                unit(
                    "User=etcd\nEnvironmentFile=-/etc/etcd/etcd.conf\nRestart=on-failure\n\
                      ExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\\\"${MEMBER}\\\"\"",
                )?;
            }
            Self::ConfigFile => {
                let plain = settings.iter().filter(|(flag, _)| !flag.ends_with("-file"));
                let mut text: String = plain
                    .map(|(flag, value)| format!("{flag}: {value}\n"))
                    .collect();
                for side in ["client", "peer"] {
                    text += &format!("{side}-transport-security:\n");
                    text.extend(TLS.map(|(flag, path)| format!("  {flag}: {path}\n")));
                }
                file(
                    "/etc/kv store/etcd.yaml",
                    &(text + "wal-dir: /var/lib/etcd/wal\n"),
                )?;
                unit(
                    "User=etcd\nExecStart=/usr/bin/etcd --config-file \"/etc/kv store/etcd.yaml\"\nRestart=always\nRestartSec=5",
                )?;
            }
        }
        let sources = [
            pki.certificate("ca"),
            pki.certificate(&node.name),
            pki.key(&node.name),
        ];
        sources
            .iter()
            .zip(TLS)
            .try_for_each(|(from, (_, to))| copy(from, &node.host_path(to)))
    }

    fn settings(self, node: &Node, all: &[Node]) -> Vec<(String, String)> {
        let cluster: Vec<_> = all
            .iter()
            .map(|node| format!("{}={}", node.name, node.peer_url()))
            .collect();
        let mut settings = [
            ("name", node.name.clone()),
            ("data-dir", self.data_dir().to_owned()),
            (
                "listen-client-urls",
                format!("{},https://127.0.0.1:2379", node.client_url()),
            ),
            ("advertise-client-urls", node.client_url()),
            ("listen-peer-urls", node.peer_url()),
            ("initial-advertise-peer-urls", node.peer_url()),
            ("initial-cluster", cluster.join(",")),
            ("initial-cluster-state", "new".to_owned()),
            ("heartbeat-interval", "250".to_owned()),
            ("election-timeout", "2500".to_owned()),
        ]
        .map(|(flag, value)| (flag.to_owned(), value))
        .to_vec();
        for prefix in ["", "peer-"] {
            settings.extend(TLS.map(|(flag, path)| (format!("{prefix}{flag}"), path.to_owned())));
        }
        settings
    }

    /// As in a real cluster, the first server has no `server` setting.
    fn install_server(self, node: &Node, all: &[Node], pki: &Pki) -> Result<()> {
        let (program, port) = if self == Self::K3s {
            ("k3s", 6443)
        } else {
            ("rke2", 9345)
        };
        let binary = node.folder().join("usr/local/bin").join(program);
        if let Some(real) = self.real_binary() {
            // Each new link would change the time that `preflight` compares.
            copy(Path::new(&real), &binary)?;
        } else {
            write(&binary, include_str!("rancher_stand_in.py"))?;
            files::set_mode(&binary, 0o755)?;
        }
        let server = node.host_path(self.data_dir().trim_end_matches("/db/etcd"));
        for (name, source) in [
            ("server-ca", "ca"),
            ("peer-ca", "ca"),
            ("client", "client"),
            ("server-client", &node.name),
            ("peer-server-client", &node.name),
        ] {
            // The peers have a CA of their own (k3s pkg/daemons/control/deps/deps.go).
            let pki = if name.starts_with("peer") {
                &Pki::at(&node.lab.join("peer-pki"))
            } else {
                pki
            };
            copy(
                &pki.certificate(source),
                &server.join(format!("tls/etcd/{name}.crt")),
            )?;
            copy(
                &pki.key(source),
                &server.join(format!("tls/etcd/{name}.key")),
            )?;
        }
        let first = all.first().filter(|first| *first != node);
        let mut config = format!("node-ip: {}\n", node.address);
        config.extend(first.map(|first| format!("server: https://{}:{port}\n", first.address)));
        let mut flags = String::new();
        if self == Self::K3s {
            config += "disable-agent: true\ncluster-init: true\n";
            flags = format!(" \\\n\t'--token' \\\n\t'{}' \\\n", Self::TOKEN);
        } else {
            config += "data-dir: /var/lib/custom-rke2\n";
            match first {
                Some(_) => config += &format!("token: {}\n", Self::TOKEN),
                None => write(&server.join("token"), Self::TOKEN)?,
            }
        }
        write(
            &node.host_path(&format!("/etc/rancher/{program}/config.yaml")),
            config,
        )?;
        write_unit(
            node,
            self.unit(),
            &format!(
                "EnvironmentFile=-/etc/default/%N\nKillMode=process\nTimeoutStartSec=0\nRestart=always\n\
             RestartSec=5s\nExecStart=/usr/local/bin/{program} server{flags}"
            ),
        )
    }
}

const TLS: [(&str, &str); 3] = [
    ("trusted-ca-file", "/etc/etcd/pki/ca.pem"),
    ("cert-file", "/etc/etcd/pki/member.pem"),
    ("key-file", "/etc/etcd/pki/member-key.pem"),
];

fn write_unit(node: &Node, name: &str, service: &str) -> Result<()> {
    write(
        &node.host_path(&format!("/etc/systemd/system/{name}")),
        format!("[Service]\nType=notify\n{service}\n\n[Install]\nWantedBy=multi-user.target\n"),
    )
}
