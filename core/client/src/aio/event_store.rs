//! The async event store.

use crate::admin::Admin;
use crate::event_store::{
    EventStore, Expected, History, NewEvent, ReadOptions, StoreOptions, Version,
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
    /// See [`EventStore::append`].
    pub async fn append(
        &self,
        key: impl AsRef<[u8]>,
        events: &[NewEvent<'_>],
        expected: impl Into<Expected>,
    ) -> Result<Version> {
        self.0.start_append(key.as_ref(), events, expected.into())?.await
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
