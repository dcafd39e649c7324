// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-replace salvage` on the files of real etcd processes, damaged on purpose. Every
//! snapshot that it writes is restored and served by real etcd.

#![allow(clippy::unwrap_used, reason = "in a test a panic is the report")]
#![allow(clippy::print_stdout, reason = "a longer run reports its figures")]

mod bolt;
mod bump;
mod cases;
mod claims;
mod client;
mod command;
mod damage;
#[allow(dead_code, reason = "the reader's tests use more of it")]
#[path = "../db_real/etcd.rs"]
mod etcd;
mod evidence;
#[path = "../db_real/http.rs"]
mod http;
mod operated;
mod process;
mod property;
mod recording;
mod replays;
mod score;
mod seeded;
mod stored;
mod without_log;
