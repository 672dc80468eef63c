//! A client connection with pipelined requests. One task writes and one reads.
//!
//! Invariants:
//! - Requests are sent in call order. Responses are matched by correlation id, in any order.
//! - When the connection closes, each in-flight call fails exactly once, and its bytes are
//!   released.
//! - A partial response that stalls closes the connection.
//! - The read buffer grows with the received data. A declared length is trusted only up to twice
//!   the largest complete frame so far.

pub mod gateway;

use crate::error::LISTENER_USES_TLS;
#[cfg(feature = "tls")]
use crate::guarded::Guarded;
use crate::{Address, Frame, NetError, attach, in_process, tls};
use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet, VecDeque};
use std::future::Future;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};
use wellhead_base::limits::{READ_AHEAD_BYTES, RESPONSE_BYTES_MAX};
use wellhead_base::process::{CloseOnForkGuard, PerProcess};

/// Capacity of the write queue. Callers keep far fewer requests in flight.
const QUEUE_MAX: usize = 4096;
/// A read buffer is replaced when less than this remains of it.
const SPARE_CAPACITY_MIN: usize = READ_AHEAD_BYTES / 8;
/// The delay between attempts to the non-loopback addresses of a name (RFC 8305).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The start of a TLS listener's response to a plaintext request.
const TLS_ALERT: [u8; 2] = [0x15, 0x03];
/// After a failed write, the reader has this long to report the cause.
const ALERT_WAIT: Duration = Duration::from_secs(1);

/// Which addresses of a name are used (`broker.address.family`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Family {
    #[default]
    Any,
    V4,
    V6,
}

/// Settings of a client connection.
#[derive(Debug, Clone)]
pub struct ConnectOptions {
    /// The connection timeout, including name resolution.
    pub setup_timeout: Duration,
    /// The largest response accepted, in bytes.
    pub response_bytes_max: usize,
    /// The connection closes if a partial response makes no progress for this long.
    pub stall_timeout: Duration,
    pub nagle_disable: bool,
    pub keepalive: bool,
    /// The connection closes if the peer's host is unreachable for this long, regardless of request
    /// timeouts.
    pub dead_peer_timeout: Option<Duration>,
    pub family: Family,
    /// The connection is encrypted.
    pub tls: Option<tls::Client>,
}
impl Default for ConnectOptions {
    fn default() -> Self {
        Self {
            setup_timeout: Duration::from_secs(30),
            response_bytes_max: RESPONSE_BYTES_MAX,
            stall_timeout: Duration::from_secs(60),
            nagle_disable: true,
            keepalive: false,
            dead_peer_timeout: None,
            family: Family::Any,
            tls: None,
        }
    }
}

type Reply = oneshot::Sender<Result<Bytes, NetError>>;

/// State shared by the handle and its two tasks.
#[derive(Debug, Default)]
struct Shared {
    /// In-flight calls by correlation id. Locked only for single map operations.
    pending: Mutex<HashMap<i32, Reply>>,
    closed: AtomicBool,
    /// In TLS 1.3, a client certificate may be rejected before the first call is made.
    tls_error: std::sync::OnceLock<NetError>,
    /// Notified when `closed` is set.
    ended: Notify,
}

impl Shared {
    /// Fails all in-flight calls. Later calls are rejected before they are queued.
    fn fail(&self, reason: &NetError) {
        if reason.code() == wellhead_base::Code::SSL {
            self.tls_error.get_or_init(|| reason.clone());
        }
        self.closed.store(true, Ordering::Release);
        self.ended.notify_waiters();
        let mut calls: Vec<(i32, Reply)> =
            std::mem::take(&mut *self.pending.lock()).into_iter().collect();
        // Fail them in call order, because callers retry in the order of the failures.
        calls.sort_unstable_by_key(|(id, _)| *id);
        for (_, reply) in calls {
            let _ = reply.send(Err(reason.clone()));
        }
    }
    /// Hands a response to its call; the first four bytes are the correlation id.
    fn deliver(&self, frame: Bytes) -> Result<(), NetError> {
        let Some(head) = frame.first_chunk::<4>() else {
            return Err(NetError::BadFrame("shorter than a header".into()));
        };
        let id = i32::from_be_bytes(*head);
        match self.pending.lock().remove(&id) {
            // The caller may have dropped its future.
            Some(reply) => drop(reply.send(Ok(frame))),
            None => {
                return Err(NetError::BadFrame(format!(
                    "response with unknown correlation id {id}"
                )));
            }
        }
        Ok(())
    }
}

#[derive(Debug)]
struct Inner {
    shared: Arc<Shared>,
    outbox: mpsc::Sender<Vec<Bytes>>,
    tasks: [AbortHandle; 2],
    peer: String,
}

impl Drop for Inner {
    fn drop(&mut self) {
        for t in &self.tasks {
            t.abort();
        }
        self.shared.fail(&NetError::Closed);
    }
}

/// A shared handle; the connection closes when the last one is dropped, or by `close`.
#[derive(Debug, Clone)]
pub struct Connection(Arc<Inner>);

/// The future response to a call. Dropping it does not cancel the request.
#[derive(Debug)]
pub struct Response(Result<oneshot::Receiver<Result<Bytes, NetError>>, Option<NetError>>);

/// Enables TCP keep-alive. The peer's kernel answers probes even while its process is busy.
fn detect_dead_peer(stream: &TcpStream, absence: Duration) -> io::Result<()> {
    const PROBES: u32 = 3;
    let socket = socket2::SockRef::from(stream);
    let between = (absence / PROBES).max(Duration::from_secs(1));
    socket.set_tcp_keepalive(
        &socket2::TcpKeepalive::new()
            .with_time(between)
            .with_interval(between)
            .with_retries(PROBES - 1),
    )?;
    // Keep-alive covers idle connections; this covers unacknowledged data.
    wellhead_sys::set_retransmission_timeout(stream, absence)
}

impl Connection {
    /// Connects, within `options.setup_timeout`. Must be called on the runtime.
    pub fn connect<'a>(
        address: &'a Address,
        options: &'a ConnectOptions,
    ) -> Pin<Box<dyn Future<Output = Result<Connection, NetError>> + Send + 'a>> {
        // Boxed, so that the handshakes and the I/O tasks are compiled only in this crate.
        Box::pin(Self::establish(address, options))
    }

    async fn establish(
        address: &Address,
        options: &ConnectOptions,
    ) -> Result<Connection, NetError> {
        match address {
            Address::Embedded(name) => {
                let connecting = match gateway::connect(name) {
                    Some(connecting) => connecting,
                    None => match in_process::connect(name) {
                        Ok(end) => return Ok(Self::in_process(end, &format!("embedded:{name}"))),
                        Err(e) => attach::route(name).ok_or(e)?.connect(options.clone()),
                    },
                };
                let connected = tokio::time::timeout(options.setup_timeout, connecting).await;
                connected.map_err(|_| NetError::Timeout)?
            }

            Address::Tls { .. } if options.tls.is_none() => Err(NetError::Tls(format!(
                "{address} uses TLS, but this client is configured for plaintext"
            ))),
            Address::Tcp { host, port } | Address::Tls { host, port } => {
                let until = tokio::time::Instant::now() + options.setup_timeout;
                let stream = tokio::time::timeout_at(until, dial(host, *port, options.family))
                    .await
                    .map_err(|_| NetError::Timeout)??;

                stream.set_nodelay(options.nagle_disable).map_err(|e| NetError::io(&e))?;
                if options.keepalive {
                    socket2::SockRef::from(&stream)
                        .set_keepalive(true)
                        .map_err(|e| NetError::io(&e))?;
                }
                if let Some(absence) = options.dead_peer_timeout {
                    detect_dead_peer(&stream, absence).map_err(|e| NetError::io(&e))?;
                }

                let Some(tls) = &options.tls else {
                    return Ok(Self::tcp(stream, options, address.to_string()));
                };
                #[cfg(not(feature = "tls"))]
                match tls.0 {}
                #[cfg(feature = "tls")]
                match tokio::time::timeout_at(until, encrypt(tls, host, stream)).await {
                    Ok(stream) => Ok(Self::tls(stream?, options, address.to_string())),
                    Err(_) => Err(NetError::Tls(
                        "TLS: the handshake timed out: the listener may be plaintext".into(),
                    )),
                }
            }
        }
    }

    fn tcp(stream: TcpStream, options: &ConnectOptions, peer: String) -> Connection {
        // Each task drops its guard before its half, so the guard is gone when the socket closes.
        let mark = Arc::new((CloseOnForkGuard::new(&stream), LocalAddressGuard::new(&stream)));
        let (read, write) = stream.into_split();
        let (read, write) =
            (Half { _mark: mark.clone(), io: read }, Half { _mark: mark, io: write });
        Self::over(read, write, options, peer, false)
    }

    pub(crate) fn unix(
        stream: UnixStream,
        guard: CloseOnForkGuard,
        options: &ConnectOptions,
        peer: String,
    ) -> Connection {
        let (mark, (read, write)) = (Arc::new(guard), stream.into_split());
        let (read, write) =
            (Half { _mark: mark.clone(), io: read }, Half { _mark: mark, io: write });
        Self::over(read, write, options, peer, false)
    }

    #[cfg(feature = "tls")]
    fn tls(stream: TlsStream<Socket>, options: &ConnectOptions, peer: String) -> Connection {
        let (read, write) = tokio::io::split(stream);
        Self::over(
            Half { _mark: Arc::new(()), io: read },
            Half { _mark: Arc::new(()), io: write },
            options,
            peer,
            true,
        )
    }

    /// `whole` coalesces writes, because each TLS record has a cost.
    fn over<G: Send + Sync + 'static>(
        read: Half<G, impl AsyncRead + Unpin + Send + 'static>,
        write: Half<G, impl AsyncWrite + Unpin + Send + 'static>,
        options: &ConnectOptions,
        peer: String,
        whole: bool,
    ) -> Connection {
        let shared = Arc::new(Shared::default());
        let (outbox, mut inbox) = mpsc::channel(QUEUE_MAX);
        let (s, t) = (shared.clone(), shared.clone());
        let (max, stall) = (options.response_bytes_max, options.stall_timeout);
        let reader = tokio::spawn(async move {
            let read = &mut { read }; // capture the guard too, not only `io`
            let e = read_loop(&mut read.io, max, stall, &s).await;
            s.fail(&e);
        });
        let writer = tokio::spawn(async move {
            let write = &mut { write };
            if let Err(e) = write_loop(&mut write.io, &mut inbox, whole).await {
                if whole {
                    // The reader fails too, and may have a TLS alert that gives the cause.
                    tokio::time::sleep(ALERT_WAIT).await;
                }
                t.fail(&NetError::io(&e));
            }
        });
        Connection(Arc::new(Inner {
            shared,
            outbox,
            tasks: [reader.abort_handle(), writer.abort_handle()],
            peer,
        }))
    }

    /// A connection over an in-process pair.
    pub fn in_process(end: in_process::ClientEnd, peer: &str) -> Connection {
        let in_process::ClientEnd { requests, mut responses } = end;
        let shared = Arc::new(Shared::default());
        let (outbox, mut inbox) = mpsc::channel::<Vec<Bytes>>(QUEUE_MAX);
        let (s, t) = (shared.clone(), shared.clone());
        let reader = tokio::spawn(async move {
            let e = loop {
                let Some(frame) = responses.recv().await else { break NetError::Closed };
                match Frame::into_bytes(frame)
                    .map_err(|e| NetError::io(&e))
                    .and_then(|b| s.deliver(b))
                {
                    Ok(()) => {}
                    Err(e) => break e,
                }
            };
            s.fail(&e);
        });
        let writer = tokio::spawn(async move {
            while let Some(parts) = inbox.recv().await {
                // One copy, into a buffer that the broker then owns alone and may change in place.
                let mut whole = BytesMut::with_capacity(parts.iter().map(Bytes::len).sum());
                for p in &parts {
                    whole.extend_from_slice(p);
                }
                drop(parts);
                if requests.send(whole.freeze()).await.is_err() {
                    t.fail(&NetError::Closed);
                    return;
                }
            }
        });
        Connection(Arc::new(Inner {
            shared,
            outbox,
            tasks: [reader.abort_handle(), writer.abort_handle()],
            peer: peer.to_owned(),
        }))
    }

    /// Queues a request, given as parts without the length field; bytes 4..8 of the first part are
    /// the correlation id, which must not be in use. Requests go out in the order of the calls.
    /// Never blocks.
    pub fn call(&self, parts: Vec<Bytes>) -> Response {
        let Some(id) = parts.first().and_then(|p| p.get(4..8)).and_then(|b| b.first_chunk::<4>())
        else {
            return Response(Err(Some(NetError::BadFrame("a request without a header".into()))));
        };
        let id = i32::from_be_bytes(*id);
        let (tx, rx) = oneshot::channel();
        {
            let mut pending = self.0.shared.pending.lock();
            if self.0.shared.closed.load(Ordering::Acquire) {
                return Response(Err(Some(
                    self.0.shared.tls_error.get().cloned().unwrap_or(NetError::Closed),
                )));
            }
            // Queue under the lock, so that neither the reader nor `fail` can miss this call.
            match self.0.outbox.try_send(parts) {
                Ok(()) => drop(pending.insert(id, tx)),
                Err(mpsc::error::TrySendError::Full(_)) => {
                    return Response(Err(Some(NetError::Busy)));
                }
                Err(mpsc::error::TrySendError::Closed(_)) => {
                    return Response(Err(Some(NetError::Closed)));
                }
            }
        }
        Response(Ok(rx))
    }
    /// Queues a request that has no response (acks=0).
    pub fn send_one_way(&self, parts: Vec<Bytes>) -> Result<(), NetError> {
        if self.is_closed() {
            return Err(NetError::Closed);
        }
        self.0.outbox.try_send(parts).map_err(|e| match e {
            mpsc::error::TrySendError::Full(_) => NetError::Busy,
            mpsc::error::TrySendError::Closed(_) => NetError::Closed,
        })
    }
    pub fn is_closed(&self) -> bool {
        self.0.shared.closed.load(Ordering::Acquire)
    }
    /// The number of calls that await a response.
    pub fn in_flight(&self) -> usize {
        self.0.shared.pending.lock().len()
    }
    /// Completes when either side closes the connection. The future does not keep it open.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        let shared = self.0.shared.clone();
        async move {
            let mut ended = std::pin::pin!(shared.ended.notified());
            // Register before checking, so that no notification is lost.
            ended.as_mut().enable();
            if !shared.closed.load(Ordering::Acquire) {
                ended.await;
            }
        }
    }
    /// Closes the connection and fails all in-flight calls.
    pub fn close(&self) {
        for t in &self.0.tasks {
            t.abort();
        }
        self.0.shared.fail(&NetError::Closed);
    }
    /// Closes the connection when `event` completes. The future ends with the connection, and does
    /// not keep it open.
    pub fn close_on<F: Future<Output = ()>>(&self, event: F) -> impl Future<Output = ()> + use<F> {
        let (weak, ended) = (Arc::downgrade(&self.0), self.ended());
        async move {
            tokio::select! {
                biased;
                () = ended => {}
                () = event => {
                    if let Some(inner) = weak.upgrade() {
                        Connection(inner).close();
                    }
                }
            }
        }
    }
    /// The address, for messages.
    pub fn peer(&self) -> &str {
        &self.0.peer
    }
}

impl Future for Response {
    type Output = Result<Bytes, NetError>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            Ok(rx) => Pin::new(rx).poll(cx).map(|r| r.unwrap_or(Err(NetError::Closed))),
            Err(e) => Poll::Ready(Err(e.take().unwrap_or(NetError::Closed))),
        }
    }
}

/// Connects to any address of `host`, with staggered attempts. Loopback addresses are tried at
/// once, because often only one of `::1` and `127.0.0.1` has a listener.
pub(crate) async fn dial(host: &str, port: u16, family: Family) -> Result<TcpStream, NetError> {
    let resolve = |reason: String| NetError::Resolve { host: host.to_owned(), reason };
    let found = tokio::net::lookup_host((host, port)).await.map_err(|e| resolve(e.to_string()))?;
    let mut addresses: Vec<SocketAddr> = Vec::new();
    for a in found {
        let wanted = match family {
            Family::Any => true,
            Family::V4 => a.is_ipv4(),
            Family::V6 => a.is_ipv6(),
        };
        if wanted && !addresses.contains(&a) {
            addresses.push(a);
        }
    }

    if addresses.is_empty() {
        return Err(resolve("no address matches broker.address.family".into()));
    }
    if let [only] = addresses[..] {
        return TcpStream::connect(only).await.map_err(|e| NetError::io(&e));
    }

    let mut attempts = JoinSet::new();
    for (i, a) in addresses.into_iter().enumerate() {
        let delay = if a.ip().is_loopback() { Duration::ZERO } else { ATTEMPT_DELAY * i as u32 };
        attempts.spawn(async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            TcpStream::connect(a).await
        });
    }

    // Report "refused" only if all addresses refuse: callers infer that no process is listening.
    let mut why: Option<io::Error> = None;
    while let Some(done) = attempts.join_next().await {
        match done {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(e))
                if why.as_ref().is_none_or(|w| w.kind() == io::ErrorKind::ConnectionRefused) =>
            {
                why = Some(e);
            }
            Ok(Err(_)) | Err(_) => {}
        }
    }
    Err(why.map_or(NetError::Closed, |e| NetError::io(&e)))
}

/// The local addresses of this process's client connections.
static CLIENTS: PerProcess<Mutex<HashSet<SocketAddr>>> = PerProcess::new();

fn clients() -> &'static Mutex<HashSet<SocketAddr>> {
    CLIENTS.get_or_init(Mutex::default)
}

/// Whether a peer with this address is a client of this process.
pub(crate) fn is_local_client(remote: &SocketAddr) -> bool {
    clients().lock().contains(remote)
}

/// Keeps an address in `CLIENTS` while its connection is open.
pub(crate) struct LocalAddressGuard(Option<SocketAddr>);

impl LocalAddressGuard {
    fn new(stream: &TcpStream) -> LocalAddressGuard {
        let local =
            stream.local_addr().ok().map(|a| SocketAddr::new(a.ip().to_canonical(), a.port()));
        clients().lock().extend(local);
        LocalAddressGuard(local)
    }
}
impl Drop for LocalAddressGuard {
    fn drop(&mut self) {
        if let Some(local) = &self.0 {
            clients().lock().remove(local);
        }
    }
}

/// One half of a close-on-fork socket.
struct Half<G, T> {
    _mark: Arc<G>, // first: fields are dropped in this order
    io: T,
}

#[cfg(feature = "tls")]
type Socket = Guarded<(CloseOnForkGuard, LocalAddressGuard)>;
#[cfg(feature = "tls")]
type TlsStream<S> = tokio_rustls::client::TlsStream<S>;

/// Performs the TLS handshake, with `host` as the default server name.
#[cfg(feature = "tls")]
pub(crate) async fn encrypt(
    tls: &tls::Client,
    host: &str,
    stream: TcpStream,
) -> Result<TlsStream<Socket>, NetError> {
    let name =
        tokio_rustls::rustls::pki_types::ServerName::try_from(tls.name.unwrap_or(host).to_owned());
    let name =
        name.map_err(|_| NetError::Tls(format!("TLS: {host} is not a valid server name")))?;
    let socket =
        Guarded::new((CloseOnForkGuard::new(&stream), LocalAddressGuard::new(&stream)), stream);
    tokio_rustls::TlsConnector::from(tls.config.clone())
        .connect(name, socket)
        .await
        .map_err(|e| tls::client_handshake_error(&e))
}

async fn read_loop(
    read: &mut (impl AsyncRead + Unpin),
    max: usize,
    stall: Duration,
    shared: &Shared,
) -> NetError {
    let mut buf = BytesMut::with_capacity(READ_AHEAD_BYTES);
    let mut believed = READ_AHEAD_BYTES;
    let mut answered = false;

    loop {
        // Deliver complete frames first, then read more.
        let want = loop {
            let Some(head) = buf.first_chunk::<4>() else { break 4 };
            let declared = i32::from_be_bytes(*head);
            let len = match usize::try_from(declared) {
                // Unambiguous: as a length, these bytes would mean a first response of 350 MB.
                _ if !answered && head.starts_with(&TLS_ALERT) => {
                    return NetError::Tls(LISTENER_USES_TLS.into());
                }
                Ok(n) if n >= 4 && n <= max => n,
                _ => {
                    return NetError::BadFrame(format!(
                        "a response of {declared} bytes; the limit is {max} \
                         (receive.message.max.bytes)"
                    ));
                }
            };
            if buf.len() < 4 + len {
                break 4 + len;
            }

            buf.advance(4);
            answered = true;
            believed = believed.max(len.saturating_mul(2));
            if let Err(e) = shared.deliver(buf.split_to(len).freeze()) {
                return e;
            }
        };

        let missing = want - buf.len();
        // A response keeps its buffer alive. Small responses share a buffer until it is nearly
        // full.
        if buf.capacity() - buf.len() < missing.max(SPARE_CAPACITY_MIN) {
            buf.reserve(missing.min(believed.max(buf.len())).max(READ_AHEAD_BYTES));
        }

        // No timeout between responses: a request may legitimately wait for minutes.
        let come = if buf.is_empty() {
            read.read_buf(&mut buf).await
        } else {
            match tokio::time::timeout(stall, read.read_buf(&mut buf)).await {
                Ok(come) => come,
                Err(_) => {
                    return NetError::BadFrame(format!(
                        "the response stalled after {} of {want} bytes",
                        buf.len()
                    ));
                }
            }
        };

        match come {
            Ok(0) => return NetError::Closed,
            Ok(_) => {}
            // Many brokers just close the socket, which TLS calls an error.
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return NetError::Closed,
            #[cfg(feature = "tls")]
            // In TLS 1.3, the rejection of a client certificate arrives after the handshake.
            Err(e) if e.kind() == io::ErrorKind::InvalidData => {
                return tls::client_handshake_error(&e);
            }
            Err(e) => return NetError::io(&e),
        }
    }
}

async fn write_loop(
    write: &mut (impl AsyncWrite + Unpin),
    inbox: &mut mpsc::Receiver<Vec<Bytes>>,
    whole: bool,
) -> io::Result<()> {
    /// Requests that are ready together go out in one call.
    const GATHER_MAX: usize = 32;
    let mut batch = Vec::with_capacity(GATHER_MAX);
    loop {
        if inbox.recv_many(&mut batch, GATHER_MAX).await == 0 {
            return Ok(());
        }
        let mut out = Chunks(VecDeque::new());
        for parts in batch.drain(..) {
            let len = parts.iter().map(Bytes::len).sum::<usize>();
            let len = i32::try_from(len).map_err(|_| io::Error::other("a request above 2 GiB"))?;
            out.0.push_back(Bytes::copy_from_slice(&len.to_be_bytes()));
            out.0.extend(parts.into_iter().filter(|p| !p.is_empty()));
        }
        if whole {
            let mut one = BytesMut::with_capacity(out.remaining());
            out.0.iter().for_each(|b| one.extend_from_slice(b));
            write.write_all(&one).await?;
            write.flush().await?;
            continue;
        }
        write.write_all_buf(&mut out).await?;
    }
}

/// Buffers one after the other, for vectored writes.
struct Chunks(VecDeque<Bytes>);
impl Buf for Chunks {
    fn remaining(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }
    fn chunk(&self) -> &[u8] {
        self.0.front().map_or(&[], |b| b)
    }
    fn advance(&mut self, mut n: usize) {
        while n > 0 {
            let front = self.0.front_mut().expect("advance stays within remaining");
            if n < front.len() {
                front.advance(n);
                return;
            }
            n -= front.len();
            self.0.pop_front();
        }
    }
    fn chunks_vectored<'a>(&'a self, dst: &mut [IoSlice<'a>]) -> usize {
        let n = dst.len().min(self.0.len());
        for (slot, b) in dst.iter_mut().zip(&self.0) {
            *slot = IoSlice::new(b);
        }
        n
    }
}

#[cfg(test)]
mod tests;
