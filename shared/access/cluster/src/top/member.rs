// SPDX-License-Identifier: Apache-2.0

//! Sends the range and watch requests of `top` to one member, over gRPC or with its pod's etcdctl.

use std::time::Duration;

use base::error::ShownError;
use etcd_api::{Endpoint, EtcdClient, GetOptions, RangeResponse, WatchResponse};
use futures_util::stream::{LocalBoxStream, try_unfold};
use futures_util::{StreamExt as _, TryStreamExt as _};
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use top::{Page, PageLimits};

use crate::access::api::etcdctl::PodEtcdctl;

const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// How long `compact_revision` waits for each response to its watch.
const COMPACTED_WATCH_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) enum MemberReader {
    Grpc(Box<EtcdClient>),
    Etcdctl(PodEtcdctl, Endpoint),
}

impl MemberReader {
    pub fn page_limits(&self) -> PageLimits {
        match self {
            Self::Grpc(_) => PageLimits {
                keys: 500,
                bytes: 1 << 20,
                widening: 2,
            },
            // Each page starts an etcdctl process, so fewer and larger pages are faster.
            Self::Etcdctl(..) => PageLimits {
                keys: 1000,
                bytes: 8 << 20,
                widening: 16,
            },
        }
    }

    /// Reads the current keys and values, or only the keys at the earlier revision `keys_only_at`.
    pub async fn range(
        &self,
        page: &Page,
        keys_only_at: Option<i64>,
    ) -> Result<RangeResponse, ShownError> {
        match self {
            Self::Grpc(client) => {
                // A range end of one zero byte means no upper bound. Revision 0 means the latest.
                let mut options = GetOptions::new()
                    .with_range(page.end.clone().unwrap_or_else(|| vec![0]))
                    .with_limit(page.limit.cast_signed())
                    .with_serializable();
                if let Some(revision) = keys_only_at {
                    options = options.with_revision(revision).with_keys_only();
                }
                let client = client.with_response_limit(MAX_RESPONSE_BYTES);
                Ok(client.range(&page.start[..], options).await?)
            }
            Self::Etcdctl(etcdctl, endpoint) => {
                let limit = format!("--limit={}", page.limit);
                let revision_flag = format!("--rev={}", keys_only_at.unwrap_or(0));
                let start = key_argument(&page.start)?;
                let end = page.end.as_deref().map(key_argument).transpose()?;
                // `s` means serializable, which needs no quorum.
                let mut command = vec!["get", "--consistency=s", &limit, &revision_flag];
                command.extend(keys_only_at.map(|_| "--keys-only"));
                command.extend(end.is_none().then_some("--from-key"));
                command.extend(["--", &start]);
                command.extend(end.as_deref());
                // Retry once: a scan needs many execs, which fail more often than gRPC calls.
                match get(etcdctl, endpoint, &command).await {
                    Err(error) if !is_compacted(&error) => get(etcdctl, endpoint, &command).await,
                    result => result,
                }
            }
        }
    }

    /// Watches all keys. `revision` must be recent or compacted, because etcd loads every later record.
    pub async fn watch(
        &self,
        revision: i64,
    ) -> Result<LocalBoxStream<'static, Result<WatchResponse, ShownError>>, ShownError> {
        let mut pipe = match self {
            Self::Grpc(client) => {
                return Ok(client.watch_all(revision).await?.err_into().boxed_local());
            }
            // Only an interactive watch exits when its input closes. Any other would stay in the pod.
            Self::Etcdctl(etcdctl, endpoint) => {
                etcdctl
                    .protobuf_pipe(endpoint, &["watch", "--interactive"])
                    .await?
            }
        };
        let request = format!("watch --prefix --rev={revision} \"\"\n");
        // If etcdctl has already exited, the first read reports why.
        let _ = pipe.stdio.write_all(request.as_bytes()).await;
        Ok(watch_responses(pipe))
    }

    /// Returns the current revision. It fails if `at_revision` has been compacted.
    pub async fn revision(&self, at_revision: Option<i64>) -> Result<i64, ShownError> {
        // Only the response header matters, so this reads one arbitrary key, which need not exist.
        let page = Page {
            start: b"health".to_vec(),
            end: Some(b"health\0".to_vec()),
            limit: 1,
        };
        let response = self.range(&page, at_revision).await?;
        Ok(response.header.unwrap_or_default().revision)
    }

    /// Returns the compact revision, or 0 if there is none. etcd reports that number only when refusing a
    /// watch, so this checks that revision 1 has been compacted and then requests a watch from there.
    pub async fn compact_revision(&self) -> Result<i64, ShownError> {
        match self.revision(Some(1)).await {
            Err(error) if is_compacted(&error) => {}
            other => return other.map(|_| 0),
        }
        let mut watch = self.watch(1).await?;
        while let Ok(Some(response)) =
            tokio::time::timeout(COMPACTED_WATCH_TIMEOUT, watch.next()).await
        {
            if let revision @ 1.. = response?.compact_revision {
                return Ok(revision);
            }
        }
        Err(ShownError::unknown(
            "etcd did not report its compact revision",
        ))
    }
}

async fn get(
    etcdctl: &PodEtcdctl,
    endpoint: &Endpoint,
    command: &[&str],
) -> Result<RangeResponse, ShownError> {
    let output = etcdctl.protobuf(endpoint, command).await?;
    let response = RangeResponse::decode(&output[..]).map_err(unreadable_output_error)?;
    // Truncated output can still be valid protobuf. It then lacks the count, the last field.
    if response.header.is_none() || response.count.unsigned_abs() < response.kvs.len() as u64 {
        return Err(unreadable_output_error("it is incomplete"));
    }
    Ok(response)
}

pub(crate) fn is_compacted(error: &ShownError) -> bool {
    error.message().contains("has been compacted")
}

/// Converts a key to a command argument, which cannot contain NUL. The bound `a\0` becomes `a\x01`.
fn key_argument(key: &[u8]) -> Result<String, ShownError> {
    let key = key
        .strip_suffix(&[0])
        .map_or_else(|| key.to_vec(), |key| [key, &[1]].concat());
    String::from_utf8(key)
        .ok()
        .filter(|key| !key.contains('\0'))
        .ok_or_else(|| {
            ShownError::unknown("etcd has a binary key, which cannot be passed to etcdctl")
                .with_hint("use `--ssh` or `--via api-helper`")
        })
}

fn unreadable_output_error(cause: impl std::fmt::Display) -> ShownError {
    ShownError::unknown("cannot read the output of etcdctl").caused_by(cause)
}

fn watch_responses(
    pipe: kubernetes::pods::ExecPipe,
) -> LocalBoxStream<'static, Result<WatchResponse, ShownError>> {
    // etcdctl does not separate responses. Each item has the fields completed by one read, possibly none.
    let responses = try_unfold((pipe, Vec::new()), |(mut pipe, mut buffer)| async move {
        let bytes_read = pipe
            .stdio
            .read_buf(&mut buffer)
            .await
            .map_err(unreadable_output_error)?;
        if bytes_read == 0 {
            let stderr = pipe.stderr.await.unwrap_or_default();
            return match String::from_utf8_lossy(&stderr).trim().lines().last() {
                Some(line) => Err(ShownError::unknown("etcdctl ended the watch")
                    .caused_by(base::terminal::printable(line))),
                None => Ok(None),
            };
        }
        let response = take_fields(&mut buffer).map_err(unreadable_output_error)?;
        Ok(Some((response, (pipe, buffer))))
    });
    responses.boxed_local()
}

/// Removes and decodes the complete fields at the start of `buffer`. Protobuf reads responses without a separator
/// as one long message.
fn take_fields(buffer: &mut Vec<u8>) -> Result<WatchResponse, prost::DecodeError> {
    /// Skips one field, which starts with a tag byte and a varint. Returns `None` if it is incomplete.
    fn after_field(bytes: &[u8]) -> Option<&[u8]> {
        let (tag, mut rest) = bytes.split_first()?;
        let number = prost::decode_length_delimiter(&mut rest).ok()?;
        // The low three bits are the wire type. In type 2, the number is the length of a payload.
        let payload_bytes = if tag & 0b111 == 2 { number } else { 0 };
        rest.get(payload_bytes..)
    }
    let mut rest = buffer.as_slice();
    while let Some(next) = after_field(rest) {
        rest = next;
    }
    let complete = buffer.len() - rest.len();
    WatchResponse::decode(buffer.drain(..complete).as_slice())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_error_of_a_failing_etcdctl_is_shown() {
        let pipe = kubernetes::pods::ExecPipe {
            stdio: tokio::io::duplex(1).0,
            stderr: tokio::spawn(async { b"Error: permission denied\n".to_vec() }),
        };
        let error = watch_responses(pipe).next().await.unwrap().unwrap_err();
        assert_eq!(error.causes(), ["Error: permission denied"]);
    }
}
