//! See `parsers::sql::sql`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wellhead_fuzz::parsers::sql::sql(data));
