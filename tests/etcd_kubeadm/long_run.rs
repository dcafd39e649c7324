// SPDX-License-Identifier: Apache-2.0
//! Runs the scenarios of a soak matrix.

use lab::Scenarios;

use crate::stand::Stand;

/// A scenario with its name; it leaves a lab that is whole.
pub type Scenario<'a> = (String, Box<dyn FnOnce() -> Stand + Send + 'a>);

/// Runs all scenarios, even if some of them fail.
pub fn run_all(all: Vec<Scenario<'_>>) {
    let mut scenarios = Scenarios::default();
    for (name, scenario) in all {
        if let Some(stand) = scenarios.run(&name, scenario) {
            stand.whole_again();
        }
    }
    scenarios.end();
}
