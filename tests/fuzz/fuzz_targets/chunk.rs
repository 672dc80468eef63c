//! See `parsers::chunk::chunk`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wellhead_fuzz::parsers::chunk::chunk(data));
