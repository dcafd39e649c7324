// SPDX-License-Identifier: Apache-2.0

//! Tests that the report on any file renders, has no terminal control sequences from that file,
//! never calls damage sound, and names the right next step.

#![allow(clippy::unwrap_used, reason = "in a test a panic is the report")]

mod corpus;
mod fuzzed;
#[allow(dead_code, reason = "the reader's own tests use more of it")]
#[path = "../../../../formats/etcd-files/tests/pages/member.rs"]
mod member;
mod next;
mod printable;
#[allow(dead_code, reason = "the reader's own tests use more of it")]
#[path = "../../../../formats/etcd-files/tests/pages/writer.rs"]
mod writer;
