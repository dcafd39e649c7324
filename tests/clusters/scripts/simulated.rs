// SPDX-License-Identifier: Apache-2.0
//! The simulated incidents that take too long for each commit.

use std::path::Path;

use engine::Kind;
use incidents::script::Platform;
use incidents::simulated::{in_parallel, play, scripts};

const PROGRAM: &str = lab::program!("incidents");
const SEEDS_OF_A_SHARE: usize = 250;

#[test]
fn chains() {
    let mut chains = lab::named(scripts(), |it| it.0.clone());
    chains.retain(|(name, script)| {
        name.starts_with("everywhere-") && script.platforms.contains(&Platform::Simulated)
    });
    let played = in_parallel(chains.iter(), |it| play(Path::new(PROGRAM), &it.1));
    let mut scenarios = lab::Scenarios::default();
    for ((name, _), played) in chains.iter().zip(played) {
        scenarios.run(name, || {
            assert_eq!(played.result, Ok(()), "{}", played.transcript)
        });
    }
    scenarios.end();
}

#[test]
fn every_operation_has_a_chain() {
    for kind in Kind::ALL {
        let stored = serde_json::json!(kind);
        let wanted = format!(
            "everywhere-{}",
            stored.as_str().unwrap().replace("node", "replace")
        );
        // It talks only to an API server, so `backups::undelete` interrupts it on a real one.
        let has_chain = kind == Kind::Undelete || scripts().iter().any(|it| it.0 == wanted);
        assert!(has_chain, "{wanted}");
    }
}

#[test]
fn sample_of_generated_incidents() {
    let first = lab::share() * SEEDS_OF_A_SHARE;
    let seeds = [first, first + SEEDS_OF_A_SHARE - 1].map(|it| it.to_string());
    let search = std::process::Command::new(PROGRAM)
        .arg("search")
        .args(seeds)
        .status();
    assert!(search.unwrap().success());
}
