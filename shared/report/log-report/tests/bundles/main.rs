// SPDX-License-Identifier: Apache-2.0

//! Conclusions from a recording of three real etcd 3.5.16 members. m3 was killed with SIGKILL, and then
//! m2. etcdctl's output was saved at each stage. The bundles are built here, in the collectors' layouts.
#![allow(clippy::unwrap_used)] // also in helper functions

mod comparisons;
mod conclusions;
mod etcdctl;
mod layouts;
mod limits;
mod writers;

use std::fs;
use std::io::Write as _;

use base::error::ShownError;
use diagnosis::report::Verdict;
use diagnosis::saved::SavedState::{self, *};
use log_report::Report;

type Files = Vec<(String, Vec<u8>)>;

/// A point in the recording, with the conclusion that is expected there.
struct Stage {
    name: &'static str,
    /// The length of each member's log at this stage.
    lines: [usize; 3],
    verdict: Verdict,
    states: [SavedState; 3],
}

const HEALTHY: Stage = Stage {
    name: "healthy",
    lines: [77, 80, 89],
    verdict: Verdict::Healthy,
    states: [Working; 3],
};
const ONE_LOST: Stage = Stage {
    name: "one-lost",
    lines: [104, 91, 89],
    verdict: Verdict::Degraded,
    states: [Working, Working, Unreachable],
};
const TWO_LOST: Stage = Stage {
    name: "two-lost",
    lines: [167, 91, 89],
    verdict: Verdict::QuorumLost,
    states: [NoLeader, Unreachable, Unreachable],
};

impl Stage {
    fn log(&self, member: usize) -> String {
        recorded(&format!("m{member}.log"))
            .split_inclusive('\n')
            .take(self.lines[member - 1])
            .collect()
    }

    /// The three logs, with the member's name in place of each `@` in the path.
    fn logs(&self, path: &str) -> Files {
        (1..=3)
            .map(|member| file(&path.replace('@', &format!("m{member}")), self.log(member)))
            .collect()
    }

    fn etcdctl_output(&self, name: &str) -> String {
        recorded(&format!("{}/{name}", self.name))
    }

    #[track_caller]
    fn assert_conclusion(&self, report: &Report) {
        let text = report.text();
        assert_eq!(
            outcome(report),
            (self.verdict, self.states.to_vec()),
            "{text}"
        );
        assert!(text.starts_with("cluster: "), "{text}");
        assert_eq!(
            text.contains("recover"),
            self.verdict == Verdict::QuorumLost,
            "{text}"
        );
        assert_eq!(
            report.exit_code(),
            if self.verdict == Verdict::Healthy {
                0
            } else {
                4
            },
            "{text}"
        );
    }
}

fn outcome(report: &Report) -> (Verdict, Vec<SavedState>) {
    let cluster = report.cluster.as_ref().unwrap();
    (
        cluster.verdict,
        cluster.members.iter().map(|member| member.state).collect(),
    )
}

#[track_caller]
fn assert_unknown(report: &Report, exit_code: u8, reason: &str) {
    let (cluster, text) = (report.cluster.as_ref().unwrap(), report.text());
    assert_eq!(
        (cluster.verdict, report.exit_code()),
        (Verdict::Unknown, exit_code),
        "{text}"
    );
    assert!(
        cluster.summary.contains(reason) && !text.contains("recover"),
        "{text}"
    );
}

fn recorded(name: &str) -> String {
    fs::read_to_string(format!("{}/tests/data/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn file(path: &str, contents: impl Into<Vec<u8>>) -> (String, Vec<u8>) {
    (path.to_owned(), contents.into())
}

fn write(files: &Files) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (path, contents) in files {
        let path = directory.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, contents).unwrap();
    }
    directory
}

fn diagnose_directory(files: &Files) -> Result<Report, ShownError> {
    log_report::diagnose(&[write(files).path().to_owned()], &|_| ())
}

fn diagnose_files(files: &Files) -> Result<Report, ShownError> {
    let directory = write(files);
    log_report::diagnose(
        &Vec::from_iter(files.iter().map(|(path, _)| directory.path().join(path))),
        &|_| (),
    )
}

fn diagnose_file(contents: impl Into<Vec<u8>>) -> Result<Report, ShownError> {
    diagnose_files(&vec![file("input", contents)])
}

fn tar(files: &Files) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, contents) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(contents.len() as u64);
        archive
            .append_data(&mut header, path, contents.as_slice())
            .unwrap();
    }
    archive.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn zip(files: &Files) -> Vec<u8> {
    let mut output = Vec::new();
    let mut archive = rawzip::ZipArchiveWriter::new(&mut output);
    for (path, contents) in files {
        let (mut entry, config) = archive.new_file(path.as_str()).start().unwrap();
        let mut writer = config.wrap(&mut entry);
        writer.write_all(contents).unwrap();
        let (_, descriptor) = writer.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap();
    output
}
