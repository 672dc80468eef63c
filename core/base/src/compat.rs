//! Settings that an earlier release may have stored.

pub(crate) mod properties;
