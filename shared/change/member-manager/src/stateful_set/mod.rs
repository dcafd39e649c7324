// SPDX-License-Identifier: Apache-2.0

//! Manages a member in a pod of a StatefulSet, through the Kubernetes API alone.
//!
//! The template is shared by all members, so it is never changed. An invalid image name stops one container. A
//! temporary etcd joins in its place, and the container then starts on that data, whatever its initial settings are.

mod bitnami;
mod kind;
mod manager;
mod replica;

pub use kind::StatefulSet;
