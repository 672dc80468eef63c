//! A seeded property test: reads by key and conditional appends agree with a scan of the log.

use super::key_index::{Event, index_files, read_pages};
use super::util::*;
use crate::key_index::faults::{BUG, Bug, HASH_MASK};
use crate::sim::{Fault, Op, SimDisk};
use crate::*;
use std::path::PathBuf;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_record::{Batches, BuilderOptions, Codec, EndTxnMarker};

const STEPS: usize = 250;
/// The producer of conditional appends. Those with lower ids use transactions.
const WRITER: i64 = 2;

type Verdict = Result<(), String>;

fn agree<T: PartialEq + std::fmt::Debug>(what: &str, found: T, expected: T) -> Verdict {
    if found == expected { Ok(()) } else { Err(format!("{what}: {found:?}, not {expected:?}")) }
}

struct World {
    rng: Rng,
    disk: SimDisk,
    fixture: Fixture,
    dir: LogDir,
    log: Arc<PartitionLog>,
    config: LogConfig,
    budget_bytes: usize,
    keys: u64,
    /// Its time advances with each batch, so no two batches are equal.
    info: AppendInfo,
    /// Versions that reads returned, and whether the log has been cut below them since.
    versions: Vec<(KeyVersion, bool)>,
    /// Index files as Kafka would leave them while it changes the log.
    old_files: Vec<(PathBuf, Vec<u8>)>,
}

impl World {
    fn run(seed: u64) -> Verdict {
        let mut world = Self::new(seed);
        for step in 0..STEPS {
            world.step().map_err(|violation| format!("step {step}: {violation}"))?;
            assert!(world.fixture.options.key_index_memory.used_bytes() <= world.budget_bytes);
        }
        Ok(())
    }

    fn new(seed: u64) -> Self {
        let (mut rng, disk) = (Rng::seeded(seed), SimDisk::new());
        let budget_bytes = [0, 2_000, 20_000, 1 << 20][rng.below(4) as usize];
        let options = LogDirOptions {
            commit: CommitMode::Manual,
            journal_bytes: 1 << 16,
            journal_key: 1,
            open_files_max: 1 + rng.below(30) as usize,
            key_index_memory: KeyIndexMemory::new(budget_bytes),
            ..LogDirOptions::default()
        };
        let config = LogConfig {
            key_index: true,
            segment_bytes: [20_000, 50_000, 1 << 20][rng.below(3) as usize],
            index_interval_bytes: 100,
            cleanup: CleanupPolicy { delete: true, compact: rng.below(2) == 0 },
            min_cleanable_dirty_ratio: 0.0,
            delete_retention_ms: 10,
            ..LogConfig::default()
        };
        let fixture = Fixture::on(disk.disk(), "/data".into(), options, None);
        let dir = fixture.open();
        let log = log(&dir, config.clone());
        log.set_high_watermark(0).unwrap();
        let keys = [4, 40, 400][rng.below(3) as usize];
        let (info, versions, old_files) = (info(), Vec::new(), Vec::new());
        Self { rng, disk, fixture, dir, log, config, budget_bytes, keys, info, versions, old_files }
    }

    fn step(&mut self) -> Verdict {
        match self.rng.below(100) {
            0..22 => self.produce(),
            22..28 => self.end_transaction(),
            28..38 => {
                self.log.flush().unwrap();
                let end = self.log.log_end_offset();
                let offset = self.between(self.log.high_watermark(), 2 * end);
                self.log.set_high_watermark(offset).unwrap();
            }
            38..54 => drop(self.log.maintain_key_index().unwrap()),
            54..72 => return self.check_read(),
            72..86 => return self.check_append_if(),
            86..90 => self.change_segments().unwrap(),
            90..93 => self.damage_index(),
            93..95 => {
                let fault = [Fault::Eio, Fault::Enospc, Fault::Short(700)][self.index_below(3)];
                self.disk.inject(Op::Write, 1 + self.rng.below(3), fault);
                while self.log.maintain_key_index().unwrap_or(false) {}
                self.check_read()?;
                self.disk.kill();
                self.reopen();
            }
            95 => {
                self.config.key_index = self.rng.below(3) > 0;
                self.log.set_config(self.config.clone());
            }
            _ => self.restart(),
        }
        Ok(())
    }

    fn index_below(&mut self, len: usize) -> usize {
        self.rng.below(len as u64) as usize
    }

    fn between(&mut self, min: i64, max: i64) -> i64 {
        min + self.rng.below((max - min + 1) as u64) as i64
    }

    /// Includes the empty key.
    fn key(&mut self) -> String {
        self.rng.below(self.keys).to_string().trim_start_matches('0').to_owned()
    }

    fn batch(&mut self, producer_id: i64, keys: &[Option<String>]) -> (Vec<u8>, AppendInfo) {
        self.info.now_ms += 1;
        let codec = if self.rng.below(4) == 0 { Codec::Snappy } else { Codec::None };
        let (mut options, mut info) = (BuilderOptions { codec, ..Default::default() }, self.info);
        if producer_id >= 0 {
            let producers = self.log.active_producers().unwrap();
            let known = producers.iter().find(|p| p.producer_id == producer_id);
            options.base_sequence = known.map_or(0, |p| p.last_sequence + 1);
            (options.producer_id, options.producer_epoch) = (producer_id, 0);
            options.transactional = producer_id < WRITER;
        }
        if options.transactional {
            let guard = self.log.verification_guard(producer_id, 0, options.base_sequence).unwrap();
            info.origin = AppendOrigin::TransactionalClient { guard, v2: false };
        }
        let width = self.index_below((18_000 / keys.len() - 20).min(700));
        let value = format!("{:width$}", info.now_ms - NOW);
        let mut value = || (self.rng.below(10) > 0).then_some(&*value);
        let records: Vec<_> = keys.iter().map(|key| (key.as_deref(), value())).collect();
        (batch_of(options, info.now_ms, &records), info)
    }

    fn produce(&mut self) {
        let count = [1, 2, 5, 20, 120][self.index_below(5)];
        let mut keys: Vec<_> = (0..count).map(|_| Some(self.key())).collect();
        if !self.config.cleanup.compact && self.rng.below(4) == 0 {
            keys[0] = None;
        }
        let producer_id = self.between(-5, WRITER - 1);
        let (mut batch, info) = self.batch(producer_id, &keys);
        self.log.append(&mut batch, info).unwrap();
    }

    fn end_transaction(&mut self) {
        self.info.now_ms += 1;
        let marker = EndTxnMarker { commit: self.rng.below(2) == 0, coordinator_epoch: 0 };
        let mut batch = marker.to_batch(self.between(0, WRITER - 1), 0, self.info.now_ms);
        let origin = AppendOrigin::Marker { v2: false, only_if_open_at: None };
        self.log.append(&mut batch, AppendInfo { origin, ..self.info }).unwrap();
    }

    fn change_segments(&mut self) -> Result<(), LogError> {
        let read = |path: PathBuf| (path.clone(), self.disk.content(&path).unwrap());
        self.old_files = index_files(&self.disk).into_iter().map(read).collect();
        let LogOffsets { log_start, last_stable, high_watermark, log_end } = self.log.offsets()?;
        match self.rng.below(5) {
            0 => {
                let offset = self.between(log_start, last_stable);
                self.log.delete_records(offset)?;
                self.log.retain(self.info.now_ms)?;
            }
            1 | 2 if self.config.cleanup.compact => drop(self.log.compact(self.info.now_ms)?),
            _ => {
                // An unclean election also removes committed records.
                let is_clean = self.config.cleanup.compact || log_start > 0;
                let offset = self.between(if is_clean { high_watermark } else { 0 }, log_end);
                self.log.truncate_to(offset)?;
                self.note_log_end();
            }
        }
        Ok(())
    }

    fn note_log_end(&mut self) {
        self.info.leader_epoch += self.between(0, 1) as i32;
        for (version, is_lost) in &mut self.versions {
            *is_lost |= version.offset > self.log.log_end_offset();
        }
    }

    fn damage_index(&mut self) {
        let files = index_files(&self.disk);
        let Some(path) = files.get(self.index_below(files.len().max(1))) else { return };
        let (kind, place) = (self.rng.below(6), self.rng.next_u64() as usize);
        if kind == 0 {
            return self.fixture.disk.remove_file(path).unwrap();
        }
        self.disk.damage(path, |bytes| {
            let Some(at) = place.checked_rem(bytes.len()) else { return };
            match kind {
                1 => bytes.truncate(at),
                2 => bytes[at..].fill(0),
                3 => bytes.rotate_left(at / 1024 * 1024),
                _ => bytes[at] ^= 1 << (place >> 61),
            }
        });
    }

    fn restart(&mut self) {
        if self.rng.below(2) == 0 {
            self.disk.power_off_at(self.disk.changes() + self.rng.below(25));
            while self.log.maintain_key_index().unwrap_or(false) {}
            let _ = self.change_segments();
            self.disk.power_cut(self.rng.next_u64());
        } else {
            self.dir.close().unwrap();
            let has_folder = self.fixture.disk.exists(self.log.path());
            for (path, bytes) in self.old_files.drain(..).filter(|_| has_folder) {
                files::replace(&*self.fixture.disk, &path, &bytes, true).unwrap();
            }
        }
        self.reopen();
    }

    fn reopen(&mut self) {
        self.dir = self.fixture.open();
        self.log = log(&self.dir, self.config.clone());
        self.log.set_high_watermark(i64::MAX).unwrap();
        self.note_log_end();
    }

    /// The key's unaborted records from `from` on, and whether their transaction is undecided.
    fn history(&self, key: &str, from: i64) -> Vec<(Event, bool)> {
        let LogOffsets { log_start, high_watermark, .. } = self.log.offsets().unwrap();
        let slice = self.log.read(log_start, usize::MAX, ReadUpTo::LogEnd, true).unwrap();
        let mut found: Vec<(Event, Option<i64>)> = Vec::new();
        for batch in Batches::new(&slice.to_bytes().unwrap()).map(Result::unwrap) {
            let transaction = batch.is_transactional().then(|| batch.producer_id());
            for r in batch.records(&mut Vec::new(), 1 << 20).unwrap().map(Result::unwrap) {
                if !batch.is_control() {
                    let matches = r.key == Some(key.as_bytes()) && r.offset >= from.max(log_start);
                    found.extend(matches.then(|| (Event::of(&r), transaction)));
                } else if r.offset < high_watermark {
                    let commit = EndTxnMarker::parse(r.key, r.value).unwrap().unwrap().commit;
                    found.retain_mut(|(_, open)| {
                        open.take_if(|id| Some(*id) == transaction).is_none() || commit
                    });
                }
            }
        }
        found.into_iter().map(|(event, open)| (event, open.is_some())).collect()
    }

    fn check_read(&mut self) -> Verdict {
        let (key, log) = (self.key(), self.log.offsets().unwrap());
        let offsets = self.between(-log.log_end, log.log_end)..self.between(0, 3 * log.log_end);
        let read = KeyRead {
            key: key.as_bytes(),
            offsets: offsets.clone(),
            last: [None, None, None, Some(0), Some(1), Some(7), Some(9_999)][self.index_below(7)],
            max_bytes: [0, 2_000, usize::MAX][self.index_below(3)],
            max_examined_bytes: [0, 10_000, u64::MAX][self.index_below(3)],
        };
        let history = self.history(&key, offsets.start);
        let undecided = history.iter().find(|e| e.1).map_or(i64::MAX, |e| e.0.offset);
        let end = offsets.end.min(log.high_watermark).min(undecided).max(log.log_start);
        let mut events: Vec<_> = history.iter().map(|e| e.0).filter(|e| e.offset < end).collect();
        events.drain(..events.len().saturating_sub(read.last.unwrap_or(usize::MAX)));
        let (found, version) = read_pages(&self.log, read.clone()).map_err(|e| e.to_string())?;
        self.versions.push((version, false));
        agree(&format!("{read:?}"), (found, version.offset), (events, end))
    }

    fn check_append_if(&mut self) -> Verdict {
        let (key, log) = (self.key(), self.log.offsets().unwrap());
        let age = self.index_below(6);
        let known = self.versions.iter().rev().take(5).nth(age).copied();
        let from = known.map_or(log.log_start, |(version, _)| version.offset);

        let stale = |why| Some(AppendIfOutcome::Stale(why));
        let rejection = if from < log.log_start {
            stale(StaleVersion::BelowLogStart { log_start: log.log_start })
        } else if from > log.log_end {
            stale(StaleVersion::BeyondLogEnd { log_end: log.log_end })
        } else if known.is_some_and(|(_, is_lost)| is_lost) {
            if from == log.log_start {
                // The batch that would reveal the truncation may be deleted.
                return Ok(());
            }
            stale(StaleVersion::Diverged)
        } else if known.is_some()
            && (from + 1..=log.log_end).contains(&self.log.cleaner_offset())
            && self.history(&key, log.log_start).is_empty()
        {
            stale(StaleVersion::Compacted)
        } else {
            self.history(&key, from).first().map(|&(Event { offset, .. }, in_transaction)| {
                if in_transaction || offset >= log.high_watermark {
                    AppendIfOutcome::Pending { offset, in_transaction }
                } else {
                    AppendIfOutcome::Conflict { offset }
                }
            })
        };

        let new = Expected::AbsentFrom(log.log_start);
        let expected = known.map_or(new, |(version, _)| Expected::Version(version));
        let (batch, info) = self.batch(WRITER, &vec![Some(key.clone()); 1 + age % 2]);
        let attempt = |max_examined_bytes| {
            let condition = AppendCondition { key: key.as_bytes(), expected, max_examined_bytes };
            self.log.append_if(&mut batch.clone(), info, condition).map_err(|e| e.message)
        };

        let outcome = match attempt(5_000)? {
            AppendIfOutcome::Incomplete => attempt(u64::MAX)?,
            outcome => outcome,
        };
        let (AppendIfOutcome::Appended(first, version), None) = (outcome, rejection) else {
            let found = (Some(outcome), self.log.log_end_offset());
            return agree(&format!("{expected:?}"), found, (rejection, log.log_end));
        };

        agree("version", self.log.check_version(version).unwrap(), None)?;
        let duplicate = AppendResult { duplicate: true, ..first };
        agree("retry", attempt(0)?, AppendIfOutcome::Appended(duplicate, version))
    }
}

fn run_seeds(default: std::ops::Range<u64>) {
    for seed in wellhead_base::testing::seeds(default) {
        assert_eq!(World::run(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn reads_and_conditions_agree_with_a_scan() {
    run_seeds(0..30);
}

#[test]
fn reads_and_conditions_agree_with_a_scan_under_a_4_bit_hash() {
    HASH_MASK.set(0xf << 60);
    run_seeds(30..45);
    HASH_MASK.set(u64::MAX);
}

#[test]
fn finds_each_injected_bug() {
    for bug in [
        Bug::ConditionStopsAtWatermark,
        Bug::UnindexedTailIgnored,
        Bug::DamagedRunMeansAbsent,
        Bug::ConditionBeforeDuplicate,
        Bug::ConflictBeforeCommit,
        Bug::AbortedEventCounts,
        Bug::StaleVersionAccepted,
        Bug::OffsetZeroUnconditional,
        Bug::KeyIndexOutlivesSegment,
    ] {
        BUG.set(Some(bug));
        let found = (0..60).find(|seed| World::run(*seed).is_err());
        BUG.set(None);
        let seed = found.unwrap_or_else(|| panic!("{bug:?} was not found"));
        assert_eq!(World::run(seed), Ok(()), "seed {seed} fails without {bug:?}");
    }
}
