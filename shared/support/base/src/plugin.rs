// SPDX-License-Identifier: Apache-2.0

//! Builds the command lines of the plugins themselves.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plugin {
    Health,
    Replace,
}

impl Plugin {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Health => "kubectl etcd-health",
            Self::Replace => "kubectl etcd-replace",
        }
    }

    /// Takes arguments that are quoted for a POSIX shell, and returns a line for the user's shell.
    pub fn line(self, arguments: &str) -> String {
        self.line_with(arguments, &[])
    }

    pub fn line_with(self, arguments: &str, flags: &[String]) -> String {
        let mut words = vec![self.name(), arguments];
        words.extend(flags.iter().map(String::as_str));
        words.retain(|word| !word.is_empty());
        crate::shell::for_user_shell(&words.join(" "))
    }
}
