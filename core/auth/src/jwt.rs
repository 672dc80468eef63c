//! Validation of OAUTHBEARER tokens (JWT): signature, lifetime, issuer, audience and scope.

mod keys;

pub use keys::Jwks;

use crate::Secret;
use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::{AlgorithmFamily, TokenData};
use serde_json::Value;

/// The expected audience that accepts every token.
pub const ANY_AUDIENCE: &str = "*";

/// The required claims, from Kafka's `sasl.oauthbearer.*` properties.
#[derive(Debug, Clone)]
pub struct ValidationRules {
    /// `aud` must contain one of these. If there is none, a token must have no audience.
    pub audience: Vec<String>,
    pub issuer: Option<String>,
    pub skew_s: i64,
    pub subject_claim: String,
    pub scope_claim: String,
    /// Every one of them must be in the token.
    pub scope: Vec<String>,
}

impl Default for ValidationRules {
    fn default() -> Self {
        let text = str::to_owned;
        Self {
            audience: vec![],
            issuer: None,
            skew_s: 30,
            subject_claim: text("sub"),
            scope_claim: text("scope"),
            scope: vec![],
        }
    }
}

/// The subject and expiry time of a valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatedToken {
    pub subject: String,
    pub expires_s: i64,
}

/// Accepts padding and either alphabet, as providers use all of them.
fn base64(text: &str) -> Option<Vec<u8>> {
    let text = text.trim_end_matches('=').replace('+', "-").replace('/', "_");
    BASE64URL_NOPAD.decode(text.as_bytes()).ok()
}

/// Parses a token without verifying it.
fn parse_token(token: &str) -> Result<TokenData<Value>, String> {
    match jsonwebtoken::dangerous::insecure_decode(token.replace('=', "")) {
        Ok(parsed) if parsed.header.crit.is_some() => {
            Err("the token needs header extensions (crit), which are not supported".into())
        }
        Ok(parsed) if parsed.header.alg.family() != AlgorithmFamily::Hmac => Ok(parsed),
        _ if token.ends_with('.') => Err("the token has no signature".into()),
        _ if token.split('.').count() != 3 => {
            Err("the token is not a signed JWT: turn off opaque \
            or encrypted access tokens at the identity provider"
                .into())
        }
        _ => Err("the token is malformed or uses an unsupported algorithm (ES512, HS*): have the \
            identity provider sign with RS*, PS*, ES256, ES384 or EdDSA"
            .into()),
    }
}

/// The values of a claim that is a string or a list of strings.
fn strings(claim: &Value) -> Vec<&str> {
    let values = claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice);
    values.iter().filter_map(Value::as_str).collect()
}

/// RFC 7519, 4.1.3: a recipient that is not among a token's audiences must reject it.
fn check_audience(claim: &Value, expected: &[String]) -> Result<(), String> {
    let found = strings(claim);
    let accepted = |name: &String| name == ANY_AUDIENCE || found.contains(&name.as_str());
    match expected {
        [] if claim.is_null() => Ok(()),
        [] => Err(format!(
            "the token is for {claim}, but sasl.oauthbearer.expected.audience is not set"
        )),
        _ if expected.iter().any(accepted) => Ok(()),
        _ => {
            Err(format!("the token is not for {}: its audience is {claim}", expected.join(" or ")))
        }
    }
}

/// Validates a token. The error is for the operator's log and quotes only verified claims.
pub fn check(
    token: &Secret,
    keys: &Jwks,
    rules: &ValidationRules,
    now_s: i64,
) -> Result<ValidatedToken, String> {
    let TokenData { header, claims } = parse_token(&token.0)?;
    keys.verify(&token.0, &header)?;

    let number = |name: &str| claims.get(name).and_then(|v| v.as_f64()).map(|n| n as i64);
    let expires_s = number("exp").ok_or("the token has no expiry time (exp)")?;
    if now_s >= expires_s.saturating_add(rules.skew_s) {
        return Err(format!("the token expired {} s ago", now_s.saturating_sub(expires_s)));
    }
    for name in ["nbf", "iat"] {
        if !claims[name].is_null() && number(name).is_none() {
            return Err(format!("the token's {name} is not a number"));
        }
        if number(name).is_some_and(|from| from > now_s.saturating_add(rules.skew_s)) {
            return Err(format!(
                "the token is not valid yet ({name}): compare the clocks of this node and the \
                 identity provider"
            ));
        }
    }

    if let Some(issuer) = &rules.issuer
        && claims.get("iss").and_then(Value::as_str) != Some(issuer)
    {
        return Err(format!("the token is not from the issuer {issuer}"));
    }
    check_audience(&claims["aud"], &rules.audience)?;

    let scope: Vec<_> =
        strings(&claims[&rules.scope_claim]).into_iter().flat_map(str::split_whitespace).collect();
    if let Some(lacking) = rules.scope.iter().find(|s| !scope.contains(&s.as_str())) {
        return Err(format!("the token lacks the scope {lacking}"));
    }

    let subject =
        claims.get(&rules.subject_claim).and_then(Value::as_str).filter(|s| !s.is_empty());
    let subject = subject
        .ok_or_else(|| format!("the token has no subject claim ({})", rules.subject_claim))?;
    Ok(ValidatedToken { subject: subject.to_owned(), expires_s })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bearer::{read, unsigned, write};
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
    use serde_json::json;

    fn encoded(v: &Value) -> String {
        BASE64URL_NOPAD.encode(v.to_string().as_bytes())
    }

    /// An identity provider of one key.
    struct Provider(EcdsaKeyPair, SystemRandom);
    impl Provider {
        fn new() -> Provider {
            let random = SystemRandom::new();
            let key =
                EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
            Provider(
                EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key.as_ref(), &random)
                    .unwrap(),
                random,
            )
        }
        fn keys(&self) -> Jwks {
            let point = self.0.public_key().as_ref();
            let part = |r: std::ops::Range<usize>| BASE64URL_NOPAD.encode(&point[r]);
            let key = json!({
                "kty": "EC", "crv": "P-256", "kid": "k", "x": part(1..33), "y": part(33..65)
            });
            Jwks::parse(json!({ "keys": [{ "kty": "oct" }, key] }).to_string().as_bytes()).unwrap()
        }
        fn sign(&self, header: Value, claims: Value) -> Secret {
            let signed = format!("{}.{}", encoded(&header), encoded(&claims));
            let signature = self.0.sign(&self.1, signed.as_bytes()).unwrap();
            Secret(format!("{signed}.{}", BASE64URL_NOPAD.encode(signature.as_ref())))
        }
    }

    #[test]
    fn a_token_with_an_audience_needs_an_expected_one() {
        let provider = Provider::new();
        let accepts = |expected: &[&str], aud: Value| {
            let claims = json!({ "sub": "ann", "exp": 1000, "aud": aud });
            let rules = ValidationRules {
                audience: expected.iter().map(|&a| a.into()).collect(),
                ..ValidationRules::default()
            };
            check(&provider.sign(json!({ "alg": "ES256" }), claims), &provider.keys(), &rules, 950)
                .is_ok()
        };
        assert!(accepts(&[], Value::Null) && accepts(&["*"], json!("payroll")));
        assert!(accepts(&["my app"], json!("my app")));
        for aud in [json!("payroll"), json!(["payroll"]), json!(7), json!("*")] {
            assert!(!accepts(&[], aud.clone()) && !accepts(&["kafka"], aud));
        }
    }

    #[test]
    fn keys_and_algorithms_work_or_are_named() {
        let pair = ring::signature::Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        let x = data_encoding::BASE64.encode(pair.public_key().as_ref());
        let jwks = json!({ "keys": [
            { "kty": "RSA", "kid": "short", "n": "AQAB", "e": "AQAB" },
            { "kty": "OKP", "kid": "ed", "crv": "Ed25519", "x": x, "alg": "Ed25519" },
        ] });
        let keys = Jwks::parse(jwks.to_string().as_bytes()).unwrap();
        let verdict = |header: Value| {
            let claims = json!({ "sub": "ann", "exp": 1000 });
            let message = format!("{}.{}", encoded(&header), encoded(&claims));
            let signature = data_encoding::BASE64URL.encode(pair.sign(message.as_bytes()).as_ref());
            check(
                &Secret(format!("{message}.{signature}")),
                &keys,
                &ValidationRules::default(),
                950,
            )
        };
        verdict(json!({ "alg": "EdDSA", "kid": "ed", "ver": 1 })).unwrap();
        for (header, expected) in [
            (json!({ "alg": "RS256", "kid": "short" }), "2048 to 8192 bits"),
            (json!({ "alg": "RS256", "kid": "ed" }), "signature (RS256)"),
            (json!({ "alg": "ES512" }), "unsupported algorithm"),
            (json!({ "alg": "HS256" }), "unsupported algorithm"),
            (json!({ "alg": "none" }), "unsupported algorithm"),
            (json!({ "alg": "EdDSA", "crit": ["b64"] }), "crit"),
        ] {
            assert!(verdict(header).unwrap_err().contains(expected), "{expected}");
        }
        assert!(Jwks::parse(br#"{"jwks_uri":"/certs"}"#).unwrap_err().contains("/certs"));
    }

    #[test]
    fn a_token_counts_when_all_of_it_is_right() {
        let provider = Provider::new();
        let keys = provider.keys();
        let rules = ValidationRules {
            audience: vec!["a".into()],
            issuer: Some("i".into()),
            scope: vec!["read".into()],
            ..ValidationRules::default()
        };
        let claims = json!({
            "sub": "ann", "exp": 1000, "iat": 900, "iss": "i", "aud": ["b", "a"],
            "scope": "write read"
        });
        let es256 = json!({ "alg": "ES256", "kid": "k" });

        let with = |name: &str, value: Value| {
            let mut claims = claims.clone();
            claims[name] = value;
            check(&provider.sign(es256.clone(), claims), &keys, &rules, 950).unwrap_err()
        };

        let token = provider.sign(es256.clone(), claims.clone());
        assert_eq!(
            check(&token, &keys, &rules, 950),
            Ok(ValidatedToken { subject: "ann".into(), expires_s: 1000 })
        );
        assert_eq!(
            read(&write(&token.0, &[("logicalCluster".into(), "lkc".into())])).unwrap(),
            token
        );

        for (name, value, part) in [
            ("exp", 900.into(), "expired"),
            ("exp", Value::Null, "no expiry time"),
            ("nbf", 2000.into(), "not valid yet"),
            ("iss", "j".into(), "issuer i"),
            ("aud", "c".into(), "not for a"),
            ("aud", "not a".into(), "not for a"),
            ("aud", Value::Null, "not for a"),
            ("nbf", "2000".into(), "not a number"),
            ("exp", (-1e30).into(), "expired"),
            ("scope", "write".into(), "scope read"),
            ("sub", "".into(), "no subject claim"),
        ] {
            let message = with(name, value);
            assert!(message.contains(part), "{message}");
        }

        let other = Provider::new().sign(es256, claims.clone());
        assert!(check(&other, &keys, &rules, 950).unwrap_err().contains("signature"));
        let plain = Secret(unsigned("sub", "an\\n\"", Some("read"), 900, 1000));
        assert!(check(&plain, &keys, &rules, 950).unwrap_err().contains("no signature"));

        let (signed, _) = token.0.rsplit_once('.').unwrap();
        for bad in ["", "a.b.c", &format!("{signed}."), &format!("{signed}.AAAA"), signed] {
            assert!(check(&Secret(bad.into()), &keys, &rules, 950).is_err(), "{bad}");
        }

        for bad in [
            &b""[..],
            b"n,,\x01\x01",
            b"n,,\x01auth=Basic x\x01\x01",
            b"p=x,,\x01auth=Bearer x\x01\x01",
        ] {
            assert!(read(bad).is_err(), "{bad:?}");
        }
    }
}
