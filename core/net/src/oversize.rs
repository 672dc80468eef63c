//! A produce request that is larger than any that is read (`socket.request.max.bytes`). Kafka
//! closes the connection, and a producer sends the same again until its time is over, with nobody
//! told why. Here its beginning is kept, which names what the records are for, the rest is read and
//! thrown away, and the service answers.
//!
//! Does not own the clock of a half-sent frame: it runs on.

use bytes::{Buf, BytesMut};

/// Produce, as the first two bytes of a request.
const PRODUCE: [u8; 2] = [0, 0];
/// Enough for the header, a transactional id and a topic's name.
const HEAD_BYTES: usize = 2048;
/// A length beyond what a client can be told to send (`message.max.bytes`) is no length.
const BYTES_MAX: usize = 1_100_000_000;

pub(crate) struct Oversize {
    head: BytesMut,
    bytes: usize,
    left: usize,
}

impl Oversize {
    /// `buf` begins with the length of a frame that is too large. `Err`: it is not for us;
    /// `Ok(None)`: more of it has to come first.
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

    /// Throws away what came of it. Its beginning and its length once all of it has.
    pub(crate) fn skip(mut self, buf: &mut BytesMut) -> Result<(BytesMut, usize), Self> {
        let n = self.left.min(buf.len());
        buf.advance(n);
        self.left -= n;
        if self.left == 0 { Ok((self.head, self.bytes)) } else { Err(self) }
    }
}
