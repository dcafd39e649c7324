// SPDX-License-Identifier: Apache-2.0

//! Prints the procedure for a unit whose wrapper cannot be interpreted. A temporary drop-in makes the unit run
//! etcd directly, with the command line of its last start, so that the repair runs with all of its checks.
//! Only the operator can tell whether the wrapper does anything else that etcd needs, so the tool adds none itself.

use base::shell::{join, quote};
use etcd_logs::redact_setting;
use futures_util::future::join_all;
use machine::Machine;
use machine::systemd::{EtcdService, LastStart, Unit, UnitError};
use model::EtcdConfig;
use planner::{Refusal, RefusalId};

use super::control::UnitControl;
use super::drop_ins::{self, NewFile, exec_start, unit_value};
use super::state::ServiceManager;

/// It sorts before the join drop-in, which must override it.
const BYPASS_DROP_IN: &str = "zy-kubectl-etcd-bypass.conf";

impl ServiceManager {
    pub(super) async fn wrapper_refusal(&self, unit: &Unit, error: &UnitError) -> Refusal {
        let sentence = self.unit_obstacle(error).sentence;
        let own = match drop_in(self.control.machine(), unit).await {
            Ok(file) => file,
            Err(why) => {
                let remedy = format!(
                    "The command line of its last start cannot be used instead, because {why}. Add a drop-in \
                     whose ExecStart= runs etcd directly with the same settings, and run `systemctl daemon-reload`. \
                     Then try again, and remove the drop-in afterwards."
                );
                return Refusal::new(RefusalId::UnitNotUnderstood, sentence, remedy);
            }
        };
        let peers = self.wrapped_peers().await;
        let peers = peers.iter().map(|(control, file)| (control, file));
        let (mut before, mut after) = (Vec::new(), Vec::new());
        for (control, file) in [(&self.control, &own)].into_iter().chain(peers) {
            let reload = "systemctl daemon-reload".to_owned();
            let write = file.write_commands().into_iter().chain([reload.clone()]);
            before.extend(write.map(|command| control.manual_command(&command)));
            let remove = [format!("rm {}", quote(&file.path)), reload];
            after.extend(remove.map(|command| control.manual_command(&command)));
        }
        let remedy = "These commands make systemd run etcd directly, with the settings of its last start, and \
            undo that afterwards. First check that those settings are still right, and that the wrapper does \
            nothing else that etcd needs, such as mounting a disk. Remove the drop-ins only once the operation \
            in between has finished. The wrapper runs again at the next start.";
        Refusal::new(RefusalId::UnitNotUnderstood, sentence, remedy)
            .with_commands([before, vec![self.repair_command.clone()], after].concat())
    }

    /// The other nodes for which the drop-in is needed and can be built. Even a replacement reads their files.
    async fn wrapped_peers(&self) -> Vec<(UnitControl, NewFile)> {
        let peers = self.nodes.all().into_iter().map(async |node| {
            let control = UnitControl::new(node.machine.ok()?, node.installation?.unit?);
            let machine = control.machine();
            if machine.name() == self.control.machine().name() {
                return None;
            }
            let unit = control.unit().await.ok()?;
            let error = EtcdService::load(machine, &unit).await.err();
            error.filter(UnitError::is_in_wrapper)?;
            let file = drop_in(machine, &unit).await.ok()?;
            Some((control, file))
        });
        join_all(peers).await.into_iter().flatten().collect()
    }
}

async fn drop_in(machine: &dyn Machine, unit: &Unit) -> Result<NewFile, &'static str> {
    let start = LastStart::read(machine, unit).await;
    let start = start.ok_or("neither a process nor the journal shows it")?;
    let mut text = directives(&start)?;
    if matches!(unit.get("User"), "" | "root" | "0") && !unit.has_dynamic_user() {
        text += &user_directives(machine, &start).await;
    }
    let path = drop_ins::path(unit.name(), BYPASS_DROP_IN);
    Ok(NewFile::new(path, &text))
}

/// The wrapper may change to another user, who could not open files that root has written.
async fn user_directives(machine: &dyn Machine, start: &LastStart) -> String {
    let mut config = start.config();
    if let Some(path) = &config.config_file
        && let Ok(text) = machine.read_text(path).await
        && let Some(from_file) = etcd_api::config::parse_config_file(path, &text)
    {
        config = from_file;
    }
    let directory = start.working_directory.as_deref().unwrap_or_default();
    let data_dir = config.with_defaults(directory).data_dir();
    let paths = join([format!("{data_dir}/member/snap/db").as_str(), &data_dir]);
    let script = format!("stat -L -c '%u %g' -- {paths} 2>/dev/null | head -n 1");
    let output = machine.run(&["sh", "-c", &script]).await;
    match String::from_utf8_lossy(&output.unwrap_or_default().stdout).split_once(' ') {
        Some((user, group)) if user != "0" => format!("User={user}\nGroup={}\n", group.trim()),
        _ => String::new(),
    }
}

/// Fails with the reason why the start must not be repeated or printed.
fn directives(start: &LastStart) -> Result<String, &'static str> {
    let config = start.config();
    let is_secret = |(flag, value): (&String, &String)| redact_setting(flag, value) != *value;
    if config.is_true("force-new-cluster") {
        return Err("it has force-new-cluster, which must be removed");
    }
    let mut flags = config.flags.iter();
    if flags.any(|pair| is_secret(pair) && config.on_command_line.contains(pair.0)) {
        return Err("it has a password");
    }
    // The start line has every variable that etcd used, so the unit's own could only conflict with it.
    let mut text = "[Service]\nEnvironment=\nEnvironmentFile=\n".to_owned();
    for pair in &start.environment {
        // Only discovery and the scripts of images use such a variable, and neither runs here.
        let setting = EtcdConfig::from_command([], [pair.as_str()]);
        if !setting.flags.iter().any(is_secret) {
            text += &format!("Environment={}\n", unit_value(pair));
        }
    }
    let is_relative = |(flag, value): (&String, &String)| {
        (flag.ends_with("-file") || flag.ends_with("-dir")) && !value.starts_with('/')
    };
    let has_default_directory = config.config_file.is_none() && config.has_relative_directory();
    if has_default_directory || config.flags.iter().any(is_relative) {
        let directory = start.working_directory.as_ref();
        let directory = directory.ok_or("it has a relative path")?;
        text += &format!("WorkingDirectory={}\n", directory.replace('%', "%%"));
    }
    Ok(text + &exec_start([&start.binary].into_iter().chain(&start.arguments)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(arguments: &str, variables: &str) -> Result<String, &'static str> {
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        directives(&LastStart {
            binary: "/etcd".to_owned(),
            arguments: words(arguments),
            environment: words(variables),
            working_directory: None,
        })
    }

    #[test]
    fn the_drop_in_repeats_the_start_without_its_passwords() {
        let variables = "ETCD_NAME=5%$a ETCD_ROOT_PASSWORD=hunter2 ETCD_KEY_FILE=/key";
        assert_eq!(
            text("--data-dir /d$", variables).unwrap(),
            "[Service]\nEnvironment=\nEnvironmentFile=\nEnvironment=\"ETCD_NAME=5%%$a\"\n\
             Environment=\"ETCD_KEY_FILE=/key\"\nExecStart=\nExecStart=\"/etcd\" \"--data-dir\" \"/d$$\"\n"
        );
    }

    #[test]
    fn a_start_that_is_unsafe_or_incomplete_is_not_repeated() {
        for (arguments, variables, reason) in [
            ("--data-dir=/d --force-new-cluster", "", "force-new-cluster"),
            ("--data-dir=/d", "ETCD_FORCE_NEW_CLUSTER=1", "force-new-"),
            ("--data-dir=/d --discovery-password=a", "", "password"),
            ("--name=a", "", "relative"),
            ("--data-dir=/d --key-file=key", "", "relative"),
        ] {
            assert!(text(arguments, variables).unwrap_err().contains(reason));
        }
    }
}
