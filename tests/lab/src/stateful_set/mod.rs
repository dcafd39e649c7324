// SPDX-License-Identifier: Apache-2.0

//! etcd in a StatefulSet, on a lab from [`LabSpec::for_stateful_sets`](crate::LabSpec::for_stateful_sets).

mod manifests;
mod set;

pub use manifests::Shape;
pub use set::StatefulSet;
