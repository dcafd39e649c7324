// SPDX-License-Identifier: Apache-2.0

//! Follows the start of a Docker container, in a helper container that has its image and reads its mounts.

use std::sync::Arc;

use diagnosis::preflight::Part;
use machine::Machine;
use machine::container::{cleanup, names};
use model::{Break, ProcessObservation, StartFault};
use serde_json::Value;

use super::account::{Lookup, look_up};
use super::examination::Examination;
use super::launch::Launch;
use crate::access::Installation;
use crate::access::container_paths;
use model::DataDirectories;

impl Examination<'_> {
    pub async fn of_container(
        &mut self,
        process: &ProcessObservation,
        node: Option<(Arc<dyn Machine>, Option<Installation>)>,
    ) {
        let settings = &self.examiner.settings;
        let engine = match &node {
            Some((machine, _)) if machine.name() == process.seen_on => {
                machine.docker_engine().await
            }
            _ => crate::postmortem::engine(
                process,
                settings.docker_context.as_deref(),
                settings.command_timeout,
            ),
        };
        let inspect = async {
            engine
                .as_ref()?
                .inspect_container(process.id.as_ref()?)
                .await
                .ok()
        };
        let (Some(container), Some(engine)) = (inspect.await, &engine) else {
            return self.skip(Part::Everything, "its Docker engine does not respond");
        };
        if self.includes_boot() {
            Box::pin(self.check_host(&container, process, node)).await;
        }
        let name = names::unique_helper_name(&process.name);
        match Box::pin(crate::postmortem::start_reader(
            &self.examiner.settings,
            engine,
            &container,
            &name,
        ))
        .await
        {
            Ok(helper) => Box::pin(self.check_inside(&*helper, &container, process)).await,
            Err(error) if error.contains("source path does not exist") => {
                self.report([Break::new(
                    StartFault::PodCannotStart,
                    "Docker",
                    etcd_logs::sanitize(&error),
                )]);
            }
            Err(error) => self.skip(
                Part::Everything,
                format!("a helper container could not start: {error}"),
            ),
        }
        // If this fails, the command's own clean-up tries again and reports it.
        let _ = cleanup::remove(engine, &name).await;
    }

    async fn check_host(
        &mut self,
        container: &Value,
        process: &ProcessObservation,
        node: Option<(Arc<dyn Machine>, Option<Installation>)>,
    ) {
        let policy = container["HostConfig"]["RestartPolicy"]["Name"]
            .as_str()
            .unwrap_or_default();
        let is_restarted = matches!(policy, "always" | "unless-stopped");
        let Some((machine, installation)) = node else {
            return self.skip(
                Part::Boot,
                "its node was only reached through Docker, and this needs `--ssh`",
            );
        };
        match installation.and_then(|it| it.unit) {
            Some(unit) if !is_restarted => drop(self.check_unit(&*machine, &unit).await),
            None if !is_restarted => {
                let message = format!(
                    "its restart policy is {:?}, and no systemd unit was found that starts it",
                    if policy.is_empty() { "no" } else { policy }
                );
                self.report([Break::new(StartFault::NotEnabled, "Docker", message)]);
            }
            _ => {}
        }
        self.check_engine(&*machine).await;
        if container["HostConfig"]["NetworkMode"] == "host" {
            self.check_addresses(&*machine, &process.config).await;
        }
        let paths = container_paths(container);
        if let Ok(directories) = DataDirectories::of(&process.config, |path| paths.on_node(path)) {
            self.check_mounts(&*machine, &directories).await;
        }
    }

    async fn check_inside(
        &mut self,
        helper: &dyn Machine,
        container: &Value,
        process: &ProcessObservation,
    ) {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let list = |value: &Value| Vec::from_iter(value.as_array().into_iter().flatten().map(text));
        let (config, user) = (&container["Config"], text(&container["Config"]["User"]));
        let (user, group) = user.split_once(':').unwrap_or((&user, ""));
        let Lookup::Found(user) = look_up(
            helper,
            user,
            group,
            &list(&container["HostConfig"]["GroupAdd"]).join(" "),
        )
        .await
        else {
            return self.skip(Part::Everything, "its user was not found in its image");
        };
        let (base, environment) = (text(&config["WorkingDir"]), list(&config["Env"]));
        let locate = |path: &str| {
            if path.starts_with('/') {
                path.to_owned()
            } else {
                format!("{}/{path}", base.trim_end_matches('/'))
            }
        };
        match find_etcd(helper, &text(&container["Path"]), &environment).await {
            Some(program) => match Launch::read(
                helper,
                (program, list(&container["Args"]), environment),
                locate,
            )
            .await
            {
                Ok(mut launch) => {
                    (launch.user, launch.spare_directory) = (user.clone(), Some("/".to_owned()));
                    self.check_launch(helper, &launch).await;
                }
                Err(reason) => {
                    self.report([Break::new(StartFault::SettingsRejected, "node", reason)])
                }
            },
            None => self.skip(Part::Settings, "a script starts etcd"),
        }
        let paths = container_paths(container);
        let if_mounted = |path: &str| paths.on_node(&locate(path)).map(|_| locate(path));
        let Ok(directories) = DataDirectories::of(&process.config, if_mounted) else {
            return self.skip(Part::Files, "they are not on a volume");
        };
        // The helper's own mounts are read-only.
        let found = self.unwritable(helper, user, &directories).await;
        self.report(found.filter(|it| !it.message.contains("read-only")));
        self.check_files(helper, &directories).await;
    }
}

/// Resolves a container's program in its image, if that is etcd itself.
pub(super) async fn find_etcd(
    machine: &dyn Machine,
    program: &str,
    environment: &[String],
) -> Option<String> {
    program.rsplit('/').next().filter(|name| *name == "etcd")?;
    if program.starts_with('/') {
        return Some(program.to_owned());
    }
    let path = environment
        .iter()
        .rev()
        .find_map(|pair| pair.strip_prefix("PATH="));
    for directory in path.unwrap_or("/usr/local/bin:/usr/bin:/bin").split(':') {
        let candidate = format!("{directory}/{program}");
        if machine.exists(&candidate).await {
            return Some(candidate);
        }
    }
    None
}
