// SPDX-License-Identifier: Apache-2.0

use std::io::IsTerminal as _;

use base::error::ShownError;
use console::Term;

use super::environment::Environment;
use super::merge::user_without_password;
use crate::access::args::AccessArgs;

/// The flags with the password of etcd's user, which is asked for on the terminal where neither they
/// nor the environment give it, as etcdctl does. Without a terminal they stay as they are, and what
/// lacks is an error of [`super::settings`].
///
/// # Errors
/// The terminal cannot be read.
pub fn with_password(args: &AccessArgs) -> Result<AccessArgs, ShownError> {
    let mut args = args.clone();
    let terminal = Term::stderr();
    let can_ask = terminal.is_term() && std::io::stdin().is_terminal();
    let environment = Environment::from_process();
    if let Some(user) = user_without_password(&args, &environment).filter(|_| can_ask) {
        let question = format!("Password of the etcd user {user}: ");
        // It is read without an echo; the shell puts the terminal right after a Ctrl-C.
        let answer = terminal
            .write_str(&question)
            .and_then(|()| terminal.read_secure_line());
        args.etcd.password = Some(answer.map_err(|error| {
            ShownError::usage("cannot read a password from the terminal")
                .caused_by(error)
                .hinted("set `ETCDCTL_PASSWORD`")
        })?);
    }
    Ok(args)
}
