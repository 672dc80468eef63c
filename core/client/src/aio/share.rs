//! The async share consumer.

use crate::share::{ShareConsumer, ShareEvent};
use crate::types::TopicPartition;
use std::time::Duration;
use wellhead_base::Result;

/// An async [`ShareConsumer`]. Acknowledgements never block, so they go through [`Self::sync`].
#[derive(Clone)]
pub struct AsyncShareConsumer {
    consumer: ShareConsumer,
}

impl AsyncShareConsumer {
    /// Like [`ShareConsumer::new`].
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        Ok(Self { consumer: ShareConsumer::new(pairs)? })
    }
    /// Like [`ShareConsumer::subscribe`].
    pub fn subscribe(&self, topics: &[&str]) -> Result<()> {
        self.consumer.subscribe(topics)
    }
    /// Like [`ShareConsumer::poll`], without a timeout. Records that arrive for a cancelled call
    /// are returned by the next one, or released if none follows soon.
    pub async fn poll(&self, max_records: usize) -> Result<Vec<ShareEvent>> {
        self.consumer.next_events(max_records).await
    }
    /// Like [`ShareConsumer::commit`], without a timeout. The results of a cancelled call are
    /// returned by the next one.
    pub async fn commit(&self) -> Result<Vec<(TopicPartition, Result<()>)>> {
        self.consumer.commit_results().await
    }
    /// Like [`Self::commit`], but fails if any partition failed.
    pub async fn commit_all(&self) -> Result<()> {
        self.commit().await?.into_iter().try_for_each(|(_, result)| result)
    }
    /// Like [`ShareConsumer::close`].
    pub async fn close(&self, timeout: Duration) -> Result<()> {
        let consumer = self.consumer.clone();
        self.consumer.cluster().spawn_blocking(move || consumer.close(timeout)).await?
    }
    /// The underlying consumer, for non-blocking calls.
    pub fn sync(&self) -> &ShareConsumer {
        &self.consumer
    }
}
