//! What the connections of one broker share: memory, disk, and the slots in which queries run.
//!
//! A quarter of the memory is for messages, prepared statements and suspended results. The slots
//! divide the rest. A query that reads no topic has slots of its own, so that a driver's health
//! check or catalog query does not wait for scans. A lookup by key needs no slot.

use crate::error::{SqlError, SqlResult};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_streams_sql::memory::MemoryLimit;

const MEMORY_BYTES_MIN: usize = 64 << 20;
/// There is a slot for scans for each such part of the memory.
const BYTES_PER_SCAN: usize = 256 << 20;
const SCANS_MAX: usize = 4;
const COMPUTATIONS_MAX: usize = 2;
const SPOOLED_BYTES_MAX: usize = 1 << 30;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub struct Limits {
    pub query_memory: MemoryLimit,
    /// For parsing and planning one statement. Only one large message is handled at a time.
    pub planning_memory: MemoryLimit,
    pub scans: Slots,
    /// For the queries that read no topic.
    pub computations: Slots,
    /// A syntax tree is a hundred times as large as its text.
    pub large_messages: Slots,
    /// INSERT ... SELECT holds its rows after its query has given up the slot.
    pub bulk_writes: Slots,
    pub buffers: Budget,
    /// The temporary files of results that wait for their clients.
    pub disk: Budget,
}

impl Limits {
    /// With 0, it takes a part of the machine's or container's memory.
    pub fn new(memory_bytes: usize, runtime: &Handle) -> Result<Limits> {
        let bytes =
            if memory_bytes > 0 { memory_bytes } else { MemoryLimit::detect()?.bytes() / 4 };
        let bytes = bytes.max(MEMORY_BYTES_MIN);
        let scans = (bytes / BYTES_PER_SCAN).clamp(1, SCANS_MAX);
        let slots =
            |count| Slots { free: Arc::new(Semaphore::new(count)), runtime: runtime.clone() };
        Ok(Limits {
            query_memory: MemoryLimit::new(bytes / 4 * 3 / (scans + COMPUTATIONS_MAX))?,
            planning_memory: MemoryLimit::new(bytes)?,
            scans: slots(scans),
            computations: slots(COMPUTATIONS_MAX),
            large_messages: slots(1),
            bulk_writes: slots(scans),
            buffers: Budget(Arc::new((bytes / 4).into())),
            disk: Budget(Arc::new(SPOOLED_BYTES_MAX.into())),
        })
    }
}

#[derive(Clone)]
pub struct Slots {
    free: Arc<Semaphore>,
    runtime: Handle,
}

impl Slots {
    /// Waits in the order of arrival.
    pub fn acquire(&self, keep_waiting: &mut dyn FnMut() -> bool) -> Result<OwnedSemaphorePermit> {
        let mut slot = pin!(self.free.clone().acquire_owned());
        loop {
            match self.runtime.block_on(async { timeout(POLL_INTERVAL, &mut slot).await }) {
                Ok(slot) => return Ok(slot.expect("the semaphore is never closed")),
                Err(_) if keep_waiting() => {}
                Err(_) => return Err(Error::new(Code::INTR, "the statement was interrupted")),
            }
        }
    }
}

/// The bytes that are left.
pub struct Budget(Arc<AtomicUsize>);

/// Returns its bytes when it is dropped.
pub struct Reservation {
    left: Arc<AtomicUsize>,
    bytes: usize,
}

impl Budget {
    pub fn empty_reservation(&self) -> Reservation {
        Reservation { left: self.0.clone(), bytes: 0 }
    }

    /// Reserves memory for `what`.
    pub fn reserve(&self, bytes: usize, what: &str) -> SqlResult<Reservation> {
        let mut reservation = self.empty_reservation();
        reservation.grow(bytes).then_some(reservation).ok_or_else(|| {
            let why = format!(
                "the connections have no memory left for {what}: try again, or raise \
                 wellhead.postgres.memory.bytes"
            );
            SqlError::new(SqlState::OutOfMemory, why)
        })
    }
}

impl Reservation {
    #[must_use]
    pub fn grow(&mut self, bytes: usize) -> bool {
        let fits = self.left.try_update(Relaxed, Relaxed, |left| left.checked_sub(bytes)).is_ok();
        self.bytes += if fits { bytes } else { 0 };
        fits
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.left.fetch_add(self.bytes, Relaxed);
    }
}
