//! Producer, consumer and admin for programs of futures: what waits is awaited, on any runtime, and
//! holds no thread of it. They are the other clients with another way to wait; whatever does not
//! wait is asked of `sync()`.
//!
//! Owns: who waits for which delivery, and the loan that `recv` takes from. Every future here can
//! be dropped at any time: a record that was queued is sent all the same, and one that was not
//! handed out is handed out next.

mod admin;

pub use admin::AsyncAdmin;

use crate::consumer::{Consumer, Event, Loan, RecordRef, RecordSet};
use crate::producer::{DeliveryReport, Producer, ProducerRecord};
use crate::types::{Metadata, TopicPartition, TopicPartitionOffset};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::oneshot;
use wellhead_base::{Code, Error, Result};

/// Where a record was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    pub partition: i32,
    /// None with acks=0.
    pub offset: Option<i64>,
    /// The record's own, or the broker's where the topic has `LogAppendTime`.
    pub timestamp_ms: i64,
}

/// The end of one record's way: await it. Dropping it forgets the answer and not the record.
#[derive(Debug)]
#[must_use = "await it to know whether the record was written"]
pub struct Delivery(oneshot::Receiver<Result<Written>>);

impl Future for Delivery {
    type Output = Result<Written>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let lost = || {
            Err(Error::new(Code::DESTROY, "the producer ended before the record had its answer"))
        };
        Pin::new(&mut self.0).poll(cx).map(|r| r.unwrap_or_else(|_| lost()))
    }
}

/// Who waits, by the token of the record.
#[derive(Default)]
struct Waiters {
    by_token: Mutex<HashMap<u64, oneshot::Sender<Result<Written>>>>,
    next: AtomicU64,
}

impl Waiters {
    fn complete(&self, report: &DeliveryReport) {
        let mut of = self.by_token.lock();
        for (i, token) in report.tokens.iter().enumerate() {
            let Some(waiter) = of.remove(token) else { continue };
            let written = Written {
                partition: report.partition,
                offset: report.offsets().map(|o| o.start + i as i64),
                timestamp_ms: report.timestamps.get(i).copied().unwrap_or(-1),
            };
            // Who asked may have given up.
            drop(waiter.send(report.error.clone().map_or(Ok(written), Err)));
        }
    }
}

/// A shared handle; see [`Producer`] for what happens when the last one goes.
#[derive(Clone)]
pub struct AsyncProducer {
    producer: Producer,
    waiters: Arc<Waiters>,
}

impl AsyncProducer {
    /// As `Producer::new`. Does not wait for a broker.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        let producer = Producer::new(pairs)?;
        let waiters = Arc::new(Waiters::default());
        let listener = waiters.clone();
        producer.reports().on_reports(move |report| listener.complete(report));
        Ok(Self { producer, waiters })
    }
    /// Sends a record and waits until it is written, as `acks` means it. While the queue is full it
    /// waits for room.
    pub async fn send(&self, record: &ProducerRecord<'_>) -> Result<Written> {
        loop {
            let mut room = pin!(self.producer.reports().capacity_freed().notified());
            // From here on no room that is made is missed.
            room.as_mut().enable();
            match self.enqueue(record) {
                Err(e) if e.code == Code::QUEUE_FULL => room.await,
                Ok(delivery) => return delivery.await,
                Err(e) => return Err(e),
            }
        }
    }
    /// Queues a record, whose delivery may be awaited later, or together with others. `QUEUE_FULL`:
    /// there is no room now.
    pub fn enqueue(&self, record: &ProducerRecord<'_>) -> Result<Delivery> {
        let token = self.waiters.next.fetch_add(1, Ordering::Relaxed);
        let (listener, delivery) = oneshot::channel();
        self.waiters.by_token.lock().insert(token, listener);
        self.producer.send(&ProducerRecord { token, ..*record }).inspect_err(|_| {
            self.waiters.by_token.lock().remove(&token);
        })?;
        Ok(Delivery(delivery))
    }
    /// As `Producer::flush`: sends what lingers, and gives how many records are still under way
    /// after `timeout`.
    pub async fn flush(&self, timeout: Duration) -> Result<usize> {
        let producer = self.producer.clone();
        self.producer.cluster().spawn_blocking(move || producer.flush(timeout)).await
    }
    /// As [`Producer::metadata`].
    pub async fn metadata(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        let (producer, topic) = (self.producer.clone(), topic.map(str::to_owned));
        self.producer
            .cluster()
            .spawn_blocking(move || producer.metadata(topic.as_deref(), timeout))
            .await?
    }
    /// Delivers what was sent, for `timeout` at most, and ends the producer.
    pub async fn close(&self, timeout: Duration) -> Result<()> {
        let producer = self.producer.clone();
        self.producer.cluster().spawn_blocking(move || producer.close(timeout)).await
    }
    /// The same producer, for calls that do not wait. Its reports are taken here.
    pub fn sync(&self) -> &Producer {
        &self.producer
    }
}

/// A record that keeps the buffer it came in.
#[derive(Clone, Debug)]
pub struct Received {
    records: Arc<RecordSet>,
    index: usize,
}

impl Received {
    pub fn topic(&self) -> &Arc<str> {
        &self.records.topic
    }
    pub fn partition(&self) -> i32 {
        self.records.partition
    }
    pub fn offset(&self) -> i64 {
        self.record().offset
    }
    pub fn key(&self) -> Option<&[u8]> {
        self.record().key
    }
    pub fn value(&self) -> Option<&[u8]> {
        self.record().value
    }
    /// Everything about it: headers, time stamp.
    pub fn record(&self) -> RecordRef<'_> {
        self.records.get(self.index).expect("the loan gave an index of its records")
    }
    /// What to commit or to store when it is done with.
    pub fn next(&self) -> TopicPartitionOffset {
        let next =
            TopicPartitionOffset::new(self.topic().clone(), self.partition(), self.offset() + 1);
        TopicPartitionOffset { leader_epoch: self.records.leader_epoch, ..next }
    }
}

/// A shared handle; each record goes to one of those who wait.
#[derive(Clone)]
pub struct AsyncConsumer {
    consumer: Consumer,
    batch: Arc<Mutex<Option<Loan>>>,
    rebalance_listener: Arc<OnceLock<RebalanceListener>>,
}

type RebalanceListener = Box<dyn Fn(&Consumer, &Event) + Send + Sync>;

impl AsyncConsumer {
    /// As `Consumer::new`. Does not wait for a broker.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        Ok(Self {
            consumer: Consumer::new(pairs)?,
            batch: Arc::default(),
            rebalance_listener: Arc::default(),
        })
    }
    /// As `Consumer::subscribe`. Does not wait.
    pub fn subscribe(&self, topics: &[&str]) -> Result<()> {
        self.consumer.subscribe(topics)
    }
    /// From now on `told` hears inside `recv` of partitions that come (`Event::Assign`) and go
    /// (`Event::Revoke`), before they do. It may answer by `assign`, say with other offsets to
    /// begin at, and begin commits by `commit_async`, which partitions that go wait for. It must
    /// not block. The first one stays.
    pub fn on_rebalance(&self, listener: impl Fn(&Consumer, &Event) + Send + Sync + 'static) {
        let _ = self.rebalance_listener.set(Box::new(listener));
        self.consumer.set_rebalance_events(true);
    }
    /// The next record. An error is one that `Consumer::poll` tells as an event, and the next call
    /// goes on; with enable.partition.eof the end of a partition is one of them (`PARTITION_EOF`).
    /// After `close` it is `STATE`.
    pub async fn recv(&self) -> Result<Received> {
        loop {
            if let Some(received) = self.take() {
                return Ok(received);
            }
            let (events, batch) = self.consumer.next_borrowed().await?;
            // Another may have asked meanwhile: this loan is the later one, and has ended that one.
            if batch.is_some() {
                *self.batch.lock() = batch;
            }
            for event in events {
                match event {
                    Event::Error(e) => return Err(e),
                    Event::PartitionEof { topic, partition, offset } => {
                        return Err(Error::new(
                            Code::PARTITION_EOF,
                            format!("{topic} [{partition}] ends at {offset}"),
                        )
                        .at(topic, partition, offset));
                    }
                    Event::Committed { error: Some(e), .. } => {
                        tracing::warn!("an automatic commit failed: {e}");
                    }
                    Event::Assign(_) | Event::Revoke { .. } => {
                        if let Some(listener) = self.rebalance_listener.get() {
                            listener(&self.consumer, &event);
                        }
                        self.consumer.apply_default_rebalance(&event)?;
                    }
                    _ => {}
                }
            }
        }
    }
    fn take(&self) -> Option<Received> {
        let batch = self.batch.lock();
        let batch = batch.as_ref()?;
        let taken = batch.take(1);
        (!taken.is_empty())
            .then(|| Received { records: batch.records().clone(), index: taken.start })
    }
    /// As `Consumer::commit_all`: commits what was handed out, or `offsets`.
    pub async fn commit(
        &self,
        offsets: Option<&[TopicPartitionOffset]>,
        timeout: Duration,
    ) -> Result<()> {
        let offsets = offsets.map(<[_]>::to_vec);
        self.call(move |c| c.commit_all(offsets.as_deref(), timeout).map(drop)).await
    }
    /// As [`Consumer::committed`].
    pub async fn committed(
        &self,
        partitions: &[TopicPartition],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let partitions = partitions.to_vec();
        self.call(move |c| c.committed(&partitions, timeout)).await
    }
    /// As [`Consumer::query_watermarks`].
    pub async fn query_watermarks(
        &self,
        partition: &TopicPartition,
        timeout: Duration,
    ) -> Result<(i64, i64)> {
        let partition = partition.clone();
        self.call(move |c| c.query_watermarks(&partition, timeout)).await
    }
    /// As [`Consumer::offsets_for_times`].
    pub async fn offsets_for_times(
        &self,
        times: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let times = times.to_vec();
        self.call(move |c| c.offsets_for_times(&times, timeout)).await
    }
    /// As [`Consumer::metadata`].
    pub async fn metadata(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        let topic = topic.map(str::to_owned);
        self.call(move |c| c.metadata(topic.as_deref(), timeout)).await
    }
    /// As `Consumer::close`: commits, leaves the group, ends.
    pub async fn close(&self, timeout: Duration) -> Result<()> {
        self.call(move |c| c.close(timeout)).await
    }
    /// The same consumer, for calls that do not wait.
    pub fn sync(&self) -> &Consumer {
        &self.consumer
    }

    async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Consumer) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let consumer = self.consumer.clone();
        self.consumer.cluster().spawn_blocking(move || call(&consumer)).await?
    }
}
