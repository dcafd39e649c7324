// SPDX-License-Identifier: Apache-2.0
//! Plays the scripts of `tests/incidents` on real etcd, and compares each outcome with the simulated one.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod files;
mod nodes;
mod site;

use std::path::Path;

use incidents::script::Script;
use incidents::simulated::{in_parallel, play, scripts};
use incidents::{Incident, outline};

use crate::site::Real;

/// Starts a lab, and plays the lines of a script without ending the incident.
fn incident(name: &str, text: &str) -> Incident<Real> {
    let (first, rest) = text.split_once('\n').unwrap();
    let cluster = first.parse::<Script>().unwrap().cluster;
    let mut incident = Incident::new(Real::start(name, cluster), cluster);
    incident.play(rest).unwrap();
    incident
}

/// Returns both transcripts if the outcomes differ.
fn compare(lab_name: &str, script: &Script) -> Result<(), String> {
    let simulated = play(Path::new(env!("CARGO_BIN_EXE_incidents")), script);
    let mut real = Incident::new(Real::start(lab_name, script.cluster), script.cluster);
    let result = real.play_to_end(script);
    let outlines = [&real.transcript, &simulated.transcript].map(|it| outline(it));
    lab::require(
        result.is_ok() && outlines[0] == outlines[1],
        format!(
            "real: {result:?}\n{}\nsimulated: {:?}\n{}\nreal and simulated: {outlines:#?}",
            real.transcript, simulated.result, simulated.transcript
        ),
    )
}

#[test]
fn a_renamed_member_directory_is_recovered_alike() {
    let is_wanted = |(name, _): &(String, Script)| name == "newest-data-in-renamed-directory";
    let (_, script) = scripts().into_iter().find(is_wanted).unwrap();
    compare("renamed", &script).unwrap_or_else(|difference| panic!("{difference}"));
}

/// `INCIDENT_SCRIPTS` lists the beginnings of the names of the scripts to play, or the absolute paths of others.
/// `INCIDENT_RELEASES` lists the etcd releases to use in place of each script's own.
#[test]
fn every_script_ends_as_in_the_simulation() {
    let list =
        |name| std::env::var(name).map(|it| Vec::from_iter(it.split(',').map(str::to_owned)));
    let mut selected = scripts();
    if let Ok(wanted) = list("INCIDENT_SCRIPTS") {
        selected.retain(|(name, _)| wanted.iter().any(|it| name.starts_with(it)));
        for path in wanted.into_iter().filter(|it| it.starts_with('/')) {
            let script = std::fs::read_to_string(&path).unwrap().parse().unwrap();
            selected.push((path, script));
        }
    }
    let mut cases = Vec::new();
    for (name, mut script) in selected {
        for release in
            list("INCIDENT_RELEASES").unwrap_or(vec![script.cluster.release.version().to_owned()])
        {
            script.cluster.release = release.parse().unwrap();
            cases.push((format!("{name} on {release}"), script.clone()));
        }
    }
    assert!(!cases.is_empty(), "no script is selected");
    let failed = in_parallel(cases.into_iter().enumerate(), |(number, (name, script))| {
        let result = std::panic::catch_unwind(|| compare(&format!("script{number}"), &script));
        match result.unwrap_or(Err("the lab failed".to_owned())) {
            Ok(()) => {
                println!("same: {name}");
                None
            }
            Err(difference) => {
                println!("{difference}\ndifferent: {name}");
                Some(name)
            }
        }
    });
    assert_eq!(Vec::from_iter(failed.into_iter().flatten()), [""; 0]);
}
