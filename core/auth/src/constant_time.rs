//! Constant-time comparison of secrets.

use subtle::ConstantTimeEq;

/// Whether the two are equal. The time taken depends only on their lengths.
pub fn constant_time_eq(one: &[u8], other: &[u8]) -> bool {
    one.ct_eq(other).into()
}
