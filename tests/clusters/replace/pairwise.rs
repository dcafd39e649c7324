// SPDX-License-Identifier: Apache-2.0

//! Every pair of: etcd's version, number of members, role of the target, way to the engines.

use lab::{LabSpec, Output};

use crate::replace::stand::Stand;

/// Version, members, whether the target leads, whether the engines are reached over ssh.
const ROWS: &[(&str, usize, bool, bool)] = &[
    ("bookworm", 3, false, false),
    ("bookworm", 5, true, true),
    ("3.5.1", 3, true, false),
    ("3.5.1", 5, false, true),
    ("3.5.16", 3, false, true),
    ("3.5.16", 5, true, false),
    ("3.5.30", 3, true, true),
    ("3.5.30", 5, false, false),
];

fn replaced((version, members, leads, over_ssh): (&str, usize, bool, bool)) {
    let name = format!("replace-{}-{members}", version.replace('.', "-"));
    let spec = LabSpec::named(name).without_api().members(members);
    let stand = Stand::of(spec.etcd(version).unwrap());
    let leader = stand.lab.leader().unwrap();
    let (target, mut words) = if leads {
        // Leading is for the living: a broken one would not be elected.
        (leader, vec!["--even-if-healthy".to_owned()])
    } else {
        let target = (leader + 1) % members;
        stand.lab.inject("multiref", target);
        (target, Vec::new())
    };
    words.splice(
        0..0,
        ["node".to_owned(), stand.name(target), "--yes".to_owned()],
    );
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut command = if over_ssh {
        stand.over_ssh(&words)
    } else {
        let mut command = stand.command(&words);
        command.args(stand.sockets());
        command
    };
    let output = Output::of(&mut command);
    assert_eq!(output.code, Some(0), "{version} {members}: {output:?}");
    stand.assert_whole();
    stand.assert_survives_restarts(target);
}

#[test]
fn sample() {
    for row in lab::sample(ROWS, |it| format!("{it:?}")) {
        replaced(*row);
    }
}

#[test]
fn every_pair_is_in_the_table() {
    let mut pairs = std::collections::BTreeSet::new();
    for (version, members, leads, over_ssh) in ROWS {
        let values = [
            (*version).to_owned(),
            members.to_string(),
            format!("leads {leads}"),
            format!("ssh {over_ssh}"),
        ];
        for (at, one) in values.iter().enumerate() {
            for other in &values[at + 1..] {
                pairs.insert((one.clone(), other.clone()));
            }
        }
    }
    // 4 versions with 2 of each of three, and 2 by 2 of each two of those.
    assert_eq!(pairs.len(), 3 * 4 * 2 + 3 * 2 * 2);
}
