//! Sources: one task per broker that assigned partitions are read from. It asks for what the state
//! wants, in a fetch session, and hands the answers back. While a fetch waits for data, partitions
//! that were added or moved meanwhile are fetched beside it.
//!
//! A broker that keeps silent may have been replaced without being able to say so: others are asked
//! who leads, and what they name is read there, while this one is still waited for.

use super::inner::{Inner, lock};
use super::records::{Aborted, Fetched, Open};
use super::session::{Ends, FetchSession, Want};
use super::state::{Answer, Doubt};
use crate::cluster::{Class, Link, SILENCE, Target};
use crate::config::ConsumerConfig;
use crate::offsets;
use crate::types::TopicPartition;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::FetchRequest;
use wellhead_wire::views::{FetchResponseView, FetchedPartitionView};
use wellhead_wire::{Reader, headers};

/// Fetch identifies topics by id from version 13 on.
const NAMED_VERSION_MAX: i16 = 12;

/// What makes a task look again: a change of the state, or of the metadata.
struct News {
    tick: watch::Receiver<u64>,
    metadata: watch::Receiver<u64>,
}

impl News {
    fn of(inner: &Inner) -> News {
        News { tick: inner.tick.subscribe(), metadata: inner.cluster.watch() }
    }
    /// Called before a look: what happened until now is no news.
    fn seen(&mut self) {
        self.tick.borrow_and_update();
        self.metadata.borrow_and_update();
    }
    /// Waits for news; false when none can come any more.
    async fn came(&mut self) -> bool {
        tokio::select! {
            r = self.tick.changed() => r.is_ok(),
            r = self.metadata.changed() => r.is_ok(),
        }
    }
}

/// Starts a source for every broker that leads something, and ends when the consumer closes.
pub(super) async fn run(inner: Arc<Inner>) {
    let mut news = News::of(&inner);
    let mut sources: BTreeMap<i32, tokio::task::JoinHandle<()>> = BTreeMap::new();
    loop {
        news.seen();
        if lock(&inner).closed {
            break;
        }
        for node in nodes(&inner) {
            if sources.get(&node).is_none_or(tokio::task::JoinHandle::is_finished) {
                sources.insert(node, tokio::spawn(source(inner.clone(), node)));
            }
        }
        if !news.came().await {
            break;
        }
    }
    for s in sources.into_values() {
        s.abort();
    }
}

/// The brokers that something is read from.
fn nodes(inner: &Inner) -> BTreeSet<i32> {
    let now = inner.cluster.now_ms();
    let state = lock(inner);
    inner.cluster.with_cache(|c| state.sources(c, now))
}

/// What is wanted of `node`, which first proves that it has what was read before (KIP-320).
async fn proven(inner: &Inner, node: i32) -> BTreeMap<TopicPartition, Want> {
    let now = inner.cluster.now_ms();
    let doubts = {
        let mut state = lock(inner);
        inner.cluster.with_cache(|c| state.doubts(node, c, now))
    };
    if !doubts.is_empty() {
        prove(inner, node, &doubts).await;
    }
    wants(inner, node)
}

async fn prove(inner: &Inner, node: i32, doubts: &[(TopicPartition, Doubt)]) {
    let asked: Vec<_> =
        doubts.iter().map(|(tp, d)| (tp.clone(), d.epoch, d.leader_epoch)).collect();
    let ask = offsets::epoch_ends(&inner.cluster, node, &asked, inner.cluster.cfg.request_timeout);
    let mut told = tokio::time::timeout(SILENCE, ask)
        .await
        .unwrap_or_else(|_| Err(Error::code(Code::TIMED_OUT)));
    let retry_at_ms = inner.cluster.now_ms() + inner.cluster.retry_backoff().after(1) as i64;
    let (mut wake, mut refresh) = (false, false);
    for (tp, doubt) in doubts {
        let answer = match &mut told {
            Ok(rows) => rows.remove(tp).unwrap_or_else(|| Err(Error::code(Code::BAD_MSG))),
            Err(e) => Err(e.clone()),
        };
        let mut state = lock(inner);
        match answer {
            Ok(end) => wake |= state.decided(tp, *doubt, end, &inner.cfg),
            Err(e) if e.retriable() || e.code == Code::TIMED_OUT => {
                tracing::debug!(
                    %tp,
                    error = %e,
                    "a leader does not say yet whether it has what was read"
                );
                state.undecided(tp, *doubt, retry_at_ms);
                refresh = true;
            }
            // What it refuses for good the fetch will be told, too.
            Err(_) => state.believed(tp, *doubt),
        }
    }
    if refresh {
        inner.want_metadata();
    }
    if wake {
        inner.wake_application();
    }
    inner.touch();
}

/// Waits for a broker that may take `patience` to answer. When it is silent for longer, others are
/// asked who leads: None once nothing is read from it any more.
async fn watched<T>(
    inner: &Inner,
    node: i32,
    patience: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    let mut metadata = inner.cluster.watch();
    let (mut silent, mut look) = (false, tokio::time::Instant::now() + patience + SILENCE);
    tokio::pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return Some(done),
            r = metadata.changed(), if silent => if r.is_err() || !nodes(inner).contains(&node) {
                tracing::info!(node, "a broker that does not answer is not waited for: others lead \
                                      what was read from it");
                return None;
            },
            () = tokio::time::sleep_until(look) => {
                (silent, look) = (true, look + SILENCE);
                inner.cluster.keeps_silent(node);
                leave_near(inner, node);
                inner.want_metadata();
            }
        }
    }
}

/// What is read from this broker because it is nearer is asked of the leaders.
fn leave_near(inner: &Inner, node: i32) {
    if lock(inner).out_of_reach(node, &inner.cfg, inner.cluster.now_ms()) {
        inner.touch();
    }
}

fn wants(inner: &Inner, node: i32) -> BTreeMap<TopicPartition, Want> {
    let now = inner.cluster.now_ms();
    let mut state = lock(inner);
    inner.cluster.with_cache(|c| state.wants(node, c, &inner.cfg, now))
}

async fn source(inner: Arc<Inner>, node: i32) {
    let mut session = FetchSession::default();
    let mut news = News::of(&inner);
    let mut connection: Option<Arc<Link>> = None;
    let mut failures = 0;
    loop {
        news.seen();
        let wants = proven(&inner, node).await;
        if wants.is_empty() {
            if !rested(&inner, &mut news).await {
                return;
            }
            continue;
        }
        let link = match watched(
            &inner,
            node,
            Duration::ZERO,
            inner.cluster.link(Target::Node(node), Class::Fetch),
        )
        .await
        {
            None => continue,
            Some(Ok(l)) => l,
            Some(Err(e)) => {
                failures += 1;
                leave_near(&inner, node);
                trouble(&inner, &e, failures).await;
                continue;
            }
        };
        if connection.as_ref().is_none_or(|c| !Arc::ptr_eq(c, &link)) {
            session.reset();
            connection = Some(link.clone());
        }
        let mut asked = wants.clone();
        let mut request = request(&inner, &wants, inner.cfg.fetch_wait_ms);
        session.next(&wants, &mut request);
        let patience = Duration::from_millis(request.max_wait_ms.max(0) as u64);
        let exchange = watched(&inner, node, patience, exchange(&inner, &link, &wants, request));
        tokio::pin!(exchange);
        let outcome = loop {
            tokio::select! {
                outcome = &mut exchange => break outcome,
                came = news.came() => {
                    if !came || lock(&inner).closed {
                        return;
                    }
                    news.seen();
                    aside(&inner, node, &mut asked).await;
                }
            }
        };
        let Some(outcome) = outcome else {
            // What it may still say would hold up what is asked of it later.
            link.conn.close();
            session.reset();
            continue;
        };
        match outcome {
            Ok(frame) => {
                failures = 0;
                if let Err(e) = take(&inner, node, &frame, &wants, Some(&mut session)) {
                    session.reset();
                    trouble(&inner, &e, 1).await;
                }
            }
            Err(e) => {
                session.reset();
                failures += 1;
                leave_near(&inner, node);
                trouble(&inner, &e, failures).await;
            }
        }
    }
}

/// Waits until something may be wanted again; false when the consumer has closed.
async fn rested(inner: &Inner, news: &mut News) -> bool {
    let now = inner.cluster.now_ms();
    let (closed, retry) = {
        let s = lock(inner);
        (s.closed, s.next_retry(now))
    };
    let pause = retry.map_or(Duration::from_secs(60), |t| Duration::from_millis((t - now) as u64));
    !closed && tokio::time::timeout(pause, news.came()).await.unwrap_or(true)
}

/// Fetches, without waiting and outside of the session, what is wanted now and was not when the
/// waiting fetch was sent.
async fn aside(inner: &Arc<Inner>, node: i32, asked: &mut BTreeMap<TopicPartition, Want>) {
    let mut new = proven(inner, node).await;
    // A partition that merely went on is what the waiting fetch will answer for, or already did.
    new.retain(|tp, w| {
        asked.get(tp).is_none_or(|a| a.offset != w.offset || a.topic_id != w.topic_id)
    });
    if new.is_empty() {
        return;
    }
    asked.extend(new.iter().map(|(tp, w)| (tp.clone(), *w)));
    let fetch = async {
        let link = inner.cluster.link(Target::Node(node), Class::FetchAside).await.ok()?;
        let mut request = request(inner, &new, 0);
        FetchSession::default().next(&new, &mut request);
        request.session_epoch = -1;
        exchange(inner, &link, &new, request).await.ok()
    };
    // Meanwhile nobody hears what the waiting fetch brings.
    if let Ok(Some(frame)) = tokio::time::timeout(SILENCE, fetch).await {
        // An error here is told again by the fetch that follows.
        let _ = take(inner, node, &frame, &new, None);
    }
}

fn request(inner: &Inner, wants: &BTreeMap<TopicPartition, Want>, wait_ms: i32) -> FetchRequest {
    let hides = lock(inner).hides(wants.keys(), inner.cluster.now_ms());
    FetchRequest {
        max_wait_ms: wait_ms,
        min_bytes: inner.cfg.fetch_min_bytes,
        max_bytes: inner.cfg.fetch_bytes.min(share_of_queue(&inner.cfg)),
        isolation_level: i8::from(inner.cfg.read_committed),
        rack_id: if hides { String::new() } else { inner.cluster.cfg.rack.clone() },
        ..FetchRequest::default()
    }
}

/// What one fetch may bring: an answer stays in memory until the last of its records is given out,
/// however few are left of it, so that several must fit into queued.max.messages.kbytes.
fn share_of_queue(cfg: &ConsumerConfig) -> i32 {
    i32::try_from(cfg.queued_bytes_max / 4).unwrap_or(i32::MAX).max(cfg.partition_bytes)
}

struct Frame {
    bytes: bytes::Bytes,
    version: i16,
}

async fn exchange(
    inner: &Inner,
    link: &Link,
    wants: &BTreeMap<TopicPartition, Want>,
    mut request: FetchRequest,
) -> Result<Frame> {
    let max =
        if wants.values().any(|w| w.topic_id.is_zero()) { NAMED_VERSION_MAX } else { i16::MAX };
    let version = link.versions.newest::<FetchRequest>(max)?;
    if version < 11 {
        request.rack_id.clear();
    }
    let cluster = &inner.cluster;
    let frame = headers::encode_request(
        &request,
        version,
        cluster.correlation_id(),
        Some(&cluster.cfg.client_id),
    )
    .map_err(|e| Error::new(Code::UNSUPPORTED_FEATURE, format!("Fetch: {e}")))?;
    let timeout =
        cluster.cfg.request_timeout + Duration::from_millis(request.max_wait_ms.max(0) as u64);
    link.calm().await;
    let bytes = link.answer(timeout, link.call(vec![frame])).await?;
    let mut start = Reader::new(&bytes);
    if let Ok(ms) = headers::decode_response_header(&mut start, FetchRequest::API_KEY, version)
        .and_then(|_| start.i32())
    {
        link.throttled(FetchRequest::API_KEY, version, ms);
    }
    Ok(Frame { bytes, version })
}

/// Hands each partition's share to the state.
fn take(
    inner: &Inner,
    node: i32,
    frame: &Frame,
    wants: &BTreeMap<TopicPartition, Want>,
    mut session: Option<&mut FetchSession>,
) -> Result<()> {
    let unreadable = |e: wellhead_wire::DecodeError| {
        Error::new(Code::BAD_MSG, format!("unreadable answer to Fetch: {e}"))
    };
    let mut reader = Reader::new(&frame.bytes);
    headers::decode_response_header(&mut reader, FetchRequest::API_KEY, frame.version)
        .map_err(unreadable)?;
    let view = FetchResponseView::parse(&mut reader, frame.version).map_err(unreadable)?;
    let code = Code(view.error_code);
    if let Some(s) = session.as_deref_mut()
        && !s.answered(code, view.session_id)
    {
        return Ok(());
    }
    if !code.is_ok() {
        return Err(Error::code(code));
    }
    let now = inner.cluster.now_ms();
    let (mut wake, mut refresh, mut moved) = (false, false, false);
    let mut named = BTreeSet::new();
    // An answer may tell of thousands of topics by their ids.
    let names = LazyCell::new(|| {
        wants.iter().map(|(tp, w)| (w.topic_id, tp.topic.clone())).collect::<HashMap<_, _>>()
    });
    for topic in view.topics() {
        let name = if topic.name.is_empty() {
            names.get(&topic.id).cloned()
        } else {
            Some(topic.name.into())
        };
        let Some(name) = name else { continue };
        for p in topic.partitions() {
            let tp = TopicPartition::new(name.clone(), p.partition);
            let Some(want) = wants.get(&tp) else { continue };
            if let Some(s) = session.as_deref_mut()
                && p.error_code == 0
            {
                s.told(
                    &tp,
                    Ends {
                        high: p.high_watermark,
                        last_stable: p.last_stable_offset,
                        low: p.log_start_offset,
                    },
                );
            }
            if inner.cfg.eof {
                named.insert(tp.clone());
            }
            let leader_named = p.current_leader.is_some_and(|(leader, epoch)| {
                inner.cluster.learn_leader(&tp.topic, tp.partition, leader, epoch)
            });
            let answer = answer_of(&inner.cfg, node, frame, &tp, want, &p);
            let mut state = lock(inner);
            let todo = state.fetched(&tp, want.offset, answer, &inner.cfg, now);
            if leader_named {
                state.leader_named(&tp);
            }
            drop(state);
            wake |= todo.wake;
            refresh |= todo.refresh_metadata;
            moved |= todo.moved;
        }
    }
    // A consumer that goes to the end of a partition which the session knows gets no answer about
    // it; that is the answer.
    if let Some(s) = session.filter(|_| inner.cfg.eof) {
        for (tp, offset, ends) in s.unchanged(&named) {
            let leader_epoch = wants.get(tp).map_or(-1, |w| w.leader_epoch);
            let answer = nothing_new(node, tp, offset, leader_epoch, ends);
            wake |= lock(inner).fetched(tp, offset, answer, &inner.cfg, now).wake;
        }
    }
    if refresh {
        inner.want_metadata();
    }
    if wake {
        inner.wake_application();
    }
    if wake || moved {
        inner.touch();
    }
    Ok(())
}

/// One partition's share of a frame; its records stay where they are.
fn answer_of(
    cfg: &ConsumerConfig,
    node: i32,
    frame: &Frame,
    tp: &TopicPartition,
    want: &Want,
    p: &FetchedPartitionView<'_>,
) -> Answer {
    let fetched = Fetched {
        topic: tp.topic.clone(),
        partition: tp.partition,
        offset: want.offset,
        records: if p.range.is_empty() {
            bytes::Bytes::new()
        } else {
            frame.bytes.slice(p.range.clone())
        },
        aborted: Aborted::new(p.aborted().filter(|_| cfg.read_committed)),
        check_crcs: cfg.check_crcs,
        open: Open::default(),
    };
    Answer {
        code: Code(p.error_code),
        high: p.high_watermark,
        last_stable: p.last_stable_offset,
        low: p.log_start_offset,
        node,
        leader_epoch: want.leader_epoch,
        nearer: p.preferred_read_replica,
        fetched,
    }
}

/// What it means that a session's answer leaves a partition out.
fn nothing_new(
    node: i32,
    tp: &TopicPartition,
    offset: i64,
    leader_epoch: i32,
    ends: Ends,
) -> Answer {
    let fetched = Fetched {
        topic: tp.topic.clone(),
        partition: tp.partition,
        offset,
        records: bytes::Bytes::new(),
        aborted: Aborted::default(),
        check_crcs: false,
        open: Open::default(),
    };
    let Ends { high, last_stable, low } = ends;
    Answer { code: Code::NO_ERROR, high, last_stable, low, node, leader_epoch, nearer: -1, fetched }
}

/// After a failure: new metadata, and a pause that grows.
async fn trouble(inner: &Inner, e: &Error, failures: u32) {
    tracing::debug!(error = %e, "fetch failed");
    inner.want_metadata();
    let pause = inner.cluster.retry_backoff().after(failures);
    tokio::time::sleep(Duration::from_millis(pause)).await;
}
