//! HPACK's Huffman code (RFC 7541, appendix B) for printable ASCII.

/// For each code length in bits: the first code and its characters. The codes of the characters are
/// consecutive.
const CODES: [(u32, u32, &[u8]); 10] = [
    (5, 0x0, b"012aceiost"),
    (6, 0x14, b" %-./3456789=A_bdfghlmnpru"),
    (7, 0x5c, b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz"),
    (8, 0xf8, b"&*,;XZ"),
    (10, 0x3f8, b"!\"()?"),
    (11, 0x7fa, b"'+|"),
    (12, 0xffa, b"#>"),
    (13, 0x1ff8, b"\0$@[]~"),
    (14, 0x3ffc, b"^}"),
    (15, 0x7ffc, b"<`{"),
];

/// One code for each length from 5 to 8 bits: `a`, `b`, `j` and `X`.
const CODES_BY_LENGTH: [u16; 4] = [0x3, 0x23, 0x74, 0xfc];
const SHORTEST_CODE_BITS: usize = 5;

/// Decodes a string. Returns `None` if the encoding is invalid or contains characters that are not
/// printable.
pub(super) fn decode(encoded: &[u8]) -> Option<Vec<u8>> {
    let bits = encoded
        .iter()
        .flat_map(|byte| (0..8).rev().map(move |place| u32::from(byte >> place & 1)));
    let mut text = Vec::new();
    let (mut code, mut length) = (0, 0);
    for bit in bits {
        (code, length) = (code << 1 | bit, length + 1);
        if let Some(letter) = letter(length, code) {
            text.push(letter);
            (code, length) = (0, 0);
        } else if length > 15 {
            return None;
        }
    }
    // The padding is a prefix of a longer code and consists of ones.
    (length < 8 && code == (1 << length) - 1).then_some(text)
}

fn letter(length: u32, code: u32) -> Option<u8> {
    let (_, first, letters) = CODES.iter().find(|codes| codes.0 == length)?;
    letters.get(code.checked_sub(*first)? as usize).copied()
}

/// Fills `encoded` with the codes of `count` letters. Leaves it unchanged if there is no such
/// encoding: if a letter would need more than a byte, or less than [`SHORTEST_CODE_BITS`].
pub(super) fn fill_with_letters(encoded: &mut [u8], count: usize) {
    let spare_bits = (8 * encoded.len()).checked_sub(SHORTEST_CODE_BITS * count);
    let Some(mut spare_bits) = spare_bits.filter(|_| encoded.len() <= count) else {
        return;
    };
    let mut bytes = encoded.iter_mut();
    let (mut pending, mut pending_bits) = (0, 0);
    for _ in 0..count {
        let more = spare_bits.min(CODES_BY_LENGTH.len() - 1);
        spare_bits -= more;
        let length = SHORTEST_CODE_BITS + more;
        pending = pending << length | CODES_BY_LENGTH[more];
        pending_bits += length;
        if pending_bits >= 8
            && let Some(byte) = bytes.next()
        {
            pending_bits -= 8;
            *byte = (pending >> pending_bits) as u8;
            pending &= (1 << pending_bits) - 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_the_examples_of_the_rfc() {
        // Sections C.4.1 to C.4.3 and C.6.1.
        for (encoded, text) in [
            (
                &b"\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff"[..],
                "www.example.com",
            ),
            (b"\xa8\xeb\x10\x64\x9c\xbf", "no-cache"),
            (b"\x25\xa8\x49\xe9\x5b\xb8\xe8\xb4\xbf", "custom-value"),
            (
                b"\x9d\x29\xad\x17\x18\x63\xc7\x8f\x0b\x97\xc8\xe9\xae\x82\xae\x43\xd3",
                "https://www.example.com",
            ),
        ] {
            assert_eq!(decode(encoded).as_deref(), Some(text.as_bytes()));
        }
        assert_eq!(decode(b"\x00\x00\x00"), None);
        assert_eq!(decode(b"\xff\xff\xff\xff"), None);
    }

    #[test]
    fn fills_any_length_with_letters() {
        for count in 1..40_usize {
            // From five to eight bits per letter.
            for bytes in (5 * count).div_ceil(8)..=count {
                let mut encoded = vec![0; bytes];
                fill_with_letters(&mut encoded, count);
                let text = decode(&encoded).expect("a valid encoding");
                assert_eq!(text.len(), count, "{bytes} bytes");
                assert!(text.iter().all(u8::is_ascii_alphabetic));
            }
        }
        let mut too_long = *b"\xff\xff\xff";
        fill_with_letters(&mut too_long, 2);
        assert_eq!(too_long, *b"\xff\xff\xff");
    }
}
