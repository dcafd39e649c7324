// SPDX-License-Identifier: Apache-2.0
//! Compares mount paths as the engine does, and recognizes the volume names that it generates.

/// Returns whether two container paths, such as `/data/` and `/data`, name one mount point. The
/// engine stores paths as typed, but applies Go's `filepath.Clean` to mount them.
pub fn same_path(a: &str, b: &str) -> bool {
    a == b || clean(a) == clean(b)
}

pub(super) fn is_generated_volume_name(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Splits a path into normalised components. The engine accepts only absolute paths.
fn clean(path: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::same_path;

    #[test]
    fn paths_are_compared_as_the_engine_cleans_them() {
        for (a, b, same) in [
            ("/data", "/data/", true),
            ("/data", "//data/.", true),
            ("/data", "/x/../data", true),
            ("/../data", "/data", true),
            ("/", "", true),
            ("/data", "/Data", false),
            ("/data", "/data/x", false),
            ("/data", "/ data", false),
        ] {
            assert_eq!(same_path(a, b), same, "{a} {b}");
        }
    }
}
