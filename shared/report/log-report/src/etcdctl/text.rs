// SPDX-License-Identifier: Apache-2.0

//! Parses the output of etcdctl's `-w simple` and `-w table`, which have the same columns.

use diagnosis::saved::UNNAMED_LEADER;
use etcd_logs::sanitize;
use model::{ListedMember, MemberId, ResponseHeader, Status};

use super::row::{Row, parse_alarms};

/// Some builds, such as Debian's etcdctl 3.5.30, draw tables with box-drawing characters.
const BARS: [char; 2] = ['|', '│'];

/// Adds the result in a line to `rows`. Returns `None` if the line is not part of etcdctl's output.
pub(super) fn parse_line(line: &str, rows: &mut Vec<Row>) -> Option<()> {
    let is_border = line.starts_with("+--") || line.starts_with(['┌', '├', '└']);
    if let Some(inner) = line.strip_prefix(BARS) {
        let cells = Vec::from_iter(inner.strip_suffix(BARS)?.split(BARS).map(str::trim));
        match (cells.as_slice(), rows.last_mut()) {
            (["ENDPOINT" | "ID", ..], _) => {}
            // A table wraps a long error onto further lines.
            (["", ..], Some(Row::Status(_, Ok(status)))) => {
                status.errors.push(sanitize(&cells.concat()))
            }
            (["", ..], Some(Row::Health(_, Err(error)))) => {
                *error = sanitize(&format!("{error} {}", cells.concat()))
            }
            _ => rows.push(parse_columns(&cells)?),
        }
    } else if line.starts_with("memberID:") || line.starts_with("alarm:CORRUPT") {
        // A CORRUPT alarm can have the member ID 0, which etcdctl leaves out.
        rows.extend(parse_alarms(line).into_iter().map(Row::Alarm));
    } else if !is_border {
        // In a row of `-w simple`, a trailing comma marks an empty last cell, because the line was trimmed.
        let cells = line
            .split(", ")
            .flat_map(|cell| match cell.strip_suffix(',') {
                Some(last) => vec![last, ""],
                None => vec![cell],
            });
        rows.push(parse_sentence(line).or_else(|| parse_columns(&Vec::from_iter(cells)))?);
    }
    Some(())
}

fn parse_endpoint(text: &str) -> Option<String> {
    (text.contains(':') && !text.contains([' ', '"'])).then(|| sanitize(text))
}

/// Parses a result that is a sentence, such as `ENDPOINT is healthy: ...`.
fn parse_sentence(line: &str) -> Option<Row> {
    if let Some(rest) = line.strip_prefix("Failed to get the status of endpoint ") {
        let (address, error) = rest.split_once(" (")?;
        let error = sanitize(error.trim_end_matches(')'));
        return Some(Row::Status(parse_endpoint(address)?, Err(error)));
    }
    let (address, rest) = line.split_once(' ')?;
    let health = match rest.split_once(": ")? {
        ("is healthy", _) => Ok(()),
        ("is unhealthy", error) => Err(sanitize(
            error.trim_start_matches("failed to commit proposal: "),
        )),
        _ => return None,
    };
    Some(Row::Health(parse_endpoint(address)?, health))
}

/// Parses a row of `member list`, `endpoint health` or `endpoint status`, or returns `None`.
fn parse_columns(cells: &[&str]) -> Option<Row> {
    let urls = |text: &str| text.split_terminator(',').map(sanitize).collect();
    Some(match *cells {
        [
            id,
            "started" | "unstarted",
            name,
            peers,
            clients,
            ref learner @ ..,
        ] => Row::Member(ListedMember {
            id: id.parse().ok()?,
            name: sanitize(name),
            peer_urls: urls(peers),
            client_urls: urls(clients),
            is_learner: learner == ["true"],
        }),
        // The columns are ENDPOINT, HEALTH, TOOK and ERROR.
        [address, "true", _, _] => Row::Health(parse_endpoint(address)?, Ok(())),
        [address, "false", _, error] => Row::Health(parse_endpoint(address)?, Err(sanitize(error))),
        [address, id, version, ref rest @ ..] => Row::Status(
            parse_endpoint(address)?,
            Ok(parse_status(id.parse().ok()?, version, rest)?),
        ),
        _ => return None,
    })
}

/// Parses the cells after VERSION in `endpoint status`. Their number depends on the release, so
/// they are split at the first boolean, IS LEADER. A follower's row does not name its leader.
fn parse_status(member_id: MemberId, version: &str, cells: &[&str]) -> Option<Status> {
    let is_boolean = |cell: &&str| matches!(*cell, "true" | "false");
    let leader_column = cells.iter().position(is_boolean)?;
    let (sizes, raft) = cells.split_at(leader_column);
    let (storage_version, size, in_use, quota) = match *sizes {
        [size] => ("", size, "", ""),
        // etcdctl 3.6 added these columns.
        [storage_version, size, in_use, _percent_unused, quota] => {
            (storage_version, size, in_use, quota)
        }
        _ => return None,
    };
    let (is_leader, is_learner, term, index, applied, errors) = match *raft {
        [is_leader, is_learner, term, index, applied, ref errors @ ..] if !errors.is_empty() => {
            (is_leader, is_learner, term, index, applied, errors)
        }
        // etcdctl 3.3 prints only these columns. Accept only the leader's row, because without the errors
        // a follower's row does not show whether it has a leader.
        ["true", term, index] => ("true", "false", term, index, "0", &[][..]),
        _ => return None,
    };
    let raft_term = term.parse().ok()?;
    Some(Status {
        header: ResponseHeader {
            member_id,
            raft_term,
            ..ResponseHeader::default()
        },
        version: sanitize(version),
        db_size_bytes: parse_size(size)?,
        db_size_in_use_bytes: parse_size(in_use).unwrap_or(0),
        db_size_quota_bytes: parse_size(quota).unwrap_or(0),
        leader: if is_leader == "true" {
            member_id
        } else {
            UNNAMED_LEADER
        },
        raft_index: index.parse().ok()?,
        raft_term,
        raft_applied_index: applied.parse().ok()?,
        // Other columns can follow the errors. Only an error contains a colon.
        errors: errors
            .iter()
            .filter(|cell| cell.contains(':'))
            .map(|cell| sanitize(cell))
            .collect(),
        is_learner: is_learner == "true",
        storage_version: sanitize(storage_version),
        // The last two columns of etcdctl 3.6 are the target, and whether the downgrade is enabled.
        downgrade_to: match errors {
            [.., target, "true"] => target.parse().ok(),
            _ => None,
        },
    })
}

/// Parses a size such as `2.1 GB`.
pub(super) fn parse_size(text: &str) -> Option<i64> {
    let (number, unit) = text.split_once(' ')?;
    let units = ["B", "kB", "MB", "GB", "TB"];
    let power = units.iter().position(|known| *known == unit)? as i32;
    Some((number.parse::<f64>().ok()? * 1000_f64.powi(power)) as i64)
}
