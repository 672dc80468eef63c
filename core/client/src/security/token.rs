//! OAuth bearer tokens.

use std::time::{SystemTime, UNIX_EPOCH};
use wellhead_auth::bearer;
use wellhead_base::{Error, Result};

/// An OAuth token for SASL OAUTHBEARER. `expires_ms` is in milliseconds since the Unix epoch.
#[derive(Debug, Clone)]
pub struct Token {
    pub value: String,
    pub expires_ms: i64,
    pub extensions: Vec<(String, String)>,
}

pub(super) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_millis() as i64)
}
pub(super) fn now_s() -> i64 {
    now_ms() / 1000
}

/// A token without a signature, from librdkafka's `principal=NAME scope=... lifeSeconds=...`.
pub(super) fn unsigned(config: &str) -> Result<Token> {
    let get = |name: &str| {
        config
            .split([' ', ','])
            .find_map(|p| p.trim().strip_prefix(name)?.strip_prefix('=').map(str::to_owned))
    };
    let principal = get("principal")
        .ok_or_else(|| Error::invalid_arg("sasl.oauthbearer.config needs principal=NAME"))?;
    let now_s = now_s();
    let expires_s = now_s + get("lifeSeconds").and_then(|s| s.parse().ok()).unwrap_or(3600);
    let claim = get("principalClaimName").unwrap_or_else(|| "sub".into());
    Ok(Token {
        value: bearer::unsigned(&claim, &principal, get("scope").as_deref(), now_s, expires_s),
        expires_ms: expires_s * 1000,
        extensions: vec![],
    })
}
