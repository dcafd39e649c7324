// SPDX-License-Identifier: Apache-2.0

use kube_objects::{Object, Pattern, Selection};
use serde_json::json;

use super::*;
use crate::{Content, Deletion, deleted_nearby, groups};

/// Plays `+NAME=VALUE` and `-NAME` at `pace` words a second, and `.` lets a minute pass. `+NAME=VALUE^OWNER` has a
/// controller. A name is that of a Secret in a namespace, unless it is `RESOURCE/NAME` or `/NAME` for a cluster role.
fn play(script: &str, pace: i64) -> Vec<Instance> {
    let (mut alive, mut deleted) = (BTreeMap::<_, (i64, Instance)>::new(), Vec::new());
    let mut uids = BTreeMap::new();
    let mut revision = 1000;
    for word in script.split(' ') {
        revision += if word == "." { 60 * pace } else { 1 };
        let time = Timestamp::from_second(revision / pace).unwrap();
        if let Some(name) = word.strip_prefix('-') {
            let (born, instance) = alive.remove(name).unwrap();
            let (after, by, time) = (revision - 1, revision, Some(time));
            deleted.push(instance.deleted(Deletion {
                born,
                after,
                by,
                time,
            }));
        } else if let Some((name, rest)) = word[1..].split_once('=') {
            let (value, owner) = rest.split_once('^').unwrap_or((rest, ""));
            let owners = Vec::from_iter(
                uids.get(owner)
                    .map(|uid| json!({"uid": uid, "controller": true})),
            );
            uids.insert(name, revision.to_string());
            let metadata =
                json!({"uid": uids[name], "creationTimestamp": time, "ownerReferences": owners});
            let (resource, short) = name.split_once('/').unwrap_or(("secrets", name));
            let key = match resource {
                "" => ObjectKey::cluster_wide("clusterroles", short),
                _ => ObjectKey {
                    namespace: Some("shop".to_owned()),
                    ..ObjectKey::cluster_wide(resource, short)
                },
            };
            let object = Object::Json(json!({"metadata": metadata, "value": value}));
            alive.insert(
                name,
                (revision, Instance::new(key, Content::Object(object))),
            );
        }
    }
    deleted
}

/// Selects `name`, or else the whole namespace.
fn select(all: &[Instance], name: Option<&str>, window: Window) -> Moments {
    let key = all
        .iter()
        .map(|it| &it.key)
        .find(|it| Some(&*it.name) == name);
    let whole = Pattern {
        namespace: Some("shop".to_owned()),
        ..Pattern::default()
    };
    let filter = Filter {
        selection: &Selection(vec![key.cloned().map_or(whole, Pattern::from)]),
        labels: None,
        living: &BTreeSet::new(),
    };
    Moments::of(all, &filter, window, &|_| Some(true))
}

fn describe(all: &[Instance], moment: &Moment) -> String {
    let members = moment.members.iter().map(|(key, it)| {
        let value = all[*it]
            .object()
            .unwrap()
            .at(&[kube_objects::object::Field("value", 0)]);
        format!("{}{}", key.name, value.text())
    });
    Vec::from_iter(members).join(" ")
}

#[test]
fn each_moment_existed_and_has_a_window_of_its_own() {
    for (script, name, expected) in [
        ("+a=1 -a +a=2 -a +a=3 -a", Some("a"), "a1? a2? a3?"),
        ("+a=1 -a +a=1 -a", Some("a"), "a1"),
        // A chart with three revisions, and then one with another object.
        (
            "+w=1 +r=1 +s=1 +t=1 -t -w -r -s +r=2 +w=2 +x=2 -x -r -w",
            None,
            "r1 s1 t1 w1? r2 w2 x2?",
        ),
        (
            "+a=1 -a +a=2 +c=2 -c -a +a=3 +c=3 -c -a",
            None,
            "a1? a2 c2? a3 c3?",
        ),
        // An operator regenerates each Secret before the next one goes.
        ("+a=1 +b=1 -a +a=2 . -b +b=2 -a -b", None, "a1 b1? a2 b2?"),
        ("+a=1 +b=1 -a +a=2 -b -a +b=2 -b", None, "a1 b1? a2 b2?"),
        ("+a=1 +b=1 -a -b +a=1 -a", None, "a1 b1"),
        ("+a=1 +b=1 -a -b +a=1 +c=1 -a -c", None, "a1 c1"),
        // Only what the owner had differs, and an earlier Secret did not go with it.
        (
            "+x/o=1 +a=0^x/o -a +a=1^x/o -x/o -a +x/o=1 +a=2^x/o -x/o -a",
            Some("o"),
            "a1 o1? a2 o1?",
        ),
        (
            "+x/o=1 +a=1 +pods/p=1^x/o -a -pods/p +pods/p=2^x/o -pods/p",
            None,
            "p2 a1",
        ),
        ("+a=1 -a +b=1 -b +b=2 -b +b=3 -b +b=4 -b", None, "a1 b4"),
        (
            "+b=1 -b +b=2 -b +b=3 -b +b=4 -b",
            Some("b"),
            "b1? b2? b3? b4?",
        ),
    ] {
        for pace in [1, 3, 1000] {
            let all = play(script, pace);
            let moments = select(&all, name, Window::default());
            let outcome = match moments.obvious() {
                Some(moment) => describe(&all, moment),
                None => {
                    Vec::from_iter(moments.all.iter().map(|it| describe(&all, it) + "?")).join(" ")
                }
            };
            assert_eq!(outcome, expected, "{script}");
            for moment in &moments.all {
                let [again] = &select(&all, name, moment.window).all[..] else {
                    panic!("{script}: {:?}", moment.window)
                };
                assert_eq!(again.members, moment.members, "{script}");
            }
        }
    }
}

#[test]
fn the_window_of_a_moment_that_has_expired_selects_no_later_one() {
    for pace in [1, 1000] {
        let all = play("+a=1 -a +a=2 -a", pace);
        let window = select(&all, Some("a"), Window::default()).all[0].window;
        assert!(select(&all[1..], Some("a"), window).all.is_empty());
    }
}

#[test]
fn the_window_of_a_group_selects_only_that_group() {
    let all = play("+a=1 +b=1 +c=1 +d=1 -a . -b -c . -d +d=2 -d +d=3 -d", 9);
    let mut names = Vec::new();
    for moment in &select(&all, None, Window::default()).all {
        let members = Vec::from_iter(moment.members.values().map(|it| &all[*it]));
        for group in groups(&members, moment.window) {
            assert!(
                group
                    .window
                    .until
                    .is_none_or(|it| group.window.since <= Some(it))
            );
            let moments = select(&all, None, group.window).all;
            names.extend(moments.iter().map(|it| describe(&all, it)));
        }
    }
    assert_eq!(names, ["a1", "b1 c1", "d1", "d2", "d3"]);
}

#[test]
fn what_went_nearby_is_of_the_same_moment() {
    let all = play(
        "+/far=1 -/far . . +/r=1 +a=1 -a -/r +a=2 +/r=2 +/late=2 -a -/r -/late",
        1,
    );
    let moments = select(&all, None, Window::default());
    let found = moments.all[0].narrow(all);
    let nearby = Vec::from_iter(deleted_nearby(&found, &moments.all[0]));
    assert_eq!(nearby, [ObjectKey::cluster_wide("clusterroles", "r")]);
    assert!(moments.all[0].span.contains(&found[&nearby[0]].born()));
}
