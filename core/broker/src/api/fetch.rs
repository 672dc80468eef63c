//! Fetch: reads partitions, and waits for an append when there is too little. Records are answered
//! as ranges of segment files and are not read here, but for short ones, which cost less copied
//! than named.
//!
//! The wait: register with every partition, look, sleep until one of them moves or the time is
//! over, look again.
//!
//! Consumers may ask any replica. The leader names one in their rack, if `replica.selector.class`
//! says so, and a follower shows what is below the watermark that it knows: who is ahead of that
//! waits, and hears OFFSET_NOT_AVAILABLE in the end.
//!
//! A follower's fetch says first of all what it holds, which may move the watermark; it then reads
//! to the log's end. The watermark alone is news for it, too, which waits a moment for records to
//! go with.

use super::codes::check_leader_epoch;
use super::metadata_log;
use super::offset_for_leader_epoch::end_of;
use super::request::{Body, RequestContext};
use crate::node::Node;
use crate::partitions::Partition;
use crate::replicas::{Elsewhere, Standing};
use crate::security::quotas::{Quota, QuotaType};
use crate::security::rights::Rights;
use crate::sessions::{Asked, EPOCH_FINAL, Entry, Granted, TopicKey};
use crate::throttle::{self, Side};
use crate::waiters::Wait;
use bytes::{Bytes, BytesMut};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, TopicId};
use wellhead_log::{LogError, ReadError, ReadSlice, ReadUpTo};
use wellhead_net::{Answer, Frame, Part};
use wellhead_state::replica;
use wellhead_wire::messages::fetch_response::NodeEndpoint;
use wellhead_wire::views::{FetchPartitionHeader, FetchRequestView, FetchResponseWriter};
use wellhead_wire::{DecodeError, EncodeError, Reader};

/// Records up to this many bytes are copied into the response.
const INLINE_BYTES: u64 = 16 * 1024;
/// The first version whose consumers know that another replica than the leader may be named.
const ANY_REPLICA_FROM: i16 = 11;
/// So often all of a follower's partitions are heard within the time after which one is taken for
/// behind.
const HEARD_IN_LAG: i64 = 3;
/// A new watermark without records is told to a follower after this time.
const WATERMARK_WAIT: Duration = Duration::from_millis(5);

/// The request's limits, and who made it.
struct Limits {
    min_bytes: i64,
    max_bytes: i64,
    read_committed: bool,
    /// The node whose replica fetches, with the epoch of its broker; None for consumers.
    follower: Option<(i32, i64)>,
    /// A consumer that knows of other replicas than the leader.
    any_replica: bool,
    /// Where it is, if it may be sent to a replica there.
    rack: Option<Arc<str>>,
    /// What a consumer may read.
    rights: Rights,
    /// A consumer's `consumer_byte_rate`.
    quota: Option<Quota>,
    /// The connection's session expired or was revoked while the fetch waited.
    unauthenticated: bool,
}

impl Limits {
    fn of(node: &Arc<Node>, context: &RequestContext, view: &FetchRequestView<'_>) -> Limits {
        Limits {
            min_bytes: i64::from(view.min_bytes),
            max_bytes: i64::from(view.max_bytes.min(node.config.fetch_max_bytes)),
            read_committed: view.isolation_level == 1,
            follower: (view.replica_id >= 0).then_some((view.replica_id, view.replica_epoch)),
            any_replica: view.replica_id < 0 && context.version() >= ANY_REPLICA_FROM,
            rack: Some(view.rack_id)
                .filter(|rack| !rack.is_empty() && node.config.rack_aware)
                .map(Into::into),
            rights: context.rights(node),
            quota: (view.replica_id < 0).then(|| context.quota(node, QuotaType::Fetch)).flatten(),
            unauthenticated: false,
        }
    }

    /// Access can end while a fetch waits, and the client chooses how long that is.
    fn reauthorize(&mut self, node: &Node, context: &RequestContext) {
        let peer = &context.peer;
        self.rights = context.rights(node);
        self.unauthenticated =
            peer.close_reason().is_some() || !peer.is_good(|| node.clock.mono_ms());
    }

    /// The bytes of records that a consumer may get now; None means not even one batch.
    fn allowance(&self) -> Option<i64> {
        match &self.quota {
            _ if self.unauthenticated => None,
            Some(quota) => quota.allowance().map(|bytes| self.max_bytes.min(bytes as i64)),
            None => Some(self.max_bytes),
        }
    }
}

/// What one partition is answered with.
struct Fetched {
    /// Its place in a follower's session.
    place: u64,
    topic: TopicKey,
    header: Header,
    records: Vec<Part>,
    len: usize,
    /// There is more, and a limit of the request keeps it back.
    more: bool,
    /// A follower does not know this watermark, or where the log starts.
    news: bool,
    /// Its error waits for as long as the reader does: the reader knows more than this follower,
    /// which may hear of it any moment, or would come back at once to a node that gives way.
    ahead: bool,
    /// Where the records are from.
    partition: Option<Arc<Partition>>,
}

#[derive(Debug, Clone, Copy)]
struct Header {
    partition: i32,
    code: Code,
    high_watermark: i64,
    log_start: i64,
    /// The epoch after whose end the follower's log is another, and where it ended.
    diverging: Option<(i32, i64)>,
    /// The replica to read from instead; -1: this one.
    nearer: i32,
}

impl Header {
    /// Says nothing of the log.
    fn of(e: &Entry, code: Code) -> Header {
        Header {
            partition: e.partition,
            code,
            high_watermark: -1,
            log_start: -1,
            diverging: None,
            nearer: -1,
        }
    }

    /// Says where the log is: what a follower goes by where it gets no records, and who is sent to
    /// another replica.
    fn placed(e: &Entry, code: Code, partition: &Partition, follower: bool) -> Header {
        let header = Header::of(e, code);
        let offsets = partition.log.offsets().ok().filter(|_| follower || code.is_ok());
        offsets.map_or(header, |o| Header {
            high_watermark: o.high_watermark,
            log_start: o.log_start,
            ..header
        })
    }
}

impl Fetched {
    /// Without records.
    fn bare(e: &Entry, header: Header) -> Fetched {
        Fetched {
            topic: e.topic.clone(),
            place: 0,
            header,
            records: Vec::new(),
            len: 0,
            more: false,
            news: false,
            ahead: false,
            partition: None,
        }
    }

    fn failed(e: &Entry, code: Code) -> Fetched {
        Fetched::bare(e, Header::of(e, code))
    }

    fn of(e: &Entry, slice: ReadSlice, partition: Arc<Partition>, follower: bool) -> Fetched {
        let (len, high_watermark, log_start) = (slice.len(), slice.high_watermark, slice.log_start);
        let ranges = slice.parts.into_iter();
        Fetched {
            topic: e.topic.clone(),
            place: 0,
            header: Header { high_watermark, log_start, ..Header::of(e, Code::NO_ERROR) },
            records: ranges
                .map(|r| Part::File { file: r.file, offset: r.position, len: r.len })
                .collect(),
            len: len as usize,
            more: slice.more,
            news: follower && (high_watermark, log_start) != (e.high_watermark, e.log_start),
            ahead: false,
            partition: (len > 0).then_some(partition),
        }
    }
}

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: Body,
) -> Result<Answer, DecodeError> {
    let (frame, start) = body.into_parts();
    let mut reader = Reader::from_slice(&frame).of_request();
    reader.skip(start)?;
    let view = FetchRequestView::parse(&mut reader, context.version())?;
    let limits = Limits::of(node, &context, &view);
    if view.replica_id >= 0 && !node.speaks_for(&context.peer, view.replica_id) {
        tracing::warn!(
            peer = %context.peer,
            replica = view.replica_id,
            "a fetch of a replica was refused: who asks has not proven to be that node"
        );
        return Ok(answer(node, &context, Code::CLUSTER_AUTHORIZATION_FAILED, 0, &limits, &[]));
    }
    if limits.follower.is_some() && view.topics().any(|t| t.id == TopicId::METADATA) {
        // Our own nodes have it from the quorum.
        let request = Body::of(frame.freeze(), start).decode(&context)?;
        return Ok(metadata_log::fetch(node, context, request));
    }
    let asked = asked(&view, context.version());
    let deadline = Instant::now() + Duration::from_millis(view.max_wait_ms.max(0) as u64);
    let at_once = view.max_wait_ms <= 0;
    drop(frame);
    let granted = node.sessions.lock().request(asked, node.clock.mono_ms(), &mut node.rng.lock());
    let granted = match granted {
        Ok(g) => g,
        Err(code) => return Ok(answer(node, &context, code, 0, &limits, &[])),
    };
    if let Some((from, broker_epoch)) = limits.follower {
        hear(node, &granted, from, broker_epoch);
    }

    let fetched = look(node, &granted, &limits);
    if at_once || enough(&fetched, &limits, granted.session.lock().is_empty()) {
        return Ok(finish(node, &context, &granted, &limits, fetched, at_once));
    }
    Ok(Answer::Later(Box::pin(wait(node.clone(), context, granted, limits, deadline))))
}

/// What the request says to its session.
fn asked(view: &FetchRequestView<'_>, version: i16) -> Asked {
    let key = |name: &str, id: TopicId| TopicKey { name: name.into(), id };
    let mut entries = Vec::new();
    for t in view.topics() {
        let topic = key(t.name, t.id);
        for p in t.partitions() {
            let entry = Entry::new(
                topic.clone(),
                p.partition,
                p.fetch_offset,
                p.partition_max_bytes,
                p.current_leader_epoch,
            );
            entries.push(Entry {
                last_epoch: p.last_fetched_epoch,
                held_from: p.log_start_offset,
                ..entry
            });
        }
    }
    let mut forgotten = Vec::new();
    for t in view.forgotten() {
        let topic = key(t.name, t.id);
        forgotten.extend(t.partitions().map(|p| (topic.clone(), p)));
    }
    // Before sessions there were none to ask for.
    let (session_id, epoch) =
        if version < 7 { (0, EPOCH_FINAL) } else { (view.session_id, view.session_epoch) };
    let (by_id, of_node) = (version >= 13, view.replica_id >= 0);
    Asked { session_id, epoch, by_id, of_node, entries, forgotten }
}

/// Looks again whenever a partition has moved, and answers once there is enough or time is up.
async fn wait(
    node: Arc<Node>,
    context: RequestContext,
    granted: Granted,
    mut limits: Limits,
    deadline: Instant,
) -> Answer {
    let mut wait = Wait::new();
    wait.on(node.stop_waiters());
    if limits.follower.is_some() {
        wait.on(&granted.session.lock().news.waiters);
    } else {
        let mut session = granted.session.lock();
        let handles: Vec<Arc<Partition>> =
            session.entries().filter_map(|e| e.handle.upgrade()).collect();
        drop(session);
        for p in &handles {
            wait.on(&p.waiters);
        }
    }
    let mut until = deadline;
    loop {
        // A follower has more to say than it waits for: its next request is there, and reads
        // what this one would have.
        if limits.follower.is_some() && granted.session.lock().epoch() != granted.epoch {
            return answer(&node, &context, Code::NO_ERROR, granted.id, &limits, &[]);
        }
        limits.reauthorize(&node, &context);
        let fetched = look(&node, &granted, &limits);
        if enough(&fetched, &limits, false) || node.stopping() {
            return finish(&node, &context, &granted, &limits, fetched, false);
        }
        if until == deadline && fetched.iter().any(|f| f.news) {
            until = deadline.min(Instant::now() + WATERMARK_WAIT);
        }
        drop(fetched);
        if !wait.woken(until).await {
            limits.reauthorize(&node, &context);
            let fetched = look(&node, &granted, &limits);
            return finish(&node, &context, &granted, &limits, fetched, true);
        }
    }
}

/// Whether the response may go out without waiting. `min_bytes` is for a reader at the end, who
/// would fetch single records: where a limit keeps back what is there already, waiting would bring
/// nothing, and a backlog would take `max_wait_ms` a fetch.
fn enough(fetched: &[Fetched], limits: &Limits, nothing_asked: bool) -> bool {
    let bytes: i64 = fetched.iter().map(|f| f.len as i64).sum();
    let at_once = |f: &Fetched| {
        f.more
            || (f.header.code != Code::NO_ERROR && !f.ahead)
            || f.header.diverging.is_some()
            || f.header.nearer >= 0
    };
    nothing_asked || bytes >= limits.min_bytes || fetched.iter().any(at_once)
}

/// What a follower's fetch acknowledges, once for each request: all before the offsets from which
/// it asks.
fn hear(node: &Node, granted: &Granted, from: i32, broker_epoch: i64) {
    let now_ms = node.clock.mono_ms();
    if let Some(cluster) = node.cluster() {
        cluster.fetched_by(from, now_ms);
    }
    let mut session = granted.session.lock();
    for place in
        session.to_hear(now_ms, (node.config.int("replica.lag.time.max.ms") / HEARD_IN_LAG).max(1))
    {
        let Some(e) = session.entry(place) else { continue };
        let (leader_epoch, offset, last_epoch, log_start) =
            (e.current_leader_epoch, e.fetch_offset, e.last_epoch, e.held_from);
        let fetch =
            replica::Fetch { from, broker_epoch, leader_epoch, offset, last_epoch, log_start };
        let heard = find(node, e).and_then(|p| p.fetched(now_ms, &fetch));
        if std::mem::replace(&mut e.heard, heard) != heard {
            session.owe(place);
        }
    }
}

fn look(node: &Node, granted: &Granted, limits: &Limits) -> Vec<Fetched> {
    if limits.follower.is_some() {
        read_news(node, granted, limits)
    } else {
        read(node, granted, limits)
    }
}

/// Reads those partitions of a follower's session that have something to say.
fn read_news(node: &Node, granted: &Granted, limits: &Limits) -> Vec<Fetched> {
    let mut session = granted.session.lock();
    let mut out = Vec::new();
    let mut left = limits.max_bytes;
    for place in session.owed() {
        let Some(e) = session.entry(place) else {
            session.settle(place);
            continue;
        };
        let Some(room) = room(node, limits, e) else { continue };
        let f =
            read_one(node, e, limits, left.min(room), left == limits.max_bytes || room < i64::MAX);
        if room < i64::MAX {
            node.config.throttles.spend(Side::Leader, f.len);
        }
        if f.len == 0
            && !f.more
            && !f.news
            && f.header.code == Code::NO_ERROR
            && f.header.diverging.is_none()
        {
            // Whatever comes later is news again.
            session.settle(place);
            continue;
        }
        left -= f.len as i64;
        out.push(Fetched { place, ..f });
        if left <= 0 {
            session.go_on_at(place + 1);
            break;
        }
    }
    out
}

/// How much of this partition may go to the follower that asks; None: nothing for now, and the
/// partition stays owed.
fn room(node: &Node, limits: &Limits, e: &Entry) -> Option<i64> {
    let throttles = &node.config.throttles;
    let follower = limits.follower.filter(|_| throttles.limits(Side::Leader));
    let counts = |(id, _): (i32, i64)| {
        throttle::counts(
            &node.metadata.image(),
            Side::Leader,
            (e.topic.id, e.partition),
            node.node_id(),
            id,
        )
    };
    if follower.is_some_and(counts) {
        throttles.room(Side::Leader, node.clock.mono_ms()).ok()
    } else {
        Some(i64::MAX)
    }
}

/// Reads every partition of the session once, within the limits. The first batch of the first
/// partition that has one comes whatever its size, so that no reader stands still before a large
/// batch.
fn read(node: &Node, granted: &Granted, limits: &Limits) -> Vec<Fetched> {
    let mut session = granted.session.lock();
    let mut out = Vec::with_capacity(session.len());
    let allowance = limits.allowance();
    let (mut left, mut min_one) = (allowance.unwrap_or(0), allowance.is_some());
    for e in session.entries() {
        let f = read_one(node, e, limits, left, min_one);
        if f.len > 0 {
            min_one = false;
            left -= f.len as i64;
        }
        out.push(f);
    }
    out
}

/// The entry's partition, looked up the first time.
fn find(node: &Node, e: &mut Entry) -> Result<Arc<Partition>, Code> {
    // A repair replaces a damaged partition.
    if let Some(handle) =
        e.handle.upgrade().filter(|p| p.leads().is_ok() || p.log.defect().is_none())
    {
        return Ok(handle);
    }
    let found = if e.topic.id.is_zero() {
        node.partition(&e.topic.name, e.partition)
    } else {
        node.partition_by_id(e.topic.id, e.partition)
    };
    match found {
        Ok(handle) => {
            if let Some((news, place)) = &e.news {
                handle.followers.add(news, *place);
            }
            (e.handle, e.found) = (Arc::downgrade(&handle), true);
            Ok(handle)
        }
        // As Kafka: what was there under its id is missed as a partition, not as an id.
        Err(Code::UNKNOWN_TOPIC_ID) if e.found => Err(Code::UNKNOWN_TOPIC_OR_PART),
        Err(code) => Err(code),
    }
}

fn read_one(node: &Node, e: &mut Entry, limits: &Limits, left: i64, min_one: bool) -> Fetched {
    let follower = limits.follower.is_some();
    if !follower
        && !e.topic.name.is_empty()
        && let Err(code) = limits.rights.topic(Operation::Read, &e.topic.name)
    {
        return Fetched::failed(e, code);
    }
    // A handle of a topic that was deleted is found anew once: the name may stand for another topic
    // now.
    for again in [true, false] {
        let handle = match find(node, e) {
            Ok(h) => h,
            Err(code) => return Fetched::failed(e, code),
        };
        if !follower
            && e.topic.name.is_empty()
            && let Err(code) = limits.rights.topic(Operation::Read, handle.log.topic())
        {
            return Fetched::failed(e, code);
        }
        let standing = handle.standing();
        if let Err(code) = served_here(&handle, standing, e, limits) {
            return Fetched {
                ahead: code == Code::OFFSET_NOT_AVAILABLE,
                ..Fetched::failed(e, code)
            };
        }
        if let Some(header) = instead_of_records(node, &handle, standing, e, limits) {
            return Fetched::bare(e, header);
        }
        let max = i64::from(e.bytes_max).min(left).max(0) as usize;
        let up_to = if follower { ReadUpTo::LogEnd } else { ReadUpTo::HighWatermark };
        match handle.log.read(e.fetch_offset, max, up_to, min_one) {
            // Who leads by now may have more.
            Ok(slice)
                if !follower
                    && e.fetch_offset >= slice.high_watermark
                    && node.gives_way(&handle) =>
            {
                return Fetched {
                    ahead: true,
                    ..Fetched::failed(e, Code::NOT_LEADER_FOR_PARTITION)
                };
            }
            Ok(mut slice) => {
                if follower {
                    slice.log_start = handle.start_for_followers(slice.log_start);
                }
                return Fetched::of(e, slice, handle, follower);
            }
            Err(ReadError::Log(LogError::Gone)) if again => e.handle = Weak::new(),
            Err(ReadError::Log(LogError::Gone)) => break,
            Err(error) => return Fetched::bare(e, unread(node, &handle, e, follower, &error)),
        }
    }
    Fetched::failed(e, Code::UNKNOWN_TOPIC_OR_PART)
}

/// Whether this replica serves that reader, in its epoch and at its offset.
fn served_here(
    partition: &Partition,
    standing: Standing,
    e: &Entry,
    limits: &Limits,
) -> Result<(), Code> {
    let end = if standing.leads() || !limits.any_replica {
        partition.leads().map(|()| i64::MAX)
    } else {
        partition.readable()
    };
    check_leader_epoch(e.current_leader_epoch, standing.leader_epoch())?;
    if e.fetch_offset > end? { Err(Code::OFFSET_NOT_AVAILABLE) } else { Ok(()) }
}

/// What the reader has to hear before it gets records: a nearer replica, where its log parts from
/// this one, or why a follower's fetch was not taken.
fn instead_of_records(
    node: &Node,
    partition: &Partition,
    standing: Standing,
    e: &Entry,
    limits: &Limits,
) -> Option<Header> {
    let follower = limits.follower.is_some();
    let placed = |code: Code| Header::placed(e, code, partition, follower);
    if let Some(rack) = limits.rack.as_deref().filter(|_| standing.leads() && !follower) {
        let place = (&*e.topic.name, e.topic.id, e.partition);
        let nearer = partition.nearer(&node.metadata.image(), place, rack, e.fetch_offset);
        if let Some(nearer) = nearer {
            return Some(Header { nearer, ..placed(Code::NO_ERROR) });
        }
    }
    let diverging = match e.heard {
        _ if !follower => parted(partition, e)?,
        Ok(replica::Fetched::Matches) => return None,
        Ok(replica::Fetched::Diverges(at)) => (at.epoch, at.end),
        Err(code) => return Some(placed(code)),
    };
    Some(Header { diverging: Some(diverging), ..placed(Code::NO_ERROR) })
}

/// What is said where the log could not be read.
fn unread(
    node: &Node,
    partition: &Partition,
    e: &Entry,
    follower: bool,
    error: &ReadError,
) -> Header {
    // Who leads by now may have more, and a reader who hears that its place is out of range begins
    // anew elsewhere.
    if let ReadError::OffsetOutOfRange { offset, log_end, .. } = error
        && !follower
        && offset > log_end
        && node.cluster().is_some_and(|c| c.perhaps_replaced())
    {
        return Header::of(e, Code::NOT_LEADER_FOR_PARTITION);
    }
    if let ReadError::Log(error) = error {
        partition.log.report(error);
        // An intact replica takes over in a moment (`cluster::repair`), so the reader retries.
        let replaceable = partition.others_in_sync() || partition.leads().is_err();
        if replaceable
            && partition.log.defect().is_some()
            && node.metadata.image().feature_level() > 0
        {
            return Header::of(e, Code::NOT_LEADER_FOR_PARTITION);
        }
    }
    // Kafka's word for a damaged log: consumers tell their application, where they would wait out a
    // storage error.
    let damaged = matches!(error, ReadError::Log(LogError::Corrupt { .. }));
    Header::placed(e, if damaged { Code::INVALID_MSG } else { error.code() }, partition, follower)
}

/// Where the log parts from what a consumer has read, which may say the epoch of its last record as
/// a follower does.
fn parted(partition: &Partition, e: &Entry) -> Option<(i32, i64)> {
    if e.last_epoch < 0 {
        return None;
    }
    let ours = end_of(partition, e.last_epoch).ok()?;
    (ours.epoch < e.last_epoch || ours.end_offset < e.fetch_offset)
        .then_some((ours.epoch, ours.end_offset))
}

/// Remembers in the session what the client is told, and answers: everything, or in an incremental
/// response the news. `waited`: for as long as the reader allowed, so that who is ahead must hear
/// it.
fn finish(
    node: &Node,
    context: &RequestContext,
    granted: &Granted,
    limits: &Limits,
    mut fetched: Vec<Fetched>,
    waited: bool,
) -> Answer {
    if limits.follower.is_some() {
        let mut session = granted.session.lock();
        // What a newer request has looked at since is not for this one to settle.
        let newest = session.epoch() == granted.epoch;
        for f in &fetched {
            if newest && !f.more {
                session.settle(f.place);
            }
            // An older request does not know what a newer one has told; at worst it is told again.
            if let Some(e) = session.entry(f.place).filter(|_| newest) {
                (e.high_watermark, e.log_start) = (f.header.high_watermark, f.header.log_start);
            }
        }
    } else if granted.id != 0 {
        let mut session = granted.session.lock();
        // The entries stand in the order in which they were read, unless the session changed
        // meanwhile.
        let mut news = Vec::with_capacity(fetched.len());
        let mut at = 0;
        for e in session.entries() {
            let Some(f) =
                fetched.get(at).filter(|f| f.header.partition == e.partition && f.topic == e.topic)
            else {
                continue;
            };
            at += 1;
            let h = &f.header;
            let said = h.code != Code::NO_ERROR || h.diverging.is_some() || h.nearer >= 0;
            let new = f.len > 0
                || said
                || h.high_watermark != e.high_watermark
                || h.log_start != e.log_start;
            (e.high_watermark, e.log_start) = (h.high_watermark, h.log_start);
            news.push(new);
        }
        for f in fetched.iter().filter(|f| f.len > 0) {
            session.to_end(&f.topic, f.header.partition);
        }
        drop(session);
        if granted.incremental && news.len() == fetched.len() {
            let mut news = news.into_iter();
            fetched.retain(|f| news.next().unwrap_or(true) && (waited || !f.ahead));
        }
    }
    for f in fetched.iter_mut().filter(|f| f.len > 0 && f.len as u64 <= INLINE_BYTES) {
        match inline(&f.records, f.len) {
            Ok(bytes) => f.records = vec![Part::Bytes(bytes)],
            Err(e) => {
                if let Some(p) = &f.partition {
                    p.log.report(&LogError::Io {
                        what: "reading".into(),
                        path: p.log.path().to_owned(),
                        source: Arc::new(e),
                    });
                }
                (f.records, f.len) = (Vec::new(), 0);
                f.header = Header {
                    code: Code::KAFKA_STORAGE_ERROR,
                    high_watermark: -1,
                    log_start: -1,
                    ..f.header
                };
            }
        }
    }
    for f in fetched.iter().filter(|_| limits.follower.is_none()) {
        if let Some(p) = &f.partition {
            p.bytes_out.add(f.len as u64);
        }
    }
    answer(node, context, Code::NO_ERROR, granted.id, limits, &fetched)
}

fn inline(parts: &[Part], len: usize) -> std::io::Result<Bytes> {
    let mut out = BytesMut::zeroed(len);
    let mut at = 0;
    for p in parts {
        let n = p.len() as usize;
        match p {
            Part::File { file, offset, .. } => file.read_exact_at(&mut out[at..at + n], *offset)?,
            Part::Bytes(b) => out[at..at + n].copy_from_slice(b),
        }
        at += n;
    }
    Ok(out.freeze())
}

fn answer(
    node: &Node,
    context: &RequestContext,
    code: Code,
    session_id: i32,
    limits: &Limits,
    fetched: &[Fetched],
) -> Answer {
    let bytes: usize = fetched.iter().map(|f| f.len).sum();
    let throttle_ms = limits.quota.as_ref().map_or(0, |quota| {
        quota.charge(bytes as f64);
        quota.throttle(&context.peer)
    });
    match encode(node, context, code, session_id, (limits.read_committed, throttle_ms), fetched) {
        Ok(parts) => Answer::Now(Frame(parts)),
        Err(e) => Answer::Close(
            format!("the response of Fetch v{} cannot be encoded: {e}", context.version()).into(),
        ),
    }
}

fn encode(
    node: &Node,
    context: &RequestContext,
    code: Code,
    session_id: i32,
    (read_committed, throttle_ms): (bool, i32),
    fetched: &[Fetched],
) -> Result<Vec<Part>, EncodeError> {
    // Kafka makes the answers of partitions that it does not know elsewhere, and with an empty
    // list.
    let unknown = |code: Code| matches!(code, Code::UNKNOWN_TOPIC_OR_PART | Code::UNKNOWN_TOPIC_ID);
    let runs = || fetched.chunk_by(|a, b| a.topic == b.topic);
    let mut w = FetchResponseWriter::<Part>::new(
        context.version(),
        context.header.correlation_id,
        throttle_ms,
        code.get(),
        session_id,
        runs().count(),
    )?;
    let mut leaders: Vec<NodeEndpoint> = Vec::new();
    for run in runs() {
        w.topic(&run[0].topic.name, run[0].topic.id, run.len())?;
        for f in run {
            let h = &f.header;
            let elsewhere = if Elsewhere::told_with(h.code) {
                Elsewhere::of(
                    &node.metadata.image(),
                    &context.peer,
                    &f.topic.name,
                    f.topic.id,
                    h.partition,
                )
                .filter(|e| e.agrees(h.code, node.node_id()))
            } else {
                None
            };
            let header = FetchPartitionHeader {
                partition: h.partition,
                error_code: h.code.get(),
                high_watermark: h.high_watermark,
                // Without transactions everything visible is stable, and nothing was aborted.
                last_stable_offset: h.high_watermark,
                log_start_offset: h.log_start,
                aborted: (read_committed || unknown(h.code)).then_some(&[]),
                diverging_epoch: h.diverging,
                preferred_read_replica: h.nearer,
                current_leader: elsewhere.as_ref().map(|l| (l.leader, l.leader_epoch)),
            };
            if let Some(l) =
                elsewhere.filter(|l| leaders.iter().all(|known| known.node_id != l.leader))
            {
                leaders.push(NodeEndpoint {
                    node_id: l.leader,
                    host: l.host,
                    port: l.port,
                    rack: l.rack,
                });
            }
            w.partition(&header, f.len, f.records.iter().cloned())?;
        }
    }
    w.finish(&leaders)
}
