// SPDX-License-Identifier: Apache-2.0

//! Resolves the user that runs etcd to its ids.

use machine::Machine;
use machine::queries::Account;
use machine::systemd::Unit;

pub(super) enum Lookup {
    /// `None` stands for root, which needs no change of user.
    Found(Option<Account>),
    /// With the user or the group that does not exist.
    Missing(String),
    Failed,
}

/// A dynamic user exists only while its unit runs, so the ids of this start stand in for those of the next.
pub(super) async fn of_unit(machine: &dyn Machine, unit: &Unit) -> Lookup {
    let [user, group] = match unit.has_dynamic_user() {
        true => ["UID", "GID"].map(|property| unit.get(property)),
        false => ["User", "Group"].map(|property| unit.get(property)),
    };
    if unit.has_dynamic_user() && user.parse::<u32>().is_err() {
        return Lookup::Failed;
    }
    look_up(machine, user, group, unit.get("SupplementaryGroups")).await
}

/// `groups` has the names or ids that replace the user's own group, and then any further ones.
pub(super) async fn look_up(
    machine: &dyn Machine,
    user: &str,
    group: &str,
    further_groups: &str,
) -> Lookup {
    if matches!(user, "" | "root" | "0") {
        return Lookup::Found(None);
    }
    let (Some(users), Some(groups)) = tokio::join!(
        entries(machine, "passwd", user),
        entries(machine, "group", "")
    ) else {
        return Lookup::Failed;
    };
    let find = |table: &[Vec<String>], name: &str| {
        table
            .iter()
            .find(|fields| fields.len() > 3 && (fields[0] == name || fields[2] == name))
            .cloned()
    };
    let id = |entry: Option<&Vec<String>>, name: &str| {
        entry.map_or(name, |fields| &fields[2]).parse::<u32>().ok()
    };
    let entry = find(&users, user);
    let Some(user_id) = id(entry.as_ref(), user) else {
        return Lookup::Missing(format!("the user {user:?}"));
    };
    let own_group = entry.as_ref().map_or("0", |fields| &fields[3]);
    let mut ids = Vec::new();
    for name in [if group.is_empty() { own_group } else { group }]
        .into_iter()
        .chain(further_groups.split_whitespace())
    {
        match id(find(&groups, name).as_ref(), name) {
            Some(id) => ids.push(id),
            None => return Lookup::Missing(format!("the group {name:?}")),
        }
    }
    for fields in groups.iter().filter(|fields| fields.len() > 3) {
        if entry
            .as_ref()
            .is_some_and(|own| fields[3].split(',').any(|member| member == own[0]))
        {
            ids.extend(fields[2].parse::<u32>());
        }
    }
    Lookup::Found(Some(Account {
        user: user_id,
        group: ids[0],
        groups: ids,
    }))
}

/// Asks `getent`, which also knows a directory service, or else reads the file, as an image has only that.
async fn entries(machine: &dyn Machine, table: &str, key: &str) -> Option<Vec<Vec<String>>> {
    let command = Vec::from_iter(
        ["getent", table, key]
            .into_iter()
            .filter(|word| !word.is_empty()),
    );
    let text = match machine.run(&command).await {
        // It exits with 2 if there is no such entry.
        Ok(output) if matches!(output.code, Some(0 | 2)) => {
            String::from_utf8_lossy_owned(output.stdout)
        }
        _ => machine
            .read_text(&format!("/etc/{table}"))
            .await
            .unwrap_or_default(),
    };
    machine.check_connection().ok()?;
    Some(
        text.lines()
            .map(|line| line.split(':').map(str::to_owned).collect())
            .collect(),
    )
}
