// SPDX-License-Identifier: Apache-2.0

//! Locks a container against other runs on this machine, and identifies the machine.

use std::hash::{DefaultHasher, Hasher as _};

use base::error::ShownError;
use cli::system::machine_name;

/// A lock on a container. The operating system releases it when the process exits for any reason.
pub struct ContainerLock {
    #[cfg(target_os = "linux")]
    _socket: Option<std::os::unix::net::UnixListener>,
}

/// Locks a container of an engine, or refuses if another run on this machine holds the lock.
pub fn acquire(engine: &str, container: &str) -> Result<ContainerLock, ShownError> {
    #[cfg(target_os = "linux")]
    {
        use std::os::linux::net::SocketAddrExt as _;
        use std::os::unix::net::{SocketAddr, UnixListener};
        // An abstract socket name is shared by all users and leaves no file behind.
        let name = format!("docker-inspect-run/{:016x}", hash(&(engine, container)));
        match SocketAddr::from_abstract_name(name)
            .and_then(|address| UnixListener::bind_addr(&address))
        {
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => Err(
                ShownError::refused(format!("another run is in progress for \"{container}\""))
                    .with_hint("wait for it to finish, then run this command again"),
            ),
            // Without abstract sockets, concurrent runs cannot be excluded.
            other => Ok(ContainerLock {
                _socket: other.ok(),
            }),
        }
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = (engine, container);
        Ok(ContainerLock {})
    }
}

/// Returns an id of this machine in eight hex digits. A run stores it to show where it began.
pub fn local_machine_id() -> String {
    let id = std::fs::read_to_string("/etc/machine-id").unwrap_or_default();
    format!("{:08x}", hash(&(id.trim(), machine_name())) & 0xffff_ffff)
}

fn hash(value: &impl std::hash::Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_can_be_locked_only_once() {
        let name = format!("test-{}", std::process::id());
        let first = acquire("engine", &name);
        assert!(first.is_ok());
        if cfg!(target_os = "linux") {
            assert!(acquire("engine", &name).is_err());
        }
        assert!(acquire("other engine", &name).is_ok());
        drop(first);
        assert!(acquire("engine", &name).is_ok());
    }

    #[test]
    fn the_machine_id_is_eight_stable_hex_digits() {
        let machine = local_machine_id();
        assert_eq!(machine.len(), 8);
        assert_eq!(machine, local_machine_id());
        assert!(machine.bytes().all(|b| b.is_ascii_hexdigit()));
    }
}
