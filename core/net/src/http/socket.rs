//! The TCP transport of [`super::HttpClient`]. Unlike `ureq`'s, it reports a request's progress,
//! and lets another thread abandon the request.

use super::STEP_TIMEOUT;
use socket2::{SockRef, TcpKeepalive};
use std::cell::RefCell;
use std::io::ErrorKind::{Interrupted, TimedOut, WouldBlock, WriteZero};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport,
};
use ureq::{Error, Timeout};

/// How often a blocked read or write checks its deadline and its observer.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Detects a lost connection while a request waits for its response.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(15)).with_interval(Duration::from_secs(5));

/// Follows the requests that [`observe`] runs.
pub trait Observer {
    /// The socket has accepted or delivered this many bytes.
    fn on_progress(&self, bytes: usize);
    /// If true, the request fails, and its socket discards what it has not sent.
    fn is_abandoned(&self) -> bool;
}

thread_local! {
    /// `ureq` passes nothing from a request to its pooled connection.
    static OBSERVER: RefCell<Option<Box<dyn Observer>>> = const { RefCell::new(None) };
}

/// Runs requests of an [`super::HttpClient`] on this thread.
pub fn observe<T>(observer: impl Observer + 'static, requests: impl FnOnce() -> T) -> T {
    let outer = OBSERVER.replace(Some(Box::new(observer)));
    let result = requests();
    OBSERVER.set(outer);
    result
}

#[derive(Debug)]
pub(super) struct SocketConnector;

impl Connector for SocketConnector {
    type Out = Socket;

    fn connect(&self, to: &ConnectionDetails, _: Option<()>) -> Result<Option<Socket>, Error> {
        let stream = connect(to)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(POLL_INTERVAL))?;
        stream.set_write_timeout(Some(POLL_INTERVAL))?;
        // Requests work without it.
        let _ = SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE);

        let buffers =
            LazyBuffers::new(to.config.input_buffer_size(), to.config.output_buffer_size());
        Ok(Some(Socket { stream, buffers }))
    }
}

/// Tries each address. All but the last get half of the remaining time.
fn connect(to: &ConnectionDetails) -> Result<TcpStream, Error> {
    let deadline = Instant::now() + STEP_TIMEOUT.min(*to.timeout.after);
    let mut error = Error::ConnectionFailed;
    for (index, address) in to.addrs.iter().enumerate() {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let share = if index + 1 < to.addrs.len() { remaining / 2 } else { remaining };
        error = match TcpStream::connect_timeout(address, share.max(POLL_INTERVAL)) {
            Ok(stream) => return Ok(stream),
            Err(e) if e.kind() == TimedOut => Error::Timeout(Timeout::Connect),
            Err(e) => e.into(),
        };
    }
    Err(error)
}

#[derive(Debug)]
pub(super) struct Socket {
    stream: TcpStream,
    buffers: LazyBuffers,
}

impl Transport for Socket {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, bytes: usize, timeout: NextTimeout) -> Result<(), Error> {
        let (mut unsent, start) = (&self.buffers.output()[..bytes], Instant::now());
        while !unsent.is_empty() {
            match transfer(&self.stream, start, timeout, |mut stream| stream.write(unsent))? {
                0 => return Err(Error::Io(WriteZero.into())),
                sent => unsent = &unsent[sent..],
            }
        }
        Ok(())
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        let (input, start) = (self.buffers.input_append_buf(), Instant::now());
        let bytes = transfer(&self.stream, start, timeout, |mut stream| stream.read(input))?;
        self.buffers.input_appended(bytes);
        Ok(bytes > 0)
    }

    /// An idle connection has nothing to read, unless the server has closed it.
    fn is_open(&mut self) -> bool {
        self.stream.set_nonblocking(true).is_ok()
            && self.stream.peek(&mut [0]).is_err_and(|e| e.kind() == WouldBlock)
            && self.stream.set_nonblocking(false).is_ok()
    }
}

/// Repeats a read or write until it returns a count.
fn transfer(
    stream: &TcpStream,
    start: Instant,
    timeout: NextTimeout,
    mut operation: impl FnMut(&TcpStream) -> io::Result<usize>,
) -> Result<usize, Error> {
    OBSERVER.with_borrow(|observer| {
        loop {
            if observer.as_ref().is_some_and(|observer| observer.is_abandoned()) {
                // After an orderly close, the kernel would still send megabytes from its buffer.
                SockRef::from(stream).set_linger(Some(Duration::ZERO))?;
                return Err(Error::Io(io::Error::other("the request was abandoned")));
            }
            if start.elapsed() >= *timeout.after {
                return Err(Error::Timeout(timeout.reason));
            }

            match operation(stream) {
                Ok(bytes) => {
                    observer.iter().for_each(|observer| observer.on_progress(bytes));
                    return Ok(bytes);
                }
                Err(e) if matches!(e.kind(), WouldBlock | Interrupted) => {}
                Err(e) => return Err(e.into()),
            }
        }
    })
}
