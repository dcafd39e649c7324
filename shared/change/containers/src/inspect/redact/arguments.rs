// SPDX-License-Identifier: Apache-2.0

//! Finds the words of a command line that hold a secret, from the program and the option before each word.

use base::secret::is_secret;

use super::MASK;
use super::text::{mask_header, mask_user};

/// The short password options of programs that health checks and backups commonly run. Other
/// programs use the same options differently, as in `docker run -p 80:80`.
const PASSWORD_OPTIONS: &[(&str, &[&str])] = &[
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

/// The expected content of the next word of a command line.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum ExpectedWord {
    #[default]
    Plain,
    Secret,
    /// `user:password`, as curl takes it.
    Login,
    /// An HTTP header. Elsewhere, `name:value` is more likely an image, a volume or an address.
    Header,
}

/// The state of a scan through a command line.
#[derive(Default)]
pub(super) struct ArgumentScanner {
    pub next: ExpectedWord,
    /// The current program's short password option.
    password_flag: Option<&'static str>,
    /// Whether the last word was an option, so that the next may be a value instead of a program.
    pub follows_option: bool,
}

impl ArgumentScanner {
    /// Sets `next` from `word`. If `word` names a listed program, remembers its password option.
    pub fn advance(&mut self, word: &str) {
        self.next = if self.password_flag == Some(word) {
            ExpectedWord::Secret
        } else {
            expected_after(word)
        };
        if !self.follows_option
            && let Some(flag) = password_flag_of(word)
        {
            self.password_flag = Some(flag);
        }
        self.follows_option = word.starts_with('-');
    }

    /// Forgets the current program, because a shell separator such as `;` has ended its command.
    pub fn end_command(&mut self) {
        self.password_flag = None;
        self.follows_option = false;
    }

    /// Masks a secret that is attached to its option, as in `-phunter2` or `-uelastic:changeme`,
    /// or to the name of its header. Returns `None` if `word` has none of these forms.
    pub fn mask_attached(&self, word: &str) -> Option<String> {
        if self.next == ExpectedWord::Header && !word.starts_with('-') {
            return mask_header(word);
        }
        if let Some(header) = word.strip_prefix("--header=") {
            return mask_header(header).map(|masked| format!("--header={masked}"));
        }
        if let Some(password_flag) = self.password_flag
            && word.starts_with(password_flag)
            && word.len() > password_flag.len()
        {
            return Some(format!("{password_flag}{MASK}"));
        }
        let login = word.strip_prefix("-u")?;
        let (name, password) = login.split_once(':')?;
        let is_name = name
            .chars()
            .all(|c| c.is_alphanumeric() || "-_.@".contains(c));
        // Exclude options that hold a URL, and whole command lines.
        (is_name && !password.starts_with("//") && !password.contains(char::is_whitespace))
            .then(|| format!("-u{}", mask_user(login)))
    }
}

/// Returns the password option if `word` is a listed program, as a bare name or in a `bin` directory.
fn password_flag_of(word: &str) -> Option<&'static str> {
    let (folder, program) = word.rsplit_once('/').unwrap_or(("bin", word));
    let lists_program = |(_, programs): &&(_, &[&str])| programs.contains(&program);
    let (option, _) = PASSWORD_OPTIONS.iter().find(lists_program)?;
    // `/var/lib/mysql` is not a program.
    folder.ends_with("bin").then_some(option)
}

pub(super) fn expected_after(word: &str) -> ExpectedWord {
    match word {
        "-U" | "--user" | "--proxy-user" => ExpectedWord::Login,
        _ if ends_with_option(word, 'u') => ExpectedWord::Login,
        _ if word.starts_with('-') && !word.contains('=') && is_secret(word) => {
            ExpectedWord::Secret
        }
        _ if word == "--header" || ends_with_option(word, 'H') => ExpectedWord::Header,
        _ => ExpectedWord::Plain,
    }
}

/// Matches a short option, alone as in `-u` or combined as in `-fsSu`.
fn ends_with_option(word: &str, letter: char) -> bool {
    let letters = word
        .strip_prefix('-')
        .and_then(|rest| rest.strip_suffix(letter));
    letters.is_some_and(|letters| letters.bytes().all(|b| b.is_ascii_alphabetic()))
}
