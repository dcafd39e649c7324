// SPDX-License-Identifier: Apache-2.0
//! The errors that the programs print, with their causes, hints and exit code classes.

use std::error::Error;
use std::fmt;

use crate::url::hide_passwords;

/// The class of an error. Each program maps it to a documented exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The command line, the environment or a named thing (context, node, file) is wrong.
    Usage,
    /// The question could not be answered: something did not respond or could not be read.
    Unknown,
    /// The work was begun and failed.
    Failed,
    /// The tool declines because going on could lose data or quorum.
    Refused,
    /// Stopped by the user.
    Interrupted,
}

/// An error that provides its class and a hint for the user.
pub trait Explain: Error {
    fn kind(&self) -> Kind;

    /// Returns the user's next step, as one sentence, with a command where there is one.
    fn hint(&self) -> Option<String> {
        None
    }

    /// A stable name, such as `login-required`, for an error that programs need to recognise.
    fn id(&self) -> Option<&'static str> {
        None
    }
}

/// An error as it is printed: one sentence, its causes, hints. None of them keeps the password of an address.
///
/// ```text
/// error: cannot read the CA file "/tmp/ca.pem"
///   caused by: No such file or directory (os error 2)
///
/// hint: name an existing file with `--cacert FILE`
/// ```
#[derive(Debug, Clone)]
pub struct ShownError {
    kind: Kind,
    id: Option<&'static str>,
    message: String,
    causes: Vec<String>,
    hints: Vec<String>,
}

impl ShownError {
    /// Creates an error. `message` is in lower case, names the faulty value and has no period.
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self {
            kind,
            id: None,
            message: hide_passwords(&message.into()),
            causes: Vec::new(),
            hints: Vec::new(),
        }
    }

    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(Kind::Usage, message)
    }

    pub fn unknown(message: impl Into<String>) -> Self {
        Self::new(Kind::Unknown, message)
    }

    pub fn failed(message: impl Into<String>) -> Self {
        Self::new(Kind::Failed, message)
    }

    pub fn refused(message: impl Into<String>) -> Self {
        Self::new(Kind::Refused, message)
    }

    #[must_use]
    pub fn caused_by(mut self, cause: impl fmt::Display) -> Self {
        self.causes.push(hide_passwords(&cause.to_string()));
        self
    }

    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hide_passwords(&hint.into()));
        self
    }

    /// Puts the name of the failed step in front of the sentence.
    #[must_use]
    pub fn with_prefix(mut self, step: impl fmt::Display) -> Self {
        self.message = hide_passwords(&format!("{step}: {}", self.message));
        self
    }

    /// Replaces a name that means nothing to the user, such as that of a temporary file.
    #[must_use]
    pub fn with_name_replaced(mut self, name: &str, shown: &str) -> Self {
        let details = self.causes.iter_mut().chain(&mut self.hints);
        for text in details.chain([&mut self.message]) {
            *text = text.replace(name, shown);
        }
        self
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    #[must_use]
    pub fn with_id(mut self, id: &'static str) -> Self {
        self.id = Some(id);
        self
    }

    pub fn id(&self) -> Option<&'static str> {
        self.id
    }

    pub fn message(&self) -> &str {
        &self.message
    }

    /// The message with its causes, for use inside a sentence.
    pub fn one_line(&self) -> String {
        [std::slice::from_ref(&self.message), &self.causes]
            .concat()
            .join(": ")
    }

    /// The causes, outermost first.
    pub fn causes(&self) -> &[String] {
        &self.causes
    }

    pub fn hints(&self) -> &[String] {
        &self.hints
    }
}

impl<E: Explain> From<E> for ShownError {
    fn from(error: E) -> Self {
        let mut causes = Vec::new();
        let mut outer_message = error.to_string();
        let mut source = error.source();
        while let Some(inner) = source {
            let text = inner.to_string();
            // Client crates often repeat the inner message in the outer one.
            if !outer_message.contains(&text) {
                causes.push(hide_passwords(&text));
            }
            outer_message = text;
            source = inner.source();
        }
        Self {
            kind: error.kind(),
            id: error.id(),
            message: hide_passwords(&error.to_string()),
            causes,
            hints: Vec::from_iter(error.hint().as_deref().map(hide_passwords)),
        }
    }
}

impl fmt::Display for ShownError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.message)?;
        for cause in &self.causes {
            write!(f, "\n  caused by: {cause}")?;
        }
        if !self.hints.is_empty() {
            writeln!(f)?;
        }
        for hint in &self.hints {
            write!(f, "\nhint: {hint}")?;
        }
        Ok(())
    }
}
