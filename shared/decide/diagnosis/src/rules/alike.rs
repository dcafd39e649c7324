// SPDX-License-Identifier: Apache-2.0

//! Joins texts that differ only in the name of a member, so that a problem of several members is stated once.

use std::cmp::Reverse;

/// The names of a cluster's members.
pub(crate) struct Names<'a>(Vec<&'a str>);

impl<'a> Names<'a> {
    pub fn new(names: impl IntoIterator<Item = &'a str>) -> Self {
        let mut names = Vec::from_iter(names.into_iter().filter(|it| !it.is_empty()));
        // "etcd-1" is the beginning of "etcd-10".
        names.sort_by_key(|it| (Reverse(it.len()), *it));
        names.dedup();
        Self(names)
    }

    /// The text without its member's name. A text that names several members or quotes a command stays as it is,
    /// because a list in place of a name would change its meaning.
    fn mask(&self, text: &str) -> String {
        let mut named = self.0.iter().filter(|name| text.contains(**name));
        let Some(name) = named.next().filter(|_| !text.contains('`')) else {
            return text.to_owned();
        };
        let masked = text.replace(name, "\0");
        match name.contains(' ') || named.any(|other| masked.contains(other)) {
            true => text.to_owned(),
            false => masked,
        }
    }

    pub fn are_alike(&self, a: &str, b: &str) -> bool {
        a == b || self.mask(a) == self.mask(b)
    }

    /// Returns one text for each set of alike ones. Each word that differs becomes a list.
    pub fn join<'t>(&self, texts: impl IntoIterator<Item = &'t String>) -> Vec<String> {
        let mut sets: Vec<Vec<&str>> = Vec::new();
        for text in texts {
            match sets.iter_mut().find(|set| self.are_alike(set[0], text)) {
                Some(set) if set.contains(&text.as_str()) => {}
                Some(set) => set.push(text),
                None => sets.push(vec![text]),
            }
        }
        sets.iter().map(|set| join_words(set)).collect()
    }
}

fn join_words(texts: &[&str]) -> String {
    let mut words = Vec::new();
    for (position, word) in texts[0].split(' ').enumerate() {
        let mut variants =
            Vec::from_iter(texts.iter().filter_map(|it| it.split(' ').nth(position)));
        variants.dedup();
        let last = variants.pop().unwrap_or(word);
        let earlier = variants
            .iter()
            .map(|it| format!("{}, ", it.trim_end_matches(['.', ',', ':', ';'])));
        words.push(String::from_iter(earlier) + last);
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join(texts: &[&str]) -> Vec<String> {
        let texts = Vec::from_iter(texts.iter().map(|it| (*it).to_owned()));
        Names::new(["db-1", "db-10", "db-2"]).join(&texts)
    }

    #[test]
    fn words_that_differ_become_lists() {
        let texts = [
            "Check disk-db-1.",
            "Wait.",
            "Check disk-db-10.",
            "Check disk-db-1.",
        ];
        assert_eq!(join(&texts), ["Check disk-db-1, disk-db-10.", "Wait."]);
    }

    #[test]
    fn commands_and_relations_between_members_are_not_joined() {
        for texts in [
            ["Run `stop db-1`.", "Run `stop db-2`."],
            ["Stop db-1 before db-2.", "Stop db-2 before db-1."],
        ] {
            assert_eq!(join(&texts), texts);
        }
    }
}
