//! Reading a metadata log from its snapshot to its end: ours, or one that a Kafka controller of one
//! node wrote.
//!
//! Owns: what counts (transactions of metadata records), and whether this node may serve what the
//! log describes. Does not own: the batches around the values (the broker's `metadata`).
//!
//! Kafka's log is read as it is, since its records are ours. Registrations say nothing where the
//! node is alone. What keeps clients out and is not known here (kinds of entries that a later Kafka
//! has) must not be ignored, so such a directory is refused. So is one of several nodes: its
//! partitions are elsewhere too. Several directories of one node are for who opens them. A member
//! of a cluster reads its log with [`Replay::of_cluster`]: then registrations count, and leaders
//! are whom the log names.

use super::{CodecError, Entry, Image, Record, codec, decode};
use std::collections::BTreeSet;
use wellhead_base::TopicId;

/// Why an image cannot be served although its log can be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal(pub String);
impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for Refusal {}

/// An image in the making.
pub struct Replay {
    image: Image,
    /// The records of a transaction that has begun.
    pending: Option<Vec<Record>>,
    /// What must not be ignored, by kind and key.
    guards: BTreeSet<(&'static str, String)>,
    kafkas: bool,
    directories: BTreeSet<TopicId>,
    alone: bool,
}

impl Replay {
    /// For a node that is alone, from an image that is empty.
    pub fn new(image: Image) -> Self {
        Self {
            image,
            pending: None,
            guards: BTreeSet::new(),
            kafkas: false,
            directories: BTreeSet::new(),
            alone: true,
        }
    }
    /// For a member of a cluster, from an image that is empty.
    pub fn of_cluster(image: Image) -> Self {
        Self { alone: false, ..Self::new(image) }
    }

    /// Takes the next value of the snapshot or the log.
    pub fn value(&mut self, value: &[u8]) -> Result<(), CodecError> {
        match decode(value)? {
            Entry::Record(r)
                if self.alone && (r.of_broker() || matches!(r, Record::ClearEligible { .. })) =>
            {
                self.kafkas = true;
                if let Record::Broker(b) = r {
                    self.directories = b.directories.into_iter().collect();
                }
            }
            Entry::Record(Record::RemoveAcl { id })
                if self.guards.remove(&(codec::ACLS, id.to_string())) => {}
            Entry::Record(r) => match &mut self.pending {
                Some(pending) => pending.push(r),
                None => self.apply(&r)?,
            },
            Entry::Begin => self.pending = Some(Vec::new()),
            Entry::End => {
                for r in self.pending.take().unwrap_or_default() {
                    self.apply(&r)?;
                }
            }
            Entry::Abort => self.pending = None,
            Entry::Guard { what, key, there: true } => {
                self.kafkas = true;
                self.guards.insert((what, key));
            }
            Entry::Guard { what, key, there: false } => {
                self.kafkas = true;
                self.guards.remove(&(what, key));
            }
            Entry::Nothing => self.kafkas = true,
        }
        Ok(())
    }

    fn apply(&mut self, r: &Record) -> Result<(), CodecError> {
        self.image.replay(r).map_err(|e| CodecError(e.to_string()))
    }

    /// Whether Kafka's controller wrote some of it.
    pub fn kafkas(&self) -> bool {
        self.kafkas
    }

    /// The data directories that Kafka's broker had at its last start; none where it never ran.
    pub fn directories(&self) -> &BTreeSet<TopicId> {
        &self.directories
    }

    /// The image that the log comes to; on a node that is alone with this node as the leader of
    /// every partition. A transaction without an end did not happen.
    pub fn finish(mut self) -> Result<Image, Refusal> {
        if let Some((what, _)) = self.guards.first() {
            return Err(Refusal(format!("Kafka's metadata holds {what}")));
        }
        if self.alone {
            self.image.lead_all().map_err(|why| {
                Refusal(format!("{why}; only the directory of a cluster of one node can be opened"))
            })?;
        }
        Ok(self.image)
    }
}
