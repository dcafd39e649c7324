// SPDX-License-Identifier: Apache-2.0

//! Prompts for the password of an etcd user.

use std::io::IsTerminal as _;
use std::sync::OnceLock;

use base::error::ShownError;
use console::Term;

use super::environment::Environment;
use super::merge::user_without_password;
use crate::access::args::AccessArgs;

/// The user and the password that was typed. A command can load its settings several times, and asks once.
static TYPED: OnceLock<(String, String)> = OnceLock::new();

/// Prompts for the etcd user's password, as etcdctl does, if no flag or variable gives it. Without a
/// terminal the flags are returned unchanged, and [`super::settings`] reports the missing password.
pub fn prompt_for_password(args: &AccessArgs) -> Result<AccessArgs, ShownError> {
    let mut args = args.clone();
    let terminal = Term::stderr();
    let can_ask = terminal.is_term() && std::io::stdin().is_terminal();
    let environment = Environment::from_process();
    if let Some(user) = user_without_password(&args, &environment).filter(|_| can_ask) {
        if let Some((_, password)) = TYPED.get().filter(|(name, _)| *name == user) {
            args.etcd.password = Some(password.clone());
            return Ok(args);
        }
        let question = format!("Password of the etcd user {user}: ");
        // This turns echo off. The shell restores it after Ctrl-C.
        let answer = terminal
            .write_str(&question)
            .and_then(|()| terminal.read_secure_line());
        let password = answer.map_err(|error| {
            ShownError::usage("cannot read a password from the terminal")
                .caused_by(error)
                .with_hint("set `ETCDCTL_PASSWORD`")
        })?;
        args.etcd.password = Some(password.clone());
        let _ = TYPED.set((user, password));
    }
    Ok(args)
}
