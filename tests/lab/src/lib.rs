// SPDX-License-Identifier: Apache-2.0

//! Real etcd clusters on real Docker engines, in namespaces of one machine, and real faults to
//! break them with. `docs/development/lab.md` has the layout and the traps.
//!
//! ```no_run
//! # fn main() -> lab::Result<()> {
//! let lab = lab::Lab::up(lab::LabSpec::named("example"))?;
//! lab.break_(lab::fault::Fault::named("multiref")?, 0)?;
//! println!("{}", lab.node(0).docker_host());
//! lab.heal()?;
//! lab.down()
//! # }
//! ```

mod alarm;
mod api;
pub mod arm64;
mod cluster;
mod driver;
mod error;
mod etcd;
pub mod fault;
mod files;
mod fixture;
// Its `main` is for cargo to call.
#[allow(dead_code)]
#[path = "../../../shared/on-node/helper/build.rs"]
pub mod helper_build;
mod hosts;
mod killer;
mod kubeadm;
mod lab_type;
mod leash;
mod lock;
pub mod loopback;
mod node;
mod of_the_machine;
mod process;
mod programs;
mod run;
mod sample;
mod scenarios;
pub mod setup;
mod shared_lab;
mod slow_link;
mod spec;
mod stateful_set;
mod systemd;
mod teardown;
mod test_run;
mod up;
mod wait;
mod writers;

pub use driver::*;
pub use error::{LabError, Result};
pub use etcd::{
    Connection, ContainerState, EtcdSpec, Gateway, Image, Member, foreign_ca, initial_cluster,
};
pub use hosts::{Holder, Hosts};
pub use killer::Killer;
pub use kubeadm::{KubeletEndpoint, pause_tar};
pub use lab_type::Lab;
pub use leash::Leash;
pub use node::{Engine, Kind, Network, Node, SshAccess, write_runc};
pub use node_helper::HelperSource;
pub use of_the_machine::OF_THE_MACHINE;
pub use programs::health_binary;
pub use run::{Done, Run, search_path};
pub use sample::{
    CASES_VARIABLE, MATCH_VARIABLE, SHARE_VARIABLE, SHARES, is_exhaustive, named, sample, share,
};
pub use scenarios::{STEPS, Scenarios, run_sample};
pub use shared_lab::SharedLab;
pub use slow_link::{LinkSpeed, SlowLink, Traffic};
pub use spec::LabSpec;
pub use stateful_set::{Shape, StatefulSet};
pub use systemd::{Sandboxes, ServiceLab, Style};
pub use test_run::TestRun;
pub use wait::{PATIENCE, eventually, require, until, within};
pub use writers::{Writers, Written};
