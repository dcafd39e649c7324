// SPDX-License-Identifier: Apache-2.0

use std::path::Path;
use std::time::Duration;

use crate::error::Result;
use crate::run::Run;
use crate::spec::LabSpec;
use crate::test_run::TestRun;

const SCRIPT: &str = include_str!("teardown.sh");

/// Takes the lab of that folder down, complete or not.
pub(crate) fn down(folder: &Path, name: &str) -> Result<()> {
    Run::new("sh")
        .args(["-s", "--"])
        .arg(folder)
        .arg(name)
        .input(SCRIPT)
        .within(Duration::from_secs(300))
        .ok()
        .map(|_| ())
}

/// Waits until the run has ended, or until no test has used the lab for a minute: an idle cluster
/// takes processor time from the remaining tests. It holds the lab's lock during the teardown.
const WATCHDOG: &str = r#"
[ -z "$2" ] || exec 8<"$2"
while kill -0 "$1"; do
    [ -n "$2" ] && [ -n "$(find "$2" -mmin +1)" ] && flock --nonblock 8 && break
    sleep 2
done
exec sh -c "$3" teardown "$4" "$5"
"#;

/// Starts a process in its own session that takes a lab down, even if the run is killed.
pub(crate) fn watch(spec: &LabSpec, run: TestRun, lock: Option<&Path>) -> Result<()> {
    Run::new("sh")
        .args(["-c", WATCHDOG, "watchdog", &run.pid().to_string()])
        .arg(lock.unwrap_or(Path::new("")))
        .arg(SCRIPT)
        .arg(spec.folder())
        .arg(&spec.name)
        .detach(Path::new("/dev/null"))
        .map(drop)
}
