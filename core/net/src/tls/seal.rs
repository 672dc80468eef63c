//! Authenticated encryption (ChaCha20-Poly1305) of the keys that nodes send each other, whose
//! connections may be plaintext.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};

/// Returns a random nonce followed by the ciphertext.
pub fn seal(key: &[u8; 32], plaintext: &[u8]) -> Result<Vec<u8>, String> {
    let (mut nonce, mut data) = ([0; NONCE_LEN], plaintext.to_vec());
    SystemRandom::new().fill(&mut nonce).map_err(|_| "cannot get random bytes")?;
    cipher(key)
        .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut data)
        .map_err(|_| "the message is too long to encrypt")?;
    Ok([&nonce[..], &data].concat())
}

/// None if the key is wrong or the message was changed.
pub fn unseal(key: &[u8; 32], sealed: &[u8]) -> Option<Vec<u8>> {
    let (nonce, data) = sealed.split_first_chunk()?;
    let (nonce, mut data) = (Nonce::assume_unique_for_key(*nonce), data.to_vec());
    Some(cipher(key).open_in_place(nonce, Aad::empty(), &mut data).ok()?.to_vec())
}

fn cipher(key: &[u8; 32]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, key).expect("the key has 32 bytes"))
}
