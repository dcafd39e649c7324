// SPDX-License-Identifier: Apache-2.0

//! Combines CRC-32C checksums, so that threads can hash parts of a bucket separately.

/// The CRC-32C polynomial in reversed bit order.
const POLYNOMIAL: u32 = 0x82F6_3B78;
/// `POWERS[n]` is `x^(2^n)` modulo [`POLYNOMIAL`].
const POWERS: [u32; 64] = powers();

/// Returns the CRC-32C of the concatenation of two byte strings, given the CRC of each.
///
/// It multiplies `first` by `x` to the power of the number of following bits, using repeated
/// squaring. The `crc32c` crate squares matrices instead, which would dominate the time of a walk.
pub(crate) fn append_crc(first: u32, second: u32, second_bytes: u64) -> u32 {
    // In reversed bit order, the top bit is the polynomial 1.
    let mut shift = 1 << 31;
    let mut remaining_bytes = second_bytes;
    // One byte has 2^3 bits.
    let mut power = 3;
    while remaining_bytes != 0 {
        if remaining_bytes & 1 == 1 {
            shift = multiply(POWERS[power % 64], shift);
        }
        remaining_bytes >>= 1;
        power += 1;
    }
    multiply(shift, first) ^ second
}

/// The product of two polynomials modulo [`POLYNOMIAL`].
const fn multiply(a: u32, mut b: u32) -> u32 {
    let mut product = 0;
    let mut bit = 1u32 << 31;
    while bit != 0 {
        if a & bit != 0 {
            product ^= b;
        }
        // Multiplies `b` by `x`.
        b = if b & 1 == 1 {
            (b >> 1) ^ POLYNOMIAL
        } else {
            b >> 1
        };
        bit >>= 1;
    }
    product
}

const fn powers() -> [u32; 64] {
    // In reversed bit order, `1 << 30` is `x`. Each later entry is the square of the previous one.
    let mut powers = [1 << 30; 64];
    let mut index = 1;
    while index < 64 {
        powers[index] = multiply(powers[index - 1], powers[index - 1]);
        index += 1;
    }
    powers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_crc_of_parts_is_the_crc_of_the_whole() {
        let bytes: Vec<u8> = (0..100_000u32).map(|n| (n * 7 % 251) as u8).collect();
        let whole = crc32c::crc32c(&bytes);
        for at in [0, 1, 7, 4096, 65_537, 99_999, 100_000] {
            let (a, b) = bytes.split_at(at);
            let parts = append_crc(crc32c::crc32c(a), crc32c::crc32c(b), b.len() as u64);
            assert_eq!(parts, whole, "cut at {at}");
        }
    }
}
