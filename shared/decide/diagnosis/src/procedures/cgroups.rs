// SPDX-License-Identifier: Apache-2.0

//! Builds the script that the health check prints if containerd's cgroup driver differs from the kubelet's.

use model::CgroupDriver;

use crate::view::{ClusterView, MemberView};

/// A sed address that matches the header of runc's options, in the configuration of containerd 1 and 2.
const RUNC_OPTIONS: &str = "/runtimes.runc.options]/";

impl ClusterView<'_> {
    /// Makes containerd use the kubelet's driver. The complete configuration is written, because the
    /// setting has no effect in some partial files.
    pub(crate) fn set_cgroup_driver(
        &self,
        member: &MemberView<'_>,
        driver: CgroupDriver,
    ) -> String {
        let is_systemd = driver == CgroupDriver::Systemd;
        let [right, wrong] = [is_systemd, !is_systemd].map(|it| format!("SystemdCgroup = {it}"));
        let commands = [
            "mkdir -p /etc/containerd; cd /etc/containerd".to_owned(),
            // The file can contain passwords for registries.
            format!("umask 077; new=config.toml{}", self.temporary_suffix()),
            // `config dump` fails if there is no file, so the defaults are used then.
            "dump=$(test -e config.toml && exec containerd config dump; containerd config default)".to_owned(),
            // Copy `imports` from the old file, because a dump expands its patterns and adds that file to it.
            r#"{ test ! -e config.toml || sed -n "/^ *imports/{:a;p;/]/q;n;ba}" config.toml; } > $new"#.to_owned(),
            // Append the rest of the dump, with the setting corrected everywhere and set once for runc.
            format!(
                r#"echo "$dump" | sed -e /^imports/d -e "s/{wrong}/{right}/" -e "{RUNC_OPTIONS},/\[/{{/SystemdCgroup/d}}" -e "{RUNC_OPTIONS}a {right}" >> $new"#
            ),
            // Check that containerd reads the right driver from the new file before installing it.
            "dump=$(containerd --config $new config dump)".to_owned(),
            format!(
                r#"if echo "$dump" | grep "{wrong}" || ! echo "$dump" | sed -n "{RUNC_OPTIONS},/\[/p" | grep "{right}""#
            ),
            format!(
                r#"then rm $new; echo "Nothing was changed. Set {right} in the file that configures the runtime. It may be one that config.toml imports." >&2; exit 1; fi"#
            ),
            format!("test ! -e config.toml || {}", self.backup_file_command("config.toml")),
            "mv $new config.toml; systemctl restart containerd kubelet".to_owned(),
        ];
        self.script_on_member(member, &commands)
    }
}
