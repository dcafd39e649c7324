// SPDX-License-Identifier: Apache-2.0

//! Explains a panic by its stack trace. Damaged files cause runtime errors such as an index out of
//! range, whose messages say nothing.

use super::types::{Failure, Hit, PanicTrace};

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

/// The function that crashed, below those of the runtime and the loggers.
pub(crate) fn crash_site(panics: &[PanicTrace]) -> Option<&String> {
    let is_runtime_or_logger = |name: &str| {
        let prefixes = ["runtime.", "go.uber.org/zap", "panic"];
        prefixes.iter().any(|prefix| name.starts_with(prefix))
    };
    let mut functions = panics.iter().flat_map(|panic| &panic.functions);
    functions.find(|name| !is_runtime_or_logger(name))
}

/// Attributes a panic that matched no known problem (`failure.ids` is empty) to the file that was being
/// decoded. Adds that problem's ID to `failure`, and returns one occurrence of it.
pub(super) fn attribute_panic(failure: &mut Failure, panics: &[PanicTrace]) -> Option<Hit> {
    // The runtime reports a deadlock or a lack of memory as `fatal error`, wherever it happens.
    if !failure.ids.is_empty() || !failure.evidence.text.starts_with("panic: ") {
        return None;
    }
    let function = crash_site(panics)?;
    let (_, id) = DECODER_FUNCTIONS
        .iter()
        .find(|(part, _)| function.contains(part))?;
    failure.ids.push((*id).to_owned());
    Some(Hit::derived(id, 1, &failure.evidence, &failure.evidence))
}
