// SPDX-License-Identifier: Apache-2.0

//! Checks, on the member's node, the data that its next start would read and write.

use std::time::Duration;

use base::human::human_bytes;
use diagnosis::preflight::Part;
use etcd_api::{Dialer, Endpoint, EtcdClient, EtcdError, PinnedTransaction};
use etcd_files::StartCheck;
use machine::Machine;
use machine::queries::{Account, CheckStart, FindUnwritable};
use model::{Break, DataDirectories, StartFault};

use super::Horizon;
use super::examination::Examination;

/// Enough for the largest database on a slow disk. The member cannot defragment meanwhile.
const TIMEOUT: Duration = Duration::from_secs(300);

impl Examination<'_> {
    /// Returns the first file or directory that `user` cannot write, as a fault.
    pub async fn unwritable(
        &mut self,
        machine: &dyn Machine,
        user: Option<Account>,
        directories: &DataDirectories,
    ) -> Option<Break> {
        let mut paths = vec![directories.data.clone()];
        if !self.gets_new_data() {
            paths.extend([
                format!("{}/member", directories.data),
                directories.snap(),
                directories.log().clone(),
            ]);
        }
        let who = user
            .as_ref()
            .map_or_else(|| "etcd".to_owned(), |it| format!("the user {}", it.user));
        let found = machine
            .ask_isolated(FindUnwritable {
                user,
                directories: paths,
            })
            .await;
        let (path, error) = found.unwrap_or_else(|error| {
            self.skip(Part::Permissions, error);
            None
        })?;
        Some(Break::new(
            StartFault::DataUnwritable,
            "node",
            format!("{who} cannot write {path:?}: {error}"),
        ))
    }

    pub async fn check_files(&mut self, machine: &dyn Machine, directories: &DataDirectories) {
        if self.gets_new_data() {
            return;
        }
        let size = human_bytes(self.member.database_bytes().cast_signed());
        let message = format!("checking the files of {} ({size})", self.member.label());
        let _spinner = self
            .examiner
            .settings
            .progress
            .map(|it| it.progress(&message, None));
        let mut result = self.read_files(machine, directories).await;
        // The member may have received a new database from its leader since the transaction began.
        if result.as_ref().is_ok_and(|it| !it.damage.is_empty()) {
            result = self.read_files(machine, directories).await;
        }
        let check = match result {
            Ok(check) => check,
            Err(reason) => return self.skip(Part::Files, reason),
        };
        let running = self
            .member
            .observed
            .header()
            .map(|it| (it.member_id.0, it.cluster_id.0));
        let stored = check.log_owner.map(|it| (it.member_id, it.cluster_id));
        let has_other_data = stored.is_some() && running.is_some() && stored != running;
        if has_other_data || !machine.exists(&directories.snap()).await {
            let message = format!(
                "{:?} does not hold the data of this member",
                directories.data
            );
            return self.report([
                Break::new(StartFault::DataDirectoryChanged, "node", message)
                    .at(self.setting("data-dir")),
            ]);
        }
        let proxy = format!("{}/proxy", directories.data);
        if machine.exists(&proxy).await {
            let message = format!("etcd exits because {proxy:?} exists beside its data");
            self.report([Break::new(StartFault::SettingsRejected, "node", message)]);
        }
        for damage in &check.damage {
            let found = Break::new(
                StartFault::FilesDamaged,
                "node",
                etcd_logs::sanitize(&damage.sentence),
            );
            self.report([if damage.stops_etcd {
                found
            } else {
                found.indirectly()
            }]);
        }
        self.result.files = Some(check);
    }

    async fn read_files(
        &self,
        machine: &dyn Machine,
        directories: &DataDirectories,
    ) -> Result<StartCheck, String> {
        let pin = match machine.as_talos() {
            Some(_) => Err("only a copy is read".to_owned()),
            None => self.pin().await,
        };
        let request = CheckStart {
            data_dir: (&directories.data).into(),
            wal_dir: directories.log().into(),
            pinned: pin.as_ref().ok().map(|it| it.meta_page.clone()),
            reads_v2: self.horizon == Horizon::Upgrade,
        };
        let answer = tokio::time::timeout(TIMEOUT, machine.ask_isolated(request)).await;
        let check: StartCheck =
            answer.unwrap_or_else(|_| Err("reading them took over five minutes".to_owned()))?;
        match pin {
            _ if !check.is_inconclusive || !check.damage.is_empty() => Ok(check),
            Ok(_) => Err("its log changed too fast to be read".to_owned()),
            Err(error) => Err(format!(
                "its database changed while it was read, and it serves no snapshot: {error}"
            )),
        }
    }

    async fn pin(&self) -> Result<PinnedTransaction, String> {
        let client = self.connect(PinnedTransaction::dialer).await?;
        PinnedTransaction::open(&client)
            .await
            .map_err(|error| error.to_string())
    }

    pub async fn connect(&self, adapt: impl Fn(&Dialer) -> Dialer) -> Result<EtcdClient, String> {
        let dialer = self.examiner.dialer.as_ref();
        let dialer = dialer
            .filter(|_| self.member.observed.answered())
            .ok_or("it is not reached directly")?;
        let open = async {
            let endpoint = Endpoint::parse(self.member.endpoint(), /* default_tls */ true)?;
            let timeout = self.examiner.settings.command_timeout;
            let mut client = EtcdClient::connect(&adapt(dialer), &endpoint, timeout).await?;
            if let Some(login) = &self.examiner.login {
                client.authenticate(&login.name, &login.password).await?;
            }
            Ok(client)
        };
        open.await.map_err(|error: EtcdError| error.to_string())
    }
}
