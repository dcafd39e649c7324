// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-replace salvage` on the files of real etcd processes, damaged on purpose. Every
//! snapshot that it writes is restored and served by real etcd.

mod bolt;
mod bump;
mod cases;
mod claims;
mod client;
mod command;
mod damage;
mod evidence;
mod operated;
mod process;
mod property;
mod recording;
mod replays;
mod score;
mod seeded;
mod stored;
mod without_log;
