//! Client quotas by user, client id and IP address (KIP-546): commands and lookup. The broker
//! enforces them.

use super::{Decision, MetadataImage, Record, api_error};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_auth::host;
use wellhead_base::limits::METADATA_RECORDS_PER_REQUEST_MAX;
use wellhead_base::{Code, Error};

/// Maps entity types (`user`, `client-id`, `ip`) to a name, or to None for the default.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// A number that is compared by its bits.
#[derive(Debug, Clone, Copy)]
pub struct Rate(pub f64);
impl PartialEq for Rate {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}
impl Eq for Rate {}

/// One change of one quota; None removes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterQuota {
    pub key: String,
    pub value: Option<Rate>,
}

/// The parts of an entity as a client names them, and what is to change of its quotas.
pub type AlterEntity = (Vec<(String, Option<String>)>, Vec<AlterQuota>);

const CLIENT_QUOTA_KEYS: [&str; 4] =
    ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];
const IP_QUOTA_KEYS: [&str; 1] = ["connection_creation_rate"];

impl MetadataImage {
    pub fn quotas(&self) -> &BTreeMap<QuotaEntity, BTreeMap<String, Rate>> {
        &self.quotas
    }

    /// All changes of an entity, or none and the error.
    pub fn alter_quotas(
        &self,
        requests: &[AlterEntity],
        validate_only: bool,
    ) -> Decision<Vec<Result<(), Error>>> {
        let (mut records, mut seen) = (Vec::new(), BTreeSet::new());
        let response = requests
            .iter()
            .map(|(parts, changes)| {
                let entity = entity(parts)?;
                if !seen.insert(entity.clone()) {
                    return Err(api_error(
                        Code::INVALID_REQUEST,
                        "Duplicate entity in the request.",
                    ));
                }

                let mut own = Vec::new();
                for c in changes {
                    check(&entity, c)?;
                    let before = self.quotas.get(&entity).and_then(|q| q.get(&c.key)).copied();
                    if before != c.value {
                        own.push(Record::Quota {
                            entity: entity.clone(),
                            key: c.key.clone(),
                            value: c.value,
                        });
                    }
                }
                records.extend(own);
                Ok(())
            })
            .collect();

        if records.len() > METADATA_RECORDS_PER_REQUEST_MAX {
            let why = || {
                api_error(
                    Code::POLICY_VIOLATION,
                    format!("more than {METADATA_RECORDS_PER_REQUEST_MAX} quotas in one request"),
                )
            };
            return Decision {
                records: Vec::new(),
                response: requests.iter().map(|_| Err(why())).collect(),
            };
        }

        if validate_only {
            records.clear();
        }
        Decision { records, response }
    }

    pub(super) fn replay_quota(&mut self, entity: &QuotaEntity, key: &str, value: Option<Rate>) {
        let own = self.quotas.entry(entity.clone()).or_default();
        match value {
            Some(rate) => drop(own.insert(key.to_owned(), rate)),
            None => drop(own.remove(key)),
        }
        if own.is_empty() {
            self.quotas.remove(entity);
        }
    }

    pub(super) fn quota_records(&self) -> impl Iterator<Item = Record> {
        self.quotas.iter().flat_map(|(entity, all)| {
            all.iter().map(|(key, value)| Record::Quota {
                entity: entity.clone(),
                key: key.clone(),
                value: Some(*value),
            })
        })
    }

    /// Connections per second from one address, which is spelled as by [`host::text`].
    pub fn quota_of_address(&self, ip: &str) -> Option<f64> {
        let of = |name: Option<String>| {
            self.quotas
                .get(&QuotaEntity::from([("ip".to_owned(), name)]))?
                .get(IP_QUOTA_KEYS[0])
                .map(|r| r.0)
        };
        // IPv6 addresses are stored as the administrator spelled them.
        let other_spelling = || {
            let first = ip.contains(':').then(|| QuotaEntity::from([("ip".to_owned(), None)]))?;
            let names = self.quotas.range(first..).map_while(|(entity, _)| entity.get("ip"));
            of(Some(names.flatten().find(|name| host::canonical(name) == ip)?.clone()))
        };
        of(Some(ip.to_owned())).or_else(other_spelling).or_else(|| of(None))
    }

    /// The most specific quota for a user and client id, in Kafka's precedence, and the key under
    /// which connections share it.
    pub fn quota_of(
        &self,
        key: &str,
        user: &str,
        client: &str,
    ) -> Option<(Vec<Option<String>>, f64)> {
        if self.quotas.is_empty() {
            return None;
        }
        let (own_user, own_client) = (Some(Some(user)), Some(Some(client)));
        let default = Some(None);
        let order = [
            (own_user, own_client),
            (own_user, default),
            (own_user, None),
            (default, own_client),
            (default, default),
            (default, None),
            (None, own_client),
            (None, default),
        ];
        order.into_iter().find_map(|(u, c)| {
            let part = |kind: &str, name: Option<Option<&str>>| {
                name.map(|n| (kind.to_owned(), n.map(str::to_owned)))
            };
            let entity: QuotaEntity =
                part("user", u).into_iter().chain(part("client-id", c)).collect();
            let rate = self.quotas.get(&entity)?.get(key)?.0;
            // A default quota applies to each user separately.
            let shared = [u.map(|_| user.to_owned()), c.map(|_| client.to_owned())];
            Some((shared.to_vec(), rate))
        })
    }
}

fn entity(parts: &[(String, Option<String>)]) -> Result<QuotaEntity, Error> {
    let bad = |why: String| Err(api_error(Code::INVALID_REQUEST, why));
    let mut entity = QuotaEntity::new();
    for (kind, name) in parts {
        if !["user", "client-id", "ip"].contains(&kind.as_str()) {
            return bad(format!("Unhandled client quota entity type: {kind}"));
        }
        if name.as_deref() == Some("") {
            return bad(format!("Empty {kind} not supported"));
        }
        if entity.insert(kind.clone(), name.clone()).is_some() {
            return bad(format!("Duplicate entity type {kind}."));
        }
    }
    if entity.is_empty() {
        return bad("Invalid empty client quota entity".into());
    }
    if entity.contains_key("ip") && entity.len() > 1 {
        return bad(
            "Invalid quota entity combination, IP entity should not be combined with User or \
             ClientId"
                .into(),
        );
    }
    if let Some(Some(ip)) = entity.get("ip")
        && ip.parse::<std::net::IpAddr>().is_err()
    {
        return bad(format!("{ip} is not a valid IP address"));
    }
    Ok(entity)
}

fn check(entity: &QuotaEntity, c: &AlterQuota) -> Result<(), Error> {
    let bad = |why: String| Err(api_error(Code::INVALID_REQUEST, why));
    let known: &[&str] =
        if entity.contains_key("ip") { &IP_QUOTA_KEYS } else { &CLIENT_QUOTA_KEYS };
    if !known.contains(&c.key.as_str()) {
        return bad(format!("Invalid configuration key {}", c.key));
    }
    let Some(Rate(value)) = c.value else { return Ok(()) };
    if !value.is_finite() || value <= 0.0 {
        return bad(format!("Quota {} must be greater than 0", c.key));
    }
    if matches!(
        c.key.as_str(),
        "producer_byte_rate" | "consumer_byte_rate" | "connection_creation_rate"
    ) && value.fract() != 0.0
    {
        return bad(format!("Quota {} must be a whole number", c.key));
    }
    Ok(())
}
