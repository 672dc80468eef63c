//! Which of consumer, share and streams groups are enabled. Any node may become a group's
//! coordinator, so beside Apache Kafka's brokers the finalized features decide.

use super::{
    Broker, Feature, FeatureUpdate, MetadataImage, Record, SHARE_STATE_TOPIC, UpgradeType,
    api_error,
};
use wellhead_base::{Code, Error};

/// A group protocol that is based on heartbeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupProtocol {
    Consumer,
    Share,
    Streams,
}

impl GroupProtocol {
    pub(super) const ALL: [Self; 3] = [Self::Consumer, Self::Share, Self::Streams];

    pub fn name(self) -> &'static str {
        match self {
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }

    fn manual_key(self) -> &'static str {
        match self {
            Self::Consumer => "manual/group.version",
            Self::Share => "manual/share.version",
            Self::Streams => "manual/streams.version",
        }
    }

    /// Kafka's feature and its newest level. Level 2 of `share.version` has dead letters.
    pub(super) fn feature(self) -> (&'static str, i16) {
        match self {
            Self::Consumer => ("group.version", 1),
            Self::Share => ("share.version", 2),
            Self::Streams => ("streams.version", 1),
        }
    }
}

impl MetadataImage {
    /// Fails with UNSUPPORTED_VERSION and the remedy unless the protocol is enabled.
    pub fn check_group_protocol(&self, protocol: GroupProtocol) -> Result<(), Error> {
        const ENABLED: &str = "group.coordinator.rebalance.protocols";
        let (name, feature) = (protocol.name(), self.group_feature(protocol));
        let remedy = if feature.level == 0 {
            format!("finalize the feature {}={}", feature.name, feature.max)
        } else if protocol != GroupProtocol::Share && !self.broker_property(ENABLED).contains(name)
        {
            format!("add it to {ENABLED}")
        } else {
            return Ok(());
        };
        let message = format!("The {name} group protocol is disabled: {remedy}");
        Err(api_error(Code::UNSUPPORTED_VERSION, message))
    }

    /// Whether there is state that an earlier release would lose or expose. Consumer and streams
    /// groups do not count: it ignores their members and keeps their offsets.
    pub fn group_protocols_in_use(&self) -> bool {
        self.topic(SHARE_STATE_TOPIC).is_some() || !self.groups.is_empty()
    }

    /// The records that switch a protocol off, if the update asks for that.
    pub(super) fn disable_group_protocol(&self, update: &FeatureUpdate) -> Option<[Record; 2]> {
        let protocol = GroupProtocol::ALL.into_iter().find(|p| p.feature().0 == update.name)?;
        let disables = (update.level, update.upgrade) == (0, UpgradeType::Downgrade);
        (disables && self.group_feature(protocol).level > 0).then(|| {
            [
                Record::Feature { name: update.name.clone(), level: 0 },
                Record::controller_state(protocol.manual_key(), Some("true".into())),
            ]
        })
    }

    /// The newest level. The finalized one applies if there are Apache Kafka brokers, which follow
    /// it, or once an operator has switched the protocol off.
    pub(super) fn group_feature(&self, protocol: GroupProtocol) -> Feature {
        let (name, max) = protocol.feature();
        let only_ours = self.nodes().all(Broker::is_wellhead);
        let finalized = self.features.get(name).map_or(0, |level| max.min(*level));
        let is_manual = self.controller_state(protocol.manual_key()).is_some();
        let level = if only_ours && !is_manual { max } else { finalized };
        Feature { name, min: level, max, level }
    }
}
