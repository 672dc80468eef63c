//! See `parsers::formats::json`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wellhead_fuzz::parsers::formats::json(data));
