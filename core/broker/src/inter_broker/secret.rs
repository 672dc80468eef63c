//! The cluster secret: 32 random bytes that all nodes share. Defines its file format, the join
//! token and the handshake's HMAC proofs. No I/O.

use data_encoding::{Encoding, HEXLOWER_PERMISSIVE, Specification};
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};
use std::fmt;
use std::sync::LazyLock;
use wellhead_base::TopicId;

/// The cluster's secret. A rotation keeps its first six bytes, increments the next two and draws
/// the other 24 again. So a node can tell offline whether a token is older or newer than its own
/// secret, or unrelated, as after a recovery.
#[derive(Clone)]
pub struct Secret([u8; 32]);

/// The role is part of each proof, so that a proof cannot be reflected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandshakeRole {
    Initiator,
    Responder,
}

/// The claimed identity of one side of a handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Party {
    /// Random, and used for one connection.
    pub nonce: [u8; 32],
    /// -1 if it is not a member yet.
    pub node: i32,
    /// The `directory.id` of the metadata directory.
    pub directory: TopicId,
}

const FILE_HEADER: &str = "\
# The secret of this Wellhead cluster. Anyone who has it can join the cluster and read all data:
# keep this file on its nodes. `wellhead cluster token` prints a join token for a new node.
";

impl Secret {
    /// `random` must be cryptographically random.
    pub fn new(random: [u8; 32]) -> Secret {
        Secret(random)
    }

    /// The secret that replaces this one in a rotation.
    pub(crate) fn successor(&self, mut random: [u8; 32]) -> Secret {
        random[..6].copy_from_slice(&self.0[..6]);
        random[6..8].copy_from_slice(&self.generation().wrapping_add(1).to_be_bytes());
        Secret(random)
    }

    /// The number of rotations from `other` to this secret; None if they are unrelated.
    pub(crate) fn rotations_since(&self, other: &Secret) -> Option<i16> {
        (self.0[..6] == other.0[..6]).then(|| self.generation().wrapping_sub(other.generation()))
    }

    fn generation(&self) -> i16 {
        i16::from_be_bytes([self.0[6], self.0[7]])
    }

    /// The content of `cluster.secret`.
    pub fn to_text(&self) -> String {
        format!("{FILE_HEADER}{}\n", HEXLOWER_PERMISSIVE.encode(&self.0))
    }

    /// None if the text is malformed.
    pub fn from_text(text: &str) -> Option<Secret> {
        let mut lines =
            text.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with('#'));
        let (Some(hex), None) = (lines.next(), lines.next()) else { return None };
        HEXLOWER_PERMISSIVE.decode(hex.as_bytes()).ok()?.try_into().ok().map(Secret)
    }

    /// Derives a key for one purpose.
    pub fn key(&self, purpose: &str) -> [u8; 32] {
        let mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("a key may have any length");
        mac.chain_update(b"wellhead key ").chain_update(purpose).finalize().into_bytes().into()
    }

    /// The proof that `side` sends.
    pub fn prove(
        &self,
        cluster: &str,
        side: HandshakeRole,
        initiator: &Party,
        responder: &Party,
    ) -> [u8; 32] {
        self.mac(cluster, side, initiator, responder).finalize().into_bytes().into()
    }

    /// Verifies a proof in constant time.
    pub fn verify(
        &self,
        proof: &[u8],
        cluster: &str,
        side: HandshakeRole,
        initiator: &Party,
        responder: &Party,
    ) -> bool {
        self.mac(cluster, side, initiator, responder).verify_slice(proof).is_ok()
    }

    fn mac(
        &self,
        cluster: &str,
        side: HandshakeRole,
        initiator: &Party,
        responder: &Party,
    ) -> Hmac<Sha256> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("a key may have any length");
        mac.update(match side {
            HandshakeRole::Initiator => b"wellhead node 1, asking   ",
            HandshakeRole::Responder => b"wellhead node 1, answering",
        });
        // Only the last field has a variable length, so the encoding is unambiguous.
        for party in [initiator, responder] {
            mac.update(&party.nonce);
            mac.update(&party.node.to_be_bytes());
            mac.update(&party.directory.0);
        }
        mac.update(cluster.as_bytes());
        mac
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Secret) -> bool {
        wellhead_auth::constant_time_eq(&self.0, &other.0)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// The join token, printed by `wellhead cluster token` and passed as `WELLHEAD_TOKEN`.
///
/// It has only digits and lowercase letters, so it needs no quoting: `wh`, the version, then the
/// secret, the cluster id and a checksum in Crockford's Base32.
#[derive(Debug, Clone)]
pub struct Token {
    pub secret: Secret,
    /// The cluster's id.
    pub cluster: String,
}

/// Accepts `o`, `i` and `l` for the digits that they resemble.
static BASE32: LazyLock<Encoding> = LazyLock::new(|| {
    let mut s = Specification::new();
    s.symbols.push_str("0123456789abcdefghjkmnpqrstvwxyz");
    s.translate.from.push_str("oil");
    s.translate.to.push_str("011");
    s.encoding().expect("32 different symbols")
});
const VERSION: char = '1';
const CHECKSUM_BYTES: usize = 4;
/// Tags for the cluster id: a Kafka UUID or free text.
const ID_BYTES: u8 = 0;
const ID_TEXT: u8 = 1;

impl Token {
    /// The error never contains the token.
    pub fn parse(text: &str) -> Result<Token, String> {
        // Tolerates line breaks, quotes and capitals from copying.
        let word: String = text
            .chars()
            .filter(|c| !c.is_whitespace() && !matches!(c, '"' | '\''))
            .collect::<String>()
            .to_ascii_lowercase();
        let Some(rest) = word.strip_prefix("wh") else {
            return Err(
                "this is not a Wellhead cluster token: run `wellhead cluster token` on one of \
                 the cluster's nodes"
                    .into(),
            );
        };

        let typo = || {
            "the token is incomplete or has a typo: copy the output of `wellhead cluster \
             token` again"
                .to_owned()
        };
        match rest.chars().next() {
            Some(VERSION) => {}
            Some('2'..='9') => {
                return Err(
                    "the token is from a later version of Wellhead: install the version that \
                     the cluster runs"
                        .into(),
                );
            }
            _ => return Err(typo()),
        }

        let bytes = BASE32.decode(&rest.as_bytes()[1..]).map_err(|_| typo())?;
        let (bytes, sum) =
            bytes.split_at_checked(bytes.len().wrapping_sub(CHECKSUM_BYTES)).ok_or_else(typo)?;
        if checksum(bytes) != sum {
            return Err(typo());
        }

        let (secret, id) = bytes.split_first_chunk::<32>().ok_or_else(typo)?;
        let cluster = match id.split_first() {
            Some((&ID_BYTES, id)) => TopicId(id.try_into().map_err(|_| typo())?).to_string(),
            Some((&ID_TEXT, id)) => String::from_utf8(id.to_vec()).map_err(|_| typo())?,
            _ => return Err(typo()),
        };
        Ok(Token { secret: Secret(*secret), cluster })
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = self.secret.0.to_vec();
        match TopicId::parse(&self.cluster) {
            Some(id) => {
                bytes.push(ID_BYTES);
                bytes.extend(id.0);
            }
            None => {
                bytes.push(ID_TEXT);
                bytes.extend(self.cluster.as_bytes());
            }
        }
        bytes.extend(checksum(&bytes));
        write!(f, "wh{VERSION}{}", BASE32.encode(&bytes))
    }
}

/// Detects typos; it is not a security measure.
fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let sum = Sha256::digest(bytes);
    [sum[0], sum[1], sum[2], sum[3]]
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::env::Rng;

    fn secret(seed: u64) -> Secret {
        Secret::new(Rng::seeded(seed).bytes())
    }

    #[test]
    fn the_file_is_self_describing_and_round_trips() {
        let text = secret(1).to_text();
        assert!(
            text.starts_with("# ") && text.ends_with('\n') && text.lines().all(|l| l.len() <= 100),
            "{text}"
        );
        assert_eq!(Secret::from_text(&text).unwrap().0, secret(1).0);
        assert_eq!(
            Secret::from_text(text.lines().last().unwrap()).unwrap().0,
            secret(1).0,
            "without its comment"
        );
        for bad in [
            "",
            "#",
            "00",
            &text[..text.len() - 2],
            &format!("{text}00"),
            &text.replace('\n', "\nä"),
        ] {
            assert!(Secret::from_text(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn a_token_is_one_word_and_survives_copy_and_paste() {
        for cluster in ["AAAAAAAAAAAAAAAAAAAAAQ", "MkU3OEVBNTcwNTJENDM2Qk", "my cluster, ä", ""] {
            let token = Token { secret: secret(2), cluster: cluster.into() }.to_string();
            assert!(
                token.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
                    && token.len() < 130,
                "{token}"
            );
            let (head, tail) = token.split_at(40);
            for copied in [
                token.clone(),
                format!(" {token}\n"),
                format!("\"{token}\""),
                token.to_uppercase(),
                format!("{head}\n  {tail}"),
            ] {
                let read = Token::parse(&copied).unwrap();
                assert_eq!((read.secret.0, &*read.cluster), (secret(2).0, cluster), "{copied}");
            }
        }
    }

    #[test]
    fn every_typo_is_detected() {
        let token =
            Token { secret: secret(3), cluster: "MkU3OEVBNTcwNTJENDM2Qk".into() }.to_string();
        for at in 3..token.len() {
            let other = if &token[at..=at] == "7" { "8" } else { "7" };
            let typos = [
                format!("{}{other}{}", &token[..at], &token[at + 1..]),
                token[..at].to_owned(),
                format!("{}{}", &token[..at], &token[at + 1..]),
            ];
            for typo in typos {
                let e = Token::parse(&typo).unwrap_err();
                assert!(e.contains("typo") && !e.contains(&token[3..20]), "{typo}: {e}");
            }
        }
        assert!(Token::parse("").unwrap_err().contains("not a Wellhead cluster token"));
        assert!(Token::parse("whatever").unwrap_err().contains("typo"));
        assert!(Token::parse(&token.replacen('1', "2", 1)).unwrap_err().contains("later version"));
        assert!(Token::parse(&format!("wh1{}", "0".repeat(100_000))).unwrap_err().contains("typo"));
    }

    #[test]
    fn a_proof_holds_for_all_that_it_names_and_nothing_else() {
        let mut rng = Rng::seeded(4);
        let mut party = |node| Party { nonce: rng.bytes(), node, directory: TopicId(rng.bytes()) };
        let (a, b) = (party(1), party(2));
        let secret = secret(5);
        let proof = secret.prove("c", HandshakeRole::Initiator, &a, &b);
        assert!(secret.verify(&proof, "c", HandshakeRole::Initiator, &a, &b));
        assert!(!secret.verify(&proof, "d", HandshakeRole::Initiator, &a, &b));
        assert!(!secret.verify(&proof, "c", HandshakeRole::Responder, &a, &b), "sent back");
        assert!(!secret.verify(&proof, "c", HandshakeRole::Initiator, &b, &a));
        assert!(
            !secret.verify(&proof[..31], "c", HandshakeRole::Initiator, &a, &b)
                && !secret.verify(&[], "c", HandshakeRole::Initiator, &a, &b)
        );
        assert!(!Secret::new([0; 32]).verify(&proof, "c", HandshakeRole::Initiator, &a, &b));
        for other in [
            Party { node: 3, ..a },
            Party { nonce: b.nonce, ..a },
            Party { directory: b.directory, ..a },
        ] {
            assert!(!secret.verify(&proof, "c", HandshakeRole::Initiator, &other, &b));
        }
    }
}
