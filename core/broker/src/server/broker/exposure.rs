//! Start-up warnings about listeners: those that other hosts can use without authentication, and
//! those whose certificate does not cover what they advertise.

use crate::config::{Config, Listener};
use crate::security::ListenerSecurity;
use std::net::IpAddr;
use wellhead_net::tls;

/// One warning per listener, of any protocol.
pub(super) fn unauthenticated(config: &Config) -> Vec<String> {
    const OPEN: &str = "can be reached from other hosts without authentication";
    let mut warnings = Vec::new();
    for (listener, security) in config.listeners.iter().zip(&config.listener_security) {
        if listener.is_exposed() && !security.sasl && !security.requires_certificate() {
            let remedy = match listener.name.as_deref() {
                _ if listener.protocol.tls => "use SASL_SSL (--sasl) or ssl.client.auth=required",
                None | Some("PLAINTEXT") => "add --tls --sasl",
                Some(_) => "map it to SASL_SSL in listener.security.protocol.map",
            };
            warnings.push(format!(
                "listener {} {OPEN}. Unless ACLs restrict User:ANONYMOUS, anybody can read, write \
                 and delete everything: {remedy}",
                listener.text
            ));
        }
    }

    // HTTPS has the settings of the first TLS listener.
    let mutual_tls = config
        .listener_security
        .iter()
        .find(|security| security.tls().is_some())
        .is_some_and(ListenerSecurity::requires_certificate);
    let is_open = |l: &&Listener| l.is_exposed() && !(l.protocol.tls && mutual_tls);

    let registry =
        config.registry.iter().map(|l| (l, "the schema registry", "change and delete schemas"));
    let ingest = config.ingest.iter().map(|l| (l, "HTTP ingest", "write to every topic"));
    for (listener, service, damage) in registry.chain(ingest).filter(|(l, ..)| is_open(l)) {
        let at = &listener.text;
        if !listener.protocol.sasl {
            warnings.push(format!(
                "{service} at {at} {OPEN}. Unless ACLs restrict User:ANONYMOUS, anybody \
                 can {damage}: add --tls --sasl"
            ));
        } else if !listener.protocol.tls {
            warnings.push(format!(
                "{service} at {at} receives passwords from other hosts unencrypted: add \
                 --tls, and use https"
            ));
        }
    }

    // SCRAM sends no password.
    warnings.extend(config.postgres.iter().filter(is_open).filter(|l| !l.protocol.sasl).map(|l| {
        format!(
            "the PostgreSQL listener {} {OPEN}. Unless ACLs restrict User:ANONYMOUS, anybody can \
             read, change and drop every table: add --tls --sasl",
            l.text
        )
    }));

    warnings.extend(config.admin.iter().filter(is_open).map(|listener| {
        format!(
            "the admin listener {} {OPEN}. It is read-only, but shows the names of topics and \
             groups: bind it to loopback or restrict it with a firewall",
            listener.text
        )
    }));
    warnings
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
    fn a_postgres_listener_is_open_unless_it_is_on_loopback_or_has_passwords() {
        let warnings = |kafka: &str, postgres: &str| {
            let properties = [("listeners", kafka), ("wellhead.postgres.listeners", postgres)];
            unauthenticated(&Config::read(properties).unwrap()).concat()
        };
        assert!(warnings("127.0.0.1:0", "0.0.0.0:0").contains("the PostgreSQL listener 0.0.0.0"));
        assert_eq!(warnings("127.0.0.1:0", "127.0.0.1:0"), "");
        assert_eq!(warnings("SASL_PLAINTEXT://127.0.0.1:0", "0.0.0.0:0"), "");
    }
}
