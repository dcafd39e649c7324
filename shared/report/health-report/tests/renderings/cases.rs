// SPDX-License-Identifier: Apache-2.0

//! Builds the observations that `data/cases.yaml` describes.

use std::collections::BTreeMap;

use diagnosis::testing::nodes::cluster_over_ssh;
use diagnosis::testing::{cluster, fail_all_probes};
use etcd_files::Comparison;
use model::{Distribution, Observation, ProbeErrorKind, ReplacedCluster};
use serde::Deserialize;
use serde_json::{Map, Value, json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    like: Option<String>,
    size: Option<usize>,
    #[serde(default)]
    down: BTreeMap<usize, ProbeErrorKind>,
    #[serde(default)]
    set: Map<String, Value>,
}

pub struct Cases(BTreeMap<String, Case>);

impl Cases {
    pub fn load() -> Self {
        Self(serde_saphyr::from_str(include_str!("../data/cases.yaml")).unwrap())
    }

    pub fn observation(&self, name: &str) -> Observation {
        let Some(case) = self.0.get(name) else {
            panic!("add a case named {name} to data/cases.yaml");
        };
        let size = case.size.unwrap_or(3);
        let mut observation = match case.like.as_deref() {
            None => cluster(size),
            Some("ssh") => cluster_over_ssh(size, None),
            Some("kubeadm") => cluster_over_ssh(size, Some(Distribution::Kubeadm)),
            Some(path) if path.ends_with(".json") => {
                serde_json::from_slice(&std::fs::read(format!("../../../{path}")).unwrap()).unwrap()
            }
            Some(other) => self.observation(other),
        };
        for (index, kind) in &case.down {
            fail_all_probes(&mut observation.members[*index], *kind);
        }
        let mut document = json!(observation);
        for (path, value) in &case.set {
            set(&mut document, path, value);
        }
        let mut observation: Observation = serde_json::from_value(document).expect(name);
        // These fields are not part of the JSON.
        if name == "learner-data-differs" {
            let difference = "it lacks 3 keys of the leader".to_owned();
            observation.members[1].learner_data = Some(Comparison::Differs(difference));
        } else if name == "cluster-started-anew" {
            observation.access.replaced_cluster = Some(ReplacedCluster {
                members: 3,
                cache_files: vec!["/home/me/.cache/kubectl-etcd/topology/5c10.json".to_owned()],
            });
        }
        observation
    }
}

fn set(target: &mut Value, path: &str, value: &Value) {
    if path.is_empty() {
        return target.clone_from(value);
    }
    let (key, rest) = path.split_once('/').unwrap_or((path, ""));
    match target {
        Value::Array(items) if key == "*" => {
            for item in items {
                set(item, rest, value);
            }
        }
        Value::Array(items) => {
            let index: usize = key.parse().unwrap();
            items.resize(items.len().max(index + 1), Value::Null);
            set(&mut items[index], rest, value);
        }
        _ => set(&mut target[key], rest, value),
    }
}
