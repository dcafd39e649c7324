// SPDX-License-Identifier: Apache-2.0

//! Parses the one fixed time layout that loggers use. Detecting the order of a log needs the time of every
//! line, and a general parser would take longer than all the other work on a routine line.

use jiff::Timestamp;

/// Parses `text`, which must be exactly one time with a zone. zap omits the colon in the zone (`+0200`).
pub(crate) fn parse_rfc3339(text: &str) -> Option<Timestamp> {
    let (time, rest) = split_leading_time(text.as_bytes())?;
    // The zone follows the 19 bytes of `YYYY-MM-DDTHH:MM:SS`.
    let has_zone = text.get(19..)?.contains(['Z', '+', '-']);
    (rest.is_empty() && has_zone).then_some(time)
}

/// Seconds since the epoch with a fraction, as zap writes them before it is configured.
pub(super) fn parse_epoch_seconds(text: &[u8]) -> Option<Timestamp> {
    let seconds: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    Timestamp::from_microsecond((seconds * 1e6).round() as i64).ok()
}

/// The seconds since midnight of a leading `HH:MM:SS`.
#[inline(always)]
pub(crate) fn time_of_day(text: &[u8]) -> Option<u32> {
    let &[h, hh, b':', m, mm, b':', s, ss, ..] = text else {
        return None;
    };
    Some(two_digits(h, hh)? * 3600 + two_digits(m, mm)? * 60 + two_digits(s, ss)?)
}

/// The date and time at the start of `text`, and what follows. Without a zone, UTC is assumed.
#[inline]
pub(super) fn split_leading_time(text: &[u8]) -> Option<(Timestamp, &[u8])> {
    // `YYYY-MM-DDTHH:MM:SS` has 19 bytes. Each pair such as `d, dd` is a tens digit and a ones digit.
    let (start, mut rest) = text.split_first_chunk::<19>()?;
    let &[c, cc, y, yy, b'-' | b'/', ref after_year @ ..] = start else {
        return None;
    };
    let &[m, mm, b'-' | b'/', d, dd, b'T' | b' ', ref clock @ ..] = after_year else {
        return None;
    };
    let year = two_digits(c, cc)? * 100 + two_digits(y, yy)?;
    let days = days_since_epoch(year, two_digits(m, mm)?, two_digits(d, dd)?)?;
    let mut seconds = days * 86_400 + i64::from(time_of_day(clock)?);
    let mut nanos = 0;
    if let [b'.', fraction @ ..] = rest {
        rest = fraction;
        // These are the nanoseconds that each of the nine decimal places is worth.
        for unit in [
            100_000_000,
            10_000_000,
            1_000_000,
            100_000,
            10_000,
            1000,
            100,
            10,
            1,
        ] {
            let [digit @ b'0'..=b'9', after @ ..] = rest else {
                break;
            };
            nanos += i32::from(digit - b'0') * unit;
            rest = after;
        }
    }
    match rest {
        [b'Z', after @ ..] => rest = after,
        [sign @ (b'+' | b'-'), h, hh, b':', m, mm, after @ ..]
        | [sign @ (b'+' | b'-'), h, hh, m, mm, after @ ..] => {
            let offset = i64::from(two_digits(*h, *hh)? * 3600 + two_digits(*m, *mm)? * 60);
            seconds += if *sign == b'+' { -offset } else { offset };
            rest = after;
        }
        _ => {}
    }
    Some((Timestamp::new(seconds, nanos).ok()?, rest))
}

#[inline]
fn two_digits(tens: u8, ones: u8) -> Option<u32> {
    (tens.is_ascii_digit() && ones.is_ascii_digit())
        .then(|| u32::from((tens - b'0') * 10 + (ones - b'0')))
}

#[inline(always)]
fn days_since_epoch(year: u32, month: u32, day: u32) -> Option<i64> {
    const BEFORE_MONTH: [u32; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
    let days_before_month = BEFORE_MONTH.get(month.checked_sub(1)? as usize)?;
    // A leap day counts only once its February is over.
    let last_february_year = year.checked_sub(u32::from(month <= 2))?;
    let leap_days = last_february_year / 4 - last_february_year / 100 + last_february_year / 400;
    // 719,528 is the value of this sum for 1970-01-01.
    Some(i64::from(year * 365 + leap_days + days_before_month + day) - 719_528)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_agree_with_jiff() {
        for step in 0..5000 {
            let time = Timestamp::new(step * 987_653, (step * 199_999) as i32).unwrap();
            for zone in ["Z", "+0530", "-08:00"] {
                let text = time.to_string().replace('Z', zone);
                assert_eq!(parse_rfc3339(&text), Some(text.parse().unwrap()), "{text}");
            }
        }
    }
}
