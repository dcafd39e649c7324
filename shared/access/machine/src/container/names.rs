// SPDX-License-Identifier: Apache-2.0

//! The names and the label of the containers in which the node helper runs.

/// The label on every helper container. Its value is the run ID.
pub const LABEL: &str = "io.kubectl-etcd.run";

/// The container that holds the lock on the database.
pub fn lock_holder_name(container: &str) -> String {
    format!("{container}-kubectl-etcd-lock")
}

/// A unique name, by which the container can be removed even if the response to its creation is lost.
pub fn unique_helper_name(container: &str) -> String {
    // The low 32 bits of the time keep the name short.
    let now = jiff::Timestamp::now().as_nanosecond() & 0xffff_ffff;
    format!("{container}-kubectl-etcd-{:x}-{now:x}", std::process::id())
}
