//! The encryption of release 0.3.0 (`WHQUERY1`). It has no forward secrecy, and is used
//! only if one side lacks TLS: a process of that release, or a build without the feature `tls`.
//!
//! A listener always accepts it. That grants nothing, because its secret is in the same record as
//! the TLS token, and it lets a process roll back or join at any time.
//!
//! Each side sends `MAGIC` and a random salt. HKDF-SHA256 (RFC 5869) derives one key per direction
//! from the secret and both salts. A message is encrypted with ChaCha20-Poly1305 (RFC 8439), whose
//! nonce is the message's number.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce};
use ring::hkdf::{HKDF_SHA256, Salt};
use std::io::{Error, ErrorKind, Result};

pub const MAGIC: &[u8; 8] = b"WHQUERY1";
/// Follows each message. The frame's length does not include it.
pub const TAG_BYTES: usize = 16;

#[derive(Clone, Copy)]
pub enum Side {
    Client,
    Server,
}

pub struct Cipher {
    outgoing: Direction,
    incoming: Direction,
}

struct Direction {
    key: LessSafeKey,
    messages: u64,
}

impl Direction {
    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.messages.to_be_bytes());
        self.messages += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

impl Cipher {
    /// `ours` and `theirs` are the greetings of the two sides.
    pub fn new(secret: &[u8], side: Side, ours: &[u8], theirs: &[u8]) -> Result<Cipher> {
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
            Direction { key: LessSafeKey::new(key.into()), messages: 0 }
        });
        Ok(Cipher { outgoing, incoming })
    }

    /// Encrypts the message after the frame's length.
    pub fn seal(&mut self, frame: &mut Vec<u8>) {
        let nonce = self.outgoing.next_nonce();
        let tag =
            self.outgoing.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut frame[4..]);
        frame.extend_from_slice(tag.expect("the cipher takes 4 GiB").as_ref());
    }

    /// Decrypts a message that is followed by its tag.
    pub fn open(&mut self, sealed: &mut [u8]) -> Result<()> {
        let nonce = self.incoming.next_nonce();
        let opened = self.incoming.key.open_in_place(nonce, Aad::empty(), sealed);
        opened.map(drop).map_err(|_| ErrorKind::PermissionDenied.into())
    }
}
