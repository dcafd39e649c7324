// SPDX-License-Identifier: Apache-2.0

//! Records what is printed for each distribution, so that a change to a command shows in review.

use diagnosis::testing::procedures::{all, distributions};

#[test]
fn the_procedures_of_each_distribution() {
    for distribution in distributions() {
        let mut lines = Vec::new();
        for (situation, remedy) in all(distribution) {
            lines.push(format!("\n# {situation}\n{}", remedy.text));
            lines.extend(
                remedy
                    .choices
                    .iter()
                    .map(|it| format!("choice: {}", it.text())),
            );
            lines.extend(remedy.all_commands().map(|it| format!("$ {it}")));
        }
        let name = distribution.map_or("plain".to_owned(), |it| format!("{it:?}").to_lowercase());
        insta::assert_snapshot!(name, lines.join("\n"));
    }
}
