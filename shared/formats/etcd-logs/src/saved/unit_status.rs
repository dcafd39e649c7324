// SPDX-License-Identifier: Apache-2.0

//! Reads the summary that `systemctl status` prints above the journal, and the explanations of `journalctl -x`.
//! Only an earlier line names the unit, and only the journal names the host.

use crate::wrapper::{Producer, Unwrapped, producer_of};

#[derive(Default)]
pub(super) struct UnitStatus {
    /// The unit whose summary is being read, if it runs etcd.
    unit: Option<String>,
    /// The first line with a known exit status, and its number.
    exit: Option<(Unwrapped<'static>, u64)>,
}

impl UnitStatus {
    /// Reads a line without a wrapper, and returns whether it is kept until its host is known.
    pub(super) fn keep(&mut self, line: &Unwrapped<'_>, number: u64, may_match: bool) -> bool {
        let from_name = match line.text.split_once(" process belonging to unit ") {
            Some((_, rest)) => Some(rest),
            None => line
                .text
                .split_once(' ')
                .filter(|it| it.0.chars().count() == 1)
                .map(|it| it.1),
        };
        if let Some(unit) = from_name.and_then(|it| it.split(' ').next())
            && unit.ends_with(".service")
        {
            let exit = format!("{unit}: Main process exited");
            self.unit =
                (producer_of("systemd", &exit) == Producer::SystemdExit).then(|| unit.to_owned());
        }
        let is_in_summary = (line.text.starts_with("Process: ")
            || line.text.starts_with("Main PID: "))
            && line.text.contains("(code=exited");
        let is_exit =
            may_match && (is_in_summary || line.text.contains(" and its exit status is "));
        let text = match &self.unit {
            // This explanation names the program, and precedes the one that names the unit.
            _ if may_match
                && line.text.contains(" could not be executed and failed")
                && ["/etcd ", "/k3s ", "/rke2 "]
                    .iter()
                    .any(|it| line.text.contains(it)) =>
            {
                line.text.to_string()
            }
            Some(unit) if is_exit => format!("{unit}: {}", line.text),
            _ => return false,
        };
        let mut exit = line.clone().into_owned();
        exit.text = text.into();
        exit.meta.producer = Producer::SystemdExit;
        self.exit.get_or_insert((exit, number));
        true
    }

    /// Returns the exit that was kept, as a line of `host`.
    #[inline]
    pub(super) fn take(&mut self, host: &str) -> Option<(Unwrapped<'static>, u64)> {
        let (mut exit, number) = self.exit.take()?;
        exit.label = host.to_owned().into();
        Some((exit, number))
    }
}
