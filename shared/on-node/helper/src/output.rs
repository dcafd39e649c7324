// SPDX-License-Identifier: Apache-2.0

//! Parses the node helper's output. Each line is a JSON object whose `did` field gives its type,
//! which is usually the name of the command.

use std::io::{self, ErrorKind};

use serde::Deserialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Absent,
    File,
    Folder,
    Symlink,
    /// A device, socket or pipe.
    Other,
}

/// A path's metadata, from `stat` or `tree`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Stat {
    pub path: String,
    pub kind: Kind,
    /// Apparent size in bytes.
    #[serde(default)]
    pub size_bytes: u64,
    /// Bytes allocated.
    #[serde(default)]
    pub disk_bytes: u64,
    #[serde(default)]
    pub mode: u32,
    #[serde(default)]
    pub uid: u32,
    #[serde(default)]
    pub gid: u32,
    /// Device number of its file system.
    #[serde(default)]
    pub device: u64,
    #[serde(default)]
    pub inode: u64,
    /// The number of hard links.
    #[serde(default)]
    pub links: u64,
    /// Whether it cannot be removed (`chattr +i`, `+a`).
    #[serde(default)]
    pub immutable: bool,
    /// Modification time, in seconds since 1970.
    #[serde(default)]
    pub modified_seconds: i64,
    /// Whether the path is a mount point, or `None` before Linux 5.8.
    pub mount_point: Option<bool>,
}

/// One line of the helper's output. Most variants report the success of the command of the same
/// name, which `program/src/commands` documents.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "did", rename_all = "lowercase")]
pub enum Outcome {
    Version {
        /// The version of the output format.
        protocol: u64,
        architecture: String,
    },
    Stat(Stat),
    /// An entry that `tree` found.
    Entry(Stat),
    /// The totals of the directory that `tree` walked.
    Tree {
        path: String,
        /// Number of entries below it.
        entries: u64,
        /// Sum of apparent sizes in bytes.
        size_bytes: u64,
        /// Sum of allocated bytes.
        disk_bytes: u64,
        /// Entries on other file systems, not entered.
        other_file_systems: u64,
    },
    Space {
        path: String,
        /// Bytes free for users other than root.
        free_bytes: u64,
        total_bytes: u64,
        /// Zero can also mean that the file system does not count inodes.
        free_inodes: u64,
        /// Whether this is tmpfs or ramfs, which a reboot empties.
        #[serde(default)]
        in_memory: bool,
        read_only: bool,
    },
    /// Files can be created, renamed and unlinked in this directory.
    Probe {
        path: String,
        /// Whether writing failed for lack of space.
        #[serde(default)]
        full: bool,
    },
    /// The lock was free. The helper now holds it, unless `--test` was given.
    Lock {
        path: String,
    },
    /// The number of helper processes that held etcd's database lock, before `--end` killed any.
    Holders {
        found: u64,
    },
    Rename {
        from: String,
        to: String,
    },
    Write {
        path: String,
        bytes: u64,
    },
    #[serde(rename = "copy-part")]
    CopyPart {
        from: String,
        to: String,
    },
    /// The owner, mode, times and attributes of `from` were copied to `to`.
    Like {
        from: String,
        to: String,
    },
    /// Two files have the same size, and the same bytes in the compared range.
    Same {
        from: String,
        to: String,
    },
    /// A path that was set aside has been removed, because its copy exists.
    #[serde(rename = "remove-copied")]
    RemoveCopied {
        path: String,
    },
    Mkdir {
        path: String,
        /// False if the directory already existed.
        made: bool,
    },
    /// A `.kubectl-etcd-*` file no longer exists.
    Release {
        path: String,
        was_there: bool,
    },
    /// Data that was set aside contains no mount.
    #[serde(rename = "check-aside")]
    CheckAside {},
    /// Data that was set aside has been permanently removed.
    #[serde(rename = "remove-aside")]
    RemoveAside {
        path: String,
    },
    /// A chunk of the content that `read` or `head` prints.
    Part {
        path: String,
        hex: String,
    },
    /// Follows the last chunk of a whole file.
    Read {
        path: String,
        bytes: u64,
        #[serde(default)]
        absent: bool,
    },
    /// Ends the output of `head`, which prints the start of the first matching file in a directory.
    Head {
        path: String,
        bytes: u64,
        #[serde(default)]
        absent: bool,
    },
    /// The helper is running and waits to be killed.
    Wait {},
    /// The connection is established. This line is printed on stderr.
    Connect {
        path: String,
    },
    /// A command failed. `parse_line` builds this from any line that has `"ok":false`.
    #[serde(skip)]
    Failed {
        command: String,
        /// The path at fault.
        path: String,
        /// The system call or step that failed.
        tried: String,
        /// The kernel's error number on the node.
        errno: i32,
        /// Whether `lock` failed because another process holds the lock.
        held_by_another: bool,
    },
    /// The helper rejected the command line, so it is from another version.
    #[serde(skip)]
    Usage,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the helper binary printed an unexpected line: {0:?}")]
pub struct UnexpectedLine(pub String);

/// The fields that tell a success from a failure, and describe the failure.
#[derive(Deserialize)]
struct Envelope {
    did: String,
    ok: Option<bool>,
    path: Option<String>,
    /// The path at fault, for a command that has two.
    fault: Option<String>,
    from: Option<String>,
    #[serde(default)]
    tried: String,
    #[serde(default)]
    errno: i32,
    #[serde(default)]
    held_by_another: bool,
}

/// Parses the helper's output, and fails on any line that is not in its format.
pub fn parse(text: &str) -> Result<Vec<Outcome>, UnexpectedLine> {
    text.lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .map(parse_line)
        .collect()
}

fn parse_line(line: &str) -> Result<Outcome, UnexpectedLine> {
    let unexpected = || UnexpectedLine(line.chars().take(200).collect());
    let envelope: Envelope = serde_json::from_str(line).map_err(|_| unexpected())?;
    if envelope.did == "usage" {
        return Ok(Outcome::Usage);
    }
    if envelope.ok == Some(false) {
        // Only some commands name the path at fault. For the others, use their first argument.
        let path = envelope.fault.or(envelope.path).or(envelope.from);
        return Ok(Outcome::Failed {
            command: envelope.did,
            path: path.unwrap_or_default(),
            tried: envelope.tried,
            errno: envelope.errno,
            held_by_another: envelope.held_by_another,
        });
    }
    serde_json::from_str(line).map_err(|_| unexpected())
}

/// The answers in the helper's output.
pub trait Reply {
    /// `None` if the command failed, or was not reached.
    fn stat(&self, path: &str) -> Option<&Stat>;

    fn kind(&self, path: &str) -> Option<Kind> {
        Some(self.stat(path)?.kind)
    }

    /// Joins the chunks that `read` or `head` printed. `None` if the file is absent or the output is incomplete.
    fn content(&self, file: &str) -> Option<Vec<u8>>;
}

impl Reply for [Outcome] {
    fn stat(&self, path: &str) -> Option<&Stat> {
        self.iter().find_map(|line| match line {
            Outcome::Stat(stat) if stat.path == path => Some(stat),
            _ => None,
        })
    }

    fn content(&self, file: &str) -> Option<Vec<u8>> {
        let mut content = Vec::new();
        for outcome in self {
            match outcome {
                Outcome::Part { path, hex } if path == file => {
                    for pair in hex.as_bytes().chunks(2) {
                        let text = std::str::from_utf8(pair).ok()?;
                        content.push(u8::from_str_radix(text, 16).ok()?);
                    }
                }
                Outcome::Read {
                    path,
                    bytes,
                    absent: false,
                }
                | Outcome::Head {
                    path,
                    bytes,
                    absent: false,
                } if path == file => {
                    return (u64::try_from(content.len()) == Ok(*bytes)).then_some(content);
                }
                _ => {}
            }
        }
        None
    }
}

/// Converts a node's error number, which would mean something else on macOS and Windows.
pub fn linux_error(errno: i32) -> io::Error {
    if cfg!(target_os = "linux") {
        io::Error::from_raw_os_error(errno)
    } else {
        portable_error(errno)
    }
}

fn portable_error(errno: i32) -> io::Error {
    io::Error::from(match errno {
        1 | 13 => ErrorKind::PermissionDenied,
        2 => ErrorKind::NotFound,
        17 => ErrorKind::AlreadyExists,
        28 => ErrorKind::StorageFull,
        30 => ErrorKind::ReadOnlyFilesystem,
        101 => ErrorKind::NetworkUnreachable,
        111 => ErrorKind::ConnectionRefused,
        113 => ErrorKind::HostUnreachable,
        _ => return io::Error::other(format!("Linux error {errno}")),
    })
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn other_systems_read_error_numbers_as_linux_does() {
        for errno in [1, 2, 13, 17, 28, 30, 101, 111, 113] {
            assert_eq!(portable_error(errno).kind(), linux_error(errno).kind());
        }
        assert_eq!(portable_error(117).to_string(), "Linux error 117");
    }
}
