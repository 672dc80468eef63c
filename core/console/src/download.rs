//! Sends a file, followed by a JSON trailer with the warnings or the error, and by the trailer's
//! length as four big-endian bytes. Browsers cannot read HTTP trailers.

use crate::failure;
use crate::request::Request;
use wellhead_base::Result;

const BUFFER_BYTES: usize = 256 << 10;

pub fn flush_if_full(request: &Request<'_>, buffer: &mut Vec<u8>) -> Result<()> {
    if buffer.len() >= BUFFER_BYTES {
        request.output.bytes(std::mem::take(buffer))?;
    }
    Ok(())
}

pub fn finish(request: &Request<'_>, mut buffer: Vec<u8>, outcome: Result<()>) -> Result<()> {
    let trailer = match outcome {
        Ok(()) => serde_json::json!({ "warnings": request.warnings() }).to_string(),
        Err(e) => failure::to_json(&e).to_string(),
    };
    buffer.extend(trailer.bytes().chain((trailer.len() as u32).to_be_bytes()));
    request.output.bytes(buffer)
}
