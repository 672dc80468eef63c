//! A listener's identity provider: loads its signing keys from a file or a URL, and reloads them
//! when they rotate. `auth::jwt` validates the tokens.

use super::files::{PropertyResult, modified, read_file};
use parking_lot::{Mutex, RwLock};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use wellhead_auth::jwt::{self, Jwks, ValidationRules};
use wellhead_auth::{Secret, jaas};
use wellhead_net::http::{self, HttpEndpoint, HttpRequest};
use wellhead_net::task::Task;
use wellhead_net::tls;

const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// The shortest time between two reloads that tokens cause.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// How long an authentication waits for such a reload.
const RELOAD_WAIT: Duration = Duration::from_secs(10);

pub struct OAuthValidator {
    terms: ValidationRules,
    keys: Arc<KeyCache>,
    /// When the last such reload began. Locked while it runs, so that clients share one.
    reloaded: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

struct KeyCache {
    known: RwLock<Arc<Jwks>>,
    source: KeySource,
    /// Prevents logging the same error twice.
    last_error: Mutex<Option<String>>,
}

enum KeySource {
    /// With the file's time when it was last read.
    File(PathBuf, Mutex<Option<SystemTime>>),
    Url {
        place: HttpEndpoint,
        trusted: Option<tls::Client>,
        display_url: String,
        refresh_interval: Duration,
        last: Mutex<Option<Instant>>,
    },
}

impl OAuthValidator {
    pub(super) fn new(
        of: &dyn Fn(&str, &'static str) -> String,
        list: &dyn Fn(&'static str) -> Vec<String>,
    ) -> PropertyResult<OAuthValidator> {
        let url = of("", URL);
        let terms = ValidationRules {
            audience: list("sasl.oauthbearer.expected.audience"),
            issuer: Some(of("", "sasl.oauthbearer.expected.issuer")).filter(|i| !i.is_empty()),
            skew_s: of("", "sasl.oauthbearer.clock.skew.seconds").parse().unwrap_or(30),
            subject_claim: of("", "sasl.oauthbearer.sub.claim.name"),
            scope_claim: of("", "sasl.oauthbearer.scope.claim.name"),
            ..ValidationRules::default()
        };

        if terms.audience.is_empty() {
            tracing::warn!(
                "sasl.oauthbearer.expected.audience is not set, so every token that has an \
                 audience (aud) is rejected"
            );
        } else if terms.audience.iter().any(|a| a == jwt::ANY_AUDIENCE) {
            tracing::warn!(
                "sasl.oauthbearer.expected.audience=* accepts tokens for other applications"
            );
        }

        let bearer = |known: Jwks, source: KeySource| OAuthValidator {
            terms,
            keys: Arc::new(KeyCache {
                known: RwLock::new(Arc::new(known)),
                source,
                last_error: Mutex::new(None),
            }),
            reloaded: Arc::default(),
        };

        if url.is_empty() {
            return Err((
                URL,
                "OAUTHBEARER needs the identity provider's keys: set the JWKS URL, or \
                 file:///PATH for a local copy"
                    .into(),
            ));
        }

        if let Some(path) =
            http::file_path(&url).or_else(|| (!url.contains("://")).then(|| url.clone().into()))
        {
            let path = wellhead_base::paths::resolve(path);
            let time = Mutex::new(modified(&path));
            let keys = read_file(&path)
                .and_then(|text| Jwks::parse(&text).map_err(|e| format!("{}: {e}", path.display())))
                .map_err(|e| (URL, e))?;
            return Ok(bearer(keys, KeySource::File(path, time)));
        }

        let place = HttpEndpoint::parse(&url).map_err(|reason| (URL, reason.to_owned()))?;
        let refresh_interval = of("", "sasl.oauthbearer.jwks.endpoint.refresh.ms")
            .parse()
            .map_or(Duration::from_secs(3600), Duration::from_millis);
        let display_url = http::redact_url(&url);
        if place.is_plain() {
            tracing::warn!(
                "{URL}: {display_url} is unencrypted, so an attacker on the network can forge \
                 tokens; use https://"
            );
        }

        let trusted = truststore(&of("OAUTHBEARER", "sasl.jaas.config"))
            .map_err(|e| ("sasl.jaas.config", e))?;
        let new = bearer(
            Jwks::default(),
            KeySource::Url {
                place,
                trusted,
                display_url,
                refresh_interval,
                last: Mutex::new(None),
            },
        );

        // An unreachable provider must not prevent startup.
        new.refresh("sasl.oauthbearer");
        Ok(new)
    }

    /// Validates a token with the keys at hand. The error is for the operator's log.
    pub fn check(&self, token: &Secret, now_s: i64) -> Result<jwt::ValidatedToken, String> {
        let keys = self.keys.known.read().clone();
        jwt::check(token, &keys, &self.terms, now_s)
    }

    /// Validates a token. If no known key signed it, reloads the keys and tries again.
    pub async fn verify(&self, token: &Secret, now_s: i64) -> Result<jwt::ValidatedToken, String> {
        let (arrived, keys) = (Instant::now(), self.keys.known.read().clone());
        let checked = jwt::check(token, &keys, &self.terms, now_s);
        if checked.is_ok() || !keys.may_be_stale_for(token) {
            return checked;
        }
        let reload = async {
            let mut last = self.reloaded.clone().lock_owned().await;
            match *last {
                Some(at) if at > arrived => return,
                Some(at) => tokio::time::sleep(RELOAD_INTERVAL.saturating_sub(at.elapsed())).await,
                None => {}
            }
            let keys = self.keys.clone();
            let _ = Task::spawn_blocking(&tokio::runtime::Handle::current(), move || {
                *last = Some(Instant::now());
                keys.reload("sasl.oauthbearer", true);
            })
            .await;
        };
        let _ = tokio::time::timeout(RELOAD_WAIT, reload).await;
        self.check(token, now_s)
    }

    /// Reloads the keys if their file changed or the refresh interval has passed. Blocks.
    pub(crate) fn refresh(&self, listener: &str) {
        self.keys.reload(listener, false);
    }
}

/// The CAs of the JWKS endpoint, from options of the JAAS line as in Kafka.
fn truststore(line: &str) -> Result<Option<tls::Client>, String> {
    if !line.contains("ssl.truststore.location") {
        return Ok(None);
    }
    let module = jaas::parse(line)?;
    let path = module.get("ssl.truststore.location").unwrap_or_default();
    let found = tls::read_ca_certificates(
        &read_file(path.as_ref())?,
        module.get("ssl.truststore.password"),
    );
    let ca_certificates = Some(found.map_err(|e| format!("{path}: {e}"))?);
    tls::Client::new(&tls::ClientSettings { ca_certificates, ..Default::default() }).map(Some)
}

impl KeyCache {
    /// Keeps the current keys if the new ones cannot be read. Blocks.
    fn reload(&self, listener: &str, forced: bool) {
        let read = match &self.source {
            KeySource::File(path, time) => {
                let now = modified(path);
                if std::mem::replace(&mut *time.lock(), now) == now {
                    return;
                }
                read_file(path).and_then(|text| Jwks::parse(&text))
            }
            KeySource::Url { place, trusted, display_url, refresh_interval, last } => {
                if !forced && last.lock().is_some_and(|at| at.elapsed() < *refresh_interval) {
                    return;
                }

                let requested = place.request(
                    &HttpRequest {
                        method: "GET",
                        headers: &[("Accept", "application/json")],
                        ..HttpRequest::default()
                    },
                    trusted.as_ref(),
                );
                let keys = match requested {
                    Ok(response) if response.status == 200 => {
                        Jwks::parse(&response.body).map_err(|e| format!("{display_url}: {e}"))
                    }
                    Ok(response) => Err(format!("{display_url} answers HTTP {}", response.status)),
                    Err(e) => Err(format!("{display_url}: {e}")),
                };
                *last.lock() = keys.is_ok().then(Instant::now);
                keys
            }
        };

        match read {
            Ok(keys) => {
                *self.known.write() = Arc::new(keys);
                *self.last_error.lock() = None;
            }
            Err(e) => {
                if self.last_error.lock().replace(e.clone()).as_ref() != Some(&e) {
                    tracing::error!(
                        "{listener}: cannot reload the identity provider's keys, keeping the \
                         current ones: {e}"
                    );
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    /// A provider's key, with the parts of ann's token that are specific to it.
    struct Key {
        id: &'static str,
        x: &'static str,
        y: &'static str,
        head: &'static str,
        signature: &'static str,
    }
    impl Key {
        fn document(&self) -> String {
            let Key { id, x, y, .. } = self;
            format!(r#"{{"keys":[{{"kty":"EC","crv":"P-256","kid":"{id}","x":"{x}","y":"{y}"}}]}}"#)
        }
        /// Good until 2100.
        fn token(&self) -> Secret {
            Secret(format!(
                "{}.eyJzdWIiOiJhbm4iLCJleHAiOjQxMDI0NDQ4MDB9.{}",
                self.head, self.signature
            ))
        }
    }
    const OLD: Key = Key {
        id: "old",
        x: "3IvJRJC2dHCM09mn4FDVxnCM7qO-t-Ytb0v8699be3o",
        y: "iMws74cWVB2t8EVPSqqZQ1k1mfx8GSXYk2sm9sTFRFE",
        head: "eyJhbGciOiJFUzI1NiIsImtpZCI6Im9sZCJ9",
        signature: "55JaDXycDR4AHbtS_zm-boX45cqp2ReGriUlDbsHc6v\
                    3tBt11LsKtDvypmQMP3ItW00md_FWd5nTofPTC8dTCQ",
    };
    const NEW: Key = Key {
        id: "new",
        x: "BIv-Hs350gaj4cFne4suFh3YbDZBQyT8hB2G_85D-2g",
        y: "DAZLHDEw3O00u_SA2VD6y4L5y5loFDY1VJVXDnwXY2Q",
        head: "eyJhbGciOiJFUzI1NiIsImtpZCI6Im5ldyJ9",
        signature: "2KL6YHzTFeuDlT_W1Yk4kXsw-pHujwmt5uG1L7wGMVw\
                    VvirOsbsWwgdzlbLq0JmgG2VdfVL-WfEW6XUPVKfrgw",
    };

    #[tokio::test]
    async fn the_first_token_with_a_rotated_key_is_accepted() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}/keys", listener.local_addr().expect("an address"));

        // The responses to the next requests, after which the server is unavailable.
        let provider = std::thread::spawn(move || {
            for keys in [OLD.document(), "no keys".into(), NEW.document()] {
                let (mut client, _) = listener.accept().expect("a client");
                let head: Vec<String> = BufReader::new(&client)
                    .lines()
                    .map_while(Result::ok)
                    .take_while(|l| !l.is_empty())
                    .collect();
                assert_eq!(head[0], "GET /keys HTTP/1.1");
                write!(client, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{keys}", keys.len())
                    .expect("an answer");
            }
        });

        let of = |_: &str, name: &'static str| match name {
            URL => url.clone(),
            "sasl.oauthbearer.sub.claim.name" => "sub".to_owned(),
            _ => String::new(),
        };
        let bearer =
            OAuthValidator::new(&of, &|_| Vec::new()).map_err(|e| e.1).expect("a provider");
        let check = |key: &Key| bearer.check(&key.token(), 1_800_000_000).map(|b| b.subject);
        assert_eq!(check(&OLD), Ok("ann".to_owned()));

        bearer.refresh("l"); // Nothing is new, so no request is sent.
        let token = NEW.token();
        let verify = || bearer.verify(&token, 1_800_000_000);
        assert!(
            verify()
                .await
                .expect_err("its key is not known")
                .contains("is not in the identity provider")
        );
        assert_eq!(check(&OLD), Ok("ann".to_owned()), "what cannot be read changes nothing");

        let (first, second) = tokio::join!(verify(), verify());
        assert!(first.is_ok() && second.is_ok());
        assert_eq!(*bearer.keys.last_error.lock(), None, "a fourth request would have failed");
        assert!(check(&OLD).is_err());
        provider.join().expect("it was asked three times");
    }
}
