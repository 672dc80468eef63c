//! Values that Apache Kafka refuses and release 0.1.0 accepted without harm. Programs that set
//! them keep running, with a warning.

use crate::props::Property;

/// Broker properties that 0.1.0 ignored, whatever their value, and that have an effect now.
const IGNORED_BY_FIRST_RELEASE: &[&str] = &[
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "connection.failed.authentication.delay.ms",
    "connections.max.reauth.ms",
    "delegation.token.expiry.time.ms",
    "delegation.token.max.lifetime.ms",
    "log.cleaner.io.max.bytes.per.second",
    "max.connection.creation.rate",
    "process.roles",
    "replica.fetch.max.bytes",
    "replica.fetch.min.bytes",
    "replica.fetch.response.max.bytes",
    "replica.fetch.wait.max.ms",
    "replica.lag.time.max.ms",
    "replica.selector.class",
    "replica.socket.timeout.ms",
];

/// Whether 0.1.0 started with any value of this property from the broker's table.
pub(crate) fn ignored_by_first_release(p: &Property) -> bool {
    IGNORED_BY_FIRST_RELEASE.contains(&p.name)
}

impl Property {
    /// The effect of a value that is accepted although it does not match the property's kind.
    pub(crate) fn tolerates(&self, value: &str) -> Option<&'static str> {
        let zero = value.trim().parse() == Ok(0);
        match self.name {
            "compression.gzip.level" if zero => {
                Some("gzip stores batches without compressing them")
            }
            "log.retention.ms" | "log.retention.minutes" | "log.retention.hours" if zero => Some(
                "topics without their own retention.ms lose all records at each retention check; \
                 -1 keeps them",
            ),
            "leader.replication.throttled.replicas" | "follower.replication.throttled.replicas" => {
                Some("entries other than PARTITION:BROKER or * throttle nothing")
            }
            _ => None,
        }
    }

    /// The warning for a value that `check` accepts only for programs of release 0.1.0.
    pub fn warning(&self, value: &str) -> Option<String> {
        let effect = self.tolerates(value).filter(|_| self.check_kind(value).is_err())?;
        Some(format!("{}={value} is not valid in Apache Kafka. Here {effect}", self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::props::{broker, find, topic};

    #[test]
    fn tolerated_values_are_accepted_with_a_warning_and_others_are_refused() {
        for (table, name, tolerated, valid) in [
            (broker::TABLE, "compression.gzip.level", "0", "1"),
            (broker::TABLE, "log.retention.hours", "0", "-1"),
            (topic::TABLE, "compression.gzip.level", "0", "9"),
            (topic::TABLE, "leader.replication.throttled.replicas", "some", "0:1"),
        ] {
            let p = find(table, name).unwrap();
            assert_eq!(p.check(tolerated).unwrap(), tolerated);
            assert!(p.warning(tolerated).unwrap().contains(name));
            assert_eq!(p.warning(valid), None);
        }
        assert!(find(topic::TABLE, "compression.gzip.level").unwrap().check("10").is_err());
        assert!(IGNORED_BY_FIRST_RELEASE.iter().all(|name| find(broker::TABLE, name).is_some()));
    }
}
