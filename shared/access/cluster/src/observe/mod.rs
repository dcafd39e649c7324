// SPDX-License-Identifier: Apache-2.0

//! Probes all members concurrently and combines the results into an `Observation`.

mod assign;
mod gather;
mod grpc_probe;
mod hash_revision;
mod health_page;
mod hedged_read;
mod history_hashes;
mod http_listener;
mod joins;
mod login;
mod lost_history;
mod member_files;
mod named;
mod neighbours;
mod no_quorum;
mod node_load;
mod overwritten;
mod peer_links;
mod peer_traffic;
mod pod_probe;
mod probe;
mod process_match;
mod recheck;
mod reference_list;
mod sample_cache;
mod window;

pub(crate) use assign::endpoints_by_member;
pub use gather::{ObserveOptions, observe};
pub use probe::{EndpointProbes, GrpcSummary, Prober};
pub use sample_cache::SampleCache;
