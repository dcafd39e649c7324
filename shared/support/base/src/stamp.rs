// SPDX-License-Identifier: Apache-2.0

//! The timestamps in the names of runs, files and containers.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

/// Formats a time in UTC for use in a name, as in `20261122T100000Z`.
pub fn stamp(time: Timestamp) -> String {
    time.strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// Parses a [`stamp`].
pub fn parse_stamp(stamp: &str) -> Option<Timestamp> {
    let time = DateTime::strptime("%Y%m%dT%H%M%SZ", stamp).ok()?;
    Some(time.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp())
}

/// Whether the text has the form of a [`stamp`].
pub fn is_stamp(text: &str) -> bool {
    text.len() == 16
        && text.chars().enumerate().all(|(index, c)| match index {
            8 => c == 'T',
            15 => c == 'Z',
            _ => c.is_ascii_digit(),
        })
}

/// Returns the stamp and the subject in the id of a run, which has the form `STAMP-SUBJECT-NUMBER`.
pub fn split_run(run: &str) -> Option<(&str, &str)> {
    let (stamp, rest) = run.split_once('-')?;
    let (subject, number) = rest.rsplit_once('-')?;
    (is_stamp(stamp) && number.parse::<u64>().is_ok()).then_some((stamp, subject))
}

/// Returns the stamp in the id of a recovery.
pub fn of_recovery(run: &str) -> Option<&str> {
    split_run(run)
        .filter(|it| it.1 == "recovery")
        .map(|it| it.0)
}
