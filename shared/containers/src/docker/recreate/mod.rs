// SPDX-License-Identifier: Apache-2.0

//! Makes a container anew in a container's place, and puts the old one back if that fails.
//!
//! There is no journal: all that a later run needs to know stands in names that the engine keeps.
//!
//! 1. The new one is created, not started, as `NAME-next-TIME.BY`, with the restart policy `no`.
//! 2. The old one is renamed `NAME-before-TIME.POLICY.RETRIES.STATE.NEWID.BY`: from here on its
//!    name says how it was, which container is to take its place and which machine began it.
//! 3. The old one's restart policy becomes `no`, and it is stopped.
//! 4. The new one is renamed `NAME` and started, if the old one ran; it must stay up or become
//!    healthy, and be what was asked for; then it gets its restart policy.
//! 5. The old one is renamed `NAME-before-TIME`: done.
//!
//! A run that finds a name of step 2 first ends what was begun ([`recover`]), then begins anew. Where
//! the new one never ran, the old one goes back to its place; where it runs, it may have served for
//! weeks: it stays, and the old one is kept as after any run. A container with `--rm` vanishes when it stops: there step 2 makes a stopped copy of it
//! without `--rm`, which holds its anonymous volumes by name and stands for the old one.

mod chosen_ports;
mod dependents;
mod error;
mod forward;
mod interrupted;
mod kept;
mod life;
mod names;
mod operations;
mod own_files;
mod owner;
mod plan;
mod put_back;
mod recover;
mod retry;
mod stop;
mod watch;

pub use chosen_ports::chosen_ports;
pub use dependents::dependents;
pub use error::RecreateError;
pub use forward::{Done, recreate};
pub use interrupted::{is_done, own_name, refuse_last_copy};
pub use kept::removable;
pub use names::{InFlight, Next, is_stamp, kept_name, parse_kept, stamp};
pub use operations::{connect_missing, create, ensure_restart_policy, restart_policy, restarts};
pub use own_files::own_files;
pub use owner::check_owner;
pub use plan::Plan;
pub use recover::{Ending, Leftover, ending, leftovers, recover};
pub use stop::Stop;
