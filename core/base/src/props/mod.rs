//! The property tables of brokers, topics and clients (Kafka's `ConfigDef`). Rust, C, Go, Python
//! and the command line all use them, so names, defaults and errors are the same everywhere.

pub mod broker;
pub mod client;
pub mod group;
pub mod purpose;
pub mod topic;
mod unused;

use crate::error::{Error, Result};

/// The type and valid values of a property.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    Str,
    /// `true`/`false`, and `1`/`0`, `yes`/`no`, `t`/`f` as librdkafka accepts them.
    Bool,
    /// An integer within inclusive bounds.
    Int(i64, i64),
    /// A sentinel (such as -1 for unlimited), or an integer within the inclusive bounds that
    /// follow.
    IntOr(i64, i64, i64),
    /// A number within the bounds, both included.
    Float(f64, f64),
    /// One of these values. `alias=value` defines an alias.
    OneOf(&'static [&'static str]),
    /// A comma-separated list of words.
    List,
    /// A comma-separated list of these words.
    ListOf(&'static [&'static str]),
    /// `PARTITION:BROKER`, comma-separated, or `*` for all.
    Replicas,
    /// Never printed, described or logged.
    Secret,
    /// Not text: a callback or an object of the host language; the core ignores it.
    Host,
}

/// The component that a property configures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Broker,
    Topic,
    Group,
    Producer,
    Consumer,
    /// Producer, consumer and admin.
    Client,
}

/// The definition of a property.
#[derive(Debug, Clone, Copy)]
pub struct Property {
    pub name: &'static str,
    /// Other spellings that mean the same.
    pub aliases: &'static [&'static str],
    pub side: Side,
    pub kind: Kind,
    /// The value when none is given; "" where there is none.
    pub default: &'static str,
    /// The description for users, including the unit.
    pub doc: &'static str,
    /// Whether the value can change while the broker runs.
    pub dynamic: bool,
    /// False for properties that are accepted and logged only because Kafka's files and tools set
    /// them.
    pub has_effect: bool,
}

impl Property {
    const fn new(
        side: Side,
        name: &'static str,
        kind: Kind,
        default: &'static str,
        doc: &'static str,
    ) -> Self {
        Self { name, aliases: &[], side, kind, default, doc, dynamic: false, has_effect: true }
    }
    const fn dynamic(self) -> Self {
        Self { dynamic: true, ..self }
    }
    const fn without_effect(self) -> Self {
        Self { has_effect: false, ..self }
    }

    /// Checks `value` and returns its canonical text.
    pub fn check(&self, value: &str) -> Result<String> {
        let bad = |want: &str| {
            Err(Error::invalid_arg(format!(
                "Invalid value for configuration property \"{}\": {value} ({want})",
                self.name
            )))
        };

        let v = value.trim();
        match self.kind {
            Kind::Str | Kind::Secret | Kind::Host => Ok(value.to_owned()),
            Kind::List => Ok(list_items(v).collect::<Vec<_>>().join(",")),
            Kind::ListOf(known) => {
                let mut list: Vec<&str> = Vec::new();
                for word in list_items(v) {
                    if !known.contains(&word) {
                        return bad(&format!("expected a list of {}", known.join(", ")));
                    }
                    if !list.contains(&word) {
                        list.push(word);
                    }
                }
                Ok(list.join(","))
            }
            Kind::Replicas => {
                let whole = |n: &str| n.parse::<u32>().is_ok();
                let pair = |w: &str| {
                    w.split_once(':')
                        .is_some_and(|(partition, broker)| whole(partition) && whole(broker))
                };
                if v == "*" || list_items(v).all(pair) {
                    Ok(list_items(v).collect::<Vec<_>>().join(","))
                } else {
                    bad("expected PARTITION:BROKER, comma-separated, or *")
                }
            }
            Kind::Bool => match v.to_ascii_lowercase().as_str() {
                "true" | "1" | "yes" | "t" | "on" => Ok("true".into()),
                "false" | "0" | "no" | "f" | "off" => Ok("false".into()),
                _ => bad("expected true or false"),
            },
            Kind::Int(lo, hi) => match v.parse::<i64>() {
                Ok(n) if (lo..=hi).contains(&n) => Ok(n.to_string()),
                _ => bad(&format!("expected {}", describe_integer(lo, hi))),
            },
            Kind::IntOr(apart, lo, hi) => match v.parse::<i64>() {
                Ok(n) if n == apart || (lo..=hi).contains(&n) => Ok(n.to_string()),
                _ => bad(&format!("expected {apart} or {}", describe_integer(lo, hi))),
            },
            Kind::Float(lo, hi) => match v.parse::<f64>() {
                Ok(n) if (lo..=hi).contains(&n) => Ok(v.to_owned()),
                _ => bad(&format!("expected a number from {lo} to {hi}")),
            },
            // Java configurations use an empty value for "none".
            Kind::OneOf(words) if v.is_empty() && words.contains(&"none") => Ok("none".to_owned()),
            Kind::OneOf(words) => {
                for w in words {
                    let (from, to) = w.split_once('=').unwrap_or((w, w));
                    if from.eq_ignore_ascii_case(v) || to.eq_ignore_ascii_case(v) {
                        return Ok(to.to_owned());
                    }
                }
                let names: Vec<_> =
                    words.iter().map(|w| w.split_once('=').map_or(*w, |(f, _)| f)).collect();
                bad(&format!("expected one of {}", names.join(", ")))
            }
        }
    }
}

/// The non-empty items of a comma-separated list.
fn list_items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|w| !w.is_empty())
}

/// Describes an integer range for error messages.
fn describe_integer(lo: i64, hi: i64) -> String {
    match (lo, hi) {
        (i64::MIN, i64::MAX) => "a whole number".into(),
        (_, i64::MAX) => format!("a whole number of at least {lo}"),
        _ => format!("a whole number from {lo} to {hi}"),
    }
}

/// The row of `name` (or of an alias of it) in `table`.
pub fn find<'a>(table: &'a [Property], name: &str) -> Option<&'a Property> {
    table.iter().find(|p| p.name == name || p.aliases.contains(&name))
}

/// The error for an unknown name, with the closest known name as a suggestion.
pub fn unknown(tables: &[&[Property]], name: &str) -> Error {
    let hint = nearest(
        tables
            .iter()
            .flat_map(|t| t.iter())
            .flat_map(|p| std::iter::once(p.name).chain(p.aliases.iter().copied())),
        name,
    );
    match hint {
        Some(h) => Error::invalid_arg(format!(
            "No such configuration property: \"{name}\" (did you mean \"{h}\"?)"
        )),
        None => Error::invalid_arg(format!("No such configuration property: \"{name}\"")),
    }
}

/// How many rows the parts of a table have.
const fn rows(mut parts: &[&[Property]]) -> usize {
    let mut count = 0;
    while let [part, rest @ ..] = parts {
        (count, parts) = (count + part.len(), rest);
    }
    count
}

/// Concatenates parts that have `N` rows in total.
const fn joined<const N: usize>(mut parts: &[&[Property]]) -> [Property; N] {
    let (mut table, mut at) = ([parts[0][0]; N], 0);
    while let [part, rest @ ..] = parts {
        table.split_at_mut(at).1.split_at_mut(part.len()).0.copy_from_slice(part);
        (at, parts) = (at + part.len(), rest);
    }
    table
}

/// The candidate closest to `name` by edit distance, if it is a plausible correction.
pub fn nearest<'a>(candidates: impl Iterator<Item = &'a str>, name: &str) -> Option<&'a str> {
    let name = name.trim().to_ascii_lowercase().replace('_', ".");
    if name.len() > 200 {
        return None;
    }
    let distances = candidates.map(|c| (strsim::levenshtein(c, &name), c));
    let (distance, best) = distances.min_by_key(|&(d, _)| d)?;
    (distance <= 2 + best.len().min(name.len()) / 5).then_some(best)
}

/// Validated properties by canonical name.
#[derive(Clone, Default)]
pub struct Properties {
    set: std::collections::BTreeMap<&'static str, String>,
}

impl Properties {
    /// Reads pairs against `tables`. The first unknown name or wrong value is an error; a later
    /// pair replaces an earlier one.
    pub fn read<K: AsRef<str>, V: AsRef<str>>(
        tables: &[&'static [Property]],
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        let mut set = std::collections::BTreeMap::new();
        for (k, v) in pairs {
            let k = k.as_ref();
            let p = tables
                .iter()
                .find_map(|t| find(t, k).or_else(|| client::find_topic_prefixed(t, k)))
                .ok_or_else(|| unknown(tables, k))?;
            let value = client::normalize(p, v.as_ref());
            // The error quotes the original value.
            set.insert(p.name, p.check(&value).or_else(|_| p.check(v.as_ref()))?);
        }
        Ok(Self { set })
    }
    /// The text that was set under this canonical name, if any.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.set.get(name).map(String::as_str)
    }
    /// The text set, or the row's default.
    pub fn text(&self, p: &Property) -> String {
        self.get(p.name).unwrap_or(p.default).to_owned()
    }
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.set.iter().map(|(k, v)| (*k, v.as_str()))
    }
    pub fn is_set(&self, name: &str) -> bool {
        self.set.contains_key(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_suggests_only_close_matches() {
        let names = ["bootstrap.servers", "group.id", "acks"];
        assert_eq!(nearest(names.iter().copied(), "bootstrap.server"), Some("bootstrap.servers"));
        assert_eq!(nearest(names.iter().copied(), "bootstrap_servers"), Some("bootstrap.servers"));
        assert_eq!(nearest(names.iter().copied(), "zzzzzzzz"), None);
    }

    #[test]
    fn values_are_checked_by_kind() {
        let p = |kind| Property::new(Side::Client, "x", kind, "", "");
        assert_eq!(p(Kind::Bool).check("T").unwrap(), "true");
        assert!(p(Kind::Bool).check("maybe").is_err());
        assert_eq!(p(Kind::Int(-1, 5)).check(" 5 ").unwrap(), "5");
        assert!(p(Kind::Int(-1, 5)).check("6").unwrap_err().to_string().contains("from -1 to 5"));
        assert_eq!(
            p(Kind::OneOf(&["smallest=earliest", "earliest"])).check("smallest").unwrap(),
            "earliest"
        );
        assert!(p(Kind::OneOf(&["a", "b"])).check("c").is_err());
        assert_eq!(p(Kind::OneOf(&["org.x.Rack"])).check("org.x.rack").unwrap(), "org.x.Rack");
        assert_eq!(p(Kind::IntOr(-1, 1, 9)).check("-1").unwrap(), "-1");
        assert!(
            p(Kind::IntOr(-1, 1, 9))
                .check("0")
                .unwrap_err()
                .to_string()
                .contains("-1 or a whole number from 1 to 9")
        );
        assert_eq!(
            p(Kind::ListOf(&["compact", "delete"])).check("delete, compact,delete,").unwrap(),
            "delete,compact"
        );
        assert!(
            p(Kind::ListOf(&["compact", "delete"]))
                .check("detele")
                .unwrap_err()
                .to_string()
                .contains("compact, delete")
        );
        assert_eq!(p(Kind::Replicas).check("0:1, 1:1").unwrap(), "0:1,1:1");
        assert!(p(Kind::Replicas).check("0:1,*").is_err());
    }

    #[test]
    fn every_table_holds_its_own_defaults_and_names_nothing_twice() {
        for table in [client::TABLE, topic::TABLE, group::TABLE, broker::TABLE, broker::UNUSED] {
            let mut seen = std::collections::BTreeSet::new();
            for p in table {
                assert!(
                    p.default.is_empty() || p.check(p.default).is_ok(),
                    "{}: default {}",
                    p.name,
                    p.default
                );
                for n in std::iter::once(&p.name).chain(p.aliases) {
                    assert!(seen.insert((p.side as u8, *n)), "{n} stands twice");
                }
            }
        }
    }
}
