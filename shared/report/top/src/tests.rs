// SPDX-License-Identifier: Apache-2.0

//! Tests of metadata decoding, key parsing, paging and the conclusions of `top`.

use fastrand::Rng;
use serde_json::json;

use crate::keys::KeyRoots;
use crate::metadata::Metadata;
use crate::{Cause, Change, KeyUsage, PageLimits, Pager, Report, Tally, from_api_metrics, render};

const MIB: u64 = 1 << 20;

fn protobuf_field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::bytes::encode(number, &content.to_vec(), &mut bytes);
    bytes
}

/// Encodes an object as protobuf and as JSON, with the field numbers in `metadata.rs`. Each manager has
/// a name and a time below one minute.
fn encode_object(managers: &[(&str, u8)]) -> [Vec<u8>; 2] {
    let mut meta = protobuf_field(
        13,
        &[protobuf_field(1, b"Job"), protobuf_field(3, b"scan")].concat(),
    );
    let mut entries = Vec::new();
    for (name, second) in managers {
        meta.extend(protobuf_field(
            17,
            &[
                protobuf_field(1, name.as_bytes()),
                protobuf_field(4, &[8, *second]),
            ]
            .concat(),
        ));
        entries.push(json!({"manager": name, "time": format!("2026-01-01T00:00:{second:02}Z")}));
    }
    let object = [protobuf_field(1, &meta), protobuf_field(2, b"hunter2")].concat();
    let owners = json!([{"kind": "Job", "name": "scan"}]);
    let json = json!({"apiVersion": "v1", "data": "hunter2", "metadata": {"managedFields": entries, "ownerReferences": owners}});
    [
        [b"k8s\0".to_vec(), protobuf_field(2, &object)].concat(),
        json.to_string().into_bytes(),
    ]
}

#[test]
fn the_newest_managers_are_found_and_damage_is_tolerated() {
    let mut rng = Rng::with_seed(1);
    for _ in 0..1000 {
        let managers = ["a", "b", "c"].map(|name| (name, rng.u8(..5)));
        let newest = managers
            .iter()
            .filter(|it| managers.iter().all(|other| other.1 <= it.1));
        let expected = Vec::from_iter(newest.map(|it| it.0)).join(" or ");
        for mut value in encode_object(&managers) {
            let found = Metadata::from_stored_value(&value);
            assert_eq!(found.writer.as_ref(), Some(&expected));
            assert_eq!(found.owner.as_deref(), Some("Job/scan"));
            let offset = rng.usize(..value.len());
            value[offset] = rng.u8(..);
            for damaged in [&value[..], &value[..offset]] {
                assert!(!format!("{:?}", Metadata::from_stored_value(damaged)).contains("hunter2"));
            }
        }
    }
}

#[test]
fn deep_and_encrypted_values_have_no_writer() {
    for (start, open) in [
        ("{\"spec\":", "["),
        ("{\"metadata\":", "{\"a\":"),
        ("k8s\0", "\x1b"),
        ("k8s:enc:", "x"),
    ] {
        assert_eq!(
            Metadata::from_stored_value((start.to_owned() + &open.repeat(200_000)).as_bytes())
                .writer,
            None
        );
    }
}

#[test]
fn object_labels_are_parsed_under_any_etcd_prefix() {
    for (key, value, label) in [
        ("/registry/minions/a", "", "nodes a"),
        ("/kubernetes.io/services/specs/n/a", "", "services n/a"),
        ("/openshift.io/routes/n/a", "", "routes n/a"),
        ("/tenants/one/pods/registry/a", "k8s\0", "pods registry/a"),
        ("/c/a.example/registry/jobs/n/a", "k8s\0", "jobs n/a"),
        (
            "/own/a.io/widgets/n/a",
            "{\"apiVersion\"",
            "widgets.a.io n/a",
        ),
        ("/app/secrets/n/a", "text", "/app/secrets/n/a"),
        ("compact_rev_key", "1", "compact_rev_key"),
    ] {
        let mut roots = KeyRoots::default();
        roots.learn(key.as_bytes(), value.as_bytes());
        assert_eq!(roots.split_key(key.as_bytes()).object().label(), label);
    }
}

fn random_key(rng: &mut Rng) -> Vec<u8> {
    let parts: [&[u8]; 10] = [
        b"/registry/",
        b"/",
        b"pods/",
        b"a.io/",
        b"\x1b[9m",
        b"\xff",
        b"\0",
        b"\x7f",
        "é".as_bytes(),
        b"a-",
    ];
    (0..rng.usize(1..9))
        .flat_map(|_| parts[rng.usize(..parts.len())])
        .copied()
        .collect()
}

#[test]
fn any_key_is_counted_and_escaped() {
    let mut rng = Rng::with_seed(2);
    let [value, _] = encode_object(&[("\x1b[9m", 1)]);
    for _ in 0..200 {
        let mut tally = Tally::default();
        for _ in 0..8 {
            tally.add(
                &random_key(&mut rng),
                &value,
                KeyUsage {
                    current_bytes: 300 * MIB,
                    ..KeyUsage::default()
                },
            );
        }
        let report = tally.finish(Report::default());
        assert_eq!(report.current_bytes, Some(2400 * MIB));
        let text = render(&report, Some(rng.usize(..200)), rng.bool()) + &report.to_json();
        assert!(!text.contains("\x1b[9m") && !text.contains('\0') && !text.contains("hunter2"));
    }
}

/// Reads from a model of etcd. Returns the keys visited in the index, and the largest response in bytes.
fn simulate_paging(mut keys: Vec<(Vec<u8>, u64)>) -> (usize, u64) {
    keys.sort();
    keys.dedup();
    let mut pager = Pager::new(
        PageLimits {
            keys: 500,
            bytes: MIB,
            widening: 2,
        },
        u64::MAX,
    );
    let (mut read, mut visited, mut largest) = (0, 0, 0);
    while let Some(page) = pager.next_page() {
        let position = |key: &Vec<u8>| keys.partition_point(|it| it.0 < *key);
        assert_eq!(position(&page.start), read);
        let range = &keys[read..page.end.as_ref().map_or(keys.len(), position)];
        let found = Vec::from_iter(
            range
                .iter()
                .take(page.limit as usize)
                .map(|it| (&it.0[..], it.1)),
        );
        (read, visited) = (read + found.len(), visited + range.len());
        largest = largest.max(found.iter().map(|it| it.1).sum());
        let resource = Tally::default().resource_prefix(found.last().map_or(&[][..], |it| it.0));
        pager.advance(&found, range.len() as u64, resource);
    }
    assert_eq!(read, keys.len());
    (visited, largest)
}

#[test]
fn pages_cover_every_key_once_with_bounded_work() {
    let mut rng = Rng::with_seed(3);
    simulate_paging(Vec::new());
    simulate_paging((0..30_000).map(|_| (random_key(&mut rng), 10)).collect());
    for namespaces in [1, 50, 5000] {
        let small = (0..200_000).map(|n| {
            (
                format!("/registry/pods/ns-{}/pod-{n}", n % namespaces),
                1000,
            )
        });
        let large = (0..600).map(|n| (format!("/registry/secrets/a/{n}"), MIB));
        let (visited, largest) = simulate_paging(
            small
                .chain(large)
                .map(|(key, bytes)| (key.into_bytes(), bytes))
                .collect(),
        );
        // Open ranges would visit each key 200 times.
        assert!(
            visited < 10 * 200_000 && largest <= 32 * MIB,
            "{visited} {largest}"
        );
    }
}

fn build_report(
    prefix: &str,
    objects: u64,
    bytes: u64,
    old_revisions: u64,
    free: u64,
    writes: &[Change],
) -> Report {
    let (mut tally, [value, _]) = (Tally::default(), encode_object(&[("scanner", 1)]));
    for n in 0..objects {
        let stored = KeyUsage {
            current_bytes: bytes,
            history_bytes: bytes * old_revisions,
            old_revisions,
        };
        tally.add(format!("/registry/{prefix}{n}").as_bytes(), &value, stored);
    }
    for change in writes {
        tally.add_write(
            format!("/registry/{prefix}0").as_bytes(),
            &vec![0; bytes as usize],
            *change,
        );
    }
    tally.finish(Report {
        file_bytes: Some(objects * bytes * (old_revisions + 1) + free),
        free_bytes: Some(free),
        sample_seconds: Some(5.0),
        ..Report::default()
    })
}

#[test]
fn each_usage_pattern_gets_its_cause() {
    use Change::{Created, Deleted, Updated};
    for (report, cause) in [
        (
            build_report("pods/a/", 3000, 20_000, 0, 20 * MIB, &[Updated; 20]),
            Cause::NothingUnusual,
        ),
        (
            build_report("secrets/a/", 1, MIB, 1, 0, &[Created, Updated]),
            Cause::NothingUnusual,
        ),
        (
            build_report("masterleases/", 3, 200, 60, 0, &[]),
            Cause::NothingUnusual,
        ),
        (
            build_report("masterleases/", 3, 200, 600, 0, &[]),
            Cause::NoCompaction,
        ),
        (
            build_report("secrets/a/", 300, MIB, 0, 0, &[]),
            Cause::Accumulation,
        ),
        (
            build_report("secrets/a/", 1, MIB, 0, 0, &[Created; 10]),
            Cause::Accumulation,
        ),
        (
            build_report("secrets/a/", 1, MIB, 0, 0, &[Created, Deleted].repeat(10)),
            Cause::Rewrites,
        ),
        (
            build_report("secrets/a/", 1, MIB, 0, 0, &[Updated; 5]),
            Cause::Rewrites,
        ),
        (
            build_report("secrets/a/", 1, MIB, 100, 0, &[]),
            Cause::Rewrites,
        ),
        (
            build_report("secrets/a/", 1, MIB, 0, 200 * MIB, &[]),
            Cause::FreePages,
        ),
    ] {
        assert_eq!(
            report.conclusion.kind,
            cause,
            "{}",
            render(&report, None, true)
        );
        assert_eq!(report.other_conclusions, []);
    }
}

#[test]
fn a_deletion_is_printed_only_for_disposable_objects_and_names_the_context() {
    let delete = |prefix, context: Option<&str>, flags: &[&str]| {
        let mut report = build_report(prefix, 300, MIB, 0, 0, &[]);
        assert_eq!(report.conclusion.kind, Cause::Accumulation);
        report.context = context.map(str::to_owned);
        let flags = Vec::from_iter(flags.iter().map(|it| (*it).to_owned()));
        let advice = report.contents(&flags).delete;
        report.add_flags(&flags);
        assert_eq!(advice, report.conclusion.delete);
        advice.concat()
    };
    for flags in [&[][..], &["--context 'a b'", "--ssh host"]] {
        assert_eq!(
            delete("events/n/", Some("a b"), flags),
            "kubectl --context 'a b' delete events -n n --all --wait=false"
        );
        assert_eq!(delete("events/n/", None, flags), "");
    }
    for prefix in [
        "longhorn.io/volumes/n/pvc-",
        "secrets/n/token-",
        "configmaps/n/dump-",
        "jobs/n/backup-",
        "minions/a-",
        "a.io/events/n/",
        "events/$(id)/",
        "events/-A/",
    ] {
        assert_eq!(delete(prefix, Some("c"), &[]), "", "{prefix}");
    }
}

#[test]
fn metrics_give_rates_only_for_one_process() {
    let page = |start: u32, writes: u32| {
        format!(
            "process_start_time_seconds {start}\napiserver_storage_objects{{resource=\"scans.a.io\"}} 1.6e+06\n\
             apiserver_resource_objects{{group=\"\",resource=\"pods\"}} -1\n\
             etcd_requests_total{{group=\"a.io\",operation=\"create\",resource=\"scans\"}} {writes}\n"
        )
    };
    let report = from_api_metrics("", &page(1, 10), &page(1, 60), 5.0).unwrap();
    assert_eq!((report.resources.len(), report.current_bytes), (1, None));
    assert_eq!(report.conclusion.kind, Cause::Accumulation);
    assert!(render(&report, None, true).contains("scans.a.io *, writes per second: 10.0."));
    assert!(
        from_api_metrics("", &page(1, 10), &page(2, 60), 5.0)
            .unwrap()
            .most_written
            .is_empty()
    );
    assert!(from_api_metrics("", "", "{}", 5.0).is_none());
}

#[test]
fn a_snapshot_with_a_wrong_or_incomplete_checksum_is_damaged() {
    let sound = include_bytes!("../../../../tests/fixtures/db/etcd-3.5.1-snapshot.db");
    let cut = &sound[..sound.len() - 1];
    let file = tempfile::NamedTempFile::new().unwrap();
    for (bytes, cause) in [
        (&sound[..], Cause::NothingUnusual),
        (cut, Cause::Damaged),
        (&[cut, &[!sound[cut.len()]]].concat(), Cause::Damaged),
    ] {
        std::fs::write(&file, bytes).unwrap();
        assert_eq!(
            crate::read_and_check_file(file.path(), "file")
                .unwrap()
                .conclusion
                .kind,
            cause
        );
    }
}
