//! A connection's receive buffer, with the memory budget and timeout for partial requests.
//!
//! Invariants:
//! - A buffer grows with received data, never with a declared size.
//! - All buffers together stay below `buffered_bytes_max` plus one maximum request. When the budget
//!   is exhausted, one connection at a time may exceed it (the overdraft), which prevents deadlock
//!   between partial requests.
//! - The timeout runs only while the server waits for the peer. It is a token bucket of
//!   `partial_request_timeout` that received bytes refill, except while another connection waits
//!   for memory.

use super::service::too_large;
use super::transport::Transport;
use super::{CloseReason, ServerOptions, Shared};
use crate::oversize::Oversize;
use bytes::BytesMut;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use wellhead_base::limits::{FRAME_BYTES_PER_SECOND_MIN, READ_AHEAD_BYTES};

/// The first two bytes of a TLS handshake, read as those of a length: 350 MB.
const TLS_HELLO: usize = 0x1603;

/// Received bytes that do not form a complete frame yet.
pub(super) struct ReceiveBuffer {
    pub(super) buf: BytesMut,
    /// The clock of the frame in `buf`; None when there is none.
    pub(super) clock: Option<FrameClock>,
    /// Budget held for it.
    pub(super) held: Option<OwnedSemaphorePermit>,
    pub(super) overdraft: Option<OwnedSemaphorePermit>,
    /// An oversize request that is being discarded.
    oversize: Option<Oversize>,
}

/// A fully received request.
pub(super) enum ReceivedFrame {
    Whole(BytesMut),
    /// The start and the size of a discarded request.
    TooLarge(BytesMut, usize),
}

/// The deadlines of a partial frame. Paused while the server is not reading.
#[derive(Debug, Clone, Copy)]
pub(super) struct FrameClock {
    /// The deadline for the whole frame, which applies while other connections wait for memory.
    whole_by: Instant,
    /// The deadline for further progress.
    next_by: Instant,
    paused_since: Option<Instant>,
}

impl FrameClock {
    fn start(now: Instant, timeout: Duration) -> FrameClock {
        FrameClock { whole_by: now + timeout, next_by: now + timeout, paused_since: None }
    }
    fn stop(&mut self, now: Instant) {
        self.paused_since.get_or_insert(now);
    }
    fn resume(&mut self, now: Instant) {
        if let Some(since) = self.paused_since.take() {
            self.whole_by += now - since;
            self.next_by += now - since;
        }
    }
    fn received(&mut self, bytes: usize, now: Instant, timeout: Duration) {
        let earned = Duration::from_micros(
            (bytes as u64).saturating_mul(1_000_000) / FRAME_BYTES_PER_SECOND_MIN,
        );
        self.next_by = (self.next_by + earned).min(now + timeout);
    }
    /// When to close the connection. None while paused.
    pub(super) fn limit(&self, starving: bool) -> Option<Instant> {
        if self.paused_since.is_some() {
            return None;
        }
        Some(if starving { self.next_by.min(self.whole_by) } else { self.next_by })
    }
}

/// Counts a connection as starving while it waits.
struct Starving<'a>(&'a AtomicUsize);
impl<'a> Starving<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}
impl Drop for Starving<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ReceiveBuffer {
    pub(super) fn new() -> Self {
        Self { buf: BytesMut::new(), clock: None, held: None, overdraft: None, oversize: None }
    }

    /// The next whole frame, if it is there; `request_bytes_max` is what this peer may send.
    pub(super) fn take_frame(
        &mut self,
        options: &ServerOptions,
        request_bytes_max: usize,
    ) -> Result<Option<ReceivedFrame>, CloseReason> {
        if let Some(oversize) = self.oversize.take() {
            return Ok(match oversize.skip(&mut self.buf) {
                Ok((head, bytes)) => {
                    self.clock = None;
                    Some(ReceivedFrame::TooLarge(head, bytes))
                }
                Err(more) => {
                    self.oversize = Some(more);
                    None
                }
            });
        }

        if self.buf.is_empty() {
            self.clock = None;
            return Ok(None);
        }
        if self.clock.is_none() {
            self.clock = Some(FrameClock::start(Instant::now(), options.partial_request_timeout));
        }

        let Some(declared) = self.declared() else { return Ok(None) };
        // The smallest request header is 8 bytes: key, version, correlation id.
        let len = match usize::try_from(declared) {
            Ok(n) if (8..=request_bytes_max).contains(&n) => n,
            Ok(n) if n >> 16 == TLS_HELLO => {
                return Err(CloseReason::Error(
                    "the client uses TLS on a plaintext listener: it needs \
                     security.protocol=PLAINTEXT or another port"
                        .into(),
                ));
            }
            Ok(n) if n >= 8 => match Oversize::begin(&mut self.buf, n) {
                Ok(None) => return Ok(None),
                Ok(begun) => {
                    self.oversize = begun;
                    return self.take_frame(options, request_bytes_max);
                }
                Err(()) => return Err(CloseReason::Error(too_large(n, request_bytes_max))),
            },
            _ => {
                return Err(CloseReason::Error(
                    format!("invalid request size of {declared} bytes").into(),
                ));
            }
        };

        if self.buf.len() < 4 + len {
            return Ok(None);
        }
        let mut frame = self.buf.split_to(4 + len);
        let _ = frame.split_to(4);
        self.clock = None;
        Ok(Some(ReceivedFrame::Whole(frame)))
    }
    pub(super) fn stop_clock(&mut self) {
        if let Some(c) = &mut self.clock {
            c.stop(Instant::now());
        }
    }
    pub(super) fn resume_clock(&mut self) {
        if let Some(c) = &mut self.clock {
            c.resume(Instant::now());
        }
    }

    /// The length of the frame in `buf`, once that is there.
    pub(super) fn declared(&self) -> Option<i32> {
        if self.oversize.is_some() {
            return Some(READ_AHEAD_BYTES as i32);
        }
        self.buf.first_chunk::<4>().map(|b| i32::from_be_bytes(*b))
    }

    /// Reads once. Returns the byte count, or 0 at EOF. Cancel-safe.
    pub(super) async fn read(
        &mut self,
        shared: &Shared,
        transport: &mut Transport,
    ) -> io::Result<usize> {
        loop {
            transport.readable().await?;
            // `take_frame` has checked the declared length. Doubling needs few steps for a large
            // frame, and allocates nothing for a false length.
            let missing = self
                .declared()
                .map_or(4096, |n| (4 + n.max(0) as usize).saturating_sub(self.buf.len()));
            let step = missing.min(READ_AHEAD_BYTES.max(self.buf.len())).max(4096);
            let over = (self.buf.len() + step).saturating_sub(READ_AHEAD_BYTES).div_ceil(1024);
            let have = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
            if over > have && self.overdraft.is_none() {
                self.take_budget(shared, (over - have) as u32).await?;
            }
            self.buf.reserve(step);
            match transport.try_read_buf(&mut self.buf) {
                Err(e)
                    if matches!(
                        e.kind(),
                        io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                    ) => {}
                other => {
                    if let (Ok(n), Some(clock)) = (&other, &mut self.clock) {
                        clock.received(*n, Instant::now(), shared.options.partial_request_timeout);
                    }
                    return other;
                }
            }
        }
    }

    /// Waits for `kib` more of the budget, or for the overdraft. Cancel-safe.
    async fn take_budget(&mut self, shared: &Shared, kib: u32) -> io::Result<()> {
        let more = match shared.budget.clone().try_acquire_many_owned(kib) {
            Ok(more) => more,
            Err(_) => {
                self.stop_clock();
                let _starving = Starving::new(&shared.starving);
                tokio::select! {
                    biased;
                    overdraft = shared.overdraft.clone().acquire_owned() => {
                        self.overdraft = Some(overdraft.map_err(io::Error::other)?);
                        self.resume_clock();
                        return Ok(());
                    }
                    more = shared.budget.clone().acquire_many_owned(kib) => {
                        self.resume_clock();
                        more.map_err(io::Error::other)?
                    }
                }
            }
        };
        match &mut self.held {
            Some(h) => h.merge(more),
            none => *none = Some(more),
        }
        Ok(())
    }
}
