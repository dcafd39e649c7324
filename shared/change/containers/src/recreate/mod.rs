// SPDX-License-Identifier: Apache-2.0

//! Replaces a container with a new one, and restores the old one if that fails.
//!
//! There is no journal. The containers' names record everything that a later run needs.
//!
//! 1. Create the new container as `NAME-next-TIME.MACHINE` with the restart policy `no`.
//! 2. Rename the old one to `NAME-before-TIME.POLICY.RETRIES.STATE.NEWID.MACHINE`. This records its
//!    original state, its replacement and the machine that started the run.
//! 3. Set the old container's restart policy to `no`, and stop it. Roll back if it has written files
//!    outside its volumes meanwhile.
//! 4. Rename the new container to `NAME`, and start it if the old one was running. Once it stays up
//!    or becomes healthy, set its restart policy and compare it with the request.
//! 5. Rename the old container to `NAME-before-TIME`.
//!
//! A run that finds a name from step 2 calls [`recover()`] first. If the new container never ran,
//! the old one is restored. If it is running, it stays, because it may have served for weeks.
//!
//! A container with `--rm` is removed when it stops. Step 2 therefore creates a stopped copy
//! without `--rm`, which holds the anonymous volumes by name and takes the old container's role.

mod assigned_ports;
mod cancellation;
mod dependents;
mod error;
mod files_outside_volumes;
mod interrupted;
mod names;
mod old_versions;
mod operations;
mod owner;
mod plan;
mod readiness;
mod recover;
mod retry;
mod rollback;
mod run;
mod state;

pub use assigned_ports::assigned_ports;
pub use cancellation::Cancellation;
pub use dependents::dependents;
pub use error::RecreateError;
pub use files_outside_volumes::FilesOutsideVolumes;
pub use interrupted::{is_already_applied, original_name, refuse_last_copy};
pub use names::{NewContainerName, OldContainerName, final_old_name, parse_final_old_name};
pub use old_versions::removable_old_versions;
pub use operations::{
    connect_missing_networks, create, ensure_restart_policy, is_auto_restart, restart_policy,
};
pub use owner::check_owner;
pub use plan::Plan;
pub use recover::{Leftover, Resolution, choose_resolution, leftovers, recover};
pub use run::{Recreated, recreate};
