//! Checkpoints that let an interrupted load resume without duplicates.
//!
//! A load periodically waits for its acknowledgements, then commits its row count and the
//! partitions' end offsets to a consumer group. The next load skips those rows, and any row whose
//! record was appended since. Only another producer's record with the same key and value could be
//! mistaken for one.
//!
//! Each checkpoint goes to two groups. One is named by the file's content, and recognizes a copy.
//! The other is named by its path, and recognizes a grown or changed file by the checksum of the
//! loaded records.
//!
//! A file's records also depend on the other files of its load. A checkpoint stores their
//! `Overrides`, so that a later load with other files encodes the same records.

use crc_fast::{CrcAlgorithm, Digest};
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;
use wellhead::admin::OffsetSpec;
use wellhead::{Admin, Consumer, Result, TopicPartition, TopicPartitionOffset};
use wellhead_base::fnv::{self, Fnv};
use wellhead_base::limits::OFFSET_METADATA_BYTES_MAX;
use wellhead_client::bounded_read::{EarlyEof, OffsetRanges, RangeReader};
use wellhead_files::Overrides;
use wellhead_session::LOAD_PREFIX;

/// Release 2 identified a file by its size and this many bytes at each end.
const END_BYTES: u64 = 64 * 1024;

pub fn checksum() -> Digest {
    Digest::new(CrcAlgorithm::Crc64Nvme)
}

/// The hashes that name a file's groups. Each includes the options of the load.
#[derive(Clone, Copy)]
pub struct FileId {
    content: u64,
    path: u64,
    /// Release 2's hash. It equals `content` if the ends cover the whole file.
    ends: u64,
}

impl FileId {
    /// None for anything but a regular file.
    pub fn of(path: &Path, options: &str) -> Option<FileId> {
        let size = std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file)?.len();
        let mut file = std::fs::File::open(path).ok()?;
        let mut bytes = Vec::new();
        file.by_ref().take(END_BYTES).read_to_end(&mut bytes).ok()?;
        file.seek(SeekFrom::Start(size.saturating_sub(END_BYTES))).ok()?;
        file.by_ref().take(END_BYTES).read_to_end(&mut bytes).ok()?;
        let ends = fnv::hash(&[&size.to_le_bytes(), &bytes, options.as_bytes()]);
        let mut content = ends;
        if size > 2 * END_BYTES {
            let mut whole = checksum();
            file.rewind().ok()?;
            std::io::copy(&mut BufReader::with_capacity(1 << 18, file), &mut whole).ok()?;
            content = fnv::hash(&[&ends.to_le_bytes(), &whole.finalize().to_le_bytes()]);
        }
        let path = std::fs::canonicalize(path).ok()?;
        let path = fnv::hash(&[path.as_os_str().as_encoded_bytes(), options.as_bytes()]);
        Some(FileId { content, path, ends })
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

/// The checkpoints of earlier loads into the topic.
#[derive(Default)]
pub struct History {
    pub same_content: Option<Checkpoint>,
    pub same_path: Option<Checkpoint>,
    /// Of release 2, for a file that may differ from this one in the middle.
    pub same_ends: Option<Checkpoint>,
}

/// Reads and commits the checkpoints of one file and topic.
pub struct CheckpointStore<'a> {
    admin: &'a Admin,
    file: FileId,
    topic: String,
    /// The topic id, which distinguishes a recreated topic of the same name.
    id: String,
    timeout: Duration,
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
    /// Reads what was committed for this file and topic.
    pub fn open(
        admin: &'a Admin,
        topic: &str,
        id: &str,
        partitions: usize,
        file: FileId,
        timeout: Duration,
    ) -> Result<(CheckpointStore<'a>, History)> {
        let mut store = CheckpointStore {
            admin,
            file,
            topic: topic.to_owned(),
            id: id.to_owned(),
            timeout,
            ends: Vec::new(),
        };
        let all: Vec<TopicPartition> =
            (0..partitions).map(|p| TopicPartition::new(topic, p as i32)).collect();
        store.ends = store.offsets(&all, OffsetSpec::Latest)?;
        // A topic that was emptied takes the file again.
        let starts = store.offsets(&all, OffsetSpec::Earliest)?;
        if starts == store.ends {
            return Ok((store, History::default()));
        }
        // So does one whose records were replaced by those of another file.
        let has_records = |c: &Checkpoint| {
            c.rows == 0 || c.end_offsets.iter().zip(&starts).any(|(end, start)| end > start)
        };
        let read = |hash| -> Result<Option<Checkpoint>> {
            Ok(store
                .parse(&admin.list_group_offsets(&store.group(hash), Some(&all), false, timeout)?)
                .filter(has_records))
        };
        let history = History {
            same_content: read(file.content)?,
            same_path: read(file.path)?,
            same_ends: if file.ends == file.content { None } else { read(file.ends)? },
        };
        Ok((store, history))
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
    /// The metadata is `TOPIC_ID rows|all ROWS [CHECKSUM [OVERRIDES]]`, the same in each partition.
    fn parse(&self, committed: &[TopicPartitionOffset]) -> Option<Checkpoint> {
        let text = committed.first()?.metadata.as_deref()?;
        let consistent = committed
            .iter()
            .zip(&self.ends)
            .all(|(c, end)| c.metadata.as_deref() == Some(text) && c.offset <= *end);
        let mut words = text.splitn(5, ' ');
        let (id, state, rows) = (words.next()?, words.next()?, words.next()?.parse().ok()?);
        (consistent && id == self.id).then(|| Checkpoint {
            rows,
            complete: state == "all",
            checksum: words.next().and_then(|word| word.parse().ok()),
            overrides: words.next().map_or(Some(Overrides::default()), Overrides::from_json),
            end_offsets: committed.iter().map(|c| c.offset).collect(),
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
        for hash in [self.file.path, self.file.content] {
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
        let all: Vec<TopicPartition> = (0..self.ends.len())
            .map(|p| TopicPartition::new(self.topic.as_str(), p as i32))
            .collect();
        self.ends = self.offsets(&all, OffsetSpec::Latest)?;
        let (mut sent, mut positions) =
            (DeliveredRecords::default(), checkpoint.end_offsets.clone());
        // The records of an aborted replacement do not count. The second pass reads those that
        // another producer's open transaction hides.
        for isolation in ["read_committed", "read_uncommitted"] {
            self.read(&mut positions, isolation, properties, &mut sent)?;
        }
        self.ends = positions;
        Ok(sent)
    }

    /// Advances `positions` to the partitions' ends, and adds the records in between to `sent`.
    fn read(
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
