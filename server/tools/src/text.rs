//! Text for a terminal. What users have stored must not control it.

use std::{ffi::OsStr, os::unix::ffi::OsStrExt as _};

use bytes::Bytes;

use super::{Result, say};

/// A longer cell does not widen its column.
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

/// Prints rows in columns.
pub(super) fn table<const N: usize>(
    heading: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) {
    let rows: Vec<[String; N]> = [heading.map(String::from)]
        .into_iter()
        .chain(rows)
        .collect();
    let width = |column: usize| {
        rows.iter()
            .map(|row| row[column].chars().count())
            .filter(|it| *it <= COLUMN_CHARS_MAX)
            .max()
    };
    let widths: [usize; N] = std::array::from_fn(|column| width(column).unwrap_or(0));
    for row in &rows {
        let mut line = String::new();
        for (cell, width) in row[..N - 1].iter().zip(widths) {
            line.push_str(cell);
            line.push_str(&" ".repeat(width.saturating_sub(cell.chars().count()) + 2));
        }
        say((line + &row[N - 1]).trim_end());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
