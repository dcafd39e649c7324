// SPDX-License-Identifier: Apache-2.0

//! Parses etcdctl's JSON output into the types that the gRPC client returns.

use model::{
    Alarm, AlarmKind, ClusterId, HashKv, ListedMember, MemberId, ReadProbe, ResponseHeader, Status,
};
use serde::de::Visitor;
use serde::{Deserialize, Deserializer};

/// An integer in etcdctl's JSON, which is quoted if protobuf's JSON encoding is used. Ids can exceed
/// 2^53, so they must not pass through a float. A missing value is zero.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Integer(i128);

impl<'de> Deserialize<'de> for Integer {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct IntegerVisitor;
        impl Visitor<'_> for IntegerVisitor {
            type Value = Integer;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a whole number")
            }

            fn visit_u64<E>(self, value: u64) -> Result<Integer, E> {
                Ok(Integer(i128::from(value)))
            }

            fn visit_i64<E>(self, value: i64) -> Result<Integer, E> {
                Ok(Integer(i128::from(value)))
            }

            fn visit_str<E: serde::de::Error>(self, value: &str) -> Result<Integer, E> {
                value.parse().map(Integer).map_err(E::custom)
            }
        }
        deserializer.deserialize_any(IntegerVisitor)
    }
}

impl Integer {
    fn to_u64(self) -> u64 {
        u64::try_from(self.0).unwrap_or_default()
    }

    fn to_i64(self) -> i64 {
        i64::try_from(self.0).unwrap_or_default()
    }
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(default)]
struct Header {
    #[serde(alias = "clusterId")]
    cluster_id: Integer,
    #[serde(alias = "memberId")]
    member_id: Integer,
    revision: Integer,
    #[serde(alias = "raftTerm")]
    raft_term: Integer,
}

impl From<Header> for ResponseHeader {
    fn from(header: Header) -> Self {
        Self {
            cluster_id: ClusterId(header.cluster_id.to_u64()),
            member_id: MemberId(header.member_id.to_u64()),
            revision: header.revision.to_i64(),
            raft_term: header.raft_term.to_u64(),
        }
    }
}

#[derive(Deserialize)]
struct EndpointEntry<T> {
    #[serde(rename = "Endpoint", default)]
    endpoint: String,
    #[serde(alias = "Status", alias = "HashKV")]
    value: T,
}

/// Parses a list of results and returns the entry for `endpoint`. A single entry is accepted under
/// any name, because the pod's `ETCDCTL_ENDPOINTS` may give another address of the same member.
fn entry_for<T: for<'de> Deserialize<'de>>(text: &str, endpoint: &str) -> Result<T, String> {
    let entries: Vec<EndpointEntry<T>> = parse_json(text)?;
    let is_only_entry = entries.len() == 1;
    entries
        .into_iter()
        .find(|entry| is_only_entry || entry.endpoint.trim_end_matches('/') == endpoint)
        .map(|entry| entry.value)
        .ok_or_else(|| format!("etcdctl returned no result for {endpoint}"))
}

/// Whether the output of `endpoint status` or `endpoint hashkv` has an entry for exactly this endpoint.
pub fn has_entry(text: &str, endpoint: &str) -> bool {
    parse_json::<Vec<serde_json::Value>>(text)
        .is_ok_and(|entries| entries.iter().any(|entry| entry["Endpoint"] == endpoint))
}

/// Whether the output of `endpoint health` reports this endpoint as healthy.
pub fn is_healthy(text: &str, endpoint: &str) -> bool {
    parse_json::<Vec<serde_json::Value>>(text).is_ok_and(|entries| {
        entries
            .iter()
            .any(|entry| entry["endpoint"] == endpoint && entry["health"] == true)
    })
}

fn parse_json<T: for<'de> Deserialize<'de>>(text: &str) -> Result<T, String> {
    // Some versions print a message before the JSON.
    let json_start = text.find(['{', '[']).unwrap_or(0);
    let mut stream = serde_json::Deserializer::from_str(&text[json_start..]).into_iter::<T>();
    match stream.next() {
        Some(Ok(value)) => Ok(value),
        Some(Err(error)) => Err(format!("etcdctl's JSON cannot be read: {error}")),
        None => Err("etcdctl's JSON cannot be read: it is empty".to_owned()),
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StatusJson {
    header: Header,
    version: String,
    db_size: Integer,
    db_size_in_use: Integer,
    db_size_quota: Integer,
    leader: Integer,
    raft_index: Integer,
    raft_term: Integer,
    raft_applied_index: Integer,
    errors: Option<Vec<String>>,
    is_learner: Option<bool>,
    storage_version: String,
    downgrade_info: serde_json::Value,
}

/// Parses the output of `endpoint status -w json`.
pub fn parse_status(text: &str, endpoint: &str) -> Result<Status, String> {
    let status: StatusJson = entry_for(text, endpoint)?;
    Ok(Status {
        header: status.header.into(),
        version: status.version,
        db_size_bytes: status.db_size.to_i64(),
        db_size_in_use_bytes: status.db_size_in_use.to_i64(),
        db_size_quota_bytes: status.db_size_quota.to_i64(),
        leader: MemberId(status.leader.to_u64()),
        raft_index: status.raft_index.to_u64(),
        raft_term: status.raft_term.to_u64(),
        raft_applied_index: status.raft_applied_index.to_u64(),
        errors: status.errors.unwrap_or_default(),
        is_learner: status.is_learner.unwrap_or_default(),
        storage_version: status.storage_version,
        downgrade_to: status.downgrade_info["targetVersion"]
            .as_str()
            .and_then(|it| it.parse().ok()),
    })
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MemberJson {
    #[serde(rename = "ID", alias = "id")]
    id: Integer,
    name: Option<String>,
    #[serde(rename = "peerURLs", alias = "peer_urls")]
    peer_urls: Option<Vec<String>>,
    #[serde(rename = "clientURLs", alias = "client_urls")]
    client_urls: Option<Vec<String>>,
    #[serde(rename = "isLearner", alias = "is_learner")]
    is_learner: Option<bool>,
}

#[derive(Deserialize)]
struct ListJson {
    header: Header,
    #[serde(default)]
    members: Vec<MemberJson>,
}

/// Parses the output of `member list -w json`.
pub fn parse_member_list(text: &str) -> Result<(ResponseHeader, Vec<ListedMember>), String> {
    let list: ListJson = parse_json(text)?;
    let members = list.members.into_iter().map(|member| ListedMember {
        id: MemberId(member.id.to_u64()),
        name: member.name.unwrap_or_default(),
        peer_urls: member.peer_urls.unwrap_or_default(),
        client_urls: member.client_urls.unwrap_or_default(),
        is_learner: member.is_learner.unwrap_or_default(),
    });
    Ok((list.header.into(), members.collect()))
}

#[derive(Deserialize)]
struct ReadJson {
    header: Header,
}

/// Parses the output of `get KEY -w json`.
pub fn parse_read(text: &str) -> Result<ReadProbe, String> {
    let answer: ReadJson = parse_json(text)?;
    Ok(ReadProbe {
        header: answer.header.into(),
    })
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AlarmJson {
    #[serde(rename = "memberID", alias = "member_id")]
    member_id: Integer,
    alarm: serde_json::Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AlarmsJson {
    alarms: Option<Vec<AlarmJson>>,
}

/// Parses the output of `alarm list -w json`.
pub fn parse_alarms(text: &str) -> Result<Vec<Alarm>, String> {
    let answer: AlarmsJson = parse_json(text)?;
    let alarms = answer.alarms.unwrap_or_default().into_iter();
    Ok(alarms
        .map(|alarm| Alarm {
            member_id: MemberId(alarm.member_id.to_u64()),
            // etcdserverpb.AlarmType by number or by name.
            kind: match (alarm.alarm.as_u64(), alarm.alarm.as_str()) {
                (Some(1), _) | (_, Some("NOSPACE")) => AlarmKind::NoSpace,
                (Some(2), _) | (_, Some("CORRUPT")) => AlarmKind::Corrupt,
                _ => AlarmKind::Other,
            },
        })
        .collect())
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HashJson {
    header: Header,
    hash: Integer,
    #[serde(alias = "compactRevision")]
    compact_revision: Integer,
}

/// Parses the output of `endpoint hashkv --rev REVISION -w json`.
pub fn parse_hash_kv(text: &str, endpoint: &str, revision: i64) -> Result<HashKv, String> {
    let hash: HashJson = entry_for(text, endpoint)?;
    Ok(HashKv {
        header: hash.header.into(),
        revision,
        hash: u32::try_from(hash.hash.0).map_err(|error| error.to_string())?,
        compact_revision: hash.compact_revision.to_i64(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_entries_match_only_their_own_endpoint() {
        let health = r#"[{"endpoint":"a","health":true},{"endpoint":"b","health":false}]"#;
        assert_eq!(
            ["a", "b", "c"].map(|name| is_healthy(health, name)),
            [true, false, false]
        );
        let status = r#"[{"Endpoint":"a","Status":{}}]"#;
        assert_eq!(
            ["a", "b"].map(|name| has_entry(status, name)),
            [true, false]
        );
        assert!(!has_entry("", "a") && !is_healthy("null", "a"));
    }

    // The ids exceed 2^53, and are unquoted as in 3.4 and 3.5.
    const LIST: &str = r#"{"header":{"cluster_id":14841639068965178418,"member_id":18446744073709551615,"raft_term":4},
        "members":[{"ID":18446744073709551615,"name":"a","peerURLs":["https://a:2380"],"clientURLs":["https://a:2379"]},
        {"ID":10276657743932975437,"peerURLs":["https://b:2380"],"isLearner":true}]}"#;

    #[test]
    fn ids_are_exact_to_the_last_bit_bare_or_quoted() {
        let quoted = LIST
            .replace("14841639068965178418", "\"14841639068965178418\"")
            .replace("18446744073709551615", "\"18446744073709551615\"")
            .replace("10276657743932975437", "\"10276657743932975437\"");
        for text in [LIST, &quoted] {
            let (header, members) = parse_member_list(text).unwrap();
            assert_eq!(header.cluster_id, ClusterId(14_841_639_068_965_178_418));
            assert_eq!(members[0].id, MemberId(u64::MAX));
            assert_eq!(members[1].id, MemberId(10_276_657_743_932_975_437));
            assert!(members[1].is_learner && !members[1].is_started());
        }
    }

    #[test]
    fn a_status_is_that_of_the_endpoint_that_was_asked() {
        let text = r#"[{"Endpoint":"https://a:2379","Status":{"header":{"cluster_id":1,"member_id":2,"revision":7,"raft_term":3},
            "version":"3.4.23","dbSize":20480,"leader":2,"raftIndex":9,"raftTerm":3,"raftAppliedIndex":9,"dbSizeInUse":16384}},
            {"Endpoint":"https://b:2379","Status":{"header":{"member_id":5},"version":"3.5.1","isLearner":true,
            "errors":["etcdserver: no leader"]}}]"#;
        let a = parse_status(text, "https://a:2379").unwrap();
        assert_eq!((a.version.as_str(), a.header.revision), ("3.4.23", 7));
        let b = parse_status(text, "https://b:2379").unwrap();
        assert!(b.is_learner);
        assert_eq!(b.errors, ["etcdserver: no leader"]);
        assert!(parse_status(text, "https://c:2379").is_err());
    }

    #[test]
    fn alarms_and_hashes_are_parsed_and_invalid_output_is_an_error() {
        let alarms = r#"{"header":{},"alarms":[{"memberID":18446744073709551614,"alarm":2},{"memberID":3,"alarm":"NOSPACE"}]}"#;
        let read = parse_alarms(alarms).unwrap();
        assert_eq!(read[0].member_id, MemberId(u64::MAX - 1));
        assert_eq!(read[0].kind, AlarmKind::Corrupt);
        assert_eq!(read[1].kind, AlarmKind::NoSpace);
        assert_eq!(parse_alarms("{}").unwrap(), []);
        let hash = r#"[{"Endpoint":"https://a:2379","HashKV":{"header":{"member_id":2},"hash":4294967295,"compact_revision":-1}}]"#;
        let read = parse_hash_kv(hash, "https://a:2379", 5).unwrap();
        assert_eq!((read.hash, read.compact_revision), (u32::MAX, -1));
        for invalid in ["", "Error: context deadline exceeded", "{\"header\":", "[]"] {
            assert!(parse_member_list(invalid).is_err(), "{invalid}");
            assert!(parse_status(invalid, "x").is_err(), "{invalid}");
        }
    }
}
