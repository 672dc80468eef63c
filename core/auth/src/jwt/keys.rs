//! An identity provider's signing keys (JWKS), and signature verification.
//!
//! `jsonwebtoken` parses the keys and `ring` verifies signatures. The library's own verification
//! needs a second cryptography stack or a process-wide provider, which a library must not set.

use super::{base64, parse_token};
use crate::Secret;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, Header};
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde_json::Value;

const SUPPORTED: &str = "RSA with 2048 to 8192 bits, P-256, P-384 or Ed25519";

#[derive(Debug, Clone)]
enum Key {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    Curve(Algorithm, &'static dyn VerificationAlgorithm, Vec<u8>),
}

impl Key {
    /// None for an unsupported type or size, or a key that is not for signatures.
    fn from_jwk(jwk: &Jwk) -> Option<Key> {
        // Providers add leading zeros to numbers, and drop them from coordinates.
        let number = |text: &str| -> Option<Vec<u8>> {
            Some(base64(text)?.into_iter().skip_while(|b| *b == 0).collect())
        };
        if jwk.common.public_key_use.as_ref().is_some_and(|u| *u != PublicKeyUse::Signature) {
            return None;
        }
        match &jwk.algorithm {
            AlgorithmParameters::RSA(key) => {
                let n = number(&key.n).filter(|n| (256..=1024).contains(&n.len()))?;
                Some(Key::Rsa(RsaPublicKeyComponents { n, e: number(&key.e)? }))
            }
            AlgorithmParameters::EllipticCurve(key) => {
                let (algorithm, verifier, size) = match key.curve {
                    EllipticCurve::P256 => {
                        (Algorithm::ES256, &signature::ECDSA_P256_SHA256_FIXED, 32usize)
                    }
                    EllipticCurve::P384 => {
                        (Algorithm::ES384, &signature::ECDSA_P384_SHA384_FIXED, 48)
                    }
                    _ => return None,
                };
                let mut point = vec![4];
                for coordinate in [number(&key.x)?, number(&key.y)?] {
                    point.resize(point.len() + size.checked_sub(coordinate.len())?, 0);
                    point.extend(coordinate);
                }
                Some(Key::Curve(algorithm, verifier, point))
            }
            AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => {
                Some(Key::Curve(Algorithm::EdDSA, &signature::ED25519, base64(&key.x)?))
            }
            _ => None,
        }
    }

    fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Key::Curve(own, verifier, point) => {
                *own == algorithm
                    && UnparsedPublicKey::new(*verifier, point).verify(message, signature).is_ok()
            }
            Key::Rsa(key) => {
                let scheme = match algorithm {
                    Algorithm::RS256 => &signature::RSA_PKCS1_2048_8192_SHA256,
                    Algorithm::RS384 => &signature::RSA_PKCS1_2048_8192_SHA384,
                    Algorithm::RS512 => &signature::RSA_PKCS1_2048_8192_SHA512,
                    Algorithm::PS256 => &signature::RSA_PSS_2048_8192_SHA256,
                    Algorithm::PS384 => &signature::RSA_PSS_2048_8192_SHA384,
                    Algorithm::PS512 => &signature::RSA_PSS_2048_8192_SHA512,
                    _ => return false,
                };
                key.verify(scheme, message, signature).is_ok()
            }
        }
    }
}

/// The keys of a JWKS document with their ids. An unusable key keeps its id, for error messages.
#[derive(Debug, Clone, Default)]
pub struct Jwks(Vec<(Option<String>, Option<Key>)>);

impl Jwks {
    pub fn parse(text: &[u8]) -> Result<Jwks, String> {
        let document: Value =
            serde_json::from_slice(text).map_err(|e| format!("the JWKS is not JSON: {e}"))?;
        let list = document["keys"].as_array().ok_or_else(|| match &document["jwks_uri"] {
            Value::Null => "the document is not a JWKS: it has no list `keys`".to_owned(),
            uri => format!("this is the provider's discovery document: use its jwks_uri, {uri}"),
        })?;
        // One by one, so that a key of an unknown kind does not hide the others.
        let read = |entry: &Value| {
            let jwk = serde_json::from_value(entry.clone()).ok();
            (entry["kid"].as_str().map(str::to_owned), jwk.as_ref().and_then(Key::from_jwk))
        };
        let keys: Vec<_> = list.iter().map(read).collect();
        // An empty list is valid: the provider has withdrawn all of its keys.
        if !keys.is_empty() && keys.iter().all(|(_, key)| key.is_none()) {
            return Err(format!("the JWKS has no supported signing key: use {SUPPORTED}"));
        }
        Ok(Jwks(keys))
    }

    /// Whether a well-formed token fails verification, as it does after a key rotation.
    pub fn may_be_stale_for(&self, token: &Secret) -> bool {
        parse_token(&token.0).is_ok_and(|parsed| self.verify(&token.0, &parsed.header).is_err())
    }

    pub(super) fn verify(&self, token: &str, header: &Header) -> Result<(), String> {
        let (message, signature) = token.rsplit_once('.').unwrap_or_default();
        let signature = base64(signature).ok_or("the token's signature is not base64")?;
        let matches =
            |id: &Option<String>| header.kid.is_none() || id.is_none() || *id == header.kid;
        let keys: Vec<_> =
            self.0.iter().filter(|(id, _)| matches(id)).map(|(_, k)| k.as_ref()).collect();
        if keys.iter().flatten().any(|key| key.verifies(header.alg, message.as_bytes(), &signature))
        {
            Ok(())
        } else if keys.is_empty() {
            Err("the token's signing key is not in the identity provider's JWKS".into())
        } else if keys.iter().all(Option::is_none) {
            Err(format!("the token's key is not a supported signing key: use {SUPPORTED}"))
        } else {
            Err(format!(
                "the signature ({:?}) does not match the identity provider's key",
                header.alg
            ))
        }
    }
}
