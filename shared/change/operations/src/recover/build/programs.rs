// SPDX-License-Identifier: Apache-2.0

//! Finds the programs that a recovery runs on a node: etcdutl or etcdctl to restore a snapshot, and etcd for
//! the *replay*, in which an isolated etcd applies a member's write-ahead log (WAL).

use node_helper::Command;
use std::io;
use std::path::Path;

use base::error::ShownError;
use engine::{Failure, refuse};
use machine::CommandOutput;
use member_manager::{fatal_line, log_message};
use model::releases::FORCE_PANICS_ON_LEARNER;
use model::{EtcdConfig, Version};
use planner::{Refusal, RefusalId};
use salvage::MinorVersion;
use tokio::sync::Mutex;

use crate::member_files::workspace::Host;
use crate::member_files::workspace::{Workspace, with_io_timeout};
use crate::recover::evidence::member::Member;
use crate::recover::record::Choices;

/// Where to look for programs. The empty entry stands for the root directory.
const BINARY_DIRECTORIES: [&str; 7] = [
    "/usr/local/bin",
    "/usr/bin",
    "/opt/bin",
    "/opt/bitnami/etcd/bin",
    "/bin",
    "/usr/sbin",
    "",
];
/// etcd's release binaries are about 25 MB each.
const MAX_BINARY_BYTES: u64 = 100 << 20;
const IMAGE_MOUNT: &str = "/run/kubectl-etcd-image";
/// Guards `IMAGE_MOUNT`, because etcd and the restore tool are searched for concurrently.
static MOUNT_LOCK: Mutex<()> = Mutex::const_new(());

/// The programs of a recovery. They are found and tested, without changes, before anything is stopped.
#[derive(Default)]
pub(crate) struct Programs {
    pub etcd: Program,
    pub restore: Program,
    /// Whether the node can raise a snapshot's revision (`--bump-revision`) and check a database.
    /// If so, a replayed database need not make a round trip to this machine.
    pub can_restore_on_node: bool,
    /// The flags with which the replaying etcd accepts everything that the members accepted.
    pub etcd_flags: Vec<String>,
    /// See [`ReplayRequirements::needs_certificate`].
    pub replay_needs_certificate: bool,
}

/// Returns why a program ended: its fatal log line, or else its last line.
pub(crate) fn exit_reason(output: io::Result<CommandOutput>) -> String {
    let text = match output {
        Ok(output) => {
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
        }
        Err(error) => return error.to_string(),
    };
    let last = text.lines().last().unwrap_or("it was killed");
    log_message(fatal_line(text.lines()).as_deref().unwrap_or(last))
}

#[derive(Clone, Copy)]
pub(crate) struct ReplayRequirements {
    /// False only if a snapshot is restored without a WAL.
    pub may_replay: bool,
    /// Whether the peers need a certificate, or there have never been any.
    pub cannot_reach_peers: bool,
    /// Whether the replayed data may demand a login, although the user gave no password.
    pub needs_certificate: bool,
    /// Whether the replayed part of the WAL adds a learner.
    pub replays_a_learner: bool,
    /// The minimum etcd version, if any. An older etcd would misread the authentication data in the WAL.
    pub oldest_etcd: Option<MinorVersion>,
    /// The cluster version in the databases, which has no patch number.
    pub stored_version: Option<Version>,
}

/// A program to run on the node. Normally `path` is its file there. If `path` is `node_helper::INPUT`, the bytes in
/// `binary` are sent to the node and run from memory.
#[derive(Default)]
pub(crate) struct Program {
    path: String,
    binary: Vec<u8>,
    /// Whether it gets a network namespace of its own. A container already has no network.
    unshares_network: bool,
}

impl Program {
    fn from_memory(binary: Vec<u8>) -> Self {
        Self {
            path: node_helper::INPUT.to_owned(),
            binary,
            ..Self::default()
        }
    }

    fn from_file(path: &Path) -> Result<Self, ShownError> {
        let binary = std::fs::metadata(path).and_then(|file| match file.len() {
            1..=MAX_BINARY_BYTES => std::fs::read(path),
            _ => Err(io::Error::other("it is empty or larger than 100 MiB")),
        });
        binary.map(Self::from_memory).map_err(|error| {
            ShownError::usage(format!("cannot read the binary \"{}\"", path.display()))
                .caused_by(error)
        })
    }

    /// Runs the program in `directory`, without etcd's environment variables. In a container, it
    /// always runs in `/`. Dropping the future kills it.
    pub async fn run(
        &self,
        workspace: &Workspace,
        directory: &str,
        arguments: &[&str],
    ) -> io::Result<CommandOutput> {
        let before = match workspace.host {
            Host::Pod => Command::isolate(directory),
            Host::Node | Host::Container => Command::default(),
            Host::Workstation => {
                let mut command = tokio::process::Command::new(&self.path);
                command.args(arguments).current_dir(directory).env_clear();
                // etcd refuses to start on some processors without this.
                command.env("ETCD_UNSUPPORTED_ARCH", "arm64");
                let output = command
                    .stdin(std::process::Stdio::null())
                    .kill_on_drop(true)
                    .output()
                    .await?;
                return Ok(CommandOutput {
                    code: output.status.code(),
                    stdout: output.stdout,
                    stderr: output.stderr,
                });
            }
        };
        let mut command = Vec::new();
        if workspace.host == Host::Node {
            // The shell gets `directory` as `$0`, and the rest of the command as `$@`.
            let script = r#"cd "$0" && exec "$@""#;
            command.extend(["/bin/sh", "-c", script, directory]);
        }
        if self.unshares_network {
            command.extend(["unshare", "--net"]);
        }
        command.push(&self.path);
        command.extend(arguments);
        workspace
            .machine
            .run_helper(&before.then(Command::exec(&command).with_input(&self.binary[..])))
            .await
    }

    /// Returns stdout and stderr of a call such as `--version`, whatever its exit code.
    async fn output_text(
        &self,
        workspace: &Workspace,
        arguments: &[&str],
    ) -> Result<String, ShownError> {
        let output = with_io_timeout(self.run(workspace, "/", arguments)).await;
        let output = output.map_err(|error| workspace.error("run a program", error))?;
        Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }
}

impl Programs {
    /// Finds the restore tool for `member`, which starts the new cluster, and etcd if a replay may be needed.
    pub async fn find(
        member: &Member,
        choices: &Choices,
        needs: ReplayRequirements,
    ) -> Result<Self, Failure> {
        let find_tool = async {
            // These distributions restore the snapshot themselves.
            match member.server.is_some()
                || member.node_and_workspace()?.1.host == Host::Workstation
            {
                true => Ok(Default::default()),
                false => find_restore_tool(member, choices).await,
            }
        };
        if !needs.may_replay {
            let (restore, _) = find_tool.await?;
            return Ok(Self {
                restore,
                ..Self::default()
            });
        }
        let for_replay = async {
            let (node, workspace) = member.node_and_workspace()?;
            let (etcd, can_inspect) = tokio::join!(
                find_replay_etcd(member, choices, needs),
                workspace.can_inspect()
            );
            let etcd = etcd?;
            let help = etcd.output_text(workspace, &["--help"]).await?;
            let flags = replay_flags(&help, &node.view.settings);
            Ok::<_, Failure>((etcd, flags, can_inspect?))
        };
        let (restore, for_replay) = tokio::join!(find_tool, for_replay);
        let (restore, tool_can_bump) = restore?;
        let (etcd, etcd_flags, can_inspect) = for_replay?;
        Ok(Self {
            etcd,
            restore,
            can_restore_on_node: tool_can_bump && can_inspect,
            etcd_flags,
            replay_needs_certificate: needs.needs_certificate,
        })
    }
}

/// Returns the flags that let etcd 3.6 accept the WAL's learners and v2 data, if `help` lists them.
fn replay_flags(help: &str, settings: &EtcdConfig) -> Vec<String> {
    let mut flags = Vec::new();
    if help.contains("--max-learners ") {
        flags.push("--max-learners=255".to_owned());
    }
    if help.contains("--v2-deprecation ")
        && let Some(value) = settings.get("v2-deprecation")
    {
        flags.push(format!("--v2-deprecation={value}"));
    }
    flags
}

/// The version in the output of `etcd --version`, `etcdctl version` or `etcdutl version`.
pub fn parse_version_output(text: &str) -> Option<Version> {
    // etcd prints "Version:", and the other two print "version:".
    let mut lines = text.lines().filter(|line| line.starts_with("etcd"));
    lines.find_map(|line| line.split_once("ersion:")?.1.parse().ok())
}

/// Whether the tool is new enough. An older one writes a member list that the server does not read.
fn can_restore_for(tool: Option<Version>, server: Option<Version>) -> bool {
    tool.map(Version::minor_pair) >= server.map(Version::minor_pair)
}

/// Whether the tool can bump the revision. Late 3.4 releases have the flag but are excluded, because their
/// restore keeps the old members.
fn can_bump(help: &str, tool: Option<Version>) -> bool {
    help.contains("--bump-revision") && tool >= Some(Version::new(3, 5, 0))
}

/// Finds an etcdutl or etcdctl that can restore, and returns whether it can also bump the revision.
async fn find_restore_tool(member: &Member, choices: &Choices) -> Result<(Program, bool), Failure> {
    let (node, workspace) = member.node_and_workspace()?;
    let names = ["etcdutl", "etcdctl"];
    for program in candidate_programs(member, choices.etcdutl.as_deref(), &names).await? {
        let help = program
            .output_text(workspace, &["snapshot", "restore", "--help"])
            .await?;
        // Only a tool that can restore lists this flag. From 3.6, etcdctl cannot.
        if help.contains("--initial-cluster-token") {
            let version =
                parse_version_output(&program.output_text(workspace, &["version"]).await?);
            if can_restore_for(version, member.version) {
                return Ok((program, can_bump(&help, version)));
            }
        }
    }
    let place = &node.view.place;
    let sentence = match &choices.etcdutl {
        Some(path) => format!(
            "\"{}\" does not run on the node of {}, cannot restore a snapshot, or is older than that member's etcd",
            path.display(),
            member.name()
        ),
        None => format!(
            "{place} has no etcdutl or etcdctl of its own version that can restore a snapshot"
        ),
    };
    // 3.4 has no etcdutl, but that of 3.5 restores its snapshots. 3.5.30 is a tested release.
    let version = match node.view.etcd_version {
        Some(installed) if installed >= Version::new(3, 5, 0) => installed,
        _ => Version::new(3, 5, 30),
    };
    refuse(download_refusal(sentence, version, "etcdutl", "--etcdutl"))
}

/// Early 3.6 releases have defects in forced starts and replayed promotions, on which a replay depends.
const REPLAY_3_6: Version = Version::new(3, 6, 14);

/// Finds an etcd of the member's minor release that can replay the WAL, and isolates it.
async fn find_replay_etcd(
    member: &Member,
    choices: &Choices,
    needs: ReplayRequirements,
) -> Result<Program, Failure> {
    let (node, workspace) = member.node_and_workspace()?;
    // RKE2 and k3s show their version only in a log, which may have been rotated. These patch releases are tested.
    let stored = needs
        .stored_version
        .filter(|_| member.server.is_some())
        .map(|it| match it.minor_pair() {
            (3, 5) => Version::new(3, 5, 30),
            (3, 6) => REPLAY_3_6,
            _ => it,
        });
    let Some(installed) = node.view.etcd_version.or(stored) else {
        return refuse(Refusal::new(
            RefusalId::NoRestoreTool,
            format!("the etcd version of {} is unknown", node.view.place),
            "check that its image or binary is present on the node",
        ));
    };
    if let Some(refusal) = too_old_refusal(member.name(), installed, needs.oldest_etcd) {
        return refuse(refusal);
    }
    // The replay uses `--force-new-cluster`, with which some releases panic if the WAL adds a learner.
    let required_upgrade = |version| match needs.replays_a_learner {
        true => FORCE_PANICS_ON_LEARNER.fixed_in(version),
        false => None,
    };
    for program in candidate_programs(member, choices.etcd_binary.as_deref(), &["etcd"]).await? {
        let output = program.output_text(workspace, &["--version"]).await?;
        if let Some(version) = parse_version_output(&output)
            && version.minor_pair() == installed.minor_pair()
            && required_upgrade(version).is_none()
        {
            return isolate(program, workspace, needs.cannot_reach_peers).await;
        }
    }
    let name = member.name();
    let wanted = required_upgrade(installed).unwrap_or(installed);
    let sentence = if wanted == installed {
        format!("no etcd {installed} binary could be run on the node of {name} to replay the log")
    } else {
        format!("the log adds a learner, and etcd {installed} on {name} cannot replay that")
    };
    let wanted = if wanted.minor_pair() == REPLAY_3_6.minor_pair() {
        wanted.max(REPLAY_3_6)
    } else {
        wanted
    };
    if workspace.host == Host::Workstation {
        let (major, minor) = wanted.minor_pair();
        let sentence = format!(
            "the log is replayed on this machine, which needs Linux or macOS, and etcd {major}.{minor} in PATH"
        );
        let architecture = if cfg!(target_arch = "aarch64") {
            "arm64"
        } else {
            "amd64"
        };
        let (mut command, mut release) = etcd_download(wanted, architecture);
        if cfg!(target_os = "macos") {
            // The tar of macOS also unpacks zip files.
            command = command
                .replace("-linux-", "-darwin-")
                .replace(".tar.gz", ".zip");
            release = release.replace("-linux-", "-darwin-");
        }
        let remedy = format!(
            "download that release, then run this command again with `--etcd-binary {release}/etcd`"
        );
        return refuse(
            Refusal::new(RefusalId::NoRestoreTool, sentence, remedy).with_commands([command]),
        );
    }
    refuse(download_refusal(sentence, wanted, "etcd", "--etcd-binary"))
}

/// Refuses an etcd that would misread the WAL. The member with the oldest etcd does the replay, so the WAL
/// may come from a newer release.
fn too_old_refusal(
    name: &str,
    installed: Version,
    oldest: Option<MinorVersion>,
) -> Option<Refusal> {
    let oldest =
        oldest.filter(|oldest| MinorVersion(installed.major, installed.minor) < *oldest)?;
    Some(Refusal::new(
        RefusalId::NoRestoreTool,
        format!(
            "the log holds authentication requests of etcd {oldest}, and etcd {installed} on {name} would misread them, which can empty a password"
        ),
        format!(
            "change the image or binary of {name} to etcd {oldest}, and run this command again"
        ),
    ))
}

/// Gives the replaying etcd its own network namespace, so that it cannot reach an old member. Some nodes,
/// such as system containers, cannot create a namespace. That is accepted if the peers use TLS, because the
/// replaying etcd has neither their CA nor a certificate.
async fn isolate(
    program: Program,
    workspace: &Workspace,
    cannot_reach_peers: bool,
) -> Result<Program, Failure> {
    if workspace.host != Host::Node {
        return Ok(program);
    }
    let probe = with_io_timeout(workspace.machine.run(&["unshare", "--net", "true"])).await;
    let probe = probe.map_err(|error| workspace.error("run unshare", error))?;
    let unshares_network = probe.code == Some(0);
    if !unshares_network && !cannot_reach_peers {
        return refuse(Refusal::new(
            RefusalId::CannotRecoverHere,
            format!(
                "the replay cannot be isolated, because `unshare --net` fails on {} and the peers do not use TLS",
                workspace.machine.name()
            ),
            "install util-linux on that node, or restore a backup with `recover --snapshot FILE`",
        ));
    }
    Ok(Program {
        unshares_network,
        ..program
    })
}

/// Returns the command that downloads a Linux release of etcd, and the directory that it creates.
pub fn etcd_download(version: Version, architecture: &str) -> (String, String) {
    let release = format!("etcd-v{version}-linux-{architecture}");
    let command = format!(
        "curl -fL https://github.com/etcd-io/etcd/releases/download/v{version}/{release}.tar.gz | tar xz"
    );
    (command, release)
}

fn download_refusal(sentence: String, version: Version, program: &str, flag: &str) -> Refusal {
    let (command, release) = etcd_download(version, "amd64");
    let remedy = format!(
        "download etcd's Linux release to this machine (arm64 for ARM nodes), then run this command again with `{flag} {release}/{program}`"
    );
    Refusal::new(RefusalId::NoRestoreTool, sentence, remedy).with_commands([command])
}

/// Returns the file that the user gave, or else the programs `names` in the member's image and on its node.
async fn candidate_programs(
    member: &Member,
    given: Option<&Path>,
    names: &[&str],
) -> Result<Vec<Program>, ShownError> {
    let (node, workspace) = member.node_and_workspace()?;
    if workspace.host == Host::Workstation {
        let found = which::which(given.unwrap_or("etcd".as_ref()))
            .ok()
            .filter(|_| cfg!(unix));
        let paths = found
            .and_then(|it| std::path::absolute(it).ok())
            .map(|it| it.display().to_string());
        return Ok(Vec::from_iter(paths.map(|path| Program {
            path,
            ..Program::default()
        })));
    }
    if let Some(path) = given {
        return Ok(vec![Program::from_file(path)?]);
    }
    let mut programs = Vec::new();
    if workspace.host == Host::Node
        && let Some(image) = node.manager.pod_image().await?
    {
        let _mount_guard = MOUNT_LOCK.lock().await;
        let program = with_io_timeout(from_image(workspace, &image, names)).await;
        programs.extend(program.map_err(|error| workspace.error("read etcd's image", error))?);
    }
    let paths = Vec::from_iter(
        names
            .iter()
            .flat_map(|name| BINARY_DIRECTORIES.map(|directory| format!("{directory}/{name}"))),
    );
    let found =
        futures_util::future::try_join_all(paths.iter().map(|path| workspace.metadata(path)))
            .await?;
    let files = paths
        .into_iter()
        .zip(found)
        .filter(|(_, metadata)| metadata.is_some_and(|it| it.is_file()));
    programs.extend(files.map(|(path, _)| Program {
        path,
        ..Program::default()
    }));
    Ok(programs)
}

/// Reads the first of these programs out of a static pod's image, if containerd has that image.
async fn from_image(
    workspace: &Workspace,
    image: &str,
    names: &[&str],
) -> io::Result<Option<Program>> {
    let machine = &workspace.machine;
    let ctr = async |words: [&str; 3]| {
        let command = [["ctr", "--namespace=k8s.io", "images"], words].concat();
        machine.run(&command).await
    };
    machine.run(&["mkdir", "-p", IMAGE_MOUNT]).await?;
    // A killed run may have left an image mounted.
    ctr(["unmount", "--rm", IMAGE_MOUNT]).await?;
    let mut program = None;
    if ctr(["mount", image, IMAGE_MOUNT]).await?.code == Some(0) {
        for name in names {
            let path = format!("{IMAGE_MOUNT}/usr/local/bin/{name}");
            if let Ok(binary) = machine.read_range(&path, 0, MAX_BINARY_BYTES).await {
                program = Some(Program::from_memory(binary));
                break;
            }
        }
        ctr(["unmount", "--rm", IMAGE_MOUNT]).await?;
    }
    machine.run(&["rmdir", IMAGE_MOUNT]).await?;
    Ok(program)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_etcd_that_would_empty_a_password_is_refused() {
        let refusal = |minor, oldest| too_old_refusal("cp1", Version::new(3, minor, 23), oldest);
        let hashed = Some(salvage::FIRST_VERSION_WITH_PASSWORD_HASHES);
        diagnosis::testing::recorded::assert_refusal(&refusal(4, hashed).unwrap());
        assert!(refusal(5, hashed).is_none() && refusal(4, None).is_none());
    }

    #[test]
    fn a_restore_tool_must_be_as_new_as_the_server() {
        let tool = parse_version_output("etcdctl version: 3.4.45\nAPI version: 3.4\n");
        let server = |text| parse_version_output(text);
        assert!(can_restore_for(tool, server("etcd Version: 3.4.23\n")));
        assert!(!can_restore_for(tool, server("etcd Version: 3.6.14\n")));
        assert!(!can_restore_for(None, server("etcd Version: 3.5.16\n")));
    }

    #[test]
    fn only_a_tool_of_3_5_or_later_with_the_flag_bumps_the_revision() {
        let help = "      --bump-revision uint\n      --data-dir string\n";
        assert!(can_bump(help, Some(Version::new(3, 5, 10))));
        assert!(!can_bump(help, Some(Version::new(3, 4, 27))));
        assert!(!can_bump(help, None));
        assert!(!can_bump("--data-dir string", Some(Version::new(3, 5, 9))));
    }

    #[test]
    fn the_replay_gets_only_the_flags_that_its_etcd_knows() {
        let settings = EtcdConfig::from_command(["--v2-deprecation=write-only-skip-check"], []);
        let help = "  --max-learners '1'\n  --v2-deprecation 'write-only'\n";
        assert_eq!(
            replay_flags(help, &settings),
            [
                "--max-learners=255",
                "--v2-deprecation=write-only-skip-check"
            ]
        );
        assert_eq!(replay_flags("  --name 'default'\n", &settings), [""; 0]);
    }
}
