//! Discards a Produce request that exceeds `socket.request.max.bytes`.
//!
//! Kafka closes the connection, so the producer retries until it times out, without learning the
//! cause. Here the start of the request is kept, so that the service can respond with an error. The
//! partial request timeout keeps running meanwhile.

use bytes::{Buf, BytesMut};

/// Produce, as the first two bytes of a request.
const PRODUCE: [u8; 2] = [0, 0];
/// Enough for the header, a transactional id and a topic's name.
const HEAD_BYTES: usize = 2048;
/// No client can be configured to send more (`message.max.bytes`), so such a length is garbage.
const BYTES_MAX: usize = 1_100_000_000;

pub(crate) struct Oversize {
    head: BytesMut,
    bytes: usize,
    left: usize,
}

impl Oversize {
    /// `buf` starts with an oversize frame. Returns `Err` if it is not a plausible Produce request,
    /// and `Ok(None)` if more data is needed.
    pub(crate) fn begin(buf: &mut BytesMut, bytes: usize) -> Result<Option<Self>, ()> {
        let about = buf.get(4..6);
        if !(HEAD_BYTES..BYTES_MAX).contains(&bytes) || about.is_some_and(|key| key != PRODUCE) {
            return Err(());
        }
        if buf.len() < 4 + HEAD_BYTES {
            return Ok(None);
        }
        buf.advance(4);
        Ok(Some(Self { head: buf.split_to(HEAD_BYTES), bytes, left: bytes - HEAD_BYTES }))
    }

    /// Discards received bytes. Returns the request's start and size once it has fully arrived.
    pub(crate) fn skip(mut self, buf: &mut BytesMut) -> Result<(BytesMut, usize), Self> {
        let n = self.left.min(buf.len());
        buf.advance(n);
        self.left -= n;
        if self.left == 0 { Ok((self.head, self.bytes)) } else { Err(self) }
    }
}
