//! SASL OAUTHBEARER messages (RFC 7628). The token itself is validated in `jwt`.

use crate::Secret;
use data_encoding::BASE64URL_NOPAD;

const SEPARATOR: char = '\u{1}';
/// The size limit of a client message, in bytes.
const TOKEN_MAX: usize = 64 * 1024;
/// The server's response to a rejected token.
pub const INVALID_TOKEN_CHALLENGE: &[u8] = br#"{"status":"invalid_token"}"#;
/// The client's reply to that response, which ends the exchange.
pub const ERROR_ACKNOWLEDGEMENT: &[u8] = b"\x01";

/// Encodes the client's initial response.
pub fn write(token: &str, extensions: &[(String, String)]) -> Vec<u8> {
    let mut out = format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}");
    for (name, value) in extensions {
        [name, "=", value].iter().for_each(|part| out.push_str(part));
        out.push(SEPARATOR);
    }
    out.push(SEPARATOR);
    out.into_bytes()
}

/// Creates an unsigned JWT, for development only.
pub fn unsigned(
    subject_claim: &str,
    subject: &str,
    scope: Option<&str>,
    now_s: i64,
    expires_s: i64,
) -> String {
    // Minimal JSON quoting: valid names contain no control characters.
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

/// The claims of a JWT as JSON, without verification.
pub fn claims(token: &str) -> Option<Vec<u8>> {
    BASE64URL_NOPAD.decode(token.split('.').nth(1)?.trim_end_matches('=').as_bytes()).ok()
}

/// Extracts the token from the client's initial response.
pub fn read(bytes: &[u8]) -> Result<Secret, &'static str> {
    if bytes.len() > TOKEN_MAX {
        return Err("the token is too long");
    }
    let text =
        std::str::from_utf8(bytes).map_err(|_| "the OAUTHBEARER message is not valid UTF-8")?;
    let (header, fields) =
        text.split_once(SEPARATOR).ok_or("the OAUTHBEARER message is incomplete")?;
    if !header.starts_with("n,") {
        return Err("channel binding is not supported");
    }
    let auth = fields
        .split(SEPARATOR)
        .find_map(|f| f.strip_prefix("auth="))
        .ok_or("the message has no bearer token")?;
    let (scheme, token) = auth.split_once(' ').ok_or("the message has no bearer token")?;
    if !scheme.eq_ignore_ascii_case("bearer") || token.trim().is_empty() {
        return Err("the message has no bearer token");
    }
    Ok(Secret(token.trim().to_owned()))
}
