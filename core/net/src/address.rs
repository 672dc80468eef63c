//! Parsing and formatting of broker addresses.

use std::fmt;
use wellhead_base::{Error, Result};

/// A broker's address.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Address {
    Tcp {
        host: String,
        port: u16,
    },
    /// A TCP address that requires TLS.
    Tls {
        host: String,
        port: u16,
    },
    /// A broker opened in this process, by the name it registered.
    Embedded(String),
}

/// Percent-encodes commas, percent signs and outer spaces, so that any directory name survives in a
/// comma-separated list.
fn escaped(name: &str) -> String {
    let edge = |i: usize, c: char| c == ' ' && (i == 0 || i + 1 == name.len());
    let mut out = String::with_capacity(name.len());
    for (i, c) in name.char_indices() {
        match c {
            ',' => out.push_str("%2C"),
            '%' => out.push_str("%25"),
            c if edge(i, c) => out.push_str("%20"),
            c => out.push(c),
        }
    }
    out
}

/// Reverses `escaped`. Other percent signs are kept.
fn unescaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        let (c, used) = match rest.get(at + 1..at + 3) {
            Some("2C" | "2c") => (',', 3),
            Some("25") => ('%', 3),
            Some("20") => (' ', 3),
            _ => ('%', 1),
        };
        out.push(c);
        rest = &rest[at + used..];
    }
    out + rest
}

/// The port when none is given.
pub const DEFAULT_PORT: u16 = 9092;

impl Address {
    /// Parses `host:port`, `host`, `[v6]:port`, `embedded:NAME` or `PROTOCOL://host:port`.
    pub fn parse(text: &str) -> Result<Address> {
        let bad =
            |reason: &str| Err(Error::invalid_arg(format!("bad address \"{text}\": {reason}")));
        let t = text.trim();
        if let Some(name) = t.strip_prefix("embedded:") {
            return if name.is_empty() {
                bad("no name after embedded:")
            } else {
                Ok(Address::Embedded(unescaped(name)))
            };
        }

        let (t, tls) = match t.split_once("://") {
            Some((scheme, rest)) => match scheme.to_ascii_uppercase().as_str() {
                "PLAINTEXT" | "SASL_PLAINTEXT" => (rest, false),
                "SSL" | "SASL_SSL" => (rest, true),
                _ => {
                    return bad(&format!(
                        "unknown security protocol {scheme}: use PLAINTEXT, SSL, \
                         SASL_PLAINTEXT or SASL_SSL"
                    ));
                }
            },
            None => (t, false),
        };

        let (host, port) = if let Some(rest) = t.strip_prefix('[') {
            match rest.split_once(']') {
                Some((h, "")) => (h, None),
                Some((h, p)) => match p.strip_prefix(':') {
                    Some(p) => (h, Some(p)),
                    None => return bad("expected [address]:port"),
                },
                None => return bad("missing ]"),
            }
        } else {
            match t.rsplit_once(':') {
                Some((h, p)) if !h.contains(':') => (h, Some(p)),
                Some(_) => (t, None), // a bare IPv6 address
                None => (t, None),
            }
        };
        if host.is_empty() || host.contains(char::is_whitespace) {
            return bad("no host name");
        }

        let port = match port {
            None => DEFAULT_PORT,
            Some(p) => match p.parse::<u16>() {
                Ok(n) if n != 0 => n,
                _ => return bad("expected a port from 1 to 65535"),
            },
        };

        let host = host.to_owned();
        Ok(if tls { Address::Tls { host, port } } else { Address::Tcp { host, port } })
    }

    /// Reads a comma-separated list; empty entries are skipped.
    pub fn parse_list(text: &str) -> Result<Vec<Address>> {
        text.split(',').map(str::trim).filter(|s| !s.is_empty()).map(Address::parse).collect()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Tcp { host, port } if host.contains(':') => write!(f, "[{host}]:{port}"),
            Address::Tcp { host, port } => write!(f, "{host}:{port}"),
            Address::Tls { host, port } if host.contains(':') => write!(f, "SSL://[{host}]:{port}"),
            Address::Tls { host, port } => write!(f, "SSL://{host}:{port}"),
            Address::Embedded(name) => write!(f, "embedded:{}", escaped(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read() {
        let tcp = |h: &str, port| Address::Tcp { host: h.into(), port };
        for (text, want) in [
            ("localhost:9092", tcp("localhost", 9092)),
            ("h", tcp("h", 9092)),
            ("[::1]:77", tcp("::1", 77)),
            ("::1", tcp("::1", 9092)),
            ("PLAINTEXT://a:1", tcp("a", 1)),
            ("sasl_ssl://a:1", Address::Tls { host: "a".into(), port: 1 }),
            ("embedded:/x/y z", Address::Embedded("/x/y z".into())),
        ] {
            assert_eq!(Address::parse(text).unwrap(), want, "{text}");
        }
        for bad in [
            "",
            ":9092",
            "h:0",
            "h:99999",
            "h:x",
            "TLS://h:1",
            "[::1",
            "[::1]x",
            "embedded:",
            "a b:1",
        ] {
            assert!(Address::parse(bad).is_err(), "{bad}");
        }
        assert_eq!(Address::parse_list("a:1, b:2,,").unwrap().len(), 2);
    }

    /// A directory with a comma in its name could be opened as a broker and not be reached: its
    /// address was two.
    #[test]
    fn any_name_survives_a_list() {
        for name in ["/a,b", "/100%", "/%2C", " /x ", "/ä,%,ö", ",", " ", "%25,%"] {
            let address = Address::Embedded(name.into());
            let list = Address::parse_list(&format!("{address}, h:1")).unwrap();
            assert_eq!(list, [address, Address::Tcp { host: "h".into(), port: 1 }], "{name:?}");
        }
        assert_eq!(
            Address::parse("embedded:/100%/x").unwrap(),
            Address::Embedded("/100%/x".into())
        );
    }
}
