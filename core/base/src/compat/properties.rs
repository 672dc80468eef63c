//! Values that Apache Kafka refuses and release 0.1.0 accepted without harm. Programs that set
//! them keep running, with a warning.

use crate::props::Property;

impl Property {
    /// The effect of a value that is accepted although it does not match the property's kind.
    pub(crate) fn tolerates(&self, value: &str) -> Option<&'static str> {
        let zero = value.trim().parse() == Ok(0);
        match self.name {
            "compression.gzip.level" if zero => {
                Some("gzip stores batches without compressing them")
            }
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
    use crate::props::{broker, find, topic};

    #[test]
    fn tolerated_values_are_accepted_with_a_warning_and_others_are_refused() {
        for (table, name, tolerated, valid) in [
            (broker::TABLE, "compression.gzip.level", "0", "1"),
            (topic::TABLE, "compression.gzip.level", "0", "9"),
            (topic::TABLE, "leader.replication.throttled.replicas", "some", "0:1"),
        ] {
            let p = find(table, name).unwrap();
            assert_eq!(p.check(tolerated).unwrap(), tolerated);
            assert!(p.warning(tolerated).unwrap().contains(name));
            assert_eq!(p.warning(valid), None);
        }
        assert!(find(topic::TABLE, "compression.gzip.level").unwrap().check("10").is_err());
    }
}
