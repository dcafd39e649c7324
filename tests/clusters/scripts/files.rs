// SPDX-License-Identifier: Apache-2.0

//! Builds data directories from real files. Each write in them that the source lacks must be listed.

use std::collections::BTreeSet;

use fastrand::Rng;
use lab::{Run, assert_contains, items_if_any};

use incidents::script::Node;

use super::platform::Platform as _;
use crate::scripts::nodes::{ONLY_ON_N3, UNREADABLE};

const DIRECTORIES: [&str; 7] = [
    "member",
    "member.bak",
    "'member (2)'",
    "member.before-upgrade",
    "member/old",
    "saved/today/member",
    "../etcd.bak/member",
];
const DATABASES: [&str; 5] = [
    "snap/db",
    "snap/db.tmp.7",
    "snap/00000000000fffff.snap.db",
    "snap/broken",
    "data.bin",
];
const LOGS: [&str; 4] = [
    "wal/$segment",
    "wal.bak/$segment",
    "wal/$segment.broken",
    "log/first",
];

/// A script that puts one file of the `past` into the data directory, and may damage it.
fn place(random: &mut Rng, past: &str, directory: &str) -> String {
    let (from, name, damage) = if random.bool() {
        ("snap/db", random.choice(DATABASES), "bs=4k count=2")
    } else {
        ("wal/$segment", random.choice(LOGS), "bs=64 count=1")
    };
    let to = format!("{directory}/{}", name.unwrap());
    let mut script = format!("mkdir -p \"$(dirname {to})\"; cp /var/tmp/{past}/{from} {to};");
    if random.u8(..3) == 0 {
        script += &format!("dd if=/dev/zero of={to} {damage} conv=notrunc status=none;");
    }
    script
}

#[test]
fn every_write_in_any_file_is_kept_or_listed() {
    let mut incident = crate::scripts::incident("any-file", ONLY_ON_N3);
    for (past, events) in [
        ("current", ""),
        ("old", "go-back n3"),
        ("forced", "run-alone n3"),
        ("foreign", "restore-alone n3\nrun-alone n3"),
    ] {
        incident.play(events).unwrap();
        let keep = format!("mkdir -p /var/tmp; cp -a member /var/tmp/{past}");
        incident.site.platform.shell(Node(2), &keep);
    }
    let site = &incident.site.platform;
    // A key is new if the source has never had it. The ledger's later changes touch only older keys.
    let keys_on = |node| {
        let grep = Run::new("grep")
            .env("LC_ALL", "C")
            .args(["-rahoE", "/registry/secrets/shop/s[0-9]{6}"]);
        let found = grep
            .args([
                site.data_dir(Node(node)),
                site.data_dir(Node(node)).with_extension("bak"),
            ])
            .done()
            .unwrap()
            .stdout;
        BTreeSet::from_iter(found.lines().map(str::to_owned))
    };
    let kept = keys_on(0);
    let mut scenarios = lab::Scenarios::default();
    for seed in lab::sample(0..60, |it| format!("directory {it}")) {
        scenarios.run(&format!("directory {seed}"), || {
            let mut random = Rng::with_seed(seed);
            let mut script = format!("rm -rf ./* ../etcd.bak; segment={0:016x}-{0:016x}.wal;", 0);
            let mut directory = DIRECTORIES[0];
            for _ in 0..random.u8(1..4) {
                directory = random
                    .choice(
                        DIRECTORIES
                            .into_iter()
                            .chain([directory; 5])
                            .collect::<Vec<_>>(),
                    )
                    .unwrap();
                let past = random
                    .choice(["current", "old", "old", "forced", "foreign"])
                    .unwrap();
                script += &place(&mut random, past, directory);
            }
            let has_unreadable = random.u8(..6) == 0;
            if has_unreadable {
                script += &format!("mkdir -p member; ln -s {UNREADABLE} member/unreadable");
            }
            println!("{script}");
            site.shell(Node(2), &script);
            let missing = &keys_on(2) - &kept;
            let output = site
                .user
                .run(&site.user.replace("recover --source n1 --dry-run -o json"));
            let plan = output.json();
            let listed =
                items_if_any(&plan["differences"]).flat_map(|it| lab::items(&it["only_in_a"]));
            let unlisted = &missing - &listed.map(|key| key.as_str().unwrap().to_owned()).collect();
            assert!(unlisted.is_empty(), "not listed: {unlisted:?}");
            assert_eq!(
                output.code == Some(3),
                has_unreadable || !missing.is_empty(),
                "the wrong decision"
            );
            if has_unreadable {
                assert_contains(&plan["refusals"], "member/unreadable");
            }
        });
    }
    scenarios.end();
}
