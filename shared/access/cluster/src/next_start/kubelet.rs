// SPDX-License-Identifier: Apache-2.0

//! Checks that a node's kubelet would start again and read etcd's manifest.

use base64::Engine as _;
use diagnosis::preflight::Part;
use etcd_api::certificate_facts;
use machine::Machine;
use machine::queries::{RunTrial, Trial, TrialEnd};
use machine::systemd::Unit;
use model::{Break, Setting, StartFault};
use serde_json::Value;

use super::examination::Examination;
use crate::access::source::machine::start::evidence::{ScriptError, script_lines};
use crate::access::source::machine::start::kubelet::{find_process, locate, wrong_pod_path};
use crate::access::source::machine::start::recognize;

const UNIT: &str = "kubelet.service";
/// A kubelet takes this lock after it has validated its settings, and before it contacts or changes anything.
const LOCK_FLAG: &str = "--lock-file=/proc/kubectl-etcd/lock";
const LOCK_ERROR: &str = "unable to acquire file lock";
/// It creates its certificate and its directories even earlier.
const CONFINEMENT: [&str; 2] = [
    "--cert-dir=/proc/self/cwd/pki",
    "--root-dir=/proc/self/cwd/root",
];
const DROP_INS: &str = include_str!("kubelet_drop_ins.sh");

impl Examination<'_> {
    pub async fn check_kubelet(&mut self, machine: &dyn Machine) {
        let unit = self.check_unit(machine, UNIT).await;
        let command = match &unit {
            Some(unit) => unit
                .command(machine)
                .await
                .map_err(|error| error.to_string()),
            None => Err(format!("`systemctl show {UNIT}` failed")),
        };
        let (words, environment) = match command {
            Ok(command) => command,
            // The files that the running kubelet has read can still be checked.
            Err(reason) => {
                self.skip(
                    Part::Kubelet,
                    format!("its next flags are unknown: {reason}"),
                );
                let process = find_process(machine).await.ok().flatten();
                (process.map(|it| it.command).unwrap_or_default(), Vec::new())
            }
        };
        let Some((program, arguments)) = words
            .split_first()
            .filter(|(program, _)| program.ends_with("/kubelet"))
        else {
            return self.skip(
                Part::Kubelet,
                "its service does not run the kubelet directly",
            );
        };
        // The lock is named twice, because an incomplete flag could take one of them for its value.
        let guarded = [LOCK_FLAG]
            .into_iter()
            .chain(arguments.iter().map(String::as_str))
            .chain([LOCK_FLAG, LOCK_FLAG]);
        let trial = Trial {
            program: program.clone(),
            arguments: guarded.chain(CONFINEMENT).map(str::to_owned).collect(),
            environment: [
                vec![
                    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned(),
                ],
                environment,
            ]
            .concat(),
            goals: vec![LOCK_ERROR.to_owned()],
            ..Trial::default()
        };
        match machine.ask_isolated(RunTrial { trial }).await {
            Ok(TrialEnd::Reached(_)) => self.report(wrong_pod_path(machine, &words).await),
            Ok(TrialEnd::Exited(lines)) => {
                let is_error = |line: &&String| {
                    line.starts_with(['E', 'F']) && !line.starts_with("Flag")
                        || line.contains("unknown flag")
                };
                let line = lines
                    .iter()
                    .rfind(is_error)
                    .or(lines.last())
                    .map_or("it exits without a message", String::as_str);
                let (found, value) = recognize("the kubelet", line, StartFault::KubeletConfig);
                let setting = locate(machine, &found, value).await;
                self.report([found.at(setting)]);
            }
            Ok(TrialEnd::TimedOut) => {
                self.skip(Part::Kubelet, "it neither started nor failed in a trial")
            }
            Err(error) => self.skip(Part::Kubelet, format!("it could not be tried: {error}")),
        }
        self.report(unusable_certificate(machine, arguments, self.observation.taken_at).await);
        if unit.is_some_and(|unit: Unit| unit.prestart_mentions("swapoff")) {
            return;
        }
        match fails_on_swap(machine, arguments).await {
            Ok(true) => self.check_swap(machine).await,
            Ok(false) => {}
            Err(error) => self.skip(Part::Kubelet, error.to_string()),
        }
    }
}

/// The flag overrides the drop-ins of `--config-dir`, and those override the file.
async fn fails_on_swap(machine: &dyn Machine, arguments: &[String]) -> Result<bool, ScriptError> {
    if let Some(value) = flag(arguments, "--fail-swap-on") {
        return Ok(value != "false");
    }
    let mut drop_ins = match flag(arguments, "--config-dir") {
        Some(directory) if !directory.is_empty() => {
            script_lines(machine, DROP_INS, &[directory]).await?
        }
        _ => Vec::new(),
    };
    // The kubelet walks each directory in lexical order.
    drop_ins.sort_by(|a, b| a.split('/').cmp(b.split('/')));
    let last_first = drop_ins.iter().rev().map(String::as_str);
    for path in last_first.chain(flag(arguments, "--config")) {
        if let Some(value) = read_yaml(machine, path).await.get("failSwapOn") {
            return Ok(*value != false);
        }
    }
    Ok(true)
}

/// The last value of a flag.
pub(super) fn flag<'a>(arguments: &'a [String], name: &str) -> Option<&'a str> {
    let value = |(position, word): (usize, &'a String)| match word.strip_prefix(name)? {
        "" => arguments.get(position + 1).map(String::as_str),
        rest => rest.strip_prefix('='),
    };
    arguments.iter().enumerate().rev().find_map(value)
}

async fn read_yaml(machine: &dyn Machine, path: &str) -> Value {
    let text = machine.read_text(path).await.unwrap_or_default();
    base::yaml::parse_with_duplicates(&text).unwrap_or_default()
}

/// A kubelet without a valid certificate exits, unless it can request one with a bootstrap kubeconfig.
async fn unusable_certificate(
    machine: &dyn Machine,
    arguments: &[String],
    now: jiff::Timestamp,
) -> Option<Break> {
    let path = flag(arguments, "--kubeconfig")?;
    let bootstrap = flag(arguments, "--bootstrap-kubeconfig")?;
    if machine.exists(bootstrap).await {
        return None;
    }
    let user = read_yaml(machine, path).await["users"][0]["user"].clone();
    let (origin, text) = match (
        user["client-certificate"].as_str(),
        user["client-certificate-data"].as_str(),
    ) {
        (_, Some(data)) => (
            path,
            base64::engine::general_purpose::STANDARD
                .decode(data)
                .unwrap_or_default(),
        ),
        (Some(file), None) if file.starts_with('/') => (
            file,
            machine
                .read_text(file)
                .await
                .unwrap_or_default()
                .into_bytes(),
        ),
        _ if user.is_null() => (path, Vec::new()),
        _ => return None,
    };
    let chain = net::ca_certificates(&net::Pem {
        origin: origin.to_owned(),
        text,
    })
    .unwrap_or_default();
    let message = match chain.first().and_then(|der| certificate_facts(der).ok()) {
        Some(facts) if facts.not_after > now => return None,
        Some(facts) => format!(
            "the certificate in {origin:?} expired on {}",
            facts.not_after.strftime("%Y-%m-%d")
        ),
        None => format!("{origin:?} is missing or has no certificate"),
    };
    Some(
        Break::new(StartFault::KubeletCertificate, "node", message).at(Setting::new(
            "the kubeconfig",
            path,
            None,
        )),
    )
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    #[tokio::test]
    async fn the_last_drop_in_decides_about_swap() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().display();
        std::fs::create_dir_all(format!("{root}/d/20")).unwrap();
        let machine = machine::LocalMachine::with_root("/".as_ref());
        let arguments = [
            format!("--config={root}/config.yaml"),
            format!("--config-dir={root}/d"),
        ];
        for (file, text, fails) in [
            ("config.yaml", "kind: KubeletConfiguration", true),
            ("d/10.conf", "failSwapOn: false", false),
            ("d/90.conf.bak", "failSwapOn: true", false),
            ("d/90.conf", "maxPods: 10", false),
            ("d/20/a.conf", "failSwapOn: true", true),
            ("d/20-b.conf", "failSwapOn: false", false),
        ] {
            std::fs::write(format!("{root}/{file}"), text).unwrap();
            assert_eq!(
                super::fails_on_swap(&machine, &arguments).await,
                Ok(fails),
                "{file}"
            );
        }
        let missing = [format!("--config-dir={root}/missing")];
        assert!(super::fails_on_swap(&machine, &missing).await.is_err());
    }
}
