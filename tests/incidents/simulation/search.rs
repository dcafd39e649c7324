// SPDX-License-Identifier: Apache-2.0
//! Plays generated incidents, and shrinks the first of each kind of violation.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::time::Instant;

use incidents::simulated::{in_parallel, play, shrink};
use incidents::{Fault, generator};

pub fn run(seeds: RangeInclusive<u64>) -> ExitCode {
    let (program, began) = (std::env::current_exe().unwrap(), Instant::now());
    let (mut shapes, count) = (BTreeSet::new(), seeds.clone().count());
    let seeds = seeds.filter(|it| shapes.insert(generator::shape(&generator::incident(*it))));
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
    let (mut passed, mut impossible, played) = (0, Vec::new(), results.len());
    let mut violations: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for (seed, result) in results {
        match result {
            Ok(()) => passed += 1,
            Err(Fault::Impossible(_)) => impossible.push(seed),
            Err(Fault::Violation(text)) => {
                let promise = text.lines().next().unwrap_or_default().to_owned();
                violations.entry(promise).or_default().push(seed);
            }
        }
    }
    println!(
        "{passed} incidents passed, {} could not happen and {} were duplicates, in {} s",
        impossible.len(),
        count - played,
        began.elapsed().as_secs()
    );
    let is_hollow = impossible.len() * 10 > played;
    if is_hollow {
        println!("Over a tenth could not happen, so correct the generator. Seeds: {impossible:?}");
    }
    for (promise, seeds) in &violations {
        let script = shrink(&program, generator::incident(seeds[0]), promise);
        println!("\n# {promise}\n# Seeds: {seeds:?}\n{script}");
    }
    ExitCode::from(u8::from(is_hollow || !violations.is_empty()))
}
