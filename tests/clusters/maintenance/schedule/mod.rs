// SPDX-License-Identifier: Apache-2.0

//! Scheduled backups and defragmentation, with the files that we ship.

mod cronjob;
mod failures;
mod files;
mod prometheus;
mod timer;
