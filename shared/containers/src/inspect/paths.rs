// SPDX-License-Identifier: Apache-2.0

/// Whether two paths in a container are one: the engine keeps them as they were typed and mounts
/// at the cleaned one (Go's `filepath.Clean`), so `/data/` and `/data` are the same place.
pub fn same_path(a: &str, b: &str) -> bool {
    a == b || clean(a) == clean(b)
}

/// The parts of a path without empty ones and dots. It begins at the root: others the engine
/// refuses.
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
