// SPDX-License-Identifier: Apache-2.0
//! Plays generated incidents, and shrinks the first of each kind of violation.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::time::Instant;

use incidents::simulated::{in_parallel, play, shrink};
use incidents::{Fault, generator};

pub fn run(seeds: RangeInclusive<u64>) -> ExitCode {
    let (program, began) = (std::env::current_exe().unwrap(), Instant::now());
    let results = in_parallel(seeds, |seed| {
        let result = play(&program, &generator::incident(seed)).result;
        if let Err(fault @ Fault::Violation(_)) = &result {
            eprintln!(
                "seed {seed}: {}",
                fault.to_string().lines().next().unwrap_or_default()
            );
        }
        (seed, result)
    });
    let (mut passed, mut impossible) = (0, 0);
    let mut violations: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for (seed, result) in results {
        match result {
            Ok(()) => passed += 1,
            Err(Fault::Impossible(_)) => impossible += 1,
            Err(Fault::Violation(text)) => {
                let promise = text.lines().next().unwrap_or_default().to_owned();
                violations.entry(promise).or_default().push(seed);
            }
        }
    }
    println!(
        "{passed} incidents passed and {impossible} could not happen, in {} s",
        began.elapsed().as_secs()
    );
    for (promise, seeds) in &violations {
        let script = shrink(&program, generator::incident(seeds[0]), promise);
        println!("\n# {promise}\n# Seeds: {seeds:?}\n{script}");
    }
    ExitCode::from(u8::from(!violations.is_empty()))
}
