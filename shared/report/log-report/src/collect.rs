// SPDX-License-Identifier: Apache-2.0

//! Reads the arguments of `kubectl etcd-health logs`, and passes each file to the log scanner and to the
//! parser of etcdctl's output. A *bundle* is an argument that is a directory or an archive.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use archive::{Stream, Visitor};
use base::error::{Explain as _, ShownError};
use diagnosis::saved::EtcdctlOutput;
use etcd_logs::{LogError, LogFile, SavedLogs, Section, Verdict, catalogue, sanitize};

use crate::etcdctl;
use crate::layouts::{BundleFileKind, SEARCHED_PATHS_HINT, classify, classify_contents, platform};
use crate::report::Report;

const MAX_FILES: usize = 1000;
const MAX_LISTED_UNREAD_FILES: usize = 20;

/// Diagnoses files, directories and archives together. `-` is standard input.
///
/// # Errors
/// An input is unreadable or exceeds a limit, or there is nothing about etcd.
pub fn diagnose(inputs: &[PathBuf], warn: &dyn Fn(&str)) -> Result<Report, ShownError> {
    let catalogue = catalogue().map_err(|error| {
        ShownError::failed("the built-in catalogue cannot be read").caused_by(error)
    })?;
    let mut logs = SavedLogs::new(catalogue);
    let (mut outputs, mut unread) = (BTreeMap::new(), Vec::new());
    let (mut has_bundle, mut empty_bundles) = (false, Vec::new());
    for input in inputs {
        let mut collector = Collector {
            name: if input == Path::new("-") {
                "standard input".to_owned()
            } else {
                input.display().to_string()
            },
            has_several_inputs: inputs.len() > 1,
            is_bundle: true,
            logs: SavedLogs::new(catalogue),

            outputs: &mut outputs,
            unread: &mut unread,
            etcd_file_count: 0,
            error: None,
        };
        let walked = archive::walk(input, &mut collector);
        collector.check_outcome(walked, warn)?;
        if collector.error.is_none() && collector.etcd_file_count == 0 {
            empty_bundles.push(format!("{:?}", collector.name));
        }
        has_bundle |= collector.is_bundle;

        logs.extend(collector.logs);
    }
    let mut members = logs.diagnose()?;
    // If a bundle has etcd's own logs, keep those of other programs only where they show a problem.
    if has_bundle && members.iter().any(|log| !log.is_from_other_programs()) {
        members.retain(|log| {
            !log.is_from_other_programs() || log.diagnosis.verdict > Verdict::Unknown
        });
    }
    if !empty_bundles.is_empty() {
        let message = format!(
            "found no etcd logs in {}, and no other evidence about etcd",
            empty_bundles.join(", ")
        );
        if members.is_empty() && outputs.is_empty() {
            let error = ShownError::unknown(message);
            let with_causes = unread.iter().fold(error, ShownError::caused_by);
            return Err(with_causes
                .with_hint(SEARCHED_PATHS_HINT)
                .with_hint("links are not followed; pass the log by name, or check a data directory with:\n  kubectl etcd-health db DIR"));
        }
        warn(&message);
    } else if members.is_empty() && outputs.is_empty() {
        return Err(LogError::Empty.into());
    }
    let outputs = Vec::from_iter(outputs.into_values());
    let report = Report::new(catalogue, members, &outputs, unread, has_bundle);
    Ok(report)
}

fn cause(error: &LogError) -> String {
    std::error::Error::source(error)
        .unwrap_or(error)
        .to_string()
}

/// Reads the files of one command-line argument: a file, a directory or an archive.
struct Collector<'a> {
    name: String,
    has_several_inputs: bool,
    /// This is true until `Visitor::file` learns that the argument is a single file.
    is_bundle: bool,
    logs: SavedLogs<'static>,

    /// etcdctl's output, by the directory that it was saved in.
    outputs: &'a mut BTreeMap<String, EtcdctlOutput>,
    /// The files that could not be read, each with the reason.
    unread: &'a mut Vec<String>,
    etcd_file_count: usize,
    /// An error that ends the command, unless it is `Empty` and there are other arguments.
    error: Option<LogError>,
}

impl Collector<'_> {
    /// Fails if the argument could not be read or diagnosed, or exceeded a limit.
    fn check_outcome(&self, walked: io::Result<()>, warn: &dyn Fn(&str)) -> Result<(), ShownError> {
        let name = &self.name;
        walked.map_err(|error| {
            ShownError::unknown(format!("cannot read {name:?}"))
                .caused_by(sanitize(&error.to_string()))
                .with_hint("pass a complete and readable file, or extract the etcd logs and pass only those")
        })?;
        let failed = ShownError::unknown(format!("cannot diagnose {name:?}"));
        match &self.error {
            // A log is often empty right after it was rotated.
            Some(LogError::Empty) if self.has_several_inputs => warn(&format!("{name:?} is empty")),
            Some(error) => {
                let hint = error.hint().unwrap_or_default();
                return Err(failed.caused_by(cause(error)).with_hint(hint));
            }
            None if self.etcd_file_count > MAX_FILES => {
                let why = format!("the contents exceed the limit of {MAX_FILES} files about etcd");
                let hint = "pass only the latest logs of one cluster";
                return Err(failed.caused_by(why).with_hint(hint));
            }
            None => {}
        }
        Ok(())
    }

    /// Prepends the argument's path. If it is a subdirectory of a bundle, its name helps to classify files.
    fn full_path(&self, path: &str) -> String {
        format!("{}/{path}", self.name.trim_end_matches('/'))
    }

    fn display_name(&self, path: &str) -> String {
        match path {
            "" => self.name.clone(),
            _ if self.has_several_inputs => self.full_path(path),
            _ => path.to_owned(),
        }
    }

    fn record_unreadable_file(&mut self, path: &str, reason: &str) {
        if self.unread.len() < MAX_LISTED_UNREAD_FILES {
            self.unread
                .push(sanitize(&format!("{}: {reason}", self.display_name(path))));
        }
    }

    /// Scans one file as a log, and adds any etcdctl results in it to those of its directory.
    fn read(
        &mut self,
        path: &str,
        kind: BundleFileKind<'_>,
        contents: &mut Stream<'_>,
    ) -> Result<(), LogError> {
        let name = self.display_name(path);
        let file = LogFile {
            name: &name,
            is_one_of_several: self.is_bundle || self.has_several_inputs,
            member: match kind {
                BundleFileKind::Log(member) => member,
                _ => None,
            },
            platform: platform(&name),
            section: match kind {
                BundleFileKind::SystemLog if self.logs.has_member_log() => Section::NodeEvents,
                BundleFileKind::SystemLog => Section::System,
                BundleFileKind::OtherEtcd(pod) => Section::OtherEtcd(pod.to_owned()),
                _ => Section::Unknown,
            },
        };
        let mut output = None;
        // `logs.read` calls this closure on the first and last block. It moves etcdctl's results to
        // `output`, and returns the text that is left to scan, or `None` to have the whole block scanned.
        let mut take_etcdctl_results = |text: &str| match kind {
            BundleFileKind::Unknown => etcdctl::extract(text, &mut output),
            BundleFileKind::Etcdctl => {
                etcdctl::extract(text, &mut output);
                Some(String::new())
            }
            // Results in a service's log are ignored, because they can be old output of a startup script.
            _ => None,
        };
        let result = self.logs.read(file, contents, &mut take_etcdctl_results);
        let Some(output) = output else {
            return result;
        };
        let directory = name.rsplit_once('/').map_or("", |(directory, _)| directory);
        let directory_output = self.outputs.entry(directory.to_owned()).or_default();
        etcdctl::merge(directory_output, output)?;
        match result {
            // The file had etcdctl results, so it need not be a log as well.
            Err(LogError::NotALog { .. }) => Ok(()),
            result => result,
        }
    }
}

/// Classifies a file by its full path. If that says `Unrelated`, the path inside the argument
/// decides, because the user may keep a bundle under a directory with a name such as `sys`.
fn kind_of<'p>(path: &'p str, full_path: &'p str) -> BundleFileKind<'p> {
    match classify(full_path) {
        BundleFileKind::Unrelated => classify(path),
        kind => kind,
    }
}

impl Visitor for Collector<'_> {
    fn wants(&self, path: &str) -> bool {
        if self.etcd_file_count > MAX_FILES || self.error.is_some() {
            return false;
        }
        kind_of(path, &self.full_path(path)) != BundleFileKind::Unrelated
    }

    /// Reads one file. In a bundle, only `TooManyMembers` ends the command. After any other error
    /// the file is skipped, and it is listed as unread if it may have been etcd's own log.
    fn file(&mut self, path: &str, contents: &mut Stream<'_>) {
        // An empty path means that the argument is a single file.
        if path.is_empty() {
            self.is_bundle = false;
            self.etcd_file_count = 1;
            self.error = self.read(path, BundleFileKind::Unknown, contents).err();
            return;
        }
        let full_path = self.full_path(path);
        let kind = kind_of(path, &full_path);
        if kind == BundleFileKind::Unknown && path.ends_with(".zip") {
            let reason = "a zip file inside an archive must be extracted first";
            return self.record_unreadable_file(path, reason);
        }
        let is_unknown = kind == BundleFileKind::Unknown;
        let kind = if is_unknown {
            classify_contents(contents.peek())
        } else {
            kind
        };
        if !self.wants(path) || kind == BundleFileKind::Unrelated {
            return;
        }
        match self.read(path, kind, contents) {
            Ok(()) => self.etcd_file_count += 1,
            Err(LogError::Empty | LogError::NotALog { .. }) => {}
            Err(LogError::NotText { .. }) if is_unknown => {}
            Err(_) if kind == BundleFileKind::SystemLog => {}
            Err(error @ LogError::TooManyMembers) => self.error = Some(error),
            Err(error) => self.record_unreadable_file(path, &cause(&error)),
        }
    }

    /// Without this, the log of the previous container would count as the current one.
    fn empty(&mut self, path: &str) {
        let is_pod_log = matches!(
            kind_of(path, &self.full_path(path)),
            BundleFileKind::Log(Some(_))
        );
        // A Talos worker can have an empty log of etcd.
        if is_pod_log
            && !["previous", "insecure", "service-logs"]
                .iter()
                .any(|it| path.contains(it))
        {
            self.record_unreadable_file(path, "it is empty");
        }
    }

    fn unreadable(&mut self, path: &str, error: &io::Error) {
        self.record_unreadable_file(path, &error.to_string());
    }
}
