// SPDX-License-Identifier: Apache-2.0

//! Reads the line with which Docker Compose reports that a container has exited. Unlike the container's own
//! lines, it has no prefix.

use crate::wrapper::{Producer, Unwrapped};

pub(super) struct ContainerExit<'l> {
    container: &'l str,
    code: u8,
}

impl<'l> ContainerExit<'l> {
    pub(super) fn parse(text: &'l str) -> Option<Self> {
        let (container, rest) = text.split_once(' ')?;
        let code = rest.strip_prefix("exited with code ")?.split(' ').next()?;
        Some(Self {
            container,
            code: code.parse().ok()?,
        })
    }

    /// Whether the container's lines have this label. Compose 1 names the project only in the exit.
    pub(super) fn is_of(&self, label: &str) -> bool {
        let project = self.container.strip_suffix(label);
        project.is_some_and(|it| it.is_empty() || it.ends_with('_'))
    }

    /// Returns the exit as a line of that container, in the words that `events.yaml` has for it.
    pub(super) fn to_line(&self, original: &Unwrapped<'_>, label: &str) -> Unwrapped<'static> {
        let Self { container, code } = self;
        let mut exit = original.clone().into_owned();
        exit.text = format!("the container {container} exited with code {code}").into();
        exit.label = label.to_owned().into();
        exit.meta.producer = Producer::SystemdExit;
        exit
    }
}
