// SPDX-License-Identifier: Apache-2.0

//! Declares and parses the override flags. A refusal is a failed safety check that stops an operation. Each
//! flag skips one of them, and there is no flag for all.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, Error, FromArgMatches};
use planner::RefusalId::{self, *};

/// Returns the flags of those `refusals` that can be overridden.
pub fn flags(refusals: &[RefusalId]) -> Vec<Arg> {
    let flag = |id: &RefusalId| {
        let flag = Arg::new(id.as_str()).long(id.override_flag()?.strip_prefix("--")?);
        let flag = flag.action(ArgAction::SetTrue).help(help(*id)?);
        // `node` and `resume` share the full list, but only a resumed `defrag`, `restart` or `recover` can use these.
        let flag = flag.hide(
            matches!(
                id,
                NoMemory | NoSnapshot | StartUnchecked | BackupDoesNotFit
            ) && refusals == RefusalId::ALL,
        );
        Some(flag.help_heading("Overrides (each for exactly one refusal)"))
    };
    refusals.iter().filter_map(flag).collect()
}

#[rustfmt::skip]
fn help(id: RefusalId) -> Option<&'static str> {
    Some(match id {
        TargetHealthy => "Replace a member that answers and is not known to be broken",
        ProcessPaused => "Replace a member whose process is only paused",
        MoreDataThanHere => "Set the member's data aside although it may hold writes that the cluster lacks, whether it runs or not",
        NotTheMember => "Set the member's data aside although it belongs to a cluster of other machines",
        WouldFail => "Continue although the member fails for a reason that new data does not fix, or a backup does not fit the cluster's settings",
        BackupDoesNotFit => "Restore a backup although the API servers cannot decrypt its values",
        ImageVersionUnknown => "Continue although the image's etcd version could not be read",
        HashUnknown => "Continue although the survivors' data could not be compared",
        VoterBesideOne => "Add a learner beside a single voter although this version of etcd may not store its promotion everywhere",
        UnsafeRemoval => "Remove the member although etcd 3.6.0 to 3.6.3 can panic at the next restart",
        NoRoom => "Continue although disk space is low for the new data",
        StartUnchecked => "Start a member although nothing shows that its data fits the cluster",
        NoSnapshot => "Clear a NOSPACE alarm although no snapshot can be taken first",
        NoLock => "Interrupt a member during an alarm although nothing keeps another operator from doing so too",
        NoMemory => "Raise the quota although a member has too little memory for it",
        ReferringContainers => "Continue although other containers refer to this one",
        HeldByAService => "Continue although the container runs in the foreground and a service may manage it",
        ComposeProject => "Continue although the container belongs to a Compose project",
        CertificateAddress => "Continue although the member's certificate is expired, lacks its address or is from another CA",
        _ => return None,
    })
}

/// Each command declares its own [`flags`].
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    pub given: Vec<RefusalId>,
    pub declared: Vec<RefusalId>,
}

impl FromArgMatches for Overrides {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut overrides = Self::default();
        for &id in RefusalId::ALL {
            if let Ok(Some(&is_given)) = matches.try_get_one::<bool>(id.as_str()) {
                overrides.declared.push(id);
                overrides.given.extend(is_given.then_some(id));
            }
        }
        Ok(overrides)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|given| *self = given)
    }
}

/// Adds no flags, because each command selects its own with [`flags`].
impl Args for Overrides {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_advises_only_an_override_of_the_running_command() {
        let hints = |command: &str, id| {
            let matches = crate::app::command().try_get_matches_from(["x", command]);
            let overrides = Overrides::from_arg_matches(matches.unwrap().subcommand().unwrap().1);
            let options = engine::Options {
                declared_overrides: overrides.unwrap().declared,
                ..engine::Options::default()
            };
            let refusal = planner::Refusal::new(id, "a fault", "Correct it.");
            options.error_of(&refusal).hints().join(" ")
        };
        assert!(hints("recover", HashUnknown).contains("`--even-if-not-compared`"));
        assert!(!hints("repair", HashUnknown).contains("--even-if"));
        assert!(!hints("defrag", CertificateAddress).contains("--even-if"));
    }

    #[test]
    fn each_override_flag_parses_to_its_refusal() {
        for command in ["node", "plan", "resume"] {
            for id in RefusalId::ALL
                .iter()
                .filter(|id| id.override_flag().is_some())
            {
                let flag = id.override_flag().unwrap();
                let words = ["x", command, "n1", "--no-learner", "--wait=1s", flag];
                let matches = crate::app::command().try_get_matches_from(words).unwrap();
                let given = Overrides::from_arg_matches(matches.subcommand().unwrap().1);
                assert_eq!(given.unwrap().given, [*id]);
            }
        }
    }
}
