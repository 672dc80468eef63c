//! A connection's bytes, as they are or encrypted: what `input` reads from and `tcp` writes to.
//! Owns: the TLS handshake, and how long a peer may take for it.

use super::Shared;
use crate::guarded::Guarded;
use crate::sendfile::Outgoing;
use bytes::BytesMut;
use std::io;
use std::time::Duration;
use tokio::net::TcpStream;
use wellhead_base::process::CloseOnForkGuard;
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
/// A handshake that is not over by then never will be.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// So long the rest of a peer's words is waited for that were no TLS.
#[cfg(feature = "tls")]
const PARTING: Duration = Duration::from_secs(1);

type Socket = Guarded<CloseOnForkGuard>;

pub(super) enum Wire {
    Plain(Socket),
    #[cfg(feature = "tls")]
    Tls {
        stream: Box<TlsStream<Socket>>,
        /// The peer has said all it had to say.
        ended: bool,
    },
}

/// What was learned about a peer by the handshake.
#[derive(Debug, Default)]
pub(super) struct Shown {
    /// The subject of its certificate.
    pub subject: Option<String>,
    /// It has the key of the nodes.
    pub key_of_nodes: bool,
}

impl Wire {
    /// Encrypted, where the listener says so. The error is for the log, where there is something to
    /// say.
    #[cfg_attr(not(feature = "tls"), allow(clippy::unused_async))]
    pub async fn open(
        shared: &Shared,
        listener: usize,
        stream: TcpStream,
    ) -> Result<(Wire, Shown), Option<String>> {
        let socket = Guarded::new(CloseOnForkGuard::new(&stream), stream);
        match shared.service.tls(listener) {
            None => Ok((Wire::Plain(socket), Shown::default())),
            #[cfg(not(feature = "tls"))]
            Some(tls) => match tls.0 {},
            #[cfg(feature = "tls")]
            Some(tls) => match timeout(HANDSHAKE, shake(&*shared.service, tls, socket)).await {
                Ok(done) => done.map_err(|e| tls::failed_at_server(&e)),
                Err(_) => Err(Some(format!(
                    "the TLS handshake was not completed within {} s",
                    HANDSHAKE.as_secs()
                ))),
            },
        }
    }

    /// When the client's certificate expires, in seconds since the epoch.
    pub fn certificate_expires_s(&self) -> Option<i64> {
        match self {
            Wire::Plain(_) => None,
            #[cfg(feature = "tls")]
            Wire::Tls { stream, .. } => {
                let der = stream.get_ref().1.peer_certificates()?.first()?;
                let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
                Some(certificate.validity().not_after.timestamp())
            }
        }
    }

    /// Waits until there is something to read, or the end.
    pub async fn readable(&mut self) -> io::Result<()> {
        match self {
            Wire::Plain(socket) => socket.io().readable().await,
            #[cfg(feature = "tls")]
            Wire::Tls { stream, ended } => {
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

    /// Reads what is there into the room that `buf` has; WouldBlock where there is nothing.
    pub fn try_read_buf(&mut self, buf: &mut BytesMut) -> io::Result<usize> {
        match self {
            Wire::Plain(socket) => socket.io().try_read_buf(buf),
            #[cfg(feature = "tls")]
            Wire::Tls { ended: true, .. } => Ok(0),
            #[cfg(feature = "tls")]
            Wire::Tls { stream, .. } => {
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
            Wire::Plain(socket) => out.write(socket.io(), stall).await,
            #[cfg(feature = "tls")]
            Wire::Tls { stream, .. } => out.write_by_copy(stream, stall).await,
        }
    }
}

/// Closes after a failed handshake. The client may still be sending, and closing a socket with
/// unread input resets the connection, which discards the alert that explains the failure.
#[cfg(feature = "tls")]
async fn part(mut socket: Socket) {
    let _ = socket.shutdown().await;
    let mut rest = [0; 4096];
    let _ =
        timeout(PARTING, async { while matches!(socket.read(&mut rest).await, Ok(1..)) {} }).await;
}

#[cfg(feature = "tls")]
/// The client says first whom it wants to reach: nodes of the cluster ask for a name of their own.
async fn shake(
    service: &dyn Service,
    tls: tls::Server,
    socket: Socket,
) -> io::Result<(Wire, Shown)> {
    let mut acceptor = LazyConfigAcceptor::new(Acceptor::default(), socket);
    let start = match (&mut acceptor).await {
        Ok(start) => start,
        Err(e) => {
            if let Some(socket) = acceptor.take_io() {
                part(socket).await;
            }
            return Err(e);
        }
    };
    let of_node = start.client_hello().server_name() == Some(tls::NODES);
    let of_nodes = if of_node { service.tls_of_nodes().await } else { None };
    let key_of_nodes = of_nodes.is_some();
    let stream = match start.into_stream(of_nodes.unwrap_or(tls).0).into_fallible().await {
        Ok(stream) => stream,
        Err((e, socket)) => {
            part(socket).await;
            return Err(e);
        }
    };
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let subject = certificate.filter(|_| !key_of_nodes).and_then(|c| tls::subject(c));
    Ok((Wire::Tls { stream: Box::new(stream), ended: false }, Shown { subject, key_of_nodes }))
}
