//! An authenticated and encrypted connection between two processes. A frame is a 32-bit length and
//! a message.
//!
//! The client verifies the server's TLS key by its fingerprint, and authenticates with a token in
//! its first message. It learns both from the server's [`Credentials`]. A build without the feature
//! `tls` can neither listen nor connect.

use serde::{Deserialize, Serialize};
use std::io::{Error, ErrorKind, Result};
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use wellhead_net::stream::{self, Stream};
use wellhead_net::tls;

/// Timeouts apply to each chunk, so that single bytes do not keep a connection open.
const CHUNK_BYTES: usize = 64 << 10;
/// A peer that is silent for this long counts as down.
pub const SILENCE_MAX: Duration = Duration::from_millis(1500);
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);

type Secret = [u8; 32];

/// What a process publishes with its address. They are valid until it closes its port.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Credentials {
    tls: TlsCredentials,
    /// Release 0.5 skips an entry without this field. It opens nothing.
    #[serde(default)]
    secret: Secret,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
struct TlsCredentials {
    fingerprint: tls::Fingerprint,
    token: Secret,
}

/// A listener's credentials and its private key.
pub struct Identity {
    pub credentials: Credentials,
    tls: tls::Server,
}

impl Identity {
    pub fn generate() -> Result<Identity> {
        let (server, fingerprint) = tls::Server::ephemeral().map_err(Error::other)?;
        let tls = TlsCredentials { fingerprint, token: random_secret()? };
        Ok(Identity { credentials: Credentials { tls, secret: random_secret()? }, tls: server })
    }
}

pub struct Channel {
    stream: Stream,
}

impl Channel {
    /// Has no timeout.
    pub async fn connect(host: &str, port: u16, server: &Credentials) -> Result<Channel> {
        let client = tls::Client::pinned(server.tls.fingerprint).map_err(Error::other)?;
        let mut channel = Channel { stream: stream::connect(host, port, Some(&client)).await? };
        channel.send(&server.tls.token).await?;
        Ok(channel)
    }

    /// Authenticates a client, before it may use memory or stay idle.
    pub async fn accept(stream: Stream, identity: &Identity) -> Result<Channel> {
        let handshake = timeout(SILENCE_MAX, tls::accept(&identity.tls, stream)).await?;
        let mut channel = Channel { stream: handshake.map_err(Error::other)?.0 };
        let token = &identity.credentials.tls.token;
        let is_valid = channel.receive(token.len(), SILENCE_MAX).await?.ct_eq(token);
        if is_valid.into() { Ok(channel) } else { Err(ErrorKind::PermissionDenied.into()) }
    }

    pub async fn send(&mut self, message: &[u8]) -> Result<()> {
        let len = u32::try_from(message.len()).map_err(Error::other)?;
        self.write(&[&len.to_be_bytes(), message].concat()).await
    }

    /// Waits up to `wait` for the start of a message. The channel is unusable after an error.
    pub async fn receive(&mut self, bytes_max: usize, wait: Duration) -> Result<Vec<u8>> {
        let len = timeout(wait, self.stream.read_u32()).await?? as usize;
        if len > bytes_max {
            return Err(Error::new(ErrorKind::InvalidData, "the message is too large"));
        }
        self.read(len).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        for chunk in bytes.chunks(CHUNK_BYTES) {
            timeout(WRITE_TIMEOUT, self.stream.write_all(chunk)).await??;
        }
        timeout(WRITE_TIMEOUT, self.stream.flush()).await?
    }

    /// The buffer grows only as bytes arrive.
    async fn read(&mut self, len: usize) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for start in (0..len).step_by(CHUNK_BYTES) {
            bytes.resize(len.min(start + CHUNK_BYTES), 0);
            timeout(SILENCE_MAX, self.stream.read_exact(&mut bytes[start..])).await??;
        }
        Ok(bytes)
    }
}

fn random_secret() -> Result<Secret> {
    let mut secret = Secret::default();
    getrandom::fill(&mut secret).map_err(|e| Error::other(e.to_string()))?;
    Ok(secret)
}

#[cfg(test)]
mod tests;
