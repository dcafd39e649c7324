// SPDX-License-Identifier: Apache-2.0

//! Identifies the user and the machine in records that other operators read.

/// Returns the login name. Under `sudo`, this is the invoking user's.
pub fn user_name() -> String {
    let variables = ["SUDO_USER", "USER", "LOGNAME", "USERNAME"];
    let mut values = variables.iter().filter_map(|name| std::env::var(name).ok());
    values
        .find(|value| !value.is_empty())
        .unwrap_or_else(fallback_user_name)
}

#[cfg(unix)]
fn fallback_user_name() -> String {
    format!("uid {}", rustix::process::getuid().as_raw())
}

#[cfg(not(unix))]
fn fallback_user_name() -> String {
    "somebody".to_owned()
}

#[cfg(unix)]
pub fn machine_name() -> String {
    rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned()
}

#[cfg(not(unix))]
pub fn machine_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_else(|_| "this machine".to_owned())
}
