//! The committed log. The first voter that replays a batch fixes the content of its offset for all
//! voters, permanently.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use wellhead_quorum::{CommittedBatch, ReplicatedState};
use wellhead_record::{BatchRef, crc32c};

#[derive(Debug, Default)]
pub struct History {
    /// The digest of each batch, by base offset.
    batches: BTreeMap<i64, u64>,
    /// The digest of the log prefix, by batch end offset.
    images: BTreeMap<i64, u64>,
    /// Proposals, by their numbers: where they are.
    values: BTreeMap<u64, i64>,
    refused: BTreeSet<u64>,
    /// The leader of each term, by voter id.
    leaders: BTreeMap<u64, u64>,
    pub end: i64,
    pub acknowledged: u64,
    pub repairs: u64,
    /// The first invariant violation.
    pub broken: Option<String>,
}

pub type Shared = Arc<Mutex<History>>;

pub use crate::seeds::lock;

pub fn figure(from: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(from ^ 0xcbf2_9ce4_8422_2325, |h, b| {
        (h ^ u64::from(*b)).wrapping_mul(0x0100_0000_01b3)
    })
}

impl History {
    pub fn broke(&mut self, what: String) {
        self.broken.get_or_insert(what);
    }

    /// The expected batch at this offset, for checking the files.
    pub fn is(&self, offset: i64, bytes: &[u8]) -> bool {
        self.batches.get(&offset) == Some(&figure(0, bytes))
    }

    fn replayed(&mut self, who: &str, batch: &BatchRef<'_>, image: u64) {
        let (offset, next) = (batch.base_offset(), batch.last_offset() + 1);
        let bytes = figure(0, batch.bytes());
        if *self.batches.entry(offset).or_insert(bytes) != bytes {
            self.broke(format!(
                "{who} has another batch at offset {offset} than was committed there"
            ));
        }
        if *self.images.entry(next).or_insert(image) != image {
            self.broke(format!("{who} has another image at offset {next}"));
        }
        if next > self.end {
            if offset != self.end {
                self.broke(format!("{who} goes on at {offset}, and the log ends at {}", self.end));
            }
            self.end = next;
        }
        let (value, decided_at) = proposal(batch);
        if decided_at.is_some_and(|at| at != offset) {
            self.broke(format!("proposal {value} was decided at offset {decided_at:?} and committed at {offset}: others came between"));
        }
        if *self.values.entry(value).or_insert(offset) != offset {
            self.broke(format!("proposal {value} was committed twice"));
        }
    }

    pub fn answered(&mut self, value: u64, committed: CommittedBatch) {
        self.acknowledged += 1;
        if self.values.get(&value) != Some(&committed.offset) {
            self.broke(format!(
                "proposal {value} was acknowledged at {} and is not there",
                committed.offset
            ));
        }
    }
    pub fn refused(&mut self, value: u64) {
        self.refused.insert(value);
    }

    pub fn leads(&mut self, term: u64, voter: u64) {
        let first = *self.leaders.entry(term).or_insert(voter);
        if first != voter {
            self.broke(format!("term {term} has two leaders: {first:x} and {voter:x}"));
        }
    }
    pub fn terms(&self) -> usize {
        self.leaders.len()
    }

    /// At the end: nothing that was refused may have been done.
    pub fn settle(&mut self) {
        if let Some(value) = self.refused.iter().find(|v| self.values.contains_key(v)) {
            let what = format!("proposal {value} was refused and committed");
            self.broke(what);
        }
    }
}

/// The number that a proposal carries, and where the image was that it was decided on.
fn proposal(batch: &BatchRef<'_>) -> (u64, Option<i64>) {
    let mut scratch = Vec::new();
    let first =
        batch.records(&mut scratch, 1 << 20).ok().and_then(|mut r| r.next()).and_then(Result::ok);
    let value = first.and_then(|r| r.value).unwrap_or_default();
    let number = |from: usize| {
        value.get(from..from + 8).and_then(|b| b.try_into().ok()).map(u64::from_be_bytes)
    };
    (number(0).unwrap_or(u64::MAX), number(8).map(|at| at as i64))
}

/// One machine's image: its offset and a digest of everything replayed.
pub struct Model {
    pub who: String,
    pub history: Shared,
    pub snapshot_bytes: usize,
    pub at: Mutex<(i64, u64)>,
}

/// Checks the checksum with which a model's snapshot ends.
pub fn verify(snapshot: &[u8]) -> Result<(), String> {
    let intact =
        snapshot.split_last_chunk().is_some_and(|(bytes, sum)| crc32c(bytes).to_be_bytes() == *sum);
    if intact { Ok(()) } else { Err("its checksum is wrong".into()) }
}

impl ReplicatedState for Model {
    fn restore(&self, offset: i64, snapshot: &[u8]) -> Result<(), String> {
        let image = match snapshot.get(..8) {
            _ if offset == 0 => 0,
            Some(b) => u64::from_be_bytes(b.try_into().expect("8 bytes")),
            None => return Err("the snapshot is too short".into()),
        };
        *lock(&self.at) = (offset, image);
        let mut history = lock(&self.history);
        if offset > 0 && history.images.get(&offset) != Some(&image) {
            history.broke(format!(
                "{} has a snapshot of offset {offset} that nobody had as an image",
                self.who
            ));
        }
        Ok(())
    }

    fn replay(&self, batch: &BatchRef<'_>) -> Result<(), String> {
        let mut at = lock(&self.at);
        if batch.base_offset() != at.0 {
            return Err(format!(
                "the image is at {} and gets the batch of {}",
                at.0,
                batch.base_offset()
            ));
        }
        *at = (batch.last_offset() + 1, figure(at.1, batch.bytes()));
        lock(&self.history).replayed(&self.who, batch, at.1);
        Ok(())
    }

    fn snapshot(&self) -> Result<Vec<u8>, String> {
        let mut bytes = lock(&self.at).1.to_be_bytes().to_vec();
        bytes.resize(self.snapshot_bytes.max(8), 7);
        bytes.extend(crc32c(&bytes).to_be_bytes());
        Ok(bytes)
    }
}
