//! The content encodings of a request's body.

use super::error::{IngestError, IngestResult};
use bytes::Bytes;
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use hyper::header::CONTENT_ENCODING;
use hyper::{HeaderMap, StatusCode};
use std::io::Read;
use wellhead_record::{BatchError, Codec};

#[derive(Debug, Clone, Copy, Default)]
pub(super) enum ContentEncoding {
    #[default]
    Identity,
    Gzip,
    Deflate,
    Codec(Codec),
}

impl ContentEncoding {
    pub fn of(headers: &HeaderMap) -> IngestResult<ContentEncoding> {
        let name = headers.get(CONTENT_ENCODING).map(|name| name.as_bytes().to_ascii_lowercase());
        match name.as_deref() {
            None | Some(b"" | b"identity") => Ok(Self::Identity),
            Some(b"gzip" | b"x-gzip") => Ok(Self::Gzip),
            Some(b"deflate" | b"zlib") => Ok(Self::Deflate),
            Some(b"zstd") => Ok(Self::Codec(Codec::Zstd)),
            Some(b"snappy") => Ok(Self::Codec(Codec::Snappy)),
            Some(_) => {
                let reason = "the Content-Encoding must be gzip, deflate, zstd or snappy";
                Err(IngestError::invalid(reason).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE))
            }
        }
    }

    pub fn decode(self, body: Bytes, bytes_max: usize) -> IngestResult<Bytes> {
        let (mut plain, mut unread) = (Vec::new(), &body[..]);
        let mut read = |decoder: &mut dyn Read| {
            decoder.take(bytes_max as u64 + 1).read_to_end(&mut plain).map_err(|e| corrupt(&e))
        };
        match self {
            Self::Identity => return Ok(body),
            Self::Gzip => _ = read(&mut MultiGzDecoder::new(&mut unread))?,
            Self::Deflate => _ = read(&mut ZlibDecoder::new(&mut unread))?,
            Self::Codec(codec) => {
                let input = std::mem::take(&mut unread);
                match wellhead_record::decompress(codec, input, &mut plain, bytes_max) {
                    Err(BatchError::TooLarge { .. }) => {
                        return Err(IngestError::body_too_large(bytes_max));
                    }
                    result => result.map_err(|e| corrupt(&e))?,
                }
            }
        }
        if plain.len() > bytes_max {
            return Err(IngestError::body_too_large(bytes_max));
        }
        if unread.is_empty() { Ok(plain.into()) } else { Err(corrupt(&"it has trailing bytes")) }
    }
}

fn corrupt(reason: &dyn std::fmt::Display) -> IngestError {
    IngestError::invalid(format!("the body cannot be decompressed: {reason}"))
}
