//! A TCP connection that is authenticated and encrypted with a pre-shared key.
//!
//! Each side sends `MAGIC` and a random salt. HKDF-SHA256 (RFC 5869) derives one key per direction
//! from the shared key and both salts, so a recorded connection cannot be replayed. A frame is a
//! 32-bit length and a ChaCha20-Poly1305 (RFC 8439) ciphertext, whose nonce is the frame's number.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce};
use ring::hkdf::{HKDF_SHA256, Salt};
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

const MAGIC: &[u8; 8] = b"WHQUERY1";
/// A length is not authenticated, so the buffer grows only as bytes arrive.
const READ_BYTES_MAX: usize = 64 << 10;
/// A peer that is silent for this long counts as down.
pub const SILENCE_MAX: Duration = Duration::from_millis(1500);

pub type Secret = [u8; 32];

pub fn random_secret() -> Result<Secret> {
    let mut secret = Secret::default();
    getrandom::fill(&mut secret).map_err(|e| Error::other(e.to_string()))?;
    Ok(secret)
}

#[derive(Clone, Copy)]
pub enum Side {
    Client,
    Server,
}

pub struct Channel {
    stream: Arc<TcpStream>,
    outgoing: Direction,
    incoming: Direction,
}

struct Direction {
    key: LessSafeKey,
    frames: u64,
}

impl Direction {
    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.frames.to_be_bytes());
        self.frames += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

impl Channel {
    /// Exchanges the salts. The peer is authenticated by its first frame.
    pub fn open(stream: Arc<TcpStream>, secret: &Secret, side: Side) -> Result<Channel> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(10 * SILENCE_MAX))?;
        let ours = [&MAGIC[..], &random_secret()?].concat();
        (&*stream).write_all(&ours)?;
        let theirs = read(&stream, ours.len(), SILENCE_MAX)?;
        if !theirs.starts_with(MAGIC) {
            return Err(Error::new(ErrorKind::InvalidData, "the peer uses another protocol"));
        }
        let (salts, labels) = match side {
            Side::Client => ([ours, theirs], [b"client", b"server"]),
            Side::Server => ([theirs, ours], [b"server", b"client"]),
        };
        let master = Salt::new(HKDF_SHA256, &salts.concat()).extract(secret);
        let [outgoing, incoming] = labels.map(|label| {
            let info = [&label[..]];
            let key = master.expand(&info, &CHACHA20_POLY1305).expect("a key is one HKDF block");
            Direction { key: LessSafeKey::new(key.into()), frames: 0 }
        });
        Ok(Channel { stream, outgoing, incoming })
    }

    pub fn send(&mut self, message: &[u8]) -> Result<()> {
        let len = u32::try_from(message.len()).map_err(Error::other)?;
        let mut frame = [&len.to_be_bytes(), message].concat();
        let nonce = self.outgoing.next_nonce();
        let tag =
            self.outgoing.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut frame[4..]);
        frame.extend_from_slice(tag.expect("the cipher takes 4 GiB").as_ref());
        (&*self.stream).write_all(&frame)
    }

    /// Waits up to `wait` for the start of a message. The channel is unusable after an error.
    pub fn receive(&mut self, bytes_max: usize, wait: Duration) -> Result<Vec<u8>> {
        let len = read(&self.stream, 4, wait)?.try_into().expect("four bytes");
        let len = u32::from_be_bytes(len) as usize;
        if len > bytes_max {
            return Err(Error::new(ErrorKind::InvalidData, "the message is too large"));
        }
        let mut frame = read(&self.stream, len + CHACHA20_POLY1305.tag_len(), SILENCE_MAX)?;
        let nonce = self.incoming.next_nonce();
        self.incoming
            .key
            .open_in_place(nonce, Aad::empty(), &mut frame)
            .map_err(|_| Error::new(ErrorKind::PermissionDenied, "authentication failed"))?;
        frame.truncate(len);
        Ok(frame)
    }
}

/// `timeout` applies to each `READ_BYTES_MAX`, so that single bytes do not keep a connection open.
fn read(mut stream: &TcpStream, len: usize, timeout: Duration) -> Result<Vec<u8>> {
    let (mut bytes, mut filled, mut started) = (Vec::new(), 0, Instant::now());
    while filled < len {
        if filled == bytes.len() {
            bytes.resize(len.min(filled + READ_BYTES_MAX), 0);
            started = Instant::now();
        }
        let left = timeout.checked_sub(started.elapsed()).filter(|left| !left.is_zero());
        stream.set_read_timeout(Some(left.ok_or(ErrorKind::TimedOut)?))?;
        match stream.read(&mut bytes[filled..]) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(n) => filled += n,
            Err(e) if matches!(e.kind(), ErrorKind::Interrupted | ErrorKind::WouldBlock) => {}
            Err(e) => return Err(e),
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    const WAIT: Duration = Duration::from_secs(60);

    /// A client with the given secret, and a server whose secret is all ones.
    fn pair(secret: Secret) -> (Channel, Channel) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let server = listener.accept().unwrap().0;
        let server = std::thread::spawn(|| Channel::open(server.into(), &[1; 32], Side::Server));
        (
            Channel::open(client.into(), &secret, Side::Client).unwrap(),
            server.join().unwrap().unwrap(),
        )
    }

    #[test]
    fn another_secret_and_an_oversized_message_are_rejected() {
        for (secret, bytes_max, kind) in
            [([2; 32], 5, ErrorKind::PermissionDenied), ([1; 32], 4, ErrorKind::InvalidData)]
        {
            let (mut client, mut server) = pair(secret);
            client.send(b"query").unwrap();
            assert_eq!(server.receive(bytes_max, WAIT).unwrap_err().kind(), kind);
        }
    }

    #[test]
    fn a_frame_is_encrypted_and_valid_once_in_one_direction_of_one_connection() {
        let ((mut client, mut server), (other, mut other_server)) = (pair([1; 32]), pair([1; 32]));
        client.send(b"query").unwrap();
        let frame = read(&server.stream, 4 + 5 + 16, WAIT).unwrap();
        assert_ne!(&frame[4..9], b"query");
        let deliver = |from: &Channel, to: &mut Channel| {
            (&*from.stream).write_all(&frame).unwrap();
            to.receive(5, WAIT).ok()
        };
        assert_eq!(deliver(&client, &mut server).unwrap(), b"query");
        assert_eq!(deliver(&client, &mut server), None);
        assert_eq!(deliver(&server, &mut client), None);
        assert_eq!(deliver(&other, &mut other_server), None);
    }
}
