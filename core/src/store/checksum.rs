//! Continues a CRC-32C with data of which only the length and the checksum are known.
//!
//! `crc32c::crc32c_combine` has the same result, but builds its matrices on each call. Checksums are
//! polynomials over GF(2) here, with x^0 in the highest bit.

/// The polynomial of CRC-32C, without its highest term.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// x^8, the factor for one byte.
const ONE_BYTE: u32 = 1 << (31 - 8);

/// The products of a factor with each value of each group of four bits. Multiplication is linear, so
/// they add up to its product with any checksum.
type Products = [[u32; 16]; 8];

/// The products of the factors for 1, 2, 4, … bytes.
static PRODUCTS: [Products; 32] = {
    let (mut all, mut factor, mut power) = ([[[0; 16]; 8]; 32], ONE_BYTE, 0);
    while power < all.len() {
        let mut entry = 0;
        while entry < 8 * 16 {
            let (group, value) = (entry / 16, entry % 16);
            all[power][group][value] = multiply(factor, (value as u32) << (4 * group));
            entry += 1;
        }
        factor = multiply(factor, factor);
        power += 1;
    }
    all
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
pub(super) fn append(mut sum: u32, mut bytes: u32, next: u32) -> u32 {
    while bytes != 0 {
        let groups = PRODUCTS[bytes.trailing_zeros() as usize].iter().enumerate();
        sum = groups.fold(0, |product, (group, products)| {
            product ^ products[(sum >> (4 * group)) as usize % 16]
        });
        bytes &= bytes - 1;
    }
    sum ^ next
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
