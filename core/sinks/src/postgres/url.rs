//! Parses libpq's connection URLs. `tokio-postgres` knows only some of their parameters.

use super::tls::{TlsSettings, Verification};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode};
use wellhead_base::{Error, Result};
use wellhead_bucket::options::Options;

/// The default host, as on Debian. Any user could listen in `/tmp`, the default of other builds.
const SOCKET_FOLDER: &str = "/var/run/postgresql";
/// These have no effect on a session that uses UTF-8 and no GSSAPI.
const IGNORED: [&str; 6] =
    ["client_encoding", "gssdelegation", "gsslib", "krbsrvname", "sslcompression", "sslsni"];
/// Each parameter, the values that are in effect anyway, and the alternative to the others.
const UNSUPPORTED: [(&str, &[&str], &str); 8] = [
    ("gssencmode", &["disable", "prefer"], "use sslmode"),
    ("passfile", &[], "set the connection's password"),
    ("replication", &["false", "off", "no", "0"], "remove it"),
    ("require_auth", &[], "use channel_binding=require"),
    ("requirepeer", &[], "restrict the socket's folder"),
    ("service", &[], "put the service's parameters in the url"),
    ("sslcertmode", &["allow"], "set or remove sslcert"),
    ("sslcrldir", &[], "use sslcrl"),
];
const TLS_VERSIONS: [&str; 4] = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];

type Parameters = BTreeMap<String, String>;

/// The errors quote no part of the URL.
pub fn parse(url: &str, options: &mut Options<'_>) -> Result<(Config, TlsSettings)> {
    let (mut parameters, password) = split(url).ok_or_else(malformed)?;
    normalize(&mut parameters)?;
    let (mode, tls) = take_tls(&mut parameters, options)?;
    let pair = |(name, value): (&String, &String)| {
        format!("{name}='{}'", value.replace('\\', r"\\").replace('\'', r"\'"))
    };
    let pairs: Vec<String> = parameters.iter().map(pair).collect();
    let mut config: Config = pairs.join(" ").parse().map_err(|_| malformed())?;
    let in_url = password.filter(|_| config.get_password().is_none());
    if let Some(password) = options.get("password").map(Vec::from).or(in_url) {
        config.password(password);
    }
    // PostgreSQL has no TLS on a Unix socket.
    let is_local = config.get_hostaddrs().is_empty()
        && !config.get_hosts().iter().any(|host| matches!(host, Host::Tcp(_)));
    config.ssl_mode(if is_local { SslMode::Disable } else { mode });
    Ok((config, tls))
}

/// The parameters, and the password before the host, which need not be UTF-8.
fn split(url: &str) -> Option<(Parameters, Option<Vec<u8>>)> {
    let decode = |text: &str| percent_decode_str(text).decode_utf8().ok().map(String::from);
    let rest = url.split_once("://")?.1;
    let (credentials, rest) = match rest.split_once('@') {
        Some((before, after)) if !ends_in_query(before) => (before, after),
        _ => ("", rest),
    };
    let (user, password) =
        credentials.split_once(':').map_or((credentials, None), |(u, p)| (u, Some(p)));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (servers, database) = rest.split_once('/').unwrap_or((rest, ""));

    let (mut hosts, mut ports) = (Vec::new(), Vec::new());
    for server in servers.split(',').filter(|server| !server.is_empty()) {
        let with_port = server.rsplit_once(':').filter(|_| !server.ends_with(']'));
        let (host, port) = with_port.unwrap_or((server, ""));
        hosts.push(decode(host.trim_matches(['[', ']']))?);
        ports.push(decode(port)?);
    }

    let mut parameters =
        Parameters::from([("user".into(), decode(user)?), ("dbname".into(), decode(database)?)]);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=')?;
        match &*decode(name)? {
            "host" => hosts.extend(decode(value)?.split(',').map(String::from)),
            "port" => ports.extend(decode(value)?.split(',').map(String::from)),
            name if name.bytes().all(|b| b.is_ascii_lowercase() || b == b'_')
                && !name.is_empty() =>
            {
                parameters.insert(name.to_owned(), decode(value)?);
            }
            _ => return None,
        }
    }

    hosts.retain(|host| !host.is_empty());
    if hosts.is_empty() {
        let addresses = parameters.get("hostaddr").map_or(SOCKET_FOLDER, String::as_str);
        hosts.extend(addresses.split(',').map(String::from));
    }
    // Ports in the query that belong to no host of their own replace those of the authority.
    if ports.len() > hosts.len() {
        ports.drain(..hosts.len());
    }

    parameters.extend([("host".into(), hosts.join(",")), ("port".into(), ports.join(","))]);
    parameters.retain(|_, value| !value.is_empty());
    Some((parameters, password.map(|text| percent_decode_str(text).collect())))
}

/// Whether the text before an `@` is `HOST/DATABASE?NAME=`, and not a user with a password.
fn ends_in_query(text: &str) -> bool {
    let Some((servers, path)) = text.split_once('/') else { return false };
    let port = servers.rsplit_once(':').map_or("", |(_, port)| port);
    port.bytes().all(|b| b.is_ascii_digit() || b == b']')
        && path.contains('?')
        && path.contains('=')
}

/// Leaves the parameters of TLS and those that `tokio-postgres` knows.
fn normalize(parameters: &mut Parameters) -> Result<()> {
    parameters.retain(|name, _| !IGNORED.contains(&name.as_str()));
    for (name, harmless, alternative) in UNSUPPORTED {
        if parameters.remove(name).is_some_and(|value| !harmless.contains(&value.as_str())) {
            return Err(Error::invalid_arg(format!(
                "the url's {name} is not supported: {alternative}"
            )));
        }
    }
    for (alias, name) in [
        ("fallback_application_name", "application_name"),
        ("keepalives_count", "keepalives_retries"),
    ] {
        if let Some(value) = parameters.remove(alias) {
            parameters.entry(name.into()).or_insert(value);
        }
    }
    if let Some(attributes) = parameters.get_mut("target_session_attrs") {
        match attributes.as_str() {
            // A sink can write only to a primary.
            "primary" | "prefer-standby" => *attributes = "read-write".into(),
            "standby" => *attributes = "read-only".into(),
            _ => {}
        }
    }
    // Channel binding fails behind a proxy that terminates TLS.
    for (name, default) in [
        ("application_name", "wellhead"),
        ("connect_timeout", "10"),
        ("channel_binding", "disable"),
    ] {
        parameters.entry(name.into()).or_insert(default.into());
    }
    Ok(())
}

fn take_tls(
    parameters: &mut Parameters,
    options: &mut Options<'_>,
) -> Result<(SslMode, TlsSettings)> {
    let mut take = |name: &str| parameters.remove(name);
    let root = take("sslrootcert");
    let (has_root, trusts_system) = (root.is_some(), root.as_deref() == Some("system"));
    let ca_location = root.or(options.get("ssl.ca.location").map(String::from));
    let ca_location = ca_location.filter(|_| !trusts_system);

    let aliases = [take("ssl"), take("requiressl")];
    let is_required = aliases.iter().flatten().any(|value| value == "true" || value == "1");
    let name = take("sslmode").unwrap_or(if is_required { "require" } else { "prefer" }.into());

    // libpq's weak modes apply only on request, because URLs that verify must keep doing so.
    let is_libpq = options.flag("sslmode.libpq")?.unwrap_or(false);
    let weak = if ca_location.is_some() { Verification::Chain } else { Verification::None };
    let (mode, verification) = match name.as_str() {
        "disable" => (SslMode::Disable, Verification::None),
        "allow" | "prefer" if is_libpq && !trusts_system => (SslMode::Prefer, weak),
        "require" if (is_libpq || has_root) && !trusts_system => (SslMode::Require, weak),
        // Anyone can get a certificate from the system's CAs.
        "verify-ca" if ca_location.is_some() => (SslMode::Require, Verification::Chain),
        "allow" | "prefer" | "require" | "verify-ca" | "verify-full" => {
            (SslMode::Require, Verification::Full)
        }
        _ => return Err(malformed()),
    };

    let mut version = |name, default| match take(name) {
        Some(given) => {
            TLS_VERSIONS.iter().position(|v| v.eq_ignore_ascii_case(&given)).ok_or_else(malformed)
        }
        None => Ok(default),
    };
    let range =
        version("ssl_min_protocol_version", 0)?.max(2)..=version("ssl_max_protocol_version", 3)?;
    if range.is_empty() {
        return Err(Error::invalid_arg("the url must allow TLSv1.2 or TLSv1.3"));
    }

    let settings = TlsSettings {
        verification,
        ca_location,
        versions: range.map(|index| TLS_VERSIONS[index].to_owned()).collect(),
        crl_location: take("sslcrl"),
        certificate_location: take("sslcert"),
        key_location: take("sslkey"),
        key_password: take("sslpassword"),
    };
    Ok((mode, settings))
}

fn malformed() -> Error {
    Error::invalid_arg(
        "the url must be postgresql://USER@HOST:PORT/DATABASE, optionally with libpq's parameters \
         such as ?sslmode=disable",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(rest: &str, is_libpq: bool) -> (Config, TlsSettings) {
        let (name, value) = ("sslmode.libpq".to_owned(), is_libpq.to_string());
        parse(&format!("postgresql://{rest}"), &mut Options::new([(&name, &value)]).unwrap())
            .unwrap()
    }

    #[test]
    fn tls_is_weakened_only_on_request() {
        let full = (SslMode::Require, Verification::Full);
        let chain = (SslMode::Require, Verification::Chain);
        let optional = (SslMode::Prefer, Verification::None);
        for (query, by_default, as_libpq) in [
            ("", full, optional),
            ("sslmode=allow", full, optional),
            ("sslmode=prefer", full, optional),
            ("sslmode=require", full, (SslMode::Require, Verification::None)),
            ("sslmode=require&sslrootcert=ca.pem", chain, chain),
            ("sslmode=require&sslrootcert=system", full, full),
            ("sslmode=verify-ca&sslrootcert=ca.pem", chain, chain),
            ("sslmode=verify-ca", full, full),
            ("sslmode=verify-full&sslrootcert=ca.pem", full, full),
            ("host=/run", full, optional),
        ] {
            for (is_libpq, expected) in [(false, by_default), (true, as_libpq)] {
                let (config, tls) = parsed(&format!("a@db.invalid/shop?{query}"), is_libpq);
                assert_eq!((config.get_ssl_mode(), tls.verification), expected, "{query}");
            }
        }
    }

    #[test]
    fn every_form_of_url_gives_its_parameters() {
        let identity = |c: &Config| {
            let login = (c.get_user(), c.get_password(), c.get_dbname());
            format!("{:?}", (login, c.get_hosts(), c.get_ports()))
        };
        for (url, expected) in [
            ("/shop", "host=/var/run/postgresql dbname=shop"),
            ("a:x/y?z=%27@h:1/d", r"user=a password=x/y?z=\' host=h port=1 dbname=d"),
            ("h/d?port=2&user=a@b&password=p", "user=a@b password=p host=h port=2 dbname=d"),
            ("[::1],h:2?keepalives_count=3&gssencmode=disable", "host=::1,h port=5432,2"),
            ("g:1?host=h&port=2", "host=g,h port=1,2"),
            ("%2Frun:2", "host=/run port=2"),
            (":2?host=/run", "host=/run port=2"),
        ] {
            assert_eq!(identity(&parsed(url, false).0), identity(&expected.parse().unwrap()));
        }
    }
}
