//! Defences against other web sites: DNS rebinding, cross-site request forgery (CSRF), framing and
//! script injection. There are no cookies, so a browser never adds credentials by itself.

use hyper::header::{CONTENT_TYPE, HOST, HeaderMap, HeaderName, HeaderValue, ORIGIN};
use hyper::http::uri::Authority;
use std::net::IpAddr;

const RESPONSE_HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    // Keeps nginx from buffering live results.
    ("x-accel-buffering", "no"),
];

pub fn add_response_headers(headers: &mut HeaderMap) {
    for (name, value) in RESPONSE_HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// Accepts only names that another site cannot point at this machine.
pub fn check_host(headers: &HeaderMap, allowed: &[String]) -> Result<(), &'static str> {
    let is_ours = text(headers, HOST).parse::<Authority>().is_ok_and(|authority| {
        let host = authority.host();
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || host.eq_ignore_ascii_case("localhost")
            || allowed.iter().any(|name| name.eq_ignore_ascii_case(host))
    });
    is_ours.then_some(()).ok_or(
        "The console does not serve this host name. Use an IP address or localhost, or allow the \
         name with `serve --console-host NAME` or `console --host NAME`.",
    )
}

/// Another origin cannot send JSON without a CORS preflight, which the console never grants.
pub fn check_same_origin(headers: &HeaderMap) -> Result<(), &'static str> {
    let origin = text(headers, ORIGIN).split_once("://").map(|(_, authority)| authority);
    let is_same = origin.is_some_and(|origin| origin.eq_ignore_ascii_case(text(headers, HOST)));
    if headers.contains_key(ORIGIN) && !is_same {
        return Err("The Origin header differs from Host. A proxy must preserve the Host header.");
    }
    let is_json = text(headers, CONTENT_TYPE).split(';').next() == Some("application/json");
    is_json.then_some(()).ok_or("The content type must be application/json.")
}

/// A header's value, or "".
pub fn text(headers: &HeaderMap, name: HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or("")
}
