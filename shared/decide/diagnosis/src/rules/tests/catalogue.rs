// SPDX-License-Identifier: Apache-2.0

//! Tests that every rule has a unique id and a complete description.

use std::collections::BTreeSet;

use crate::rules::catalogue;

#[test]
fn every_rule_explains_itself() {
    let mut seen = BTreeSet::new();
    for (_, rule) in catalogue() {
        assert!(seen.insert(rule.id), "{} twice", rule.id);
        for text in [
            rule.title,
            rule.condition,
            rule.authority,
            rule.meaning,
            rule.remedy,
        ] {
            assert!(!text.is_empty(), "{}", rule.id);
        }
        assert!(!rule.title.ends_with('.'), "{}", rule.id);
        assert!(
            rule.meaning.ends_with('.') && rule.remedy.ends_with('.'),
            "{}",
            rule.id
        );
        let known = rule.reference.starts_with("https://") || rule.reference.starts_with("docs/");
        assert!(known, "{}: {}", rule.id, rule.reference);
    }
}
