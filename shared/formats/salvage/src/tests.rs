// SPDX-License-Identifier: Apache-2.0

//! Damage to single pages of small databases. `tests/programs/salvage` covers the files of real etcd.

use std::collections::BTreeMap;
use std::fs;

use etcd_files::format::{KeyValue, Revision};

use crate::base_keys::Origin;
use crate::bolt::{BoltWriter, BucketRecords};
use crate::buckets::{AUTH_BUCKETS, SCHEDULED_COMPACTION};
use crate::review::ReviewReason;
use crate::{Options, Replay, Salvage, SalvageCompleteness};

const PAGE: usize = 4096;
/// The first leaf holds `large` and `small`, and covers this page and the next three.
const LEAF: usize = 2;
const LARGE: [u8; 13_000] = [b'L'; 13_000];

fn record(revision: u8, key: &str, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&[0x0a, key.len() as u8], key.as_bytes()].concat();
    bytes.extend([0x10, revision, 0x18, revision, 0x20, 1, 0x2a]);
    prost::encode_length_delimiter(value.len(), &mut bytes).unwrap();
    [&bytes, value].concat()
}

/// A record with its revision, as it lies in a leaf.
fn element(revision: u8, key: &str) -> Vec<u8> {
    let name = Revision::first_of(revision.into()).to_bytes();
    [name, record(revision, key, b"imitated")].concat()
}

/// A compacted database without its meta pages. `large` is the value of its first key.
fn database(large: &[u8]) -> Vec<u8> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut writer = BoltWriter::new(file.as_file()).unwrap();
    let records = [
        (10, "large", large),
        (20, "small", b"small"),
        (30, "third", &[b'3'; 3400]),
        (40, "last", &[b'4'; 100]),
    ];
    let name = |revision: u8| Revision::first_of(revision.into()).to_bytes();
    let written = writer.write_bucket(b"key", |bucket| {
        (records.iter())
            .try_for_each(|(main, key, value)| bucket.put(&name(*main), &record(*main, key, value)))
    });
    written.unwrap();
    for name in AUTH_BUCKETS {
        writer
            .write_small_bucket(name.as_bytes(), &BucketRecords::new())
            .unwrap();
    }
    let meta = BucketRecords::from([(SCHEDULED_COMPACTION.to_vec(), name(40))]);
    writer.write_small_bucket(b"meta", &meta).unwrap();
    writer.finish().unwrap();
    let mut bytes = fs::read(file.path()).unwrap();
    bytes[..2 * PAGE].fill(0);
    bytes
}

/// Replaces a page with `content`, followed by `filler`.
fn with_page(mut bytes: Vec<u8>, page: usize, content: &[u8], filler: u8) -> Vec<u8> {
    bytes.resize(bytes.len().max((page + 1) * PAGE), 0);
    bytes[page * PAGE..][..PAGE].fill(filler);
    bytes[page * PAGE..][..content.len()].copy_from_slice(content);
    bytes
}

struct Salvaged {
    values: BTreeMap<String, Vec<u8>>,
    doubts: BTreeMap<String, ReviewReason>,
    is_complete: bool,
}

fn salvage(databases: &[&[u8]]) -> Salvaged {
    let directory = tempfile::tempdir().unwrap();
    let paths = databases.iter().enumerate().map(|(position, bytes)| {
        let path = directory.path().join(position.to_string());
        fs::write(&path, bytes).unwrap();
        path
    });
    let paths: Vec<_> = paths.collect();
    let options = Options {
        replay: Replay::Impossible,
        auth_was_off: true,
    };
    let salvage = Salvage::read(&paths, options, &|_| ()).unwrap();
    let Salvage { inputs, plan, .. } = &salvage;
    let name = |key| inputs.keys.name(key).escape_ascii().to_string();
    let values = plan.keys.records.iter().map(|base_record| {
        let Origin::Page {
            database,
            offset,
            bytes,
        } = base_record.origin
        else {
            panic!("there is no log");
        };
        let record = &databases[usize::from(database)][offset as usize..][..bytes as usize];
        let value = KeyValue::parse(record, bytes.into()).unwrap().value;
        (name(base_record.key), value.to_vec())
    });
    let doubts = plan.keys.doubts.iter();
    Salvaged {
        values: values.collect(),
        doubts: doubts.map(|(key, doubt)| (name(*key), *doubt)).collect(),
        is_complete: salvage.summary().case == SalvageCompleteness::Complete,
    }
}

#[test]
fn a_record_without_the_first_page_of_its_leaf_is_withheld() {
    for filler in [0, b'x'] {
        let result = salvage(&[&with_page(database(&LARGE), LEAF, &[], filler)]);
        assert!(result.values.keys().eq(["last", "third"]));
        assert_eq!(result.doubts["small"], ReviewReason::Withheld);
        assert!(!result.is_complete);
    }
}

#[test]
fn an_imitated_record_does_not_change_a_complete_tree() {
    let imitations = [(5, "before"), (15, "between"), (25, "small"), (41, "after")];
    let imitations = imitations.map(|(revision, key)| element(revision, key));
    let intact = database(&LARGE);
    let free = intact.len() / PAGE;
    let result = salvage(&[&with_page(intact.clone(), free, &imitations.concat(), 0)]);
    assert!(result.is_complete && result.doubts.is_empty());
    assert!(result.values == salvage(&[&intact]).values && result.values.len() == 4);
}

#[test]
fn a_value_with_a_page_of_another_leaf_is_listed_or_withheld() {
    for (content, filler) in [
        (b"the end of a leaf".to_vec(), 0),
        (element(7, "old"), b'x'),
    ] {
        let damaged = with_page(database(&LARGE), LEAF + 1, &content, filler);
        // A client can store such content, so the value is kept unless the file has lost another page too.
        let result = salvage(&[&damaged]);
        assert!(result.values.contains_key("large") && !result.is_complete);
        assert_eq!(result.doubts["large"], ReviewReason::ForeignPage);
        let damaged = with_page(damaged, LEAF + 4, &[], 0);
        let result = salvage(&[&damaged]);
        assert!(result.values.contains_key("small") && !result.values.contains_key("large"));
        assert_eq!(result.doubts["large"], ReviewReason::Damaged);
        assert!(!result.is_complete);

        let intact = database(&LARGE);
        let result = salvage(&[&damaged, &intact, &damaged]);
        assert!(result.values["large"] == LARGE && result.is_complete);
    }
}

#[test]
fn zeros_that_do_not_stop_with_a_page_are_part_of_the_value() {
    let mut value = LARGE;
    value[6000..9000].fill(0);
    let result = salvage(&[&database(&value)]);
    assert!(result.values["large"] == value && result.is_complete);
}

#[test]
fn only_a_majority_of_linked_copies_decides() {
    let intact = database(&LARGE);
    let changed = with_page(intact.clone(), LEAF + 1, &[], b'x');
    let result = salvage(&[&changed, &intact, &intact]);
    // Two members with the same layout could equally have lost the same page.
    assert!(result.values["large"] == LARGE && !result.is_complete);
    let [right, wrong] = b"Lx".map(|byte| database(&[byte; 3500]));
    let result = salvage(&[&wrong, &right, &with_page_size(&right, 16 << 10)]);
    assert!(result.values["large"] == [b'L'; 3500] && result.is_complete);

    let result = salvage(&[&changed, &intact]);
    assert!(result.doubts["large"] == ReviewReason::Disputed && !result.is_complete);

    // Without its branch, this file links no leaf.
    let unlinked = with_page(changed, LEAF + 5, &[], 0);
    let result = salvage(&[&unlinked, &intact, &unlinked]);
    assert!(result.values["large"] == LARGE);
    assert_eq!(result.doubts["large"], ReviewReason::OtherCopy);
}

#[test]
fn a_stale_page_that_only_an_unlinked_copy_shows_needs_consent() {
    let stale = with_page(database(&LARGE), LEAF + 1, &[], b'x');
    let unlinked = with_page(database(&LARGE), LEAF + 5, &[], 0);
    let result = salvage(&[&stale, &unlinked]);
    assert!(result.doubts["large"] == ReviewReason::OtherCopy && !result.is_complete);
}

/// This stands in for a kernel with larger pages: each node moves to the page with its own number.
fn with_page_size(database: &[u8], page_bytes: usize) -> Vec<u8> {
    let padding = vec![0; page_bytes - PAGE];
    let pages = database.chunks(PAGE);
    pages.flat_map(|page| [page, &padding].concat()).collect()
}

#[test]
fn the_page_size_is_found_without_meta_pages() {
    let usual = database(&[b'L'; 3500]);
    for page_bytes in [16 << 10, 64 << 10] {
        let result = salvage(&[&with_page_size(&usual, page_bytes)]);
        assert!(result.values.len() == 4 && result.is_complete);
    }
}

#[test]
fn an_unusable_replay_is_named_instead_of_the_output() {
    let directory = tempfile::tempdir().unwrap();
    let [input, replayed, output] =
        ["input", "replayed", "output"].map(|name| directory.path().join(name));
    for path in [&input, &replayed] {
        fs::write(path, database(&LARGE)).unwrap();
    }
    let options = Options {
        replay: Replay::Impossible,
        auth_was_off: true,
    };
    let mut salvage = Salvage::read(&[input], options, &|_| ()).unwrap();
    let error = salvage
        .finish(Some(&replayed), &output, None, &|_| ())
        .unwrap_err();
    let expected = format!(
        "etcd did not finish the replay in \"{}\"",
        replayed.display()
    );
    assert_eq!(error.to_string(), expected);
}
