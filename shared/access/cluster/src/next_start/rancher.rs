// SPDX-License-Identifier: Apache-2.0

//! Follows the start of an RKE2 or k3s server. It generates etcd's settings and cannot be tried, so the evidence is
//! its last start: the server became ready, and nothing that it read has changed since.

use diagnosis::preflight::Part;
use etcd_api::{Dialer, GetOptions};
use futures_util::future::join_all;
use kube_objects::{BootstrapKey, ServerToken};
use machine::Machine;
use machine::systemd::{Input, RancherServer, Unit};
use model::{Break, Distribution, ProcessObservation, StartFault};

use super::Horizon;
use super::boot::enablement;
use super::examination::Examination;
use crate::access::Installation;

const UNIT_DIRECTORY: &str = "/etc/systemd/system";
/// The installers' units fail while this one is enabled.
const CLOUD_SETUP: &str = "nm-cloud-setup.service";

impl Examination<'_> {
    pub async fn of_server(
        &mut self,
        machine: &dyn Machine,
        installation: &Installation,
        (distribution, name): (Distribution, &str),
        process: &ProcessObservation,
    ) {
        self.check_present_files(machine, installation, process)
            .await;
        self.check_addresses(machine, &process.config).await;
        let Some(unit) = self.check_unit(machine, name).await else {
            return self.skip(Part::Settings, format!("`systemctl show {name}` failed"));
        };
        if unit.prestart_mentions(CLOUD_SETUP)
            && enablement(machine, CLOUD_SETUP).await.as_deref() == Some("enabled")
        {
            let message = format!("its ExecStartPre= fails because {CLOUD_SETUP} is enabled");
            self.report([Break::new(StartFault::UnitPrestart, "systemd", message)]);
        }
        match RancherServer::load(machine, distribution, Some(&unit)).await {
            Ok(server) => {
                self.check_token(machine, &server).await;
                self.check_unchanged(machine, &unit, &server).await;
            }
            Err(error) if error.to_string().contains("not a valid YAML") => {
                self.report([Break::new(
                    StartFault::SettingsRejected,
                    "node",
                    error.to_string(),
                )]);
            }
            Err(error) => self.skip(Part::Settings, error.to_string()),
        }
    }

    /// `token rotate` changes the data and no file of the other servers, so etcd is asked.
    async fn check_token(&mut self, machine: &dyn Machine, server: &RancherServer) {
        if self.horizon == Horizon::Restore {
            return;
        }
        let stored = async {
            let options = GetOptions::new()
                .with_prefix()
                .with_keys_only()
                .with_serializable();
            let response = self
                .connect(Dialer::clone)
                .await?
                .range(BootstrapKey::PREFIX, options)
                .await;
            let pairs = response.map_err(|error| error.to_string())?.kvs;
            let keys = Vec::from_iter(pairs.iter().filter_map(|it| BootstrapKey::parse(&it.key)));
            Some(keys)
                .filter(|it| !it.is_empty())
                .ok_or("etcd has no bootstrap data".to_owned())
        };
        let keys = match stored.await {
            Ok(keys) => keys,
            Err(reason) => {
                return self.skip(
                    Part::Settings,
                    format!("its token was not compared with the data, because {reason}"),
                );
            }
        };
        let token = server.start_token(machine).await;
        let message = match token.text.as_deref().map(ServerToken::parse) {
            Some(it) if it.opens(&keys) => return,
            Some(_) => format!(
                "the token in {} is not the one that the data was written with",
                token.place
            ),
            None => format!(
                "it has no token, because {} is missing or empty",
                token.place
            ),
        };
        self.report([Break::new(StartFault::SettingsRejected, "node", message)]);
    }

    async fn check_unchanged(
        &mut self,
        machine: &dyn Machine,
        unit: &Unit,
        server: &RancherServer,
    ) {
        let started = unit.to_process_observation("").started_at;
        let (Some(started), Some(ready)) = (
            started,
            unit.active_since().filter(|_| unit.get("Type") == "notify"),
        ) else {
            return self.skip(
                Part::Settings,
                format!("{} has not reported that it is ready", unit.name()),
            );
        };
        let mut inputs = server.inputs(machine).await;
        // Only its directory shows that a drop-in was deleted.
        let drop_ins = format!("{UNIT_DIRECTORY}/{}.d", unit.name());
        inputs.push(Input::Optional(match machine.exists(&drop_ins).await {
            true => drop_ins,
            false => UNIT_DIRECTORY.to_owned(),
        }));
        let changes = inputs.iter().map(async |input| {
            let (path, limit) = match input {
                Input::Required(path) | Input::Optional(path) => (path, started),
                Input::Own(path) => (path, ready),
            };
            match machine.metadata(path).await {
                Ok(file) => (file.changed() > limit)
                    .then(|| format!("{path:?} has changed since the last start")),
                Err(error)
                    if error.kind() == std::io::ErrorKind::NotFound
                        && !matches!(input, Input::Required(_)) =>
                {
                    None
                }
                Err(error) => Some(format!("{path:?} cannot be read: {error}")),
            }
        });
        if let Some(change) = join_all(changes).await.into_iter().flatten().next() {
            let name = server.distribution.name();
            self.skip(
                Part::Settings,
                format!("{change}, and only a restart shows whether {name} accepts that"),
            );
        }
    }
}
