//! See `parsers::otlp`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wellhead_fuzz::parsers::otlp::otlp(data));
