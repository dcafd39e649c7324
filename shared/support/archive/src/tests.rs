// SPDX-License-Identifier: Apache-2.0

//! Tests of unpacking snapshots from archives.

use std::fs;
use std::io::Write as _;

use flate2::Compression;
use flate2::write::{DeflateEncoder, GzEncoder};
use rawzip::{CompressionMethod, ZipArchiveWriter};

use crate::{TemporarySnapshot, unpack};

/// Builds two bbolt meta pages with a magic number, a page size and the page count `pages`.
fn database(pages: u64) -> Vec<u8> {
    let mut bytes = vec![0; 4096];
    bytes[16..20].copy_from_slice(&0xED0C_DAED_u32.to_le_bytes());
    bytes[24..28].copy_from_slice(&4096_u32.to_le_bytes());
    bytes[56..64].copy_from_slice(&pages.to_le_bytes());
    bytes.repeat(2)
}

fn zip(entries: &[(&str, &[u8])]) -> Vec<u8> {
    let mut output = Vec::new();
    let mut zip = ZipArchiveWriter::new(&mut output);
    for (name, bytes) in entries {
        let file = zip
            .new_file(*name)
            .compression_method(CompressionMethod::DEFLATE);
        let (mut entry, config) = file.start().unwrap();
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, Compression::fast()));
        writer.write_all(bytes).unwrap();
        let (encoder, descriptor) = writer.finish().unwrap();
        encoder.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    zip.finish().unwrap();
    output
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(bytes).unwrap();
    gzip.finish().unwrap()
}

fn tar(entries: &[(&str, &[u8])]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, bytes) in entries {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        tar.append_data(&mut header, name, *bytes).unwrap();
    }
    tar.into_inner().unwrap()
}

/// Returns the unpacked snapshot or the cause of the error, and asserts that no other file is written.
fn unpack_bytes(archive: &[u8]) -> Result<Option<Vec<u8>>, String> {
    let directory = tempfile::tempdir().unwrap();
    let (from, to) = (
        directory.path().join("backup"),
        directory.path().join("out"),
    );
    fs::write(&from, archive).unwrap();
    let result = unpack(&from, &to).map_err(|error| error.problem.to_string());
    let files = fs::read_dir(&directory).unwrap().count();
    assert_eq!(files, 1 + usize::from(result == Ok(true)));
    result.map(|is_archive| is_archive.then(|| fs::read(to).unwrap()))
}

#[test]
fn the_snapshot_is_found_by_its_content() {
    let db = database(2);
    // The state file would count as a second snapshot if it were read.
    let rke1 = [("/etc/kubernetes/a.rkestate", &db[..]), ("/backup/a", &db)];
    let with_notes = [("notes", &b"text"[..]), ("a", &db)];
    for archive in [
        zip(&rke1),
        zip(&with_notes),
        gzip(&db),
        tar(&with_notes),
        gzip(&tar(&with_notes)),
        tar(&[("notes", &[b'x'; 3000]), ("a", &db)]),
    ] {
        assert_eq!(unpack_bytes(&archive), Ok(Some(db.clone())));
    }
    assert_eq!(unpack_bytes(&db), Ok(None));
}

#[test]
fn archives_without_exactly_one_snapshot_or_over_a_limit_are_refused() {
    let (db, huge) = (database(2), database((16 << 18) + 1));
    let names: Vec<_> = (0..1001).map(|number| number.to_string()).collect();
    let many: Vec<_> = names.iter().map(|name| (name.as_str(), &b""[..])).collect();
    for (archive, expected_error) in [
        (zip(&[("a", &db), ("b", &db)]), "several snapshots"),
        (zip(&[("a", b"text")]), "does not contain"),
        (
            gzip(&gzip(&db)),
            "holds a file that is compressed with gzip",
        ),
        (tar(&[("a", &db), ("b", &db)]), "several snapshots"),
        (
            [tar(&[("a", &db)]), tar(&[("b", &db)])].concat(),
            "several snapshots",
        ),
        (
            tar(&[("old", &db), ("new", &gzip(&db))]),
            "holds a file that is",
        ),
        (tar(&[("ca.crt", b"text")]), "only text files"),
        (
            tar(&[("ca.crt", b"text"), ("a", b"\x01\x02")]),
            "begins like",
        ),
        (gzip(b"permission denied"), "begins like"),
        (tar(&[("a", &db)])[..6000].to_vec(), "EOF"),
        (zip(&many), "more than 1000 entries"),
        (zip(&[("a", &huge)]), "limit of 16 GiB"),
        (gzip(&huge), "limit of 16 GiB"),
    ] {
        let error = unpack_bytes(&archive).unwrap_err();
        assert!(error.contains(expected_error), "{error}");
    }
}

#[test]
fn a_data_directory_is_refused_instead_of_read_without_its_log() {
    let db = database(2);
    let segment = "0000000000000000-0000000000000000.wal";
    for entries in [
        &[("etcd/member/snap/db", &db[..])][..],
        &[("member\\snap\\db", &db[..])],
        &[("db", &db[..]), (segment, &b"log"[..])],
    ] {
        for archive in [zip(entries), tar(entries), gzip(&tar(entries))] {
            let error = unpack_bytes(&archive).unwrap_err();
            assert!(error.contains("data directory"), "{error}");
        }
    }
}

#[test]
fn a_corrupt_archive_never_unpacks_to_wrong_data() {
    let db = database(2);
    for archive in [zip(&[("a", &db)]), gzip(&db), gzip(&tar(&[("a", &db)]))] {
        for offset in 4..archive.len() {
            let mut flipped = archive.clone();
            flipped[offset] ^= 0xff;
            for damaged in [&flipped[..], &archive[..offset]] {
                assert!(
                    unpack_bytes(damaged)
                        .ok()
                        .is_none_or(|bytes| bytes.as_ref() == Some(&db)),
                    "{offset}"
                );
            }
        }
    }
}

#[test]
fn a_temporary_snapshot_is_removed_on_drop() {
    let archive = tempfile::NamedTempFile::new().unwrap();
    fs::write(&archive, gzip(&database(2))).unwrap();
    let copy = TemporarySnapshot::unpack(archive.path()).unwrap().unwrap();
    assert_eq!(fs::read(copy.path()).unwrap(), database(2));
    let name = fs::read_link(copy.path()).unwrap_or_else(|_| copy.path().to_owned());
    drop(copy);
    assert!(!name.exists());
}
