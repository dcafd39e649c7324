// SPDX-License-Identifier: Apache-2.0

//! Renders an assessment in the formats of `kubectl get componentstatus`.

use diagnosis::report::{Assessment, MemberAssessment, MemberHealth};
use serde_json::{Value, json};

use super::table::table;

/// Renders the table of the deprecated `kubectl get componentstatus`. It names the members, which
/// Kubernetes only numbers (kubernetes pkg/registry/core/componentstatus).
pub(crate) fn component_status_table(assessment: &Assessment, headers: bool) -> String {
    let names: &[&str] = &["NAME", "STATUS", "MESSAGE", "ERROR"];
    let mut rows = Vec::new();
    for member in &assessment.members {
        let condition = Condition::for_member(assessment, member);
        let status = match condition.status {
            "True" => "Healthy",
            "False" => "Unhealthy",
            other => other,
        };
        rows.push(vec![
            name(member),
            status.to_owned(),
            condition.message,
            condition.error,
        ]);
    }
    table(headers.then_some(names), &rows)
}

/// Renders the list that `kubectl get componentstatus -o json` prints.
pub(crate) fn component_status_list(assessment: &Assessment) -> Value {
    let items = Vec::from_iter(assessment.members.iter().map(|member| {
        let condition = Condition::for_member(assessment, member);
        let mut condition_json = json!({
            "type": "Healthy",
            "status": condition.status,
            "message": condition.message,
        });
        if !condition.error.is_empty() {
            condition_json["error"] = json!(condition.error);
        }
        json!({
            "apiVersion": "v1",
            "kind": "ComponentStatus",
            "metadata": { "name": name(member) },
            "conditions": [condition_json],
        })
    }));
    json!({ "apiVersion": "v1", "kind": "List", "metadata": {}, "items": items })
}

/// Returns a name that contains "etcd", because scripts search for that.
fn name(member: &MemberAssessment) -> String {
    if member.label.contains("etcd") {
        member.label.clone()
    } else {
        format!("etcd-{}", member.label)
    }
}

struct Condition {
    status: &'static str,
    message: String,
    error: String,
}

impl Condition {
    /// Maps the member's health to the `Healthy` condition of a Kubernetes `ComponentStatus`.
    fn for_member(assessment: &Assessment, member: &MemberAssessment) -> Self {
        let reason = member.health.reason().unwrap_or_default();
        // Use the member's first finding, or else the reason why it is unhealthy.
        let finding = assessment.findings.iter().find(|finding| {
            matches!(&finding.subject, diagnosis::report::Subject::Member { id, name }
                if *id == member.id && *name == member.label)
        });
        let explanation = finding.map_or_else(
            || reason.to_owned(),
            |finding| format!("{}: {}", finding.title, finding.cause),
        );
        match member.health {
            MemberHealth::Healthy => Self {
                status: "True",
                message: "{\"health\":\"true\"}".to_owned(),
                error: String::new(),
            },
            MemberHealth::Unhealthy { .. } => Self {
                status: "False",
                message: "{\"health\":\"false\"}".to_owned(),
                error: explanation,
            },
            MemberHealth::Unknown { .. } => Self {
                status: "Unknown",
                message: String::new(),
                error: explanation,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use diagnosis::rules::assess;
    use diagnosis::testing::{cluster, fail_all_probes, member_mut};
    use model::ProbeErrorKind;

    /// Assesses a cluster with one healthy, one unhealthy and one unknown member.
    fn mixed_assessment() -> Assessment {
        let mut observation = cluster(3);
        fail_all_probes(member_mut(&mut observation, 2), ProbeErrorKind::Refused);
        let lost = member_mut(&mut observation, 3);
        fail_all_probes(lost, ProbeErrorKind::DialTimeout);
        lost.process = None;
        // Most clusters name members after their nodes.
        lost.label = "cp3".to_owned();
        assess(observation)
    }

    #[test]
    fn the_table_has_the_columns_and_words_of_kubectl() {
        let table = component_status_table(&mixed_assessment(), true);
        let lines: Vec<Vec<&str>> = table
            .lines()
            .map(|line| line.split_whitespace().collect())
            .collect();
        assert_eq!(lines[0], ["NAME", "STATUS", "MESSAGE", "ERROR"]);
        assert_eq!(lines[1], ["etcd-n1", "Healthy", "{\"health\":\"true\"}"]);
        assert_eq!(
            lines[2][..3],
            ["etcd-n2", "Unhealthy", "{\"health\":\"false\"}"]
        );
        assert!(lines[2].len() > 3, "it says why: {table}");
        assert_eq!(lines[3][..2], ["etcd-cp3", "Unknown"]);
        let without_headers = component_status_table(&mixed_assessment(), false);
        assert!(without_headers.starts_with("etcd-n1 "), "{without_headers}");
    }

    #[test]
    fn the_list_parses_as_kubernetes_component_statuses() {
        let list = component_status_list(&mixed_assessment());
        assert_eq!(list["kind"], "List");
        let parsed: Vec<k8s_openapi::api::core::v1::ComponentStatus> =
            serde_json::from_value(list["items"].clone()).unwrap();
        let conditions: Vec<(String, String, bool)> = parsed
            .into_iter()
            .map(|item| {
                let condition = item.conditions.unwrap().remove(0);
                assert_eq!(condition.type_, "Healthy");
                let has_error = condition.error.is_some_and(|error| !error.is_empty());
                (item.metadata.name.unwrap(), condition.status, has_error)
            })
            .collect();
        let expected =
            |name: &str, status: &str, has_error| (name.to_owned(), status.to_owned(), has_error);
        assert_eq!(
            conditions,
            [
                expected("etcd-n1", "True", false),
                expected("etcd-n2", "False", true),
                expected("etcd-cp3", "Unknown", true),
            ]
        );
    }
}
