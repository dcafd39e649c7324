// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::{Arg, Command};
use clap_mangen::Man;

use super::page::Page;

/// Subcommands that a page of their own tells nothing about.
const WITHOUT_PAGE: [&str; 2] = ["help", "completion"];

/// The only page that lists the access flags, which all commands share.
const ACCESS_PAGE: &str = "kubectl-etcd-health";

/// A manual page for every command and subcommand.
pub fn pages() -> Result<Vec<Page>, ShownError> {
    let programs = [
        ("kubectl-etcd-health", kubectl_etcd_health::command()),
        ("kubectl-etcd-replace", kubectl_etcd_replace::command()),
        ("docker-inspect-run", docker_inspect_run::command()),
    ];
    let mut pages = Vec::new();
    for (name, mut command) in programs {
        command.build();
        add(name, command, &mut pages).map_err(|error| {
            ShownError::failed(format!("cannot generate the manual page for {name}"))
                .caused_by(error)
        })?;
    }
    Ok(pages)
}

fn add(name: &str, command: Command, pages: &mut Vec<Page>) -> std::io::Result<()> {
    let shown = |one: &&Command| !one.is_hide_set() && !WITHOUT_PAGE.contains(&one.get_name());
    for subcommand in command.get_subcommands().filter(shown) {
        let page = format!("{name}-{}", subcommand.get_name());
        add(&page, subcommand.clone(), pages)?;
    }
    // The title of the page is its name for `man`; the usage line keeps the words to type.
    let usage = command.get_bin_name().unwrap_or(name).to_owned();
    let mut named = command
        .name(name.to_owned())
        .display_name(name)
        // It lists the embedded helpers, which depend on the toolchain.
        .long_version(None)
        .bin_name(usage);
    let is_access = |flag: &Arg| {
        flag.get_help_heading()
            .is_some_and(|h| h.to_lowercase().ends_with("access"))
    };
    let refers =
        name != ACCESS_PAGE && name.starts_with("kubectl") && named.get_arguments().any(is_access);
    if refers {
        named = named.mut_args(|flag| {
            if is_access(&flag) {
                flag.hide(true)
            } else {
                flag
            }
        });
    }
    let mut text = Vec::new();
    Man::new(named).source("kubectl-etcd").render(&mut text)?;
    let mut text = String::from_utf8_lossy(&text).into_owned();
    if refers {
        text += &format!(".SH \"SEE ALSO\"\n{ACCESS_PAGE}(1) describes the access flags.\n");
    }
    pages.push(Page::new("docs/man", &format!("{name}.1"), text));
    Ok(())
}
