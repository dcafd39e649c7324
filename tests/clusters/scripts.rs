// SPDX-License-Identifier: Apache-2.0
//! Plays the scripts of `tests/incidents` on real etcd, and compares each outcome with the simulated one.

mod containers;
mod files;
mod nodes;
pub mod pause;
pub mod platform;
mod releases;
mod simulated;
pub mod site;
mod stateful_set;
pub mod systemd;
mod transcript;

use std::path::Path;

use incidents::script::{Cluster, Platform, Release, Script};
use incidents::simulated::{play, scripts};
use incidents::{Incident, outline};
use lab::setup::EtcdRelease;
use lab::{Lab, LabSpec, Scenarios, Shape};

use self::containers::Containers;
use self::site::Real;
use self::systemd::Systemd;

/// Starts a lab, and plays the lines of a script without ending the incident.
pub fn incident(name: &str, text: &str) -> Incident<Real<Systemd>> {
    let (first, rest) = text.split_once('\n').unwrap();
    let mut cluster = first.parse::<Script>().unwrap().cluster;
    use_given_release(&mut cluster);
    let mut incident = Real::incident(Systemd::start(name, cluster), cluster);
    incident.play(rest).unwrap();
    incident
}

/// The first release in `LAB_ETCD_DIR` takes the place of the usual one, in the simulation too.
pub fn use_given_release(cluster: &mut Cluster) {
    if let Some(given) = EtcdRelease::given().first()
        && cluster.release == Release::V3_5_30
    {
        cluster.release = platform::simulated_as(given);
    }
}

fn play_on(nodes: impl platform::Platform, script: &Script) -> String {
    let mut real = Real::incident(nodes, script.cluster);
    real.play_to_end(script).unwrap();
    if script.platforms.contains(&Platform::Simulated) {
        let simulated = play(Path::new(lab::program!("incidents")), script).transcript;
        let outlines = [&real.transcript, &simulated].map(|it| outline(it));
        assert_eq!(outlines[0], outlines[1], "the simulation:\n{simulated}");
    }
    real.transcript
}

/// Which scripts a test plays.
#[derive(Clone, Copy, PartialEq)]
enum Group {
    /// Its transcript is a snapshot.
    Guard,
    Chains,
    Sample,
}

impl Group {
    fn of(name: &str) -> Self {
        match name {
            "guard" => Self::Guard,
            _ if name.starts_with("everywhere-") => Self::Chains,
            _ => Self::Sample,
        }
    }
}

fn check(platform: Platform, group: Group) {
    let mut all = scripts();
    all.retain(|(name, it)| Group::of(name) == group && it.platforms.contains(&platform));
    all.retain_mut(|(name, Script { cluster, .. })| {
        use_given_release(cluster);
        let is_at_hand = |node| platform::programs_of(cluster.release_on(node)).is_some();
        let can_run = cluster.nodes().all(is_at_hand);
        if !can_run {
            println!("{name} is left out, because LAB_ETCD_DIR lacks its release");
        }
        can_run
    });
    let all = match group {
        Group::Sample => lab::sample(all, |it| it.0.clone()),
        Group::Guard => all,
        Group::Chains => lab::named(all, |it| it.0.clone()),
    };
    let (mut scenarios, mut kubernetes) = (Scenarios::default(), None);
    for (number, (name, script)) in all.iter().enumerate() {
        let (cluster, lab) = (script.cluster, format!("script{}x{number}", group as u8));
        scenarios.run(name, || {
            let transcript = match platform {
                Platform::Simulated => unreachable!("it needs no lab"),
                Platform::Systemd => play_on(Systemd::start(&lab, cluster), script),
                Platform::Docker => play_on(Containers::docker(cluster), script),
                Platform::Kubeadm => play_on(Containers::kubeadm(cluster), script),
                Platform::StatefulSet => {
                    let start = || Lab::temporary(LabSpec::for_stateful_sets("sets", 1)).unwrap();
                    let nodes = kubernetes.get_or_insert_with(start);
                    let set = crate::statefulsets::site::Site::new;
                    play_on(set(nodes, &lab, Shape::Tls, cluster.size), script)
                }
            };
            if group == Group::Guard {
                transcript::assert_snapshot(platform, &transcript);
            }
        });
    }
    scenarios.end();
}

macro_rules! on_platforms {
    ($($module:ident: $platform:ident),*) => {$(
        mod $module {
            use super::{Group, Platform, check};

            #[test]
            fn guard() {
                check(Platform::$platform, Group::Guard);
            }

            #[test]
            fn chains() {
                check(Platform::$platform, Group::Chains);
            }

            #[test]
            fn sample() {
                check(Platform::$platform, Group::Sample);
            }
        }
    )*};
}

on_platforms!(on_systemd: Systemd, on_docker: Docker, on_kubeadm: Kubeadm, on_stateful_sets: StatefulSet);
