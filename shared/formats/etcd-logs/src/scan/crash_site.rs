// SPDX-License-Identifier: Apache-2.0

//! Explains a panic by its stack trace. Damaged files cause runtime errors such as an index out of
//! range, whose messages say nothing.

use super::types::{ExitReporter, Failure, Hit, PanicTrace};
use crate::catalogue::Platform;

/// Parts of the names of functions that decode a file, each with the catalogue ID for damage to that file.
const DECODER_FUNCTIONS: &[(&str, &str)] = &[
    ("bolt.", "db-crash"),
    ("bbolt/internal/", "db-crash"),
    ("mvcc.bytesToRev", "db-crash"),
    ("mvcc.BytesToRev", "db-crash"),
    ("mvcc.BytesToBucketKey", "db-crash"),
    ("mvcc.restore", "db-crash"),
    ("mvcc.(*store).restore", "db-crash"),
    ("wal.(*decoder)", "wal-unrepairable"),
    ("wal.(*WAL).ReadAll", "wal-unrepairable"),
];

/// Parts of the import paths of etcd's server, raft and bbolt.
const ETCD_PACKAGES: &[&str] = &["etcd.io/", "etcd-io/", "coreos/", "boltdb/"];
/// Other programs keep their own data with these, such as containerd and Docker's swarm mode.
const STORAGE_PACKAGES: &[&str] = &["bolt", "/raft.", "/raft/"];
/// etcd links these, so they can be all that the top of its stack shows.
const LIBRARIES: &[&str] = &[
    "go.opentelemetry.io/",
    "go.uber.org/",
    "golang.org/",
    "google.golang.org/",
    "github.com/gogo/",
    "github.com/golang",
    "github.com/google/btree",
    "github.com/gorilla/",
    "github.com/grpc-ecosystem/",
    "github.com/prometheus/client_",
    "github.com/soheilhy/",
];

/// The function that crashed, below those of the runtime, the loggers and etcd's handler of panics.
pub(crate) fn crash_site(panics: &[PanicTrace]) -> Option<&String> {
    let is_runtime_or_logger = |name: &str| {
        let prefixes = ["runtime.", "go.uber.org/zap", "panic"];
        prefixes.iter().any(|prefix| name.starts_with(prefix))
            || name.contains("schedule.(*fifo).executeJob.func")
    };
    let mut functions = panics.iter().flat_map(|panic| &panic.functions);
    functions.find(|name| !is_runtime_or_logger(name))
}

/// Blames a panic on the program that embeds or uses etcd, if the stack has its functions and none of etcd's.
/// Returns the problems that the panic then shows in that program's own data, and not in etcd's.
pub(super) fn blame_program(
    failure: &mut Failure,
    panics: &[PanicTrace],
    platform: Option<Platform>,
) -> Vec<String> {
    // k3s and RKE2 open etcd's database themselves.
    let is_storage = |name: &String| {
        platform != Some(Platform::Rancher) && STORAGE_PACKAGES.iter().any(|it| name.contains(it))
    };
    let is_etcd = |name: &String| {
        ETCD_PACKAGES.iter().any(|it| name.contains(it))
            && !name.contains("etcd/client")
            && !is_storage(name)
    };
    // The path of a package in Go's own library has no dot before its first slash.
    let is_other_program = |name: &String| {
        let has_host = name.split_once('/').is_some_and(|it| it.0.contains('.'));
        (has_host || name.starts_with("main."))
            && !LIBRARIES
                .iter()
                .chain(ETCD_PACKAGES)
                .any(|it| name.contains(it))
    };
    let functions = || panics.iter().flat_map(|panic| &panic.functions);
    // The runtime reports a deadlock or a lack of memory as `fatal error`, wherever it happens.
    if failure.evidence.text.starts_with("panic: ")
        && functions().any(is_other_program)
        && !functions().any(is_etcd)
    {
        failure.reporter = match platform {
            Some(Platform::Rancher) => ExitReporter::Host,
            _ => ExitReporter::Program,
        };
        if functions().any(is_storage) {
            return std::mem::take(&mut failure.ids);
        }
    }
    Vec::new()
}

/// Attributes a panic that matched no known problem (`failure.ids` is empty) to the file that was being
/// decoded. Adds that problem's ID to `failure`, and returns one occurrence of it.
pub(super) fn attribute_panic(failure: &mut Failure, panics: &[PanicTrace]) -> Option<Hit> {
    // The runtime reports a deadlock or a lack of memory as `fatal error`, wherever it happens.
    if !failure.ids.is_empty()
        || failure.reporter == ExitReporter::Program
        || !failure.evidence.text.starts_with("panic: ")
    {
        return None;
    }
    let function = crash_site(panics)?;
    let (_, id) = DECODER_FUNCTIONS
        .iter()
        .find(|(part, _)| function.contains(part))?;
    failure.ids.push((*id).to_owned());
    Some(Hit::derived(id, 1, &failure.evidence, &failure.evidence))
}
