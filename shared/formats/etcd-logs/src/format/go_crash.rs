// SPDX-License-Identifier: Apache-2.0

//! Recognizes the lines of a Go panic and its stack traces.

/// Whether the line is one of the first lines of a Go crash.
pub(super) fn is_crash(line: &str) -> bool {
    [
        "panic: ",
        "fatal error: ",
        "[signal ",
        "unexpected fault address ",
        "runtime: out of memory",
        // The runtime prints these for a signal that does not come from Go code, and exits.
        "SIGABRT: abort",
        "SIGBUS: bus error",
        "SIGFPE: floating-point exception",
        "SIGILL: illegal instruction",
        "SIGQUIT: quit",
        "SIGSEGV: segmentation violation",
        "SIGSYS: bad system call",
        "SIGTRAP: trace trap",
    ]
    .iter()
    .any(|header| line.starts_with(header))
}

/// Whether the line belongs to a goroutine trace: its heading, a call, or the location of a call.
pub(super) fn is_trace(line: &str) -> bool {
    let is_function = |name: &str| !name.contains(' ') && (name.contains('.') || name == "panic");
    let is_heading = line.starts_with("goroutine ") && line.ends_with("]:");
    let is_call = line.ends_with(')')
        && line
            .split_once('(')
            .is_some_and(|(name, _)| is_function(name));
    is_heading || is_call || line.starts_with("created by ") || is_source_location(line)
}

/// Whether the line is a location such as `go.etcd.io/bbolt/db.go:1003 +0xed`.
pub(crate) fn is_source_location(line: &str) -> bool {
    let line = line.trim_start();
    // The `+0x` offset is optional, so a line without it is treated as if it had one.
    let (location, rest) = line.split_once(' ').unwrap_or((line, "+0x"));
    rest.starts_with("+0x")
        && location.rsplit_once(':').is_some_and(|(file, number)| {
            (file.ends_with(".go") || file.ends_with(".s")) && number.parse::<u32>().is_ok()
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traces_are_distinguished_from_text() {
        for line in [
            "goroutine 1 [running]:",
            "go.etcd.io/bbolt.(*DB).freepages.func2(0xc00013c240)",
            "\t/build/etcd/vendor/go.etcd.io/bbolt/db.go:1003 +0xed",
            "panic({0xe86920, 0xc000183a10})",
            "sync.(*Once).Do(...)",
            "created by go.etcd.io/bbolt.(*DB).freepages",
        ] {
            assert!(is_trace(line), "{line}");
        }
        for line in ["Usage:", "exit (code 2)", "Killed", ""] {
            assert!(!is_trace(line), "{line}");
        }
    }
}
