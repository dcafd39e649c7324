// SPDX-License-Identifier: Apache-2.0

//! The schema of the catalogue's YAML files, which describe each known problem as a [`Signature`].

use base::plugin::Plugin;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::VersionRange;
use crate::matching::Pattern;

/// The severity of a signature, from least to most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Info,
    /// A healthy member refused a request.
    Refused,
    Warning,
    Error,
    /// The whole cluster is affected.
    Critical,
    /// An offline tool rejected a file or found damage in it.
    Offline,
    /// The member cannot run.
    Fatal,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Refused => "refused",
            Self::Warning => "warning",
            Self::Error => "error",
            Self::Critical => "critical",
            Self::Offline => "offline",
            Self::Fatal => "fatal",
        }
    }
}

/// What a problem can explain, from the deepest cause to none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The member's own files or process. If it is fatal, it ends etcd whatever the line's log level.
    Member,
    /// A wrong cluster id or membership. If a healthy member logs it, its peer is at fault.
    Identity,
    /// The supervisor did not start etcd.
    Start,
    /// An alarm, the disk or the operating system.
    Node,
    /// One wrong certificate matches several of these.
    Tls,
    Network,
    /// A peer has failed, or the quorum is lost.
    Peer,
    /// Timeouts and elections, which can end by themselves.
    Symptom,
    Slowness,
    /// A request was refused.
    Refusal,
    Harmless,
}

impl Role {
    pub fn is_cause(self) -> bool {
        self < Self::Peer
    }

    pub fn is_consequence(self) -> bool {
        matches!(self, Self::Peer | Self::Symptom)
    }
}

/// Where the fault lies, which decides whether a new member on the same node would have it too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Origin {
    /// The member's data, its identity or its bootstrap settings. A replacement renews all of them.
    Data,
    /// The node, the etcd binary or the member's other settings. A replacement keeps all of them.
    Node,
    /// The connection to another member. Either end can be at fault.
    Connection,
    /// A symptom, a problem of the cluster or of a client, or a message that has several causes.
    Other,
}

/// Whose lines count for a signature. A line that is known to be unrelated to etcd never counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Writers {
    /// Any program can have this error, so etcd must have written the line, or the line must name etcd.
    Etcd,
    /// The message is particular to etcd or to the programs that manage it.
    Any,
}

/// What writes a message, which decides where in a log line its pattern is searched for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TextKind {
    /// An error of etcd or a library. It is searched for in messages and fields of every format.
    Any,
    /// Messages of 3.3 and of 3.4 without zap.
    Capnslog,
    /// The complete `msg` field of a zap record.
    ZapMsg,
    /// Lines that no logger wrote, such as Go panics.
    Plain,
    /// An error of Go, the kernel or a container runtime. It is searched for in messages and fields.
    Os,
}

/// An event that resolves the earlier occurrences of a signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ResolvingEvent {
    /// The member serves clients.
    Ready,
    /// A leader is elected.
    Leader,
    /// The peer concerned is connected.
    Peer,
    Disarm,
    /// A defragmentation freed space, on a release that does not log alarms.
    Defragmented,
    /// A hash check or compaction succeeded, on a release that does not log alarms.
    Consistent,
    /// k3s or RKE2 accepted its etcd member.
    Datastore,
    /// The member has installed a snapshot from the leader.
    Applied,
    /// Talos has generated etcd's configuration.
    Configured,
    /// The kubelet has completed its start.
    Kubelet,
    /// The etcd pod has started, or a new kubelet tries to start it.
    Pod,
}

/// A log message that identifies a signature or an event.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MessagePattern {
    /// The message, with placeholders such as `{page:int}` for its variable parts.
    #[serde(
        rename = "text",
        deserialize_with = "pattern",
        serialize_with = "serialize_pattern"
    )]
    pub pattern: Pattern,
    pub kind: TextKind,
    /// The releases whose source code contains the message. The pattern is still tried on every log.
    #[serde(rename = "in")]
    pub versions: Option<VersionRange>,
    /// The pattern must match the entire message or field, apart from a leading `panic: ` or `Error: `.
    #[serde(default)]
    pub whole: bool,
    /// The message only wraps another error, so any other signature that matches the line takes precedence.
    #[serde(default, rename = "wrapper")]
    pub is_generic: bool,
    /// The pattern counts only inside a generic message or on a fatal line, because etcd survives it elsewhere.
    #[serde(default, rename = "detail", skip_serializing)]
    pub is_detail: bool,
    /// The pattern counts only on a fatal or panic line, because running members also log it.
    #[serde(default)]
    pub fatal_only: bool,
    /// Whether the record must be whole and have an `error` field.
    #[serde(default, skip_serializing)]
    pub(crate) needs_error: bool,
    /// Text that the line's `error` field must contain, if the line has that field.
    pub when_error: Option<String>,
    /// Unless this list is empty, a line must contain one of these strings.
    #[serde(default)]
    pub needs: Vec<String>,
    /// Lines that contain one of these do not count.
    #[serde(default)]
    pub except: Vec<String>,
    /// Lines with a field that equals one of these do not count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except_values: Vec<String>,
    /// Unless this list is empty, the line must be etcd's trace of a slow request, and the steps with these
    /// names must account for half of its time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
}

/// Literal text, which no wrapper or prefix changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Phrase {
    pub text: String,
    /// Unless this list is empty, the line must also contain one of these.
    #[serde(default)]
    pub needs: Vec<String>,
    /// Lines that contain one of these are not about etcd's node or disk, unless that is known otherwise.
    #[serde(default)]
    pub except: Vec<String>,
}

impl Phrase {
    pub(crate) fn is_in(&self, line: &str) -> bool {
        line.contains(&self.text)
            && (self.needs.is_empty() || self.needs.iter().any(|it| line.contains(it)))
    }
}

/// The command for a remedy. `{member}` is the member's name, and `{address}` the captured address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RemedyCommand {
    ReplaceMember,
    Replace(String),
    Health(String),
    Shell(String),
}

impl RemedyCommand {
    /// A missing or shell-unsafe value becomes a placeholder.
    pub(crate) fn line(&self, member: Option<&String>, address: Option<&String>) -> String {
        let is_safe_byte = |b: u8| b.is_ascii_alphanumeric() || b"-._".contains(&b);
        let is_safe =
            |it: &&String| !it.is_empty() && !it.starts_with('-') && it.bytes().all(is_safe_byte);
        let member = member.filter(is_safe).map_or("NAME", String::as_str);
        let address = address.filter(is_safe).map_or("ADDRESS", String::as_str);
        let fill = |it: &str| it.replace("{member}", member).replace("{address}", address);
        match self {
            Self::ReplaceMember => Plugin::Replace.line(&format!("node {member}")),
            Self::Replace(arguments) => Plugin::Replace.line(&fill(arguments)),
            Self::Health(arguments) => Plugin::Health.line(&fill(arguments)),
            Self::Shell(line) => fill(line),
        }
    }
}

/// A known problem, with the messages that identify it and its remedy.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signature {
    /// The id never changes, because scripts depend on it.
    pub id: String,
    pub severity: Severity,
    /// If several signatures match, the one with the lowest rank is the cause.
    pub rank: u8,
    #[serde(skip_serializing)]
    pub role: Role,
    /// The id of the rule that finds the same problem on a live cluster.
    #[serde(skip_serializing)]
    pub rule: Option<String>,
    /// Where the fault lies. It has no default, so that every new signature has to state it.
    pub origin: Origin,
    pub writers: Writers,
    /// A short clause without a full stop.
    pub title: String,
    /// A title with captured values in braces. It is used if all of them were captured.
    pub cause: Option<String>,
    pub meaning: String,
    /// One action in at most two sentences, because it also serves as a step of a repair plan.
    pub remedy: String,
    /// Alternatives and untested commands, which only `logs` and `explain` print.
    pub details: Option<String>,
    /// The advice to recover the cluster if it has lost its quorum.
    pub without_quorum: Option<String>,
    /// What to do instead on k3s and RKE2, which do not include etcdctl.
    pub rancher_remedy: Option<String>,
    pub rancher_details: Option<String>,
    /// What to do instead in a StatefulSet or under an operator, which the plugin cannot change.
    pub workload_remedy: Option<String>,
    #[serde(rename = "command")]
    pub(crate) action: Option<RemedyCommand>,
    /// The command line of `action`, with placeholders. It is set when the catalogue is loaded.
    #[serde(skip)]
    pub command: Option<String>,
    /// The problem is usually a symptom of another one, often on another member.
    #[serde(default)]
    pub echo: bool,
    /// No event resolves the problem, not even one in `resolved_by`.
    #[serde(default)]
    pub persists: bool,
    /// Fewer occurrences than this are a minor finding.
    #[serde(default = "one", rename = "at_least")]
    pub min_count: u32,
    /// While the problem lasts, etcd logs it at least this often.
    pub repeats_seconds: Option<u32>,
    /// Signatures that are the cause of this one if they occur in the same run of the process.
    #[serde(default)]
    pub explained_by: Vec<String>,
    #[serde(default = "ready", rename = "over_when")]
    pub resolved_by: Vec<ResolvingEvent>,
    /// Issues such as `etcd#10722`, source files and documents.
    pub references: Vec<String>,
    pub texts: Vec<MessagePattern>,
    /// What shows this cause in the line of any program. Such a line counts only beside a failure of etcd.
    #[serde(default)]
    pub anywhere: Vec<Phrase>,
    /// The letter of the [`Group`] that lists this signature. It is set when the catalogue is loaded.
    #[serde(skip_deserializing)]
    pub group: char,
}

impl Signature {
    /// Whether a replacement of the member fixes the problem.
    pub fn needs_new_data(&self) -> bool {
        self.action == Some(RemedyCommand::ReplaceMember)
    }

    /// Whether the signature concerns the database, a raft snapshot or the write-ahead log.
    pub fn is_about_files(&self) -> bool {
        matches!(self.group, 'A'..='C')
    }

    /// Whether the signature concerns member and cluster IDs.
    pub(crate) fn is_about_identity(&self) -> bool {
        self.group == 'E'
    }

    /// Whether etcd logs the message for any request that takes over 100 ms.
    pub(crate) fn is_slow_request(&self) -> bool {
        matches!(self.id.as_str(), "slow-apply" | "expensive-read")
    }

    /// Whether the signature reports an alarm. Alarms are stored in the database, so they survive a restart.
    pub(crate) fn is_alarm(&self) -> bool {
        // Disarming also resolves `hash-divergence`, which is a fault in the data and not itself an alarm.
        self.resolved_by.contains(&ResolvingEvent::Disarm) && self.origin != Origin::Data
    }
}

/// The signatures on one topic, which make up one YAML file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// `A` to `N`.
    #[serde(rename = "group")]
    pub letter: char,
    pub title: String,
    pub signatures: Vec<Signature>,
}

fn one() -> u32 {
    1
}

fn ready() -> Vec<ResolvingEvent> {
    vec![ResolvingEvent::Ready]
}

pub(super) fn pattern<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Pattern, D::Error> {
    String::deserialize(deserializer)?
        .parse()
        .map_err(serde::de::Error::custom)
}

fn serialize_pattern<S: Serializer>(pattern: &Pattern, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&pattern.readable())
}
