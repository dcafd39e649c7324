// SPDX-License-Identifier: Apache-2.0

//! Selects the cases of a matrix that one run tests.

/// Every matrix is cut into this many shares.
pub const SHARES: usize = 5;
/// Names the share, from 1, or `all`.
pub const SHARE_VARIABLE: &str = "LAB_SHARE";
/// Selects cases instead, by parts of their names and separated by commas.
pub const CASES_VARIABLE: &str = "LAB_CASES";
/// Names a file that a test creates if it has such a case. Most tests of a run have none.
pub const MATCH_VARIABLE: &str = "LAB_CASES_MATCH";

/// Whether the run asks for whole matrices, and for the full size of each seeded test.
pub fn is_exhaustive() -> bool {
    std::env::var(SHARE_VARIABLE).is_ok_and(|it| it == "all")
}

/// This run's share of the cases, or those that it names, in their order.
pub fn sample<T>(cases: impl IntoIterator<Item = T>, name: impl Fn(&T) -> String) -> Vec<T> {
    let cases = named(cases, name);
    match is_exhaustive() || std::env::var_os(CASES_VARIABLE).is_some() {
        true => cases,
        false => share_of(cases, share()),
    }
}

/// All cases, unless the run names some.
pub fn named<T>(cases: impl IntoIterator<Item = T>, name: impl Fn(&T) -> String) -> Vec<T> {
    let parts = std::env::var(CASES_VARIABLE).unwrap_or_default();
    let is_named = |case: &T| parts.split(',').any(|part| name(case).contains(part));
    let cases = Vec::from_iter(cases.into_iter().filter(is_named));
    if let Some(path) = std::env::var_os(MATCH_VARIABLE).filter(|_| !cases.is_empty()) {
        let _ = std::fs::write(path, "");
    }
    cases
}

/// The share of this run, from 1. Tests that draw their cases use it as a seed.
pub fn share() -> usize {
    let number = std::env::var(SHARE_VARIABLE).map(|it| it.parse());
    number.ok().and_then(Result::ok).unwrap_or(1)
}

fn share_of<T>(mut cases: Vec<T>, share: usize) -> Vec<T> {
    // The seed differs between matrices, so that the small ones do not all fall into the first shares.
    let mut random = fastrand::Rng::with_seed(cases.len() as u64);
    let first = random.usize(..SHARES);
    let mut shares = Vec::from_iter((0..cases.len()).map(|it| (first + it) % SHARES + 1));
    random.shuffle(&mut shares);
    let mut shares = shares.into_iter();
    cases.retain(|_| shares.next() == Some(share));
    cases
}

#[test]
fn the_shares_are_even_and_have_each_case_once() {
    for count in 0..30 {
        let mut all = Vec::new();
        for share in 1..=SHARES {
            let cases = share_of(Vec::from_iter(0..count), share);
            assert!((count / SHARES..=count.div_ceil(SHARES)).contains(&cases.len()));
            all.extend(cases);
        }
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(0..count));
    }
}
