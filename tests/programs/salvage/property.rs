// SPDX-License-Identifier: Apache-2.0

//! Seeded damage to a recorded history.
//!
//! - Without `--accept-data-loss`, exit code 0 never comes with a missing, outdated or foreign key,
//!   unless no file shows the damage.
//! - With that flag, an imitated record is never served without being listed for review.
//! - A snapshot always has the cluster's authentication data.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use fastrand::Rng;

use crate::db::etcd::{db_of, number};
use crate::db::http::b64;
use crate::salvage::bolt::{Bolt, FORGED, deletion, put, write_leaf, write_page, write_tree};
use crate::salvage::damage::{lose_pages, used_bytes};
use crate::salvage::operated::{Case, Recorded, lose_metas};
use crate::salvage::recording::{MemberCut, PAGE_BYTES, TRANSACTIONS, log_bytes, segments};
use Harm::*;

const SECTOR_BYTES: usize = 512;
const THREADS: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Harm {
    StalePages,
    ImitatedLeaves,
    ImitatedTree,
    ImitatedRecords,
    TornPage,
    BitInTable,
    BitInRecord,
    BitInBuckets,
    BitInLog,
    LostPages,
    LostMetas,
    LostLog,
    LostEnd,
}

const HARMS: [Harm; 13] = [
    StalePages,
    ImitatedLeaves,
    ImitatedTree,
    ImitatedRecords,
    TornPage,
    BitInTable,
    BitInRecord,
    BitInBuckets,
    BitInLog,
    LostPages,
    LostMetas,
    LostLog,
    LostEnd,
];

impl Harm {
    fn apply(self, bytes: &mut Vec<u8>, member: &MemberCut, random: &mut Rng) {
        let sound = Bolt(member.images.last().unwrap());
        let (tree, records, list) = (sound.bucket("key"), sound.records(), sound.root());
        let (record, last) = (
            random.choice(&records).unwrap(),
            records.last().unwrap().revision,
        );
        let pages = used_bytes(sound.0) / PAGE_BYTES;
        let page = match random.u8(..6) {
            0 => list.leaves[0].start,
            1 => tree.leaves.last().unwrap().start,
            2 | 3 => *random.choice(&tree.branches).unwrap(),
            _ => random.choice(&tree.leaves).unwrap().start,
        };
        let free =
            random.choose_multiple(sound.free_pages().into_iter().chain(pages..pages + 3), 3);
        let revisions = [
            record.revision,
            random.i64(3..last),
            last + random.i64(1..5),
            last + 1_000_000,
        ];
        let at = random.choice(revisions).unwrap();
        let forged = random
            .choice([
                put(at, FORGED),
                put(at, &record.key),
                deletion(at, &record.key),
            ])
            .unwrap();
        let bit = 1 << random.u8(..8);
        match self {
            StalePages => lose_pages(bytes, member, random.usize(1..=TRANSACTIONS), random),
            ImitatedLeaves => free
                .iter()
                .for_each(|page| write_leaf(bytes, *page, std::slice::from_ref(&forged))),
            ImitatedTree => write_tree(
                bytes,
                sound,
                free.try_into().unwrap(),
                &[put(2, FORGED), forged],
            ),
            ImitatedRecords => write_page(
                bytes,
                free[0],
                &[vec![b'x'; random.usize(..999)], forged.0, forged.1].concat(),
            ),
            TornPage => {
                let start = page * PAGE_BYTES + random.usize(1..8) * SECTOR_BYTES;
                let range = start..(page + 1) * PAGE_BYTES;
                match random.choice(&member.images).unwrap().get(range.clone()) {
                    Some(earlier) if *earlier != bytes[range.clone()] => {
                        bytes[range].copy_from_slice(earlier)
                    }
                    _ => bytes[range].fill(0),
                }
            }
            BitInTable => {
                let elements = random.choice([0, sound.count(page)]).unwrap();
                bytes[page * PAGE_BYTES + random.usize(..16 + 16 * elements)] ^= bit;
            }
            BitInRecord => {
                bytes[random.usize(record.key_at.start - 19..record.key_at.end + 10)] ^= bit
            }
            BitInBuckets => {
                let pairs = ["meta", "auth", "authUsers"]
                    .map(|name| sound.bucket(name).pairs)
                    .concat();
                let [_, value] = random.choice(pairs).unwrap();
                bytes[random.usize(value.start - 1..value.end)] ^= bit;
            }
            LostPages => [page, random.usize(2..pages)]
                .iter()
                .for_each(|page| write_page(bytes, *page, &[])),
            LostMetas => lose_metas(bytes),
            LostEnd => {
                let kept = [0, random.usize(..pages), pages - random.usize(1..9)];
                bytes.truncate(random.choice(kept).unwrap() * PAGE_BYTES);
            }
            BitInLog | LostLog => {}
        }
    }
}

fn damaged<'a>(recorded: &'a Recorded, random: &mut Rng) -> (Case<'a>, Vec<Harm>) {
    let (mut case, mut all, members) = (recorded.case(), Vec::new(), &recorded.cut.members);
    let count = random.usize(1..=members.len());
    for member in random.choose_multiple(0..members.len(), count) {
        let count = random.usize(1..=3);
        let mut harms = random.choose_multiple(HARMS, count);
        harms.sort();
        case = case.with_member(member, |bytes| {
            harms
                .iter()
                .for_each(|harm| harm.apply(bytes, &members[member], random))
        });
        let data = case.inputs.last().unwrap();
        if harms.contains(&LostLog) {
            fs::remove_dir_all(data.join("member/wal")).unwrap();
        } else if harms.contains(&BitInLog) {
            let (path, used) = (segments(data).pop().unwrap(), log_bytes(data) as usize);
            let mut log = fs::read(&path).unwrap();
            let first = random.choice([0, used - 8000]).unwrap();
            log[random.usize(first..used)] ^= 1 << random.u8(..8);
            fs::write(path, log).unwrap();
        }
        all.extend(harms);
    }
    case.inputs.extend(
        random
            .choice(&recorded.backups)
            .filter(|_| random.bool())
            .cloned(),
    );
    (case, all)
}

/// Whether any input still ties the value of `key` to that name, in a record or in a request.
fn has_right_name(recorded: &Recorded, case: &Case<'_>, key: &str) -> bool {
    let sound = recorded.database(0);
    let Some(record) = sound
        .records()
        .into_iter()
        .rfind(|r| r.key == key && !r.is_deletion)
    else {
        return true;
    };
    let holds = |path: &Path, part: &[u8]| {
        let file = fs::read(path).unwrap();
        // A client can write any bytes, so a copy inside another key's value must not be evidence.
        let is_in_value = |at: usize| {
            sound.records().into_iter().any(|other| {
                other.key != key
                    && other.value_at.contains(&at)
                    && file.get(other.value_at.clone()) == sound.0.get(other.value_at)
            })
        };
        (file.windows(part.len()).enumerate()).any(|(at, bytes)| bytes == part && !is_in_value(at))
    };
    let whole = &sound.0[record.key_at.start - 19..record.value_at.end];
    case.inputs.iter().any(|input| match input.is_file() {
        true => holds(input, whole),
        false => {
            holds(&db_of(input), whole)
                || (input.join("member/wal").exists()
                    && segments(input)
                        .iter()
                        .any(|log| holds(log, &sound.0[record.value_at.clone()])))
        }
    })
}

/// Returns the outcome, or the way in which the property is violated.
fn judge(
    recorded: &Recorded,
    case: &Case<'_>,
    harms: &[Harm],
    etcd: Option<&str>,
) -> Result<&'static str, String> {
    let mut ran = case.run_with(etcd, &["-ojson"]);
    let needs_consent = ran.code == Some(3) && ran.stderr.contains("--accept-data-loss");
    if needs_consent {
        ran = case.run_with(etcd, &["-ojson", "--accept-data-loss"]);
    }
    match ran.code {
        Some(0) if case.has_same_auth() => {}
        Some(0) => return Err("the authentication data has changed".to_owned()),
        Some(3) => return Ok("refused"),
        _ => return Err(ran.stderr),
    }
    let (state, review, forged) = (
        Bolt(&case.result()).state(),
        case.list("review"),
        b64("forged"),
    );
    let is_listed = |key: &str| needs_consent && review.contains(&format!("{key}\t"));
    if let Some((key, _)) = state
        .iter()
        .find(|(key, value)| forged == ***value && !is_listed(key))
    {
        return Err(format!("an imitation of {key} is served"));
    } else if state == recorded.expected {
        return Ok(if needs_consent {
            "exact with consent"
        } else {
            "exact"
        });
    } else if needs_consent {
        return Ok("loss with consent");
    }
    // Without any log, no file shows the writes after the last commit that reached the disk.
    let has_log = case
        .inputs
        .iter()
        .any(|input| input.join("member/wal").exists());
    let acknowledged = &recorded.cut.acknowledged;
    let committed = recorded.cut.members.iter().map(|member| {
        let image = if harms.contains(&StalePages) {
            member.images.first()
        } else {
            member.images.last()
        };
        Bolt(image.unwrap()).records().last().unwrap().revision
    });
    let newest = (0..recorded.cut.members.len())
        .map(|n| recorded.database(n).records().last().unwrap().revision);
    let expected = match has_log {
        true => recorded.expected.clone(),
        false => acknowledged.state_at(
            number(&ran.json()["revision"]).clamp(committed.min().unwrap(), newest.max().unwrap()),
        ),
    };
    let missing: Vec<_> = expected
        .keys()
        .filter(|key| !state.contains_key(*key))
        .collect();
    let foreign: Vec<_> = state
        .keys()
        .filter(|key| !expected.contains_key(*key))
        .collect();
    let changed = state
        .iter()
        .filter(|(key, value)| expected.get(*key).is_some_and(|right| right != *value));
    let outdated: Vec<_> = changed
        .filter(|(key, value)| acknowledged.was_stored(key, value))
        .map(|(key, _)| key)
        .collect();
    match (&missing[..], &foreign[..], &outdated[..]) {
        _ if state == expected => Ok("exact up to a lost log"),
        ([], [], []) => Ok("garbled value"),
        ([key], [_], [])
            if harms.contains(&BitInRecord) && !has_right_name(recorded, case, key) =>
        {
            Ok("only copy of a name changed")
        }
        _ => Err(format!(
            "{:.300}",
            format!("missing {missing:?}, foreign {foreign:?}, outdated {outdated:?}")
        )),
    }
}

pub fn check(name: &str, recorded: &Recorded) {
    let cases: u64 = if lab::is_exhaustive() { 170 } else { 6 };
    let salt: u64 = name
        .bytes()
        .chain(recorded.release.bytes())
        .map(u64::from)
        .sum();
    let run = |seed: u64| {
        let mut random = Rng::with_seed(salt << 32 | seed);
        let (case, harms) = damaged(recorded, &mut random);
        let etcd = (random.u8(..8) > 0).then_some(recorded.release);
        judge(recorded, &case, &harms, etcd).unwrap_or_else(|violation| {
            // The same seed gives slightly different files each time, so these are kept.
            for backup in case.inputs.iter().filter(|input| input.is_file()) {
                fs::copy(backup, case.directory.path().join("backup.db")).unwrap();
            }
            let files = case.directory.keep();
            println!(
                "{name}, seed {seed}, {harms:?}, etcd {etcd:?}, files in {}: {violation}",
                files.display()
            );
            "violated"
        })
    };
    let mut outcomes = BTreeMap::new();
    std::thread::scope(|scope| {
        let share = |first| {
            scope.spawn(move || {
                (first..cases)
                    .step_by(THREADS as usize)
                    .map(run)
                    .collect::<Vec<_>>()
            })
        };
        let threads: Vec<_> = (0..THREADS).map(share).collect();
        for outcome in threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
        {
            *outcomes.entry(outcome).or_insert(0) += 1;
        }
    });
    println!("etcd {}, {name}: {outcomes:?}", recorded.release);
    assert_eq!(outcomes.get("violated"), None);
}
