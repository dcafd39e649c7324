// SPDX-License-Identifier: Apache-2.0

//! Our reading of etcd's files against what etcd itself says about them: databases of many
//! shapes that etcd made, and the same files damaged on purpose.

mod agreement;
mod branch;
mod damage;
mod deleted;
pub mod etcd;
mod history;
pub mod http;
mod logs;
mod lost_pages;
mod lying_disk;
mod matrix;
mod nothing_lost;
mod pages;
mod raised;
mod shapes;
#[allow(dead_code, reason = "the reader's own tests use more of it")]
#[path = "../../shared/formats/etcd-files/tests/pages/writer.rs"]
mod writer;
