// SPDX-License-Identifier: Apache-2.0
//! Plays every script, and some generated incidents, on the simulated cluster.

#![cfg(target_os = "linux")]

mod incidents {
    use std::path::Path;
    use std::process::Command;

    use incidents::script::Platform;
    use incidents::simulated::{in_parallel, play, scripts};

    const PROGRAM: &str = env!("CARGO_BIN_EXE_incidents");

    /// The second tier plays the other chains.
    #[test]
    fn a_replacement_and_a_recovery_are_resumed_at_every_point() {
        let mut chains = scripts();
        chains.retain(|(name, _)| ["everywhere-replace", "everywhere-recover"].contains(&&**name));
        for played in in_parallel(chains.iter(), |it| play(Path::new(PROGRAM), &it.1)) {
            assert_eq!(played.result, Ok(()), "{}", played.transcript);
        }
    }

    #[test]
    fn every_script_keeps_the_promises_and_matches_its_snapshot() {
        let mut scripts = scripts();
        scripts.retain(|(name, script)| {
            !name.starts_with("everywhere-") && script.platforms.contains(&Platform::Simulated)
        });
        let results = in_parallel(scripts.into_iter(), |(name, script)| {
            (name, play(Path::new(PROGRAM), &script))
        });
        let mut faults = String::new();
        for (name, played) in &results {
            if let Err(fault) = &played.result {
                faults += &format!("{}\n{name}: {fault}\n", played.transcript);
            }
        }
        assert!(faults.is_empty(), "{faults}");
        let mut settings = insta::Settings::new();
        settings.set_prepend_module_to_snapshot(false);
        settings.set_omit_expression(true);
        // A run is named after its process.
        settings.add_filter(r"(\d{8}T\d{6}Z-[a-z0-9-]+?)-\d+\b", "$1-PID");
        settings.add_filter(r" in \d+\.\d s\b", " in N s");
        // A recovered cluster's id comes from a random token, which changes with unrelated code.
        settings.add_filter(r"recover cluster [0-9a-f]{12,16}\b", "recover cluster ID");
        for (name, played) in results {
            settings.bind(|| insta::assert_snapshot!(name, played.transcript));
        }
    }

    /// This is not a script, because real etcd runs it differently: the founder usually panics.
    #[test]
    fn a_listed_member_that_takes_writes_alone_is_not_replaced_without_consent() {
        let script =
            "cluster 3 etcd=3.5.16 grown\nput 8\nstop n1\nwipe n1\nput 6\nstart n1\nwriter\n";
        let played = play(Path::new(PROGRAM), &script.parse().unwrap());
        assert!(played.result.is_ok(), "{}", played.transcript);
        let refusal = "error: n1 has at least 2 writes that the running cluster lacks";
        assert!(played.transcript.contains(refusal), "{}", played.transcript);
    }

    #[test]
    fn generated_incidents_keep_the_promises() {
        let search = Command::new(PROGRAM)
            .args(["search", "0", "19"])
            .output()
            .unwrap();
        assert!(
            search.status.success(),
            "{}",
            String::from_utf8_lossy(&search.stdout)
        );
    }
}
