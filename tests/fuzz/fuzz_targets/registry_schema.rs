//! See `parsers::formats::registry_schema`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wellhead_fuzz::parsers::formats::registry_schema(data));
