//! Client addresses as ACLs and quotas spell them.

use std::borrow::Cow;
use std::net::IpAddr;

/// Kafka's spelling, which is Java's: IPv6 has all eight groups, and IPv4 is never mapped.
pub fn text(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.to_string(),
        IpAddr::V6(v6) => v6.segments().map(|group| format!("{group:x}")).join(":"),
    }
}

/// Converts any spelling of an IPv6 address to [`text`]'s. Other strings are returned unchanged.
pub fn canonical(host: &str) -> Cow<'_, str> {
    if !host.contains(':') {
        return Cow::Borrowed(host);
    }
    let bare = host.trim_matches(['[', ']']);
    let bare = bare.split_once('%').map_or(bare, |(address, _zone)| address);
    bare.parse().map_or(Cow::Borrowed(host), |address| Cow::Owned(text(address)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_becomes_kafkas() {
        for spelling in ["fe80::a", "[FE80::000A]", "fe80:0:0:0:0:0:0:a%2"] {
            assert_eq!(canonical(spelling), "fe80:0:0:0:0:0:0:a");
        }
        assert_eq!(canonical("::ffff:10.0.0.1"), "10.0.0.1");
        assert_eq!(canonical("a:b"), "a:b");
    }
}
