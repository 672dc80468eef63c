//! Async producer, consumer and admin clients, for any runtime. They wrap the blocking clients; use
//! `sync()` for methods that never block.
//!
//! All futures are cancel-safe: a queued record is still sent, and a record that `recv` did not
//! return is returned by the next call.

mod admin;
mod event_store;
mod share;
mod transaction;

pub use admin::AsyncAdmin;
pub use event_store::{AsyncEventStore, AsyncFollower, AsyncPages};
pub use share::AsyncShareConsumer;

use crate::consumer::{BorrowedBatch, Consumer, Event, RecordRef, RecordSet};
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

/// The partition, offset and timestamp of a delivered record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    pub partition: i32,
    /// None with acks=0.
    pub offset: Option<i64>,
    /// The record's own, or the broker's where the topic has `LogAppendTime`.
    pub timestamp_ms: i64,
}

/// The future result of one record's delivery. Dropping it does not cancel the record.
#[derive(Debug)]
#[must_use = "await it to know whether the record was written"]
pub struct Delivery(oneshot::Receiver<Result<Written>>);

impl Future for Delivery {
    type Output = Result<Written>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let lost = || {
            Err(Error::new(
                Code::DESTROY,
                "the producer was closed before the record was acknowledged",
            ))
        };
        Pin::new(&mut self.0).poll(cx).map(|r| r.unwrap_or_else(|_| lost()))
    }
}

/// The pending deliveries.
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
            // The caller may have dropped its future.
            drop(waiter.send(report.error.clone().map_or(Ok(written), Err)));
        }
    }
}

/// An async producer. Clones share one client; see [`Producer`] for its behaviour on drop.
#[derive(Clone)]
pub struct AsyncProducer {
    producer: Producer,
    waiters: Arc<Waiters>,
}

impl AsyncProducer {
    /// Like `Producer::new`. Does not wait for a broker.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        let producer = Producer::new(pairs)?;
        let waiters = Arc::new(Waiters::default());
        let listener = waiters.clone();
        producer.reports().on_reports(move |report| listener.complete(report));
        Ok(Self { producer, waiters })
    }
    /// Sends a record and waits for its acknowledgement. If the queue is full, waits for space.
    pub async fn send(&self, record: &ProducerRecord<'_>) -> Result<Written> {
        loop {
            let mut room = pin!(self.producer.reports().capacity_freed().notified());
            // Register before trying, so that no notification is lost.
            room.as_mut().enable();
            match self.enqueue(record) {
                Err(e) if e.code == Code::QUEUE_FULL => room.await,
                Ok(delivery) => return delivery.await,
                Err(e) => return Err(e),
            }
        }
    }
    /// Queues a record and returns a future for its delivery, or fails with `QUEUE_FULL`.
    pub fn enqueue(&self, record: &ProducerRecord<'_>) -> Result<Delivery> {
        let token = self.waiters.next.fetch_add(1, Ordering::Relaxed);
        let (listener, delivery) = oneshot::channel();
        self.waiters.by_token.lock().insert(token, listener);
        self.producer.send(&ProducerRecord { token, ..*record }).inspect_err(|_| {
            self.waiters.by_token.lock().remove(&token);
        })?;
        Ok(Delivery(delivery))
    }
    /// Like [`Producer::flush`]. Returns the number of records outstanding after `timeout`.
    pub async fn flush(&self, timeout: Duration) -> Result<usize> {
        let producer = self.producer.clone();
        self.producer.cluster().spawn_blocking(move || producer.flush(timeout)).await
    }
    /// Like [`Producer::metadata`].
    pub async fn metadata(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        let (producer, topic) = (self.producer.clone(), topic.map(str::to_owned));
        self.producer
            .cluster()
            .spawn_blocking(move || producer.metadata(topic.as_deref(), timeout))
            .await?
    }
    /// Flushes for up to `timeout`, then closes the producer.
    pub async fn close(&self, timeout: Duration) -> Result<()> {
        let producer = self.producer.clone();
        self.producer.cluster().spawn_blocking(move || producer.close(timeout)).await
    }
    /// The underlying producer, for non-blocking calls. This wrapper consumes its delivery reports.
    pub fn sync(&self) -> &Producer {
        &self.producer
    }
}

/// A consumed record. It keeps its fetch buffer alive.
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
    /// The full record, including headers and timestamp.
    pub fn record(&self) -> RecordRef<'_> {
        self.records.get(self.index).expect("the index is from this batch")
    }
    /// The offset to commit or store after processing this record.
    pub fn next(&self) -> TopicPartitionOffset {
        let next =
            TopicPartitionOffset::new(self.topic().clone(), self.partition(), self.offset() + 1);
        TopicPartitionOffset { leader_epoch: self.records.leader_epoch, ..next }
    }
}

/// An async consumer. Clones share one client, and each record goes to one caller of `recv`.
#[derive(Clone)]
pub struct AsyncConsumer {
    consumer: Consumer,
    batch: Arc<Mutex<Option<BorrowedBatch>>>,
    rebalance_listener: Arc<OnceLock<RebalanceListener>>,
}

type RebalanceListener = Box<dyn Fn(&Consumer, &Event) + Send + Sync>;

impl AsyncConsumer {
    /// Like `Consumer::new`. Does not wait for a broker.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        Ok(Self {
            consumer: Consumer::new(pairs)?,
            batch: Arc::default(),
            rebalance_listener: Arc::default(),
        })
    }
    /// Like `Consumer::subscribe`. Does not wait.
    pub fn subscribe(&self, topics: &[&str]) -> Result<()> {
        self.consumer.subscribe(topics)
    }
    /// Sets a listener that `recv` calls before partitions are assigned (`Event::Assign`) or
    /// revoked (`Event::Revoke`). It may call `assign` with other start offsets, or `commit_async`,
    /// which a revocation waits for. It must not block. Only the first listener is kept.
    pub fn on_rebalance(&self, listener: impl Fn(&Consumer, &Event) + Send + Sync + 'static) {
        let _ = self.rebalance_listener.set(Box::new(listener));
        self.consumer.set_rebalance_events(true);
    }
    /// Waits for the next record. Error events of [`Consumer::poll`] are returned as errors, after
    /// which consuming can continue. They include `PARTITION_EOF` with `enable.partition.eof`.
    /// Returns `STATE` after `close`.
    pub async fn recv(&self) -> Result<Received> {
        loop {
            if let Some(received) = self.take() {
                return Ok(received);
            }
            let (events, batch) = self.consumer.next_borrowed().await?;
            // Another task may have stored a batch meanwhile; this newer one has ended its lease.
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
    /// Like [`Consumer::commit_all`]: commits `offsets`, or the stored offsets.
    pub async fn commit(
        &self,
        offsets: Option<&[TopicPartitionOffset]>,
        timeout: Duration,
    ) -> Result<()> {
        let offsets = offsets.map(<[_]>::to_vec);
        self.call(move |c| c.commit_all(offsets.as_deref(), timeout).map(drop)).await
    }
    /// Like [`Consumer::committed`].
    pub async fn committed(
        &self,
        partitions: &[TopicPartition],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let partitions = partitions.to_vec();
        self.call(move |c| c.committed(&partitions, timeout)).await
    }
    /// Like [`Consumer::query_watermarks`].
    pub async fn query_watermarks(
        &self,
        partition: &TopicPartition,
        timeout: Duration,
    ) -> Result<(i64, i64)> {
        let partition = partition.clone();
        self.call(move |c| c.query_watermarks(&partition, timeout)).await
    }
    /// Like [`Consumer::offsets_for_times`].
    pub async fn offsets_for_times(
        &self,
        times: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let times = times.to_vec();
        self.call(move |c| c.offsets_for_times(&times, timeout)).await
    }
    /// Like [`Consumer::metadata`].
    pub async fn metadata(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        let topic = topic.map(str::to_owned);
        self.call(move |c| c.metadata(topic.as_deref(), timeout)).await
    }
    /// Like [`Consumer::close`]: commits, leaves the group and stops.
    pub async fn close(&self, timeout: Duration) -> Result<()> {
        self.call(move |c| c.close(timeout)).await
    }
    /// The underlying consumer, for non-blocking calls.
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
