// SPDX-License-Identifier: Apache-2.0

//! A cluster with a broken member, the tool that is killed at some point of its replacement, and
//! what must come after: `resume` ends healthy with all data, or `rollback`, where that is still
//! possible, ends as before.

use std::process::Stdio;

use lab::{LabSpec, Leash};
use serde_json::Value;

use crate::replace::stand::Stand;

/// The broken member's node.
pub const TARGET: usize = 1;

/// What a run with a kill came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Came {
    /// It ended before that point.
    NotSoFar,
    /// Resumed and whole.
    Resumed,
    /// Rolled back, as before.
    RolledBack,
}

/// The incident, and how it looks before the tool begins.
pub struct Scene {
    pub stand: Stand,
    inspect: Value,
    members: String,
}

impl Scene {
    pub fn new() -> Self {
        let spec = LabSpec::named("crashes").without_api();
        let stand = Stand::of(spec.with_short_elections());
        stand.lab.inject("multiref", TARGET);
        stand.lab.put("before", "kill").unwrap();
        let inspect = stand.inspect(TARGET, "etcd");
        let members = format!("{:?}", stand.lab.member_list(0).unwrap());
        Self {
            stand,
            inspect,
            members,
        }
    }

    /// Starts the tool with these words, silent.
    pub fn start(&self, words: &[&str]) -> Leash {
        let mut command = self.stand.command(words);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        child.unwrap().into()
    }

    /// What must hold after the kill. `words` are those that the tool was begun with.
    pub fn after_kill(&self, words: &[&str], prefers_rollback: bool, point: &str) -> Came {
        let stand = &self.stand;
        let journal = stand.user.journal();
        let at = format!("{point}, journal: {journal}");
        if !journal.contains("\"event\":\"begun\"") {
            // Nothing was begun: there is nothing to resume, and it begins anew.
            let output = stand.plain(words);
            assert_eq!(output.code, Some(0), "{at}: {output:?}");
            stand.assert_whole();
            return Came::Resumed;
        }
        // While the old member is listed it can be put back, whatever the tool was at.
        let now = format!("{:?}", stand.lab.member_list(0).unwrap());
        if prefers_rollback && now == self.members {
            let output = stand.plain(&["rollback", "--yes"]);
            assert_eq!(output.code, Some(0), "{at}: {output:?}");
            self.assert_as_before(&at);
            return Came::RolledBack;
        }
        // Killed after its last effect there may be nothing left to do.
        if !journal.contains("\"event\":\"finished\"") {
            let output = stand.plain(&["resume"]);
            assert_eq!(output.code, Some(0), "{at}: {output:?}");
        }
        stand.assert_whole();
        assert_eq!(stand.lab.value(TARGET, "before"), "kill", "{at}");
        let ours: Vec<_> = stand
            .containers(TARGET)
            .into_iter()
            .filter(|name| name != "etcd" && !name.starts_with("etcd-before-"))
            .collect();
        assert!(ours.is_empty(), "{at}: {ours:?}");
        Came::Resumed
    }

    fn assert_as_before(&self, at: &str) {
        let stand = &self.stand;
        let after = stand.inspect(TARGET, "etcd");
        assert_eq!(self.inspect["Id"], after["Id"], "{at}");
        assert_eq!(self.inspect["HostConfig"], after["HostConfig"], "{at}");
        assert!(runs(&after), "{at}: {}", after["State"]);
        assert_eq!(stand.containers(TARGET), ["etcd"], "{at}");
        let now = stand.lab.member_list(0).unwrap();
        assert_eq!(self.members, format!("{now:?}"), "{at}");
    }
}

fn runs(inspect: &Value) -> bool {
    let state = &inspect["State"];
    state["Running"] == true || state["Restarting"] == true
}
