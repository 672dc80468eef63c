//! 64-bit FNV-1a. Its values are persisted in topic names, group ids and changelogs, so they must
//! be stable across machines and releases.

use std::hash::Hasher;

/// The hash of what was written so far.
#[derive(Clone, Copy, Debug)]
pub struct Fnv(u64);

impl Default for Fnv {
    fn default() -> Self {
        Fnv(0xcbf2_9ce4_8422_2325)
    }
}

impl Hasher for Fnv {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        for b in bytes {
            self.0 = (self.0 ^ u64::from(*b)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}

/// Hashes the concatenation of `parts`.
#[inline]
pub fn hash(parts: &[&[u8]]) -> u64 {
    let mut fnv = Fnv::default();
    parts.iter().for_each(|part| fnv.write(part));
    fnv.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From the test suite of its authors, Fowler, Noll and Vo.
    #[test]
    fn the_published_values() {
        assert_eq!(hash(&[]), 0xcbf2_9ce4_8422_2325);
        assert_eq!(hash(&[b"a"]), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(hash(&[b"foo", b"", b"bar"]), 0x8594_4171_f739_67e8);
    }
}
