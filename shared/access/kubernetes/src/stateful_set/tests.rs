// SPDX-License-Identifier: Apache-2.0

use k8s_openapi::api::core::v1::Pod;
use model::{Exclusion, PodControl, ProcessState, StatefulSetFacts};
use serde_json::{Value, json};

use super::facts::{BITNAMI_STOP_HOOK, from_objects};
use crate::EtcdPod;
use crate::model::pod::resolved_pod;
use crate::model::references::{References, Source};

/// A pod as etcd-replace leaves it while its member is stopped. Later releases must recognize it.
fn stopped_pod() -> Value {
    serde_json::from_str(include_str!("stopped-pod-v1.json")).unwrap()
}

fn with_container(changes: &Value) -> Value {
    let mut pod = stopped_pod();
    for (field, value) in changes.as_object().unwrap() {
        pod["spec"]["containers"][0][field] = value.clone();
    }
    pod
}

fn parse(pod: &Value) -> (Pod, EtcdPod) {
    let pod = serde_json::from_str(&pod.to_string()).unwrap();
    let values = [("NAME".to_owned(), "from-map".to_owned())].into();
    let etcd = resolved_pod(
        &pod,
        &References([(Source::ConfigMap("readable".to_owned()), values)].into()),
    )
    .unwrap();
    (pod, etcd)
}

fn facts(set: &Value, pod: &Value) -> StatefulSetFacts {
    let (pod, etcd) = parse(pod);
    from_objects(
        set,
        &json!({"metadata": {"name": "peers"}}),
        &[pod],
        &[etcd],
    )
}

#[test]
fn a_value_is_resolved_or_left_out() {
    let config = parse(&stopped_pod()).1.process.config;
    assert_eq!(
        config.get("initial-advertise-peer-urls"),
        Some("http://etcd-0.peers:2380")
    );

    let changes = json!({
        "envFrom": [{"prefix": "ETCD_", "configMapRef": {"name": "readable"}}, {"secretRef": {"name": "denied"}}],
        "env": [
            {"name": "ETCD_WAL_DIR", "value": "$(LATER)"},
            {"name": "LATER", "value": "/wal"},
            {"name": "SERVICE", "valueFrom": {"secretKeyRef": {"name": "denied", "key": "service"}}},
            {"name": "ETCD_ROOT_PASSWORD", "value": "s3cret"},
        ],
    });
    let etcd = parse(&with_container(&changes)).1;
    assert!(!format!("{etcd:?}").contains("s3cret"));
    assert_eq!(
        Vec::from_iter(etcd.process.config.flags.values()),
        ["/data", "from-map"]
    );
    assert_eq!(
        etcd.process.pod.unwrap().unknown_settings,
        [
            "initial-advertise-peer-urls",
            "wal-dir",
            "the variables in Secret denied"
        ]
    );
}

#[test]
fn crashes_count_only_since_the_last_repair() {
    let stopped = parse(&stopped_pod()).1;
    assert_eq!(
        (
            stopped.control(),
            stopped.process.state,
            stopped.process.image.as_deref()
        ),
        (PodControl::Stopped, ProcessState::Exited, Some("etcd:3.5"))
    );

    let mut pod = with_container(&json!({"image": "etcd:3.5"}));
    let waiting = parse(&pod).1;
    assert_eq!(
        (waiting.control(), waiting.process.exit_code),
        (PodControl::Starting, None)
    );
    assert_eq!(
        waiting.process.replica().unwrap().starts_at,
        "2027-01-01T00:02:40Z".parse().ok()
    );

    pod["status"]["containerStatuses"][0]["restartCount"] = json!(7);
    let process = parse(&pod).1.process;
    assert_eq!(
        (process.state, process.restart_count, process.exit_code),
        (ProcessState::Restarting, Some(1), Some(2))
    );
}

#[test]
fn pods_that_change_their_own_data_are_excluded() {
    let exclusion = |changes| facts(&json!({}), &with_container(&changes)).exclusion;
    let hook =
        |command| json!({"lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", command]}}}});
    let script = |text| json!({"command": ["sh", "-c", text]});
    for changes in [
        json!({}),
        hook("sleep 5"),
        script("DIR=/data\nexec etcd --data-dir ${DIR}"),
    ] {
        assert_eq!(exclusion(changes), None);
    }
    for changes in [
        json!({"env": [{"name": "ETCD_DISASTER_RECOVERY", "value": "yes"}]}),
        script("etcdutl snapshot  restore /backup; etcd"),
    ] {
        assert!(matches!(
            exclusion(changes),
            Some(Exclusion::RestoresItself(_))
        ));
    }
    for changes in [
        hook(BITNAMI_STOP_HOOK),
        script("rm -r /data/member; etcd --data-dir=/data"),
        json!({"env": []}),
        json!({"volumeMounts": []}),
        json!({"args": ["--config-file=/etcd.yaml"]}),
    ] {
        assert!(
            matches!(exclusion(changes.clone()), Some(Exclusion::Unsupported(_))),
            "{changes}"
        );
    }
}

#[test]
fn a_partition_pauses_a_rollout() {
    let mut set = json!({"metadata": {"name": "etcd"}, "spec": {"replicas": 2}, "status": {"updateRevision": "new"}});
    let found = facts(&set, &stopped_pod());
    assert!(found.is_rolling_out);
    assert_eq!(found.missing_pods, ["etcd-1"]);
    assert_eq!(found.unpublished_service.unwrap(), "peers");
    set["spec"]["updateStrategy"] = json!({"rollingUpdate": {"partition": 2}});
    assert!(!facts(&set, &stopped_pod()).is_rolling_out);
}

#[test]
fn a_start_that_the_kubelet_cannot_make_shows_its_reason() {
    let mut pod = with_container(&json!({"image": "etcd:3.5"}));
    let waiting = json!({"waiting": {"reason": "ImagePullBackOff", "message": "not found"}});
    pod["status"]["containerStatuses"][0]["state"] = waiting;
    let etcd = parse(&pod).1;
    assert_eq!(etcd.control(), PodControl::Starting);
    assert_eq!(etcd.process.state_text, "ImagePullBackOff");
    assert_eq!(etcd.process.error.unwrap(), "not found");
}

#[test]
fn a_configuration_file_of_bitnamis_script_is_refused() {
    let is_refused = |variable: &str, volume: Value| {
        let mut pod = with_container(&json!({
            "command": null,
            "args": null,
            "env": [{"name": "ETCD_DATA_DIR", "value": "/bitnami/etcd/data"}, {"name": variable, "value": "1"}],
            "volumeMounts": [{"name": "data", "mountPath": "/bitnami/etcd"}, {"name": "conf", "mountPath": "/opt/bitnami/etcd/conf/"}],
        }));
        pod["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        facts(&json!({}), &pod).exclusion.is_some()
    };
    let empty = json!({"name": "conf", "emptyDir": {}});
    assert!(!is_refused("OTHER", empty.clone()));
    assert!(is_refused("ETCD_CFG_SNAPSHOT_COUNT", empty));
    assert!(is_refused(
        "OTHER",
        json!({"name": "conf", "configMap": {"name": "etcd"}})
    ));
}
