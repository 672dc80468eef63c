//! Sign-in, and the clients that act for a user. Passwords stay in this process's memory; the
//! browser gets a random token.

use crate::options::{Access, Options, Properties};
use serde::Deserialize;
use std::sync::Arc;
use std::time::{Duration, Instant};
use subtle::ConstantTimeEq;
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Admin, Consumer};
use wellhead_formats::registry;
use wellhead_formats::registry::ScopedRegistry;
use wellhead_session::Namespace;

/// The timeout of each request that reads from the cluster.
pub const TIMEOUT: Duration = Duration::from_secs(10);
const SESSIONS_MAX: usize = 256;
/// A further sign-in ends the user's oldest session.
const SESSIONS_PER_USER_MAX: usize = 8;
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);
const LIFETIME: Duration = Duration::from_hours(12);
const REGISTRY_URL: &str = "schema.registry.url";

pub struct Sessions {
    pub options: Options,
    /// The session of all visitors, unless they sign in.
    shared: Option<Arc<Session>>,
    signed_in: Mutex<Vec<SignedIn>>,
}

struct SignedIn {
    session: Arc<Session>,
    created: Instant,
    last_used: Instant,
}

#[derive(Deserialize)]
pub struct Credentials {
    user: String,
    password: String,
    mechanism: String,
}

impl Sessions {
    pub fn new(options: Options) -> Result<Sessions> {
        let shared = match options.access {
            Access::Password(_) => None,
            _ => Some(Arc::new(Session::new((options.properties)()?)?)),
        };
        Ok(Sessions { options, shared, signed_in: Mutex::default() })
    }

    pub fn link_token(&self) -> Option<&str> {
        let shared = self.shared.as_ref().filter(|_| self.options.access == Access::Token);
        shared.map(|session| session.token.as_str())
    }

    pub fn find(&self, token: &str) -> Option<Arc<Session>> {
        if let Some(shared) = &self.shared {
            let is_open = self.options.access == Access::Anonymous;
            return (is_open || shared.has_token(token)).then(|| shared.clone());
        }
        self.expire();
        let mut all = self.signed_in.lock();
        let found = all.iter_mut().find(|entry| entry.session.has_token(token))?;
        found.last_used = Instant::now();
        Some(found.session.clone())
    }

    /// Has a broker verify the credentials, and returns the new session's token.
    pub fn sign_in(
        &self,
        Credentials { user, password, mechanism }: Credentials,
    ) -> Result<String> {
        if !matches!(&self.options.access, Access::Password(all) if all.contains(&mechanism)) {
            return Err(Error::invalid_arg("this console does not accept that SASL mechanism"));
        }
        let mut properties = (self.options.properties)()?;
        let own =
            [("sasl.mechanism", mechanism), ("sasl.username", user), ("sasl.password", password)];
        properties.extend(own.map(|(name, value)| (name.to_owned(), value)));
        let session = Arc::new(Session::new(properties)?);
        session.admin.describe_cluster(TIMEOUT)?;

        self.expire();
        let mut all = self.signed_in.lock();
        let same_user: Vec<_> =
            (0..all.len()).filter(|i| all[*i].session.user() == session.user()).collect();
        if same_user.len() >= SESSIONS_PER_USER_MAX {
            all.remove(same_user[0]);
        } else if all.len() >= SESSIONS_MAX {
            let why = format!("the console has reached its limit of {SESSIONS_MAX} sessions");
            return Err(Error::new(Code::QUEUE_FULL, why));
        }
        let (token, now) = (session.token.clone(), Instant::now());
        all.push(SignedIn { session, created: now, last_used: now });
        Ok(token)
    }

    pub fn sign_out(&self, token: &str) {
        self.signed_in.lock().retain(|entry| !entry.session.has_token(token));
    }

    pub fn expire(&self) {
        let mut all = self.signed_in.lock();
        all.retain(|s| s.last_used.elapsed() < IDLE_TIMEOUT && s.created.elapsed() < LIFETIME);
    }
}

/// One user's clients.
pub struct Session {
    token: String,
    /// Without the registry's.
    pub properties: Properties,
    pub admin: Admin,
    pub names: Namespace,
    pub registry: Option<ScopedRegistry>,
    /// Reads the timestamps for lag. It is kept so that a refresh need not authenticate again.
    pub lag_consumer: Mutex<Option<Consumer>>,
}

impl Session {
    fn new(properties: Properties) -> Result<Session> {
        let mut properties = wellhead_client::resolve_paths(properties);
        let url = last(&properties, REGISTRY_URL);
        let registry = url.map(|url| ScopedRegistry::new(url, &properties)).transpose()?;
        properties.retain(|(name, _)| !registry::is_property(name));
        let own = [("allow.auto.create.topics", "false"), ("reconnect.backoff.max.ms", "1000")];
        let properties = with(&properties, &own);
        let alias = registry.as_ref().map(|registry| (REGISTRY_URL, registry.alias()));
        let mut names = Namespace::new(&with(&properties, alias.as_slice()), TIMEOUT)?;
        names.uses_cluster_registry = false;
        Ok(Session {
            token: random_token()?,
            admin: Admin::new(properties.clone())?,
            // That registry's client may have the credentials of a node in this process.
            names,
            lag_consumer: Mutex::default(),
            registry,
            properties,
        })
    }

    fn has_token(&self, token: &str) -> bool {
        self.token.as_bytes().ct_eq(token.as_bytes()).into()
    }

    pub fn user(&self) -> Option<&str> {
        last(&self.properties, "sasl.username")
    }

    /// A consumer with small buffers that joins no group and commits nothing.
    pub fn consumer(&self, overrides: &[(&str, &str)]) -> Result<Consumer> {
        let defaults = [
            ("enable.auto.commit", "false"),
            ("enable.partition.eof", "true"),
            ("auto.offset.reset", "earliest"),
            ("fetch.max.bytes", "4194304"),
            // The user's limit is for producers, and must not contradict the fetch size.
            ("message.max.bytes", "4194304"),
            ("queued.max.messages.kbytes", "8192"),
            // A waiting fetch delays the next assignment.
            ("fetch.wait.max.ms", "10"),
        ];
        Consumer::new(with(&self.properties, &[&defaults, overrides].concat()))
    }
}

pub fn random_token() -> Result<String> {
    let mut token = [0; 24];
    getrandom::fill(&mut token)
        .map_err(|e| Error::new(Code::FAIL, format!("cannot generate a token: {e}")))?;
    Ok(data_encoding::HEXLOWER.encode(&token))
}

fn last<'a>(properties: &'a Properties, name: &str) -> Option<&'a str> {
    properties.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

pub fn with(properties: &Properties, overrides: &[(&str, &str)]) -> Properties {
    let overrides = overrides.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
    properties.iter().cloned().chain(overrides).collect()
}
