//! Checkpoints that let an interrupted load resume without duplicates.
//!
//! A load periodically waits for its acknowledgements, then commits its row count and the
//! partitions' end offsets to a consumer group. The next load skips those rows, and any row whose
//! record was appended since. Only another producer's record with the same key and value could be
//! mistaken for one.
//!
//! Each checkpoint goes to three groups. One is named by the file's content and the options, and
//! recognizes a copy. One is named by its path and the options, and recognizes a grown or changed
//! file by the checksum of the loaded records. The third is named by the path alone, and recognizes
//! a load with other options. The broker keeps these offsets until their topic is deleted.
//!
//! A file's records also depend on its topic and on the other files of its load. A checkpoint
//! stores their `Overrides`, so that a later load encodes the same records.

use super::job::TopicInfo;
use super::settings::Job;
use crc_fast::{CrcAlgorithm, Digest};
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;
use wellhead::admin::OffsetSpec;
use wellhead::{Admin, Code, Consumer, Result, TopicPartition, TopicPartitionOffset};
use wellhead_base::fnv::{self, Fnv};
use wellhead_base::ids::LOAD_PREFIX;
use wellhead_base::limits::OFFSET_METADATA_BYTES_MAX;
use wellhead_client::bounded_read::{EarlyEof, OffsetRanges, RangeReader};
use wellhead_files::{Overrides, ReadOptions};

/// Release 2 identified a file by its size and this many bytes at each end.
const END_BYTES: u64 = 64 * 1024;

pub fn checksum() -> Digest {
    Digest::new(CrcAlgorithm::Crc64Nvme)
}

/// The hashes that name a file's groups.
#[derive(Clone, Copy)]
pub struct FileId {
    pub content: u64,
    pub path: u64,
    /// Release 2's hash. It equals `content` if the ends cover the whole file.
    pub ends: u64,
    /// Of the path, and only of the options that select a table within the file.
    pub any_options: u64,
}

/// What identifies a file, apart from the options of its load.
pub struct FileDigest {
    path: PathBuf,
    size: u64,
    ends: Vec<u8>,
    /// None if the ends cover the whole file.
    checksum: Option<u64>,
}

impl FileDigest {
    pub fn of(path: &Path) -> Option<FileDigest> {
        let mut file = std::fs::File::open(path).ok()?;
        let (size, mut ends) = (file.metadata().ok()?.len(), Vec::new());
        file.by_ref().take(END_BYTES).read_to_end(&mut ends).ok()?;
        file.seek(SeekFrom::Start(size.saturating_sub(END_BYTES))).ok()?;
        file.by_ref().take(END_BYTES).read_to_end(&mut ends).ok()?;
        let mut whole = (size > 2 * END_BYTES).then(checksum);
        if let Some(whole) = &mut whole {
            file.rewind().ok()?;
            std::io::copy(&mut BufReader::with_capacity(1 << 18, file), whole).ok()?;
        }
        let path = std::fs::canonicalize(path).ok()?;
        Some(FileDigest { path, size, ends, checksum: whole.map(|whole| whole.finalize()) })
    }

    pub fn id(&self, job: &Job, options: &ReadOptions) -> FileId {
        let (text, path) = (job.fingerprint(options), self.path.as_os_str().as_encoded_bytes());
        let ends = fnv::hash(&[&self.size.to_le_bytes(), &self.ends, text.as_bytes()]);
        let with_middle = |sum: u64| fnv::hash(&[&ends.to_le_bytes(), &sum.to_le_bytes()]);
        let table = options.sheet.as_ref().or(options.base.member.as_ref());
        FileId {
            content: self.checksum.map_or(ends, with_middle),
            path: fnv::hash(&[path, text.as_bytes()]),
            ends,
            any_options: fnv::hash(&[path, b"\0", table.map_or(&[], String::as_bytes)]),
        }
    }
}

/// How far an earlier load came.
#[derive(Debug)]
pub struct Checkpoint {
    pub rows: u64,
    /// The load reached the end of the file.
    pub complete: bool,
    /// Of the records of these rows. Release 2 stored none.
    pub checksum: Option<u64>,
    /// With which these rows were read. None if they were too long to store.
    pub overrides: Option<Overrides>,
    end_offsets: Vec<i64>,
}

/// Reads and commits the checkpoints of one file and topic.
pub struct CheckpointStore<'a> {
    admin: &'a Admin,
    file: FileId,
    topic: String,
    /// The topic id, which distinguishes a recreated topic of the same name.
    id: String,
    timeout: Duration,
    starts: Vec<i64>,
    /// Each partition's offset after our last record.
    ends: Vec<i64>,
}

fn key_of(key: Option<&[u8]>, value: &[u8]) -> (u64, usize) {
    let mut h = Fnv::default();
    key.hash(&mut h);
    value.hash(&mut h);
    (h.finish(), value.len())
}

impl<'a> CheckpointStore<'a> {
    pub fn open(
        admin: &'a Admin,
        job: &Job,
        topic: &TopicInfo,
        file: FileId,
    ) -> Result<CheckpointStore<'a>> {
        Ok(CheckpointStore {
            admin,
            file,
            topic: job.topic.clone(),
            id: topic.id.clone(),
            timeout: job.timeout,
            starts: job.offsets(admin, topic.partitions, OffsetSpec::Earliest)?,
            ends: job.offsets(admin, topic.partitions, OffsetSpec::Latest)?,
        })
    }

    /// The checkpoint in the group of this hash, unless the topic has none of its records: it was
    /// emptied, or its records were replaced.
    pub fn read(&self, hash: u64) -> Result<Option<Checkpoint>> {
        if self.starts == self.ends {
            return Ok(None);
        }
        let (group, all) = (self.group(hash), self.partitions());
        let committed = match self.admin.list_group_offsets(&group, Some(&all), false, self.timeout)
        {
            // This user's loads have no checkpoints.
            Err(e) if e.code == Code::GROUP_AUTHORIZATION_FAILED => return Ok(None),
            listed => listed?,
        };
        Ok(self.parse(&committed).filter(|c| match c.rows {
            // An interrupted load may have sent records since.
            0 => !c.complete && c.end_offsets != self.ends,
            _ => c.end_offsets.iter().zip(&self.starts).any(|(end, start)| end > start),
        }))
    }

    fn partitions(&self) -> Vec<TopicPartition> {
        (0..self.ends.len()).map(|p| TopicPartition::new(self.topic.as_str(), p as i32)).collect()
    }
    fn group(&self, hash: u64) -> String {
        format!("{LOAD_PREFIX}{}-{hash:016x}", self.topic)
    }
    fn offsets(&self, of: &[TopicPartition], spec: OffsetSpec) -> Result<Vec<i64>> {
        let asked: Vec<_> = of.iter().map(|tp| (tp.clone(), spec)).collect();
        self.admin
            .list_offsets(&asked, false, self.timeout)?
            .into_iter()
            .map(|(_, o)| o.map(|o| o.offset))
            .collect()
    }
    /// The metadata is `TOPIC_ID rows|all ROWS [CHECKSUM [OVERRIDES]]`, the same in each partition
    /// that the topic had then.
    fn parse(&self, committed: &[TopicPartitionOffset]) -> Option<Checkpoint> {
        let text = committed.first()?.metadata.as_deref()?;
        let consistent = committed
            .iter()
            .zip(&self.ends)
            .filter(|(c, _)| c.offset >= 0)
            .all(|(c, end)| c.metadata.as_deref() == Some(text) && c.offset <= *end);
        let mut words = text.splitn(5, ' ');
        let (id, state, rows) = (words.next()?, words.next()?, words.next()?.parse().ok()?);
        (consistent && id == self.id).then(|| Checkpoint {
            rows,
            complete: state == "all",
            checksum: words.next().and_then(|word| word.parse().ok()),
            overrides: words.next().map_or(Some(Overrides::default()), Overrides::from_json),
            end_offsets: committed.iter().map(|c| c.offset.max(0)).collect(),
        })
    }

    /// Our records of a partition end before `offset` now.
    pub fn delivered(&mut self, partition: i32, offset: i64) {
        if let Some(end) = self.ends.get_mut(partition as usize) {
            *end = offset;
        }
    }
    /// Everything sent so far is acknowledged: the next load may begin behind it.
    pub fn commit(
        &self,
        rows: u64,
        complete: bool,
        checksum: u64,
        overrides: &Overrides,
    ) -> Result<()> {
        let mut text =
            format!("{} {} {rows} {checksum}", self.id, if complete { "all" } else { "rows" });
        if !overrides.is_empty() {
            let json = overrides.to_json();
            let fits = text.len() + json.len() < OFFSET_METADATA_BYTES_MAX;
            text = format!("{text} {}", if fits { json.as_str() } else { "?" });
        }
        let offsets = self.ends.iter().enumerate().map(|(p, end)| TopicPartitionOffset {
            metadata: Some(text.clone()),
            ..TopicPartitionOffset::new(self.topic.as_str(), p as i32, *end)
        });
        let offsets: Vec<_> = offsets.collect();
        // The path first: a crash in between must not make the file look changed since its load.
        for hash in [self.file.path, self.file.content, self.file.any_options] {
            let done = self.admin.alter_group_offsets(&self.group(hash), &offsets, self.timeout)?;
            done.into_iter().find_map(|o| o.error).map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// The records appended after the committed end offsets. Ours precede the end of that range,
    /// whatever is committed next.
    pub fn since(
        &mut self,
        checkpoint: &Checkpoint,
        properties: &[(String, String)],
    ) -> Result<DeliveredRecords> {
        self.ends = self.offsets(&self.partitions(), OffsetSpec::Latest)?;
        let (mut sent, mut positions) =
            (DeliveredRecords::default(), checkpoint.end_offsets.clone());
        // The records of an aborted replacement do not count. The second pass reads those that
        // another producer's open transaction hides.
        for isolation in ["read_committed", "read_uncommitted"] {
            self.read_records(&mut positions, isolation, properties, &mut sent)?;
        }
        self.ends = positions;
        Ok(sent)
    }

    /// Advances `positions` to the partitions' ends, and adds the records in between to `sent`.
    fn read_records(
        &self,
        positions: &mut [i64],
        isolation: &str,
        properties: &[(String, String)],
        sent: &mut DeliveredRecords,
    ) -> Result<()> {
        let open: OffsetRanges = (0..positions.len())
            .filter(|p| positions[*p] < self.ends[*p])
            .map(|p| (TopicPartition::new(self.topic.as_str(), p as i32), positions[p]..i64::MAX))
            .collect();
        if open.is_empty() {
            return Ok(());
        }

        let group = self.group(self.file.content);
        let ours = [
            ("group.id", group.as_str()),
            ("enable.auto.commit", "false"),
            ("enable.partition.eof", "true"),
            ("isolation.level", isolation),
        ];
        let pairs = properties.iter().map(|(k, v)| (k.as_str(), v.as_str())).chain(ours);
        let mut reader = RangeReader::new(Consumer::new(pairs)?, EarlyEof::Stop, self.timeout);

        reader.read(open, &mut |set| {
            for r in set.iter() {
                *sent.0.entry(key_of(r.key, r.value.unwrap_or_default())).or_default() += 1;
            }
        })?;
        for (tp, end) in reader.ended() {
            positions[tp.partition as usize] = *end;
        }
        reader.consumer().close(self.timeout)
    }
}

/// The multiset of records that were appended after the last checkpoint.
#[derive(Debug, Default)]
pub struct DeliveredRecords(HashMap<(u64, usize), u32>);
impl DeliveredRecords {
    /// Whether this record was already delivered. A match is consumed.
    pub fn has(&mut self, key: Option<&[u8]>, value: &[u8]) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let k = key_of(key, value);
        match self.0.get_mut(&k) {
            Some(n) if *n > 1 => *n -= 1,
            Some(_) => drop(self.0.remove(&k)),
            None => return false,
        }
        true
    }
}
