//! Client security: SASL authentication (Kafka's `SaslClientAuthenticator`), with TLS settings in
//! `tls_config` and token retrieval in `oidc`. The mechanisms themselves are in the `auth` crate.

#[cfg(feature = "tls")]
mod oidc;
mod property_source;
mod tls_config;
mod token;

pub(crate) use property_source::PropertySource;
pub(crate) use tls_config::tls_client;
pub use token::Token;

#[cfg(feature = "tls")]
use oidc::Source;
use parking_lot::RwLock;
use std::sync::Arc;
use std::time::Duration;
use token::{now_s, unsigned};
use tokio::sync::watch;
use wellhead_auth::{Secret, bearer, jaas, plain, scram};
use wellhead_base::{Code, Error, Result};
use wellhead_net::task::Task;
use wellhead_net::{Connection, NetError};
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use wellhead_wire::{Message, Request};

/// How long a new connection waits for the application's first token.
const FIRST_TOKEN_TIMEOUT: Duration = Duration::from_secs(5);

/// A client's SASL mechanism and credentials. Clones of a client share it, including updates.
#[derive(Debug)]
pub(crate) struct SaslAuthenticator {
    mechanism: Mechanism,
    user: RwLock<(String, Secret)>,
    /// The user is a delegation token's id.
    by_token: bool,
    token: watch::Sender<Option<Token>>,
    /// Fetches tokens, unless the application supplies them.
    provider: Option<Source>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mechanism {
    Plain,
    Scram(scram::Mechanism),
    Bearer,
}

/// Without the feature `tls`, tokens cannot be fetched: that would send secrets in plaintext.
#[cfg(not(feature = "tls"))]
#[derive(Debug)]
enum Source {}
#[cfg(not(feature = "tls"))]
impl Source {
    fn read(props: &impl PropertySource, _: Option<&jaas::LoginModule>) -> Result<Option<Source>> {
        match props.non_empty("sasl.oauthbearer.token.endpoint.url") {
            None => Ok(None),
            Some(_) => Err(Error::new(
                Code::UNSUPPORTED_FEATURE,
                "fetching OAuth tokens needs the feature `tls` of the crate wellhead",
            )),
        }
    }
    #[allow(clippy::unused_async)]
    async fn token(&self) -> std::result::Result<Token, String> {
        match *self {}
    }
}

impl Mechanism {
    fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::Scram(m) => m.name(),
            Mechanism::Bearer => "OAUTHBEARER",
        }
    }
}

impl SaslAuthenticator {
    /// None unless `security.protocol` uses SASL.
    pub fn read(props: &impl PropertySource) -> Result<Option<Arc<SaslAuthenticator>>> {
        if !props.text("security.protocol").starts_with("sasl") {
            return Ok(None);
        }

        let line = props.non_empty("sasl.jaas.config").map(|l| jaas::parse(&l)).transpose();
        let line = line.map_err(|e| Error::invalid_arg(format!("sasl.jaas.config: {e}")))?;
        let of = |name: &str, option: &str| {
            props.non_empty(name).or_else(|| line.as_ref()?.get(option).map(str::to_owned))
        };

        let requested = props.text("sasl.mechanisms").to_ascii_uppercase();
        let mechanism = match requested.as_str() {
            "PLAIN" => Mechanism::Plain,
            "OAUTHBEARER" => Mechanism::Bearer,
            other => match scram::Mechanism::from_name(other) {
                Some(m) => Mechanism::Scram(m),
                None => {
                    let known = wellhead_auth::MECHANISMS.join(", ");
                    let reason =
                        format!("sasl.mechanism={requested} is not supported: set one of {known}");
                    return Err(Error::new(Code::UNSUPPORTED_FEATURE, reason));
                }
            },
        };

        let user = (
            of("sasl.username", "username").unwrap_or_default(),
            of("sasl.password", "password").unwrap_or_default(),
        );
        if mechanism != Mechanism::Bearer && (user.0.is_empty() || user.1.is_empty()) {
            return Err(Error::invalid_arg(format!(
                "sasl.mechanism={requested} needs sasl.username and sasl.password"
            )));
        }

        let token = (mechanism == Mechanism::Bearer
            && props.text("enable.sasl.oauthbearer.unsecure.jwt") == "true")
            .then(|| unsigned(&props.text("sasl.oauthbearer.config")))
            .transpose()?;
        let provider = match mechanism {
            Mechanism::Bearer if token.is_none() => Source::read(props, line.as_ref())?,
            _ => None,
        };

        let by_token = line
            .as_ref()
            .and_then(|l| l.get("tokenauth"))
            .is_some_and(|t| t.eq_ignore_ascii_case("true"));
        let user = RwLock::new((user.0, Secret(user.1)));
        Ok(Some(Arc::new(SaslAuthenticator {
            mechanism,
            user,
            by_token,
            token: watch::Sender::new(token),
            provider,
        })))
    }

    /// Applies to future connections.
    pub fn set_credentials(&self, user: &str, password: &str) {
        *self.user.write() = (user.to_owned(), Secret(password.to_owned()));
    }
    /// Returns false unless the mechanism is OAUTHBEARER. An empty token, from a failed refresh,
    /// keeps the previous one.
    pub fn set_token(&self, token: Token) -> Result<bool> {
        if self.mechanism != Mechanism::Bearer {
            return Ok(false);
        }
        if self.provider.is_some() {
            return Err(Error::new(
                Code::STATE,
                "this client gets its tokens from sasl.oauthbearer.token.endpoint.url",
            ));
        }
        if !token.value.is_empty() {
            if token.expires_ms / 1000 <= now_s() {
                return Err(Error::invalid_arg(format!(
                    "the token has expired (at {} ms since the Unix epoch)",
                    token.expires_ms
                )));
            }
            self.token.send_replace(Some(token));
        }
        Ok(true)
    }

    /// The user name and password as a header of HTTP Basic authentication.
    pub fn basic_header(&self) -> String {
        let (user, password) = &*self.user.read();
        wellhead_auth::basic::write(format!("{user}:{}", password.0).as_bytes())
    }

    /// The current token. Waits if the application has not supplied one yet.
    pub async fn token(&self) -> std::result::Result<Token, NetError> {
        if let Some(provider) = &self.provider {
            return provider.token().await.map_err(NetError::Login);
        }
        let mut given = self.token.subscribe();
        let found =
            tokio::time::timeout(FIRST_TOKEN_TIMEOUT, given.wait_for(Option::is_some)).await;
        let found = found.ok().and_then(|f| f.ok()?.clone());
        found.ok_or_else(|| {
            NetError::Login(
                "sasl.mechanism=OAUTHBEARER, but the application has set no token".into(),
            )
        })
    }

    /// Authenticates a connection that has no requests in flight. Returns the session lifetime, if
    /// limited.
    pub async fn authenticate(
        &self,
        connection: &Connection,
        client_id: &str,
        mut id: impl FnMut() -> i32,
    ) -> std::result::Result<Option<Duration>, NetError> {
        let name = self.mechanism.name();
        let token =
            if self.mechanism == Mechanism::Bearer { Some(self.token().await?) } else { None };

        let handshake = round_trip(
            connection,
            client_id,
            id(),
            &SaslHandshakeRequest { mechanism: name.into() },
            1,
        )
        .await?;
        check_handshake(name, &handshake)?;

        let (user, password) = self.user.read().clone();
        let last = match self.mechanism {
            Mechanism::Plain => {
                sasl_authenticate(connection, client_id, id(), plain::write(&user, &password.0))
                    .await?
            }

            Mechanism::Scram(m) => {
                let mut random = [0; 24];
                getrandom::fill(&mut random).map_err(|e| {
                    NetError::Login(format!(
                        "cannot get random bytes from the operating system: {e}"
                    ))
                })?;
                let begin = if self.by_token {
                    scram::Client::begin_by_token
                } else {
                    scram::Client::begin
                };
                let (mut exchange, first) = begin(m, &user, &password.0, &random);
                let response = sasl_authenticate(connection, client_id, id(), first).await?;

                // PBKDF2 takes milliseconds, and would block other tasks.
                let proven = Task::spawn_blocking(&tokio::runtime::Handle::current(), move || {
                    exchange.prove(&response.auth_bytes).map(|proof| (exchange, proof))
                })
                .await;
                let (exchange, proof) =
                    proven.map_err(|e| NetError::Login(e.to_string()))?.map_err(NetError::Login)?;
                let response = sasl_authenticate(connection, client_id, id(), proof).await?;
                exchange.finish(&response.auth_bytes).map_err(NetError::Login)?;
                response
            }

            Mechanism::Bearer => {
                let token =
                    token.ok_or_else(|| NetError::Login("there is no OAuth token".into()))?;
                let response = sasl_authenticate(
                    connection,
                    client_id,
                    id(),
                    bearer::write(&token.value, &token.extensions),
                )
                .await?;
                if !response.auth_bytes.is_empty() {
                    // RFC 7628 requires acknowledging the error. The broker's log has the reason.
                    let _ = sasl_authenticate(
                        connection,
                        client_id,
                        id(),
                        bearer::ERROR_ACKNOWLEDGEMENT.to_vec(),
                    )
                    .await?;
                    return Err(NetError::Login("the broker rejected the OAuth token".into()));
                }
                response
            }
        };

        Ok(u64::try_from(last.session_lifetime_ms)
            .ok()
            .filter(|ms| *ms > 0)
            .map(Duration::from_millis))
    }
}

/// Fails unless the broker has enabled the mechanism.
fn check_handshake(
    name: &str,
    handshake: &SaslHandshakeResponse,
) -> std::result::Result<(), NetError> {
    let reason = match Code(handshake.error_code) {
        Code::NO_ERROR => return Ok(()),
        Code::UNSUPPORTED_SASL_MECHANISM => {
            let known: Vec<String> =
                handshake.mechanisms.iter().take(10).map(|m| sanitize(m)).collect();
            format!(
                "the broker has not enabled sasl.mechanism={name}: use one of {}",
                known.join(", ")
            )
        }
        Code::ILLEGAL_SASL_STATE => return Err(NetError::listener_without_sasl()),
        code => format!("the broker rejected the SASL handshake: {}", code.description()),
    };
    Err(NetError::Login(reason))
}

async fn sasl_authenticate(
    connection: &Connection,
    client_id: &str,
    id: i32,
    auth_bytes: Vec<u8>,
) -> std::result::Result<SaslAuthenticateResponse, NetError> {
    let answer = round_trip(
        connection,
        client_id,
        id,
        &SaslAuthenticateRequest { auth_bytes: auth_bytes.into() },
        2,
    )
    .await?;
    if answer.error_code != 0 {
        let reason = answer.error_message.filter(|m| !m.is_empty());
        return Err(NetError::Login(sanitize(
            &reason.unwrap_or_else(|| Code(answer.error_code).description().to_owned()),
        )));
    }
    Ok(answer)
}

async fn round_trip<R: Request>(
    connection: &Connection,
    client_id: &str,
    id: i32,
    request: &R,
    version: i16,
) -> std::result::Result<R::Response, NetError> {
    let bad = |e: String| NetError::BadFrame(format!("{}: {e}", <R::Response as Message>::NAME));
    let frame =
        encode_request(request, version, id, Some(client_id)).map_err(|e| bad(e.to_string()))?;
    let answer = connection.call(vec![frame]).await?;
    decode_response::<R::Response>(&answer, version).map(|(_, m)| m).map_err(|e| bad(e.to_string()))
}

/// Limits text from an unauthenticated broker to one short line.
fn sanitize(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(300).collect()
}
