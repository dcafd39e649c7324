// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use base::error::ShownError;
use clap::{Args, Subcommand};
use cli::output::Printer;
use lab::fault::Fault;
use lab::setup::EtcdRelease;
use lab::{Engine, LabError, LabSpec};

/// `cargo xtask lab …`
#[derive(Debug, Subcommand)]
pub enum Lab {
    /// Create and start a lab
    Up(Up),
    /// Stop and remove a lab in any state
    Down(Which),
    /// Show the status of a lab
    Status(Which),
    /// Inject a fault into a node, or list the faults if none is specified
    Break(Break),
    /// Create etcd in a StatefulSet, on a lab with a pod network
    StatefulSet(StatefulSet),
    /// Undo every fault
    Heal(Which),
    /// Inject each fault in turn and save etcd's logs
    Record(Record),
}

/// Which lab.
#[derive(Debug, Args)]
pub struct Which {
    /// The lab's name
    #[arg(long, default_value = "main")]
    name: String,
    /// The directory that contains the labs
    #[arg(long, value_name = "DIR", default_value_os_t = LabSpec::default_root())]
    root: PathBuf,
}

#[derive(Debug, Args)]
pub struct Up {
    #[command(flatten)]
    which: Which,
    /// The etcd release: 3.4.23, 3.5.0, 3.5.1, 3.5.16 or 3.5.30
    #[arg(long, value_name = "VERSION", default_value = "3.4.23",
        default_value_if("kubeadm", "true", "3.5.30"),
        value_parser = |text: &str| text.parse::<EtcdRelease>())]
    etcd: EtcdRelease,
    /// Create kubeadm control plane nodes with kubelets, static pods and stacked etcd
    #[arg(long, conflicts_with_all = ["no_api", "engine"])]
    kubeadm: bool,
    /// Create one kubeadm node with a pod network, for StatefulSets
    #[arg(long, requires = "kubeadm", conflicts_with = "members")]
    pod_network: bool,
    /// Run etcd as systemd services, until this command is interrupted
    #[arg(long, conflicts_with_all = ["kubeadm", "etcd", "root", "nodes", "api", "bare_image", "engine", "network"])]
    systemd: bool,
    /// Run the stand-in for this distribution on the systemd nodes
    #[arg(long, requires = "systemd", value_parser = ["k3s", "rke2"])]
    stand_in: Option<String>,
    /// Number of etcd members
    #[arg(long, default_value_t = 3)]
    members: usize,
    /// Number of nodes (at least the number of members)
    #[arg(long)]
    nodes: Option<usize>,
    /// Start a kube-apiserver (the default)
    #[arg(long, overrides_with = "no_api")]
    api: bool,
    /// Do not start a kube-apiserver
    #[arg(long)]
    no_api: bool,
    /// Use an etcd image without a shell
    #[arg(long)]
    bare_image: bool,
    /// Use the Docker engine of a Debian suite (bookworm, trixie, sid) instead of the host's
    #[arg(long, value_name = "SUITE")]
    engine: Option<String>,
    /// N in the address range 10.78.N.0/24 [default: the first free range]
    #[arg(long)]
    network: Option<u8>,
}

#[derive(Debug, Args)]
pub struct StatefulSet {
    #[command(flatten)]
    which: Which,
    /// A new namespace
    namespace: String,
    /// plain, tls, quota, or the stand-ins for Bitnami's charts: chart9 and chart12
    #[arg(default_value = "plain", value_parser = |text: &str| serde_json::from_value::<lab::Shape>(text.into()))]
    shape: lab::Shape,
    /// Number of etcd members
    #[arg(long, default_value_t = 3)]
    members: usize,
}

#[derive(Debug, Args)]
pub struct Break {
    #[command(flatten)]
    which: Which,
    /// The fault to inject
    fault: Option<String>,
    /// The node: n1, n2 and so on
    #[arg(default_value = "n3")]
    node: String,
}

#[derive(Debug, Args)]
pub struct Record {
    #[command(flatten)]
    which: Which,
    /// Output directory; the logs are saved in a subdirectory named after the etcd version
    #[arg(long, value_name = "DIR", default_value = "tests/fixtures/logs")]
    folder: PathBuf,
    /// Record only these faults
    faults: Vec<String>,
}

impl Lab {
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        match self {
            Self::Up(up) => up.run(printer)?,
            Self::Down(which) => {
                lab::Lab::down_by_name(&which.root, &which.name)?;
                printer.note(&format!("the lab \"{}\" is down", which.name));
            }
            Self::Status(which) => status(&which.open()?, printer),
            Self::Break(what) => what.run(printer)?,
            Self::StatefulSet(what) => {
                let lab = what.which.open()?;
                let set =
                    lab::StatefulSet::create(&lab, &what.namespace, what.shape, what.members)?;
                for member in 0..what.members {
                    printer.data(&format!("etcd-{member} {}", set.data_dir(member).display()));
                }
            }
            Self::Record(what) => {
                crate::record::record(&what.which.open()?, &what.folder, &what.faults, printer)?
            }
            Self::Heal(which) => {
                let start = Instant::now();
                which.open()?.heal()?;
                printer.note(&format!(
                    "healthy after {:.1} s",
                    start.elapsed().as_secs_f64()
                ));
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Which {
    fn open(&self) -> Result<lab::Lab, LabError> {
        lab::Lab::open(&self.root, &self.name)
    }
}

impl Up {
    fn run_systemd(&self, printer: Printer) -> Result<(), ShownError> {
        let style = match self.stand_in.as_deref() {
            None => lab::Style::Etcdadm,
            Some("k3s") => lab::Style::K3s,
            Some(_) => lab::Style::Rke2,
        };
        let styles = vec![style; self.members.max(1)];
        let lab = lab::ServiceLab::up(&self.which.name, &styles)?;
        printer.data(&format!(
            "directory    {0}\nssh          {0}/bin/ssh\n",
            lab.directory().display()
        ));
        for node in lab.nodes() {
            printer.data(&format!(
                "{:12} ubuntu@{}  init {}\n",
                node.name,
                node.address,
                node.init_pid()?
            ));
        }
        printer.note("ready; the lab is removed when this process ends");
        loop {
            std::thread::park();
        }
    }

    fn run(self, printer: Printer) -> Result<(), ShownError> {
        if self.systemd {
            return self.run_systemd(printer);
        }
        let start = Instant::now();
        let spec = if self.kubeadm {
            LabSpec::kubeadm(self.which.name)
        } else {
            LabSpec::named(self.which.name)
        };
        let members = if self.pod_network {
            self.nodes.unwrap_or(1)
        } else {
            self.members
        };
        let mut spec = spec.members(members);
        spec.has_pod_network = self.pod_network;
        spec.root = self.which.root;
        spec.network = self.network;
        spec.nodes = self.nodes.unwrap_or(members);
        spec.etcd.release = self.etcd;
        spec.api = self.api || !self.no_api;
        if self.bare_image {
            spec.etcd.image = lab::Image::Bare;
        }
        if let Some(suite) = self.engine {
            spec.engine = Engine::Suite(suite);
        }
        let lab = lab::Lab::up(spec)?;
        printer.note(&format!(
            "ready after {:.1} s\n",
            start.elapsed().as_secs_f64()
        ));
        printer.data(&how_to_reach(&lab));
        Ok(())
    }
}

impl Break {
    fn run(self, printer: Printer) -> Result<(), ShownError> {
        let Some(name) = self.fault else {
            let rows = Fault::all().iter().map(|fault| [fault.name, fault.what]);
            printer.data(&base::table::draw(&[], 2, rows));
            return Ok(());
        };
        let fault = Fault::named(&name)?;
        let lab = self.which.open()?;
        let node = lab
            .nodes()
            .iter()
            .position(|node| node.name == self.node)
            .ok_or_else(|| {
                ShownError::usage(format!("no node \"{}\" in the lab", self.node))
                    .with_hint("list the nodes with `cargo xtask lab status`")
            })?;
        lab.break_(fault, node)?;
        printer.note(&format!("{}: {}", self.node, fault.what));
        Ok(())
    }
}

fn how_to_reach(lab: &lab::Lab) -> String {
    let mut text = format!(
        "etcd         {} on container runtime {}\nendpoints    {}\ncacert       {}\ncert         {}\n\
         key          {}\n",
        lab.etcd_version(),
        lab.engine_version(),
        lab.endpoints(),
        lab.ca().display(),
        lab.client_cert().display(),
        lab.client_key().display(),
    );
    if lab.spec().api {
        text.push_str(&format!("kubeconfig   {}\n", lab.kubeconfig().display()));
    }
    text.push_str(&format!(
        "ssh          ssh -F {} NODE\n",
        lab.ssh().config.display()
    ));
    for node in lab.nodes() {
        text.push_str(&format!(
            "{:12} {}  {}\n",
            node.name,
            node.address,
            node.docker_host()
        ));
    }
    text
}

fn status(lab: &lab::Lab, printer: Printer) {
    printer.data(&how_to_reach(lab));
    for (index, node) in lab.members().iter().enumerate() {
        let state = match lab.container_state(index) {
            Ok(state) => {
                format!(
                    "{}, exit code {}, restarts {}",
                    state.status, state.exit_code, state.restart_count
                )
            }
            Err(error) => error.to_string(),
        };
        printer.data(&format!("{:12} {state}", node.member_name()));
    }
}
