// SPDX-License-Identifier: Apache-2.0

//! Tests bundles that exceed a limit, are truncated or contain links.

use super::*;

fn header(kind: tar::EntryType, size: u64) -> Vec<u8> {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_cksum();
    header.as_bytes().to_vec()
}

#[test]
fn input_beyond_a_limit_is_refused_by_naming_the_limit() {
    use tar::EntryType::{GNULongName, Regular};
    let nested = |levels| {
        (1..levels).fold(tar(&HEALTHY.logs("@.log")), |inner, _| {
            tar(&vec![file("inner.tar", inner)])
        })
    };
    HEALTHY.assert_conclusion(&diagnose_file(nested(3)).unwrap());
    let zeros = gzip(&vec![0; 1 << 20]).repeat(100);
    let line = HEALTHY.log(1).lines().last().unwrap().to_owned();
    for (input, limit) in [
        (nested(4), "3 levels"),
        (zip(&vec![file("a", ""); 500_001]), "500000 entries"),
        (header(Regular, 65 << 30), "64 GiB"),
        (
            [gzip(&header(Regular, 1 << 30)), zeros.clone()].concat(),
            "500 times",
        ),
        (
            [gzip(&header(GNULongName, 1 << 30)), zeros].concat(),
            "1 MiB",
        ),
        (tar(&vec![file("etcd.log", line); 1001]), "1000 files"),
    ] {
        let error = diagnose_file(input).unwrap_err();
        assert!(error.causes()[0].contains(limit), "{error:?}");
    }
}

#[test]
fn directories_are_read_to_a_depth_of_64() {
    let nested = |levels| diagnose_directory(&HEALTHY.logs(&("d/".repeat(levels) + "@.log")));
    HEALTHY.assert_conclusion(&nested(64).unwrap());
    let error = nested(65).unwrap_err();
    assert!(
        error.causes()[0].contains("64 levels of directories"),
        "{error:?}"
    );
}

#[test]
fn incomplete_input_is_never_sound() {
    let mut files = HEALTHY.logs("@.log");
    let cut = |bytes: Vec<u8>| bytes[..bytes.len() - 6].to_vec();
    let log = cut(gzip(&files[0].1));
    for input in [
        cut(gzip(&tar(&files))),
        cut(zip(&files)),
        tar(&files)[..9000].to_vec(),
        log.clone(),
    ] {
        assert!(diagnose_file(input).is_err());
    }
    files.push(file("\u{9b}etcd.log.gz", log));
    let report = diagnose_directory(&files).unwrap();
    assert_eq!((report.exit_code(), report.unread.len()), (1, 1));
    assert!(!report.text().contains('\u{9b}'));
}

#[cfg(unix)]
#[test]
fn links_are_not_followed() {
    let (outside, bundle) = (write(&HEALTHY.logs("@.log")), write(&Vec::new()));
    for (target, name) in [("m1.log", "etcd.log"), (".", "logs")] {
        std::os::unix::fs::symlink(outside.path().join(target), bundle.path().join(name)).unwrap();
    }
    let error = log_report::diagnose(&[bundle.path().to_owned()], &|_| ()).unwrap_err();
    assert!(error.message().starts_with("found no etcd logs"));
}
