// SPDX-License-Identifier: Apache-2.0

//! Names the limits that may explain a finding, and where they are set.

use etcd_logs::sanitize;
use model::Resource::{self, Cpu, Io, Memory};

use super::ClusterView;
use super::family::{bottlenecks, disk, process, reachability};
use crate::report::Finding;

const RESOURCES: &[(&str, &[Resource])] = &[
    (process::OOM.id, &[Memory]),
    (bottlenecks::PAGING.id, &[Memory]),
    (bottlenecks::CPU_LIMIT.id, &[Cpu]),
    (bottlenecks::IO_LIMIT.id, &[Io]),
    (disk::SLOW.id, &[Cpu, Io]),
    (disk::COMMIT_SLOW.id, &[Cpu, Io]),
    (reachability::NO_ANSWER.id, &[Cpu, Memory, Io]),
];

pub(super) fn name_limits(view: &ClusterView<'_>, finding: &mut Finding) {
    let entry = |id: &crate::report::FindingId| RESOURCES.iter().find(|(rule, _)| id == rule);
    let resources = entry(&finding.id).or_else(|| finding.symptoms.iter().find_map(entry));
    let member = view
        .members
        .iter()
        .find(|it| it.subject() == finding.subject);
    let Some((member, (_, resources))) = member.zip(resources) else {
        return;
    };
    let configured = member
        .observed
        .process
        .iter()
        .flat_map(|it| &it.setup.limits);
    let node = member.observed.measurement.iter().flat_map(|it| &it.node);
    let all = configured.chain(node.clone().flat_map(|it| &it.memory_limits));
    let mut limits = Vec::from_iter(
        all.filter(|it| resources.contains(&it.resource))
            .map(|it| format!("{} in {}", it.setting, it.source)),
    );
    if resources.contains(&Io) && finding.id != bottlenecks::IO_LIMIT.id {
        limits.extend(
            node.flat_map(|it| &it.io_limits)
                .map(|it| format!("{} in {}", it.setting, it.file)),
        );
    }
    if !limits.is_empty() {
        if finding.id == reachability::NO_ANSWER.id {
            finding.remedy.text += " Check its limits too, which a check with `--ssh` measures.";
        }
        finding.cause += &format!("; it runs with {}", sanitize(&limits.join(", and ")));
    }
}
