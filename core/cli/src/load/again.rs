//! What is in a topic of a file already, so that a load that was interrupted goes on and does not
//! double its rows.
//!
//! Now and then a load waits until all that it sent is acknowledged, and commits to a group of its
//! own: the rows until there, and where each partition ended. Who comes after it skips those rows,
//! and looks at what was appended since: a row whose record is there is not sent again. Only
//! records that somebody else wrote at that time, with the same key and value, could be taken for
//! ours.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;
use wellhead::admin::OffsetSpec;
use wellhead::{Admin, Consumer, Event, Result, TopicPartition, TopicPartitionOffset};
use wellhead_base::fnv::Fnv;

/// Bytes at a file's beginning and end by which it is known again, together with its size.
const LOOK_BYTES: u64 = 64 * 1024;

/// A file's own mark: its size, beginning and end, and what is made of its rows.
pub fn mark(path: &Path, shape: &str) -> Option<u64> {
    let mut file = std::fs::File::open(path).ok()?;
    let about = file.metadata().ok().filter(std::fs::Metadata::is_file)?;
    let mut hash = Fnv::default();
    hash.write(&about.len().to_le_bytes());
    let mut piece = Vec::new();
    file.by_ref().take(LOOK_BYTES).read_to_end(&mut piece).ok()?;
    file.seek(SeekFrom::Start(about.len().saturating_sub(LOOK_BYTES))).ok()?;
    file.take(LOOK_BYTES).read_to_end(&mut piece).ok()?;
    hash.write(&piece);
    hash.write(shape.as_bytes());
    Some(hash.finish())
}

/// What was committed for a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Past {
    Nothing,
    /// So many rows, and what was sent after them.
    Partly(u64),
    /// All of them, so many.
    Whole(u64),
}

/// The place in a group where a load says how far it is.
pub struct Book<'a> {
    admin: &'a Admin,
    group: String,
    topic: String,
    /// Of the topic that was written to: another one of its name is another topic.
    id: String,
    timeout: Duration,
    /// Where each partition ended behind our last record.
    ends: Vec<i64>,
    /// Where each ended when this was opened.
    now: Vec<i64>,
    pub past: Past,
}

fn key_of(key: Option<&[u8]>, value: &[u8]) -> (u64, usize) {
    let mut h = Fnv::default();
    key.hash(&mut h);
    value.hash(&mut h);
    (h.finish(), value.len())
}

impl<'a> Book<'a> {
    /// Reads what was committed for this file and topic.
    pub fn open(
        admin: &'a Admin,
        topic: &str,
        id: &str,
        partitions: usize,
        mark: u64,
        timeout: Duration,
    ) -> Result<Book<'a>> {
        let group = format!("wellhead-load-{topic}-{mark:016x}");
        let mut book = Book {
            admin,
            group,
            topic: topic.to_owned(),
            id: id.to_owned(),
            timeout,
            ends: Vec::new(),
            now: Vec::new(),
            past: Past::Nothing,
        };
        let all: Vec<TopicPartition> =
            (0..partitions).map(|p| TopicPartition::new(topic, p as i32)).collect();
        let (first, last) =
            (book.offsets(&all, OffsetSpec::Earliest)?, book.offsets(&all, OffsetSpec::Latest)?);
        let committed = admin.list_group_offsets(&book.group, Some(&all), false, timeout)?;
        let said: Option<Vec<(i64, Past)>> = committed
            .iter()
            .map(|c| Some((c.offset, book.read(c.metadata.as_deref()?)?)))
            .collect();
        // Whatever has no record any more was emptied, and takes the file again.
        let empty = first == last;
        match said.as_deref() {
            Some([(_, past), ..])
                if !empty
                    && said
                        .iter()
                        .flatten()
                        .zip(&last)
                        .all(|((at, p), end)| p == past && at <= end) =>
            {
                book.past = *past;
                book.ends = said.iter().flatten().map(|(at, _)| *at).collect();
            }
            _ => book.ends.clone_from(&last),
        }
        book.now = last;
        Ok(book)
    }
    /// Begins from the file's first row, whatever was committed.
    pub fn afresh(&mut self) -> Result<()> {
        self.ends.clone_from(&self.now);
        self.commit(Past::Partly(0))
    }
    fn offsets(&self, of: &[TopicPartition], spec: OffsetSpec) -> Result<Vec<i64>> {
        let asked: Vec<_> = of.iter().map(|tp| (tp.clone(), spec)).collect();
        self.admin
            .list_offsets(&asked, false, self.timeout)?
            .into_iter()
            .map(|(_, o)| o.map(|o| o.offset))
            .collect()
    }
    fn read(&self, text: &str) -> Option<Past> {
        let mut words = text.split(' ');
        let (id, word, rows) = (words.next()?, words.next()?, words.next()?.parse().ok()?);
        match word {
            _ if id != self.id => None,
            "rows" => Some(Past::Partly(rows)),
            "all" => Some(Past::Whole(rows)),
            _ => None,
        }
    }

    /// Our records of a partition end before `offset` now.
    pub fn delivered(&mut self, partition: i32, offset: i64) {
        if let Some(end) = self.ends.get_mut(partition as usize) {
            *end = offset;
        }
    }
    /// Everything sent so far is acknowledged: the next load may begin behind it.
    pub fn commit(&mut self, past: Past) -> Result<()> {
        let text = match past {
            Past::Nothing => return Ok(()),
            Past::Partly(rows) => format!("{} rows {rows}", self.id),
            Past::Whole(rows) => format!("{} all {rows}", self.id),
        };
        let offsets = self.ends.iter().enumerate().map(|(p, end)| TopicPartitionOffset {
            metadata: Some(text.clone()),
            ..TopicPartitionOffset::new(self.topic.as_str(), p as i32, *end)
        });
        let done = self.admin.alter_group_offsets(
            &self.group,
            &offsets.collect::<Vec<_>>(),
            self.timeout,
        )?;
        done.into_iter().find_map(|o| o.error).map_or(Ok(()), Err)
    }

    /// What was appended behind the committed ends. Ours are before its end then, whatever is
    /// committed next.
    pub fn since(&mut self, properties: &[(String, String)]) -> Result<Sent> {
        let all: Vec<TopicPartition> = (0..self.ends.len())
            .map(|p| TopicPartition::new(self.topic.as_str(), p as i32))
            .collect();
        let last = self.offsets(&all, OffsetSpec::Latest)?;
        let mut open: HashMap<i32, i64> = (0..)
            .zip(self.ends.iter().zip(&last))
            .filter(|(_, (a, b))| a < b)
            .map(|(p, (_, b))| (p, *b))
            .collect();
        let (mut sent, ends) = (Sent::default(), std::mem::replace(&mut self.ends, last));
        if open.is_empty() {
            return Ok(sent);
        }
        let ours = [
            ("group.id", self.group.as_str()),
            ("enable.auto.commit", "false"),
            ("enable.partition.eof", "true"),
        ];
        let pairs = properties.iter().map(|(k, v)| (k.as_str(), v.as_str())).chain(ours);
        let consumer = Consumer::new(pairs)?;
        let from = open
            .keys()
            .map(|p| TopicPartitionOffset::new(self.topic.as_str(), *p, ends[*p as usize]));
        consumer.assign(&from.collect::<Vec<_>>())?;
        while !open.is_empty() {
            for event in consumer.poll(10_000, self.timeout)? {
                match event {
                    Event::Records(set) => {
                        for r in set.iter() {
                            *sent
                                .0
                                .entry(key_of(r.key, r.value.unwrap_or_default()))
                                .or_default() += 1;
                        }
                    }
                    Event::PartitionEof { partition, .. } => drop(open.remove(&partition)),
                    Event::Error(e) if !e.retriable() => return Err(e),
                    _ => {}
                }
            }
        }
        consumer.close(self.timeout)?;
        Ok(sent)
    }
}

/// Records that are there already, each as often as it is.
#[derive(Debug, Default)]
pub struct Sent(HashMap<(u64, usize), u32>);
impl Sent {
    /// Whether this record is one of them, which is one less then.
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
