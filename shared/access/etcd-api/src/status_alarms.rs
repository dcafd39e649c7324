// SPDX-License-Identifier: Apache-2.0

//! Reads a member's alarms from its status response.

use model::{Alarm, AlarmKind, MemberId, Status, Version};

/// The first release whose status names the alarms.
const ALARMS_IN_STATUS_SINCE: (u32, u32) = (3, 4);

/// Extracts the alarms from a status. Returns `None` if they must be requested separately, because the
/// release is too old or the format is unknown.
///
/// From 3.4, the status errors include every alarm that the member knows, as the text of an
/// `AlarmMember` (`maintenanceServer.Status` in etcd's v3rpc/maintenance.go). The alarm call goes
/// through raft instead, so it adds an entry to every member's log and fails without a quorum.
pub fn alarms_from_status(status: &Status) -> Option<Vec<Alarm>> {
    let version: Version = status.version.parse().ok()?;
    if (version.major, version.minor) < ALARMS_IN_STATUS_SINCE {
        return None;
    }
    let alarm_texts = status.errors.iter().filter(|text| text.contains("alarm:"));
    alarm_texts.map(|text| parse_alarm(text)).collect()
}

/// Parses text such as `memberID:10501334649042878790 alarm:NOSPACE `.
fn parse_alarm(text: &str) -> Option<Alarm> {
    let field = |name: &str| {
        text.split_whitespace()
            .find_map(|word| word.strip_prefix(name))
    };
    let kind = match field("alarm:")? {
        "NOSPACE" => AlarmKind::NoSpace,
        "CORRUPT" => AlarmKind::Corrupt,
        _ => return None,
    };
    let member_id = MemberId(field("memberID:")?.parse().ok()?);
    Some(Alarm { member_id, kind })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(version: &str, errors: &[&str]) -> Status {
        Status {
            version: version.to_owned(),
            errors: errors.iter().map(|text| (*text).to_owned()).collect(),
            ..Status::default()
        }
    }

    #[test]
    fn a_status_without_an_alarm_says_that_there_is_none() {
        let leaderless = status("3.4.23", &["etcdserver: no leader"]);
        assert_eq!(alarms_from_status(&leaderless), Some(vec![]));
    }

    #[test]
    fn every_alarm_is_read_with_its_member() {
        let alarmed = status(
            "3.5.16",
            &[
                "memberID:10501334649042878790 alarm:NOSPACE ",
                "etcdserver: no leader",
                "memberID:3 alarm:CORRUPT ",
            ],
        );
        let alarm = |id, kind| Alarm::new(MemberId(id), kind);
        let wanted = vec![
            alarm(10_501_334_649_042_878_790, AlarmKind::NoSpace),
            alarm(3, AlarmKind::Corrupt),
        ];
        assert_eq!(alarms_from_status(&alarmed), Some(wanted));
    }

    #[test]
    fn an_old_release_and_an_unknown_alarm_have_to_be_asked_for() {
        assert_eq!(alarms_from_status(&status("3.3.27", &[])), None);
        assert_eq!(alarms_from_status(&status("", &[])), None);
        let new = status("3.7.0", &["memberID:3 alarm:TOOHOT "]);
        assert_eq!(alarms_from_status(&new), None);
    }
}
