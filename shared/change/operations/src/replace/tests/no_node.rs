// SPDX-License-Identifier: Apache-2.0
//! A stand-in for a member's node, for the tests of plans. A plan never acts on a node.

use member_manager::quota::{Direction, QuotaChange, QuotaPlan};
use member_manager::view::{Leftover, NodeView};
use member_manager::{
    DataAccess, JoinSettings, MemberData, MemberDefinition, MemberManager, NodeError, NodeStep,
};

pub struct NoNode;

macro_rules! manager_that_cannot {
    ($($name:ident($($argument:ty),*) -> $result:ty;)*) => {
        #[async_trait::async_trait(?Send)]
        impl MemberManager for NoNode {
            fn description(&self) -> String {
                "no node".to_owned()
            }

            fn set_run_id(&mut self, _: &str) {}

            fn clear_cache(&self) {}

            fn manual_commands(&self, _: NodeStep<'_>) -> Vec<String> {
                Vec::new()
            }

            $(async fn $name(&self, $(_: $argument),*) -> Result<$result, NodeError> {
                unreachable!("a plan has used the node")
            })*
        }
    };
}

manager_that_cannot! {
    observe() -> NodeView;
    definition(&JoinSettings) -> MemberDefinition;
    member_data(DataAccess) -> Option<MemberData<'_>>;
    release() -> ();
    stop() -> ();
    write_join_settings(&JoinSettings, &str) -> ();
    start(&MemberDefinition) -> ();
    restore(&MemberDefinition) -> ();
    halt() -> ();
    restart() -> ();
    plan_quota(u64) -> QuotaPlan;
    change_quota(&QuotaChange, Direction) -> ();
    log(u32) -> Vec<String>;
    leftovers() -> Vec<Leftover>;
}
