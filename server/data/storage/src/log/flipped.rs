//! Recognizes a last batch that was written completely, and in which one bit has flipped since.
//!
//! An interrupted write leaves whole sectors with their old content, which differs from the new one in
//! many bits, or is zero. The checksum shows whether a single bit would make a batch valid. For an
//! interrupted batch of n bits, that is so by chance in n of 2^32 cases. So the bit is not corrected.

use bytes::Bytes;

use super::{
    batch::{
        BATCH_HEADER_BYTES, BatchHeader, END_BYTES, HeaderAt, Link, checksum, decode_records,
        is_intact,
    },
    record::Record,
};

/// The polynomial of CRC-32C, with reversed bits.
const POLYNOMIAL: u32 = 0x82f6_3b78;

const SECTOR_BYTES: usize = 512;

/// An invalid batch at the end of the log.
pub(super) struct InvalidBatch<'a> {
    /// The seed of its segment.
    pub(super) seed: u32,
    /// The link that it should have.
    pub(super) link: Link,
    /// Its offset in the segment.
    pub(super) offset: u64,
    /// The segment from there on.
    pub(super) bytes: &'a [u8],
}

impl InvalidBatch<'_> {
    /// Returns the records that it had, if only one bit is wrong.
    pub(super) fn records_before_flip(&self) -> Option<Vec<Record>> {
        let mut suspects = (0..8 * BATCH_HEADER_BYTES).chain(self.suspect_in_body());
        suspects.find_map(|bit| self.records_with_other(bit))
    }

    /// Returns the bit that would make the checksum right, if there is one.
    fn suspect_in_body(&self) -> Option<usize> {
        let (header, length) = self.fitting(self.bytes.get(..BATCH_HEADER_BYTES)?)?;
        let difference = checksum(self.seed, &self.bytes[..length]) ^ header.crc;
        // A CRC is linear: a bit changes it in a way that depends only on the distance from the end.
        let mut change: u32 = 1;
        (8 * BATCH_HEADER_BYTES..8 * length).rev().find(|_| {
            change = (change >> 1) ^ ((change & 1) * POLYNOMIAL);
            change == difference
        })
    }

    /// Returns the records if the batch is valid after this bit is inverted.
    fn records_with_other(&self, bit: usize) -> Option<Vec<Record>> {
        let invert = |bytes: &[u8]| {
            let mut bytes = bytes.to_vec();
            if let Some(byte) = bytes.get_mut(bit / 8) {
                *byte ^= 1 << (bit % 8);
            }
            bytes
        };
        let (header, length) = self.fitting(&invert(self.bytes.get(..BATCH_HEADER_BYTES)?))?;
        if self.is_blank_from(bit / 8) {
            return None;
        }
        let batch = Bytes::from(invert(&self.bytes[..length]));
        let body = is_intact(self.seed, &header, &batch).then(|| batch.slice(BATCH_HEADER_BYTES..));
        decode_records(body?).ok()
    }

    /// Decodes a header that continues the log, and returns it with the length of its batch. The batch
    /// must be followed by the end of the log, or by the header of the next batch.
    fn fitting(&self, header: &[u8]) -> Option<(BatchHeader, usize)> {
        let HeaderAt::Header(header) = BatchHeader::decode(header) else {
            return None;
        };
        let length = usize::try_from(header.batch_bytes()).ok()?;
        let has_end = match BatchHeader::decode(self.bytes.get(length..)?.get(..END_BYTES)?) {
            HeaderAt::Empty => true,
            HeaderAt::Header(next) => next.link.number == self.link.number + 1,
            HeaderAt::Garbage => false,
        };
        (header.link == self.link && has_end).then_some((header, length))
    }

    /// Whether this byte and the rest of its sector are zero, as if they were never written.
    fn is_blank_from(&self, at: usize) -> bool {
        let in_sector = ((self.offset + at as u64) % SECTOR_BYTES as u64) as usize;
        let mut rest = self.bytes[at..].iter().take(SECTOR_BYTES - in_sector);
        rest.all(|byte| *byte == 0)
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::{super::batch::encode_batch, *};

    const SEED: u32 = 7;
    const LINK: Link = Link {
        number: 12,
        previous_crc: 99,
    };

    fn batch(vote: Vec<u8>) -> (Vec<Record>, Vec<u8>) {
        let (records, mut out) = (vec![Record::Vote(vote.into())], BytesMut::new());
        encode_batch(SEED, LINK, &records, &mut out);
        (records, out.to_vec())
    }

    fn before_flip(bytes: &[u8]) -> Option<Vec<Record>> {
        let batch = InvalidBatch {
            seed: SEED,
            link: LINK,
            offset: 512,
            bytes,
        };
        batch.records_before_flip()
    }

    #[test]
    fn finds_each_flipped_bit() {
        let (records, good) = batch(vec![b'v'; 600]);
        for bit in 0..8 * (good.len() - END_BYTES) {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(before_flip(&bad).as_ref(), Some(&records), "bit {bit}");
        }
    }

    #[test]
    fn sectors_with_their_old_content_are_no_flipped_bit() {
        // The second and the fourth sector have a single bit each.
        let mut vote = vec![0; 1_600];
        (vote[100], vote[600], vote[1_100], vote[1_599]) = (b'v', 1, b'v', 1);
        let (_, good) = batch(vote);
        for old in [0, b'o'] {
            for unwritten in 1..16 {
                let mut torn = good.clone();
                let sectors = torn.chunks_mut(SECTOR_BYTES).enumerate();
                sectors
                    .filter(|(sector, _)| unwritten & (1 << sector) != 0)
                    .for_each(|(_, content)| content.fill(old));
                assert_eq!(before_flip(&torn), None, "{unwritten:04b} with {old}");
            }
        }
    }
}
