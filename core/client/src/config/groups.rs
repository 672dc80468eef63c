//! The settings of the consumer group protocol (KIP-848) and of share consumers (KIP-932).

use super::{Backoff, Config};
use wellhead_base::{Code, Error, Result, TopicId};

#[derive(Clone, Debug)]
pub(crate) struct ConsumerProtocolConfig {
    pub member_id: String,
    pub assignor: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct ShareConfig {
    pub group_id: String,
    pub member_id: String,
    pub explicit: bool,
    pub record_limit: bool,
    pub poll_records_max: usize,
    pub max_poll_interval_ms: i64,
    pub fetch_wait_ms: i32,
    pub fetch_bytes: i32,
    pub fetch_min_bytes: i32,
    pub check_crcs: bool,
    pub auto_create: bool,
    pub retry_backoff: Backoff,
}

/// Properties that `group.protocol=consumer` rejects, each with its replacement.
const CLASSIC_ONLY: &[(&str, &str)] = &[
    ("partition.assignment.strategy", "use group.remote.assignor"),
    ("session.timeout.ms", "set the group config consumer.session.timeout.ms"),
    ("heartbeat.interval.ms", "set the group config consumer.heartbeat.interval.ms"),
];

/// Properties that a share consumer rejects, each with its replacement.
const NOT_FOR_SHARE_GROUPS: &[(&str, &str)] = &[
    ("auto.offset.reset", "set the group config share.auto.offset.reset"),
    ("isolation.level", "set the group config share.isolation.level"),
    ("session.timeout.ms", "set the group config share.session.timeout.ms"),
    ("heartbeat.interval.ms", "set the group config share.heartbeat.interval.ms"),
    ("enable.auto.commit", "use share.acknowledgement.mode"),
    ("enable.auto.offset.store", "use share.acknowledgement.mode"),
    ("auto.commit.interval.ms", "acknowledgements are sent at once"),
    ("enable.partition.eof", "a member has no position in a partition"),
    ("group.instance.id", "share groups have no static members"),
    ("group.protocol", "share groups have their own protocol"),
    ("group.remote.assignor", "share groups have one assignor"),
    ("partition.assignment.strategy", "share groups have one assignor"),
    ("topic.blacklist", "subscribe only to the topics to read"),
];

impl Config {
    fn reject_any(&self, properties: &[(&str, &str)], client: &str) -> Result<()> {
        properties.iter().find(|(name, _)| self.is_set(name)).map_or(Ok(()), |(name, advice)| {
            Err(Error::invalid_arg(format!("{name} does not apply to {client}: {advice}")))
        })
    }

    /// None for the classic protocol.
    pub(super) fn consumer_protocol(&self) -> Result<Option<ConsumerProtocolConfig>> {
        let assignor = Some(self.text("group.remote.assignor")).filter(|a| !a.is_empty());
        if self.text("group.protocol") != "consumer" {
            // Not an error, because earlier releases accepted it.
            if assignor.is_some() {
                super::warn_once(
                    "group.remote.assignor has no effect without group.protocol=consumer".into(),
                );
            }
            return Ok(None);
        }
        self.reject_any(CLASSIC_ONLY, "group.protocol=consumer")?;
        Ok(Some(ConsumerProtocolConfig { member_id: new_member_id()?, assignor }))
    }

    pub fn share(&self) -> Result<ShareConfig> {
        self.reject_any(NOT_FOR_SHARE_GROUPS, "a share consumer")?;
        let group_id = self.text("group.id");
        if group_id.trim().is_empty() {
            return Err(Error::invalid_arg("group.id is not set: a share consumer needs a group"));
        }
        let capped = self.is_set("max.poll.records");
        Ok(ShareConfig {
            group_id,
            member_id: new_member_id()?,
            explicit: self.text("share.acknowledgement.mode") == "explicit",
            record_limit: self.text("share.acquire.mode") == "record_limit",
            poll_records_max: if capped {
                self.int("max.poll.records") as usize
            } else {
                i32::MAX as usize
            },
            max_poll_interval_ms: self.int("max.poll.interval.ms"),
            fetch_wait_ms: self.int("fetch.wait.max.ms") as i32,
            fetch_bytes: self.int("fetch.max.bytes") as i32,
            fetch_min_bytes: self.int("fetch.min.bytes") as i32,
            check_crcs: self.flag("check.crcs"),
            auto_create: self.flag("allow.auto.create.topics"),
            retry_backoff: self.retry_backoff(),
        })
    }
}

/// A random member id, which lasts as long as the client (KIP-1082).
fn new_member_id() -> Result<String> {
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|e| {
        Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot generate a member id: {e}"))
    })?;
    Ok(TopicId::from_random(random).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_property_that_does_not_apply_is_rejected_with_its_replacement() {
        let defaults =
            Config::read([("group.instance.id", "i"), ("group.remote.assignor", "range")]).unwrap();
        let with =
            |base: (&str, &str), name| Config::read([base, (name, &*defaults.text(name))]).unwrap();
        for (name, advice) in CLASSIC_ONLY {
            let e = with(("group.protocol", "consumer"), name).consumer().unwrap_err();
            assert!(e.message().starts_with(name) && e.message().ends_with(advice), "{e}");
        }
        for (name, advice) in NOT_FOR_SHARE_GROUPS {
            let e = with(("group.id", "g"), name).share().unwrap_err();
            assert!(e.message().starts_with(name) && e.message().ends_with(advice), "{e}");
        }
        assert!(with(("group.id", " "), "client.id").share().is_err());
        assert!(defaults.consumer().unwrap().consumer_protocol.is_none());
    }
}
