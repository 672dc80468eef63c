//! Start-up checks of the listeners. One that other hosts can use without authentication is refused
//! unless the operator allows it. Unencrypted passwords and unsuitable certificates get a warning.

use crate::config::{Config, Listener};
use crate::security::ListenerSecurity;
use std::net::IpAddr;
use wellhead_base::{Error, Result};
use wellhead_net::tls;

const ALLOW: &str = "wellhead.allow.unauthenticated";

/// Fails if other hosts could use a listener without authentication, unless that is allowed.
pub(super) fn check(config: &Config) -> Result<()> {
    let open = unauthenticated(config);
    if open.is_empty() || config.bool(ALLOW) {
        return Ok(());
    }
    Err(Error::invalid_arg(format!(
        "{}. Or listen on 127.0.0.1. If you trust every host that can connect, pass \
         --allow-unauthenticated, or set {ALLOW}=true (KAFKA_WELLHEAD_ALLOW_UNAUTHENTICATED=true \
         in a container)",
        open.join("; ")
    )))
}

/// A sentence with the remedy for each listener, of any protocol.
pub(super) fn unauthenticated(config: &Config) -> Vec<String> {
    const SECURE: &str = "add --tls --sasl";
    let mut open = Vec::new();
    for (listener, security) in config.listeners.iter().zip(&config.listener_security) {
        if !security.sasl && !security.requires_certificate() {
            let remedy = match listener.name.as_deref() {
                _ if listener.protocol.tls => "use SASL_SSL (--sasl) or ssl.client.auth=required",
                None | Some("PLAINTEXT") => SECURE,
                Some(_) => "map it to SASL_SSL in listener.security.protocol.map",
            };
            open.push(("the listener", listener, remedy));
        }
    }

    // The other protocols have the TLS settings of the first TLS listener.
    let mutual_tls = config
        .listener_security
        .iter()
        .find(|security| security.tls().is_some())
        .is_some_and(ListenerSecurity::requires_certificate);
    let postgres = config.postgres.iter().map(|l| ("the PostgreSQL listener", l));
    for (service, listener) in http_services(config).chain(postgres) {
        if !(listener.protocol.sasl || listener.protocol.tls && mutual_tls) {
            open.push((service, listener, SECURE));
        }
    }
    // On a secured node, it serves only health checks without credentials.
    if !config.listener_security.iter().any(ListenerSecurity::authenticates) {
        open.extend(config.admin.iter().map(|l| ("the admin listener", l, SECURE)));
    }

    let exposed = open.into_iter().filter(|(_, listener, _)| listener.is_exposed());
    let sentences = exposed.map(|(service, Listener { text, .. }, remedy)| {
        format!("{service} {text} can be reached from other hosts without authentication: {remedy}")
    });
    sentences.collect()
}

/// For the listeners with HTTP Basic. PostgreSQL's clients use SCRAM, which sends no password.
pub(super) fn unencrypted(config: &Config) -> Vec<String> {
    let plain =
        http_services(config).filter(|(_, l)| l.is_exposed() && l.protocol.sasl && !l.protocol.tls);
    let warnings = plain.map(|(service, Listener { text, .. })| {
        format!(
            "{service} {text} receives passwords from other hosts unencrypted: add --tls, and use \
             https"
        )
    });
    warnings.collect()
}

fn http_services(config: &Config) -> impl Iterator<Item = (&'static str, &Listener)> {
    let registry = config.registry.iter().map(|l| ("the schema registry at", l));
    registry.chain(config.ingest.iter().map(|l| ("HTTP ingest at", l)))
}

/// For certificates that the node cannot reissue.
pub(super) fn uncertified(config: &Config) -> Vec<String> {
    let mut warnings = Vec::new();
    for (listener, security) in config.listeners.iter().zip(&config.listener_security) {
        let Some(certificate) = security.certificate() else { continue };
        let mut missing = listener.advertised_hosts();
        if missing.len() > 1 && listener.is_exposed() {
            missing.retain(|host| !host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()));
        }
        missing.retain(|host| !tls::covers(&certificate, host));
        if !missing.is_empty() {
            warnings.push(format!(
                "the certificate of listener {} does not cover the advertised address {}, so \
                 clients reject it. Set advertised.listeners to a name in the certificate, or \
                 replace the certificate (docs/guides/tls.md)",
                listener.text,
                missing.join(", ")
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_for_other_hosts_needs_authentication_or_the_property() {
        let refusal = |properties: &[(&str, &str)]| {
            let config = Config::read(properties.iter().copied()).unwrap();
            check(&config).err().map_or_default(|e| e.message().to_owned())
        };
        let (plain, sasl) = (("listeners", "127.0.0.1:0"), "SASL_PLAINTEXT://127.0.0.1:0");
        for (property, service) in [
            ("registry.listeners", "the schema registry at"),
            ("wellhead.postgres.listeners", "the PostgreSQL listener"),
            ("wellhead.admin.listener", "the admin listener"),
        ] {
            let exposed = (property, "0.0.0.0:0");
            assert!(refusal(&[plain, exposed]).starts_with(&format!("{service} 0.0.0.0:0 can")));
            assert_eq!(refusal(&[plain, (property, "127.0.0.1:0")]), "");
            assert_eq!(refusal(&[("listeners", sasl), exposed]), "");
            assert_eq!(refusal(&[plain, exposed, (ALLOW, "true")]), "");
        }
        for listeners in ["[::]:0", "PLAINTEXT://:0", &format!("{sasl},192.0.2.1:0")] {
            assert!(refusal(&[("listeners", listeners)]).contains(ALLOW), "{listeners}");
        }
        assert_eq!(refusal(&[("listeners", "SASL_PLAINTEXT://:0")]), "");
    }
}
