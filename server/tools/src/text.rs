//! Text for a terminal. What users have stored must not control it.

use std::{ffi::OsStr, io::Write as _, os::unix::ffi::OsStrExt as _};

use bytes::Bytes;
use tabwriter::TabWriter;

use super::{Result, say};

/// A row with a longer cell is not aligned, so that it does not widen the other rows.
const COLUMN_CHARS_MAX: usize = 120;

/// Returns bytes as one line, from which [`unescape`] restores them.
pub(super) fn escape(bytes: &[u8]) -> String {
    quorate_core::escape(bytes).into_owned()
}

/// Returns the bytes for which an argument stands.
pub(super) fn unescape(text: &OsStr) -> Result<Bytes> {
    let (mut rest, mut bytes) = (text.as_bytes(), Vec::new());
    let digit = |byte: &u8| char::from(*byte).to_digit(16).map(|it| it as u8);
    loop {
        rest = match rest {
            [] => return Ok(bytes.into()),
            [b'\\', b'\\', rest @ ..] => {
                bytes.push(b'\\');
                rest
            }
            [b'\\', b'x', high, low, rest @ ..]
                if let Some((high, low)) = digit(high).zip(digit(low)) =>
            {
                bytes.push(high << 4 | low);
                rest
            }
            [b'\\', ..] => {
                return Err(
                    format!("{text:?}: write a backslash as \\\\, and a byte as \\xNN").into(),
                );
            }
            [byte, rest @ ..] => {
                bytes.push(*byte);
                rest
            }
        };
    }
}

/// Prints rows in columns, below a heading.
pub(super) fn table<const N: usize>(
    heading: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) {
    say(columns([heading.map(String::from)].into_iter().chain(rows)));
}

/// Returns the lines of a table.
pub(super) fn columns<const N: usize>(rows: impl Iterator<Item = [String; N]>) -> String {
    let mut table = TabWriter::new(Vec::new()).minwidth(0);
    for row in rows {
        let is_long = row[..N - 1]
            .iter()
            .any(|it| it.chars().count() > COLUMN_CHARS_MAX);
        let _ = writeln!(table, "{}", row.join(if is_long { "  " } else { "\t" }));
    }
    let text = table.into_inner().unwrap_or_default();
    Vec::from_iter(String::from_utf8_lossy(&text).lines().map(str::trim_end)).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_fit_wide_letters_and_empty_cells_but_no_long_cell() {
        let long = "k".repeat(COLUMN_CHARS_MAX + 1);
        let rows = [
            ["KEY", "N", "BY"],
            ["設定", "10", ""],
            ["a", "", "al"],
            [&long, "1", "bo"],
        ];
        assert_eq!(
            columns(rows.into_iter().map(|it| it.map(String::from))),
            format!("KEY   N   BY\n設定  10\na         al\n{long}  1  bo")
        );
    }

    #[test]
    fn all_bytes_can_be_shown_and_typed() {
        let bytes = [&b"a\\\x1b[2J\n\xff"[..], "ü\u{202e}".as_bytes()].concat();
        assert_eq!(escape(&bytes), r"a\\\x1b[2J\x0a\xffü\xe2\x80\xae");
        assert_eq!(unescape(escape(&bytes).as_ref()).expect("valid"), bytes);
        for wrong in [r"\", r"\n", r"\x1", r"\x+1"] {
            assert!(unescape(wrong.as_ref()).is_err(), "{wrong}");
        }
    }
}
