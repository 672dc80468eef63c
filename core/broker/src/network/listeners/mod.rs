//! Parses `listeners`, `advertised.listeners` and `listener.security.protocol.map`.
//!
//! Unlike Kafka, a listener may be an unnamed `HOST:PORT`. It is plaintext and uses the first
//! advertised address.

pub(crate) mod bind;

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Error, Result};

/// A listener's `security.protocol`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SecurityProtocol {
    pub tls: bool,
    pub sasl: bool,
}

impl SecurityProtocol {
    const ALL: [(&'static str, SecurityProtocol); 4] = [
        ("PLAINTEXT", SecurityProtocol { tls: false, sasl: false }),
        ("SSL", SecurityProtocol { tls: true, sasl: false }),
        ("SASL_PLAINTEXT", SecurityProtocol { tls: false, sasl: true }),
        ("SASL_SSL", SecurityProtocol { tls: true, sasl: true }),
    ];
    fn find(name: &str) -> Option<SecurityProtocol> {
        Self::ALL.into_iter().find(|(n, _)| *n == name).map(|(_, p)| p)
    }
    /// As in `security.protocol`.
    pub fn name(self) -> &'static str {
        Self::ALL[self.id().unsigned_abs() as usize].0
    }
    /// Kafka's `SecurityProtocol.id`.
    pub fn id(self) -> i16 {
        i16::from(self.tls) + 2 * i16::from(self.sasl)
    }
}

/// A configured listener with its resolved addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listener {
    pub text: String,
    /// In upper case, as in Kafka.
    pub name: Option<String>,
    pub protocol: SecurityProtocol,
    pub addresses: Vec<SocketAddr>,
    advertised: Option<Advertised>,
}

/// An advertised host and port. None means the local address of the client's connection.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Advertised {
    host: Option<String>,
    port: Option<u16>,
}

impl Listener {
    /// Parses an HTTP listener, `[http://|https://]HOST:PORT`. `usual` applies if there is no
    /// scheme.
    pub fn of_http(property: &str, text: &str, usual: SecurityProtocol) -> Result<Listener> {
        let entry = Entry::read(property, text)?;
        let tls = match entry.name.as_deref() {
            None => usual.tls,
            Some("HTTP" | "PLAINTEXT") => false,
            Some("HTTPS") => true,
            Some(name) => {
                return Err(invalid_value(
                    property,
                    text,
                    &format!("{name} is only for Kafka listeners; use http or https"),
                ));
            }
        };
        entry.open(SecurityProtocol { tls, ..usual }, None)
    }

    /// The URL of an HTTP listener for clients on this machine.
    pub(crate) fn http_url(&self, bound: SocketAddr) -> String {
        format!("{}://{}", if self.protocol.tls { "https" } else { "http" }, reachable(bound))
    }

    /// Every host that [`Self::endpoint`] can return, all of which a certificate has to cover.
    pub fn advertised_hosts(&self) -> Vec<String> {
        let mut hosts: Vec<String> =
            self.local_ips().map(|ip| self.endpoint((ip, 0).into()).0).collect();
        hosts.dedup();
        hosts
    }

    /// The configured host and the IP addresses that the listener accepts connections on.
    pub(crate) fn bound_hosts(&self) -> Vec<String> {
        let name = Entry::read("listeners", &self.text).ok().and_then(|e| e.advertised().host);
        name.into_iter().chain(self.local_ips().map(|ip| ip.to_string())).collect()
    }

    fn local_ips(&self) -> impl Iterator<Item = IpAddr> {
        let mut ips = BTreeSet::new();
        for ip in self.addresses.iter().map(SocketAddr::ip) {
            if !ip.is_unspecified() {
                ips.insert(ip);
                continue;
            }
            let own = wellhead_sys::ip_addresses().into_iter();
            ips.extend(own.filter(|own| own.is_ipv4() || ip.is_ipv6()));
            ips.insert([127, 0, 0, 1].into());
        }
        ips.into_iter()
    }

    /// Whether other hosts can connect.
    pub fn is_exposed(&self) -> bool {
        self.addresses.iter().any(|a| !a.ip().to_canonical().is_loopback())
    }

    /// The address to advertise to a client that connected to `local`.
    pub fn endpoint(&self, local: SocketAddr) -> (String, i32) {
        let matching = self.advertised.as_ref();
        let host = matching.and_then(|a| a.host.clone()).unwrap_or_else(|| local.ip().to_string());
        (host, i32::from(matching.and_then(|a| a.port).unwrap_or(local.port())))
    }
}

/// The raw values of the listener properties.
#[derive(Debug, Default)]
pub struct ListenerProperties {
    pub listeners: String,
    pub advertised: String,
    pub protocols: String,
    pub controllers: String,
    pub inter_broker: String,
}

/// The listeners that serve clients; see [`read_controllers`] for the others.
pub fn read(texts: &ListenerProperties) -> Result<Vec<Listener>> {
    let controllers: Vec<String> = items(&texts.controllers).map(str::to_ascii_uppercase).collect();
    let entries = |property: &str, text: &str| -> Result<Vec<Entry>> {
        let all: Result<Vec<Entry>> = items(text).map(|t| Entry::read(property, t)).collect();
        Ok(all?
            .into_iter()
            .filter(|e| e.name.as_ref().is_none_or(|n| !controllers.contains(n)))
            .collect())
    };

    let listeners = entries("listeners", &texts.listeners)?;
    let advertised = entries("advertised.listeners", &texts.advertised)?;
    if listeners.is_empty() && items(&texts.listeners).next().is_some() {
        let reason = "all listeners are in controller.listener.names, so no client could connect; \
                      add one for clients";
        return Err(invalid_value("listeners", &texts.listeners, reason));
    }
    let protocols = protocols(&texts.protocols)?;

    // An unnamed listener matches any name.
    if !listeners.is_empty() && listeners.iter().all(|l| l.name.is_some()) {
        let names: Vec<&str> = listeners.iter().filter_map(|l| l.name.as_deref()).collect();
        let known = |property: &str, text: &str, name: &str| {
            let reason =
                || format!("there is no listener {name}; listeners has {}", names.join(", "));
            if names.contains(&name) {
                Ok(())
            } else {
                Err(invalid_value(property, text, &reason()))
            }
        };

        for a in &advertised {
            a.name.as_deref().map_or(Ok(()), |n| known("advertised.listeners", &a.text, n))?;
        }
        let name = texts.inter_broker.trim().to_ascii_uppercase();
        if !name.is_empty() {
            known("inter.broker.listener.name", &texts.inter_broker, &name)?;
        }
    }

    let mut seen: BTreeMap<Option<String>, usize> = BTreeMap::new();
    listeners
        .into_iter()
        .map(|l| {
            let nth = seen.entry(l.name.clone()).or_default();
            // Listeners with the same name, which Kafka rejects, take its advertised addresses in
            // order.
            let matching: Vec<&Entry> = advertised
                .iter()
                .filter(|a| l.name.is_none() || a.name.is_none() || a.name == l.name)
                .collect();
            let matching = matching.get(*nth).or(matching.first()).map(|a| a.advertised());
            *nth += 1;
            let protocol = protocol_of(&l, &protocols)?;
            l.open(protocol, matching)
        })
        .collect()
}

/// The listeners of `controller.listener.names`. As in Kafka they are plaintext unless mapped.
pub(crate) fn read_controllers(texts: &ListenerProperties) -> Result<Vec<Listener>> {
    let entries: Result<Vec<Entry>> =
        items(&texts.listeners).map(|t| Entry::read("listeners", t)).collect();
    let mut entries = entries?;
    entries.retain(|e| items(&texts.controllers).any(|n| e.name == Some(n.to_ascii_uppercase())));
    let protocols = protocols(&texts.protocols)?;
    let open = |entry: Entry| {
        let protocol = protocol_of(&entry, &protocols).unwrap_or_default();
        entry.open(protocol, None)
    };
    entries.into_iter().map(open).collect()
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|s| !s.is_empty())
}

fn invalid_value(property: &str, text: &str, reason: &str) -> Error {
    Error::invalid_arg(format!(
        "Invalid value \"{text}\" for configuration property \"{property}\": {reason}"
    ))
}

/// Which protocol each name stands for. A protocol's own name stands for it unless the map says
/// otherwise.
fn protocols(map: &str) -> Result<BTreeMap<String, SecurityProtocol>> {
    let names = SecurityProtocol::ALL.map(|(name, _)| name).join(", ");
    let mut out: BTreeMap<String, SecurityProtocol> =
        SecurityProtocol::ALL.into_iter().map(|(name, p)| (name.to_owned(), p)).collect_btree();
    for pair in items(map) {
        let invalid = |reason: &str| invalid_value("listener.security.protocol.map", pair, reason);
        let upper = pair.to_ascii_uppercase();
        let (name, protocol) =
            upper.rsplit_once(':').ok_or_else(|| invalid("expected NAME:PROTOCOL"))?;
        let protocol = SecurityProtocol::find(protocol.trim())
            .ok_or_else(|| invalid(&format!("expected one of {names} after the colon")))?;
        out.insert(name.trim().to_owned(), protocol);
    }
    Ok(out)
}

fn protocol_of(
    l: &Entry,
    protocols: &BTreeMap<String, SecurityProtocol>,
) -> Result<SecurityProtocol> {
    let Some(name) = l.name.as_deref() else { return Ok(SecurityProtocol::default()) };
    let reason = || {
        format!(
            "listener {name} has no security protocol; add {name}:PLAINTEXT, or another \
             protocol, to listener.security.protocol.map"
        )
    };
    protocols.get(name).copied().ok_or_else(|| invalid_value("listeners", &l.text, &reason()))
}

/// A parsed `NAME://HOST:PORT` or `HOST:PORT`.
struct Entry {
    text: String,
    /// In upper case, as in Kafka.
    name: Option<String>,
    host: String,
    port: u16,
}

impl Entry {
    fn read(property: &str, text: &str) -> Result<Entry> {
        let (name, rest) = match text.split_once("://") {
            Some((name, rest)) => (Some(name.to_ascii_uppercase()), rest),
            None => (None, text),
        };
        let (host, port) = rest
            .rsplit_once(':')
            .ok_or_else(|| invalid_value(property, text, "expected HOST:PORT"))?;
        let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
        let port = port
            .parse::<u16>()
            .map_err(|_| invalid_value(property, text, "expected a port from 0 to 65535"))?;
        Ok(Entry { text: text.to_owned(), name, host: host.to_owned(), port })
    }

    /// A wildcard address cannot be advertised.
    fn advertised(&self) -> Advertised {
        let wildcard = self.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
        let host = (!self.host.is_empty() && !wildcard).then(|| self.host.clone());
        Advertised { host, port: (self.port != 0).then_some(self.port) }
    }

    /// Looks up the addresses of the host.
    fn open(self, protocol: SecurityProtocol, advertised: Option<Advertised>) -> Result<Listener> {
        let Entry { text, host, port, name } = self;
        // As in Kafka, an empty host means all interfaces.
        let host = if host.is_empty() { "0.0.0.0" } else { &host };
        let resolved = (host, port).to_socket_addrs().map_err(|e| {
            Error::invalid_arg(format!(
                "cannot listen on {text}: the host \"{host}\" is not known ({e})"
            ))
        })?;
        let mut addresses: Vec<SocketAddr> = Vec::new();
        for a in resolved {
            if !addresses.contains(&a) {
                addresses.push(a);
            }
        }
        if addresses.is_empty() {
            return Err(Error::invalid_arg(format!(
                "cannot listen on {text}: the host \"{host}\" has no address"
            )));
        }
        Ok(Listener { text, name, protocol, addresses, advertised })
    }
}

/// A listener's address as advertised to other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvertisedEndpoint {
    pub listener: String,
    /// None for a wildcard listener, whose host is taken from the connection.
    pub host: Option<String>,
    pub port: u16,
    /// Kafka's `SecurityProtocol.id`.
    #[serde(default)]
    pub protocol: i16,
}

impl AdvertisedEndpoint {
    /// `number` is the listener's index.
    pub(crate) fn of(number: usize, listener: &Listener, bound: SocketAddr) -> AdvertisedEndpoint {
        let (host, port) = listener.endpoint(bound);
        let wildcard = host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
        let name = listener
            .text
            .split_once("://")
            .map_or_else(|| "PLAINTEXT".to_owned(), |(name, _)| name.to_ascii_uppercase());
        let protocol = listener.protocol.id();
        let listener = if number == 0 || name != "PLAINTEXT" {
            name
        } else {
            format!("{name}-{}", number + 1)
        };
        AdvertisedEndpoint {
            listener,
            host: (!wildcard).then_some(host),
            port: u16::try_from(port).unwrap_or(0),
            protocol,
        }
    }
    pub(crate) fn tls(&self) -> bool {
        matches!(self.protocol, 1 | 3)
    }
}

/// An address that a client on this machine can connect to.
pub(crate) fn reachable(a: SocketAddr) -> SocketAddr {
    match a {
        SocketAddr::V4(v4) if v4.ip().is_unspecified() => {
            SocketAddr::from(([127, 0, 0, 1], a.port()))
        }
        SocketAddr::V6(v6) if v6.ip().is_unspecified() => {
            SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, a.port()))
        }
        _ => a,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(listeners: &str, advertised: &str, protocols: &str) -> ListenerProperties {
        let text = str::to_owned;
        ListenerProperties {
            listeners: text(listeners),
            advertised: text(advertised),
            protocols: text(protocols),
            controllers: text("CONTROLLER"),
            ..ListenerProperties::default()
        }
    }
    /// Each listener's advertised address for a connection to 10.0.0.1:7.
    fn advertised_to_clients(texts: &ListenerProperties) -> Result<Vec<String>> {
        let local = "10.0.0.1:7".parse().unwrap();
        Ok(read(texts)?
            .iter()
            .map(|l| l.endpoint(local))
            .map(|(host, port)| format!("{host} {port}"))
            .collect())
    }

    #[test]
    fn each_listener_advertises_its_own_address() {
        let map = "controller:plaintext,Internal:PLAINTEXT,EXTERNAL:PLAINTEXT";
        let two = "INTERNAL://127.0.0.1:1,external://127.0.0.1:2,CONTROLLER://127.0.0.1:3";
        for (listeners, advertised, map, want) in [
            (
                two,
                "EXTERNAL://kafka.example:9094,INTERNAL://broker:9092,CONTROLLER://c:1",
                map,
                &["broker 9092", "kafka.example 9094"][..],
            ),
            (two, "EXTERNAL://[::1]:9094", map, &["10.0.0.1 7", "::1 9094"]),
            // An address that cannot be connected to, and a port that is not known yet.
            (two, "INTERNAL://:0,EXTERNAL://0.0.0.0:5", map, &["10.0.0.1 7", "10.0.0.1 5"]),
            ("127.0.0.1:1,127.0.0.1:2", "h:5", "", &["h 5", "h 5"]),
            ("127.0.0.1:1", "EXTERNAL://h:5", "", &["h 5"]),
            (
                "PLAINTEXT://127.0.0.1:1,PLAINTEXT://127.0.0.1:2",
                "PLAINTEXT://a:1,PLAINTEXT://b:2",
                "",
                &["a 1", "b 2"],
            ),
            ("127.0.0.1:1", "", "", &["10.0.0.1 7"]),
            ("", "h:5", "", &[]),
        ] {
            assert_eq!(
                advertised_to_clients(&texts(listeners, advertised, map)).unwrap(),
                want,
                "{listeners} as {advertised}"
            );
        }
    }

    #[test]
    fn listener_names_map_to_protocols() {
        let map = "EXTERNAL:sasl_ssl,SSL:PLAINTEXT";
        let all = read(&texts(
            "EXTERNAL://127.0.0.1:1,SSL://127.0.0.1:2,SASL_PLAINTEXT://127.0.0.1:3,127.0.0.1:4",
            "",
            map,
        ))
        .unwrap();
        let ids: Vec<_> =
            all.iter().map(|l| (l.name.as_deref().unwrap_or_default(), l.protocol.id())).collect();
        assert_eq!(ids, [("EXTERNAL", 3), ("SSL", 0), ("SASL_PLAINTEXT", 2), ("", 0)]);
        let guarded = SecurityProtocol { tls: true, sasl: true };
        for (text, tls) in
            [("127.0.0.1:1", true), ("http://127.0.0.1:1", false), ("HTTPS://127.0.0.1:1", true)]
        {
            assert_eq!(
                Listener::of_http("registry.listeners", text, guarded).unwrap().protocol,
                SecurityProtocol { tls, sasl: true },
                "{text}"
            );
        }
        assert!(Listener::of_http("registry.listeners", "SSL://127.0.0.1:1", guarded).is_err());
    }

    #[test]
    fn errors_name_the_missing_setting() {
        for (listeners, advertised, map, part) in [
            ("EXTERNAL://:1", "", "", "add EXTERNAL:PLAINTEXT"),
            ("EXTERNAL://:1", "", "EXTERNAL:TLS", "SASL_SSL after the colon"),
            ("PLAINTEXT://:1", "", "plaintext:TLS", "SASL_SSL after the colon"),
            ("PLAINTEXT://:1", "", "PLAINTEXT=SSL", "NAME:PROTOCOL"),
            ("PLAINTEXT://:1", "", "UNUSED:TLS", "SASL_SSL after the colon"),
            (
                "PLAINTEXT://:1",
                "EXTERNAL://h:1",
                "",
                "no listener EXTERNAL; listeners has PLAINTEXT",
            ),
            ("CONTROLLER://:1", "", "", "no client could connect"),
            ("nonsense", "", "", "HOST:PORT"),
            ("h:70000", "", "", "65535"),
        ] {
            let message = read(&texts(listeners, advertised, map)).unwrap_err().to_string();
            assert!(message.contains(part), "{listeners}: {message}");
        }
        let wrong = ListenerProperties {
            inter_broker: "INTERNAL".into(),
            ..texts("PLAINTEXT://127.0.0.1:1", "", "")
        };
        assert!(read(&wrong).unwrap_err().message().contains("there is no listener INTERNAL"));
    }
}
