// SPDX-License-Identifier: Apache-2.0

//! No test file is forgotten.

#[test]
fn every_file_of_this_folder_is_part_of_the_run() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/etcd_health");
    let main = std::fs::read_to_string(format!("{folder}/main.rs")).expect("main.rs");
    for name in lab::names_in(folder) {
        let Some(module) = name.strip_suffix(".rs") else {
            continue;
        };
        if module != "main" {
            assert!(
                main.contains(&format!("mod {module};")),
                "{name} is not in main.rs"
            );
        }
    }
}
