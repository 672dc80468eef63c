//! Fetches OAuth 2.0 tokens with the client credentials or JWT bearer grant (KIP-768): librdkafka's
//! `sasl.oauthbearer.method=oidc` and Java's `OAuthBearerLoginCallbackHandler`.

use super::property_source::PropertySource;
use super::tls_config::read_trusted;
use super::token::{Token, now_ms};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::Mutex;
use wellhead_auth::{Secret, basic, bearer, jaas};
use wellhead_base::{Code, Error, Result};
use wellhead_net::http::{self, HttpEndpoint, HttpRequest, encoded};
use wellhead_net::task::Task;
use wellhead_net::tls::{self, ClientSettings};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
/// Used if neither the response nor the token has an expiry.
const DEFAULT_LIFETIME_MS: i64 = 300_000;

/// Fetches and caches a client's tokens.
#[derive(Debug)]
pub(super) struct Source {
    request: Arc<TokenRequest>,
    /// The current token and its refresh time.
    cached: Mutex<Option<(Token, i64)>>,
}

#[derive(Debug)]
struct TokenRequest {
    endpoint: Endpoint,
    redacted_url: String,
    authorization: Option<Secret>,
    scope: String,
    /// The file with the signed assertion, read for each request.
    assertion: Option<PathBuf>,
    extensions: Vec<(String, String)>,
    trusted: Option<tls::Client>,
}

#[derive(Debug)]
enum Endpoint {
    Http(HttpEndpoint),
    /// A file with the token, such as a projected service account token of Kubernetes.
    File(PathBuf),
}

impl Source {
    /// None if the application supplies tokens itself.
    pub fn read(
        props: &impl PropertySource,
        line: Option<&jaas::LoginModule>,
    ) -> Result<Option<Source>> {
        let Some(url) = props.non_empty(URL) else {
            if props.text("sasl.oauthbearer.method") != "oidc" {
                return Ok(None);
            }
            return match props.text("sasl.oauthbearer.metadata.authentication.type").as_str() {
                "none" => {
                    Err(Error::invalid_arg(format!("sasl.oauthbearer.method=oidc needs {URL}")))
                }
                kind => Err(unsupported(
                    format!("sasl.oauthbearer.metadata.authentication.type={kind}"),
                    "set tokens with oauth_cb",
                )),
            };
        };

        let endpoint = match http::file_path(&url) {
            Some(path) => Endpoint::File(path),
            None => Endpoint::Http(
                HttpEndpoint::parse(&url)
                    .map_err(|reason| Error::invalid_arg(format!("{URL}: {reason}")))?,
            ),
        };

        let of = |name: &str, option: &str| {
            props.non_empty(name).or_else(|| line?.get(option).map(str::to_owned))
        };
        let assertion = if props.text("sasl.oauthbearer.grant.type") == "client_credentials" {
            None
        } else {
            let file = props.non_empty("sasl.oauthbearer.assertion.file").map(PathBuf::from);
            Some(file.ok_or_else(|| {
                unsupported(
                    "signing an assertion".into(),
                    "sign it elsewhere, and set sasl.oauthbearer.assertion.file",
                )
            })?)
        };

        let id = of("sasl.oauthbearer.client.id", "clientId");
        let secret = of("sasl.oauthbearer.client.secret", "clientSecret").unwrap_or_default();
        if id.is_none() && assertion.is_none() && matches!(endpoint, Endpoint::Http(_)) {
            return Err(Error::invalid_arg(format!(
                "{URL} needs sasl.oauthbearer.client.id and sasl.oauthbearer.client.secret"
            )));
        }

        let given = props.text("sasl.oauthbearer.extensions");
        let pair = |p: &str| {
            p.trim().split_once('=').map(|(k, v)| (k.trim().to_owned(), v.trim().to_owned()))
        };
        let mut extensions = Vec::new();
        for one in given.split(',').filter(|p| !p.trim().is_empty()) {
            extensions.push(pair(one).ok_or_else(|| {
                Error::invalid_arg(
                    "sasl.oauthbearer.extensions must be comma-separated NAME=VALUE pairs",
                )
            })?);
        }
        extensions.extend(
            line.iter().flat_map(|l| l.extensions()).map(|(k, v)| (k.to_owned(), v.to_owned())),
        );

        let request = TokenRequest {
            endpoint,
            redacted_url: http::redact_url(&url),
            authorization: id.map(|id| Secret(basic::write(format!("{id}:{secret}").as_bytes()))),
            scope: of("sasl.oauthbearer.scope", "scope").unwrap_or_default(),
            assertion,
            extensions,
            trusted: trusted(props, line)?,
        };
        Ok(Some(Source { request: Arc::new(request), cached: Mutex::new(None) }))
    }

    /// Returns the cached token, or fetches one if a refresh is due.
    pub async fn token(&self) -> std::result::Result<Token, String> {
        // Concurrent connections share one request.
        let mut cached = self.cached.lock().await;
        let now_ms = now_ms();
        if let Some((token, _)) = cached.as_ref().filter(|(_, renew_ms)| now_ms < *renew_ms) {
            return Ok(token.clone());
        }
        let request = self.request.clone();
        let result = Task::spawn_blocking(&tokio::runtime::Handle::current(), move || {
            request.send(now_ms).map_err(|e| format!("no token from {}: {e}", request.redacted_url))
        })
        .await;
        let token = result.map_err(|e| e.to_string())??;
        // Like librdkafka, refresh after 80% of the lifetime.
        *cached = Some((token.clone(), now_ms + (token.expires_ms - now_ms) / 5 * 4));
        Ok(token)
    }
}

fn unsupported(what: String, instead: &str) -> Error {
    Error::new(Code::UNSUPPORTED_FEATURE, format!("{what} is not supported: {instead}"))
}

/// The TLS configuration for the provider, or None for the system trust store.
fn trusted(
    props: &impl PropertySource,
    line: Option<&jaas::LoginModule>,
) -> Result<Option<tls::Client>> {
    let bad = |name: &str, reason: String| Error::new(Code::SSL, format!("{name}: {reason}"));
    let authorities = if let Some(pem) = props.non_empty("https.ca.pem") {
        tls::read_ca_certificates(pem.as_bytes(), None).map_err(|e| bad("https.ca.pem", e))?
    } else if let Some(path) = props.non_empty("https.ca.location").filter(|l| l != "probe") {
        read_trusted(&path).map_err(|e| bad("https.ca.location", e))?
    } else if let Some(path) = line.and_then(|l| l.get("ssl.truststore.location")) {
        let password = line.and_then(|l| l.get("ssl.truststore.password"));
        let bytes = std::fs::read(path).map_err(|e| bad(path, e.to_string()))?;
        tls::read_ca_certificates(&bytes, password).map_err(|e| bad(path, e))?
    } else {
        return Ok(None);
    };
    let settings =
        ClientSettings { ca_certificates: Some(authorities), ..ClientSettings::default() };
    tls::Client::new(&settings).map(Some).map_err(|e| bad("https.ca.location", e))
}

impl TokenRequest {
    fn send(&self, now_ms: i64) -> std::result::Result<Token, String> {
        let url = match &self.endpoint {
            Endpoint::Http(url) => url,
            Endpoint::File(path) => {
                let token = std::fs::read_to_string(path).map_err(|e| e.to_string())?;
                let body = serde_json::json!({ "access_token": token.trim() }).to_string().into();
                return read(&http::HttpResponse { status: 200, body }, now_ms, &self.extensions);
            }
        };
        let mut form = match &self.assertion {
            None => "grant_type=client_credentials".to_owned(),
            Some(path) => {
                let statement = std::fs::read_to_string(path)
                    .map_err(|e| format!("{}: {e}", path.display()))?;
                let kind = encoded("urn:ietf:params:oauth:grant-type:jwt-bearer");
                format!("grant_type={kind}&assertion={}", encoded(statement.trim()))
            }
        };
        if !self.scope.is_empty() {
            form.extend(["&scope=", &encoded(&self.scope)]);
        }
        let mut headers = vec![
            ("Accept", "application/json"),
            ("Content-Type", "application/x-www-form-urlencoded"),
        ];
        headers.extend(self.authorization.as_ref().map(|l| ("Authorization", l.0.as_str())));
        let response = url.request(
            &HttpRequest { method: "POST", path: "", headers: &headers, body: &form },
            self.trusted.as_ref(),
        )?;
        read(&response, now_ms, &self.extensions)
    }
}

/// Parses a token response. Errors quote the provider's message but never a token.
fn read(
    response: &http::HttpResponse,
    now_ms: i64,
    extensions: &[(String, String)],
) -> std::result::Result<Token, String> {
    let result: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let text = |name: &str| result.get(name).and_then(serde_json::Value::as_str);
    if response.status / 100 != 2 {
        let reason = [text("error"), text("error_description")]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(": ");
        let reason: String = reason.chars().filter(|c| !c.is_control()).take(300).collect();
        return Err(format!("HTTP {} {reason}", response.status).trim_end().to_owned());
    }
    let value = text("access_token")
        .or_else(|| text("id_token"))
        .filter(|t| !t.is_empty())
        .ok_or("the response has no access_token")?;
    let claims: serde_json::Value =
        bearer::claims(value).and_then(|c| serde_json::from_slice(&c).ok()).unwrap_or_default();
    let ms = |v: Option<&serde_json::Value>| {
        v?.as_f64().filter(|s| s.is_finite()).map(|s| (s * 1000.0) as i64)
    };
    let life_ms = ms(result.get("expires_in"))
        .or_else(|| ms(claims.get("exp")).map(|at| at - now_ms))
        .unwrap_or(DEFAULT_LIFETIME_MS);
    if life_ms <= 0 {
        return Err("the returned token has expired: compare the clocks".into());
    }
    Ok(Token {
        value: value.to_owned(),
        expires_ms: now_ms.saturating_add(life_ms),
        extensions: extensions.to_vec(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_endpoint_responses_are_parsed() {
        let response = |status, body: &str| {
            read(&http::HttpResponse { status, body: body.into() }, 1_000_000, &[])
                .map(|t| (t.value, t.expires_ms))
        };
        assert_eq!(
            response(200, r#"{"access_token":"a","expires_in":60}"#),
            Ok(("a".into(), 1_060_000))
        );
        // The token says it itself: {"exp":2000}.
        assert_eq!(
            response(200, r#"{"access_token":"e30.eyJleHAiOjIwMDB9.x"}"#).map(|t| t.1),
            Ok(2_000_000)
        );
        assert_eq!(response(200, r#"{"access_token":"opaque"}"#).map(|t| t.1), Ok(1_300_000));
        for (status, body, says) in [
            (
                401,
                r#"{"error":"invalid_client","error_description":"no such client"}"#,
                "HTTP 401 invalid_client: no such client",
            ),
            (502, "<html>", "HTTP 502"),
            (200, "<html>", "the response has no access_token"),
            (
                200,
                r#"{"access_token":"a","expires_in":0}"#,
                "the returned token has expired: compare the clocks",
            ),
        ] {
            assert_eq!(response(status, body), Err(says.into()), "{body}");
        }
    }
}
