//! Replaces an invalid `:authority` in requests.
//!
//! Many clients send the target they were configured with: `#initially=[…]` (etcd's client 3.5.0),
//! a host followed by a slash (3.5.4 to 3.5.9), several addresses, or the path of a Unix socket.
//! Go's servers accept all of these; h2 refuses such requests and has no option to accept them.
//! This server does not use the value, so an invalid one is replaced by a valid one. The
//! replacement has the same length, both as text and in its HPACK encoding (RFC 7541), so the
//! length of the frame and the sizes in the dynamic tables of both ends do not change.

use http::uri::Authority;

use super::huffman;

/// Flags of HEADERS for optional parts before the header fields.
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;

const NAME: &[u8] = b":authority";
/// Index of [`NAME`] in HPACK's static table.
const NAME_INDEX: usize = 1;

/// Replaces the `:authority` in the payload of a HEADERS frame if it is invalid.
pub(super) fn correct(flags: u8, payload: &mut [u8]) {
    if let Some(value) = fields(flags, payload).and_then(find) {
        value.correct();
    }
}

/// Returns the encoded header fields, or `None` if the frame is malformed. h2 reports that error.
fn fields(flags: u8, payload: &mut [u8]) -> Option<&mut [u8]> {
    let (mut start, mut end) = (0, payload.len());
    if flags & PADDED != 0 {
        end = end.checked_sub(usize::from(*payload.first()?))?;
        start += 1;
    }
    if flags & PRIORITY != 0 {
        start += PRIORITY_BYTES;
    }
    payload.get_mut(start..end)
}

/// An encoded string.
struct Literal<'a> {
    is_huffman: bool,
    bytes: &'a mut [u8],
}

/// Finds the first literal value of `:authority`. References to the dynamic table need no
/// correction, because the referenced field was corrected when it arrived.
fn find(fields: &mut [u8]) -> Option<Literal<'_>> {
    let mut rest = fields;
    while let Some(&first) = rest.first() {
        let name_bits = match first {
            // An indexed field: name and value are in a table.
            0x80.. => {
                (_, rest) = integer(rest, 7)?;
                continue;
            }
            0x40.. => 6,
            // An update of the table size.
            0x20.. => {
                (_, rest) = integer(rest, 5)?;
                continue;
            }
            _ => 4,
        };
        let index;
        (index, rest) = integer(rest, name_bits)?;
        let mut is_authority = index == NAME_INDEX;
        if index == 0 {
            let name;
            (name, rest) = literal(rest)?;
            is_authority = name.text().as_deref() == Some(NAME);
        }
        let value;
        (value, rest) = literal(rest)?;
        if is_authority {
            return Some(value);
        }
    }
    None
}

/// Decodes an integer that starts in the last `prefix_bits` of the first byte. Also returns the
/// remaining bytes (section 5.1).
fn integer(bytes: &mut [u8], prefix_bits: u32) -> Option<(usize, &mut [u8])> {
    let (first, mut rest) = bytes.split_first_mut()?;
    let prefix_max = (1 << prefix_bits) - 1;
    let mut value = usize::from(*first) & prefix_max;
    if value < prefix_max {
        return Some((value, rest));
    }
    for shift in [0, 7, 14, 21] {
        let next;
        (next, rest) = rest.split_first_mut()?;
        value += usize::from(*next & 0x7f) << shift;
        if *next < 0x80 {
            return Some((value, rest));
        }
    }
    None
}

/// Decodes a string. Also returns the remaining bytes (section 5.2).
fn literal(bytes: &mut [u8]) -> Option<(Literal<'_>, &mut [u8])> {
    let is_huffman = *bytes.first()? >= 0x80;
    let (length, rest) = integer(bytes, 7)?;
    let (bytes, rest) = rest.split_at_mut_checked(length)?;
    Some((Literal { is_huffman, bytes }, rest))
}

impl Literal<'_> {
    /// Decodes the text. Returns `None` for characters that no client uses here.
    fn text(&self) -> Option<Vec<u8>> {
        match self.is_huffman {
            true => huffman::decode(self.bytes),
            false => Some(self.bytes.to_vec()),
        }
    }

    fn correct(self) {
        let Some(text) = self.text().filter(|text| !text.is_empty()) else {
            return;
        };
        if Authority::try_from(&text[..]).is_ok() {
            return;
        }
        match self.is_huffman {
            true => huffman::fill_with_letters(self.bytes, text.len()),
            false => self.bytes.fill(b'a'),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes an `:authority` field that is added to the dynamic table.
    fn field(value: &[u8], is_huffman: bool) -> Vec<u8> {
        let length = value.len() as u8 | if is_huffman { 0x80 } else { 0 };
        [&[0x41, length], value].concat()
    }

    fn authority_fix(fields: &[u8]) -> Vec<u8> {
        let mut payload = fields.to_vec();
        correct(0, &mut payload);
        payload
    }

    #[test]
    fn replaces_only_invalid_authorities() {
        for value in ["127.0.0.1:2379", "[::1]:2379", "etcd-0.example", "a_b"] {
            let fields = field(value.as_bytes(), false);
            assert_eq!(authority_fix(&fields), fields, "{value}");
        }
        for value in [
            "127.0.0.1:2379/",
            "#initially=[http://127.0.0.1:2379]",
            "127.0.0.1:2379,127.0.0.1:22379",
            "/run/etcd.sock",
            "%2Frun%2Fetcd.sock%",
        ] {
            let letters = vec![b'a'; value.len()];
            let fields = authority_fix(&field(value.as_bytes(), false));
            assert_eq!(fields, field(&letters, false), "{value}");
        }
    }

    #[test]
    fn finds_the_authority_among_other_fields() {
        let value = field(b"a/", false);
        let replaced = field(b"aa", false);
        // A table size update, indexed fields, a long path and literal names.
        let path = [&[0x44, 0x7f, 0x80, 0x01][..], &[b'/'; 255]].concat();
        let other = b"\x00\x03a-b\x01c".to_vec();
        let before = [b"\x3f\xe1\x1f\x83\x86".to_vec(), path, other].concat();
        let after = b"\x40\x02te\x08trailers".to_vec();
        let whole = |value: &[u8]| [&before[..], value, &after].concat();
        assert_eq!(authority_fix(&whole(&value)), whole(&replaced));
        let spelt_out = |value: &[u8; 2]| [b"\x40\x0a:authority\x02", &value[..]].concat();
        assert_eq!(authority_fix(&spelt_out(b"a/")), spelt_out(b"aa"));

        // With padding and a priority.
        let framed = |value: &[u8]| [&[3, 0, 0, 0, 0, 9], &whole(value)[..], &[0; 3]].concat();
        let mut payload = framed(&value);
        correct(PADDED | PRIORITY, &mut payload);
        assert_eq!(payload, framed(&replaced));
    }

    #[test]
    fn a_replaced_huffman_string_keeps_its_length() {
        // The encoding of "127.0.0.1:2379/" by Go (RFC 7541, appendix B).
        let encoded = b"\x08\x9d\x5c\x0b\x81\x70\xdc\x13\x2e\xbe\xc7";
        let text = huffman::decode(encoded).expect("a valid encoding");
        assert_eq!(text, b"127.0.0.1:2379/");
        let fields = authority_fix(&field(encoded, true));
        assert_eq!(fields[..2], field(encoded, true)[..2]);
        let text = huffman::decode(&fields[2..]).expect("a valid encoding");
        assert_eq!(text.len(), "127.0.0.1:2379/".len());
        assert!(Authority::try_from(&text[..]).is_ok());
    }

    #[test]
    fn leaves_malformed_fields_unchanged() {
        let fields = [field(b"a/", false), vec![0x41]].concat();
        for end in 0..fields.len() {
            let cut = &fields[..end];
            if end < 4 {
                assert_eq!(authority_fix(cut), cut);
            }
        }
        for malformed in [
            &b"\x7f\xff\xff\xff\xff\xff"[..],
            b"\x41\xff",
            b"\x41\x81\xff",
        ] {
            assert_eq!(authority_fix(malformed), malformed);
        }
        correct(PADDED, &mut [9, 0x41]);
        correct(PRIORITY, &mut [0x41]);
    }
}
