// SPDX-License-Identifier: Apache-2.0

//! How much a check reads.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use etcd_files::{CheckOptions, Source, Verdict, check_source};

use crate::writer::{database_with_fanout, key_value, revision};

/// A source that counts the bytes read.
struct CountingSource {
    bytes: Vec<u8>,
    read: AtomicU64,
}

impl Source for CountingSource {
    fn len(&self) -> u64 {
        self.bytes.len() as u64
    }

    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read.fetch_add(buffer.len() as u64, Ordering::Relaxed);
        self.bytes.as_slice().read_exact_at(offset, buffer)
    }
}

#[test]
fn two_threads_read_little_more_than_the_file_size() {
    // Two thousand leaves below twenty branches, as in a database of some dozen MB.
    let records = (0..4000).map(|n| {
        let value = key_value(format!("key-{n}").as_bytes(), n + 2, &[b'v'; 1500]);
        (revision(n + 2, 0, false), value)
    });
    let source = CountingSource {
        bytes: database_with_fanout(&[("key", records.collect()), ("meta", Vec::new())], 100),
        read: AtomicU64::new(0),
    };
    let options = CheckOptions {
        threads: 2,
        ..CheckOptions::default()
    };
    let report = check_source(&source, options, &|_| ());
    assert_eq!(report.verdict, Verdict::Sound, "{:?}", report.faults);
    let (read, file_bytes) = (source.read.into_inner(), source.bytes.len() as u64);
    assert!(read < file_bytes / 10 * 13, "{read} of {file_bytes} bytes");
}
