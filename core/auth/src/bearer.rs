//! SASL OAUTHBEARER (RFC 7628): the words around a token. Whether it is good, `jwt` knows.

use crate::Secret;
use data_encoding::BASE64URL_NOPAD;

const SEPARATOR: char = '\u{1}';
/// Longer tokens are nobody's.
const TOKEN_MAX: usize = 64 * 1024;
/// What the server answers to a token that it does not take; the client then ends the exchange.
pub const INVALID_TOKEN_CHALLENGE: &[u8] = br#"{"status":"invalid_token"}"#;
/// How a client ends it.
pub const ERROR_ACKNOWLEDGEMENT: &[u8] = b"\x01";

/// A client's words.
pub fn write(token: &str, extensions: &[(String, String)]) -> Vec<u8> {
    let mut out = format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}");
    for (name, value) in extensions {
        [name, "=", value].iter().for_each(|part| out.push_str(part));
        out.push(SEPARATOR);
    }
    out.push(SEPARATOR);
    out.into_bytes()
}

/// A token without a signature, for trying things out.
pub fn unsigned(
    subject_claim: &str,
    subject: &str,
    scope: Option<&str>,
    now_s: i64,
    expires_s: i64,
) -> String {
    // As JSON has them; a name that needs more is nobody's.
    let quoted = |text: &str| {
        format!(
            "\"{}\"",
            text.replace('\\', "\\\\").replace('"', "\\\"").replace(char::is_control, " ")
        )
    };
    let scope = scope.map_or_else(String::new, |s| format!(",\"scope\":{}", quoted(s)));
    let claims = format!(
        "{{\"iat\":{now_s},\"exp\":{expires_s},{}:{}{scope}}}",
        quoted(subject_claim),
        quoted(subject)
    );
    format!(
        "{}.{}.",
        BASE64URL_NOPAD.encode(br#"{"alg":"none"}"#),
        BASE64URL_NOPAD.encode(claims.as_bytes())
    )
}

/// What a token says, as JSON, when it is a JWT. Nothing is checked.
pub fn claims(token: &str) -> Option<Vec<u8>> {
    BASE64URL_NOPAD.decode(token.split('.').nth(1)?.trim_end_matches('=').as_bytes()).ok()
}

/// The token in a client's words.
pub fn read(bytes: &[u8]) -> Result<Secret, &'static str> {
    if bytes.len() > TOKEN_MAX {
        return Err("the token is too long");
    }
    let text = std::str::from_utf8(bytes).map_err(|_| "the words of OAUTHBEARER are no UTF-8")?;
    let (header, fields) =
        text.split_once(SEPARATOR).ok_or("the words of OAUTHBEARER lack a part")?;
    if !header.starts_with("n,") {
        return Err("channel binding is not served");
    }
    let auth =
        fields.split(SEPARATOR).find_map(|f| f.strip_prefix("auth=")).ok_or("there is no token")?;
    let (scheme, token) = auth.split_once(' ').ok_or("there is no token")?;
    if !scheme.eq_ignore_ascii_case("bearer") || token.trim().is_empty() {
        return Err("there is no token");
    }
    Ok(Secret(token.trim().to_owned()))
}
