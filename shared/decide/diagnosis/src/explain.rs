// SPDX-License-Identifier: Apache-2.0

//! Implements `kubectl etcd-health explain`, which describes a rule, log signature or refusal.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use base::error::ShownError;
use base::table::{Align::Left, draw};
use etcd_logs::Catalogue;
use planner::RefusalId;

use crate::blockers::quorum::RESTORE_STEPS;
use crate::other_ids::OTHER_IDS;
use crate::rules::{self, Rule};

pub fn explain(id: &str) -> Result<String, ShownError> {
    // etcd writes its alarms in capitals.
    let id = &id.to_lowercase()[..];
    let alarm = rules::catalogue().find(|(_, rule)| rule.id.strip_prefix("alarm-") == Some(id));
    // A finding and a refusal can share an id.
    let rule = rules::catalogue().find(|(_, rule)| rule.id == id);
    let finding = rule
        .map(rule_text)
        .or(etcd_logs::explain(signatures()?, id));
    let refusal = RefusalId::ALL.iter().find(|known| known.as_str() == id);
    let other = OTHER_IDS.iter().find(|it| it.id == id);
    let other = other.map(|it| format!("{id}: {}\n\nWhat to do\n  {}\n", it.title, it.remedy));
    let parts = [
        finding,
        refusal.map(refusal_text),
        alarm.map(rule_text),
        other,
    ];
    let parts = Vec::from_iter(parts.into_iter().flatten());
    if !parts.is_empty() {
        return Ok(parts.join("\n"));
    }
    let mut error = ShownError::usage(format!("there is no finding or refusal with the id {id:?}"));
    // Suggest at most five ids that share a word with what was asked for.
    let words: Vec<&str> = id.split('-').filter(|word| word.len() > 1).collect();
    let shared_words = |other: &str| words.iter().filter(|word| other.contains(**word)).count();
    let mut similar = all_ids()?;
    similar.retain(|other| shared_words(other) > 0);
    similar.sort_by_key(|other| (std::cmp::Reverse(shared_words(other)), other.clone()));
    similar.truncate(5);
    if !similar.is_empty() {
        error = error.with_hint(format!("similar ids are {}", similar.join(", ")));
    }
    Err(error.with_hint("list all of them with `kubectl etcd-health explain --list`"))
}

/// Every id with its title, rules first.
pub fn explain_list() -> Result<String, ShownError> {
    let mut out = String::from("Findings from the health check:\n");
    out += &draw(
        &[Left(0), Left(26), Left(8), Left(0)],
        2,
        rules::catalogue().map(|(_, rule)| {
            ["", rule.id, &rule.severity.to_string(), rule.title].map(str::to_owned)
        }),
    );
    out.push_str("\nRefusals of kubectl etcd-replace:\n");
    out += &draw(
        &[Left(0), Left(26), Left(0)],
        2,
        RefusalId::ALL
            .iter()
            .map(|id| ["", id.as_str(), id.title()]),
    );
    out.push_str("\nUpgrade checks, and clusters that cannot be checked:\n");
    let others = OTHER_IDS.iter().map(|it| ["", it.id, it.title]);
    out += &draw(&[Left(0), Left(26), Left(0)], 2, others);
    out.push_str("\nLog signatures:\n");
    out.push_str(&etcd_logs::explain_list(signatures()?));
    Ok(out)
}

/// Every id, for completion.
pub fn all_ids() -> Result<Vec<String>, ShownError> {
    let mut ids: BTreeSet<&str> = rules::catalogue().map(|(_, rule)| rule.id).collect();
    ids.extend(RefusalId::ALL.iter().map(|id| id.as_str()));
    ids.extend(OTHER_IDS.iter().map(|it| it.id));
    ids.extend(signatures()?.signatures().iter().map(|s| s.id.as_str()));
    Ok(ids.into_iter().map(str::to_owned).collect())
}

fn signatures() -> Result<&'static Catalogue, ShownError> {
    etcd_logs::catalogue().map_err(|error| {
        ShownError::failed("the built-in catalogue cannot be read").caused_by(error)
    })
}

fn refusal_text(id: &RefusalId) -> String {
    let (title, why, flag) = (id.title(), id.why(), id.lifted_by().unwrap_or("None."));
    let mut text = format!(
        "{id}: {title}\nrefusal of kubectl etcd-replace\n\nWhy\n  {why}\n\nOverride\n  {flag}\n"
    );
    if *id == RefusalId::QuorumLost {
        text += "\nIf too few members can be started with their data\n  kubectl etcd-replace recover --dry-run\n";
        text += "\nIf that command does not support your cluster\n";
        for (number, step) in (1..).zip(RESTORE_STEPS) {
            let _ = writeln!(text, "  {number}. {step}");
        }
    }
    text
}

fn rule_text((family, entry): (&str, &Rule)) -> String {
    format!(
        "{id}: {title}\nseverity {severity}, family {family}\n\nWhen it is found\n  {condition}\n  \
         Source: {authority}\n\nWhat it means\n  {meaning}\n\nWhat to do\n  {remedy}\n\nRead more\n  \
         {reference}\n",
        id = entry.id,
        title = entry.title,
        severity = entry.severity,
        condition = entry.condition,
        authority = entry.authority,
        meaning = entry.meaning,
        remedy = entry.remedy,
        reference = entry.reference,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_id_is_explained_and_listed() {
        let list = explain_list().unwrap();
        for id in all_ids().unwrap() {
            let text = explain(&id).unwrap_or_else(|error| panic!("{error}"));
            assert!(text.starts_with(&id), "{id}: {text}");
            assert!(list.contains(&id), "{id} is not listed");
        }
    }

    #[test]
    fn the_ids_in_the_tables_of_the_manual_are_explained() {
        let commands = include_str!("../../../../docs/reference/commands.md");
        let monitoring = include_str!("../../../../docs/reference/monitoring.md");
        for (page, header) in [
            (commands, "| ID | Check |"),
            (monitoring, "| Id | Meaning |"),
        ] {
            let (_, table) = page.split_once(header).unwrap();
            for row in table.lines().skip(2).take_while(|it| !it.is_empty()) {
                let cell = row.split('|').nth(1).unwrap();
                for id in cell.split('`').skip(1).step_by(2) {
                    assert!(explain(id).is_ok(), "{id}");
                }
            }
        }
    }

    #[test]
    fn an_alarm_is_found_as_etcd_writes_it() {
        assert!(explain("NOSPACE").unwrap().contains("alarm-nospace: "));
    }

    #[test]
    fn an_unknown_id_suggests_similar_ids() {
        let error = explain("multiref").unwrap_err();
        assert_eq!(error.kind(), base::error::Kind::Usage);
        assert!(error.to_string().contains("db-multiref"), "{error}");
    }
}
