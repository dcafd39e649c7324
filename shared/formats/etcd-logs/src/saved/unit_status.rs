// SPDX-License-Identifier: Apache-2.0

//! Reads the summary that `systemctl status` prints above the journal. Only its first line names the unit, and
//! only the journal names the host.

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
        if let Some((mark, rest)) = line.text.split_once(' ')
            && mark.chars().count() == 1
            && let Some(unit) = rest.split(' ').next().filter(|it| it.ends_with(".service"))
        {
            let exit = format!("{unit}: Main process exited");
            self.unit =
                (producer_of("systemd", &exit) == Producer::SystemdExit).then(|| unit.to_owned());
        }
        let is_exit = may_match
            && (line.text.starts_with("Process: ") || line.text.starts_with("Main PID: "))
            && line.text.contains("(code=exited");
        let Some(unit) = self.unit.as_ref().filter(|_| is_exit) else {
            return false;
        };
        let mut exit = line.clone().into_owned();
        exit.text = format!("{unit}: {}", line.text).into();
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
