//! Numbers and booleans as Go's package `flag` reads them.

/// The text is not an integer, or does not fit the flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum IntegerError {
    #[error("not an integer such as 1000, 1_000 or 0x3e8")]
    Syntax,
    #[error("the number is out of range")]
    Range,
}

/// Parses an integer with an optional sign, underscores between digits, and a prefix `0x`, `0o` or `0b`. A leading
/// zero means octal, unless the number has an 8 or a 9; Go refuses that.
pub(super) fn integer<T: TryFrom<i128>>(text: &str) -> Result<T, IntegerError> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &unsigned[2..]),
        [b'0', b'o' | b'O', ..] => (8, &unsigned[2..]),
        [b'0', b'b' | b'B', ..] => (2, &unsigned[2..]),
        [b'0', _, ..] if !unsigned.contains(['8', '9']) => (8, &unsigned[1..]),
        _ => (10, unsigned),
    };
    let is_separated = unsigned.split('_').all(|part| !part.is_empty());
    let digits = digits.replace('_', "");
    if !is_separated || digits.is_empty() || !digits.chars().all(|it| it.is_digit(radix)) {
        return Err(IntegerError::Syntax);
    }
    let value = i128::from_str_radix(&digits, radix).map_err(|_| IntegerError::Range)?;
    let value = if text.starts_with('-') { -value } else { value };
    T::try_from(value).map_err(|_| IntegerError::Range)
}

/// Parses `true`, `t` or `1`, or their opposites, in any case.
pub(super) fn boolean(text: &str) -> Option<bool> {
    match &*text.to_ascii_lowercase() {
        "true" | "t" | "1" => Some(true),
        "false" | "f" | "0" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_have_the_value_that_go_gives_them() {
        for (text, value) in [
            ("0", 0),
            ("-1", -1),
            ("+7", 7),
            ("8_589_934_592", 8 << 30),
            ("0x_ff", 255),
            ("0XfF", 255),
            ("0o17", 15),
            ("0b101", 5),
            ("0100", 64),
            ("0_7", 7),
            ("090", 90),
        ] {
            assert_eq!(integer::<i64>(text), Ok(value), "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "", "-", "_1", "1_", "1__0", "0x", "0b2", "1e3", "1.0", " 1", "--1", "0x-1", "é",
        ] {
            assert_eq!(integer::<i64>(text), Err(IntegerError::Syntax), "{text}");
        }
        for text in ["-1", "65536", &"9".repeat(50)] {
            assert_eq!(integer::<u16>(text), Err(IntegerError::Range), "{text}");
        }
    }
}
