//! An event store on a topic: it reads one key's history, and appends to it with optimistic
//! concurrency control (docs/reference/event-store.md).
//!
//! Each call is a task of the process's runtime. Concurrent calls are pipelined on shared
//! connections, so their appends share group commits.

mod append;
mod cloud_event;
mod create;
mod erase;
mod fetch;
mod follow;
#[cfg(feature = "serde")]
mod json;
mod key_page;
mod operation;
mod pages;
mod position;
mod producers;
mod read;
mod repeat;
mod routing;
mod scan;
mod tail;
mod version;

pub use append::{Expected, NewEvent};
pub use create::StoreOptions;
#[doc(hidden)]
pub use erase::Derived;
pub use erase::Erasure;
pub use follow::{Change, Follower};
#[cfg(feature = "serde")]
pub use json::EncodedEvent;
#[doc(hidden)]
pub use key_page::KeyPage;
#[doc(hidden)]
pub use operation::{Operation, block_on};
pub use pages::Pages;
pub use position::FollowPosition;
pub use read::{History, ReadOptions, RecordedEvent};
pub use version::Version;

use crate::admin::Admin;
use crate::config::ProducerConfig;
use append::Append;
use futures_util::TryFutureExt;
use producers::ProducerPool;
use routing::{Call, Router};
use std::sync::{Arc, Once};
use std::time::Duration;
use tokio::sync::Semaphore;
use wellhead_base::{Code, Error, Result};

/// The concurrent reads of a store, and its concurrent appends. Further calls wait.
const CALLS_IN_FLIGHT_MAX: usize = 256;

/// The events of a topic, by key. Clones share one client, which serves any number of threads.
#[derive(Clone)]
pub struct EventStore {
    shared: Arc<Shared>,
    timeout: Duration,
}

struct Shared {
    admin: Admin,
    router: Arc<Router>,
    config: ProducerConfig,
    producers: ProducerPool,
    reads: Semaphore,
    appends: Semaphore,
    seconds_warning: Once,
}

impl EventStore {
    /// Connects with a client's properties, and creates the topic if it is missing.
    pub fn open<K: AsRef<str>, V: AsRef<str>>(
        topic: &str,
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        Self::open_with(topic, properties, StoreOptions::default())
    }

    /// Like [`Self::open`], with options.
    pub fn open_with<K: AsRef<str>, V: AsRef<str>>(
        topic: &str,
        properties: impl IntoIterator<Item = (K, V)>,
        options: StoreOptions,
    ) -> Result<Self> {
        Self::from_admin(Admin::new(properties)?, topic, options)
    }

    /// Shares the connections of `admin`, which can renew their credentials. Closing either of the
    /// two closes both.
    pub fn from_admin(admin: Admin, topic: &str, options: StoreOptions) -> Result<Self> {
        Self::start_open(admin, topic, options)?.wait()
    }

    /// Returns all committed events of `key`, and its version.
    pub fn read(&self, key: impl AsRef<[u8]>) -> Result<History> {
        self.read_with(key, ReadOptions::default())
    }

    /// Returns a part of a key's history.
    pub fn read_with(&self, key: impl AsRef<[u8]>, options: ReadOptions) -> Result<History> {
        self.start_read(key.as_ref(), options)?.wait()
    }

    /// Reads the events after a version, or all, in pages of at most `limit` events.
    pub fn pages(&self, key: impl AsRef<[u8]>, after: Option<Version>, limit: usize) -> Pages {
        Pages::new(self.clone(), key.as_ref(), after, limit)
    }

    /// Follows all keys, from a saved position or from the default one, which is the start.
    pub fn follow(&self, after: FollowPosition) -> Result<Follower> {
        Follower::new(self.clone(), None, after)
    }

    /// Follows one key. Its [`Version`] converts to a position too.
    pub fn follow_key(&self, key: impl AsRef<[u8]>, after: FollowPosition) -> Result<Follower> {
        Follower::new(self.clone(), Some(key.as_ref()), after)
    }

    /// Appends all `events` or none, and returns the key's new version once they are committed.
    ///
    /// Fails with `VERSION_CONFLICT` if the key is not as expected. After `APPEND_OUTCOME_UNKNOWN`
    /// the events may be committed, now or later. After any other error they are not.
    ///
    /// If a conditional append with [ids](NewEvent::id) is repeated, it returns its first result.
    /// It fails with `DUPLICATE_RESOURCE` if one of its ids was stored by a different append.
    pub fn append(
        &self,
        key: impl AsRef<[u8]>,
        events: &[NewEvent<'_>],
        expected: impl Into<Expected>,
    ) -> Result<Version> {
        self.start_append(key.as_ref(), events, expected.into())?.wait()
    }

    /// A clone whose calls have another timeout.
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { shared: self.shared.clone(), timeout }
    }

    /// Closes the connections of all clones, which fails the calls in progress.
    pub fn close(&self) {
        self.shared.admin.close();
    }

    #[doc(hidden)]
    pub fn start_open(admin: Admin, topic: &str, options: StoreOptions) -> Result<Operation<Self>> {
        admin.cluster().check_not_forked()?;
        let config = admin.config()?.producer()?;
        if config.transaction.is_some() {
            let reason = "an event store does not support transactions; remove transactional.id";
            return Err(Error::invalid_arg(reason));
        }
        let shared = Arc::new(Shared {
            router: Router::new(admin.cluster().clone(), topic),
            admin: admin.clone(),
            config,
            producers: ProducerPool::default(),
            reads: Semaphore::new(CALLS_IN_FLIGHT_MAX),
            appends: Semaphore::new(CALLS_IN_FLIGHT_MAX),
            seconds_warning: Once::new(),
        });
        let store = Self { shared, timeout: options.timeout };
        let call = store.call("opening the event store")?;
        let work = async move { create::ensure_topic(call, options).await.map(|()| store) };
        Ok(Operation::new(admin.cluster().spawn(work), Code::DESTROY))
    }

    #[doc(hidden)]
    pub fn start_read(&self, key: &[u8], options: ReadOptions) -> Result<Operation<History>> {
        options.check()?;
        let (call, shared) = (self.call("reading a key")?, self.shared.clone());
        let stored = read::run(shared, call, key.to_vec().into(), options);
        let work = stored.map_ok(|history| {
            let events = history.events.into_iter().map(RecordedEvent::into_binary_mode).collect();
            History { events, ..history }
        });
        Ok(Operation::new(self.shared.router.cluster.spawn(work), Code::DESTROY))
    }

    #[doc(hidden)]
    pub fn start_append(
        &self,
        key: &[u8],
        events: &[NewEvent<'_>],
        expected: Expected,
    ) -> Result<Operation<Version>> {
        let call = self.call("the append")?;
        let work = Append::new(self.shared.clone(), key, events, expected)?.run(call);
        Ok(Operation::new(self.shared.router.cluster.spawn(work), Code::APPEND_OUTCOME_UNKNOWN))
    }

    fn call(&self, operation: &'static str) -> Result<Call> {
        Call::new(self.shared.router.clone(), operation, self.timeout)
    }
}
