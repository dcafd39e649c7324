// SPDX-License-Identifier: Apache-2.0

use clap::Args;
use diagnosis::model::RefusalId;

/// One flag for each refusal that a person may overrule; there is no flag for all of them.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Overrides (each for exactly one refusal)")]
pub struct Overrides {
    /// Replace a member that answers and is not known to be broken
    #[arg(long)]
    pub even_if_healthy: bool,
    /// Replace a member whose process is only paused
    #[arg(long)]
    pub even_if_paused: bool,
    /// Set the target's data aside although it serves a cluster of its own with newer data
    #[arg(long)]
    pub even_if_more_data: bool,
    /// Continue although the member fails for a reason that new data does not fix
    #[arg(long)]
    pub even_if_would_fail: bool,
    /// Continue although the image's etcd version could not be read
    #[arg(long)]
    pub trust_image_version: bool,
    /// Continue although the survivors' data could not be compared
    #[arg(long)]
    pub even_if_not_compared: bool,
    /// Add a learner beside a single voter although this version of etcd may not store its promotion everywhere
    #[arg(long)]
    pub even_if_unsafe_learner: bool,
    /// Remove the member although etcd 3.6.0 to 3.6.3 can panic at the next restart
    #[arg(long)]
    pub even_if_unsafe_removal: bool,
    /// Continue although disk space is low for the new data
    #[arg(long)]
    pub even_if_no_room: bool,
    /// Continue although other containers refer to this one
    #[arg(long)]
    pub even_if_referred_to: bool,
    /// Continue although the container runs in the foreground and a service may manage it
    #[arg(long)]
    pub even_if_held: bool,
    /// Continue although the container belongs to a Compose project
    #[arg(long)]
    pub even_if_compose: bool,
    /// Continue although the member's certificate is expired, lacks its address or is from another CA
    #[arg(long)]
    pub even_if_certificate: bool,
}

impl Overrides {
    /// The ids of the refusals that are overridden.
    pub fn ids(&self) -> Vec<RefusalId> {
        let all = [
            (self.even_if_healthy, RefusalId::TargetHealthy),
            (self.even_if_paused, RefusalId::ProcessPaused),
            (self.even_if_more_data, RefusalId::MoreDataThanHere),
            (self.even_if_would_fail, RefusalId::WouldFail),
            (self.trust_image_version, RefusalId::ImageVersionUnknown),
            (self.even_if_not_compared, RefusalId::HashUnknown),
            (self.even_if_unsafe_learner, RefusalId::VoterBesideOne),
            (self.even_if_unsafe_removal, RefusalId::UnsafeRemoval),
            (self.even_if_no_room, RefusalId::NoRoom),
            (self.even_if_referred_to, RefusalId::ReferringContainers),
            (self.even_if_held, RefusalId::HeldByAService),
            (self.even_if_compose, RefusalId::ComposeProject),
            (self.even_if_certificate, RefusalId::CertificateAddress),
        ];
        all.iter()
            .filter(|(given, _)| *given)
            .map(|(_, id)| *id)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser};

    use super::*;

    #[derive(Parser)]
    struct Only {
        #[command(flatten)]
        overrides: Overrides,
    }

    #[test]
    fn every_override_that_a_refusal_names_exists_and_means_that_refusal() {
        let mut flags = 0;
        for kind in RefusalId::ALL {
            let Some(flag) = kind.override_flag() else {
                continue;
            };
            flags += 1;
            let parsed = Only::try_parse_from(["x", flag]).unwrap();
            assert_eq!(parsed.overrides.ids(), [*kind], "{flag}");
        }
        let all = Only::command()
            .get_arguments()
            .filter(|arg| arg.get_id() != "help")
            .count();
        assert_eq!(flags, all, "a flag that overrides nothing");
    }
}
