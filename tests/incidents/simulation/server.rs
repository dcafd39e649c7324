// SPDX-License-Identifier: Apache-2.0
//! Plays each script of its input in a child process. The children inherit what every command would otherwise load.

#![allow(unsafe_code)]

use std::io;
use std::process::ExitCode;

use rustix::process::{WaitOptions, wait};

use crate::simulation::{command, helper, streams};

/// Reads a JSON string with a script from each line, and prints its exit code, transcript and fault as one line.
pub fn run() -> ExitCode {
    etcd_logs::catalogue().unwrap();
    helper::unpack_programs();
    for line in io::stdin().lines() {
        let script: String = serde_json::from_str(&line.unwrap()).unwrap();
        let files = [(); 2].map(|()| streams::memory_file());
        // SAFETY: this process has one thread.
        if unsafe { libc::fork() } == 0 {
            streams::redirect_to(&files);
            return command::play(&script);
        }
        let (_, status) = wait(WaitOptions::empty()).unwrap().unwrap();
        let [transcript, fault] = files.each_ref().map(streams::text_of);
        let answer = (status.exit_status(), transcript, fault);
        println!("{}", serde_json::to_string(&answer).unwrap());
    }
    ExitCode::SUCCESS
}
