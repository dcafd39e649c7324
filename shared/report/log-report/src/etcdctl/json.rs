// SPDX-License-Identifier: Apache-2.0

//! Parses the output of etcdctl's `-w json`, and of etcd's HTTP gateway.

use etcd_logs::sanitize;
use model::{Alarm, AlarmKind, ClusterId, ListedMember, MemberId, ResponseHeader, Status};
use serde_json::Value;

use super::row::{Row, alarm_kind};

/// Parses the results in a document, or returns `None` if etcdctl did not write it.
pub(super) fn parse_rows(document: &Value) -> Option<Vec<Row>> {
    if let Some(members) = document["members"].as_array() {
        members.iter().map(parse_member).collect()
    } else if let Some(alarms) = document["alarms"].as_array() {
        Some(alarms.iter().map(parse_alarm).collect())
    } else if let Some(row) = parse_element(document) {
        // `jq '.[]'` prints one document for each element.
        Some(vec![row])
    } else if let Some(fields) = document.as_object() {
        // An empty alarm list has at most a header.
        fields.keys().all(|name| name == "header").then(Vec::new)
    } else {
        document.as_array()?.iter().map(parse_element).collect()
    }
}

fn parse_element(value: &Value) -> Option<Row> {
    parse_endpoint(value).or_else(|| parse_member(value))
}

/// Reads a number, which the gateway writes as a decimal string.
fn number(value: &Value) -> u64 {
    let from_string = || value.as_str()?.parse::<u64>().ok();
    // jq before 1.7 can write an ID with an exponent.
    value
        .as_u64()
        .or_else(from_string)
        .or_else(|| Some(value.as_f64()? as u64))
        .unwrap_or(0)
}

/// Reads an ID. A string of up to 16 digits is taken for `--hex` output, as decimal IDs are rarely so short.
fn id(value: &Value) -> u64 {
    let hex = value.as_str().filter(|text| text.len() <= 16);
    hex.and_then(|text| u64::from_str_radix(text, 16).ok())
        .unwrap_or_else(|| number(value))
}

fn text(value: &Value) -> String {
    sanitize(value.as_str().unwrap_or_default())
}

fn sanitized_strings(value: &Value) -> Vec<String> {
    value.as_array().into_iter().flatten().map(text).collect()
}

fn parse_member(value: &Value) -> Option<Row> {
    Some(Row::Member(ListedMember {
        id: MemberId(id(value.get("ID")?)),
        name: text(&value["name"]),
        peer_urls: sanitized_strings(value.get("peerURLs")?),
        client_urls: sanitized_strings(&value["clientURLs"]),
        is_learner: value["isLearner"] == true,
    }))
}

fn parse_alarm(value: &Value) -> Row {
    Row::Alarm(Alarm {
        member_id: MemberId(id(&value["memberID"])),
        // etcdctl writes the number of etcd's `AlarmType`, and the gateway writes its name.
        kind: match number(&value["alarm"]) {
            1 => AlarmKind::NoSpace,
            2 => AlarmKind::Corrupt,
            _ => alarm_kind(&text(&value["alarm"])),
        },
    })
}

/// Parses an entry of `endpoint health` or `endpoint status`. Returns `None` if it is neither.
fn parse_endpoint(value: &Value) -> Option<Row> {
    if let Some(is_healthy) = value["health"].as_bool() {
        let health = is_healthy
            .then_some(())
            .ok_or_else(|| text(&value["error"]));
        return Some(Row::Health(text(value.get("endpoint")?), health));
    }
    let status = value
        .get("Status")
        .or(value.get("raftIndex").and(Some(value)))?;
    let header = status.get("header")?;
    let signed = |value| i64::try_from(number(value)).unwrap_or(0);
    let status = Status {
        header: ResponseHeader {
            cluster_id: ClusterId(id(&header["cluster_id"])),
            member_id: MemberId(id(&header["member_id"])),
            revision: signed(&header["revision"]),
            raft_term: number(&header["raft_term"]),
        },
        version: text(&status["version"]),
        db_size_bytes: signed(&status["dbSize"]),
        db_size_in_use_bytes: signed(&status["dbSizeInUse"]),
        db_size_quota_bytes: signed(&status["dbSizeQuota"]),
        leader: MemberId(id(&status["leader"])),
        raft_index: number(&status["raftIndex"]),
        raft_term: number(&status["raftTerm"]),
        raft_applied_index: number(&status["raftAppliedIndex"]),
        errors: sanitized_strings(&status["errors"]),
        is_learner: status["isLearner"] == true,
        storage_version: text(&status["storageVersion"]),
        downgrade_to: text(&status["downgradeInfo"]["targetVersion"]).parse().ok(),
    };
    let name = value
        .get("Endpoint")
        .map_or_else(|| status.header.member_id.to_string(), text);
    Some(Row::Status(name, Ok(status)))
}
