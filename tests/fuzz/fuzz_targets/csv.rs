//! See `parsers::formats::csv`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wellhead_fuzz::parsers::formats::csv(data));
