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

use super::{CodecError, MetadataEntry, MetadataImage, Record, codec, decode};
use std::collections::BTreeSet;
use wellhead_base::TopicId;

/// Why an image cannot be served although its log can be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnsupportedMetadata(pub String);
impl std::fmt::Display for UnsupportedMetadata {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for UnsupportedMetadata {}

/// An image in the making.
pub struct ImageLoader {
    image: MetadataImage,
    /// The records of a transaction that has begun.
    pending: Option<Vec<Record>>,
    /// What must not be ignored, by kind and key.
    unsupported: BTreeSet<(&'static str, String)>,
    written_by_kafka: bool,
    directories: BTreeSet<TopicId>,
    standalone: bool,
}

impl ImageLoader {
    /// For a node that is alone, from an image that is empty.
    pub fn new(image: MetadataImage) -> Self {
        Self {
            image,
            pending: None,
            unsupported: BTreeSet::new(),
            written_by_kafka: false,
            directories: BTreeSet::new(),
            standalone: true,
        }
    }
    /// For a member of a cluster, from an image that is empty.
    pub fn for_cluster(image: MetadataImage) -> Self {
        Self { standalone: false, ..Self::new(image) }
    }

    /// Takes the next value of the snapshot or the log.
    pub fn value(&mut self, value: &[u8]) -> Result<(), CodecError> {
        match decode(value)? {
            MetadataEntry::Record(r)
                if self.standalone
                    && (r.is_broker_record() || matches!(r, Record::ClearEligible { .. })) =>
            {
                self.written_by_kafka = true;
                if let Record::Broker(b) = r {
                    self.directories = b.directories.into_iter().collect();
                }
            }
            MetadataEntry::Record(Record::RemoveAcl { id })
                if self.unsupported.remove(&(codec::ACLS, id.to_string())) => {}
            MetadataEntry::Record(r) => match &mut self.pending {
                Some(pending) => pending.push(r),
                None => self.apply(&r)?,
            },
            MetadataEntry::Begin => self.pending = Some(Vec::new()),
            MetadataEntry::End => {
                for r in self.pending.take().unwrap_or_default() {
                    self.apply(&r)?;
                }
            }
            MetadataEntry::Abort => self.pending = None,
            MetadataEntry::Unsupported { what, key, present: true } => {
                self.written_by_kafka = true;
                self.unsupported.insert((what, key));
            }
            MetadataEntry::Unsupported { what, key, present: false } => {
                self.written_by_kafka = true;
                self.unsupported.remove(&(what, key));
            }
            MetadataEntry::Ignored => self.written_by_kafka = true,
        }
        Ok(())
    }

    fn apply(&mut self, r: &Record) -> Result<(), CodecError> {
        self.image.replay(r).map_err(|e| CodecError(e.to_string()))
    }

    /// Whether Kafka's controller wrote some of it.
    pub fn written_by_kafka(&self) -> bool {
        self.written_by_kafka
    }

    /// The data directories that Kafka's broker had at its last start; none where it never ran.
    pub fn directories(&self) -> &BTreeSet<TopicId> {
        &self.directories
    }

    /// The image that the log comes to; on a node that is alone with this node as the leader of
    /// every partition. A transaction without an end did not happen.
    pub fn finish(mut self) -> Result<MetadataImage, UnsupportedMetadata> {
        if let Some((what, _)) = self.unsupported.first() {
            return Err(UnsupportedMetadata(format!("Kafka's metadata holds {what}")));
        }
        if self.standalone {
            self.image.lead_all().map_err(|why| {
                UnsupportedMetadata(format!(
                    "{why}; only the directory of a cluster of one node can be opened"
                ))
            })?;
        }
        Ok(self.image)
    }
}
