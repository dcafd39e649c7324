// SPDX-License-Identifier: Apache-2.0

//! Usage: `reference-client ENDPOINT CA CERT KEY`
//!
//! Reads one call per line, such as `["put", "key", "value"]`, and prints `{"Ok": …}` or `{"Err": "…"}`.
//! The field names are those of the plugins' JSON, so that the tests can compare whole values.

use std::time::Duration;
use std::{env, fs, io};

use etcd_client::{
    AlarmAction, AlarmType, Certificate, Client, Compare, CompareOp, ConnectOptions, GetOptions,
    GetResponse, Identity, Member, MemberAddOptions, ResponseHeader, TlsOptions, Txn, TxnOp,
};
use serde_json::{Value, json};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Longer than etcd holds a write during an election, so that failures are reported by etcd and do not
/// depend on the speed of the machine.
const TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let mut client = connect(ConnectOptions::new()).await?;
    // The connection must keep answering pings while this waits for the next call.
    while let Some(line) = tokio::task::spawn_blocking(|| io::stdin().lines().next()).await? {
        let words: Vec<String> = serde_json::from_str(&line?)?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let result = tokio::time::timeout(TIMEOUT, call(&mut client, &words)).await;
        let result = result.unwrap_or_else(|elapsed| Err(elapsed.into()));
        println!(
            "{}",
            json!(result.map_err(|error| match error.downcast_ref() {
                Some(etcd_client::Error::GRpcStatus(status)) => status.message().to_owned(),
                _ => error.to_string(),
            }))
        );
    }
    Ok(())
}

async fn connect(options: ConnectOptions) -> Result<Client> {
    let args: Vec<String> = env::args().collect();
    let [_, endpoint, ca, certificate, key] = &args[..] else {
        return Err("usage: reference-client ENDPOINT CA CERT KEY".into());
    };
    let tls = TlsOptions::new()
        .ca_certificate(Certificate::from_pem(fs::read(ca)?))
        .identity(Identity::from_pem(fs::read(certificate)?, fs::read(key)?));
    Ok(Client::connect([endpoint], Some(options.with_tls(tls))).await?)
}

async fn call(client: &mut Client, words: &[&str]) -> Result<Value> {
    let member_id = |text| u64::from_str_radix(text, 16);
    Ok(match *words {
        ["authenticate", user, password] => {
            *client = connect(ConnectOptions::new().with_user(user, password)).await?;
            Value::Null
        }
        ["put", key, value] => header(client.put(key, value, None).await?.header()),
        ["read"] => header(client.get("health", None).await?.header()),
        ["read", "serializable"] => header(
            client
                .get("health", Some(GetOptions::new().with_serializable()))
                .await?
                .header(),
        ),
        ["range", key, end, limit] => {
            let options = GetOptions::new().with_range(end).with_limit(limit.parse()?);
            range(&client.get(key, Some(options)).await?)
        }
        ["compact", revision] => header(client.compact(revision.parse()?, None).await?.header()),
        ["create", key] => {
            let txn = Txn::new()
                .when([Compare::create_revision(key, CompareOp::Equal, 0)])
                .and_then([TxnOp::put(key, "reference", None)]);
            json!(client.txn(txn).await?.succeeded())
        }
        ["status"] => {
            let status = client.status().await?;
            json!({
                "header": header(status.header()),
                "version": status.version(),
                "db_size_bytes": status.db_size(),
                "db_size_in_use_bytes": status.raft_used_db_size(),
                "db_size_quota_bytes": status.db_size_quota(),
                "storage_version": status.storage_version(),
                "leader": hex(status.leader()),
                "raft_index": status.raft_index(),
                "raft_term": status.raft_term(),
                "raft_applied_index": status.raft_applied_index(),
                "errors": status.errors(),
                "is_learner": status.is_learner(),
            })
        }
        ["hash-kv", revision] => {
            let revision: i64 = revision.parse()?;
            let hash = client.hash_kv(revision).await?;
            json!({ "header": header(hash.header()), "revision": revision, "hash": hash.hash(), "compact_revision": hash.compact_version() })
        }
        ["alarms"] => {
            let response = client
                .alarm(AlarmAction::Get, AlarmType::None, None)
                .await?;
            let alarms = response.alarms().iter();
            alarms.map(|alarm| json!({ "member_id": hex(alarm.member_id()), "kind": alarm.alarm().as_str_name() })).collect()
        }
        ["raise-alarm", kind, id] => {
            let kind = AlarmType::from_str_name(kind).ok_or("unknown alarm")?;
            let mut options = etcd_client::AlarmOptions::new();
            options.with_member(member_id(id)?);
            header(
                client
                    .alarm(AlarmAction::Activate, kind, Some(options))
                    .await?
                    .header(),
            )
        }
        ["snapshot", path] => {
            let (mut stream, mut bytes, mut remaining) =
                (client.snapshot().await?, Vec::new(), Vec::new());
            while let Some(message) = stream.message().await? {
                bytes.extend_from_slice(message.blob());
                remaining.push(message.remaining_bytes());
            }
            fs::write(path, bytes)?;
            json!(remaining)
        }
        ["move-leader", id] => header(client.move_leader(member_id(id)?).await?.header()),
        ["member-list"] => members(client.member_list().await?.members()),
        ["member-add", url] => members(
            client
                .member_add([url], Some(MemberAddOptions::new().with_is_learner()))
                .await?
                .member_list(),
        ),
        ["member-promote", id] => members(client.member_promote(member_id(id)?).await?.members()),
        ["member-remove", id] => members(client.member_remove(member_id(id)?).await?.members()),
        ["lease-granted-ttl", id] => json!(
            client
                .lease_time_to_live(id.parse()?, None)
                .await?
                .granted_ttl()
        ),
        ["lease-keep-alive", id] => {
            let (mut keeper, mut stream) = client.lease_keep_alive(id.parse()?).await?;
            keeper.keep_alive().await?;
            json!(stream.message().await?.map(|response| response.ttl()))
        }
        ["lease-revoke", id] => header(client.lease_revoke(id.parse()?).await?.header()),
        _ => return Err(format!("unknown call {words:?}").into()),
    })
}

fn hex(id: u64) -> String {
    format!("{id:x}")
}

fn header(header: Option<&ResponseHeader>) -> Value {
    header.map_or(Value::Null, |header| {
        json!({
            "cluster_id": hex(header.cluster_id()),
            "member_id": hex(header.member_id()),
            "revision": header.revision(),
            "raft_term": header.raft_term(),
        })
    })
}

fn members(members: &[Member]) -> Value {
    let member = |member: &Member| {
        json!({
            "id": hex(member.id()),
            "name": member.name(),
            "peer_urls": member.peer_urls(),
            "client_urls": member.client_urls(),
            "is_learner": member.is_learner(),
        })
    };
    members.iter().map(member).collect()
}

fn range(response: &GetResponse) -> Value {
    let kvs = response.kvs().iter().map(|kv| {
        json!([
            kv.key(),
            kv.value(),
            kv.create_revision(),
            kv.mod_revision(),
            kv.version(),
            kv.lease()
        ])
    });
    json!({ "kvs": kvs.collect::<Value>(), "more": response.more(), "count": response.count() })
}
