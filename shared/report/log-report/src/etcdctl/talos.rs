// SPDX-License-Identifier: Apache-2.0

//! Parses the tables of `talosctl etcd status`, `members` and `alarm list` (talos `cmd/talosctl/cmd/talos/etcd.go`).

use etcd_logs::sanitize;
use model::{Alarm, ListedMember, ResponseHeader, Status};

use super::row::{Row, alarm_kind};
use super::text::parse_size;

/// The name of each column, and the offset at which it starts. Cells can be empty, so only that finds them.
pub(super) struct Table<'t>(Vec<(&'t str, usize)>);

impl<'t> Table<'t> {
    pub(super) fn from_header(line: &'t str) -> Option<Self> {
        if !["NODE ", "MEMBER ", "ID "]
            .iter()
            .any(|it| line.starts_with(it))
            || !["RAFT APPLIED INDEX", "PEER URLS", " ALARM"]
                .iter()
                .any(|it| line.contains(it))
        {
            return None;
        }
        let mut end = 0;
        let names = line
            .split("  ")
            .map(str::trim)
            .filter(|it| !it.is_empty())
            .take(32);
        names
            .map(|name| {
                let start = end + line.get(end..)?.find(name)?;
                end = start + name.len();
                Some((name, start))
            })
            .collect::<Option<_>>()
            .map(Self)
    }

    pub(super) fn parse_row(&self, line: &str) -> Option<Row> {
        // People mask addresses, which shifts the columns. Offsets are needed only if a cell before the last is empty.
        let words = Vec::from_iter(line.split("  ").map(str::trim).filter(|it| !it.is_empty()));
        let is_complete =
            words.len() >= self.0.iter().filter(|(name, _)| *name != "ERRORS").count();
        let cell = |name: &str| {
            let position = self.0.iter().position(|(it, _)| *it == name)?;
            let end = self
                .0
                .get(position + 1)
                .map_or(line.len(), |(_, start)| line.len().min(*start));
            match is_complete {
                true => words.get(position).copied(),
                false => line.get(self.0[position].1..end).map(str::trim),
            }
        };
        let text = |name| sanitize(cell(name).unwrap_or_default());
        let number = |name| cell(name)?.parse::<u64>().ok();
        let is_learner = cell("LEARNER") == Some("true");
        if let Some(id) = cell("ID") {
            let urls = |name| {
                text(name)
                    .split_terminator(',')
                    .map(str::to_owned)
                    .collect()
            };
            return Some(Row::Member(ListedMember {
                id: id.parse().ok()?,
                name: text("HOSTNAME"),
                peer_urls: urls("PEER URLS"),
                client_urls: urls("CLIENT URLS"),
                is_learner,
            }));
        }
        let member_id = cell("MEMBER")?.parse().ok()?;
        if let Some(kind) = cell("ALARM") {
            return Some(Row::Alarm(Alarm::new(member_id, alarm_kind(kind))));
        }
        let raft_term = number("RAFT TERM")?;
        let errors = words.iter().skip(1).filter(|it| it.contains(':'));
        let status = Status {
            header: ResponseHeader {
                member_id,
                raft_term,
                ..ResponseHeader::default()
            },
            version: text("PROTOCOL"),
            db_size_bytes: parse_size(cell("DB SIZE")?)?,
            db_size_in_use_bytes: cell("IN USE")
                .and_then(|it| parse_size(it.split(" (").next()?))
                .unwrap_or(0),
            db_size_quota_bytes: 0,
            leader: cell("LEADER")?.parse().ok()?,
            raft_index: number("RAFT INDEX")?,
            raft_term,
            raft_applied_index: number("RAFT APPLIED INDEX")?,
            errors: errors.flat_map(|it| it.split(", ")).map(sanitize).collect(),
            is_learner,
            storage_version: text("STORAGE"),
            downgrade_to: None,
        };
        Some(Row::Status(sanitize(words.first()?), Ok(status)))
    }
}
