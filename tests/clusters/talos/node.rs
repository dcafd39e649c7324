// SPDX-License-Identifier: Apache-2.0

//! Stands in for the part of a Talos node that joins, restores and restarts a real etcd.
//!
//! Files in the node's `switches` directory change it: `worker`, `init`, `partition`, `no-discovery`, `hold` (etcd
//! is not started), `fail-restore`, `alter-snapshot`, `cut-read`, `cut-copy`, and `--FLAG` with the value of a flag.

use std::collections::BTreeMap;
use std::fs;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, SystemTime};

use etcd_api::{Dialer, Endpoint, EtcdClient, EtcdError};
use lab::setup::EtcdBinaries;
use tokio::process::Command;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

pub const DATA: &str = "/var/lib/etcd";
const RESTART_DELAY: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub enum Request {
    Reboot { wipes: bool },
    Bootstrap { recovers: bool },
}

#[derive(Default)]
pub struct State {
    /// The service's state, a message, and the time in seconds.
    pub events: Vec<(&'static str, String, u64)>,
    pub kernel_log: Vec<String>,
    /// Every path that was read or copied.
    pub reads: Vec<String>,
    pub process_id: Option<u32>,
}

pub struct Machine {
    pub host: lab::Node,
    pub binaries: EtcdBinaries,
    pub state: Mutex<State>,
    pub runtime: OnceLock<tokio::runtime::Handle>,
    pub cluster: OnceLock<Vec<Weak<Self>>>,
    pub requests: mpsc::UnboundedSender<Request>,
}

impl Machine {
    /// Runs the node on a thread in its network namespace, which its sockets and its etcd inherit.
    pub fn power_on(
        self: Arc<Self>,
        mut requests: mpsc::UnboundedReceiver<Request>,
        certificate: [PathBuf; 3],
    ) -> oneshot::Sender<()> {
        let ((switch, off), (started, has_started)) =
            (oneshot::channel(), std::sync::mpsc::channel());
        std::thread::spawn(move || {
            let namespace = fs::File::open(format!("/run/netns/{}", self.host.namespace)).unwrap();
            // SAFETY: The descriptor is open, and the call affects only this thread.
            #[expect(unsafe_code)]
            let result = unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNET) };
            assert_eq!(result, 0);
            let listener = std::net::TcpListener::bind((self.host.address, 50000)).unwrap();
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            self.runtime.set(runtime.handle().clone()).unwrap();
            runtime.spawn(super::apid::serve(self.clone(), listener, certificate));
            started.send(()).unwrap();
            let boots = async {
                let mut request = Request::Reboot { wipes: false };
                loop {
                    request = tokio::select! {
                        () = self.boot(request) => requests.recv().await.unwrap(),
                        Some(next) = requests.recv() => next,
                    };
                }
            };
            runtime.block_on(async {
                tokio::select! { _ = off => (), () = boots => () }
            });
        });
        has_started.recv().map(|()| switch).unwrap()
    }

    pub fn path(&self, on_node: &str) -> PathBuf {
        self.host.folder().join(format!("root{on_node}"))
    }

    pub fn as_on_node(&self, text: &str) -> String {
        text.replace(self.path("").to_str().unwrap(), "")
    }

    pub fn has(&self, switch: &str) -> bool {
        self.path("/switches").join(switch).exists()
    }

    pub fn set(&self, switch: &str, is_on: bool) {
        let path = self.path("/switches").join(switch);
        let _ = if is_on {
            fs::write(path, "")
        } else {
            fs::remove_file(path)
        };
    }

    pub fn extra_arguments(&self) -> BTreeMap<String, String> {
        let files = fs::read_dir(self.path("/switches")).unwrap().flatten();
        let flag = |it: fs::DirEntry| {
            let name = it.file_name().to_str()?.strip_prefix("--")?.to_owned();
            Some((name, fs::read_to_string(it.path()).ok()?.trim().to_owned()))
        };
        files.filter_map(flag).collect()
    }

    pub fn request(&self, request: Request) {
        self.requests.send(request).unwrap();
    }

    pub fn peers(&self) -> Vec<Arc<Self>> {
        self.cluster.wait().iter().flat_map(Weak::upgrade).collect()
    }

    pub fn peer(&self, address: &str) -> Option<Arc<Self>> {
        self.peers()
            .into_iter()
            .find(|it| it.host.address.to_string() == address)
    }

    pub fn is_connected(&self) -> bool {
        fs::read_to_string(format!("/sys/class/net/{}/operstate", self.host.cable))
            .is_ok_and(|it| it == "up\n")
    }

    /// The id, the state and the command line of etcd.
    pub fn process(&self) -> Option<(u32, String, String)> {
        let id = self.state.lock().unwrap().process_id?;
        let read = |file| fs::read_to_string(format!("/proc/{id}/{file}")).ok();
        let words = Some(read("cmdline")?.replace('\0', " ")).filter(|it| !it.is_empty())?;
        Some((
            id,
            read("stat")?.split(' ').nth(2)?.to_owned(),
            self.as_on_node(&words),
        ))
    }

    async fn connect(&self, url: &str) -> Result<EtcdClient, EtcdError> {
        let load =
            |name| net::Pem::load("file", &self.path("/system/secrets/etcd").join(name)).ok();
        let (ca, cert, key) = (load("ca.crt"), load("admin.crt"), load("admin.key"));
        let tls = net::client_config(&net::TlsMaterial {
            ca,
            cert,
            key,
            insecure: false,
        })
        .unwrap();
        let dialer = Dialer::new(tls.into(), Duration::from_secs(2));
        EtcdClient::connect(
            &dialer,
            &Endpoint::parse(url, true)?,
            Duration::from_secs(7),
        )
        .await
    }

    /// Like Talos, this waits without a limit while the member is down.
    pub async fn etcd(&self) -> EtcdClient {
        loop {
            match self.connect(&self.host.client_url()).await {
                Ok(client) => return client,
                Err(_) => sleep(Duration::from_secs(1)).await,
            }
        }
    }

    fn event(&self, state: &'static str, text: impl Into<String>) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
        self.state
            .lock()
            .unwrap()
            .events
            .push((state, text.into(), now));
    }

    /// Returns if the service fails for good.
    async fn boot(&self, request: Request) {
        while self.process().is_some() {
            sleep(Duration::from_millis(20)).await;
        }
        let (data, host) = (self.path(DATA), &self.host);
        if let Request::Reboot { wipes } = request {
            if wipes {
                fs::remove_dir_all(&data)
                    .and_then(|()| fs::create_dir(&data))
                    .unwrap();
            }
            self.state.lock().unwrap().events.clear();
            let _ = fs::remove_file(self.path("/log"));
        }
        self.event("Preparing", "Running pre state");
        fs::write(
            self.path("/proc/sys/kernel/random/boot_id"),
            fastrand::u64(..).to_string(),
        )
        .unwrap();
        while self.has("worker") || self.has("hold") {
            sleep(Duration::from_millis(50)).await;
        }
        let own = format!("{}={}", host.name, host.peer_url());
        let (mut flags, mut learner) = (BTreeMap::new(), None);
        if let Request::Bootstrap { recovers: true } = request {
            // The restore begins after the call has succeeded.
            sleep(Duration::from_millis(500)).await;
            let snapshot = self.path("/var/lib/etcd.snapshot");
            if self.has("fail-restore") {
                let mut bytes = fs::read(&snapshot).unwrap();
                *bytes.last_mut().unwrap() ^= 1;
                fs::write(&snapshot, bytes).unwrap();
            }
            let mut restore = Command::new(self.binaries.etcdutl.as_ref().unwrap());
            restore.args([
                "snapshot",
                "restore",
                "--name",
                &host.name,
                "--initial-cluster",
                &own,
            ]);
            restore.args([
                "--initial-advertise-peer-urls",
                &host.peer_url(),
                "--data-dir",
            ]);
            let output = restore.args([&data, &snapshot]).output().await.unwrap();
            if !output.status.success() {
                let error = String::from_utf8_lossy(&output.stderr)
                    .lines()
                    .last()
                    .unwrap()
                    .to_owned();
                return self.event(
                    "Failed",
                    format!("Failed to run pre stage: error recovering from the snapshot: {error}"),
                );
            }
        } else if fs::read_dir(&data).unwrap().next().is_none() {
            let (peers, state) =
                match matches!(request, Request::Bootstrap { .. }) || self.has("init") {
                    true => (own, "new"),
                    false => {
                        let (id, peers) = self.join().await;
                        learner = Some(id);
                        (peers, "existing")
                    }
                };
            flags.extend([
                ("initial-cluster".to_owned(), peers),
                ("initial-cluster-state".to_owned(), state.to_owned()),
            ]);
        }
        if *self.binaries.version < *"3.7" {
            flags.insert(
                "experimental-initial-corrupt-check".to_owned(),
                "true".to_owned(),
            );
        }
        flags.extend(self.extra_arguments());
        tokio::join!(self.run_forever(flags), self.promote(learner));
    }

    /// Removes any member with this name, and adds a learner.
    async fn join(&self) -> (model::MemberId, String) {
        let host = &self.host;
        loop {
            for peer in self
                .peers()
                .iter()
                .filter(|it| it.host != *host && !it.has("worker"))
            {
                let add = async {
                    let etcd = self.connect(&peer.host.client_url()).await?;
                    for old in etcd
                        .member_list(true)
                        .await?
                        .1
                        .iter()
                        .filter(|it| it.name == host.name)
                    {
                        etcd.member_remove(old.id).await?;
                    }
                    etcd.member_add(vec![host.peer_url()], /* learner */ true)
                        .await?;
                    etcd.member_list(true).await
                };
                match add.await {
                    Ok((_, members)) => {
                        let id = members
                            .iter()
                            .find(|it| it.peer_urls == [host.peer_url()])
                            .unwrap()
                            .id;
                        let entry = |it: &model::ListedMember| {
                            format!(
                                "{}={}",
                                if it.id == id { &host.name } else { &it.name },
                                it.peer_urls[0]
                            )
                        };
                        return (id, Vec::from_iter(members.iter().map(entry)).join(","));
                    }
                    Err(error) => self
                        .state
                        .lock()
                        .unwrap()
                        .kernel_log
                        .push(format!("retrying error: {error}")),
                }
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn promote(&self, learner: Option<model::MemberId>) {
        while let Some(id) = learner {
            sleep(Duration::from_millis(500)).await;
            for peer in self.peers().iter().filter(|it| it.host != self.host) {
                if let Ok(etcd) = self.connect(&peer.host.client_url()).await
                    && etcd
                        .member_promote(id)
                        .await
                        .err()
                        .is_none_or(|it| it.to_string().ends_with("only promote a learner member"))
                {
                    return;
                }
            }
        }
    }

    async fn run_forever(&self, flags: BTreeMap<String, String>) {
        let (host, secrets) = (&self.host, self.path("/system/secrets/etcd"));
        let (name, client, peer, secrets) = (
            &host.name,
            host.client_url(),
            host.peer_url(),
            secrets.display(),
        );
        let fixed = format!(
            "--name={name} --data-dir={} --advertise-client-urls={client} --initial-advertise-peer-urls={peer} \
             --listen-client-urls=https://0.0.0.0:2379 --listen-peer-urls=https://0.0.0.0:2380 --client-cert-auth=true \
             --cert-file={secrets}/server.crt --key-file={secrets}/server.key --trusted-ca-file={secrets}/ca.crt \
             --peer-client-cert-auth=true --peer-cert-file={secrets}/server.crt --peer-key-file={secrets}/server.key \
             --peer-trusted-ca-file={secrets}/ca.crt",
            self.path(DATA).display()
        );
        loop {
            let log = fs::File::options()
                .create(true)
                .append(true)
                .open(self.path("/log"))
                .unwrap();
            let mut etcd = Command::new(&self.binaries.etcd);
            etcd.args(fixed.split(' ')).args(
                flags
                    .iter()
                    .map(|(flag, value)| format!("--{flag}={value}")),
            );
            let mut child = etcd.stderr(log).kill_on_drop(true).spawn().unwrap();
            self.state.lock().unwrap().process_id = child.id();
            self.event(
                "Running",
                format!(
                    "Started task etcd (PID {}) for container etcd",
                    child.id().unwrap()
                ),
            );
            let code = child.wait().await.unwrap().code().unwrap_or(137);
            self.event("Waiting", format!("Error running Containerd(etcd), going to restart forever: task \"etcd\" failed: exit code {code}"));
            sleep(RESTART_DELAY).await;
            while self.has("hold") {
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
}
