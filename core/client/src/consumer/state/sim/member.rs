//! A simulated consumer: the real state machine, with a driver in place of its tasks.

use super::{Broker, Dice, Fault};
use crate::config::{Config, ConsumerConfig};
use crate::consumer::cursor::{FetchPosition, OffsetLookup};
use crate::consumer::records::{AbortedTransactions, FetchedBatches, TransactionState};
use crate::consumer::state::{ConsumerState, PartitionResponse, RevocationStep};
use crate::consumer::{BorrowedBatch, Event};
use crate::topic_ids::TopicIds;
use crate::types::{TopicPartition, TopicPartitionOffset};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::OnceLock;
use wellhead_base::{Code, Error};
use wellhead_record::{BatchBuilder, BuilderOptions};

pub(super) type Outcome = Result<(), String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    Poll,
    BorrowedBatch,
    Consume,
    Batches,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Commits {
    /// enable.auto.commit.
    Auto,
    /// The same, and the program stores what is done.
    Store,
    /// `commit()` after the work, and a wait for its outcome.
    Sync,
    /// `commit(message)` for each, without a wait.
    Each,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnRevoke {
    /// No callbacks: the group takes partitions while the program works.
    Silent,
    Default,
    /// `unassign()`, as the manuals show it.
    GivesBack,
}

/// What the driver does once partitions are gone.
#[derive(Debug)]
enum After {
    Join,
    Stop,
    /// The cooperative way: these are new, and another round follows.
    Give(Vec<TopicPartition>),
}

#[derive(Debug)]
enum Phase {
    Out,
    Leaving(After),
    Join,
    Joined,
    /// The application has been given something; then whether another round follows.
    Given {
        until_ms: i64,
        again: bool,
    },
    Stable,
}

struct Commit {
    offsets: Vec<TopicPartitionOffset>,
    /// The driver does not go on before its outcome.
    awaited: bool,
    /// How the assignment stood when it was begun.
    ticket: u64,
    ids: TopicIds,
}

pub struct Member {
    pub(super) id: usize,
    pub(super) s: ConsumerState,
    pub(super) cfg: ConsumerConfig,
    phase: Phase,
    pub(super) generation: i32,
    /// What it had when everything before the join was finished.
    claims: BTreeSet<TopicPartition>,
    pub(super) version: u64,
    outbox: VecDeque<Commit>,
    pub(super) gone: bool,
    // The program.
    pub(super) reads: Reads,
    pub(super) commits: Commits,
    pub(super) on_revoke: OnRevoke,
    pub(super) topics: Vec<&'static str>,
    pub(super) stalls: usize,
    /// A delivered rebalance event that is not applied yet.
    pub(super) late: Option<Event>,
    pub(super) lease: Option<BorrowedBatch>,
    /// What it works on: partition, first offset, the one behind the last.
    pub(super) hand: Vec<(TopicPartition, i64, i64)>,
    /// The same of partitions that went meanwhile.
    pub(super) void: Vec<(TopicPartition, i64, i64)>,
    /// The ends of what it works on in deleted topics.
    pub(super) obsolete: Vec<TopicPartitionOffset>,
    pub(super) paused: BTreeSet<TopicPartition>,
    pub(super) owns: BTreeSet<TopicPartition>,
    pub(super) next: BTreeMap<TopicPartition, i64>,
    /// The offsets committed after a graceful shutdown.
    pub(super) due: BTreeMap<TopicPartition, i64>,
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "member {}: {:?}, {:?}, {:?}, {:?}, ",
            self.id, self.reads, self.commits, self.on_revoke, self.phase
        )?;
        write!(
            f,
            "topics {:?}, owns {:?}, paused {:?}, hand {:?}, due {:?}, ",
            self.topics, self.owns, self.paused, self.hand, self.due
        )?;
        self.s.cursors.iter().try_for_each(|(tp, c)| {
            write!(
                f,
                "\n    {tp} {:?} next {} stored {:?} flows {}",
                c.fetch_position,
                c.next,
                c.stored,
                c.is_fetchable()
            )
        })
    }
}

impl Member {
    pub fn new(id: usize, fault: Option<Fault>, broker: &Broker, dice: &mut Dice) -> Self {
        let reads = dice.pick(&[Reads::Poll, Reads::BorrowedBatch, Reads::Consume, Reads::Batches]);
        let commits = dice.pick(&[
            Commits::Auto,
            Commits::Auto,
            Commits::Store,
            Commits::Sync,
            Commits::Each,
        ]);
        let on_revoke = dice.pick(&[OnRevoke::Silent, OnRevoke::Default, OnRevoke::GivesBack]);

        let cfg = config(commits);
        let mut s = ConsumerState::new(&cfg, broker.now_ms);
        s.fault = fault;
        s.eager = !broker.cooperative;
        s.rebalance_events = on_revoke != OnRevoke::Silent;
        let topics = dice.pick(&[&["t", "u"][..], &["t"], &["t", "u"]]).to_vec();
        s.subscribe(&topics).expect("names");

        Self {
            id,
            s,
            cfg,
            phase: Phase::Out,
            generation: -1,
            claims: BTreeSet::new(),
            version: 0,
            outbox: VecDeque::new(),
            gone: false,
            reads,
            commits,
            on_revoke,
            topics,
            stalls: 0,
            late: None,
            lease: None,
            hand: Vec::new(),
            void: Vec::new(),
            obsolete: Vec::new(),
            paused: BTreeSet::new(),
            owns: BTreeSet::new(),
            next: BTreeMap::new(),
            due: BTreeMap::new(),
        }
    }
    pub fn is_gone(&self) -> bool {
        self.gone
    }

    /// Nothing is expected any more of a deleted topic, but the program may still commit for it.
    pub fn forget(&mut self, topic: &str) {
        let held = self.hand.extract_if(.., |(tp, ..)| *tp.topic == *topic);
        self.obsolete.extend(held.map(|(tp, _, end)| tp.at(end)));
        self.void.retain(|(tp, ..)| *tp.topic != *topic);
        self.next.retain(|tp, _| *tp.topic != *topic);
        self.due.retain(|tp, _| *tp.topic != *topic);
    }

    pub fn drive(&mut self, broker: &mut Broker, dice: &mut Dice) -> Outcome {
        if !self.outbox.is_empty() && dice.one_in(3) {
            self.deliver(broker)?;
        }
        if self.s.auto_commit && self.outbox.is_empty() && dice.one_in(8) {
            let stored = self.s.uncommitted();
            self.send(stored, false);
        }
        self.fetch(broker, dice);
        self.maintain_membership(broker)
    }

    /// Whether commits are in flight.
    pub(super) fn sends(&self) -> bool {
        !self.outbox.is_empty()
    }
    pub(super) fn send(&mut self, offsets: Vec<TopicPartitionOffset>, awaited: bool) {
        if !offsets.is_empty() {
            let ticket = self.s.commit_begins(&offsets);
            let ids = self.s.topic_ids(&offsets);
            self.outbox.push_back(Commit { offsets, awaited, ticket, ids });
        }
    }

    pub(super) fn deliver(&mut self, broker: &mut Broker) -> Outcome {
        let Some(Commit { mut offsets, ticket, ids, .. }) = self.outbox.pop_front() else {
            return Ok(());
        };
        let taken = self.s.may_commit(ticket)
            && broker.commit(self.id, self.generation, &mut offsets, &ids)?;
        broker.note(|| format!("{} commits {:?}: {taken}", self.id, ends(&offsets)));
        if !taken {
            for o in &mut offsets {
                o.error = Some(Error::code(Code::ILLEGAL_GENERATION));
                // The member is no longer required to do that.
                self.due.remove(&o.tp());
            }
        }
        self.s.committed(&offsets);
        self.s.commit_ends(&offsets);
        self.s.queue.events.push_back(Event::Committed { error: None, offsets });
        Ok(())
    }

    fn fetch(&mut self, broker: &Broker, dice: &mut Dice) {
        for (tp, version, start) in self.s.lookups(broker.now_ms) {
            let ids = self.s.bind_topic_ids(std::slice::from_ref(&tp), &broker.cache);
            if broker.is_deleted(&tp, ids[&tp]) {
                continue;
            }
            let committed = broker.committed.get(&tp).copied();
            match (start, committed) {
                (OffsetLookup::Committed, Some(o)) => {
                    self.s.lookup_succeeded(&tp, version, FetchPosition::At(o), Some((o, -1)));
                }
                (OffsetLookup::Committed, None) => {
                    self.s.lookup_succeeded(
                        &tp,
                        version,
                        FetchPosition::Lookup(OffsetLookup::Earliest),
                        None,
                    );
                }
                _ => self.s.lookup_succeeded(&tp, version, FetchPosition::At(0), None),
            }
        }

        for (tp, want) in self.s.fetch_targets(1, &broker.cache, &self.cfg, broker.now_ms) {
            let end = broker.end(&tp);
            // A batch may begin before what was asked for.
            let first = (want.offset - dice.below(2) as i64).max(0);
            let n = (end - first).min(1 + dice.below(4) as i64).max(0);
            if first + n <= want.offset {
                continue;
            }

            let mut b = BatchBuilder::new(BuilderOptions {
                base_offset: first,
                ..BuilderOptions::default()
            });
            for _ in 0..n {
                b.append(broker.record_time(&tp), None, None, wellhead_record::NO_HEADERS)
                    .expect("a small record");
            }

            let fetched = FetchedBatches {
                topic: tp.topic.clone(),
                partition: tp.partition,
                offset: want.offset,
                records: b.finish().expect("a batch").into(),
                aborted: AbortedTransactions::default(),
                check_crcs: false,
                transactions: TransactionState::default(),
            };
            let response = PartitionResponse {
                code: Code::NO_ERROR,
                high: end,
                last_stable: end,
                low: 0,
                node: 1,
                leader_epoch: want.leader_epoch,
                preferred_read_replica: -1,
                fetched,
            };
            self.s.fetched(&tp, want.offset, response, &self.cfg, broker.now_ms);
        }
    }

    fn maintain_membership(&mut self, broker: &mut Broker) -> Outcome {
        let now = broker.now_ms;
        let membership = broker.heartbeat(self.id).map(|s| s.joined);
        let is_member = membership.is_some();
        let overdue = self.s.overdue(now, self.cfg.max_poll_interval_ms);
        if matches!(self.phase, Phase::Out) {
            // What is subscribed to from here on takes another round.
            self.version = self.s.subscription.version;
        }

        match std::mem::replace(&mut self.phase, Phase::Out) {
            Phase::Out if self.topics.is_empty() || overdue => {
                if is_member {
                    self.takes_all(false, After::Stop, broker);
                }
            }
            Phase::Out if !is_member && !self.s.cursors.is_empty() => {
                self.takes_all(true, After::Join, broker);
            }
            Phase::Out if broker.cooperative => {
                self.takes(self.s.unsubscribed(), false, After::Join, broker);
            }
            Phase::Out => self.takes_all(false, After::Join, broker),
            Phase::Leaving(after) => {
                if !is_member {
                    self.s.lost_meanwhile();
                    self.due.clear();
                }
                self.phase = Phase::Leaving(after);
                if self.outbox.iter().any(|c| c.awaited) {
                    return Ok(());
                }
                match self.s.next_step(now, &self.cfg) {
                    RevocationStep::Wait => {}
                    RevocationStep::Commit(offsets) => self.send(offsets, true),
                    RevocationStep::Done => self.went(broker)?,
                }
            }

            Phase::Join if overdue => {
                broker.leave(self.id);
                self.takes_all(true, After::Stop, broker);
            }
            Phase::Join => {
                let owns = if broker.cooperative { self.claims.clone() } else { BTreeSet::new() };
                broker.join(self.id, self.topics.clone(), owns);
                self.phase = Phase::Joined;
            }

            Phase::Joined if !is_member => self.takes_all(true, After::Join, broker),
            Phase::Joined if membership == Some(false) => {}
            Phase::Joined if !broker.settled => self.phase = Phase::Joined,
            Phase::Joined => {
                self.generation = broker.generation;
                let gets = broker.heartbeat(self.id).expect("a member").gets.clone();
                let has: BTreeSet<TopicPartition> = self.s.assignment().into_iter().collect();
                let gone: BTreeSet<_> =
                    has.union(&self.claims).filter(|tp| !gets.contains(tp)).cloned().collect();
                let new: Vec<_> = gets.difference(&has).cloned().collect();
                if gone.is_empty() {
                    self.is_given(&new, false, broker);
                } else {
                    self.takes(
                        gone.intersection(&has).cloned().collect(),
                        false,
                        After::Give(new),
                        broker,
                    );
                }
            }

            Phase::Given { until_ms, again } => {
                self.phase = match self.s.awaits_application(until_ms, now, &self.cfg) {
                    true => Phase::Given { until_ms, again },
                    false if again => Phase::Out,
                    false => Phase::Stable,
                }
            }

            Phase::Stable if !is_member => self.takes_all(true, After::Stop, broker),
            Phase::Stable if overdue => {
                broker.leave(self.id);
                self.takes_all(true, After::Stop, broker);
            }
            Phase::Stable if self.topics.is_empty() => self.takes_all(false, After::Stop, broker),
            Phase::Stable
                if broker.settled
                    && self.generation == broker.generation
                    && self.version == self.s.subscription.version =>
            {
                self.phase = Phase::Stable;
            }
            Phase::Stable => {}
        }
        Ok(())
    }

    fn takes_all(&mut self, lost: bool, after: After, broker: &mut Broker) {
        let all = if self.topics.is_empty() && !lost {
            self.s.unsubscribed()
        } else {
            self.s.assignment()
        };
        self.takes(all, lost, after, broker);
    }
    fn takes(
        &mut self,
        partitions: Vec<TopicPartition>,
        lost: bool,
        after: After,
        broker: &mut Broker,
    ) {
        if !lost && self.on_revoke == OnRevoke::Silent && self.reads == Reads::Consume {
            // Delivered records count as processed without confirmation, as in librdkafka.
            for (tp, first, end) in self.hand.iter().filter(|(tp, ..)| partitions.contains(tp)) {
                broker.is_done(tp, *first, *end);
            }
        }
        // It works on, and owes no commit of these.
        let (void, hand) = std::mem::take(&mut self.hand)
            .into_iter()
            .partition(|(tp, ..)| partitions.contains(tp));
        self.hand = hand;
        self.void.extend::<Vec<_>>(void);
        for tp in &partitions {
            self.owns.remove(tp);
            self.next.remove(tp);
            if lost {
                self.due.remove(tp);
            }
        }
        broker.note(|| {
            format!("{} is to give back {partitions:?}, lost {lost}, then {after:?}", self.id)
        });
        self.s.begin_revocation(partitions, lost, broker.now_ms, &self.cfg);
        self.phase = Phase::Leaving(after);
    }

    /// The partitions are gone: what was done must be committed.
    fn went(&mut self, broker: &mut Broker) -> Outcome {
        let still = self.s.assignment();
        self.claims = still.iter().cloned().collect();
        broker.note(|| format!("{} gave back; it has {still:?}", self.id));
        self.keeps_word(broker, &still)?;
        match std::mem::replace(&mut self.phase, Phase::Out) {
            Phase::Leaving(After::Join) => self.phase = Phase::Join,
            Phase::Leaving(After::Give(new)) => self.is_given(&new, true, broker),
            _ => broker.leave(self.id),
        }
        Ok(())
    }
    pub(super) fn keeps_word(&mut self, broker: &Broker, still: &[TopicPartition]) -> Outcome {
        for (tp, due) in std::mem::take(&mut self.due) {
            if still.contains(&tp)
                || self.outbox.iter().any(|c| c.offsets.iter().any(|o| o.tp() == tp))
            {
                self.due.insert(tp, due);
            } else if broker.committed.get(&tp).copied().unwrap_or(0) < due {
                return Err(format!("{tp} went in order, and its commit of {due} is lost"));
            }
        }
        Ok(())
    }

    fn is_given(&mut self, partitions: &[TopicPartition], again: bool, broker: &mut Broker) {
        broker.note(|| {
            format!("{} is given {partitions:?} in generation {}", self.id, self.generation)
        });
        if self.s.offer(partitions, broker.cooperative) {
            self.phase =
                Phase::Given { until_ms: broker.now_ms + self.cfg.max_poll_interval_ms, again };
        } else {
            self.owns
                .extend(partitions.iter().filter(|tp| self.s.cursors.contains_key(*tp)).cloned());
            self.phase = if again { Phase::Out } else { Phase::Stable };
        }
    }
}

fn ends(offsets: &[TopicPartitionOffset]) -> Vec<String> {
    offsets.iter().map(|o| format!("{}@{}", o.tp(), o.offset)).collect()
}

/// Read once for each way to commit: reading the property table takes longer than a step.
fn config(commits: Commits) -> ConsumerConfig {
    static READ: [OnceLock<ConsumerConfig>; 3] = [const { OnceLock::new() }; 3];
    let (at, auto, store) = match commits {
        Commits::Auto => (0, "true", "true"),
        Commits::Store => (1, "true", "false"),
        Commits::Sync | Commits::Each => (2, "false", "true"),
    };
    let pairs = [
        ("group.id", "g"),
        ("enable.auto.commit", auto),
        ("enable.auto.offset.store", store),
        ("auto.offset.reset", "earliest"),
        ("session.timeout.ms", "1000"),
        ("max.poll.interval.ms", "1000"),
        ("queued.min.messages", "6"),
    ];
    let read = || Config::read(pairs).expect("known names").consumer().expect("a configuration");
    READ[at].get_or_init(read).clone()
}
