// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::{Assessment, MemberAssessment, MemberHealth};
use serde_json::{Value, json};

use super::table::table;

/// Renders the table of the deprecated `kubectl get componentstatus`. It names the members, which
/// Kubernetes only numbers (kubernetes pkg/registry/core/componentstatus).
pub(crate) fn component_status_table(assessment: &Assessment, headers: bool) -> String {
    let names: &[&str] = &["NAME", "STATUS", "MESSAGE", "ERROR"];
    let rows: Vec<Vec<String>> = assessment
        .members
        .iter()
        .map(|member| {
            let condition = Condition::of(assessment, member);
            let status = match condition.status {
                "True" => "Healthy",
                "False" => "Unhealthy",
                other => other,
            };
            vec![
                name(member),
                status.to_owned(),
                condition.message,
                condition.error,
            ]
        })
        .collect();
    table(headers.then_some(names), &rows)
}

/// Renders the list that `kubectl get componentstatus -o json` prints.
pub(crate) fn component_status_list(assessment: &Assessment) -> Value {
    let items: Vec<Value> = assessment
        .members
        .iter()
        .map(|member| {
            let condition = Condition::of(assessment, member);
            let mut written = json!({
                "type": "Healthy",
                "status": condition.status,
                "message": condition.message,
            });
            if !condition.error.is_empty() {
                written["error"] = json!(condition.error);
            }
            json!({
                "apiVersion": "v1",
                "kind": "ComponentStatus",
                "metadata": { "name": name(member) },
                "conditions": [written],
            })
        })
        .collect();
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
    fn of(assessment: &Assessment, member: &MemberAssessment) -> Self {
        let reason = member.health.reason().unwrap_or_default();
        // Use the member's first finding, or else the reason why it is unhealthy.
        let finding = assessment.findings.iter().find(|finding| {
            matches!(&finding.subject, diagnosis::model::Subject::Member { id, name }
                if *id == member.id && *name == member.label)
        });
        let why = finding.map_or_else(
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
                error: why,
            },
            MemberHealth::Unknown { .. } => Self {
                status: "Unknown",
                message: String::new(),
                error: why,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use diagnosis::model::ProbeErrorKind;
    use diagnosis::rules::assess;
    use diagnosis::testing::{at, cluster, silence};

    /// One that answers, one that is down, one of which nothing is known.
    fn seen() -> Assessment {
        let mut observation = cluster(3);
        silence(at(&mut observation, 2), ProbeErrorKind::Refused);
        let lost = at(&mut observation, 3);
        silence(lost, ProbeErrorKind::DialTimeout);
        lost.process = None;
        // Most clusters name members after their nodes.
        lost.label = "cp3".to_owned();
        assess(observation)
    }

    #[test]
    fn the_table_has_the_columns_and_words_of_kubectl() {
        let table = component_status_table(&seen(), true);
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
        let bare = component_status_table(&seen(), false);
        assert!(bare.starts_with("etcd-n1 "), "{bare}");
    }

    #[test]
    fn the_list_is_read_as_kubectls_own() {
        let list = component_status_list(&seen());
        assert_eq!(list["kind"], "List");
        let read: Vec<k8s_openapi::api::core::v1::ComponentStatus> =
            serde_json::from_value(list["items"].clone()).unwrap();
        let said: Vec<(String, String, bool)> = read
            .into_iter()
            .map(|item| {
                let condition = item.conditions.unwrap().remove(0);
                assert_eq!(condition.type_, "Healthy");
                let has_error = condition.error.is_some_and(|error| !error.is_empty());
                (item.metadata.name.unwrap(), condition.status, has_error)
            })
            .collect();
        let of =
            |name: &str, status: &str, has_error| (name.to_owned(), status.to_owned(), has_error);
        assert_eq!(
            said,
            [
                of("etcd-n1", "True", false),
                of("etcd-n2", "False", true),
                of("etcd-cp3", "Unknown", true),
            ]
        );
    }
}
