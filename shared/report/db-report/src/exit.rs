// SPDX-License-Identifier: Apache-2.0

//! Maps the verdict of a check to the process's exit code. Code 2 is reserved for usage errors.

use etcd_files::Verdict;

pub fn exit_code(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Sound => 0,
        Verdict::Unknown => 1,
        Verdict::Warning => 3,
        Verdict::Damaged => 4,
    }
}
