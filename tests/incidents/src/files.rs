// SPDX-License-Identifier: Apache-2.0
//! Damages the files of a member, and works out which writes are then on no disk.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;

use crate::ledger::VALUE_PATTERN;
use crate::play::{Fault, Incident};
use crate::script::{Damage, Files, Node};
use crate::site::{Server, Site};

pub(crate) const FIRST_SEGMENT: &str = "member/wal/0000000000000000-0000000000000000.wal";
pub(crate) const META_PAGES_BYTES: usize = 8192;
/// How a value begins once `alter-value` or `damage-log` has changed it.
pub(crate) const ALTERED: &str = "xS0";
/// The script's values are near the start of a file.
pub(crate) const SEARCHED_BYTES: u64 = 4 << 20;

impl<S: Site> Incident<S> {
    fn shell(&mut self, node: Node, script: &str) -> Result<(), Fault> {
        let output = Command::new("sh")
            .args(["-ec", script])
            .env("OLD", self.site.copy_dir(node))
            .current_dir(self.site.data_dir(node))
            .output()
            .unwrap();
        match output.status.success() {
            true => Ok(()),
            false => Err(Fault::Impossible(
                String::from_utf8_lossy(&output.stderr).into_owned(),
            )),
        }
    }

    pub(crate) fn copy_directories(&mut self) -> Result<(), Fault> {
        self.site.sync_files();
        for node in self.nodes() {
            self.shell(
                node,
                r#"rm -rf "$OLD"; mkdir -p "$OLD"; cp -a member "$OLD""#,
            )?;
        }
        Ok(())
    }

    pub(crate) fn damage(&mut self, node: Node, damage: &Damage) -> Result<(), Fault> {
        if self.site.is_running(node) {
            return Err(Fault::Impossible(format!("{node} is running")));
        }
        self.begin_damage();
        let data_dir = self.site.data_dir(node);
        let database = data_dir.join(Files::Database.path());
        match damage {
            Damage::Corrupt => open(&database)?
                .write_all_at(&[0; META_PAGES_BYTES], 0)
                .unwrap(),
            Damage::ZeroPages => {
                let file = open(&database)?;
                let bytes = file.metadata().unwrap().len();
                file.set_len(META_PAGES_BYTES as u64).unwrap();
                file.set_len(bytes).unwrap();
            }
            Damage::AlterValue => alter_value(&database, 4)?,
            Damage::DamageLog => alter_value(&data_dir.join(FIRST_SEGMENT), 2)?,
            Damage::Wipe(files) => self.shell(node, &format!("rm -r {}", files.path()))?,
            Damage::GoBack(files) => {
                let script = format!(r#"rm -rf {0}; cp -a "$OLD/{0}" {0}"#, files.path());
                self.shell(node, &script)?;
            }
            Damage::Rename(files) => {
                self.shell(node, &format!("mv -T {0} {0}.bak", files.path()))?;
            }
            Damage::KeepCopy(files) => {
                self.shell(node, &format!("cp -aT {0} {0}-copy", files.path()))?;
            }
            Damage::CopyFrom(from, files) => {
                let from = self.site.data_dir(*from).join(files.path());
                let from = shlex::try_quote(from.to_str().unwrap()).unwrap();
                self.shell(node, &format!("rm -rf {0}; cp -a {from} {0}", files.path()))?;
            }
            Damage::Restore => self.restore(node, &Vec::from_iter(self.cluster.nodes()))?,
            Damage::RestoreAlone => self.restore(node, &[node])?,
            Damage::RunAlone => {
                self.site.start_alone(node);
                self.note_discarded(node, Server::Alone(node))?;
                self.put(Server::Alone(node), 5)?;
                self.site.stop_alone(node);
            }
            Damage::Shell(script) => self.shell(node, script)?,
        }
        self.site.sync_files();
        Ok(())
    }

    fn restore(&mut self, node: Node, nodes: &[Node]) -> Result<(), Fault> {
        let snapshot = self.site.home().join("backup.db");
        open(&snapshot)?;
        self.site.restore(node, nodes, &snapshot, "new");
        self.shell(node, "rm -rf member; mv new/member .; rmdir new")
    }

    /// Notes which writes a member lacks after a forced start.
    pub(crate) fn note_discarded(&mut self, node: Node, server: Server) -> Result<(), Fault> {
        let stored = self.retry(|site| site.read(server))?;
        let lost = self.ledger.lost(&stored).into_iter();
        let discarded = self.discarded.entry(node).or_default();
        discarded.extend(lost.map(|(value, _)| value));
        Ok(())
    }

    pub(crate) fn begin_damage(&mut self) {
        if self.missing_before_damage.is_none() {
            self.missing_before_damage = Some(self.writes_on_no_disk());
        }
        self.site.sync_files();
    }

    /// Forgets the writes that the script has removed from every disk, because nothing can bring them back. Those that
    /// were missing before stay in the ledger, because a command may have lost them.
    pub(crate) fn forget_destroyed_writes(&mut self) {
        if let Some(before) = self.missing_before_damage.take() {
            let destroyed = &self.writes_on_no_disk() - &before;
            self.ledger.forget(&destroyed);
        }
    }

    pub(crate) fn writes_on_no_disk(&mut self) -> BTreeSet<String> {
        self.site.sync_files();
        let (mut missing, nodes) = (self.ledger.values(), self.nodes());
        let directories = Vec::from_iter(nodes.iter().map(|it| self.site.data_dir(*it)));
        let output = Command::new("grep")
            .env("LC_ALL", "C")
            // An earlier repair has set these aside.
            .args(["-raHoE", "--exclude-dir=*.before-*", VALUE_PATTERN])
            .args(&directories)
            .output()
            .unwrap();
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            let (path, value) = line.rsplit_once(':').unwrap();
            let holds = |directory| Path::new(path).starts_with(directory);
            let node = nodes[directories.iter().position(holds).unwrap()];
            if self
                .discarded
                .get(&node)
                .is_none_or(|it| !it.contains(value))
            {
                missing.remove(value);
            }
        }
        missing
    }
}

fn open(path: &Path) -> Result<File, Fault> {
    let file = File::options().read(true).write(true).open(path);
    file.map_err(|error| Fault::Impossible(format!("{}: {error}", path.display())))
}

/// Changes one byte in each copy of the script's value `number`, or else of the next one that the file has.
fn alter_value(path: &Path, number: usize) -> Result<(), Fault> {
    let (file, mut bytes) = (open(path)?, Vec::new());
    (&file)
        .take(SEARCHED_BYTES)
        .read_to_end(&mut bytes)
        .unwrap();
    for number in number..100 {
        let value = format!("=S{number:06}=");
        let offsets = Vec::from_iter(memchr::memmem::find_iter(&bytes, &value));
        for offset in &offsets {
            file.write_all_at(ALTERED.as_bytes(), *offset as u64)
                .unwrap();
        }
        if !offsets.is_empty() {
            return Ok(());
        }
    }
    Err(Fault::Impossible("the file has no value".to_owned()))
}
