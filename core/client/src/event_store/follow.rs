//! The application's side of following a store: a buffer of changes, and the position after those
//! that it has taken.
//!
//! A background task (`tail`) reads ahead by one chunk. It ends at its first lasting error, and the
//! next poll starts another from the position, so an error skips nothing.

use super::EventStore;
use super::operation::{Operation, block_on};
use super::position::FollowPosition;
use super::read::RecordedEvent;
use super::tail::{Chunk, Tail};
use bytes::Bytes;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::mpsc;
use wellhead_base::{Code, Error, Result};

/// What a [`Follower`] delivers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// A committed event. Only another producer's record can lack a key.
    Appended { key: Option<Vec<u8>>, event: RecordedEvent },
    /// The key's earlier events were erased. Delete what you have derived from them.
    Erased { key: Vec<u8> },
}

/// Delivers the committed events of a store or of one key, and then waits for new ones. The events
/// of a key are in order. As an iterator it never ends, and continues after an error.
pub struct Follower {
    store: EventStore,
    key: Option<Bytes>,
    position: FollowPosition,
    /// Its changes have not been taken.
    chunk: Option<Chunk>,
    tail: Option<(mpsc::Receiver<Chunk>, Operation<()>)>,
}

impl Follower {
    pub(super) fn new(
        store: EventStore,
        key: Option<&[u8]>,
        after: FollowPosition,
    ) -> Result<Self> {
        store.shared.router.check_open()?;
        let position = after.for_key(&store.shared.router.topic, key)?;
        Ok(Self { store, key: key.map(Bytes::copy_from_slice), position, chunk: None, tail: None })
    }

    /// Returns the next change, or None if there is none within `timeout`.
    pub fn poll(&mut self, timeout: Duration) -> Result<Option<Change>> {
        match block_on(timeout, &mut |cx| self.poll_ready(cx)) {
            Poll::Ready(ready) => ready.map(|()| self.pop()),
            Poll::Pending => Ok(None),
        }
    }

    /// The position after the changes that were returned. Save it with their effects.
    pub fn position(&self) -> &FollowPosition {
        &self.position
    }

    /// Completes once [`Self::peek`] has a change.
    #[doc(hidden)]
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        self.store.shared.router.check_open()?;
        while self.peek().is_none() {
            let (chunks, task) = self.tail.get_or_insert_with(|| {
                let (sender, chunks) = mpsc::channel(1);
                let tail = Tail::new(&self.store, self.key.clone(), self.position.clone(), sender);
                let task = self.store.shared.router.cluster.spawn(tail.run());
                (chunks, Operation::new(task, Code::DESTROY))
            });
            if let Some(chunk) = ready!(chunks.poll_recv(cx)) {
                self.chunk = Some(chunk);
                self.finish_chunk();
                continue;
            }
            let ended = ready!(Pin::new(task).poll(cx));
            self.tail = None;
            return Poll::Ready(ended.and(Err(Error::code(Code::DESTROY))));
        }
        Poll::Ready(Ok(()))
    }

    /// The next change, if it has arrived.
    #[doc(hidden)]
    pub fn peek(&self) -> Option<&Change> {
        Some(&self.chunk.as_ref()?.changes.front()?.0)
    }

    /// Takes the change of [`Self::peek`], and moves the position past it.
    #[doc(hidden)]
    pub fn pop(&mut self) -> Option<Change> {
        let (change, position) = self.chunk.as_mut()?.changes.pop_front()?;
        self.position.set(position);
        self.finish_chunk();
        Some(change)
    }

    /// Drops what has arrived, so that it is read again. An erasure may have removed it meanwhile.
    #[doc(hidden)]
    pub fn rewind(&mut self) {
        (self.chunk, self.tail) = (None, None);
    }

    fn finish_chunk(&mut self) {
        if let Some(chunk) = self.chunk.take_if(|chunk| chunk.changes.is_empty()) {
            self.position.set(chunk.end);
        }
    }
}

impl Iterator for Follower {
    type Item = Result<Change>;
    fn next(&mut self) -> Option<Result<Change>> {
        self.poll(Duration::MAX).transpose()
    }
}
