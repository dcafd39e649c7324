// SPDX-License-Identifier: Apache-2.0

//! The `docker run` options for the health check settings that differ from the image's. A setting that no
//! option can express is recorded as a loss.

use base::shell::join;

use super::view::{OptionFamily, RequestView};
use crate::inspect::json::{int, texts};
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &["Config.Healthcheck"],
    emit,
};

const FIELD: &str = "Config.Healthcheck";

/// Adds the health check's test, timings and retries. A zero timing or count means unset.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    let health = view.config("Healthcheck");
    let durations = [
        ("--health-interval", "Interval"),
        ("--health-timeout", "Timeout"),
        ("--health-start-period", "StartPeriod"),
        ("--health-start-interval", "StartInterval"),
    ];
    match texts(&health["Test"]).as_slice() {
        [] => {}
        ["NONE", ..] => {
            spec.add_switch("--no-healthcheck", FIELD);
            let others = durations.iter().map(|(_, key)| *key).chain(["Retries"]);
            for key in others.filter(|key| int(&health[key]) != 0) {
                let why = format!("docker rejects {key} together with --no-healthcheck");
                spec.add_loss(FIELD, why);
            }
            return;
        }
        ["CMD-SHELL", command] if !command.is_empty() => {
            spec.add_option("--health-cmd", *command, FIELD);
        }
        ["CMD", words @ ..] if !words.is_empty() => {
            spec.add_option("--health-cmd", join(words.iter().copied()), FIELD);
            spec.add_loss(
                FIELD,
                "the health check will run in the image's shell, because no option sets it as a list",
            );
        }
        other => spec.add_loss(FIELD, format!("no option sets the test {other:?}")),
    }
    for (option, key) in durations {
        let nanoseconds = int(&health[key]);
        if nanoseconds != 0 {
            spec.add_option(option, go_duration(nanoseconds), FIELD);
        }
    }
    let retries = int(&health["Retries"]);
    if retries != 0 {
        spec.add_option("--health-retries", retries.to_string(), FIELD);
    }
}

/// Formats nanoseconds as a Go duration, such as `1m30s`, `1.5s` or `250ms`.
pub(in crate::inspect) fn go_duration(nanoseconds: i64) -> String {
    let total = nanoseconds.unsigned_abs();
    let sign = if nanoseconds < 0 { "-" } else { "" };
    // Formats `amount` in a unit of `unit` nanoseconds, without trailing zeros: 1500 becomes `1.5us`.
    let decimal = |amount: u64, unit: u64, name: &str| {
        let width = unit.ilog10() as usize;
        let text = format!("{}.{:0width$}", amount / unit, amount % unit);
        format!("{}{name}", text.trim_end_matches('0').trim_end_matches('.'))
    };
    let body = match total {
        0 => "0s".to_owned(),
        1..1_000 => format!("{total}ns"),
        1_000..1_000_000 => decimal(total, 1_000, "us"),
        1_000_000..1_000_000_000 => decimal(total, 1_000_000, "ms"),
        _ => {
            let (minutes, rest) = (total / 60_000_000_000, total % 60_000_000_000);
            let (hours, minutes) = (minutes / 60, minutes % 60);
            let mut text = String::new();
            if hours > 0 {
                text += &format!("{hours}h");
            }
            if minutes > 0 {
                text += &format!("{minutes}m");
            }
            if rest > 0 {
                text += &decimal(rest, 1_000_000_000, "s");
            }
            text
        }
    };
    format!("{sign}{body}")
}

#[cfg(test)]
mod tests {
    use super::go_duration;

    #[test]
    fn durations_are_short_and_exact() {
        for (nanoseconds, text) in [
            (90_000_000_000, "1m30s"),
            (1_500_000_000, "1.5s"),
            (250_000_000, "250ms"),
            (1_234_567, "1.234567ms"),
            (3_600_000_000_000, "1h"),
            (1, "1ns"),
            (3_661_000_000_001, "1h1m1.000000001s"),
        ] {
            assert_eq!(go_duration(nanoseconds), text);
        }
    }
}
