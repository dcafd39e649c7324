// SPDX-License-Identifier: Apache-2.0

//! Lets the member's own etcd try its next settings, in a temporary directory and without a network.

use diagnosis::preflight::Part;
use etcd_logs::{fatal_line, log_message};
use machine::Machine;
use machine::queries::{FindUnwritable, RunTrial, Trial, TrialEnd};
use model::{Break, EtcdConfig, Setting, StartFault, Version};

use super::examination::Examination;
use super::launch::{Change, LISTENERS, Launch};

/// etcd opens its peer port after it has validated its settings, and before it touches any data.
const NETWORK_DENIED: &str = "socket: permission denied";
const SERVING: [&str; 2] = ["serving client", "serving insecure client"];
/// etcd preallocates two log segments.
const DATA_BYTES: u64 = 130_000_000;
/// etcd does not listen on it, and it needs no name lookup.
const OWN_PEER_URL: &str = "http://127.0.0.1:1";

impl Examination<'_> {
    /// Checks the program's version, its settings and its certificates.
    pub async fn check_launch(&mut self, machine: &dyn Machine, launch: &Launch<'_>) {
        self.check_certificates(machine, &launch.config, &*launch.locate)
            .await;
        self.check_log_files(machine, launch).await;
        // Its first run would replace the member's socket.
        if LISTENERS.iter().any(|flag| {
            launch
                .config
                .urls(flag)
                .iter()
                .any(|url| url.starts_with("unix"))
        }) {
            return self.skip(Part::Settings, "it listens on a Unix socket");
        }
        let version = Trial {
            arguments: vec!["--version".to_owned()],
            environment: vec!["ETCD_UNSUPPORTED_ARCH=arm64".to_owned()],
            goals: vec!["etcd Version:".to_owned()],
            file: None,
            ..launch.trial_with(&[])
        };
        let version = match machine.ask_isolated(RunTrial { trial: version }).await {
            Ok(TrialEnd::Reached(line)) => line
                .rsplit(':')
                .next()
                .and_then(|it| it.parse::<Version>().ok()),
            Ok(_) => None,
            // The kernel has refused to run the program, or the trial could not be prepared.
            Err(error) => {
                let message = format!("{:?} cannot be run: {error}", launch.program);
                return match error.contains("Exec format error") {
                    true => self.report([Break::new(StartFault::ProgramMissing, "node", message)]),
                    false => self.skip(Part::Settings, message),
                };
            }
        };
        let Some(version) = version.filter(|it| it.minor_pair() >= (3, 4)) else {
            return self.skip(
                Part::Settings,
                format!("{:?} did not run as etcd 3.4 or later", launch.program),
            );
        };
        self.check_version(version);

        // The first run has the real addresses, and the second gets as far as serving clients.
        let first = Trial {
            goals: vec![NETWORK_DENIED.to_owned()],
            ..launch.trial_with(&confinement(launch))
        };
        let second = Trial {
            goals: SERVING.map(str::to_owned).to_vec(),
            bytes: DATA_BYTES,
            ..launch.trial_with(&[confinement(launch), single_member(&launch.config)].concat())
        };
        for trial in [first, second] {
            match machine.ask_isolated(RunTrial { trial }).await {
                Ok(TrialEnd::Reached(_)) => {}
                Ok(TrialEnd::Exited(lines)) => return self.report_rejection(launch, &lines),
                Ok(TrialEnd::TimedOut) => {
                    return self.skip(Part::Settings, "etcd neither started nor failed in a trial");
                }
                Err(error) => {
                    return self.skip(Part::Settings, format!("etcd could not be tried: {error}"));
                }
            }
        }
    }

    /// A trial logs to its standard error, so the real outputs are checked here.
    async fn check_log_files(&mut self, machine: &dyn Machine, launch: &Launch<'_>) {
        let outputs = launch
            .config
            .get("log-outputs")
            .unwrap_or_default()
            .split(',');
        // With rotation, etcd creates the directory. The mounts of a helper container are read-only.
        let is_rotated = launch.config.get("enable-log-rotation") == Some("true");
        for output in
            outputs.filter(|it| it.starts_with('/') && !it.starts_with("/dev/") && !is_rotated)
        {
            let file = (launch.locate)(output);
            let directory = file.rsplit_once('/').map_or("", |(it, _)| it).to_owned() + "/";
            let path = if machine.exists(&file).await {
                file
            } else {
                directory
            };
            let request = FindUnwritable {
                user: launch.user.clone(),
                directories: vec![path.clone()],
            };
            let error = match machine.ask_isolated(request).await {
                _ if !machine.exists(&path).await => "its directory does not exist".to_owned(),
                Ok(Some((_, error))) if !error.contains("read-only") => error,
                Ok(_) => continue,
                Err(error) => return self.skip(Part::Permissions, error),
            };
            let found = Break::new(
                StartFault::SettingsRejected,
                "node",
                format!("etcd cannot open its log {output:?}: {error}"),
            );
            self.report([found.at(self.setting("log-outputs"))]);
        }
    }

    fn check_version(&mut self, next: Version) {
        let Some(running) = self.member.observed.version() else {
            return;
        };
        let message = format!("it runs etcd {running}, but would start with {next}");
        let found = Break::new(StartFault::ProgramVersion, "node", message);
        if next.minor_pair() < running.minor_pair() || next.skips_a_minor_from(running) {
            self.report([found]);
        } else if next.minor_pair() != running.minor_pair() {
            // The next start is an upgrade, which may well be intended.
            self.report([found.indirectly()]);
        }
    }

    fn report_rejection(&mut self, launch: &Launch<'_>, lines: &[String]) {
        let reason = exit_reason(lines);
        if reason.contains(NETWORK_DENIED) {
            return self.skip(
                Part::Settings,
                format!("etcd needs a network to try its settings: {reason}"),
            );
        }
        let words = reason
            .to_lowercase()
            .replace("etcd_", "-")
            .replace('_', "-");
        let is_named = |(flag, value): &(&String, &String)| {
            words.contains(&format!("-{flag}"))
                || (value.starts_with('/') && reason.contains(&(launch.locate)(value)))
        };
        let flag = launch
            .config
            .flags
            .iter()
            .filter(is_named)
            .max_by_key(|(flag, _)| flag.len());
        let setting = flag.and_then(|(flag, _)| self.setting(flag));
        self.report([Break::new(
            StartFault::SettingsRejected,
            "etcd",
            etcd_logs::sanitize(&reason),
        )
        .at(setting)]);
    }

    /// The line of the member's definition that sets `flag`, if it is known.
    pub fn setting(&self, flag: &str) -> Option<Setting> {
        let host = self.member.observed.process.as_ref()?.host.as_ref()?;
        let place = host.setting_places.get(flag)?.last()?.clone();
        Some(Setting::new(flag, &place.path.clone(), Some(place)))
    }
}

fn change(flag: &str, value: &str) -> Change {
    (flag.to_owned(), Some(value.to_owned()))
}

/// Keeps etcd from writing outside its temporary directory, and lets it find the files that it reads.
fn confinement(launch: &Launch<'_>) -> Vec<Change> {
    let mut changes = vec![change("data-dir", "data"), change("log-outputs", "stderr")];
    changes.extend(["wal-dir", "enable-log-rotation"].map(|flag| (flag.to_owned(), None)));
    for (flag, value) in launch
        .config
        .flags
        .iter()
        .filter(|(_, value)| !value.is_empty())
    {
        if flag.ends_with("-file") && flag != "config-file" {
            changes.push(change(flag, &(launch.locate)(value)));
        } else if flag == "auth-token" {
            let locate = |option: &str| match option.split_once("-key=") {
                Some((kind, path)) => format!("{kind}-key={}", (launch.locate)(path)),
                None => option.to_owned(),
            };
            changes.push(change(
                flag,
                &Vec::from_iter(value.split(',').map(locate)).join(","),
            ));
        }
    }
    changes
}

/// Makes etcd a new cluster that listens on Unix sockets, with TLS wherever the member has it.
fn single_member(config: &EtcdConfig) -> Vec<Change> {
    let mut changes = vec![
        change("name", "trial"),
        change("initial-advertise-peer-urls", OWN_PEER_URL),
        change("initial-cluster", &format!("trial={OWN_PEER_URL}")),
        change("initial-cluster-state", "new"),
        change("advertise-client-urls", "http://127.0.0.1:2"),
        change("enable-grpc-gateway", "false"),
        change("heartbeat-interval", "20"),
        change("election-timeout", "200"),
        change("log-level", "info"),
    ];
    changes.extend(
        config
            .flags
            .keys()
            .filter(|flag| flag.starts_with("discovery"))
            .map(|flag| (flag.clone(), None)),
    );
    for (position, flag) in LISTENERS.into_iter().enumerate() {
        let urls = config.urls(flag);
        let scheme = if urls.iter().any(|url| url.starts_with("https")) {
            "unixs"
        } else {
            "unix"
        };
        // The first two have defaults.
        if position < 2 || !urls.is_empty() {
            changes.push(change(flag, &format!("{scheme}://socket{position}:0")));
        }
    }
    changes
}

/// An error in a flag is the first line, before the usage. Other errors end the output.
fn exit_reason(lines: &[String]) -> String {
    let lines = || {
        lines
            .iter()
            .map(|line| line.trim())
            .filter(|line| !line.is_empty())
    };
    let is_about_flag = |line: &&str| {
        ["flag ", "invalid ", "bad flag"]
            .iter()
            .any(|it| line.starts_with(it))
            || line.contains("verifying flags")
            || line.contains("verify flags")
    };
    let line = lines()
        .find(is_about_flag)
        .map(str::to_owned)
        .or_else(|| fatal_line(lines()));
    let line = line
        .as_deref()
        .or(lines().next_back())
        .unwrap_or("it exited without a message");
    // The old format begins with the time and the level.
    log_message(line.split_once(" | ").map_or(line, |(_, text)| text))
}
