// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;

use super::page::Page;
use super::{completions, man, refusals};

/// Folders in which every file is generated, so that a page of a removed thing is noticed.
pub const FOLDERS: &[&str] = &["docs/man", "completions"];

/// Every generated file.
pub fn pages() -> Result<Vec<Page>, ShownError> {
    let mut pages = man::pages()?;
    pages.extend(completions::pages());
    pages.push(refusals::page());
    Ok(pages)
}
