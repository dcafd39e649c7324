// SPDX-License-Identifier: Apache-2.0

//! Recoveries of a cluster that was recovered before, and has taken no write since.

use lab::fault::Fault;
use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Lab, LabSpec};

use crate::operator::NO_LOSS;
use crate::outage::{Keys, Outage};

/// The flag for the newest restore tool, which can raise the revision.
pub fn newest_etcdutl() -> String {
    let path = EtcdBinaries::of(&EtcdRelease::Sid).unwrap().etcdutl;
    format!("--etcdutl={}", path.unwrap().display())
}

pub fn fill(lab: &Lab) -> Keys {
    let keys = Keys::from_iter((0..200).map(|number| format!("/writer/{number}")));
    for batch in Vec::from_iter(&keys).chunks(100) {
        let puts = String::from_iter(batch.iter().map(|key| format!("put {key} x\n")));
        lab.etcdctl_at(0)
            .input(format!("\n{puts}\n\n"))
            .call(["txn"]);
    }
    for number in 0..10 {
        let put = lab.etcdctl_at(0).input(vec![b'x'; 900_000]);
        put.call(["put", &format!("/large/{number}")]);
    }
    keys
}

/// Gives the first two members a page with two references.
pub fn damage_two(lab: &Lab) {
    let fault = Fault::named("multiref").unwrap();
    lab.break_(fault, 0).unwrap();
    fault.apply(lab, lab.node(1)).unwrap();
}

fn three_in_a_row(name: &str, release: EtcdRelease) {
    let mut spec = LabSpec::named(name);
    spec.etcd.release = release;
    let outage = Outage::of(spec);
    let keys = fill(&outage.lab);
    for _ in 0..3 {
        damage_two(&outage.lab);
        outage
            .user
            .expect(&["recover", "--yes", &newest_etcdutl()], 0, NO_LOSS);
    }
    outage.assert_recovered(&[0, 1, 2], &keys);
}

#[test]
fn three_in_a_row_need_no_consent_on_etcd_3_4() {
    three_in_a_row("replace", EtcdRelease::default());
}

#[test]
fn three_in_a_row_need_no_consent_on_etcd_3_5() {
    three_in_a_row("repeats", EtcdRelease::Sid);
}
