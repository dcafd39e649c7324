// SPDX-License-Identifier: Apache-2.0

//! Encodes the progress of a *run*, which re-creates one container, in container names.

use base::stamp::is_stamp;

const MACHINE_ID_LEN: usize = 8;
pub(super) const SHORT_ID_LEN: usize = 12;

/// The state that the old container's name records during a re-creation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldContainerName {
    /// The container's original name.
    pub name: String,
    /// The start of the run, such as `20261122T100000Z`.
    pub time: String,
    /// The original restart policy, or [`AUTO_REMOVE`].
    pub policy: String,
    /// `MaximumRetryCount`.
    pub retries: i64,
    pub was_running: bool,
    /// A prefix of the new container's ID.
    pub new_id: String,
    /// Eight hexadecimal digits that identify the machine that started the run. Only that machine
    /// can tell whether the run has ended.
    pub machine_id: String,
}

/// A container with `--rm` is removed when it stops, so a stopped copy is kept as the old container. The
/// copy's name has this in place of the restart policy.
pub const AUTO_REMOVE: &str = "rm";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewContainerName {
    /// The name of the container to replace.
    pub name: String,
    pub time: String,
    /// See [`OldContainerName::machine_id`]. It also distinguishes this name from a user's own `web-next-…`.
    pub machine_id: String,
}

pub fn temporary_new_name(new: &NewContainerName) -> String {
    format!("{}-next-{}.{}", new.name, new.time, new.machine_id)
}

/// Returns the old container's name after the re-creation.
pub fn final_old_name(name: &str, time: &str) -> String {
    format!("{name}-before-{time}")
}

/// Returns the old container's name during the re-creation.
pub fn temporary_old_name(old: &OldContainerName) -> String {
    let final_name = final_old_name(&old.name, &old.time);
    let state = if old.was_running { "up" } else { "down" };
    let short_id: String = old.new_id.chars().take(SHORT_ID_LEN).collect();
    format!(
        "{final_name}.{}.{}.{state}.{short_id}.{}",
        old.policy, old.retries, old.machine_id
    )
}

pub fn parse_temporary_old_name(text: &str) -> Option<OldContainerName> {
    // Parse from the end, because the original name may contain dots.
    let mut parts = text.rsplitn(6, '.');
    let machine_id = parts.next().filter(|id| is_hex(id, MACHINE_ID_LEN))?;
    let new_id = parts.next().filter(|id| is_hex(id, SHORT_ID_LEN))?;
    let was_running = match parts.next()? {
        "up" => true,
        "down" => false,
        _ => return None,
    };
    let retries = parts.next()?.parse().ok()?;
    let policies = ["no", "always", "unless-stopped", "on-failure", AUTO_REMOVE];
    let policy = parts.next().filter(|policy| policies.contains(policy))?;
    let (name, time) = parse_final_old_name(parts.next()?)?;
    Some(OldContainerName {
        name,
        time,
        policy: policy.to_owned(),
        retries,
        was_running,
        new_id: new_id.to_owned(),
        machine_id: machine_id.to_owned(),
    })
}

/// Parses a [`final_old_name`] into the original name and the timestamp.
pub fn parse_final_old_name(text: &str) -> Option<(String, String)> {
    split_name_and_stamp(text, "-before-")
}

pub fn parse_temporary_new_name(text: &str) -> Option<NewContainerName> {
    let (rest, machine_id) = text
        .rsplit_once('.')
        .filter(|(_, id)| is_hex(id, MACHINE_ID_LEN))?;
    let (name, time) = split_name_and_stamp(rest, "-next-")?;
    Some(NewContainerName {
        name,
        time,
        machine_id: machine_id.to_owned(),
    })
}

fn split_name_and_stamp(text: &str, separator: &str) -> Option<(String, String)> {
    let (name, time) = text.rsplit_once(separator)?;
    (is_stamp(time) && !name.is_empty()).then(|| (name.to_owned(), time.to_owned()))
}

fn is_hex(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|b| b.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use base::stamp::{parse_stamp, stamp};
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn names_round_trip_and_unrelated_names_are_rejected() {
        let old = OldContainerName {
            name: "my.etcd-before-x".to_owned(),
            time: "20261122T100000Z".to_owned(),
            policy: "on-failure".to_owned(),
            retries: 3,
            was_running: true,
            new_id: "0123456789ab".to_owned(),
            machine_id: "89abcdef".to_owned(),
        };
        let name = temporary_old_name(&old);
        assert_eq!(
            name,
            "my.etcd-before-x-before-20261122T100000Z.on-failure.3.up.0123456789ab.89abcdef"
        );
        assert_eq!(parse_temporary_old_name(&name), Some(old));
        assert_eq!(parse_final_old_name(&name), None);
        assert_eq!(
            parse_final_old_name("a-before-20261122T100000Z"),
            Some(("a".to_owned(), "20261122T100000Z".to_owned()))
        );
        for other in [
            "a-before-b",
            "a-before-20261122T100000Z.always.0.up.xyz.89abcdef",
            "-before-20261122T100000Z",
            "é.ü",
        ] {
            assert_eq!(parse_temporary_old_name(other), None);
            assert_eq!(parse_final_old_name(other), None);
        }
        assert_eq!(stamp(Timestamp::UNIX_EPOCH), "19700101T000000Z");
        assert_eq!(parse_stamp("19700101T000000Z"), Some(Timestamp::UNIX_EPOCH));
        let next = NewContainerName {
            name: "my.etcd".to_owned(),
            time: "20261122T100000Z".to_owned(),
            machine_id: "89abcdef".to_owned(),
        };
        assert_eq!(
            parse_temporary_new_name(&temporary_new_name(&next)),
            Some(next)
        );
        // Without the machine's id, the name is a user's own.
        assert_eq!(parse_temporary_new_name("web-next-20261122T100000Z"), None);
    }
}
