//! Writes frames to a socket: buffers with vectored writes, and file ranges with `sendfile`. It
//! falls back to `pread` for simulated disks, and where `wellhead_sys::send_file` declines.
//!
//! Invariants:
//! - No call terminates the process with SIGPIPE.
//! - If a file is shorter than its range, the frame cannot be completed and the connection must
//!   close.
//!
//! SIGPIPE is suppressed with MSG_NOSIGNAL, or blocked on the threads that call `sendfile`. macOS
//! uses SO_NOSIGPIPE.

use crate::Part;
use bytes::{Buf, BufMut, BytesMut};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Buffers gathered into one call.
const SLICES_MAX: usize = 32;
/// Bytes per `sendfile` call, so that one connection does not monopolize a worker.
const SENDFILE_BYTES_MAX: u64 = 1 << 20;
/// The buffer of the pread path.
const PREAD_BYTES: usize = 128 * 1024;

/// Frames up to this size are copied into one buffer, which costs less than a slice or two for
/// each.
const SMALL_BYTES_MAX: u64 = 1024;

/// Parts that wait to be written, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Outgoing {
    parts: VecDeque<Part>,
    /// Coalesced small frames, which follow `parts`.
    small: BytesMut,
}

impl Outgoing {
    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.small.is_empty()
    }

    /// Appends a frame with its 4-byte length. Fails if the length overflows.
    pub(crate) fn push(&mut self, frame: crate::Frame) -> io::Result<()> {
        let len = i32::try_from(frame.len()).map_err(|_| {
            io::Error::new(io::ErrorKind::InvalidData, "a response of more than 2 GiB")
        })?;
        self.small.put_i32(len);
        let copied = frame.len() <= SMALL_BYTES_MAX;
        for part in frame.0 {
            match part {
                Part::Bytes(b) if copied => self.small.put_slice(&b),
                p if p.is_empty() => {}
                p => {
                    self.seal();
                    self.parts.push_back(p);
                }
            }
        }
        Ok(())
    }
    /// Moves the coalesced frames to the end of `parts`.
    fn seal(&mut self) {
        if !self.small.is_empty() {
            self.parts.push_back(Part::Bytes(self.small.split().freeze()));
        }
    }

    /// Writes everything. Waits while the peer does not read, at most `stall` without any progress.
    pub(crate) async fn write(&mut self, stream: &TcpStream, stall: Duration) -> io::Result<()> {
        self.seal();
        while !self.parts.is_empty() {
            let sent = match self.write_some(stream) {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                    tokio::time::timeout(stall, stream.writable())
                        .await
                        .map_err(|_| stalled())??;
                    continue;
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => continue,
                other => other?,
            };
            self.advance(sent);
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }

    /// Like `write`, but copies file ranges through user space, as TLS requires.
    pub(crate) async fn write_by_copy(
        &mut self,
        to: &mut (impl tokio::io::AsyncWrite + Unpin),
        stall: Duration,
    ) -> io::Result<()> {
        use tokio::io::AsyncWriteExt;
        self.seal();
        while !self.parts.is_empty() {
            self.read_front()?;
            let Some(Part::Bytes(front)) = self.parts.front() else { break };
            let sent =
                tokio::time::timeout(stall, to.write(front)).await.map_err(|_| stalled())??;
            self.advance(sent as u64);
            tokio::task::coop::consume_budget().await;
        }
        tokio::time::timeout(stall, to.flush()).await.map_err(|_| stalled())?
    }

    /// If the first part is a file range, reads its start into memory.
    fn read_front(&mut self) -> io::Result<()> {
        let Some(Part::File { file, offset, len }) = self.parts.front() else { return Ok(()) };
        let mut buf = vec![0; (*len).min(PREAD_BYTES as u64) as usize];
        let n = file.read_at(&mut buf, *offset)?;
        if n == 0 {
            return Err(truncated());
        }
        buf.truncate(n);
        let rest = *len - n as u64;
        let next = Part::File { file: file.clone(), offset: *offset + n as u64, len: rest };
        self.parts.pop_front();
        if rest > 0 {
            self.parts.push_front(next);
        }
        self.parts.push_front(Part::Bytes(buf.into()));
        Ok(())
    }

    /// One system call's worth; bytes sent.
    fn write_some(&mut self, stream: &TcpStream) -> io::Result<u64> {
        if let Some(Part::File { file, offset, len }) = self.parts.front() {
            if let Some(file) = file.as_file() {
                let want = (*len).min(SENDFILE_BYTES_MAX) as usize;
                let send = || wellhead_sys::send_file(stream, file, *offset, want);
                match stream.try_io(Interest::WRITABLE, send)? {
                    Some(0) => return Err(truncated()),
                    Some(n) => return Ok(n as u64),
                    None => {}
                }
            }
            self.read_front()?;
        }
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let mut n = 0;
        for (slot, part) in slices.iter_mut().zip(&self.parts) {
            let Part::Bytes(b) = part else { break };
            *slot = IoSlice::new(b);
            n += 1;
        }
        let send = || wellhead_sys::send_vectored(stream, &slices[..n], n < self.parts.len());
        Ok(stream.try_io(Interest::WRITABLE, send)? as u64)
    }

    fn advance(&mut self, mut sent: u64) {
        while sent > 0 {
            let Some(front) = self.parts.front_mut() else { return };
            let step = sent.min(front.len());
            match front {
                Part::Bytes(b) => b.advance(step as usize),
                Part::File { offset, len, .. } => {
                    *offset += step;
                    *len -= step;
                }
            }
            if front.is_empty() {
                self.parts.pop_front();
            }
            sent -= step;
        }
    }
}

fn stalled() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "the peer does not read its responses")
}

fn truncated() -> io::Error {
    io::Error::new(
        io::ErrorKind::UnexpectedEof,
        "a log file is shorter than the response that refers to it",
    )
}
