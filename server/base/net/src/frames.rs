//! Finds the frame headers in a stream of HTTP/2 data that arrives in arbitrary pieces.

use super::framing::Framing;

/// The connection preface, which a client sends before its first frame.
pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(super) const HEAD_BYTES: usize = 9;

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
pub(super) const PING: u8 = 6;
pub(super) const GOAWAY: u8 = 7;

/// Flag of PING: the frame answers a ping.
pub(super) const ACK: u8 = 1;
/// Flag of HEADERS and DATA: the last frame of its stream.
pub(super) const END_STREAM: u8 = 1;

/// Error code of a GOAWAY for clients that send too much.
const ENHANCE_YOUR_CALM: u32 = 0xb;

/// All that a server sends if it handles no stream: empty settings, and a GOAWAY with the last stream 0
/// and no error.
#[rustfmt::skip]
pub(super) const NOTHING_HANDLED: [u8; 2 * HEAD_BYTES + 8] = [
    0, 0, 0, SETTINGS, 0, 0, 0, 0, 0,
    0, 0, 8, GOAWAY, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0,
];

/// Number of bytes of the [`PREFACE`] that have been received.
#[derive(Debug, Default)]
pub(super) struct Preface(usize);

/// Result of comparing received bytes with the [`PREFACE`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Opening {
    /// The preface is incomplete so far.
    Begun,
    /// The preface is complete; `preface_bytes` of the last piece belong to it.
    Http2 { preface_bytes: usize },
    /// Not HTTP/2.
    Other,
}

impl Preface {
    /// Compares the next bytes, which must not be empty.
    pub(super) fn advance(&mut self, bytes: &[u8]) -> Opening {
        let length = (PREFACE.len() - self.0).min(bytes.len());
        if bytes[..length] != PREFACE[self.0..][..length] {
            return Opening::Other;
        }
        self.0 += length;
        match self.0 == PREFACE.len() {
            true => Opening::Http2 {
                preface_bytes: length,
            },
            false => Opening::Begun,
        }
    }
}

/// A frame header, without the length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
}

impl Head {
    /// Decodes a frame header. Also returns the length of the payload in bytes.
    pub(super) fn decode(
        [l0, l1, l2, kind, flags, s0, s1, s2, s3]: [u8; HEAD_BYTES],
    ) -> (Self, usize) {
        let head = Self {
            kind,
            flags,
            // The first bit is reserved.
            stream: u32::from_be_bytes([s0 & 0x7f, s1, s2, s3]),
        };
        (head, u32::from_be_bytes([0, l0, l1, l2]) as usize)
    }

    pub(super) fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

/// Position in one direction of a connection.
#[derive(Debug, Default)]
pub(super) struct Frames(Framing<HEAD_BYTES>);

impl Frames {
    /// Advances by `bytes` and calls `found` with each frame header that is completed by them.
    pub(super) fn advance(&mut self, bytes: &[u8], mut found: impl FnMut(Head)) {
        self.0.advance(bytes, |head| {
            let (head, payload_bytes) = Head::decode(head);
            found(head);
            // The length has 24 bits.
            payload_bytes as u32
        });
    }

    /// Number of bytes until the end of the current frame; 0 between two frames.
    pub(super) fn bytes_of_frame_left(&self) -> usize {
        self.0.bytes_left()
    }
}

/// Encodes a GOAWAY frame with the code `ENHANCE_YOUR_CALM` and a reason.
pub(super) fn go_away_frame(last_stream: u32, reason: &str) -> Vec<u8> {
    let length = (8 + reason.len()) as u32;
    let mut frame = length.to_be_bytes()[1..].to_vec();
    frame.extend([GOAWAY, 0, 0, 0, 0, 0]);
    frame.extend(last_stream.to_be_bytes());
    frame.extend(ENHANCE_YOUR_CALM.to_be_bytes());
    frame.extend(reason.as_bytes());
    frame
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, stream: u32, payload: usize) -> Vec<u8> {
        let mut bytes = (payload as u32).to_be_bytes()[1..].to_vec();
        bytes.extend([kind, flags]);
        // The reserved bit must be ignored.
        bytes.extend((stream | 1 << 31).to_be_bytes());
        bytes.extend(vec![0xff; payload]);
        bytes
    }

    #[test]
    fn finds_frame_headers_in_pieces_of_any_size() {
        let frames = [
            (HEADERS, END_STREAM, 1, 3),
            (DATA, 0, 1, 0),
            (PING, 0, 0, 8),
            (DATA, END_STREAM, 1, 70_000),
            (RST_STREAM, 0, 3, 4),
        ];
        let sent = frames.map(|(kind, flags, stream, payload)| frame(kind, flags, stream, payload));
        let expected = frames.map(|(kind, flags, stream, _)| Head {
            kind,
            flags,
            stream,
        });
        let bytes = sent.concat();
        for piece in [1, 2, 8, 9, 10, 17, 4096, bytes.len()] {
            let mut position = Frames::default();
            let mut heads = Vec::new();
            for piece in bytes.chunks(piece) {
                position.advance(piece, |head| heads.push(head));
            }
            assert_eq!(heads, expected);
            assert_eq!(position.bytes_of_frame_left(), 0);
        }
    }

    #[test]
    fn counts_the_missing_bytes_of_a_frame() {
        let mut position = Frames::default();
        let mut left = Vec::new();
        for byte in frame(PING, 0, 0, 2) {
            position.advance(&[byte], |_| {});
            left.push(position.bytes_of_frame_left());
        }
        // First the missing bytes of the header, then those of the payload.
        assert_eq!(left, [8, 7, 6, 5, 4, 3, 2, 1, 2, 1, 0]);
    }
}
