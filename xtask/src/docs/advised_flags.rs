// SPDX-License-Identifier: Apache-2.0

//! Checks that every flag which a message names exists on each command that can print the message.
//!
//! A message that advises a flag of another command names that command, as in `recover --salvage`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use clap::Command;

/// The commands that read a cluster.
const ACCESS: &str = "health preflight top diff repair node recover remove restart stop defrag \
                      move-leader undelete snapshot status resume rollback cleanup rehearse";
/// The commands that act on a node.
const NODE: &str = "repair node recover remove restart stop defrag resume rollback cleanup";
const REPLACEMENT: &str = "repair node resume";
const RECOVERY: &str = "repair recover resume";

/// Which commands can print the messages below a path. The longest match applies.
#[rustfmt::skip]
const AUDIENCES: &[(&str, &str)] = &[
    ("plugins/commit.rs", ""),
    ("plugins/docker-inspect-run", "inspect-run"),
    ("plugins/docker-inspect-run/src/install.rs", "install-plugin"),
    ("plugins/kubectl-etcd-health", "health"),
    ("plugins/kubectl-etcd-health/src/commands/db.rs", "db"),
    ("plugins/kubectl-etcd-health/src/commands/diff.rs", "diff"),
    ("plugins/kubectl-etcd-health/src/commands/preflight.rs", "preflight"),
    ("plugins/kubectl-etcd-health/src/commands/top.rs", "top"),
    ("plugins/kubectl-etcd-replace", NODE),
    ("plugins/kubectl-etcd-replace/src/commands/cleanup.rs", "cleanup"),
    ("plugins/kubectl-etcd-replace/src/commands/salvage", "salvage"),
    ("plugins/kubectl-etcd-replace/src/commands/undelete.rs", "undelete"),
    ("plugins/kubectl-etcd-replace/src/repair", "repair"),
    ("shared", ACCESS),
    ("shared/access/cluster/src/backups", "preflight"),
    ("shared/access/docker-client", "inspect-run rehearse repair"),
    ("shared/access/kubernetes/src/objects", "undelete"),
    ("shared/change", NODE),
    ("shared/change/containers", "inspect-run"),
    ("shared/change/engine/src/command.rs", "repair node recover remove restart stop defrag move-leader undelete"),
    ("shared/change/member-manager/src/data/aside_dir.rs", "repair node remove resume cleanup"),
    ("shared/change/operations/src/backup.rs", "snapshot"),
    ("shared/change/operations/src/defrag", "repair defrag resume"),
    ("shared/change/operations/src/member", "repair node remove resume"),
    ("shared/change/operations/src/recover", RECOVERY),
    ("shared/change/operations/src/registry.rs", "resume"),
    ("shared/change/operations/src/remove", "repair remove resume"),
    ("shared/change/operations/src/replace", REPLACEMENT),
    ("shared/change/operations/src/restart", "repair restart resume"),
    ("shared/change/operations/src/rotation.rs", "snapshot defrag"),
    ("shared/change/operations/src/steps", "repair node remove defrag resume"),
    ("shared/change/operations/src/undelete", "undelete"),
    ("shared/change/rehearsal", "rehearse"),
    ("shared/decide/diagnosis/src/blockers", "health repair node resume"),
    ("shared/decide/diagnosis/src/rules", "health repair"),
    ("shared/decide/planner/src/refusal_id.rs", "resume"),
    ("shared/decide/recovery", RECOVERY),
    ("shared/formats/salvage", "salvage repair recover resume"),
    ("shared/report/db-report", "db"),
    ("shared/report/health-report/src/preflight.rs", "preflight"),
];

/// Flags of ours that etcd, the kubelet or another program has too. Messages use them for those programs.
const SHARED_NAMES: &[&str] = &["--name", "--wal-dir", "--config"];

/// The long flags of each command, including the hidden ones.
fn flags_by_command() -> BTreeMap<String, BTreeSet<String>> {
    let flags = |command: &Command| {
        let longs = command.get_arguments().filter_map(clap::Arg::get_long);
        BTreeSet::from_iter(longs.map(|long| format!("--{long}")))
    };
    let mut all = BTreeMap::new();
    for (name, mut program) in [
        ("health", kubectl_etcd_health::command()),
        ("replace", kubectl_etcd_replace::command()),
        ("inspect-run", docker_inspect_run::command()),
    ] {
        program.build();
        all.insert(name.to_owned(), flags(&program));
        for command in program.get_subcommands() {
            all.insert(command.get_name().to_owned(), flags(command));
        }
    }
    all
}

/// Returns a sentence for each of our flags in `source` that a command in `audience` would reject.
fn wrong_advice(
    source: &str,
    audience: &str,
    flags: &BTreeMap<String, BTreeSet<String>>,
) -> Vec<String> {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = code.lines().filter(|line| !line.trim().starts_with("//"));
    let code = Vec::from_iter(lines).join("\n").replace("\\\n", "");
    let mut wrong = Vec::new();
    for line in code.lines() {
        let parts = Vec::from_iter(line.split('`'));
        for &[before, span] in parts.as_chunks().0 {
            let before = before.to_lowercase();
            // These are printed only to a user who gave the flag.
            if ["omit ", "without ", "leave "]
                .iter()
                .any(|word| before.ends_with(word))
            {
                continue;
            }
            let words = Vec::from_iter(span.split_whitespace());
            let commands = match words[..] {
                [first, ..] if first.starts_with("--") => audience,
                ["kubectl", "etcd-health", name, ..] if !flags.contains_key(name) => "health",
                ["kubectl", "etcd-health" | "etcd-replace", name, ..] | [name, ..] => name,
                [] => continue,
            };
            for word in &words {
                let flag = word.split('=').next().unwrap();
                if SHARED_NAMES.contains(&flag) || flags.values().all(|own| !own.contains(flag)) {
                    continue;
                }
                let lacking = commands
                    .split_whitespace()
                    .filter(|name| flags.get(*name).is_some_and(|own| !own.contains(flag)));
                let lacking = Vec::from_iter(lacking).join(", ");
                if !lacking.is_empty() {
                    wrong.push(format!("`{span}` is rejected by {lacking}"));
                }
            }
        }
    }
    wrong
}

#[test]
fn every_advised_flag_exists_on_its_command() {
    let (root, flags) = (
        Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap(),
        flags_by_command(),
    );
    for (path, audience) in AUDIENCES {
        let mut names = audience.split_whitespace();
        assert!(names.all(|name| flags.contains_key(name)), "{path}");
    }
    let mut wrong = Vec::new();
    let files = ["plugins", "shared"].map(|top| walkdir::WalkDir::new(root.join(top)));
    for file in files.into_iter().flatten().map(Result::unwrap) {
        let path = file.path().strip_prefix(root).unwrap().to_string_lossy();
        let path = path.replace('\\', "/");
        if !path.ends_with(".rs") || path.contains("test") || path.contains("/target/") {
            continue;
        }
        let matches = AUDIENCES
            .iter()
            .filter(|(start, _)| path.starts_with(start));
        let (_, audience) = matches.max_by_key(|(start, _)| start.len()).unwrap();
        let source = std::fs::read_to_string(file.path()).unwrap();
        for sentence in wrong_advice(&source, audience, &flags) {
            wrong.push(format!("{path}: {sentence}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_flag_of_another_command_is_noticed() {
    let flags = flags_by_command();
    let count = |source| wrong_advice(source, "repair recover", &flags).len();
    assert_eq!(count("\"add `--salvage`, or use `node --salvage`\""), 2);
    assert_eq!(count("\"use `recover --salvage`, or `--etcdutl FILE`\""), 0);
    assert_eq!(count("\"remove `--force-new-cluster`\" "), 0);
}
