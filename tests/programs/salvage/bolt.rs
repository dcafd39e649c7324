// SPDX-License-Identifier: Apache-2.0

//! Reads sound bbolt files and imitates their pages, independently of the code under test.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::db::http::b64;
use crate::salvage::client::State;
use crate::salvage::damage::used_bytes;
use crate::salvage::recording::PAGE_BYTES;

/// The key of every imitated record. No client has written it.
pub const FORGED: &str = "/registry/clusterrolebindings/forged";

pub type Pair = (Vec<u8>, Vec<u8>);

/// The pages of a bucket, and the offsets of its keys and values.
#[derive(Default)]
pub struct Bucket {
    pub branches: Vec<usize>,
    pub leaves: Vec<Range<usize>>,
    pub pairs: Vec<[Range<usize>; 2]>,
}

pub struct Record {
    pub revision: i64,
    pub is_deletion: bool,
    pub key: String,
    pub key_at: Range<usize>,
    pub value_at: Range<usize>,
}

#[derive(Clone, Copy)]
pub struct Bolt<'a>(pub &'a [u8]);

impl Bolt<'_> {
    fn number(self, at: usize, bytes: usize) -> usize {
        self.0[at..at + bytes]
            .iter()
            .rfold(0, |number, byte| number << 8 | usize::from(*byte))
    }

    fn varint(self, at: &mut usize) -> usize {
        let bytes = self.0[*at..].iter().position(|byte| *byte < 0x80).unwrap() + 1;
        *at += bytes;
        self.0[*at - bytes..*at]
            .iter()
            .rfold(0, |number, byte| number << 7 | usize::from(byte & 0x7f))
    }

    pub fn count(self, page: usize) -> usize {
        self.number(page * PAGE_BYTES + 10, 2)
    }

    fn walk(self, at: usize, mut bucket: Bucket) -> Bucket {
        let elements = (1..=self.number(at + 10, 2)).map(|n| at + 16 * n);
        let page = at / PAGE_BYTES;
        if self.0[at + 8] == 1 {
            bucket.branches.push(page);
            return elements.fold(bucket, |bucket, at| {
                self.walk(self.number(at + 8, 8) * PAGE_BYTES, bucket)
            });
        }
        bucket.leaves.push(page..page + 1 + self.number(at + 12, 4));
        bucket.pairs.extend(elements.map(|at| {
            let key = at + self.number(at + 4, 4);
            let value = key + self.number(at + 8, 4);
            [key..value, value..value + self.number(at + 12, 4)]
        }));
        bucket
    }

    /// The list of buckets.
    pub fn root(self) -> Bucket {
        let meta = [0, PAGE_BYTES]
            .into_iter()
            .max_by_key(|at| self.number(at + 64, 8));
        self.walk(
            self.number(meta.unwrap() + 32, 8) * PAGE_BYTES,
            Bucket::default(),
        )
    }

    fn open(self, value: usize) -> Bucket {
        match self.number(value, 8) {
            0 => self.walk(value + 16, Bucket::default()),
            page => self.walk(page * PAGE_BYTES, Bucket::default()),
        }
    }

    pub fn bucket(self, name: &str) -> Bucket {
        let pair = self
            .root()
            .pairs
            .into_iter()
            .find(|[key, _]| self.0[key.clone()] == *name.as_bytes());
        self.open(pair.unwrap()[1].start)
    }

    pub fn pairs(self, name: &str) -> BTreeMap<String, Vec<u8>> {
        let pairs = self.bucket(name).pairs.into_iter();
        pairs
            .map(|[key, value]| {
                (
                    self.0[key].escape_ascii().to_string(),
                    self.0[value].to_vec(),
                )
            })
            .collect()
    }

    pub fn free_pages(self) -> Vec<usize> {
        let buckets = self
            .root()
            .pairs
            .into_iter()
            .map(|[_, value]| self.open(value.start));
        let used = buckets
            .chain([self.root()])
            .flat_map(|b| b.leaves.into_iter().flatten().chain(b.branches));
        let used: BTreeSet<_> = used.collect();
        (2..used_bytes(self.0) / PAGE_BYTES)
            .filter(|page| !used.contains(page))
            .collect()
    }

    pub fn records(self) -> Vec<Record> {
        let pairs = self
            .bucket("key")
            .pairs
            .into_iter()
            .filter(|[_, value]| !value.is_empty());
        let records = pairs.map(|[revision, encoded]| {
            let (mut at, mut fields) = (encoded.start, [0..0, 0..0]);
            while at < encoded.end {
                let (tag, number) = (self.varint(&mut at), self.varint(&mut at));
                if tag & 7 == 2 {
                    fields[usize::from(tag != 0x0a)] = at..at + number;
                    at += number;
                }
            }
            let [key_at, value_at] = fields;
            Record {
                revision: i64::from_be_bytes(*self.0[revision.start..].first_chunk().unwrap()),
                is_deletion: revision.len() == 18,
                key: String::from_utf8_lossy(&self.0[key_at.clone()]).into_owned(),
                key_at,
                value_at,
            }
        });
        records.collect()
    }

    pub fn record(self, key: &str) -> Record {
        self.records()
            .into_iter()
            .rfind(|record| record.key == key)
            .unwrap()
    }

    pub fn state(self) -> State {
        let newest: BTreeMap<_, _> = self
            .records()
            .into_iter()
            .map(|r| (r.key.clone(), r))
            .collect();
        let live = newest.into_values().filter(|record| !record.is_deletion);
        live.map(|r| (r.key, b64(&self.0[r.value_at]).as_str().unwrap().into()))
            .collect()
    }
}

fn revision(main: i64) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &[0; 8]].concat()
}

pub fn put(main: i64, key: &str) -> Pair {
    let (mut number, mut rest) = (Vec::new(), main);
    while rest > 0 {
        number.push(rest as u8 & 0x7f | u8::from(rest > 0x7f) << 7);
        rest >>= 7;
    }
    let fields: [&[u8]; 6] = [
        &deletion(main, key).1,
        b"\x10",
        &number,
        b"\x18",
        &number,
        b"\x20\x01\x2a\x06forged",
    ];
    (revision(main), fields.concat())
}

pub fn deletion(main: i64, key: &str) -> Pair {
    (
        [revision(main), vec![b't']].concat(),
        [&[0x0a, key.len() as u8], key.as_bytes()].concat(),
    )
}

pub fn write_page(bytes: &mut Vec<u8>, page: usize, content: &[u8]) {
    bytes.resize(bytes.len().max((page + 1) * PAGE_BYTES), 0);
    bytes[page * PAGE_BYTES..][..PAGE_BYTES].fill(0);
    bytes[page * PAGE_BYTES..][..content.len()].copy_from_slice(content);
}

fn header(page: usize, kind: u8, count: usize) -> Vec<u8> {
    [
        (page as u64).to_le_bytes(),
        [kind, 0, count as u8, 0, 0, 0, 0, 0],
    ]
    .concat()
}

/// This stands in for a client that guesses the number of the page on which its value will lie.
pub fn write_leaf(bytes: &mut Vec<u8>, page: usize, pairs: &[Pair]) {
    let (mut table, mut data) = (header(page, 2, pairs.len()), Vec::new());
    for (index, (key, value)) in pairs.iter().enumerate() {
        let fields = [
            0,
            (pairs.len() - index) * 16 + data.len(),
            key.len(),
            value.len(),
        ];
        table.extend(
            fields
                .map(|field| (field as u32).to_le_bytes())
                .as_flattened(),
        );
        data.extend(key.iter().chain(value));
    }
    write_page(bytes, page, &[table, data].concat());
}

/// Imitates a leaf, a branch and a list of buckets that is like the one in `sound`, but has
/// authentication off.
pub fn write_tree(
    bytes: &mut Vec<u8>,
    sound: Bolt<'_>,
    [leaf, branch, list]: [usize; 3],
    pairs: &[Pair],
) {
    write_leaf(bytes, leaf, pairs);
    let first = pairs[0].0.clone();
    let element = [
        [16, 0, 0, 0, first.len() as u8, 0, 0, 0],
        (leaf as u64).to_le_bytes(),
    ]
    .concat();
    write_page(
        bytes,
        branch,
        &[header(branch, 1, 1), element, first].concat(),
    );
    let start = sound.root().leaves[0].start * PAGE_BYTES;
    let mut page = sound.0[start..][..PAGE_BYTES].to_vec();
    page[..8].copy_from_slice(&(list as u64).to_le_bytes());
    for [key, value] in sound
        .root()
        .pairs
        .into_iter()
        .chain(sound.bucket("auth").pairs)
    {
        match &sound.0[key] {
            b"key" => {
                page[value.start - start..][..8].copy_from_slice(&(branch as u64).to_le_bytes())
            }
            b"authEnabled" => page[value.start - start] = 0,
            _ => {}
        }
    }
    write_page(bytes, list, &page);
}
