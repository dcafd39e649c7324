// SPDX-License-Identifier: Apache-2.0

use base::shell::quote;
use futures_util::future::LocalBoxFuture;

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::journal::Event;
use crate::node::MemberManager;
use crate::options::Options;
use crate::patience::Patience;
use crate::run::Context;
use crate::state::ReplacementState;

/// How many seconds and times an add is tried again: after a removal the survivors need some seconds
/// until every connection counts as lasting (etcd's HealthInterval is 5 s).
const SECONDS: u32 = 20;

/// Step 9.
pub struct Add;

impl Step for Add {
    fn id(&self) -> StepId {
        StepId::Add
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, _: &Options) -> bool {
        state.entry().is_some() && state.id_to_remove().is_none()
    }

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        options: &Options,
        _: &dyn MemberManager,
    ) -> StepText {
        let learner = state.adds_learner(options);
        StepText {
            effect: format!(
                "adds \"{}\" at {} as a {}, under a new id",
                state.target.name,
                state.target.peer_urls.join(","),
                if learner {
                    "learner, which counts for no quorum until it is in sync"
                } else {
                    "voter"
                }
            ),
            commands: vec![state.etcdctl(&format!(
                "member add {} {}--peer-urls={}",
                quote(&state.target.name),
                if learner { "--learner " } else { "" },
                quote(&state.target.peer_urls.join(","))
            ))],
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
            let learner = context.state.adds_learner(context.options);
            let urls = context.state.target.peer_urls.clone();
            let mut last = None;
            let mut patience = Patience::of(SECONDS);
            while patience.lasts() {
                context.still_ours().await?;
                let endpoint = context.survivor_endpoint()?;
                let answer = match context.cluster.client(&endpoint).await {
                    Ok(client) => client.member_add(urls.clone(), learner).await.map(drop),
                    Err(error) => Err(error),
                };
                // An add whose answer was lost is done when the list shows our URL.
                match context.current_list().await {
                    Ok(list) => {
                        let is_ours = |url: &String| urls.contains(url);
                        let ours = list.iter().find(|m| m.peer_urls.iter().any(is_ours));
                        if let Some(ours) = ours {
                            let id = ours.id;
                            context.journal.write(Event::Added { id, learner })?;
                            return context.look().await;
                        }
                        last = answer.err().map(Into::into);
                    }
                    Err(failure) => last = Some(failure),
                }
                context.pause().await?;
            }
            Err(last.unwrap_or_else(|| {
                StepFailure::failed("the new member is not listed after its add")
            }))
        })
    }
}
