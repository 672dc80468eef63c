//! Frames the messages of a connection. `pgwire` has their layouts, and would accept a gibibyte, so
//! each length is checked here before its body is read.

use crate::error::{SqlError, SqlResult};
use crate::limits::{Budget, Reservation};
use bytes::{Buf, BytesMut};
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};
use std::io;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::timeout;
use wellhead_base::SqlState;
use wellhead_net::stream::Stream;

const MESSAGE_BYTES_MAX: usize = 8 << 20;
/// Before authentication.
const EARLY_BYTES_MAX: usize = 10_000;
/// Each connection may buffer this much in either direction without a reservation.
pub const BUFFER_BYTES: usize = 64 << 10;
/// The rest of a message must arrive within this time.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// A client that takes no byte for this long is disconnected.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);
const LAST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Wire {
    stream: Stream,
    input: BytesMut,
    pub output: BytesMut,
}

impl Wire {
    pub fn new(stream: Stream) -> Wire {
        Wire { stream, input: BytesMut::new(), output: BytesMut::new() }
    }

    /// None if the client has sent more, which TLS would then not protect.
    pub fn into_stream(self) -> Option<Stream> {
        self.input.is_empty().then_some(self.stream)
    }

    pub fn send(&mut self, message: &impl Message) {
        message.encode(&mut self.output).expect("the server's messages are within their limits");
    }

    pub async fn flush(&mut self) -> io::Result<()> {
        while !self.output.is_empty() {
            let written = timeout(STALL_TIMEOUT, self.stream.write_buf(&mut self.output)).await??;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        if self.output.capacity() > 8 * BUFFER_BYTES {
            self.output = BytesMut::new();
        }
        timeout(STALL_TIMEOUT, self.stream.flush()).await?
    }

    /// Tells the client why its connection ends, if it still listens.
    pub async fn close_with(&mut self, error: SqlError) {
        tracing::debug!("a PostgreSQL connection ends: {}", error.error);
        self.send(&error.into_fatal().response());
        let _ = timeout(LAST_MESSAGE_TIMEOUT, self.flush()).await;
    }

    /// One of the first messages, which have no type.
    pub async fn read_untyped(&mut self) -> SqlResult<BytesMut> {
        self.fill(4).await?;
        let bytes = self.length_at(0, EARLY_BYTES_MAX)?;
        self.fill(bytes).await?;
        Ok(self.input.split_to(bytes))
    }

    /// A message of the authentication.
    pub async fn read_early(&mut self) -> SqlResult<PgWireFrontendMessage> {
        self.fill(5).await?;
        let bytes = 1 + self.length_at(1, EARLY_BYTES_MAX)?;
        self.fill(bytes).await?;
        decode(self.input.split_to(bytes))
    }

    async fn read(&mut self, idle: Duration, buffers: &Budget) -> SqlResult<Frame> {
        let is_idle = |_| {
            SqlError::fatal(SqlState::IdleSessionTimeout, "the connection was idle for too long")
        };
        timeout(idle, self.fill(5)).await.map_err(is_idle)??;
        let bytes = 1 + self.length_at(1, MESSAGE_BYTES_MAX)?;

        let reserved = (bytes > BUFFER_BYTES).then(|| buffers.reserve(bytes, "this message"));
        let reserved = reserved.transpose().map_err(SqlError::into_fatal)?;
        timeout(MESSAGE_TIMEOUT, self.fill(bytes)).await.map_err(io::Error::from)??;

        let frame = self.input.split_to(bytes);
        if reserved.is_some() {
            self.input = self.input[..].into();
        }
        Ok(Frame { bytes: frame, reserved })
    }

    async fn fill(&mut self, bytes: usize) -> io::Result<()> {
        while self.input.len() < bytes {
            self.input.reserve((bytes - self.input.len()).max(4096));
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }

    fn length_at(&self, at: usize, max: usize) -> SqlResult<usize> {
        match (&self.input[at..]).get_u32() as usize {
            bytes @ ..4 => Err(violation(format!("a message has the length {bytes}"))),
            bytes if bytes > max => Err(SqlError::fatal(
                if max == MESSAGE_BYTES_MAX {
                    SqlState::ProgramLimitExceeded
                } else {
                    SqlState::ProtocolViolation
                },
                format!("a message of {bytes} bytes exceeds the limit of {max}"),
            )),
            bytes => Ok(bytes),
        }
    }
}

/// A message that has not been decoded yet.
pub struct Frame {
    bytes: BytesMut,
    reserved: Option<Reservation>,
}

impl Frame {
    pub fn kind(&self) -> u8 {
        self.bytes[0]
    }

    pub fn is_large(&self) -> bool {
        self.reserved.is_some()
    }

    /// The frame keeps its reservation.
    pub fn decode(&mut self) -> SqlResult<PgWireFrontendMessage> {
        // `pgwire` would replace invalid bytes, and take an unterminated text for an empty one.
        let texts = match self.kind() {
            b'Q' => 1,
            b'P' => 2,
            _ => 0,
        };
        let mut parts = self.bytes[5..].splitn(texts + 1, |byte| *byte == 0);
        let is_valid =
            parts.by_ref().take(texts).filter(|t| str::from_utf8(t).is_err()).count() == 0;
        if parts.next().is_none() {
            return Err(violation("a statement lacks its final NUL"));
        } else if !is_valid {
            return Err(SqlError::new(
                SqlState::CharacterNotInRepertoire,
                "the statement is not valid UTF-8",
            ));
        }
        decode(std::mem::take(&mut self.bytes))
    }
}

fn decode(mut frame: BytesMut) -> SqlResult<PgWireFrontendMessage> {
    let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
    (context.awaiting_frontend_ssl, context.awaiting_frontend_startup) = (false, false);
    let message = PgWireFrontendMessage::decode(&mut frame, &context).map_err(violation)?;
    Ok(message.expect("the frame is complete"))
}

pub fn violation(why: impl ToString) -> SqlError {
    SqlError::fatal(SqlState::ProtocolViolation, why.to_string())
}

/// A [`Wire`] for a thread that blocks.
pub struct Socket {
    pub wire: Wire,
    runtime: Handle,
    /// Its sender is dropped when the broker closes.
    open: watch::Receiver<()>,
}

impl Socket {
    pub fn new(wire: Wire, runtime: Handle, open: watch::Receiver<()>) -> Socket {
        Socket { wire, runtime, open }
    }

    pub fn send(&mut self, message: &impl Message) {
        self.wire.send(message);
    }

    pub fn read(&mut self, idle: Duration, buffers: &Budget) -> SqlResult<Frame> {
        block(&self.runtime, &mut self.open, self.wire.read(idle, buffers))
    }

    pub fn flush(&mut self) -> SqlResult<()> {
        block(&self.runtime, &mut self.open, async { Ok(self.wire.flush().await?) })
    }

    pub fn flush_if_full(&mut self) -> SqlResult<()> {
        if self.wire.output.len() < BUFFER_BYTES { Ok(()) } else { self.flush() }
    }

    /// Returns whether the client has taken everything in time.
    pub fn flush_within(&mut self, time: Duration) -> SqlResult<bool> {
        let flushed =
            async { Ok(timeout(time, self.wire.flush()).await.ok().transpose()?.is_some()) };
        block(&self.runtime, &mut self.open, flushed)
    }

    pub fn close_with(mut self, error: SqlError) {
        self.runtime.block_on(self.wire.close_with(error));
    }

    /// Fails if the client or the broker is gone. It does not wait.
    pub fn check_open(&mut self) -> SqlResult<()> {
        self.open.has_changed().map_err(|_| shutdown())?;
        let ahead = pin!(self.wire.fill(BUFFER_BYTES));
        match ahead.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(read) => Ok(read?),
            Poll::Pending => Ok(()),
        }
    }
}

fn block<T>(
    runtime: &Handle,
    open: &mut watch::Receiver<()>,
    work: impl Future<Output = SqlResult<T>>,
) -> SqlResult<T> {
    open.has_changed().map_err(|_| shutdown())?;
    runtime.block_on(async {
        tokio::select! {
            biased;
            outcome = work => outcome,
            _ = open.changed() => Err(shutdown()),
        }
    })
}

fn shutdown() -> SqlError {
    SqlError::fatal(SqlState::AdminShutdown, "the broker is shutting down")
}
