// SPDX-License-Identifier: Apache-2.0

//! Keeps a repair to the machines and the logins that the user has asked for.

use base::error::ShownError;
use cli::system::may_prompt;
use diagnosis::report::{Assessment, Verdict};
use engine::output::Format;
use engine::{Environment, Options, Scope, command};
use planner::{Refusal, RefusalId, Task};

use super::Repair;
use super::screen::Ending;
use crate::args::{environment, parse_access_flags};
use planner::repair::work_of;

impl Repair {
    /// Returns the exit code if the first step would use machines or logins that the user has not asked for.
    pub(super) async fn check_access(
        &mut self,
        assessment: &Assessment,
    ) -> Result<Option<u8>, ShownError> {
        let Some(step) = assessment.plan.steps.first() else {
            return Ok(None);
        };
        let mut needed = Vec::new();
        if let Some((_, flags)) = self.session.planned(&assessment.plan) {
            needed.push(flags.to_vec());
        } else if assessment.verdict > Verdict::Warning {
            // The question is prepared from the members' files.
            let choices = step.remedy.choices.iter().filter_map(work_of);
            needed.extend(choices.map(|(_, flags)| flags.to_vec()));
        }
        if self.presenter.yes
            && self.has_changed_nothing()
            && !needed.is_empty()
            && let Some(error) = Scope::of(&assessment.observation).cache_doubt()
        {
            return Err(error);
        }
        let Some(refusal) = needed.iter().find_map(|it| self.login_refusal(it)) else {
            return Ok(None);
        };
        let printer = self.environment.printer;
        if self.presenter.format == Format::Text {
            self.print_state(assessment);
            if may_prompt() {
                printer.note("The next step needs a login to the nodes.");
                let action = "log in to them with your ssh settings";
                self.may_log_in =
                    command::ask(printer, action, "ssh", "no login was opened").await?;
            }
        }
        if self.may_log_in {
            return Ok(None);
        }
        printer.error(&refusal.to_error());
        self.session.refusals.push(refusal);
        self.presenter.conclude(&self.reports);
        self.end(assessment, Ending::Stopped).map(Some)
    }

    /// Refuses `flags` if they have `--ssh`, and the user has not selected ssh.
    pub(super) fn login_refusal(&self, flags: &[String]) -> Option<Refusal> {
        let is_selected = self.may_log_in || !self.environment.settings.ssh.is_empty();
        if is_selected || !flags.iter().any(|it| it.starts_with("--ssh ")) {
            return None;
        }
        let options = Options {
            access_flags: flags.to_vec(),
            ..self.environment.options.clone()
        };
        let refusal = Refusal::new(
            RefusalId::NodeUnreachable,
            "the next step needs an ssh login to the nodes, which no flag or settings file asks for",
            "To allow it, run this. Put `USER@` before the host if ssh needs another user.",
        );
        Some(refusal.with_commands([options.command_with_flags(&self.session.answers.arguments())]))
    }

    /// A step can need other flags than the check, such as `--ssh` for a node.
    pub(super) fn with_access(
        &self,
        own: Environment,
        flags: &[String],
    ) -> Result<Environment, ShownError> {
        match self.login_refusal(flags) {
            Some(refusal) => Err(refusal.to_error()),
            None => self.with_given_access(own, flags),
        }
    }

    /// Like [`with_access`](Self::with_access), for flags that the user gave.
    pub(super) fn with_given_access(
        &self,
        mut own: Environment,
        flags: &[String],
    ) -> Result<Environment, ShownError> {
        if flags == own.options.access_flags {
            return Ok(own);
        }
        let mut access = parse_access_flags(flags).map_err(|error| {
            ShownError::usage("the access flags of the step are not understood").caused_by(error)
        })?;
        access.etcd.password = own.settings.login.map(|it| it.password);
        own.options.access_flags = flags.to_vec();
        environment(own.options, access, own.printer)
    }

    /// Shows the doubts that the user settles by confirming `operations`. Returns the refusal that this overrides.
    pub(super) fn show_doubts(
        &self,
        assessment: &Assessment,
        operations: &[Task],
    ) -> Option<RefusalId> {
        if self.presenter.yes {
            return None;
        }
        let (scope, printer) = (Scope::of(&assessment.observation), self.environment.printer);
        if let Some(doubt) = scope.cache_doubt() {
            printer.warning(doubt.message());
        }
        let refusal = scope
            .lock_refusal()
            .filter(|_| operations.contains(&Task::Defrag))?;
        printer.warning(&refusal.sentence);
        Some(refusal.id)
    }
}

#[cfg(test)]
mod tests {
    use cli::output::Printer;
    use diagnosis::testing::world::{Fault, World};
    use planner::repair::RepairProgress;

    use super::super::Answers;
    use super::*;

    #[tokio::test]
    async fn yes_covers_neither_a_new_login_nor_hosts_from_the_cache() {
        let repair = |flag: &str| {
            let access = parse_access_flags(&[flag.to_owned()]).unwrap();
            let progress = RepairProgress {
                yes: true,
                ..RepairProgress::default()
            };
            let (options, printer) = (Options::default(), Printer::new(true, true));
            Repair::new(
                options,
                &access,
                progress,
                Answers::default(),
                Format::Json,
                printer,
            )
            .unwrap()
        };
        let mut observation = World::new(3, &[(1, Fault::Corrupt)]).observe(None);
        observation.access.flags = vec!["--ssh n1".to_owned()];
        let assessment = cluster::assess(observation.clone());
        assert_eq!(
            repair("--ssh n1").check_access(&assessment).await.unwrap(),
            None
        );

        let mut without_ssh = repair("--endpoints 127.0.0.1:1");
        let code = without_ssh.check_access(&assessment).await.unwrap();
        assert_eq!(code, Some(crate::exit::REFUSED));
        let command = without_ssh.session.refusals[0].commands[0].as_str();
        assert_eq!(command, "kubectl etcd-replace repair --ssh n1");
        let environment = without_ssh.environment.clone();
        assert!(
            without_ssh
                .with_access(environment, &observation.access.flags)
                .is_err()
        );

        observation.access.from_cache = Some(observation.taken_at);
        let error = repair("--ssh n1")
            .check_access(&cluster::assess(observation))
            .await
            .unwrap_err();
        assert!(
            error.message().contains("only the member cache"),
            "{error:?}"
        );
    }
}
