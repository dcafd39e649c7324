// SPDX-License-Identifier: Apache-2.0

//! Members that another program looks after: what the tool wrote there would be overwritten, so that
//! program's own way to a new member is named.

use diagnosis::model::{Distribution, EtcdPlace, ProcessKind, ProcessObservation, RefusalId};

use super::Opening;
use crate::refusals::Refusal;

/// Who looks after a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Keeper {
    Rke2,
    K3s,
    Kubespray,
    OpenShift,
    Kops,
    /// An operator or a StatefulSet.
    Operator,
    /// A service manager, or a person.
    Service,
    /// A kubelet of a cluster that is not known.
    Kubelet,
    /// Another distribution.
    Other,
}

/// Why nothing is done about a member that somebody else's program looks after; `None` where that is not
/// known to be so.
pub fn refusal(opening: &Opening<'_>) -> Option<Refusal> {
    let observation = opening.observation;
    let kubernetes = observation.kubernetes.as_ref();
    let place = kubernetes.and_then(|kubernetes| kubernetes.etcd.as_ref());
    let keeper = keeper(opening.process, place, observation.distribution())?;
    let process = opening.process.map_or_else(String::new, |process| {
        format!(", {} on {},", process.name, process.seen_on)
    });
    let sentence = format!(
        "the etcd of \"{}\"{process} is {}, which this tool does not change",
        opening.named,
        what(keeper, place)
    );
    if opening.is_healthy() {
        return Some(Refusal::new(
            RefusalId::NotOursToChange,
            sentence,
            "the member is healthy: there is nothing to replace",
        ));
    }
    // A list that no majority stands behind is no ground for removing anything.
    let is_current = observation.has_current_list();
    let removal = opening.removal();
    Some(refused(keeper, sentence, is_current, removal))
}

fn keeper(
    process: Option<&ProcessObservation>,
    place: Option<&EtcdPlace>,
    distribution: Option<Distribution>,
) -> Option<Keeper> {
    let known = distribution.and_then(|distribution| match distribution {
        Distribution::Rke2 => Some(Keeper::Rke2),
        Distribution::K3s => Some(Keeper::K3s),
        Distribution::Kubespray => Some(Keeper::Kubespray),
        Distribution::OpenShift => Some(Keeper::OpenShift),
        Distribution::Kops => Some(Keeper::Kops),
        Distribution::Operator => Some(Keeper::Operator),
        _ => None,
    });
    match process {
        // kubespray makes containers, too, and other nodes' engines can be named.
        None => known.filter(|keeper| *keeper != Keeper::Kubespray),
        Some(process) if process.kind == ProcessKind::LocalProcess => {
            known.or(Some(Keeper::Service))
        }
        Some(process) if process.is_kubelet_managed() => Some(known.unwrap_or(match place {
            Some(_) => Keeper::Other,
            None => Keeper::Kubelet,
        })),
        Some(_) => None,
    }
}

fn what(keeper: Keeper, place: Option<&EtcdPlace>) -> String {
    match (keeper, place) {
        (Keeper::Rke2, _) => "a static pod of RKE2".to_owned(),
        (Keeper::K3s, _) => "a part of k3s".to_owned(),
        (Keeper::Kubespray, _) => "a service that kubespray made".to_owned(),
        (Keeper::Service, _) => "a service of its machine".to_owned(),
        (_, Some(place)) => place.what.clone(),
        (_, None) => "a pod".to_owned(),
    }
}

fn refused(keeper: Keeper, sentence: String, is_current: bool, removal: Option<String>) -> Refusal {
    let removal = removal.unwrap_or_else(|| "etcdctl member remove ID".to_owned());
    let (remedy, steps) = match keeper {
        keeper if !is_current && keeper != Keeper::Kubelet => (
            "until a majority of the members answers, remove, replace and wipe nothing",
            Vec::new(),
        ),
        Keeper::Rke2 => (
            "RKE2 joins a server without a database anew; while all other members are healthy, in this \
             order:",
            joined_anew("rke2", "rke2-server", 9345, &removal),
        ),
        Keeper::K3s => (
            "k3s joins a server without a database anew; while all other members are healthy, in this \
             order:",
            joined_anew("k3s", "k3s", 6443, &removal),
        ),
        Keeper::Kubespray => (
            "kubespray's playbook `recover-control-plane.yml` makes the member anew: put the node into the \
             inventory's group `broken_etcd` first",
            Vec::new(),
        ),
        Keeper::Service => (
            "what can be worked on are containers of a Docker engine (`--docker-host`) and kubeadm's \
             static pods; a service is replaced by hand, while all other members are healthy, in this order:",
            by_hand(&removal),
        ),
        Keeper::OpenShift => (
            "OpenShift's etcd operator writes its static pods itself: follow its procedure for replacing \
             an unhealthy etcd member",
            Vec::new(),
        ),
        Keeper::Kops => (
            "etcd-manager looks after the members itself: move the volume's data away and restart \
             etcd-manager on that node",
            Vec::new(),
        ),
        Keeper::Operator => (
            "an operator or StatefulSet looks after these pods: delete the broken pod together with its \
             volume claim, as the operator's documentation says",
            Vec::new(),
        ),
        Keeper::Kubelet => (
            "a kubelet looks after that container: give the kubeconfig of its cluster (`--kubeconfig \
             FILE`), or work on the node itself with `--via local`",
            Vec::new(),
        ),
        Keeper::Other => (
            "see the distribution's own procedure for replacing an etcd member",
            Vec::new(),
        ),
    };
    Refusal {
        steps,
        ..Refusal::new(RefusalId::NotOursToChange, sentence, remedy)
    }
}

/// RKE2 and k3s: a server without a database joins the one that its configuration names, and begins a
/// cluster of its own where that names none, as the first server's does (k3s pkg/cluster/bootstrap.go,
/// k3s#13623).
fn joined_anew(name: &str, service: &str, port: u16, removal: &str) -> Vec<String> {
    let (config, folder) = (
        format!("/etc/rancher/{name}/config.yaml"),
        format!("/var/lib/rancher/{name}/server"),
    );
    let stop = if name == "rke2" {
        // The service's end does not end its pods.
        format!(
            "`systemctl stop {service}`, then `pkill -x etcd`: its pod runs on without the service"
        )
    } else {
        format!("`systemctl stop {service}`")
    };
    vec![
        format!(
            "on the node, see that \"{config}\" names another server (`server: https://ANOTHER:{port}`) \
             and the `token:` that lies there in \"{folder}/token\". The cluster's first server has \
             neither, and without them would begin a new, empty cluster"
        ),
        stop,
        format!("from here: `{removal}`"),
        format!("`mv {folder}/db/etcd {folder}/db/etcd.before`"),
        format!("`systemctl start {service}`"),
    ]
}

fn by_hand(removal: &str) -> Vec<String> {
    vec![
        "stop the service, and see its process gone".to_owned(),
        format!("`{removal}`"),
        "rename `member` in its data folder, and what lies in its `--wal-dir` if it has one".to_owned(),
        "in the same way `member add NAME --peer-urls=URL`, with its old name and peer URL".to_owned(),
        "set initial-cluster and initial-cluster-state to what that has printed, and start the service"
            .to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use cluster::access::process_from_inspect;

    #[test]
    fn whoever_looks_after_a_member_is_known_by_the_api_or_by_files() {
        let inspect = |name: &str| process_from_inspect(&json!({ "Name": name }), "here");
        let pod = inspect("/k8s_etcd_etcd-n1_kube-system_x_0");
        let container = inspect("/etcd");
        let service = ProcessObservation {
            kind: ProcessKind::LocalProcess,
            ..inspect("/etcd")
        };
        let place = EtcdPlace::default();
        for (process, place, files, want) in [
            (
                Some(&pod),
                Some(&place),
                Some(Distribution::Rke2),
                Some(Keeper::Rke2),
            ),
            (
                Some(&pod),
                Some(&place),
                Some(Distribution::OpenShift),
                Some(Keeper::OpenShift),
            ),
            (
                Some(&pod),
                Some(&place),
                Some(Distribution::Kops),
                Some(Keeper::Kops),
            ),
            (
                Some(&pod),
                Some(&place),
                Some(Distribution::Operator),
                Some(Keeper::Operator),
            ),
            (
                Some(&pod),
                Some(&place),
                Some(Distribution::Talos),
                Some(Keeper::Other),
            ),
            // Only an engine was asked: the cluster behind it is not known yet.
            (Some(&pod), None, None, Some(Keeper::Kubelet)),
            (
                None,
                Some(&place),
                Some(Distribution::K3s),
                Some(Keeper::K3s),
            ),
            // On the node itself.
            (
                Some(&service),
                None,
                Some(Distribution::Rke2),
                Some(Keeper::Rke2),
            ),
            (
                Some(&service),
                None,
                Some(Distribution::K3s),
                Some(Keeper::K3s),
            ),
            (
                Some(&service),
                None,
                Some(Distribution::Kubespray),
                Some(Keeper::Kubespray),
            ),
            (Some(&service), None, None, Some(Keeper::Service)),
            (Some(&container), None, Some(Distribution::Kubespray), None),
            (None, None, Some(Distribution::Kubespray), None),
            (None, Some(&place), Some(Distribution::Kubeadm), None),
            (None, None, None, None),
        ] {
            assert_eq!(keeper(process, place, files), want, "{place:?} {files:?}");
        }
    }

    #[test]
    fn a_first_server_is_not_sent_into_a_new_cluster() {
        let of = |keeper, is_current| {
            let removal = Some("etcdctl member remove a1".to_owned());
            refused(keeper, "s".to_owned(), is_current, removal)
        };
        for (keeper, words) in [
            (Keeper::Rke2, "server: https://ANOTHER:9345"),
            (Keeper::K3s, "server: https://ANOTHER:6443"),
        ] {
            let refusal = of(keeper, true);
            assert_eq!(refusal.id, RefusalId::NotOursToChange);
            // Before anything is stopped or moved.
            assert!(refusal.steps[0].contains(words), "{refusal:?}");
            assert!(refusal.steps[0].contains("new, empty cluster"));
            let at = |text: &str| refusal.steps.iter().position(|step| step.contains(text));
            assert!(at("systemctl stop") < at("member remove a1"), "{refusal:?}");
            assert!(
                at("member remove a1") < at("systemctl start"),
                "{refusal:?}"
            );
            // Without a quorum that list is no ground for anything.
            assert!(of(keeper, false).steps.is_empty());
        }
    }
}
