//! Keys and names as text.

use std::{borrow::Cow, fmt::Write as _};

/// Returns bytes as one line that cannot control a terminal. `\xNN` stands for a byte that is not UTF-8 or
/// belongs to an invisible character, and `\\` for a backslash.
pub fn escape(bytes: &[u8]) -> Cow<'_, str> {
    let is_plain = |text: &&str| !text.contains(|it| it == '\\' || is_hidden(it));
    if let Some(text) = str::from_utf8(bytes).ok().filter(is_plain) {
        return text.into();
    }
    let mut text = String::with_capacity(bytes.len());
    let hex = |text: &mut String, bytes: &[u8]| {
        for byte in bytes {
            let _ = write!(text, "\\x{byte:02x}");
        }
    };
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' => text.push_str("\\\\"),
                _ if is_hidden(letter) => {
                    hex(&mut text, letter.encode_utf8(&mut [0; 4]).as_bytes())
                }
                _ => text.push(letter),
            }
        }
        hex(&mut text, chunk.invalid());
    }
    text.into()
}

/// Control characters, and those that have no width or change the direction of the text.
fn is_hidden(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
}
