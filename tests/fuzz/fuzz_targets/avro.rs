//! See `parsers::formats::avro`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wellhead_fuzz::parsers::formats::avro(data));
