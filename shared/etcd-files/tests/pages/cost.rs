// SPDX-License-Identifier: Apache-2.0

//! How much a check reads.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use etcd_files::{CheckOptions, Source, Verdict, check_source};

use crate::writer::{database_of, key_value, revision};

/// A source that counts the bytes read.
struct Counted {
    bytes: Vec<u8>,
    read: AtomicU64,
}

impl Source for Counted {
    fn len(&self) -> u64 {
        self.bytes.len() as u64
    }

    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read.fetch_add(buffer.len() as u64, Ordering::Relaxed);
        self.bytes.as_slice().read_exact_at(offset, buffer)
    }
}

#[test]
fn what_one_thread_reads_ahead_the_other_does_not_read_again() {
    // Two thousand leaves below twenty branches, as in a database of some dozen MB.
    let records = (0..4000).map(|n| {
        let value = key_value(format!("key-{n}").as_bytes(), n + 2, &[b'v'; 1500]);
        (revision(n + 2, 0, false), value)
    });
    let source = Counted {
        bytes: database_of(&[("key", records.collect()), ("meta", Vec::new())], 100),
        read: AtomicU64::new(0),
    };
    let options = CheckOptions {
        threads: 2,
        ..CheckOptions::default()
    };
    let report = check_source(&source, options, &|_| ());
    assert_eq!(report.verdict, Verdict::Sound, "{:?}", report.faults);
    let (read, whole) = (source.read.into_inner(), source.bytes.len() as u64);
    assert!(read < whole / 10 * 13, "{read} of {whole} bytes");
}
