// SPDX-License-Identifier: Apache-2.0

//! The flags with which the operator answers the questions of `repair`.

use clap::Args;
use operations::recover;
use planner::RefusalId;
use planner::repair::Answers;

use crate::args::{ProgramArgs, node_directory};

const HEADING: &str = "Answers (a repair that stops prints the command for each)";

#[derive(Args, Clone)]
pub struct AnswerArgs {
    /// Keep the data of this member if the members' data differs. A loss that shows only later stops the repair again
    #[arg(long, value_name = "MEMBER", help_heading = HEADING)]
    pub keep: Option<String>,
    /// Add this member again, which was removed from the cluster (repeatable)
    #[arg(long, value_name = "MEMBER", help_heading = HEADING)]
    pub rejoin: Vec<String>,
    /// Declare that this member's machine will never start with its data again (repeatable)
    #[arg(long, value_name = "MEMBER", help_heading = HEADING)]
    pub destroyed: Vec<String>,
    /// State that etcd's authentication was off, if a salvage cannot read that from the files
    #[arg(long, help_heading = HEADING)]
    pub auth_was_off: bool,
    /// Move the old data of a replaced member to this directory on another disk of its node
    #[arg(long, value_name = "DIRECTORY", value_parser = node_directory, help_heading = HEADING)]
    pub aside_dir: Option<String>,
    #[command(flatten)]
    pub programs: ProgramArgs,
}

impl AnswerArgs {
    pub fn with_overrides(self, overridden: Vec<RefusalId>) -> Answers {
        Answers {
            keep: self.keep,
            rejoin: self.rejoin,
            destroyed: self.destroyed,
            auth_was_off: self.auth_was_off,
            aside_dir: self.aside_dir,
            etcdutl: self.programs.etcdutl,
            etcd_binary: self.programs.etcd_binary,
            overridden,
        }
    }
}

/// The flags of `recover` that the answers stand for.
pub fn for_recovery(answers: &Answers) -> recover::Choices {
    recover::Choices {
        destroyed: answers.destroyed.clone(),
        auth_was_off: answers.auth_was_off,
        etcdutl: answers.etcdutl.clone(),
        etcd_binary: answers.etcd_binary.clone(),
        ..recover::Choices::default()
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;
    use crate::overrides::Overrides;

    #[test]
    fn a_printed_answer_is_read_back_whole() {
        let mut overridden = planner::repair::OVERRIDES.to_vec();
        overridden.sort();
        let answers = Answers {
            keep: Some("it's a name".to_owned()),
            rejoin: vec!["n1".to_owned(), "n3".to_owned()],
            destroyed: vec!["n4".to_owned()],
            auth_was_off: true,
            aside_dir: Some("/mnt/old data".to_owned()),
            etcdutl: Some(env!("CARGO").into()),
            etcd_binary: Some(env!("CARGO").into()),
            overridden,
        };
        let words = shlex::split(&format!("x {}", answers.arguments())).unwrap();
        let matches = crate::app::command().try_get_matches_from(words).unwrap();
        let (_, matches) = matches.subcommand().unwrap();
        let overridden = Overrides::from_arg_matches(matches).unwrap().given;
        assert_eq!(
            AnswerArgs::from_arg_matches(matches)
                .unwrap()
                .with_overrides(overridden),
            answers
        );
    }

    #[test]
    fn no_override_of_repair_gives_up_data() {
        for flag in [
            "--even-if-more-data",
            "--even-if-unchecked",
            "--even-if-not-compared",
            "--even-if-healthy",
            "--even-if-other-cluster",
        ] {
            assert!(
                crate::app::command()
                    .try_get_matches_from(["x", "repair", flag])
                    .is_err(),
                "{flag}"
            );
        }
    }
}
