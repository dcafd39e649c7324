// SPDX-License-Identifier: Apache-2.0
//! Reduces a real transcript to what is the same in every run: the plans, the printed commands and the results.

use incidents::script::Platform;

const KEPT_BEGINNINGS: [&str; 8] = [
    "> ",
    "$ ",
    "error:",
    "hint:",
    "replaced ",
    "rolled back",
    "recovered ",
    "result:",
];

const MASKS: [(&str, &str); 13] = [
    (r"/var/lib/kubectl-etcd-lab/[^/]+", "LAB"),
    (r"/tmp/\.tmp\w+", "~"),
    (r"script\d+x\d+-\d+", "NAMESPACE"),
    (r"\d{8}T\d{6}Z", "TIME"),
    (r"\b[0-9a-f]{13,16}\b", "ID"),
    (r"10[.-]78[.-]\d+[.-](\d+)", "NETWORK.$1"),
    (r" in (\d+ min )?[\d.]+ s\b", " in N s"),
    (r"\d+ MB", "N MB"),
    // The state of a crashing member.
    (r" \(.*\), prevent it", " (STATE), prevent it"),
    // Either survivor can lead.
    (r"\b(n[13]|etcd-[02])\b", "OTHER"),
    (r"NETWORK\.1[13]\b", "OTHER"),
    // Any member can have the longest log.
    (r"(node of|old data of|start +Start) [\w-]+", "$1 MEMBER"),
    (r"(?m)^(recovered .*:).*", "$1"),
];

pub fn assert_snapshot(platform: Platform, transcript: &str) {
    let (mut kept, mut is_in_check) = (String::new(), false);
    for line in transcript.lines().map(str::trim) {
        // What a check advises depends on the load of the machine.
        if line.starts_with("> ") {
            is_in_check = line.starts_with("> $ kubectl etcd-health");
        } else if is_in_check {
            continue;
        }
        let is_step = line
            .split_once(' ')
            .is_some_and(|(number, rest)| number.parse::<u8>().is_ok() && !rest.starts_with("of "));
        if is_step || KEPT_BEGINNINGS.iter().any(|it| line.starts_with(it)) {
            kept += &format!("{line}\n");
        }
    }
    let mut settings = insta::Settings::new();
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.set_filters(MASKS);
    settings.bind(|| insta::assert_snapshot!(format!("guard-{platform:?}"), kept));
}
