// SPDX-License-Identifier: Apache-2.0
//! Runs the scenarios of a soak matrix.

use lab::Scenarios;

use crate::stand::Stand;

/// A scenario with its name; it leaves a lab that is whole.
pub type Scenario<'a> = (String, Box<dyn FnOnce() -> Stand + Send + 'a>);

/// Runs all scenarios, even if some of them fail. `ETCD_KUBEADM_CASES` selects them by parts of
/// their names, separated by commas.
pub fn run_all(all: Vec<Scenario<'_>>) {
    let mut scenarios = Scenarios::default();
    let selection = std::env::var("ETCD_KUBEADM_CASES").unwrap_or_default();
    for (name, scenario) in all {
        if selection.split(',').any(|it| name.contains(it))
            && let Some(stand) = scenarios.run(&name, scenario)
        {
            stand.whole_again();
        }
    }
    scenarios.end();
}
