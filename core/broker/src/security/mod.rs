//! Security building blocks: per-listener TLS and SASL settings, ACL authorization, quotas and the
//! audit log. `authentication` verifies credentials.

pub(crate) mod audit;
pub mod authorizer;
mod certificates;
mod files;
pub mod kafka_nodes;
mod oauth;
pub mod quotas;
pub mod sasl_state;

use crate::network::listeners::Listener;
use certificates::{ListenerTls, dynamic_properties};
use oauth::OAuthValidator;
use std::collections::BTreeMap;
use wellhead_auth::principal_mapping::PrincipalMapper;
use wellhead_auth::{Secret, jaas};
use wellhead_base::props::broker;
use wellhead_base::{Error, Result};
use wellhead_net::tls;

/// The `listener.name.NAME.*` properties, which override the general ones.
#[derive(Debug, Default, Clone)]
pub struct ListenerOverrides {
    /// By listener, mechanism ("" for all) and property.
    pub values: BTreeMap<(String, String, &'static str), Secret>,
}

impl ListenerOverrides {
    /// Takes `listener.name.NAME.PROPERTY`.
    pub fn add(&mut self, name: &str, value: &str) {
        if let Some((listener, mechanism, property)) = broker::parse_listener_property(name) {
            let value = property.check(value).unwrap_or_else(|_| value.to_owned());
            self.values
                .insert((listener, mechanism.unwrap_or_default(), property.name), Secret(value));
        }
    }
    fn get(&self, listener: &Listener, mechanism: &str, name: &'static str) -> Option<&str> {
        let of = |mechanism: &str| {
            self.values.get(&(listener.name.clone()?, mechanism.to_owned(), name))
        };
        of(mechanism).or_else(|| of("")).map(|s| s.0.as_str()).filter(|v| !v.is_empty())
    }
}

/// A listener's TLS and authentication settings.
pub struct ListenerSecurity {
    pub sasl: bool,
    /// The enabled SASL mechanisms.
    pub mechanisms: Vec<String>,
    /// SASL/PLAIN users from `sasl.jaas.config`.
    pub plain_users: BTreeMap<String, Secret>,
    pub rules: PrincipalMapper,
    /// The session lifetime; 0 is unlimited.
    pub reauth_ms: i64,
    /// How long after its expiry an OAuth token is still accepted.
    pub clock_skew_s: i64,
    pub bearer: Option<OAuthValidator>,
    tls: Option<ListenerTls>,
}

/// Reads a listener's settings. `text` returns a property's general value.
pub fn read(
    listener: &Listener,
    overrides: &ListenerOverrides,
    text: &dyn Fn(&'static str) -> String,
) -> Result<ListenerSecurity> {
    let bad = |name: &str, reason: &str| {
        Error::invalid_arg(format!("listener {}: {name}: {reason}", listener.text))
    };
    let of = |mechanism: &str, name: &'static str| {
        overrides.get(listener, mechanism, name).map_or_else(|| text(name), str::to_owned)
    };
    let list = |name: &'static str| {
        of("", name)
            .split(',')
            .map(str::trim)
            .filter(|s| !s.is_empty())
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };

    let mut security = ListenerSecurity {
        sasl: listener.protocol.sasl,
        mechanisms: Vec::new(),
        plain_users: BTreeMap::new(),
        rules: PrincipalMapper::parse(&of("", "ssl.principal.mapping.rules"))
            .map_err(|e| bad("ssl.principal.mapping.rules", &e))?,
        reauth_ms: of("", "connections.max.reauth.ms").parse().unwrap_or(0),
        clock_skew_s: of("", "sasl.oauthbearer.clock.skew.seconds").parse().unwrap_or(0),
        bearer: None,
        tls: None,
    };

    if listener.protocol.tls {
        security.tls = Some(ListenerTls::new(&of).map_err(|(name, reason)| bad(name, &reason))?);
    }
    if security.sasl {
        for m in list("sasl.enabled.mechanisms") {
            let m = m.to_ascii_uppercase();
            if !wellhead_auth::MECHANISMS.contains(&m.as_str()) {
                return Err(bad(
                    "sasl.enabled.mechanisms",
                    &format!("{m} is not supported: use {}", wellhead_auth::MECHANISMS.join(", ")),
                ));
            }
            security.mechanisms.push(m);
        }
        if security.mechanisms.is_empty() {
            return Err(bad(
                "sasl.enabled.mechanisms",
                "it is empty, so no client could authenticate",
            ));
        }

        let line = of("PLAIN", "sasl.jaas.config");
        if !line.is_empty() {
            let module = jaas::parse(&line).map_err(|e| bad("sasl.jaas.config", &e))?;
            security.plain_users = module
                .users()
                .map(|(user, password)| (user.to_owned(), Secret(password.to_owned())))
                .collect();
        }
        if security.mechanisms.iter().any(|m| m == "OAUTHBEARER") {
            security.bearer =
                Some(OAuthValidator::new(&of, &list).map_err(|(name, reason)| bad(name, &reason))?);
        }

        if !listener.protocol.tls
            && !listener.addresses.iter().all(|a| a.ip().is_loopback())
            && security.mechanisms.iter().any(|m| m == "PLAIN" || m == "OAUTHBEARER")
        {
            tracing::warn!(
                "{}: passwords and tokens are sent in plain text; use SASL_SSL to encrypt them",
                listener.text
            );
        }
    }

    Ok(security)
}

impl ListenerSecurity {
    pub fn tls(&self) -> Option<tls::Server> {
        self.tls.as_ref().map(ListenerTls::server)
    }
    /// The certificate that clients see, in DER.
    pub(crate) fn certificate(&self) -> Option<Vec<u8>> {
        self.tls.as_ref().map(ListenerTls::certificate)
    }
    /// Whether it uses SASL or mTLS.
    pub fn authenticates(&self) -> bool {
        self.sasl || self.tls.as_ref().is_some_and(|t| t.requests_client_certificate)
    }
    /// Whether it has reloadable keys or certificates.
    pub(crate) fn has_keys(&self) -> bool {
        self.tls.is_some() || self.bearer.is_some()
    }
}

/// `settings` are this broker's dynamic configs.
pub(crate) fn reload_certificates(
    listener_security: &[ListenerSecurity],
    listeners: &[Listener],
    settings: Option<&BTreeMap<String, String>>,
) {
    for (security, listener) in listener_security.iter().zip(listeners) {
        if let Some(tls) = &security.tls {
            tls.reload(&listener.text, dynamic_properties(settings, listener));
        }
    }
}

/// Checks that the listeners could load the certificates in these dynamic configs.
pub(crate) fn validate_certificates(
    listener_security: &[ListenerSecurity],
    listeners: &[Listener],
    settings: &BTreeMap<String, String>,
) -> Result<(), String> {
    let has_tls = |name: &str| {
        listener_security
            .iter()
            .zip(listeners)
            .any(|(d, l)| d.tls.is_some() && l.name.as_deref() == Some(name))
    };
    if let Some((name, _)) = settings
        .keys()
        .filter_map(|name| broker::parse_dynamic_listener_property(name))
        .find(|(l, _)| !has_tls(l))
    {
        return Err(format!("there is no listener {name} with TLS"));
    }
    for (security, listener) in listener_security.iter().zip(listeners) {
        if let Some(tls) = &security.tls {
            let tried = tls.validate(&dynamic_properties(Some(settings), listener));
            if let Some(reason) =
                tried.map_err(|(name, reason)| format!("{}: {name}: {reason}", listener.text))?
            {
                return Err(format!("{}: {reason}", listener.text));
            }
        }
    }
    Ok(())
}
