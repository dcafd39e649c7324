// SPDX-License-Identifier: Apache-2.0
//! Maps errors to exit codes.

use std::process::ExitCode;

use base::error::Kind;

/// Returns an error's exit code, as documented in `docs/guides/inspect-run.md`.
pub fn code(kind: Kind) -> ExitCode {
    ExitCode::from(match kind {
        Kind::Unknown | Kind::Failed => 1,
        Kind::Usage => 2,
        Kind::Refused => 3,
        Kind::Interrupted => 5,
    })
}
