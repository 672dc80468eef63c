//! One fetcher: it carries records from one leader to the followers of one class here. Owns: when
//! the next request goes out, who is left out of it and for how long. Does not own: what a request
//! names (`asking`), what a follower does with an answer (`replicas`).
//!
//! A request is the acknowledgement of what it asks from, so it waits for the sync of what the last
//! answer brought: one round trip for each group commit. It does not wait longer than [`PATIENCE`]:
//! who is synced later, or begins to follow meanwhile, is told to the leader by a further request,
//! which ends the wait of the one that is under way there.
//!
//! A follower is always in one of these states: asked for (`asking`), written and not synced
//! (`unsynced`, then `late`), or left out until a time (`pauses`).

use super::asking::{Asking, Line};
use super::flight::{Answered, Flight};
use super::sources::{Class, Inbox, Source, Sources, Word};
use super::{FETCH, Key, Rim};
use crate::contact::links::LinkError;
use crate::partitions::Partition;
use crate::replicas::Told;
use crate::waiters::Wait;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::Code;
use wellhead_log::AppendError;
use wellhead_record::{BatchError, BatchRef, Batches};
use wellhead_state::replica::EpochEnd;
use wellhead_wire::views::FetchResponseView;
use wellhead_wire::{DecodeError, Reader};

/// How long the others wait for a partition that is not synced yet.
const PATIENCE: Duration = Duration::from_millis(100);
/// The pause after a first failure; it doubles with each further one, up to the longest.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// After a failure of this node's own disk, or one that does not pass.
const PAUSE_DISK: Duration = Duration::from_secs(30);
/// So often records may be damaged on their way.
const PASSING_FAILURES: u32 = 3;
/// Every follower is looked at again now and then: its log's start moves without an answer.
const LOOK_AGAIN: Duration = Duration::from_secs(15);
/// Who has not caught up with this leader yet is asked for this much at first, so that many who are
/// far behind do not fill the first answers.
const PROBE_BYTES: i32 = 64 * 1024;
/// Other tasks get a turn after so many bytes of an answer.
const TURN_BYTES: usize = 1024 * 1024;

#[derive(Default)]
struct Follow {
    /// Not an owner: the files of a deleted topic must not outlive it.
    partition: Weak<Partition>,
    /// It has caught up once.
    near: bool,
    /// In a row.
    failures: u32,
    /// Its place in `pauses`.
    until: Option<Instant>,
}

/// See the module.
pub(super) struct Fetcher {
    source: Source,
    rim: Arc<Rim>,
    sources: Arc<Sources>,
    inbox: Arc<Inbox>,
    follows: BTreeMap<Key, Follow>,
    asking: Asking,
    flight: Flight,
    /// To be looked at before the next request.
    due: BTreeSet<Key>,
    unsynced: BTreeSet<Key>,
    /// They were not synced in time, and are left out until they are.
    late: BTreeSet<Key>,
    /// Somebody is in `unsynced` whose log does not wake this task yet.
    unheard: bool,
    /// The next request waits until then for `unsynced`.
    patience: Instant,
    pauses: BTreeSet<(Instant, Key)>,
    look_again: Instant,
    /// The leader was not reached: how often in a row, and when it is tried again.
    failures: u32,
    hold: Option<Instant>,
}

impl Fetcher {
    pub fn new(source: Source, rim: Arc<Rim>, sources: Arc<Sources>, inbox: Arc<Inbox>) -> Fetcher {
        let now = Instant::now();
        Fetcher {
            source,
            rim,
            sources,
            inbox,
            follows: BTreeMap::new(),
            asking: Asking::default(),
            flight: Flight::default(),
            due: BTreeSet::new(),
            unsynced: BTreeSet::new(),
            late: BTreeSet::new(),
            unheard: false,
            patience: now,
            pauses: BTreeSet::new(),
            look_again: now + LOOK_AGAIN,
            failures: 0,
            hold: None,
        }
    }

    pub async fn run(mut self) {
        let mut wait = self.listen();
        loop {
            self.inbox.take().into_iter().for_each(|word| self.hear(word));
            self.ring(Instant::now());
            self.look();
            if self.unheard {
                // It registers first and looks second, so that no sync is missed.
                wait = self.listen();
                self.look();
            }
            self.send(Instant::now());
            let until = self.next_ring();
            tokio::select! {
                biased;
                (number, answered) = self.flight.next() => self.take(number, answered).await,
                _ = wait.woken(until) => {}
            }
        }
    }

    /// To be woken by new words and by the logs of those that are not synced.
    fn listen(&mut self) -> Wait {
        self.unheard = false;
        let mut wait = Wait::new();
        wait.on(&self.inbox.waiters);
        for key in self.unsynced.iter().chain(&self.late) {
            if let Some(partition) = self.follows.get(key).and_then(|f| f.partition.upgrade()) {
                wait.on(&partition.waiters);
            }
        }
        wait
    }

    fn hear(&mut self, word: Word) {
        match word {
            Word::Follow(key) => {
                let follow = self.follows.entry(key).or_default();
                // A repair replaces the partition.
                follow.partition = Weak::new();
                follow.failures = 0;
                if let Some(until) = follow.until.take() {
                    self.pauses.remove(&(until, key));
                }
                self.due.insert(key);
                self.hold = None;
            }
            Word::Leave(key) => {
                if let Some(until) = self.follows.remove(&key).and_then(|f| f.until) {
                    self.pauses.remove(&(until, key));
                }
                for set in [&mut self.due, &mut self.unsynced, &mut self.late] {
                    set.remove(&key);
                }
                self.asking.leave(key);
            }
        }
    }

    /// Those whose pause is over, and now and then all.
    fn ring(&mut self, now: Instant) {
        while let Some((until, key)) =
            self.pauses.first().copied().filter(|(until, _)| *until <= now)
        {
            self.pauses.remove(&(until, key));
            if let Some(follow) = self.follows.get_mut(&key) {
                follow.until = None;
                self.due.insert(key);
            }
        }
        if now >= self.look_again {
            self.look_again = now + LOOK_AGAIN;
            self.due.extend(
                self.follows.iter().filter(|(_, f)| f.until.is_none()).map(|(key, _)| *key),
            );
        }
    }

    fn next_ring(&self) -> Instant {
        let patience = (!self.unsynced.is_empty()).then_some(self.patience);
        let pause = self.pauses.first().map(|(until, _)| *until);
        [patience, pause, self.hold].into_iter().flatten().fold(self.look_again, Instant::min)
    }

    fn look(&mut self) {
        let mut keys = std::mem::take(&mut self.due);
        keys.extend(self.unsynced.iter().chain(&self.late));
        keys.into_iter().for_each(|key| self.look_at(key));
    }

    /// What is to be asked of this one now?
    fn look_at(&mut self, key: Key) {
        let Some(follow) = self.follows.get_mut(&key) else { return };
        let partition = match follow.partition.upgrade() {
            Some(partition) => partition,
            None => match self.rim.open(key) {
                Ok(partition) => {
                    follow.partition = Arc::downgrade(&partition);
                    partition
                }
                // It was deleted, or has moved to other nodes.
                Err(
                    Code::UNKNOWN_TOPIC_ID
                    | Code::UNKNOWN_TOPIC_OR_PART
                    | Code::NOT_LEADER_FOR_PARTITION,
                ) => {
                    return self.sources.gone(key, self.source);
                }
                Err(_) => return self.pause(key, PAUSE_DISK),
            },
        };
        if partition.log.full() || partition.log.defect().is_some() {
            // Its leader is not to count on it.
            return self.pause(key, PAUSE_MAX);
        }
        if let Some(pause) = self.rim.throttle(key, 0) {
            return self.pause(key, pause);
        }
        let bytes_max = self.rim.limits.bytes_max;
        let probes = !follow.near && self.source.class != Class::Newcomers;
        match partition.ask() {
            None => {
                if !self.late.contains(&key) && self.unsynced.insert(key) {
                    self.unheard = true;
                }
                return;
            }
            Some(ask) if ask.leader == self.source.leader => {
                self.asking.want(
                    key,
                    Line::new(&ask, if probes { bytes_max.min(PROBE_BYTES) } else { bytes_max }),
                );
            }
            // Its role has changed, and the word about it is under way.
            Some(_) => self.asking.leave(key),
        }
        self.unsynced.remove(&key);
        self.late.remove(&key);
    }

    fn send(&mut self, now: Instant) {
        self.hold = self.hold.filter(|until| now < *until);
        if !self.unsynced.is_empty() {
            if now < self.patience {
                return;
            }
            for key in std::mem::take(&mut self.unsynced) {
                self.asking.leave(key);
                self.late.insert(key);
            }
        }
        if self.hold.is_some() {
            return;
        }
        let wanted = match self.flight.len() {
            0 => {
                !self.asking.is_empty()
                    || self.follows.is_empty() && self.asking.open() && self.asking.has_news()
            }
            1 => self.asking.open() && self.asking.has_news(),
            _ => false,
        };
        if wanted {
            let limits = &self.rim.limits;
            // A session that names nothing more ends.
            let wait_ms = if self.asking.is_empty() { 0 } else { limits.wait_ms };
            let (number, mut request) = self.asking.request(wait_ms);
            (request.min_bytes, request.max_bytes) = (limits.bytes_min, limits.response_bytes_max);
            let within = limits.answers + Duration::from_millis(wait_ms as u64);
            self.flight.add(number, self.rim.fetch(self.source, request, within));
        }
    }

    async fn take(&mut self, number: u64, answered: Answered) {
        let (mut frame, body) = match answered {
            Ok(answer) => answer,
            Err(e) => return self.lost(&e),
        };
        let (code, session_id, news) = match read(&frame[body..]) {
            Ok(read) => read,
            Err(e) => {
                return self.lost(&LinkError::Stranger(format!(
                    "its answer to Fetch cannot be read: {e}"
                )));
            }
        };
        if let Err(code) = self.asking.answered(code, session_id) {
            // What else is under way speaks of the same session.
            self.flight.clear();
            let session = [
                Code::FETCH_SESSION_ID_NOT_FOUND,
                Code::INVALID_FETCH_SESSION_EPOCH,
                Code::FETCH_SESSION_TOPIC_ID_ERROR,
            ];
            if !session.contains(&code) {
                self.keep_away(&format!("it answers {code}"));
            }
            return;
        }
        if std::mem::take(&mut self.failures) > 0 {
            tracing::info!(
                leader = self.source.leader,
                "replicas are fetched from broker {} again",
                self.source.leader
            );
        }
        let (mut turn, kafkas) = (0, self.rim.kafkas(self.source.leader));
        let mut new_starts = BTreeMap::new();
        for mut one in news {
            if kafkas && one.code == Code::OFFSET_OUT_OF_RANGE {
                match self.rim.beginning(self.source, one.key).await {
                    // Everything before it counts as shown to readers, and nothing behind it.
                    Ok(log_start) => (one.log_start, one.high_watermark) = (log_start, log_start),
                    Err(e) => {
                        tracing::debug!(
                            leader = self.source.leader,
                            "a replica does not know where to begin: {e}"
                        );
                        self.fail(one.key);
                        continue;
                    }
                }
            }
            turn += one.records.len();
            let records = body + one.records.start..body + one.records.end;
            self.take_one(number, &one, &mut frame[records]);
            let partition = self.follows.get(&one.key).and_then(|f| f.partition.upgrade());
            new_starts.extend(partition.filter(|p| p.has_pending_start()).map(|p| (one.key, p)));
            if turn >= TURN_BYTES {
                turn = 0;
                tokio::task::yield_now().await;
            }
        }
        self.adopt_starts(&new_starts);
        self.patience = Instant::now() + PATIENCE;
    }

    /// Retention moves many log starts at once, so they share one write of the checkpoint. The next
    /// request acknowledges them.
    fn adopt_starts(&mut self, partitions: &BTreeMap<Key, Arc<Partition>>) {
        if partitions.is_empty() {
            return;
        }
        let Some(local) = self.rim.local.upgrade() else { return };
        let all: Vec<&Partition> = partitions.values().map(Arc::as_ref).collect();
        let results = local.blocking.in_place(|| Partition::adopt_starts(&all));
        for ((key, partition), result) in partitions.iter().zip(results) {
            if let Err(e) = result {
                self.refused(*key, partition, &e.into());
            } else if self.follows.get(key).is_some_and(|follow| follow.until.is_none()) {
                self.due.insert(*key);
            }
        }
    }

    fn take_one(&mut self, number: u64, news: &News, records: &mut [u8]) {
        let key = news.key;
        let Some(line) = self.asking.asked(key, number) else {
            return self.take_watermark(number, news);
        };
        if self.unsynced.contains(&key) {
            // The leader sent the same twice: it had answered before the request came that ended
            // its wait.
            return self.take_watermark(number, news);
        }
        let Some(partition) = self.follows.get(&key).and_then(|f| f.partition.upgrade()) else {
            self.due.insert(key);
            return;
        };
        // Out of range is an answer, too: it says where the leader's log begins and ends.
        if !news.code.is_ok() && news.code != Code::OFFSET_OUT_OF_RANGE {
            let (topic, code) = (partition.log.topic(), news.code);
            tracing::debug!(
                topic,
                partition = key.1,
                leader = self.source.leader,
                "a replica is not answered: {code}"
            );
            return self.fail(key);
        }
        self.rim.throttle(key, records.len());
        let whole = fitting(records, line.offset);
        if self.rim.kafkas(self.source.leader) && has_transactions(&records[whole.clone()]) {
            // Readers of committed records could not be told here which of them count.
            let message = "they are of transactions, which are not supported yet: leave this \
                           partition to Apache Kafka"
                .into();
            let e =
                AppendError { code: Code::INVALID_TXN_STATE, message, record_errors: Vec::new() };
            return self.refused(key, &partition, &e);
        }
        let told = Told {
            leader_epoch: line.leader_epoch,
            diverges: news.diverges,
            high_watermark: news.high_watermark,
            log_start: news.log_start,
            records: &mut records[whole],
        };
        if let Err(e) = partition.told(self.rim.clock.wall_ms(), told) {
            return self.refused(key, &partition, &e);
        }
        // Whoever is in the ISR is never below the watermark.
        let behind = records.len() * 2 >= line.bytes_max as usize
            && partition.log.log_end_offset() < news.high_watermark;
        if let Some(follow) = self.follows.get_mut(&key) {
            follow.near |= !behind;
        }
        self.look_at(key);
        let stuck = !news.code.is_ok() || news.diverges.is_some();
        if stuck && !self.unsynced.contains(&key) && self.asking.asked(key, number).is_some() {
            // It would ask the same again at once.
            return self.fail(key);
        }
        if let Some(follow) = self.follows.get_mut(&key) {
            follow.failures = 0;
        }
        if behind != (self.source.class == Class::Newcomers) {
            self.sources.shift(key, self.source, behind);
        }
    }

    /// Of an answer that is about something else by now. The leader has told the watermark, and
    /// says it again only when it moves.
    fn take_watermark(&self, number: u64, news: &News) {
        let Some(leader_epoch) = self
            .asking
            .led(news.key, number)
            .filter(|_| news.code.is_ok() && news.diverges.is_none())
        else {
            return;
        };
        let Some(partition) = self.follows.get(&news.key).and_then(|f| f.partition.upgrade())
        else {
            return;
        };
        let told = Told {
            leader_epoch,
            diverges: None,
            high_watermark: news.high_watermark,
            log_start: news.log_start,
            records: &mut [],
        };
        if let Err(e) = partition.told(self.rim.clock.wall_ms(), told) {
            // Whatever is wrong with the log, its next records meet it, too.
            tracing::debug!(
                topic = partition.log.topic(),
                partition = news.key.1,
                "a watermark is not taken on: {e}"
            );
        }
    }

    /// The log did not take the records.
    fn refused(&mut self, key: Key, partition: &Partition, e: &AppendError) {
        // The log has moved since it asked, or is deleted.
        if matches!(e.code, Code::OFFSET_OUT_OF_RANGE | Code::UNKNOWN_TOPIC_OR_PART) {
            return self.fail(key);
        }
        let failures = self.failed(key);
        if failures == 1 || failures > PASSING_FAILURES {
            let (topic, number) = (partition.log.topic(), key.1);
            tracing::error!(
                topic,
                partition = number,
                leader = self.source.leader,
                "a replica does not take its leader's records: {e}"
            );
        }
        let lasting = e.code == Code::KAFKA_STORAGE_ERROR || failures > PASSING_FAILURES;
        self.pause(key, if lasting { PAUSE_DISK } else { PAUSE_MAX });
    }

    fn fail(&mut self, key: Key) {
        let failures = self.failed(key);
        self.pause(key, after(failures));
    }

    fn failed(&mut self, key: Key) -> u32 {
        let Some(follow) = self.follows.get_mut(&key) else { return 1 };
        follow.failures = follow.failures.saturating_add(1);
        follow.failures
    }

    /// Leaves it out for so long, or until its role changes.
    fn pause(&mut self, key: Key, pause: Duration) {
        let until = Instant::now() + pause;
        if let Some(follow) = self.follows.get_mut(&key)
            && let Some(before) = follow.until.replace(until)
        {
            self.pauses.remove(&(before, key));
        }
        self.pauses.insert((until, key));
        for set in [&mut self.due, &mut self.unsynced, &mut self.late] {
            set.remove(&key);
        }
        self.asking.leave(key);
    }

    fn lost(&mut self, e: &LinkError) {
        self.flight.clear();
        self.asking.restart();
        self.keep_away(&match e {
            LinkError::Refused(why) | LinkError::Stranger(why) | LinkError::Lost(why) => {
                why.clone()
            }
        });
    }

    fn keep_away(&mut self, why: &str) {
        self.failures = self.failures.saturating_add(1);
        self.hold = Some(Instant::now() + after(self.failures));
        if self.failures == 1 && !self.follows.is_empty() {
            let partitions = self.follows.len();
            tracing::warn!(
                leader = self.source.leader,
                partitions,
                "no replicas can be fetched from broker {}: {why}",
                self.source.leader
            );
        }
    }
}

fn after(failures: u32) -> Duration {
    PAUSE.saturating_mul(1 << failures.saturating_sub(1).min(10)).min(PAUSE_MAX)
}

/// What a response says of one partition; its records are a range of the body.
struct News {
    key: Key,
    code: Code,
    high_watermark: i64,
    log_start: i64,
    diverges: Option<EpochEnd>,
    records: Range<usize>,
}

/// The response's own code, its session's id, and what it says of each partition. The records stay
/// where they are.
fn read(body: &[u8]) -> Result<(Code, i32, Vec<News>), DecodeError> {
    let response = FetchResponseView::parse(&mut Reader::from_slice(body), FETCH)?;
    let mut news = Vec::new();
    for topic in response.topics() {
        news.extend(topic.partitions().map(|p| News {
            key: (topic.id, p.partition),
            code: Code(p.error_code),
            high_watermark: p.high_watermark,
            log_start: p.log_start_offset,
            diverges: p.diverging_epoch.map(|(epoch, end)| EpochEnd { epoch, end }),
            records: p.range.clone(),
        }));
    }
    Ok((Code(response.error_code), response.session_id, news))
}

fn has_transactions(batches: &[u8]) -> bool {
    Batches::new(batches).map_while(Result::ok).any(|b| b.is_transactional())
}

/// The whole batches among `records` that do not end before `offset`. What is damaged stays in, for
/// the log to refuse.
pub(super) fn fitting(records: &[u8], offset: i64) -> Range<usize> {
    let (mut from, mut to) = (0, 0);
    while to < records.len() {
        match BatchRef::parse(&records[to..]) {
            Ok(batch) => {
                let known = from == to && batch.last_offset() < offset;
                to += batch.len();
                from = if known { to } else { from };
            }
            Err(BatchError::Incomplete { .. }) => break,
            Err(_) => to = records.len(),
        }
    }
    from..to
}
