// SPDX-License-Identifier: Apache-2.0

//! The commands of the node helper, which `program/src/commands` documents. `--helper-binary` can name
//! another build, so their words stay as they are.

/// The path at which a command reads its input.
pub const INPUT: &str = "/proc/self/fd/0";

/// One or more commands, which take one round trip. The helper stops at the first that fails.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Command {
    words: Vec<String>,
    input: Option<Vec<u8>>,
}

/// Declares the commands whose arguments are the parameters, in their order, and then fixed flags.
macro_rules! commands {
    ($($(#[$doc:meta])* $name:ident($($parameter:ident: $type:ty),*) = $word:literal $($flag:literal)*;)*) => {$(
        $(#[$doc])*
        pub fn $name($($parameter: $type),*) -> Self {
            Self::new(&[$word, $(&$parameter.to_string(),)* $($flag,)*])
        }
    )*};
}

impl Command {
    commands! {
        version() = "version";
        stat(path: &str) = "stat";
        space(path: &str) = "space";
        /// Lists everything below a directory, with each subdirectory before its contents.
        tree(directory: &str) = "tree";
        list(directory: &str) = "tree" "--flat";
        read(path: &str) = "read";
        /// Prints the bytes themselves.
        cat(path: &str, offset: u64, bytes: u64) = "cat";
        /// Reads the start of the first file whose name has the suffix.
        head(directory: &str, suffix: &str) = "head";
        /// Tests that files can be created, renamed and deleted.
        probe(directory: &str) = "probe";
        /// Prints where the zeros at the end of a file begin.
        data_end(path: &str) = "data-end";
        /// Measures the connection to a peer.
        link(address: std::net::IpAddr, port: u16) = "link";
        mkdir(path: &str) = "mkdir";
        /// Never replaces anything.
        rename(from: &str, to: &str) = "rename";
        /// Deletes one of our own files, if it exists.
        release(path: &str) = "release";
        check_aside(path: &str) = "check-aside";
        /// Deletes something that was set aside, and refuses any other path.
        remove_aside(path: &str) = "remove-aside";
        remove_copied(path: &str, copy: &str) = "remove-copied";
        copy_part(from: &str, to: &str, offset: u64, bytes: u64) = "copy-part";
        compare_part(from: &str, to: &str, offset: u64, bytes: u64) = "same";
        copy_attributes(from: &str, to: &str) = "like";
        /// Gives `to` the owner of `from`, and nobody else any access.
        copy_owner(from: &str, to: &str) = "like" "--private";
        /// Holds etcd's lock on a database until the helper is killed.
        lock(database: &str) = "lock";
        test_lock(database: &str) = "lock" "--test";
        /// Counts the helpers with either process name that hold a lock.
        count_holders(name: &str, other: &str) = "holders";
        end_holders(name: &str, other: &str) = "holders" "--end";
    }

    fn new(words: &[&str]) -> Self {
        Self::default().with(words)
    }

    fn with(mut self, words: &[&str]) -> Self {
        self.words.extend(words.iter().map(|it| (*it).to_owned()));
        self
    }

    /// Replaces a file atomically.
    pub fn write(path: &str, content: impl Into<Vec<u8>>) -> Self {
        Self::copy(INPUT, path).with_input(content)
    }

    pub fn copy(from: &str, to: &str) -> Self {
        Self::new(&["write", to, "--from", from])
    }

    pub fn append(path: &str, content: impl Into<Vec<u8>>) -> Self {
        Self::new(&["append", path]).with_input(content)
    }

    /// Prints the files of `/proc` and `/sys` at one moment.
    pub fn counters(paths: &[&str]) -> Self {
        Self::new(&["counters"]).with(paths)
    }

    /// Starts etcd with these variables in the place of a pod's own process.
    pub fn join(program: &str, variables: &[&str]) -> Self {
        Self::new(&["join", program]).with(variables)
    }

    pub fn exec(words: &[&str]) -> Self {
        Self::new(&["exec"]).with(words)
    }

    /// Takes the network from the commands that follow, and runs them in `directory`.
    pub fn isolate(directory: &str) -> Self {
        Self::new(&["isolate", directory])
    }

    /// A read or a listing then succeeds for a missing path.
    pub fn if_there(self) -> Self {
        self.with(&["--if-there"])
    }

    /// A write then fails if the file exists.
    pub fn if_new(self) -> Self {
        self.with(&["--new"])
    }

    /// A write or a probe then gives its file the owner and mode of `path`.
    pub fn like(self, path: &str) -> Self {
        self.with(&["--like", path])
    }

    pub fn with_mode(self, mode: u32) -> Self {
        self.with(&["--mode", &format!("{mode:o}")])
    }

    pub fn with_input(mut self, input: impl Into<Vec<u8>>) -> Self {
        self.input = Some(input.into());
        self
    }

    /// Only one of the commands may have input.
    pub fn then(mut self, next: Self) -> Self {
        if !self.words.is_empty() {
            self.words.push("--".to_owned());
        }
        self.words.extend(next.words);
        self.input = self.input.or(next.input);
        self
    }

    pub fn words(&self) -> Vec<&str> {
        self.words.iter().map(String::as_str).collect()
    }

    pub fn input(&self) -> Option<&[u8]> {
        self.input.as_deref()
    }
}

impl FromIterator<Self> for Command {
    fn from_iter<I: IntoIterator<Item = Self>>(commands: I) -> Self {
        commands.into_iter().fold(Self::default(), Self::then)
    }
}
