//! Broker registrations (Kafka's `ClusterImage`). A standalone node has none.
//!
//! A broker goes from fenced (in no ISR) to active, to stopping (controlled shutdown), and back to
//! fenced. A new incarnation starts fenced with a higher epoch. `controller` tracks the heartbeats.

use super::{MetadataImage, Partition, Record, ReplayError};
use std::sync::Arc;
use wellhead_base::TopicId;

/// A broker's registered listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub listener: String,
    pub host: String,
    pub port: u16,
    /// Kafka's number of the security protocol.
    pub protocol: i16,
}

/// The levels of one feature that a node can read and write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeatureRange {
    pub feature: String,
    pub min: i16,
    pub max: i16,
}

/// A pseudo-feature that marks Apache Kafka's brokers, which acknowledge unsynced data. Kafka
/// ignores it.
pub(super) const APACHE_KAFKA_MARKER: &str = "wellhead.kafka";

/// One registered broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    pub id: i32,
    /// Unique per process start.
    pub incarnation: TopicId,
    /// The broker epoch: the offset of this incarnation's registration.
    pub epoch: i64,
    pub endpoints: Vec<Endpoint>,
    pub features: Vec<FeatureRange>,
    pub rack: Option<String>,
    pub fenced: bool,
    /// In controlled shutdown: it keeps its replicas and leads none.
    pub stopping: bool,
    /// The ids of its data directories, but for those that have failed.
    pub directories: Vec<TopicId>,
}

impl Broker {
    /// Whether it may lead and be in an ISR.
    pub fn active(&self) -> bool {
        !self.fenced && !self.stopping
    }
    /// Whether it runs Apache Kafka, and so can lose acknowledged data in a power failure.
    pub fn is_apache_kafka(&self) -> bool {
        self.features.iter().any(|l| l.feature == APACHE_KAFKA_MARKER)
    }
    /// Whether it runs any release of Wellhead. Under Apache Kafka's controllers, its brokers have
    /// no marker. But only ours declare a feature with an unlimited range, to ignore it.
    pub fn is_wellhead(&self) -> bool {
        !self.is_apache_kafka() && self.features.iter().any(|l| l.max == i16::MAX)
    }
    /// Whether this directory is online on the broker. Zero means unassigned.
    pub fn serves(&self, directory: TopicId) -> bool {
        directory.is_zero() || self.directories.is_empty() || self.directories.contains(&directory)
    }
    /// Whether it can read and write what this level of a feature brings.
    pub fn supports(&self, feature: &str, level: i16) -> bool {
        level == 0
            || self
                .features
                .iter()
                .any(|l| l.feature == feature && (l.min..=l.max).contains(&level))
    }
}

impl FeatureRange {
    /// The feature that marks an Apache Kafka broker.
    pub fn apache_kafka_marker() -> FeatureRange {
        FeatureRange { feature: APACHE_KAFKA_MARKER.to_owned(), min: 1, max: 1 }
    }
}

impl Record {
    /// Whether this record changes a broker registration.
    pub(super) fn is_broker_record(&self) -> bool {
        matches!(self, Self::Broker(_) | Self::BrokerChange { .. } | Self::RemoveBroker { .. })
    }
}

impl MetadataImage {
    /// The registered brokers in id order; none on a standalone node.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = &Broker> {
        self.nodes.values().map(|b| &**b)
    }
    pub fn node(&self, id: i32) -> Option<&Broker> {
        self.nodes.get(&id).map(|b| &**b)
    }
    /// Whether no broker ever registered: this node holds and leads everything.
    pub fn is_standalone(&self) -> bool {
        self.nodes.is_empty()
    }
    /// Whether the broker may lead and be in an ISR now.
    pub fn active(&self, id: i32) -> bool {
        self.node(id).is_some_and(Broker::active)
    }
    /// Whether this broker may lead this very partition and be in its ISR now.
    pub fn replica_available(&self, p: &Partition, id: i32) -> bool {
        self.node(id).is_some_and(|b| b.active() && b.serves(p.directory_of(id)))
    }

    pub(super) fn replay_broker(&mut self, record: &Record) -> Result<(), ReplayError> {
        match record {
            Record::Broker(broker) => {
                if let Some(old) = self.node(broker.id).filter(|old| old.epoch > broker.epoch) {
                    return Err(ReplayError(format!(
                        "broker {} went back from epoch {} to {}",
                        old.id, old.epoch, broker.epoch
                    )));
                }
                self.nodes.insert(broker.id, Arc::new(broker.clone()));
            }
            Record::BrokerChange { id, epoch, fenced, stopping, directories } => {
                let broker = self.nodes.get_mut(id).filter(|b| b.epoch == *epoch);
                let broker = broker.ok_or_else(|| {
                    ReplayError(format!(
                        "a change of broker {id} of epoch {epoch}, which is not registered"
                    ))
                })?;
                let broker = Arc::make_mut(broker);
                broker.fenced = fenced.unwrap_or(broker.fenced);
                broker.stopping |= *stopping;
                if !directories.is_empty() {
                    broker.directories.clone_from(directories);
                }
            }
            Record::RemoveBroker { id, epoch } => {
                if self.node(*id).is_none_or(|b| b.epoch != *epoch) {
                    return Err(ReplayError(format!("no broker {id} of epoch {epoch} to remove")));
                }
                self.nodes.remove(id);
            }
            _ => {}
        }
        Ok(())
    }
}
