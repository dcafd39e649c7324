// SPDX-License-Identifier: Apache-2.0

//! Exec, port-forward, logs and events for a pod.

mod events;
mod exec;
mod log;
mod port_forward;

pub use events::pod_events;
pub use exec::{ContainerRef, ExecOutput, ExecPipe, exec, exec_agent, exec_pipe};
pub use log::{log_tail, log_with_previous};
pub use port_forward::port_forward;
