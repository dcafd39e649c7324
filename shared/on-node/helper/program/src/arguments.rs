// SPDX-License-Identifier: Apache-2.0

//! Reads the command line without allocating.

use core::ffi::CStr;

/// `argv` without the program's name.
#[derive(Clone, Copy)]
pub struct Arguments {
    words: &'static [*const core::ffi::c_char],
}

impl Arguments {
    /// # Safety
    /// `stack` must be the initial stack pointer, where the kernel has put `argc` and then `argv`.
    pub unsafe fn from_stack(stack: *const usize) -> Self {
        // SAFETY: by the contract the first word is argc and argv follows.
        let words = unsafe {
            let count = *stack;
            core::slice::from_raw_parts(stack.add(1).cast::<*const core::ffi::c_char>(), count)
        };
        Self {
            words: words.get(1..).unwrap_or_default(),
        }
    }

    /// # Safety
    /// `words` must point to C strings and be followed by NULL. All must stay valid until the process ends.
    pub unsafe fn from_words(words: &[*const core::ffi::c_char]) -> Self {
        // SAFETY: by the contract.
        let words = unsafe { core::slice::from_raw_parts(words.as_ptr(), words.len()) };
        Self { words }
    }

    /// Splits the arguments into commands at each `--`.
    pub fn commands(self) -> impl Iterator<Item = Command> {
        self.words
            .split(|word| as_c_str(*word) == c"--")
            .map(|words| Command { words })
            .filter(|command| !command.words.is_empty())
    }
}

/// One command: its name and arguments.
#[derive(Clone, Copy)]
pub struct Command {
    words: &'static [*const core::ffi::c_char],
}

impl Command {
    /// The word at `index`; 0 is the command's name.
    pub fn get(self, index: usize) -> Option<&'static CStr> {
        self.words.get(index).map(|word| as_c_str(*word))
    }

    /// The word at `index` as a decimal number.
    pub fn number(self, index: usize) -> Option<u64> {
        crate::files::parse_number(self.get(index)?, 10)
    }

    /// Returns the number of words, including the name.
    pub fn len(self) -> usize {
        self.words.len()
    }

    /// Returns the word that follows `name`.
    pub fn option(self, name: &CStr) -> Option<&'static CStr> {
        let index = self.words.iter().position(|word| as_c_str(*word) == name)?;
        self.get(index + 1)
    }

    pub fn flag(self, name: &CStr) -> bool {
        self.words.iter().any(|word| as_c_str(*word) == name)
    }

    /// Returns the words from `index` as an argv for execve. It continues past this command, up to the
    /// NULL that ends the kernel's argv.
    pub fn pointers(self, index: usize) -> Option<*const *const u8> {
        self.words.get(index..).map(|words| words.as_ptr().cast())
    }
}

fn as_c_str(word: *const core::ffi::c_char) -> &'static CStr {
    // SAFETY: a pointer of the kernel's argv: a C string that lives as long as the process.
    unsafe { CStr::from_ptr(word) }
}
