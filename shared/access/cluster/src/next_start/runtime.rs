// SPDX-License-Identifier: Apache-2.0

//! Checks that a node's container runtime would start again, and that it has the images.

use diagnosis::preflight::Part;
use machine::{Machine, cri};
use model::{Break, Setting, StartFault};

use super::containerd::{Dump, changed_file};
use super::examination::Examination;
use super::kubelet::flag;
use crate::access::source::machine::start::evidence::Files;

impl Examination<'_> {
    /// Checks the runtime of a kubelet.
    pub async fn check_runtime(&mut self, machine: &dyn Machine) {
        if !self.includes_boot() {
            return;
        }
        let Some((pid, program, words)) = running_program(machine, "containerd").await else {
            return self.skip(Part::Runtime, "only a running containerd can be checked");
        };
        self.check_unit(machine, "containerd.service").await;
        let named = flag(&words, "--config").or(flag(&words, "-c"));
        let path = named.unwrap_or("/etc/containerd/config.toml");
        // containerd does without its default file, but recent releases fail if a named one is missing.
        let command = |verb| match named {
            Some(path) => vec![program.as_str(), "--config", path, "config", verb],
            None => vec![program.as_str(), "config", verb],
        };
        let Some(text) = self.validate(machine, &command("dump"), path).await else {
            return;
        };
        let mut dump = Dump::parse(&text);
        // containerd 2.0.0 to 2.0.5 dump defaults for what an older file has in other tables, although a start
        // migrates it. `config migrate` only prints its result, and later releases do the same for both commands.
        if dump.get("version") == "3" {
            let Some(text) = self.validate(machine, &command("migrate"), path).await else {
                return;
            };
            dump = Dump::parse(&text);
        }
        let files = Files::read(machine, &[path]).await;
        let fault = |key: &str, message: String| {
            let place = files
                .find(|line| line.starts_with(key))
                .map(|(place, _)| place);
            Break::new(StartFault::RuntimeConfig, "containerd", message)
                .at(Setting::new("the file", path, place))
        };
        let disabled = dump.get("disabled_plugins");
        if disabled.contains("cri") {
            let message = format!(
                "`disabled_plugins = {disabled}` turns off the interface that the kubelet uses"
            );
            return self.report([fault("disabled_plugins", message)]);
        }
        let changed = changed_file(machine, pid, path, &dump).await;
        if let Some(invalid) = dump.invalid_setting()
            // A containerd that serves CRI with these very files has other rules than those that we know.
            && (changed != Ok(None) || cri::is_running(machine, cri::SOCKETS[0], &[]).await.is_none())
        {
            return self.report([fault(invalid.key, invalid.message)]);
        }
        match changed {
            Ok(None) => {}
            Ok(Some(file)) => self.skip(
                Part::Runtime,
                format!("{file:?} has changed since containerd started, and only a start validates it; restart containerd, and check again"),
            ),
            Err(error) => self.skip(Part::Runtime, error.to_string()),
        }
        self.check_image_store(machine, dump.get("root")).await;
        let Some(image) = dump.sandbox_image() else {
            return self.skip(
                Part::Runtime,
                "`containerd config dump` names no sandbox image",
            );
        };
        let setting = files.setting("the sandbox image", "", image);
        self.check_image(machine, StartFault::PauseImage, setting, None)
            .await;
    }

    /// Checks the engine of a Docker container.
    pub async fn check_engine(&mut self, machine: &dyn Machine) {
        let Some((_, program, words)) = running_program(machine, "dockerd").await else {
            return self.skip(Part::Runtime, "only a running dockerd can be checked");
        };
        self.check_unit(machine, "docker.service").await;
        let path = flag(&words, "--config-file").unwrap_or("/etc/docker/daemon.json");
        let help = machine.run(&[&program, "--help"]).await.unwrap_or_default();
        if String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("--validate") {
            // A setting may conflict with a flag.
            let command = [program.as_str(), "--validate"]
                .into_iter()
                .chain(words.iter().skip(1).map(String::as_str));
            self.validate(machine, &Vec::from_iter(command), path).await;
        } else if let Ok(text) = machine.read_text(path).await
            && let Some(error) = engine_config_error(&text, &words)
        {
            self.report([Break::new(StartFault::RuntimeConfig, path, error)
                .at(Setting::new("the file", path, None))]);
        }
    }

    /// Runs a command with which a runtime only reads its configuration. Returns its output if it succeeds.
    async fn validate(
        &mut self,
        machine: &dyn Machine,
        command: &[&str],
        path: &str,
    ) -> Option<String> {
        let output = machine.run(command).await.unwrap_or_default();
        let text = String::from_utf8_lossy(&output.stderr);
        let error = etcd_logs::sanitize(text.lines().last().unwrap_or_default());
        match output.code {
            Some(0) => return Some(String::from_utf8_lossy_owned(output.stdout)),
            Some(1..=125) => {
                self.report([Break::new(StartFault::RuntimeConfig, command[0], error)
                    .at(Setting::new("the file", path, None))])
            }
            _ => self.skip(Part::Runtime, format!("{:?} cannot be run", command[0])),
        }
        None
    }

    /// A pull would change the node, so an image that needs one may or may not start.
    pub async fn check_image(
        &mut self,
        machine: &dyn Machine,
        fault: StartFault,
        image: Setting,
        policy: Option<&str>,
    ) {
        let (problem, is_certain) = match (cri::has_image(machine, &image.value).await, policy) {
            (None, _) => {
                return self.skip(
                    Part::Runtime,
                    "the container runtime does not say which images it has",
                );
            }
            (Some(false), Some("Never")) => ("is not on the node, and is never pulled", true),
            (Some(false), _) => (
                "is not on the node, so the start depends on its registry",
                false,
            ),
            (Some(true), Some("Always")) => (
                "is pulled at every start, which depends on its registry",
                false,
            ),
            (Some(true), _) => return,
        };
        let found = Break::new(
            fault,
            "the container runtime",
            format!("{:?} {problem}", image.value),
        )
        .at(image);
        self.report([if is_certain {
            found
        } else {
            found.indirectly()
        }]);
    }
}

/// The id of a running program, its file as a boot would find it, and its command line.
async fn running_program(machine: &dyn Machine, name: &str) -> Option<(u32, String, Vec<String>)> {
    let pid = *machine.process_ids(&[name]).await.ok()?.first()?;
    let link = machine
        .run(&["readlink", &format!("/proc/{pid}/exe")])
        .await
        .ok()?;
    let path = String::from_utf8_lossy(&link.stdout)
        .trim()
        .trim_end_matches(" (deleted)")
        .to_owned();
    // A process in a container can have any name, and its path would mean another file on the node.
    let roots = ["1".to_owned(), pid.to_string()].map(|it| format!("/proc/{it}/root"));
    let is_on_node = machine
        .run(&["test", &roots[0], "-ef", &roots[1]])
        .await
        .ok()?
        .code
        == Some(0);
    (is_on_node && path.ends_with(&format!("/{name}"))).then_some((
        pid,
        path,
        machine.process_strings(pid, "cmdline").await,
    ))
}

/// What dockerd before version 23, which cannot validate its file, would reject.
fn engine_config_error(text: &str, words: &[String]) -> Option<String> {
    let text = Some(text.trim_start_matches('\u{feff}').trim()).filter(|it| !it.is_empty())?;
    let settings: serde_json::Map<_, _> = match serde_json::from_str(text) {
        Ok(settings) => settings,
        Err(error) => return Some(error.to_string()),
    };
    let flags = words
        .iter()
        .filter_map(|word| match word.split('=').next()? {
            "-H" => Some("host"),
            name => name.strip_prefix("--"),
        });
    // The key of a flag that can be repeated is its plural.
    let key = flags
        .flat_map(|it| [it.to_owned(), format!("{it}s")])
        .find(|it| settings.contains_key(it))?;
    Some(format!("{key:?} is set both in the file and as a flag"))
}
