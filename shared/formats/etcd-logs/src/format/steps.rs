// SPDX-License-Identifier: Apache-2.0

//! Reads the trace that etcd logs for a request that took over 100 ms. The duration of each step shows
//! whether the request was expensive or only waited for raft.

use jiff::SignedDuration;

use super::Record;

impl Record<'_> {
    /// Whether the steps with these names took at least half of the traced request's time.
    pub(crate) fn is_mostly_spent_in_steps(&self, names: &[String]) -> bool {
        let seconds = |text: &str| Some(text.parse::<SignedDuration>().ok()?.as_secs_f64());
        let steps = self.field("steps").unwrap_or_default();
        // Each step is written as `trace[ID] 'NAME' DETAIL (duration: TIME)`.
        let times = steps.split("] '").filter_map(|step| {
            let (name, rest) = step.split_once('\'')?;
            let (_, rest) = rest.rsplit_once("(duration: ")?;
            let (duration, _) = rest.split_once(')')?;
            let is_wanted = names.iter().any(|wanted| wanted == name);
            is_wanted.then_some(duration).and_then(seconds)
        });
        let spent: f64 = times.sum();
        let total = || seconds(&self.field("duration")?);
        spent > 0.0 && total().is_some_and(|total| spent >= total / 2.0)
    }
}
