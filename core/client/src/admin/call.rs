//! The deadline and retries of one admin call.
//!
//! No request outlives the call, and an item with a final result is never requested again.

use crate::cluster::{Cluster, CoordinatorType, RequestClass, Target};
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::HashMap;
use std::future::Future;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_net::task::{AnyFuture, AnyValue};
use wellhead_wire::Request;

/// Lets a request time out first, because its error is more specific than the call's.
const TIMER_SLACK: Duration = Duration::from_millis(20);

/// Results with their item indexes.
type Rows<T> = Vec<(usize, Result<T>)>;

#[derive(Clone)]
pub(crate) struct AdminCall {
    pub cluster: Arc<Cluster>,
    /// For messages: "creating topics".
    operation: &'static str,
    timeout: Duration,
    deadline_ms: i64,
    /// Consecutive failed attempts.
    failures: u32,
}

/// Whether a retry may succeed. An unknown topic is final, because the metadata was just refreshed.
pub(crate) fn is_transient(code: Code) -> bool {
    matches!(
        code,
        Code::TRANSPORT
            | Code::RESOLVE
            | Code::ALL_BROKERS_DOWN
            | Code::TIMED_OUT
            | Code::NETWORK_EXCEPTION
            | Code::BROKER_NOT_AVAILABLE
            | Code::NOT_CONTROLLER
            | Code::THROTTLING_QUOTA_EXCEEDED
            | Code::COORDINATOR_LOAD_IN_PROGRESS
            | Code::COORDINATOR_NOT_AVAILABLE
            | Code::NOT_COORDINATOR
            | Code::LEADER_NOT_AVAILABLE
            | Code::NOT_LEADER_FOR_PARTITION
            | Code::REPLICA_NOT_AVAILABLE
            | Code::FENCED_LEADER_EPOCH
            | Code::UNKNOWN_LEADER_EPOCH
            | Code::OFFSET_NOT_AVAILABLE
            | Code::UNSTABLE_OFFSET_COMMIT
            | Code::CONCURRENT_TRANSACTIONS
    )
}

/// Converts a response's error code and message to a result.
pub(super) fn outcome(code: i16, message: Option<String>) -> Result<()> {
    match (Code(code), message) {
        (Code::NO_ERROR, _) => Ok(()),
        (code, Some(m)) if !m.is_empty() => Err(Error::new(code, m)),
        (code, _) => Err(Error::code(code)),
    }
}

/// Matches results to `items` by key. An item that the broker omitted gets an error.
pub(super) fn match_results<K: Eq + Hash, T>(
    items: &[usize],
    key: impl Fn(usize) -> K,
    responses: impl IntoIterator<Item = (K, Result<T>)>,
) -> Vec<(usize, Result<T>)> {
    let mut responses: HashMap<K, Result<T>> = responses.into_iter().collect();
    let left_out =
        || Err(Error::new(Code::BAD_MSG, "the item is missing from the broker's response"));
    items.iter().map(|&i| (i, responses.remove(&key(i)).unwrap_or_else(left_out))).collect()
}

/// Splits `items` into chunks with a total weight of at most `max`. A heavier item gets its own
/// chunk.
pub(super) fn weighted_chunks(
    items: &[usize],
    max: usize,
    weight: impl Fn(usize) -> usize,
) -> Vec<Vec<usize>> {
    let (mut out, mut left): (Vec<Vec<usize>>, usize) = (Vec::new(), 0);
    for &i in items {
        let w = weight(i);
        if out.is_empty() || w > left {
            out.push(Vec::new());
            left = max;
        }
        left = left.saturating_sub(w);
        if let Some(last) = out.last_mut() {
            last.push(i);
        }
    }
    out
}

/// The same error for each of `items`.
pub(super) fn all_failed<T>(items: &[usize], e: &Error) -> Vec<(usize, Result<T>)> {
    items.iter().map(|&i| (i, Err(e.clone()))).collect()
}

/// Runs requests concurrently, so that an unresponsive broker does not delay the others.
pub(super) async fn concurrently<T>(
    requests: impl IntoIterator<Item: Future<Output = Vec<T>>>,
) -> Vec<T> {
    FuturesUnordered::from_iter(requests).concat().await
}

impl AdminCall {
    pub fn new(cluster: Arc<Cluster>, operation: &'static str, timeout: Duration) -> AdminCall {
        let deadline_ms = cluster.now_ms() + timeout.as_millis().min(86_400_000) as i64;
        AdminCall { cluster, operation, timeout, deadline_ms, failures: 0 }
    }
    pub fn remaining(&self) -> Duration {
        Duration::from_millis((self.deadline_ms - self.cluster.now_ms()).max(0) as u64)
    }
    /// The value for a request's `timeout_ms` field.
    pub fn remaining_ms(&self) -> i32 {
        self.remaining().as_millis() as i32
    }

    /// Applies the call's deadline to `work`.
    pub async fn bounded<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        match tokio::time::timeout(self.remaining() + TIMER_SLACK, work).await {
            Ok(done) => done,
            Err(_) => Err(Error::new(Code::TIMED_OUT, "no broker was reached in time")),
        }
    }

    /// One request, with fields that may depend on its version.
    pub async fn request<R: Request>(
        &self,
        target: Target,
        make: impl FnOnce(i16) -> R + Send,
    ) -> Result<R::Response> {
        let timeout = self.remaining().min(self.cluster.cfg.request_timeout);
        let sent = self.cluster.call_with(target, RequestClass::Control, timeout, i16::MAX, make);
        let result: Result<(i16, R::Response)> =
            self.await_response(target, AnyFuture::new(sent)).await?.downcast();
        Ok(result?.1)
    }

    /// Fails at the deadline, or when the broker leaves. Not generic, so that it is compiled once.
    async fn await_response(&self, target: Target, sent: AnyFuture<'_>) -> Result<AnyValue> {
        let node = match target {
            Target::Node(node) => Some(node),
            // If the controller's address is unknown, any broker is used.
            Target::Controller => {
                self.cluster.with_cache(|c| c.address(c.controller).map(|_| c.controller))
            }
            Target::Any => None,
        };
        tokio::select! {
            biased;
            response = self.bounded(async { Ok(sent.await) }) => response,
            reason = self.cluster.broker_departed(node.unwrap_or(-1)), if node.is_some() => {
                Err(reason)
            }
        }
    }

    /// Refreshes the broker list and `topics`.
    pub async fn refresh_metadata(&self, topics: &[&str]) -> Result<crate::types::Metadata> {
        self.bounded(self.cluster.metadata_once(Some(topics), false, self.remaining())).await
    }
    /// Refreshes the broker list if it is empty or the last attempt failed.
    pub async fn ensure_brokers(&self) -> Result<()> {
        if self.failures > 0 || self.cluster.with_cache(|c| c.addresses().is_empty()) {
            self.refresh_metadata(&[]).await?;
        }
        Ok(())
    }
    /// The broker that coordinates a group or transactional id.
    pub async fn coordinator(&self, kind: CoordinatorType, key: &str) -> Result<i32> {
        self.bounded(self.cluster.coordinator(kind, key, self.remaining())).await
    }

    /// Sends `request` to every broker, with retries. Returns the responses with their node ids,
    /// and the errors of the brokers that failed.
    pub async fn broadcast<R>(
        &mut self,
        request: R,
        error_code: fn(&R::Response) -> i16,
    ) -> Result<(Vec<(i32, R::Response)>, Vec<Error>)>
    where
        R: Request,
    {
        let metadata = self.retry(|call| async move { call.refresh_metadata(&[]).await }).await?;
        let requests = metadata.brokers.into_iter().map(|b| {
            let (mut call, request) = (self.clone(), request.clone());
            async move {
                let request = &request;
                let response = call.retry(|call| async move {
                    let r = call.request(Target::Node(b.id), |_| request.clone()).await?;
                    outcome(error_code(&r), None).map(|()| r)
                });
                vec![(b.id, response.await)]
            }
        });
        let (mut responses, mut errors) = (Vec::new(), Vec::new());
        for (node, result) in concurrently(requests).await {
            match result {
                Ok(response) => responses.push((node, response)),
                Err(e) => errors.push(e.reworded(format!("broker {node}: {e}"))),
            }
        }
        Ok((responses, errors))
    }

    /// Sleeps before a retry, or returns `TIMED_OUT` if no time remains for one.
    pub async fn back_off(&mut self, reason: Error) -> Result<()> {
        if self.cluster.is_closed() {
            return Err(Error::new(Code::DESTROY, "the client was closed during the call"));
        }
        self.failures += 1;
        let pause = Duration::from_millis(self.cluster.retry_backoff().after(self.failures));
        if pause >= self.remaining() {
            let text = format!(
                "{} did not complete within {} ms: {}",
                self.operation,
                self.timeout.as_millis(),
                reason.message()
            );
            return Err(reason.wrapped(Code::TIMED_OUT, text));
        }
        tokio::time::sleep(pause).await;
        Ok(())
    }
    pub fn reset_backoff(&mut self) {
        self.failures = 0;
    }

    /// Retries until the result is final or the deadline passes.
    pub async fn retry<T, F>(&mut self, mut request: impl FnMut(AdminCall) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        loop {
            match request(self.clone()).await {
                Err(e) if is_transient(e.code) => self.back_off(e).await?,
                done => return done,
            }
        }
    }

    /// Like `retry_items`, with a total item weight of at most `max` per request. A failed request
    /// fails only its own items.
    pub async fn retry_items_chunked<T, F>(
        &mut self,
        count: usize,
        (max, weight): (usize, impl Fn(usize) -> usize + Sync),
        mut request: impl FnMut(AdminCall, Vec<usize>) -> F + Send,
    ) -> Result<Vec<Result<T>>>
    where
        T: Send + 'static,
        F: Future<Output = Result<Rows<T>>> + Send,
    {
        self.retry_items(count, |call, pending| {
            let chunks = weighted_chunks(&pending, max, &weight);
            let single = chunks.len() == 1;
            let requests: Vec<_> = chunks
                .into_iter()
                .map(|items| (items.clone(), request(call.clone(), items)))
                .collect();
            async move {
                let mut out = Vec::new();
                for (items, request) in requests {
                    match request.await {
                        Ok(rows) => out.extend(rows),
                        Err(e) if single => return Err(e),
                        Err(e) => out.extend(all_failed(&items, &e)),
                    }
                }
                Ok(out)
            }
        })
        .await
    }

    /// Retries the pending items until all `count` have a final result or the deadline passes. If
    /// none has a result, the error is the call's.
    pub async fn retry_items<T, F>(
        &mut self,
        count: usize,
        mut request: impl FnMut(AdminCall, Vec<usize>) -> F + Send,
    ) -> Result<Vec<Result<T>>>
    where
        T: Send + 'static,
        F: Future<Output = Result<Rows<T>>> + Send,
    {
        let mut done: Vec<Option<Result<T>>> =
            std::iter::repeat_with(|| None).take(count).collect();
        loop {
            let pending: Vec<usize> = (0..count).filter(|&i| done[i].is_none()).collect();
            if pending.is_empty() {
                break;
            }

            let mut reason = None;
            let end = match request(self.clone(), pending).await {
                Ok(rows) => {
                    for (i, row) in rows {
                        match row {
                            Err(e) if is_transient(e.code) => reason = Some(e),
                            row => done[i] = Some(row),
                        }
                    }
                    None
                }
                Err(e) if is_transient(e.code) => {
                    reason = Some(e);
                    None
                }
                Err(e) => Some(e),
            };

            let end = match (end, reason) {
                (None, Some(reason)) => self.back_off(reason).await.err(),
                (end, _) => end,
            };
            if let Some(e) = end {
                if done.iter().all(Option::is_none) {
                    return Err(e);
                }
                for pending in done.iter_mut().filter(|d| d.is_none()) {
                    *pending = Some(Err(e.clone()));
                }
            }
        }

        Ok(done.into_iter().flatten().collect())
    }
}
