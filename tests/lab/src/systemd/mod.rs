// SPDX-License-Identifier: Apache-2.0

//! Nodes with a real, confined systemd as PID 1, on which etcd runs as a service.

mod machine;
mod service_lab;
mod style;

pub use service_lab::{Sandboxes, ServiceLab};
pub use style::Style;
