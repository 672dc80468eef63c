//! TLS under HTTP: a connection on which one question is asked, and which is waited for, and the
//! connections of a server.

use super::{Client, ClientSettings, Server, diagnostics};
use std::io;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

/// `trusted` says whose certificates are believed; by default whom this machine trusts.
pub(crate) fn client_stream<S: io::Read + io::Write>(
    stream: S,
    host: &str,
    trusted: Option<&Client>,
) -> Result<StreamOwned<ClientConnection, S>, String> {
    let name = ServerName::try_from(host.to_owned())
        .map_err(|_| format!("TLS: no certificate could be for the name {host}"))?;
    let client =
        trusted.map_or_else(|| Client::new(&ClientSettings::default()), |c| Ok(c.clone()))?;
    let connection = ClientConnection::new(client.config, name).map_err(|e| format!("TLS: {e}"))?;
    Ok(StreamOwned::new(connection, stream))
}

/// The server's side. The error is for the log.
/// Also gives the subject of the client's certificate.
pub async fn accept(
    server: &Server,
    stream: tokio::net::TcpStream,
) -> Result<(tokio_rustls::server::TlsStream<tokio::net::TcpStream>, Option<String>), String> {
    let stream =
        tokio_rustls::TlsAcceptor::from(server.0.clone()).accept(stream).await.map_err(|e| {
            diagnostics::server_handshake_error(&e)
                .unwrap_or_else(|| "the connection ended before the TLS handshake did".to_owned())
        })?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let subject = certificate.and_then(|c| super::subject(c));
    Ok((stream, subject))
}

/// Why the exchange failed.
pub(crate) fn describe_https_error(e: &io::Error) -> String {
    diagnostics::https_error(e)
}
