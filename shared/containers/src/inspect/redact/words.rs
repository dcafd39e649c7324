// SPDX-License-Identifier: Apache-2.0

//! A command line, read word by word.

use super::MASK;
use super::names::is_secret;
use super::text::mask_user;

/// Programs that take a password with a short option, which means something else to others
/// (`docker run -p 80:80`): those that health checks and backups call.
const SHORT: &[(&str, &[&str])] = &[
    (
        "-p",
        &[
            "cqlsh",
            "mariadb",
            "mariadb-admin",
            "mariadb-check",
            "mariadb-dump",
            "mongo",
            "mongodump",
            "mongoexport",
            "mongoimport",
            "mongorestore",
            "mongosh",
            "mongostat",
            "mongotop",
            "mysql",
            "mysqladmin",
            "mysqlcheck",
            "mysqldump",
            "mysqlimport",
            "mysqlshow",
            "mysqlslap",
            "sshpass",
        ],
    ),
    ("-a", &["redis-cli", "valkey-cli"]),
    (
        "-P",
        &["mosquitto_pub", "mosquitto_rr", "mosquitto_sub", "sqlcmd"],
    ),
    ("-w", &["ldapadd", "ldapmodify", "ldapsearch", "ldapwhoami"]),
];

/// What the word behind another one is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Next {
    #[default]
    Plain,
    Secret,
    /// `user:password`, as curl takes it.
    Login,
}

/// What the words so far say of the next one.
#[derive(Default)]
pub(super) struct Words {
    /// What it is.
    pub next: Next,
    /// The short option that holds a password for the program that was called.
    short: Option<&'static str>,
    /// The last word was an option: the next one may be its value, and no program.
    is_behind_option: bool,
}

impl Words {
    /// Takes a word in.
    pub fn read(&mut self, word: &str) {
        self.next = if self.short == Some(word) {
            Next::Secret
        } else {
            next_of(word)
        };
        if !self.is_behind_option {
            self.short = short_option(word).or(self.short);
        }
        self.is_behind_option = word.starts_with('-');
    }

    /// Another command begins.
    pub fn end_command(&mut self) {
        self.short = None;
        self.is_behind_option = false;
    }

    /// The word with its secret masked, where an option and its value are one: `-phunter2`, curl's
    /// `-uelastic:changeme`.
    pub fn glued(&self, word: &str) -> Option<String> {
        let password = self.short.filter(|short| word.len() > short.len());
        if let Some(short) = password.filter(|short| word.starts_with(short)) {
            return Some(format!("{short}{MASK}"));
        }
        let login = word.strip_prefix("-u")?;
        let (name, password) = login.split_once(':')?;
        let is_name = name
            .chars()
            .all(|c| c.is_alphanumeric() || "-_.@".contains(c));
        // Neither an option with a URL nor a whole command line.
        (is_name && !password.starts_with("//") && !password.contains(char::is_whitespace))
            .then(|| format!("-u{}", mask_user(login)))
    }
}

/// The option that holds a password for this program.
fn short_option(word: &str) -> Option<&'static str> {
    let (folder, program) = word.rsplit_once('/').unwrap_or(("bin", word));
    let known = |(_, programs): &&(_, &[&str])| programs.contains(&program);
    let (option, _) = SHORT.iter().find(known)?;
    // `/var/lib/mysql` is none.
    folder.ends_with("bin").then_some(option)
}

/// What stands behind `word` on a command line.
pub(super) fn next_of(word: &str) -> Next {
    match word {
        "-U" | "--user" | "--proxy-user" => Next::Login,
        _ if is_cluster_with_u(word) => Next::Login,
        _ if word.starts_with('-') && !word.contains('=') && is_secret(word) => Next::Secret,
        _ => Next::Plain,
    }
}

/// `-u`, `-fsSu`.
fn is_cluster_with_u(word: &str) -> bool {
    let letters = word
        .strip_prefix('-')
        .and_then(|rest| rest.strip_suffix('u'));
    letters.is_some_and(|letters| letters.bytes().all(|b| b.is_ascii_alphabetic()))
}
