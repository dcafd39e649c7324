// SPDX-License-Identifier: Apache-2.0

//! The objects of each shape of StatefulSet. All but one meet the `restricted` Pod Security level.

use serde_json::{Value, json};

use super::StatefulSet;

pub(super) const STAND_IN_IMAGE: &str = "localhost/bitnami-stand-in:lab";
pub(super) const STOP_HOOK: &str = "/opt/bitnami/scripts/etcd/prestop.sh";
/// [`Output`](crate::Output) fails a test in which a plugin prints this.
pub(super) const PASSWORD: &str = "s3cret";

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// No shell, a separate WAL directory, and variables from an annotation and a ConfigMap.
    Plain,
    /// The same with client and peer certificates, and the data in a `subPath`.
    Tls,
    /// Like `Plain`, with a small quota and a liveness probe that fails during an alarm.
    Quota,
    /// A stand-in for Bitnami's charts 6 to 10, with authentication.
    Chart9,
    /// A stand-in for Bitnami's charts 11 and 12, with authentication.
    Chart12,
    /// Like `Plain`, with a host path in place of a claim. It needs the `privileged` level.
    HostPath,
    /// Like `Plain` with Karmada's addresses: only the Service for clients, and no flag for the peer URL.
    Karmada,
    /// Like `Tls`, with the label and the authentication of the chart kamaji-etcd.
    Kamaji,
}

impl Shape {
    pub(super) fn has_tls(self) -> bool {
        matches!(self, Self::Tls | Self::Kamaji)
    }

    pub(super) fn is_stand_in(self) -> bool {
        matches!(self, Self::Chart9 | Self::Chart12)
    }
}

fn append(list: &mut Value, items: impl IntoIterator<Item = Value>) {
    *list = list
        .as_array()
        .into_iter()
        .flatten()
        .cloned()
        .chain(items)
        .collect();
}

impl StatefulSet<'_> {
    pub(super) fn objects(&self, secret: &Value) -> Value {
        let (namespace, labels, metadata) = (
            &self.namespace,
            json!({"app": if self.shape == Shape::Kamaji { "kamaji-etcd" } else { "etcd" }}),
            json!({"name": "etcd"}),
        );
        let peers = Vec::from_iter(
            (0..self.replicas).map(|it| format!("etcd-{it}={}", self.url(it, 2380))),
        );
        let level = if self.shape == Shape::HostPath {
            "privileged"
        } else {
            "restricted"
        };
        let mut objects = json!([
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {
                "name": namespace,
                "labels": {"pod-security.kubernetes.io/enforce": level},
            }},
            {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": secret},
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"ETCD_INITIAL_CLUSTER": peers.join(",")}},
            {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {
                "clusterIP": "None",
                "publishNotReadyAddresses": true,
                "selector": labels,
                "ports": [{"port": 2379}],
            }},
        ]);
        append(
            &mut objects,
            (0..self.replicas).map(|member| self.persistent_volume(member)),
        );
        let mut set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": {
            "serviceName": "etcd",
            "replicas": self.replicas,
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels, "annotations": {"service": "etcd"}}, "spec": {
                "terminationGracePeriodSeconds": 10,
                "securityContext": {"runAsUser": 1001, "fsGroup": 1001, "runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
                "containers": [self.container()],
                "volumes": [{"name": "secret", "secret": {"secretName": "etcd"}}, {"name": "scratch", "emptyDir": {}}],
            }},
            "volumeClaimTemplates": [{
                "metadata": {"name": "data"},
                "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
            }],
        }});
        if self.shape == Shape::HostPath {
            let pod = &mut set["spec"]["template"]["spec"];
            append(
                &mut pod["volumes"],
                [json!({"name": "data", "hostPath": {"path": self.node_path(0)}})],
            );
            pod["securityContext"] = json!({});
            set["spec"]["volumeClaimTemplates"] = json!([]);
        }
        append(&mut objects, [set]);
        json!({"apiVersion": "v1", "kind": "List", "items": objects})
    }

    /// The PersistentVolume of a member, for which `Self::volume` must exist.
    pub fn persistent_volume(&self, member: usize) -> Value {
        let node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [self.node_of(member).name]});
        let metadata = json!({"name": format!("{}-{member}", self.namespace)});
        json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": {
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteOnce"],
            "claimRef": {"namespace": self.namespace, "name": format!("data-etcd-{member}")},
            "local": {"path": self.node_path(member)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [node]}]}},
        }})
    }

    fn settings(&self) -> Vec<String> {
        let (scheme, host) = (
            self.scheme(),
            format!("$(POD).$(SERVICE).{}.svc.cluster.local", self.namespace),
        );
        let mut settings = vec![
            "name=$(POD)".to_owned(),
            format!("advertise-client-urls={scheme}://{host}:2379"),
            format!("initial-advertise-peer-urls={scheme}://{host}:2380"),
            format!("listen-client-urls={scheme}://0.0.0.0:2379"),
            format!("listen-peer-urls={scheme}://0.0.0.0:2380"),
            "listen-metrics-urls=http://0.0.0.0:8080".to_owned(),
            "heartbeat-interval=200".to_owned(),
            "election-timeout=2000".to_owned(),
        ];
        let own: &[&str] = match self.shape {
            Shape::Plain | Shape::Tls | Shape::HostPath | Shape::Karmada | Shape::Kamaji => &[
                "data-dir=/data",
                "wal-dir=/data/wal",
                "initial-cluster-state=new",
            ],
            Shape::Quota => &["data-dir=/data", "quota-backend-bytes=8000000"],
            Shape::Chart9 => &[
                "data-dir=/bitnami/etcd/data",
                "bcrypt-cost=4",
                "initial-cluster-state=new",
            ],
            Shape::Chart12 => &[
                "data-dir=/bitnami/etcd/data",
                "bcrypt-cost=4",
                "root-password-file=/secret/password",
            ],
        };
        settings.extend(own.iter().map(|it| (*it).to_owned()));
        if self.shape == Shape::Karmada {
            settings.retain(|it| !it.contains("advertise"));
            settings.push(format!(
                "advertise-client-urls=http://etcd.{}.svc.cluster.local:2379",
                self.namespace
            ));
        }
        if self.shape.has_tls() {
            for setting in [
                "client-cert-auth=true",
                "trusted-ca-file=/secret/ca",
                "cert-file=/secret/cert",
                "key-file=/secret/key",
            ] {
                settings.extend([setting.to_owned(), format!("peer-{setting}")]);
            }
        }
        settings
    }

    fn container(&self) -> Value {
        let field =
            |name, path| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
        let probe = |path| json!({"httpGet": {"path": path, "port": 8080}, "periodSeconds": 3, "failureThreshold": 12});
        let mut container = json!({
            "name": "etcd",
            "image": self.lab.image(),
            "env": [field("POD", "metadata.name"), field("SERVICE", "metadata.annotations['service']")],
            "envFrom": [{"configMapRef": {"name": "etcd"}}],
            "readinessProbe": probe("/health"),
            "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
            "volumeMounts": [{"name": "data", "mountPath": "/data"}, {"name": "secret", "mountPath": "/secret"}],
        });
        let settings = self.settings();
        if self.shape.is_stand_in() {
            container["image"] = json!(STAND_IN_IMAGE);
            container["volumeMounts"][0]["mountPath"] = json!("/bitnami/etcd");
            append(
                &mut container["volumeMounts"],
                [json!({"name": "scratch", "mountPath": "/tmp", "subPath": "tmp"})],
            );
            let variables = settings.iter().filter_map(|it| it.split_once('=')).map(|(name, value)| {
json!({"name": format!("ETCD_{}", name.to_uppercase().replace('-', "_")), "value": value}) });
            append(
                &mut container["env"],
                variables.chain([json!({"name": "STAND_IN_ENDPOINTS", "value": self.endpoints()})]),
            );
        } else {
            container["command"] = json!(["etcd"]);
            container["args"] = settings.iter().map(|it| format!("--{it}")).collect();
        }
        match self.shape {
            Shape::Tls | Shape::Kamaji => container["volumeMounts"][0]["subPath"] = json!("data"),
            Shape::Quota => container["livenessProbe"] = probe("/health"),
            Shape::Chart9 => {
                container["lifecycle"] = json!({"preStop": {"exec": {"command": [STOP_HOOK]}}});
                let password = json!({"secretKeyRef": {"name": "etcd", "key": "password"}});
                append(
                    &mut container["env"],
                    [json!({"name": "ETCD_ROOT_PASSWORD", "valueFrom": password})],
                );
            }
            Shape::Plain | Shape::Chart12 | Shape::HostPath | Shape::Karmada => {}
        }
        container
    }
}
