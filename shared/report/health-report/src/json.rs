// SPDX-License-Identifier: Apache-2.0

//! Serializes an assessment without its secrets and log lines.

use diagnosis::report::Assessment;
use etcd_logs::redact_setting;
use model::{EtcdConfig, Probe};
use serde_json::Value;

/// Any serialisable value as indented JSON with a final newline.
pub fn pretty_json<T: serde::Serialize>(value: &T) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default() + "\n"
}

/// Converts the assessment to JSON (docs/reference/json.md) without passwords and log lines. The
/// findings' evidence has the lines that matter.
pub(crate) fn to_json(assessment: &Assessment) -> Value {
    // Only maps with non-text keys cannot be written, and there are none.
    serde_json::to_value(redacted(assessment.clone())).unwrap_or(Value::Null)
}

/// The assessment without log lines and passwords.
pub(crate) fn redacted(mut assessment: Assessment) -> Assessment {
    for member in &mut assessment.observation.members {
        let Some(process) = &mut member.process else {
            continue;
        };
        hide_secrets(&mut process.config);
        if let Probe::Answered { value, .. } = &mut process.log {
            value.lines = Vec::new();
        }
    }
    for folder in &mut assessment.observation.manifest_folders {
        for file in &mut folder.files {
            file.config.iter_mut().for_each(hide_secrets);
        }
    }
    assessment
}

/// Masks secrets, because the settings include every `ETCD_*` variable of the process.
fn hide_secrets(config: &mut EtcdConfig) {
    for (name, value) in &mut config.flags {
        *value = redact_setting(name, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use diagnosis::rules::assess;
    use diagnosis::testing::{cluster, member_mut};
    use model::{ManifestFile, ManifestFolder};

    #[test]
    fn no_password_of_a_process_or_a_manifest_is_printed() {
        let config = EtcdConfig::from_command(
            ["etcd", "--name=a", "--discovery-password", "hunter2"],
            [
                "ETCD_ROOT_PASSWORD=hunter2",
                "ETCD_INITIAL_CLUSTER_TOKEN=t",
                "ETCD_DISCOVERY_PROXY=http://me:hunter2@proxy",
            ],
        );
        let mut observation = cluster(3);
        let process = member_mut(&mut observation, 1).process.as_mut();
        process.unwrap().config = config.clone();
        let file = ManifestFile {
            name: "etcd.yaml".to_owned(),
            config: Some(config),
            ..ManifestFile::default()
        };
        observation.manifest_folders = vec![ManifestFolder {
            files: vec![file],
            ..ManifestFolder::default()
        }];
        let printed = pretty_json(&to_json(&assess(observation)));
        assert!(!printed.contains("hunter2"), "{printed}");
        for shown in [
            r#""initial-cluster-token": "t""#,
            r#""discovery-password": "[removed]""#,
        ] {
            assert_eq!(printed.matches(shown).count(), 2, "{printed}");
        }
    }
}
