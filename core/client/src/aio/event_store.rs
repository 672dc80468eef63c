//! The async event store.

use crate::admin::Admin;
use crate::event_store::{
    Change, Erasure, EventStore, Expected, FollowPosition, Follower, History, NewEvent, Pages,
    ReadOptions, StoreOptions, Version,
};
use std::time::Duration;
use wellhead_base::Result;

/// An [`EventStore`] for any async runtime. Dropping a future stops its retries, and leaves the
/// outcome of an append unknown.
#[derive(Clone)]
pub struct AsyncEventStore(EventStore);

impl AsyncEventStore {
    /// See [`EventStore::open`].
    pub async fn open<K: AsRef<str>, V: AsRef<str>>(
        topic: &str,
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        Self::open_with(topic, properties, StoreOptions::default()).await
    }
    /// See [`EventStore::open_with`].
    pub async fn open_with<K: AsRef<str>, V: AsRef<str>>(
        topic: &str,
        properties: impl IntoIterator<Item = (K, V)>,
        options: StoreOptions,
    ) -> Result<Self> {
        EventStore::start_open(Admin::new(properties)?, topic, options)?.await.map(Self)
    }
    /// See [`EventStore::read`].
    pub async fn read(&self, key: impl AsRef<[u8]>) -> Result<History> {
        self.read_with(key, ReadOptions::default()).await
    }
    /// See [`EventStore::read_with`].
    pub async fn read_with(&self, key: impl AsRef<[u8]>, options: ReadOptions) -> Result<History> {
        self.0.start_read(key.as_ref(), options)?.await
    }
    /// See [`EventStore::pages`].
    pub fn pages(&self, key: impl AsRef<[u8]>, after: Option<Version>, limit: usize) -> AsyncPages {
        AsyncPages(self.0.pages(key, after, limit))
    }
    /// See [`EventStore::follow`].
    pub fn follow(&self, after: FollowPosition) -> Result<AsyncFollower> {
        self.0.follow(after).map(AsyncFollower)
    }
    /// See [`EventStore::follow_key`].
    pub fn follow_key(
        &self,
        key: impl AsRef<[u8]>,
        after: FollowPosition,
    ) -> Result<AsyncFollower> {
        self.0.follow_key(key, after).map(AsyncFollower)
    }
    /// See [`EventStore::append`].
    pub async fn append(
        &self,
        key: impl AsRef<[u8]>,
        events: &[NewEvent<'_>],
        expected: impl Into<Expected>,
    ) -> Result<Version> {
        self.0.start_append(key.as_ref(), events, expected.into())?.await
    }
    /// See [`EventStore::append_typed`].
    #[cfg(feature = "serde")]
    pub async fn append_typed<E: serde::Serialize + serde::de::DeserializeOwned + PartialEq>(
        &self,
        key: impl AsRef<[u8]>,
        events: &[E],
        expected: impl Into<Expected>,
    ) -> Result<Version> {
        let encoded = crate::event_store::EncodedEvent::all(events)?;
        self.append(key, &encoded.iter().map(|e| e.event()).collect::<Vec<_>>(), expected).await
    }
    /// See [`EventStore::erase`].
    pub async fn erase(&self, key: impl AsRef<[u8]>) -> Result<Erasure> {
        self.0.start_erase(key.as_ref())?.await
    }
    /// See [`EventStore::with_timeout`].
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self(self.0.with_timeout(timeout))
    }
    /// See [`EventStore::close`]. It does not block.
    pub fn close(&self) {
        self.0.close();
    }
}

impl From<EventStore> for AsyncEventStore {
    fn from(store: EventStore) -> Self {
        Self(store)
    }
}

/// [`Pages`] for any async runtime.
pub struct AsyncPages(Pages);

impl AsyncPages {
    /// Returns None after the last page. It is cancel-safe.
    pub async fn next(&mut self) -> Option<Result<History>> {
        let page = match self.0.start_next()? {
            Ok(read) => read.await,
            Err(e) => Err(e),
        };
        Some(self.0.advance(page))
    }
}

/// A [`Follower`] for any async runtime.
pub struct AsyncFollower(Follower);

impl AsyncFollower {
    /// Waits for the next change. It is cancel-safe.
    pub async fn next(&mut self) -> Result<Change> {
        std::future::poll_fn(|cx| self.0.poll_ready(cx)).await?;
        Ok(self.0.pop().expect("a change is ready"))
    }
    /// See [`Follower::position`].
    pub fn position(&self) -> &FollowPosition {
        self.0.position()
    }
}
