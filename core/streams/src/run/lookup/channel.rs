//! An authenticated and encrypted connection between two processes. A frame is a 32-bit length and
//! a message.
//!
//! The client verifies the server's TLS key by its fingerprint, and authenticates with a token in
//! its first message. It learns both from the server's [`Credentials`].

use crate::run::compat::query_cipher::{self, Cipher, Side};
use serde::{Deserialize, Serialize};
use std::io::{Error, ErrorKind, Result};
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;
use wellhead_net::stream::{self, Stream};
use wellhead_net::tls;

/// Timeouts apply to each chunk, so that single bytes do not keep a connection open.
const CHUNK_BYTES: usize = 64 << 10;
/// A peer that is silent for this long counts as down.
pub const SILENCE_MAX: Duration = Duration::from_millis(1500);
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// The first byte that a TLS client sends.
const TLS_HANDSHAKE: u8 = 0x16;

type Secret = [u8; 32];

/// What a process publishes with its address. They are valid until it closes its port.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Credentials {
    /// None from release 0.3.0, which also ignores this field, and from builds without TLS.
    tls: Option<TlsCredentials>,
    /// The key of [`query_cipher`] connections.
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
    tls: Option<tls::Server>,
}

impl Identity {
    pub fn generate() -> Result<Identity> {
        let key = tls::IS_AVAILABLE.then(tls::Server::ephemeral).transpose();
        let (server, fingerprint) = key.map_err(Error::other)?.unzip();
        let token = random_secret()?;
        let tls = fingerprint.map(|fingerprint| TlsCredentials { fingerprint, token });
        Ok(Identity { credentials: Credentials { tls, secret: random_secret()? }, tls: server })
    }
}

pub struct Channel {
    stream: Stream,
    /// None over TLS.
    legacy: Option<Cipher>,
}

impl Channel {
    /// Has no timeout. A failure of TLS never falls back to the legacy protocol.
    pub async fn connect(host: &str, port: u16, server: &Credentials) -> Result<Channel> {
        let pinned = server.tls.filter(|_| tls::IS_AVAILABLE);
        let client = pinned.map(|tls| tls::Client::pinned(tls.fingerprint)).transpose();
        let client = client.map_err(Error::other)?;
        let stream = stream::connect(host, port, client.as_ref()).await?;
        let mut channel = Channel { stream, legacy: None };
        if pinned.is_none() {
            channel.start_legacy(&server.secret, Side::Client).await?;
        }
        channel.send(pinned.as_ref().map_or(&[], |tls| &tls.token)).await?;
        Ok(channel)
    }

    /// Authenticates a client, before it may use memory or stay idle.
    pub async fn accept(stream: Stream, identity: &Identity) -> Result<Channel> {
        let mut stream = BufReader::new(stream);
        let is_tls = timeout(SILENCE_MAX, stream.fill_buf()).await??.starts_with(&[TLS_HANDSHAKE]);
        let mut channel = Channel { stream: Box::new(stream), legacy: None };
        let token: &[u8] = match (&identity.tls, &identity.credentials.tls) {
            (Some(server), Some(tls)) if is_tls => {
                let handshake = timeout(SILENCE_MAX, tls::accept(server, channel.stream)).await?;
                channel.stream = handshake.map_err(Error::other)?.0;
                &tls.token
            }
            _ => {
                channel.start_legacy(&identity.credentials.secret, Side::Server).await?;
                // The tag of an empty message proves that the client has the secret.
                &[]
            }
        };
        let is_valid = channel.receive(token.len(), SILENCE_MAX).await?.ct_eq(token);
        if is_valid.into() { Ok(channel) } else { Err(ErrorKind::PermissionDenied.into()) }
    }

    async fn start_legacy(&mut self, secret: &Secret, side: Side) -> Result<()> {
        let ours = [&query_cipher::MAGIC[..], &random_secret()?].concat();
        self.write(&ours).await?;
        let theirs = self.read(ours.len()).await?;
        self.legacy = Some(Cipher::new(secret, side, &ours, &theirs)?);
        Ok(())
    }

    pub async fn send(&mut self, message: &[u8]) -> Result<()> {
        let len = u32::try_from(message.len()).map_err(Error::other)?;
        let mut frame = [&len.to_be_bytes(), message].concat();
        if let Some(cipher) = &mut self.legacy {
            cipher.seal(&mut frame);
        }
        self.write(&frame).await
    }

    /// Waits up to `wait` for the start of a message. The channel is unusable after an error.
    pub async fn receive(&mut self, bytes_max: usize, wait: Duration) -> Result<Vec<u8>> {
        let len = timeout(wait, self.stream.read_u32()).await?? as usize;
        if len > bytes_max {
            return Err(Error::new(ErrorKind::InvalidData, "the message is too large"));
        }
        let tag_bytes = self.legacy.as_ref().map_or(0, |_| query_cipher::TAG_BYTES);
        let mut message = self.read(len + tag_bytes).await?;
        if let Some(cipher) = &mut self.legacy {
            cipher.open(&mut message)?;
        }
        message.truncate(len);
        Ok(message)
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
