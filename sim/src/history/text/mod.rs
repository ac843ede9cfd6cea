//! The text form of a history, with one line per record. Parsing and printing are exact inverses.
//!
//! ```text
//! # comment
//! 0.000000000 cluster n1 n2 n3
//! 1.000000000 op7 c1 n2 put k1 v1 lease=9 prev_kv
//! 1.002500000 op7 ok @5 put was k1=v0@4/3/2/0
//! 1.100000000 op8 c1 n2 txn | if mod k1 = 5 | then put k1 v2 | then get k2 | else get k1
//! 1.200000000 op8 unknown context deadline exceeded
//! 1.300000000 watch3 c1 n2 open a..b from=5 prev_kv
//! 1.300000000 watch3 events @5 put k1=v1@5 ; del k2@5
//! 1.300000000 log 12 term=2 @5 put k1=v1@5 ; end 9
//! 1.300000000 auth 13 user grant-role u1 r2
//! 1.300000000 op9 c1 n2 login u1 password-3
//! 1.301000000 op9 ok @5 login index=14
//! 1.301000000 c1 token 9
//! 1.300000000 n1 applied 12 term=2 @5 hash=171
//! 1.350000000 n1 holds proposals now=0 most=4 limit=5000
//! 1.400000000 message4 n1 to n2 append term=2 after=12 entries=13..14 commit=12
//! 1.401000000 message4 arrived
//! ```
//!
//! Each line starts with the time in seconds. Requests about keys, users and roles have the form of
//! [`quorate_text`], as in scenarios. `@5` is a revision, and `key=value@mod/create/version/lease` a
//! key-value pair; the part from the first slash on is omitted if the key was just created and has
//! no lease.

mod incident;
mod kv;
mod node;
mod op;
mod pattern;
mod queue;
mod record;
mod told;

use std::{
    fmt::{self, Display, Formatter},
    str::FromStr,
};

use quorate_text::parse::{Parsed, number};

pub use kv::result_text;

use super::History;

/// A type with a text form.
pub trait Text: Sized {
    /// Returns the text.
    fn text(&self) -> String;

    /// Parses the text.
    fn parse(text: &str) -> Parsed<Self>;
}

macro_rules! words {
    ($($type:ident),*) => {
        $(impl Text for $type {
            fn text(&self) -> String {
                self.to_string()
            }

            fn parse(text: &str) -> Parsed<Self> {
                number(text)
            }
        })*
    };
}
words!(bool, i64, u32, u64);

impl Text for String {
    fn text(&self) -> String {
        self.clone()
    }

    fn parse(text: &str) -> Parsed<Self> {
        Ok(text.to_owned())
    }
}

/// A missing value is `none`.
impl<T: Text> Text for Option<T> {
    fn text(&self) -> String {
        self.as_ref().map_or("none".to_owned(), T::text)
    }

    fn parse(text: &str) -> Parsed<Self> {
        (text != "none").then(|| T::parse(text)).transpose()
    }
}

/// A list has semicolons between its items.
impl<T: Text> Text for Vec<T> {
    fn text(&self) -> String {
        let items: Vec<String> = self.iter().map(T::text).collect();
        items.join(" ; ")
    }

    fn parse(text: &str) -> Parsed<Self> {
        let items = text.split(" ; ").filter(|item| !item.is_empty());
        items.map(T::parse).collect()
    }
}

/// Parses the next value of a pattern.
fn field<T: Text>(values: &mut std::slice::Iter<'_, String>) -> Parsed<T> {
    T::parse(values.next().map_or("", String::as_str))
}

/// The text is not a valid history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct ParseError {
    /// Line number, from 1.
    pub line: usize,
    /// Description of the error.
    pub reason: String,
}

impl Display for History {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut records = self.records().iter();
        records.try_for_each(|record| writeln!(f, "{record}"))
    }
}

impl FromStr for History {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let mut history = Self::new();
        let mut lines = Vec::new();
        for (line, content) in (1..).zip(text.lines()) {
            let content = content.trim();
            if content.is_empty() || content.starts_with('#') {
                continue;
            }
            let refuse = |reason| ParseError { line, reason };
            let (at_ns, what) = record::parse(content).map_err(refuse)?;
            if at_ns < history.end_ns() {
                return Err(refuse("time goes back".into()));
            }
            history.push(at_ns, what);
            lines.push(line);
        }
        history.validate().map_err(|bad| ParseError {
            line: lines[bad.record],
            reason: bad.reason,
        })?;
        Ok(history)
    }
}

#[cfg(test)]
mod tests;
