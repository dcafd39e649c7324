// SPDX-License-Identifier: Apache-2.0

//! Finds a member's etcd version from its binary, its log or its image tag.

use model::Version;

use crate::transport::HelperRunner;

/// Runs `etcd --version` in the image.
pub async fn etcd_version(runner: &dyn HelperRunner, program: &str) -> Option<Version> {
    parse_version_output(&runner.program_version(program).await.ok()?)
}

/// The version that etcd logged at its latest start.
pub fn version_from_log(lines: &[String]) -> Option<Version> {
    lines.iter().rev().find_map(|line| {
        let after = |mark: &str| line.split_once(mark).map(|(_, rest)| rest);
        // 3.4 in plain text (etcdmain/etcd.go), 3.5 and newer in JSON.
        // A snapshot logs the storage version in the same field.
        let at_start =
            || after("\"etcd-version\":\"").filter(|_| line.contains("starting an etcd server"));
        let rest = after("etcd Version: ").or_else(at_start)?;
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && !".-+".contains(c));
        rest.get(..end.unwrap_or(rest.len()))?.parse().ok()
    })
}

/// The version in the tag of an image named `etcd`, such as `registry.k8s.io/etcd:3.5.21-0`.
pub fn version_from_image_tag(image: &str) -> Option<Version> {
    let (image, _digest) = image.split_once('@').unwrap_or((image, ""));
    let (name, tag) = image.rsplit('/').next()?.split_once(':')?;
    let version = tag.trim_start_matches('v').split('-').next()?;
    version.parse().ok().filter(|_| name == "etcd")
}

fn parse_version_output(text: &str) -> Option<Version> {
    text.lines()
        .find_map(|line| line.trim().strip_prefix("etcd Version:"))
        .and_then(|version| version.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_read_from_an_images_tag() {
        let version_of =
            |image: &str| version_from_image_tag(image).map(|version| version.to_string());
        let wanted = Some("3.5.21".to_owned());
        assert_eq!(version_of("registry.k8s.io/etcd:3.5.21-0"), wanted);
        assert_eq!(
            version_of("quay.io:443/coreos/etcd:v3.5.21@sha256:00"),
            wanted
        );
        assert_eq!(version_of("etcd"), None);
        assert_eq!(version_of("rancher/mirrored-coreos-etcd:v3.5.21"), None);
    }

    #[test]
    fn the_version_is_read_from_what_etcd_prints() {
        let text = "etcd Version: 3.5.16\nGit SHA: abc\nGo Version: go1.22\n";
        assert_eq!(parse_version_output(text).unwrap().to_string(), "3.5.16");
        assert_eq!(parse_version_output("etcd: not found"), None);
        for line in [
            "2026-11-25 00:21:17 I | etcdmain: etcd Version: 3.4.23",
            "{\"level\":\"info\",\"msg\":\"starting an etcd server\",\"etcd-version\":\"3.4.23\",\"git-sha\":\"x\"}",
        ] {
            let version = version_from_log(&[
                line.to_owned(),
                r#"{"msg":"fetched snapshot","etcd-version":"3.6.0"}"#.to_owned(),
            ]);
            assert_eq!(version.unwrap().to_string(), "3.4.23");
        }
    }
}
