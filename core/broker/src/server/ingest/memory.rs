//! A listener's buffer for bodies and batches. A request reserves memory before it allocates it.

use super::error::{IngestError, IngestResult};
use crate::config::memory::{self, BUFFER_BYTES_MIN};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use wellhead_base::Code;

/// The buffer, as a multiple of `wellhead.ingest.max.bytes`.
const BODIES_MAX: usize = 16;
const PARSERS_MAX: usize = 4;
/// The process's memory for each parser, as a multiple of the buffer. A parser's allocator arena
/// may keep a whole buffer after it is freed.
const BUFFERS_PER_PARSER: usize = 6;

pub(super) struct Buffer {
    bytes: usize,
    free_bytes: AtomicUsize,
    /// The limit of an OTLP request as JSON records.
    pub flattened_bytes_max: usize,
    /// How many requests are decompressed and parsed at once.
    pub parsers: usize,
}

/// A part of the buffer, which is freed on drop.
pub(super) struct Reservation {
    buffer: Arc<Buffer>,
    bytes: usize,
}

impl Buffer {
    pub fn new(body_bytes_max: usize) -> Arc<Buffer> {
        let memory_bytes = memory::limit_bytes();
        let wanted = (BODIES_MAX * body_bytes_max).max(BUFFER_BYTES_MIN);
        let bytes = memory::buffer_bytes(wanted, memory_bytes);
        Arc::new(Buffer {
            bytes,
            free_bytes: AtomicUsize::new(bytes),
            flattened_bytes_max: wanted / 2,
            parsers: (memory_bytes / bytes / BUFFERS_PER_PARSER).clamp(1, PARSERS_MAX),
        })
    }

    pub fn reservation(self: &Arc<Self>) -> Reservation {
        Reservation { buffer: self.clone(), bytes: 0 }
    }
}

impl Reservation {
    /// Does not wait: requests that each hold a part of the buffer would deadlock.
    pub fn grow(&mut self, bytes: usize) -> IngestResult<()> {
        let Buffer { bytes: total, free_bytes, .. } = &*self.buffer;
        if self.bytes + bytes > *total {
            let reason = format!(
                "the request exceeds the ingest buffer of {total} bytes: send smaller batches, or \
                 give the node more memory"
            );
            return Err(IngestError::new(Code::MESSAGE_TOO_LARGE, reason));
        }
        free_bytes.try_update(Relaxed, Relaxed, |free| free.checked_sub(bytes)).map_err(|_| {
            IngestError::unavailable("the ingest buffer is full, and nothing was written; retry")
        })?;
        self.bytes += bytes;
        Ok(())
    }

    pub fn shrink_to(&mut self, bytes: usize) {
        let freed = self.bytes.saturating_sub(bytes);
        self.buffer.free_bytes.fetch_add(freed, Relaxed);
        self.bytes -= freed;
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
