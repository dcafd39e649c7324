// SPDX-License-Identifier: Apache-2.0

//! A fault, what the report must say about it, and how a user corrects it.

/// The scripts run on the faulty node, and can use `common.sh` and the platform's prelude.
pub struct Row {
    pub name: &'static str,
    pub finding: &'static str,
    /// Runs while the member is down.
    pub inject: &'static str,
    /// A file and a value in it. The report must name both, and the line.
    pub place: Option<(&'static str, &'static str)>,
    /// Anything else that the report must name.
    pub names: &'static [&'static str],
    /// The part of the cure for which the plan has no command.
    pub undo: &'static str,
    /// Prepares the cured node for the next row.
    pub clean: &'static str,
}

pub const ROW: Row = Row {
    name: "",
    finding: "",
    inject: "",
    place: None,
    names: &[],
    undo: "",
    clean: "",
};

pub const NOT_MOUNTED: Row = Row {
    name: "not-mounted",
    finding: "data-not-mounted",
    inject: "unmounted_disk",
    place: Some(("/etc/fstab", "/var/lib/etcd")),
    clean: "halt_member; remove_disk; start_member",
    ..ROW
};
