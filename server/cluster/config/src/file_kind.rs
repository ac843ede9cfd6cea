//! Decodes text files. If a command gets a binary file instead, this module names its kind for the error message.

use std::borrow::Cow;

const COMPRESSED: &str = "a compressed file or an archive, which must be unpacked first";
const OWN: &str =
    "one file of a data directory of Quorate; `quorate export` reads the whole directory";

/// The offset of a signature, its bytes, and the kind of file that has it.
#[rustfmt::skip]
const SIGNATURES: [(usize, &[u8], &str); 13] = [
    (0, b"\x1f\x8b", COMPRESSED),
    (0, b"\x28\xb5\x2f\xfd", COMPRESSED),
    (0, b"\xfd7zXZ", COMPRESSED),
    (0, b"PK\x03\x04", COMPRESSED),
    (4, b"1AY&SY", COMPRESSED),
    (257, b"ustar\0", COMPRESSED),
    (257, b"ustar  \0", COMPRESSED),
    (0, b"\x30\x82", "a certificate or a key in DER or PKCS #12"),
    (16, b"\xed\xda\x0c\xed", "a snapshot or a full backup, for `quorate restore` or `quorate inspect`"),
    (16, b"incr\x02\0", "an incremental backup; `quorate backup` reads it in the location of --backup-to"),
    (0, b"QUORACHK", OWN),
    (0, b"QUORALOG", OWN),
    (0, b"QUORAVAL", OWN),
];

/// A file's kind follows from this many of its first bytes.
pub const HEAD_BYTES: u64 = 512;

/// Returns a phrase that follows "it is", or `None` for text and for unknown files.
pub fn of_binary(head: &[u8]) -> Option<&'static str> {
    let has = |offset, signature| {
        head.get(offset..)
            .is_some_and(|it: &[u8]| it.starts_with(signature))
    };
    let found = SIGNATURES.iter().find(|it| has(it.0, it.1));
    found.map(|it| it.2)
}

/// Refuses a known binary file in place of a text.
///
/// # Errors
/// What the file is.
pub fn expect_text(content: &[u8]) -> Result<(), String> {
    of_binary(content).map_or(Ok(()), |kind| Err(format!("it is no text, but {kind}")))
}

/// Returns the text of a file in UTF-8 or, after a byte order mark, in UTF-16. The mark is not a part of the text.
///
/// # Errors
/// The file has another encoding. Null characters count as such, because they come from UTF-32 or from a missing mark.
pub fn decode(content: &[u8]) -> Result<Cow<'_, str>, &'static str> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(content);
    match is_malformed || text.contains('\0') {
        true => Err("it is not in UTF-8, nor in UTF-16 with a byte order mark; save it as UTF-8"),
        false => Ok(text),
    }
}
