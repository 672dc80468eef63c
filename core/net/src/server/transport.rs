//! The plaintext or TLS transport of a server connection, including the handshake.

use super::Shared;
use crate::guarded::Guarded;
use crate::sendfile::Outgoing;
use bytes::BytesMut;
use std::io;
use std::time::Duration;
use tokio::net::{TcpStream, UnixStream};
use wellhead_base::process::{CloseOnFork, CloseOnForkGuard};
#[cfg(feature = "tls")]
use {
    super::Service,
    crate::tls,
    std::io::{BufRead, ErrorKind},
    tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt},
    tokio::time::timeout,
    tokio_rustls::LazyConfigAcceptor,
    tokio_rustls::rustls::server::Acceptor,
    tokio_rustls::server::TlsStream,
};

#[cfg(feature = "tls")]
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long input is drained after a failed handshake.
#[cfg(feature = "tls")]
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);

type Socket = Guarded<CloseOnForkGuard>;

pub(super) enum Transport {
    Plain(Socket),
    Unix(CloseOnFork<UnixStream>),
    #[cfg(feature = "tls")]
    Tls {
        stream: Box<TlsStream<Socket>>,
        /// The peer has closed its side.
        ended: bool,
    },
}

/// The peer's identity from the TLS handshake.
#[derive(Debug, Default)]
pub(super) struct PeerIdentity {
    /// The subject of its certificate.
    pub subject: Option<String>,
    /// It presented the inter-node key.
    pub has_cluster_key: bool,
}

impl Transport {
    /// Performs the TLS handshake if the listener uses TLS. The error is a reason to log, if any.
    #[cfg_attr(not(feature = "tls"), allow(clippy::unused_async))]
    pub async fn open(
        shared: &Shared,
        listener: usize,
        stream: TcpStream,
    ) -> Result<(Transport, PeerIdentity), Option<String>> {
        let socket = Guarded::new(CloseOnForkGuard::new(&stream), stream);
        match shared.service.tls(listener) {
            None => Ok((Transport::Plain(socket), PeerIdentity::default())),
            #[cfg(not(feature = "tls"))]
            Some(tls) => match tls.0 {},
            #[cfg(feature = "tls")]
            Some(tls) => {
                match timeout(HANDSHAKE_TIMEOUT, handshake(&*shared.service, tls, socket)).await {
                    Ok(done) => done.map_err(|e| tls::server_handshake_error(&e)),
                    Err(_) => Err(Some(format!(
                        "the TLS handshake was not completed within {} s",
                        HANDSHAKE_TIMEOUT.as_secs()
                    ))),
                }
            }
        }
    }

    /// When the client's certificate expires, in seconds since the epoch.
    pub fn certificate_expires_s(&self) -> Option<i64> {
        match self {
            Transport::Plain(_) | Transport::Unix(_) => None,
            #[cfg(feature = "tls")]
            Transport::Tls { stream, .. } => {
                let der = stream.get_ref().1.peer_certificates()?.first()?;
                let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
                Some(certificate.validity().not_after.timestamp())
            }
        }
    }

    /// Waits until there is something to read, or the end.
    pub async fn readable(&mut self) -> io::Result<()> {
        match self {
            Transport::Plain(socket) => socket.io().readable().await,
            Transport::Unix(socket) => socket.io.readable().await,
            #[cfg(feature = "tls")]
            Transport::Tls { stream, ended } => {
                match stream.fill_buf().await {
                    Ok([]) => *ended = true,
                    // Many clients just close the socket.
                    Err(e) if e.kind() == ErrorKind::UnexpectedEof => *ended = true,
                    other => drop(other?),
                }
                Ok(())
            }
        }
    }

    /// Reads available data into the spare capacity of `buf`, or returns `WouldBlock`.
    pub fn try_read_buf(&mut self, buf: &mut BytesMut) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => socket.io().try_read_buf(buf),
            Transport::Unix(socket) => socket.io.try_read_buf(buf),
            #[cfg(feature = "tls")]
            Transport::Tls { ended: true, .. } => Ok(0),
            #[cfg(feature = "tls")]
            Transport::Tls { stream, .. } => {
                let mut reader = stream.get_mut().1.reader();
                let there = reader.fill_buf()?;
                let n = there.len().min(buf.capacity() - buf.len());
                buf.extend_from_slice(&there[..n]);
                reader.consume(n);
                Ok(n)
            }
        }
    }

    /// Writes all of it. Waits while the peer does not read, at most `stall` without any progress.
    pub async fn write(&mut self, out: &mut Outgoing, stall: Duration) -> io::Result<()> {
        match self {
            Transport::Plain(socket) => out.write(socket.io(), stall).await,
            Transport::Unix(socket) => out.write_by_copy(&mut socket.io, stall).await,
            #[cfg(feature = "tls")]
            Transport::Tls { stream, .. } => out.write_by_copy(stream, stall).await,
        }
    }
}

/// Closes after a failed handshake. The client may still be sending, and closing a socket with
/// unread input resets the connection, which discards the alert that explains the failure.
#[cfg(feature = "tls")]
async fn close_lingering(mut socket: Socket) {
    let _ = socket.shutdown().await;
    let mut rest = [0; 4096];
    let _ =
        timeout(LINGER_TIMEOUT, async { while matches!(socket.read(&mut rest).await, Ok(1..)) {} })
            .await;
}

#[cfg(feature = "tls")]
/// Selects the configuration by SNI: cluster nodes request a reserved server name.
async fn handshake(
    service: &dyn Service,
    tls: tls::Server,
    socket: Socket,
) -> io::Result<(Transport, PeerIdentity)> {
    let mut acceptor = LazyConfigAcceptor::new(Acceptor::default(), socket);
    let start = match (&mut acceptor).await {
        Ok(start) => start,
        Err(e) => {
            if let Some(socket) = acceptor.take_io() {
                close_lingering(socket).await;
            }
            return Err(e);
        }
    };
    let of_node = start.client_hello().server_name() == Some(tls::INTER_NODE_SERVER_NAME);
    let of_nodes = if of_node { service.inter_node_tls().await } else { None };
    let has_cluster_key = of_nodes.is_some();
    let stream = match start.into_stream(of_nodes.unwrap_or(tls).0).into_fallible().await {
        Ok(stream) => stream,
        Err((e, socket)) => {
            close_lingering(socket).await;
            return Err(e);
        }
    };
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let subject = certificate.filter(|_| !has_cluster_key).and_then(|c| tls::subject(c));
    Ok((
        Transport::Tls { stream: Box::new(stream), ended: false },
        PeerIdentity { subject, has_cluster_key },
    ))
}
