//! The producer's transaction state machine (Kafka's `TransactionManager`; KIP-98, KIP-360,
//! KIP-447, KIP-890). It takes application calls, responses and the time. It returns requests, one
//! at a time, and controls which batches the `Sender` may send.
//!
//! In protocol v1 the producer adds each partition and group to the transaction before it writes.
//! In v2 the brokers do that, and every EndTxn returns a new epoch.
//!
//! Invariants:
//! - EndTxn is sent only when every record has its report and no other request is in flight.
//! - After any failed record or offset commit, the transaction can only be aborted (KAFKA-9279).
//! - A commit of unknown outcome is only ever repeated, and never reported as abortable.
//! - A request that may still be in the network cannot affect the next transaction, which has a new
//!   epoch (KAFKA-17754). In v1 that costs an InitProducerId after each abort and each retry.
//! - Only the first InitProducerId omits the producer's epoch, so no recovery fences a successor.

mod errors;

use super::sender::Sender;
use crate::config::{Backoff, TransactionConfig};
use crate::types::{GroupMetadata, TopicPartition, TopicPartitionOffset};
use std::sync::Arc;
use std::task::Poll;
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_base::{Code, Error, Result};

/// The first backoff after CONCURRENT_TRANSACTIONS, which usually lasts for one marker write.
const CONCURRENT_BACKOFF_MS: u64 = 2;
/// How often one transaction may start again because the transactional id has expired.
const RESTARTS_MAX: u32 = 3;

/// An application call. Repeating a pending call resumes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Init,
    Begin,
    SendOffsets(Arc<GroupOffsets>),
    Commit,
    Abort,
}

impl Call {
    pub fn name(&self) -> &'static str {
        match self {
            Call::Init => "init_transactions",
            Call::Begin => "begin_transaction",
            Call::SendOffsets(_) => "send_offsets_to_transaction",
            Call::Commit => "commit_transaction",
            Call::Abort => "abort_transaction",
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct GroupOffsets {
    pub group: GroupMetadata,
    pub offsets: Vec<TopicPartitionOffset>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    InitProducerId,
    /// An InitProducerId that succeeds only if the transaction was aborted at its timeout.
    RecoverEpoch,
    /// Each partition with its index in the sender.
    AddPartitions(Vec<(TopicPartition, usize)>),
    AddOffsets(Arc<GroupOffsets>),
    CommitOffsets(Arc<GroupOffsets>),
    EndTxn {
        commit: bool,
    },
}

/// A producer id and epoch, and the protocol that they are used with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    pub producer_id: i64,
    pub epoch: i16,
    pub v2: bool,
}

#[derive(Debug)]
enum State {
    Uninitialized,
    Initializing,
    Ready,
    Open,
    /// A commit waits for records and offsets. It can still become an abort.
    Flushing,
    /// EndTxn was sent, so the coordinator may have committed.
    Committing,
    /// Like `Ready`, but a repeated commit succeeds.
    Committed,
    Abortable(Error),
    Aborting,
    /// Like `Ready`, but a repeated abort succeeds.
    Aborted,
    Fatal(Error),
}

/// The next step of an offset commit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OffsetStep {
    AddGroup,
    Commit,
    Done,
}

/// The consecutive failures of a request.
struct Retry {
    failures: u32,
    not_before_us: i64,
    last_error: Error,
    /// One of the attempts may have taken effect, or may still.
    ambiguous: bool,
    topic_missing_since_us: Option<i64>,
}

pub(crate) struct TransactionManager {
    cfg: TransactionConfig,
    backoff: Backoff,
    state: State,
    session: Session,
    /// Nothing is sent until InitProducerId has returned a new epoch.
    needs_epoch: bool,
    /// A request of this transaction may still be in the network.
    stray_requests: bool,
    /// When this transaction's first request was sent. Without one, no EndTxn is needed.
    started_us: Option<i64>,
    offsets: Option<(Arc<GroupOffsets>, OffsetStep)>,
    /// A commit has succeeded, and no call has returned that yet. It outlasts a fatal error.
    unreported_commit: bool,
    /// The transaction's block has exited, so the next `Init` finishes what it left.
    detached: bool,
    /// The transaction has probably timed out. `RecoverEpoch` rules out a successor.
    recovering: bool,
    restarts: u32,
    /// The offsets that group coordinators have accepted in this transaction.
    accepted_offsets: Vec<Arc<GroupOffsets>>,
    /// Why the records that a call waits for are being retried.
    record_error: Option<Error>,
    in_flight: Option<Request>,
    retry: Option<Retry>,
}

impl TransactionManager {
    pub fn new(cfg: TransactionConfig, backoff: Backoff) -> Self {
        Self {
            cfg,
            backoff,
            state: State::Uninitialized,
            session: Session { producer_id: -1, epoch: -1, v2: false },
            needs_epoch: false,
            stray_requests: false,
            started_us: None,
            offsets: None,
            unreported_commit: false,
            detached: false,
            recovering: false,
            restarts: 0,
            accepted_offsets: Vec::new(),
            record_error: None,
            in_flight: None,
            retry: None,
        }
    }

    // --- application calls ---

    /// Starts or resumes a call. Repeat it until it is ready.
    pub fn call(&mut self, call: &Call) -> Poll<Result<()>> {
        if self.detached && *call == Call::Init {
            match &self.state {
                State::Flushing | State::Committing => return Poll::Pending,
                State::Abortable(e) => tracing::warn!("an interrupted commit has failed: {e}"),
                _ => {}
            }
            self.unreported_commit = false;
            self.abandon();
        }

        if self.unreported_commit {
            if *call != Call::Commit {
                return Poll::Ready(Err(errors::unfinished(call.name(), Call::Commit.name())));
            }
            self.unreported_commit = false;
            return Poll::Ready(Ok(()));
        }

        match (call, &self.state) {
            (Call::Init, State::Uninitialized) => {
                (self.state, self.needs_epoch) = (State::Initializing, true);
            }
            (Call::Begin, State::Ready | State::Committed | State::Aborted) => {
                (self.state, self.detached, self.restarts) = (State::Open, false, 0);
                self.accepted_offsets.clear();
                return Poll::Ready(Ok(()));
            }

            (Call::SendOffsets(sent), State::Open) if sent.group.is_stale() => {
                let cause = Error::new(Code::ILLEGAL_GENERATION, "its partitions were revoked");
                self.state = State::Abortable(errors::abortable("the consumer is fenced", &cause));
                return self.call(call);
            }
            (Call::SendOffsets(offsets), State::Open) => match &self.offsets {
                Some((sent, OffsetStep::Done)) if sent == offsets => return Poll::Ready(Ok(())),
                Some((sent, _)) if sent == offsets => {}
                Some((_, OffsetStep::Done)) | None => {
                    self.offsets = Some((offsets.clone(), OffsetStep::AddGroup));
                }
                Some(_) => {
                    let error = errors::unfinished("sending other offsets", call.name());
                    return Poll::Ready(Err(error));
                }
            },
            (Call::Commit | Call::SendOffsets(_), State::Abortable(_)) if self.recovering => {}

            (Call::Commit, State::Open) => self.state = State::Flushing,
            (Call::Abort, State::Open | State::Flushing | State::Abortable(_)) => {
                self.state = State::Aborting;
            }
            (Call::Init, State::Initializing | State::Aborting)
            | (Call::Commit, State::Flushing | State::Committing)
            | (Call::Abort, State::Aborting) => {}
            (Call::Init, State::Ready | State::Committed | State::Aborted)
            | (Call::Commit, State::Committed)
            | (Call::Abort, State::Aborted) => {
                return Poll::Ready(Ok(()));
            }
            _ => return Poll::Ready(Err(self.rejection(call.name()))),
        }
        Poll::Pending
    }

    /// Aborts an open transaction, unless its commit was requested.
    pub fn abandon(&mut self) {
        if matches!(self.state, State::Open | State::Abortable(_)) {
            self.state = State::Aborting;
        }
    }

    /// Lets the next `Init` await an interrupted commit, or abort what has not committed. Until
    /// then, a repeated commit still returns the outcome.
    pub fn detach(&mut self) {
        self.detached = true;
    }

    /// Returns the offsets of a committed transaction, once.
    pub fn take_committed_offsets(&mut self) -> Vec<Arc<GroupOffsets>> {
        if self.unreported_commit { std::mem::take(&mut self.accepted_offsets) } else { Vec::new() }
    }

    /// Why the current state does not allow `operation`.
    fn rejection(&self, operation: &str) -> Error {
        let invalid =
            |reason| Error::new(Code::STATE, format!("{operation} is not possible: {reason}"));
        match &self.state {
            State::Fatal(e) | State::Abortable(e) => e.clone(),
            State::Uninitialized => invalid("call init_transactions first"),
            State::Ready | State::Committed | State::Aborted => {
                invalid("no transaction is open; call begin_transaction first")
            }
            State::Open => invalid("a transaction is open; commit or abort it first"),
            State::Initializing => errors::unfinished(operation, Call::Init.name()),
            State::Flushing | State::Committing => {
                errors::unfinished(operation, Call::Commit.name())
            }
            State::Aborting => errors::unfinished(operation, Call::Abort.name()),
        }
    }

    /// Fails unless the producer accepts records.
    pub fn check_open(&self) -> Result<()> {
        match &self.state {
            State::Open => Ok(()),
            State::Fatal(e) => Err(e.clone()),
            State::Abortable(e) => Err(Error::new(Code::STATE, e.message()).into_abortable()),
            _ => Err(Error::new(Code::STATE, self.rejection("sending a record").message())),
        }
    }

    /// The error for a call that is still pending at its timeout.
    pub fn timeout_error(&self, call: &Call) -> Error {
        let request_error = self.retry.as_ref().map(|r| &r.last_error);
        errors::still_running(call.name(), self.record_error.as_ref().or(request_error))
    }

    // --- state ---

    pub fn is_open(&self) -> bool {
        matches!(self.state, State::Open)
    }
    /// Whether the state leaves nothing for the driver to do.
    pub fn is_idle(&self) -> bool {
        matches!(self.state, State::Ready | State::Committed | State::Aborted | State::Open)
            && !self.has_pending_offsets()
    }
    /// Whether a commit or abort is in progress.
    pub fn is_ending(&self) -> bool {
        matches!(self.state, State::Flushing | State::Committing | State::Aborting)
    }
    pub fn has_pending_offsets(&self) -> bool {
        self.offsets.as_ref().is_some_and(|(_, step)| *step != OffsetStep::Done)
    }
    /// Whether batches must not linger. Offsets usually precede a commit, so the last batches are
    /// sent along with them.
    pub fn needs_flush(&self) -> bool {
        matches!(self.state, State::Flushing) || self.has_pending_offsets()
    }
    /// The error that all queued records must fail with now, if any.
    pub fn purge_reason(&self) -> Option<Error> {
        match &self.state {
            State::Abortable(_) | State::Aborting => Some(Error::new(
                Code::PURGE_QUEUE,
                "the record's transaction failed or was aborted",
            )),
            _ => self.fatal_error().cloned(),
        }
    }
    pub fn fatal_error(&self) -> Option<&Error> {
        if let State::Fatal(e) = &self.state { Some(e) } else { None }
    }
    /// The state's name in librdkafka's statistics.
    pub fn state_name(&self) -> &'static str {
        match self.state {
            State::Uninitialized => "Init",
            State::Initializing => "WaitPID",
            State::Abortable(_) if self.recovering => "WaitPID",
            State::Ready | State::Committed | State::Aborted => "Ready",
            State::Open => "InTransaction",
            State::Flushing => "BeginCommit",
            State::Committing => "CommittingTransaction",
            State::Abortable(_) => "AbortableError",
            State::Aborting => "AbortingTransaction",
            State::Fatal(_) => "FatalError",
        }
    }

    // --- requests ---

    /// Returns the request to send now, whose result goes to `on_response`. Call it after each
    /// `Sender::poll`. `drained` means that every accepted record has its report.
    pub fn poll(
        &mut self,
        now_us: i64,
        sender: &mut Sender,
        drained: bool,
    ) -> Option<(Session, Request)> {
        if sender.wrote_in_transaction() {
            self.started_us.get_or_insert(now_us);
        }
        self.record_error = if self.needs_flush() { sender.retry_reason().cloned() } else { None };
        if self.in_flight.is_none() && sender.awaits_new_id() {
            self.restart(now_us, sender);
        }

        let settled = match self.state {
            State::Flushing => drained && !self.has_pending_offsets(),
            State::Aborting => drained,
            State::Committing => true,
            State::Fatal(_) => return None,
            _ => false,
        };
        if settled && self.started_us.is_none() {
            self.complete(sender);
        }

        if self.in_flight.is_some() || self.retry_at_us(now_us).is_some() {
            return None;
        }
        let request = match self.state {
            _ if self.recovering => drained.then_some(Request::RecoverEpoch)?,
            _ if self.needs_epoch => Request::InitProducerId,
            State::Aborting if settled => Request::EndTxn { commit: false },
            State::Flushing | State::Committing if settled => {
                self.state = State::Committing;
                Request::EndTxn { commit: true }
            }
            State::Open | State::Flushing if !sender.is_id_expired() => {
                let request = self.next_addition(sender)?;
                self.started_us.get_or_insert(now_us);
                request
            }
            _ => return None,
        };

        self.in_flight = Some(request.clone());
        Some((self.session, request))
    }

    /// Starts the transaction again under a new producer id, unless a part of it was accepted
    /// under the expired one. That part was aborted, and cannot be sent again.
    fn restart(&mut self, now_us: i64, sender: &mut Sender) {
        let accepted = sender.acknowledged_in_transaction() || !self.accepted_offsets.is_empty();
        if accepted || self.restarts == RESTARTS_MAX {
            let cause = Error::code(Code::INVALID_PRODUCER_ID_MAPPING);
            self.fail(now_us, "its transactional id has expired", &cause);
        } else if matches!(self.state, State::Open | State::Flushing) {
            (self.needs_epoch, self.started_us) = (true, None);
            self.restarts += 1;
            self.offsets.iter_mut().for_each(|(_, step)| *step = OffsetStep::AddGroup);
            sender.restart_transaction();
        }
    }

    /// The end of the current backoff, if there is one.
    pub fn retry_at_us(&self, now_us: i64) -> Option<i64> {
        self.retry.as_ref().map(|r| r.not_before_us).filter(|at| *at > now_us)
    }

    /// The next request that adds partitions or offsets to the transaction.
    fn next_addition(&self, sender: &Sender) -> Option<Request> {
        let partitions: Vec<_> =
            sender.partitions_to_add().take(CLIENT_REQUEST_ELEMENTS_MAX).collect();
        if !partitions.is_empty() {
            return Some(Request::AddPartitions(partitions));
        }
        match self.offsets.clone()? {
            (_, OffsetStep::Done) => None,
            (offsets, OffsetStep::AddGroup) if !self.session.v2 => {
                Some(Request::AddOffsets(offsets))
            }
            (offsets, _) => Some(Request::CommitOffsets(offsets)),
        }
    }

    /// Applies the result of the request in flight, with the new session if it returned one.
    pub fn on_response(
        &mut self,
        now_us: i64,
        sender: &mut Sender,
        result: Result<Option<Session>>,
    ) {
        let Some(request) = self.in_flight.take().filter(|_| self.fatal_error().is_none()) else {
            return;
        };
        let session = match result {
            Ok(session) => session,
            Err(e) => return self.on_error(now_us, sender, &request, e),
        };

        self.retry = None;
        match (request, &mut self.offsets) {
            (Request::InitProducerId, _) if matches!(self.state, State::Initializing) => {
                self.state = State::Ready;
            }
            (Request::RecoverEpoch, _) => {
                (self.recovering, self.started_us) = (false, None);
                if matches!(self.state, State::Committing) {
                    self.state = State::Abortable(errors::timed_out(&self.cfg));
                }
            }
            (Request::AddPartitions(added), _) => {
                sender.on_partitions_added(added.into_iter().map(|(_, index)| index));
            }
            (Request::AddOffsets(_), Some((_, step))) => *step = OffsetStep::Commit,
            (Request::CommitOffsets(sent), Some((_, step))) => {
                *step = OffsetStep::Done;
                self.accepted_offsets.push(sent);
            }
            (Request::EndTxn { commit }, _) => {
                // An abort may leave gaps in the sequence numbers.
                self.needs_epoch = !commit || self.stray_requests || self.session.v2;
                self.complete(sender);
            }
            _ => {}
        }

        if let Some(session) = session {
            (self.session, self.needs_epoch, self.stray_requests) = (session, false, false);
            sender.on_transaction_epoch(session.producer_id, session.epoch, session.v2);
        }
    }

    /// Finishes a commit or abort.
    fn complete(&mut self, sender: &mut Sender) {
        debug_assert!(self.is_ending(), "{:?}", self.state);
        self.unreported_commit = !matches!(self.state, State::Aborting);
        self.state = if self.unreported_commit { State::Committed } else { State::Aborted };
        (self.started_us, self.offsets) = (None, None);
        sender.on_transaction_end(self.needs_epoch);
    }

    // --- failures ---

    fn on_error(&mut self, now_us: i64, sender: &mut Sender, request: &Request, e: Error) {
        let earlier = self.retry.take();
        let ambiguous = earlier.as_ref().is_some_and(|r| r.ambiguous);
        let topic_missing_since_us = (e.code == Code::UNKNOWN_TOPIC_OR_PART)
            .then(|| earlier.as_ref().and_then(|r| r.topic_missing_since_us).unwrap_or(now_us));
        let topic_is_gone = topic_missing_since_us
            .is_some_and(|since| now_us - since >= self.cfg.propagation_max_ms * 1000);

        if errors::is_transient(e.code) && !topic_is_gone && !e.txn_requires_abort() {
            let concurrent = e.code == Code::CONCURRENT_TRANSACTIONS;
            let backoff = if concurrent {
                Backoff { first_ms: CONCURRENT_BACKOFF_MS, max_ms: self.backoff.first_ms }
            } else {
                self.backoff
            };
            let failures = earlier.map_or(1, |r| r.failures.saturating_add(1));
            self.stray_requests |= !concurrent;
            self.retry = Some(Retry {
                failures,
                not_before_us: now_us + backoff.after(failures) as i64 * 1000,
                last_error: e,
                ambiguous: ambiguous || !concurrent,
                topic_missing_since_us,
            });
            return;
        }

        let recoverable = errors::new_epoch_recovers(e.code);
        match request {
            // The coordinator has no open transaction, perhaps because it never saw this one.
            Request::EndTxn { commit: false }
                if recoverable || e.code == Code::INVALID_TXN_STATE =>
            {
                self.needs_epoch = true;
                self.complete(sender);
            }
            Request::EndTxn { commit: true } if recoverable && !ambiguous => {
                self.state = State::Abortable(errors::abortable("the commit was rejected", &e));
            }
            // Not in v1: a stray request after the commit may have opened what timed out.
            Request::EndTxn { commit: true }
                if ambiguous && self.session.v2 && self.has_timed_out(now_us, &e) =>
            {
                self.recovering = true;
            }
            Request::EndTxn { commit: true } if ambiguous || e.code == Code::UNKNOWN => {
                self.on_fatal(errors::fatal(&self.cfg, &e, false));
            }
            Request::EndTxn { .. } | Request::InitProducerId => self.fail_producer(now_us, &e),
            Request::RecoverEpoch => {
                self.on_fatal(errors::fatal(&self.cfg, &Code::PRODUCER_FENCED.into(), true));
            }
            _ if e.code == Code::INVALID_PRODUCER_ID_MAPPING => sender.on_id_expired(),
            Request::AddPartitions(_) => self.fail(now_us, "a partition could not be added", &e),
            Request::AddOffsets(sent) | Request::CommitOffsets(sent) => {
                let group = &sent.group.group_id;
                self.fail(now_us, &format!("the offsets of group \"{group}\" were rejected"), &e);
            }
        }
    }

    /// A record was rejected or could not be delivered. Call it before the record's report counts
    /// towards `drained`.
    pub fn on_record_failed(&mut self, now_us: i64, e: &Error) {
        self.fail(now_us, "a record was not written", e);
    }

    /// Fails the transaction or, if `e` requires that, the producer. The first cause is kept.
    fn fail(&mut self, now_us: i64, what: &str, e: &Error) {
        if errors::is_fatal(e.code) {
            self.fail_producer(now_us, e);
        } else if matches!(self.state, State::Open | State::Flushing) {
            self.state = State::Abortable(errors::abortable(what, e));
        }
    }

    /// Stops the producer after a definite rejection, unless the transaction timeout explains it.
    fn fail_producer(&mut self, now_us: i64, e: &Error) {
        if self.fatal_error().is_some() {
            return;
        }
        self.recovering = self.has_timed_out(now_us, e);
        if !self.recovering {
            self.state = State::Fatal(errors::fatal(&self.cfg, e, false));
        } else if matches!(self.state, State::Open | State::Flushing | State::Committing) {
            self.state = State::Abortable(errors::timed_out(&self.cfg));
        }
    }

    fn has_timed_out(&self, now_us: i64, e: &Error) -> bool {
        // The coordinator's clock has whole milliseconds.
        let timeout_us = i64::from(self.cfg.timeout_ms - 1) * 1000;
        errors::may_be_timeout(e.code)
            && self.started_us.is_some_and(|at| now_us - at >= timeout_us)
    }

    /// Stops the producer, which leaves the outcome of a commit in progress unknown.
    pub fn on_fatal(&mut self, mut e: Error) {
        e.fatal = true;
        match self.state {
            State::Fatal(_) => {}
            State::Committing => self.state = State::Fatal(errors::unknown_outcome(&e)),
            _ => self.state = State::Fatal(e),
        }
    }
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
