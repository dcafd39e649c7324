// SPDX-License-Identifier: Apache-2.0

//! Runs the fuzz targets on the saved corpus and on small real files.

use std::fs;
use std::path::Path;

use crate::fuzzed::TARGETS;

#[test]
fn every_fuzz_target_passes_on_its_corpus() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    for (name, target) in TARGETS {
        for folder in [
            root.join("fuzz/corpus").join(name),
            root.join("tests/fixtures/db"),
        ] {
            let mut inputs = 0;
            for entry in fs::read_dir(folder).unwrap() {
                target(&fs::read(entry.unwrap().path()).unwrap());
                inputs += 1;
            }
            assert!(inputs > 0, "{name}");
        }
    }
}
