//! Continues a CRC-32C with data of which only the length and the checksum are known.
//!
//! `crc32c::crc32c_combine` has the same result, but builds its matrices on each call. Checksums are
//! polynomials over GF(2) here, with x^0 in the highest bit.

/// The polynomial of CRC-32C, without its highest term.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// x^8, the factor for one byte.
const ONE_BYTE: u32 = 1 << (31 - 8);

/// The factors for 1, 2, 4, … bytes.
const FACTORS: [u32; 32] = {
    let mut factors = [ONE_BYTE; 32];
    let mut power = 1;
    while power < factors.len() {
        factors[power] = multiply(factors[power - 1], factors[power - 1]);
        power += 1;
    }
    factors
};

/// Multiplies modulo the polynomial.
const fn multiply(mut left: u32, mut right: u32) -> u32 {
    let mut product = 0;
    while left != 0 {
        product ^= right * (left >> 31);
        left <<= 1;
        right = (right >> 1) ^ (POLYNOMIAL * (right & 1));
    }
    product
}

/// Returns the checksum of the data of `sum`, followed by `bytes` bytes with the checksum `next`.
pub(super) fn append(sum: u32, bytes: u32, next: u32) -> u32 {
    let powers = (0..).zip(FACTORS).filter(|(bit, _)| bytes >> bit & 1 == 1);
    powers.fold(sum, |sum, (_, factor)| multiply(factor, sum)) ^ next
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equals_the_checksum_of_the_whole_data() {
        let data: Vec<u8> = (0..70_000_u32)
            .map(|it| (it.wrapping_mul(it) % 251) as u8)
            .collect();
        for bytes in [0, 1, 2, 3, 255, 256, 4_097, 65_535, 69_999] {
            let (head, tail) = data.split_at(data.len() - bytes as usize);
            let joined = append(crc32c::crc32c(head), bytes, crc32c::crc32c(tail));
            assert_eq!(joined, crc32c::crc32c(&data), "{bytes}");
        }
        let longest = crc32c::crc32c_combine(7, 9, u32::MAX as usize);
        assert_eq!(append(7, u32::MAX, 9), longest);
    }
}
