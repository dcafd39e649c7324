// SPDX-License-Identifier: Apache-2.0

//! Tests that a layer of `shared/` depends only on lower layers.

const LAYERS: [&str; 7] = [
    "support", "formats", "decide", "report", "on-node", "access", "change",
];

#[test]
fn no_crate_depends_on_a_higher_layer() {
    let output = delivery::cargo::cargo()
        .args(["metadata", "--no-deps", "--format-version=1"])
        .output();
    let metadata: serde_json::Value = serde_json::from_slice(&output.unwrap().stdout).unwrap();
    let shared = std::path::Path::new(metadata["workspace_root"].as_str().unwrap()).join("shared");
    let layer = |path: &serde_json::Value| {
        let inner = std::path::Path::new(path.as_str()?)
            .strip_prefix(&shared)
            .ok()?;
        Some(
            LAYERS
                .iter()
                .position(|name| inner.starts_with(name))
                .unwrap(),
        )
    };
    for package in metadata["packages"].as_array().unwrap() {
        let own = layer(&package["manifest_path"]).or(Some(LAYERS.len()));
        for used in package["dependencies"].as_array().unwrap() {
            assert!(
                layer(&used["path"]) <= own,
                "{} uses {used}",
                package["name"]
            );
        }
    }
}
