// SPDX-License-Identifier: Apache-2.0

//! Compares the log of an unlisted member with the cluster's, before `node` sets that log aside.

use diagnosis::model::{MemberId, Observation};
use diagnosis::recovery::writes_lost_by_force;
use diagnosis::view::ClusterView;
use engine::Context;
use engine::target::Located;
use etcd_files::WalHistory;
use node::Places;

use super::files::{CopyDirectory, read_history};
use super::workspace::Workspace;
use crate::nodes::{self, ReachedNode};

/// The number of writes that only the member `id` has, because `--force-new-cluster` removed it.
/// `None` if the logs could not be read.
pub async fn unreplicated_writes(
    context: &Context,
    observation: &Observation,
    (located, id): (&Located, MemberId),
    own_node: std::rc::Rc<dyn node::MemberManager>,
) -> Option<usize> {
    let copies =
        CopyDirectory::create(&context.options.snapshot_dir(), &context.holder.token).ok()?;
    let machine = nodes::request(context, observation, located).discovered_node();
    let machine = machine.and_then(|node| node.machine.ok());
    let own = read_log(
        context,
        ReachedNode {
            manager: own_node,
            machine,
        },
        &copies,
    )
    .await?;
    let mut lost = None;
    // Only the forced member is certain to have the removal in its log.
    for member in ClusterView::new(observation)
        .voters()
        .filter(|member| member.health.is_healthy())
    {
        let located = nodes::located(member);
        if let Ok(Some(node)) = nodes::reach(
            context,
            &nodes::request(context, observation, &located),
            false,
        )
        .await
            && let Some(log) = read_log(context, node, &copies).await
        {
            lost = lost.max(Some(writes_lost_by_force(&own, &log, id)));
        }
    }
    lost
}

async fn read_log(
    context: &Context,
    node: ReachedNode,
    copies: &CopyDirectory,
) -> Option<WalHistory> {
    let view = node.manager.observe().await.ok()?;
    let places = Places {
        data_dir: view.data.data_dir,
        wal_dir: view.data.wal_dir,
        ..Places::of(&view.settings, "/")
    };
    let container = node.manager.container().await.ok()?;
    let is_container = container.is_some();
    let workspace = Workspace::new(container.or(node.machine)?, is_container, places, "");
    read_history(context, &workspace, copies).await.ok()?
}
