//! Erases a key: appends its marker, and finds out where copies of its events may remain.
//!
//! The marker is an idempotent append, so a delayed retry cannot erase the key's later events.

use super::append::Append;
use super::operation::Operation;
use super::read::{self, ReadOptions};
use super::routing::{Call, KeyIndex};
use super::{EventStore, Shared};
use crate::admin::extension;
use bytes::Bytes;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// Begins the request to the broker's query server. The topic follows.
const DERIVED_REQUEST: &str = "derived from ";

/// The result of [`EventStore::erase`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Erasure {
    /// The key had events just before.
    pub existed: bool,
    /// The topics that stored queries have derived from the store, directly or not. They may still
    /// hold data of the key.
    pub derived_topics: Vec<String>,
    /// The stored sinks that have written the store or those topics to other systems.
    pub sinks: Vec<String>,
}

/// What the query server knows of a topic's copies. Not a stable interface.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Derived {
    pub topics: Vec<String>,
    pub sinks: Vec<String>,
}

impl EventStore {
    /// Erases all events of `key`, which is then new again. It needs the ACL Delete too.
    ///
    /// Reads omit the events at once, and the brokers then remove their bytes. The key itself stays
    /// in a marker. After `APPEND_OUTCOME_UNKNOWN`, call it again.
    pub fn erase(&self, key: impl AsRef<[u8]>) -> Result<Erasure> {
        self.start_erase(key.as_ref())?.wait()
    }

    #[doc(hidden)]
    pub fn start_erase(&self, key: &[u8]) -> Result<Operation<Erasure>> {
        let calls = (self.call("the erasure")?, self.call("the erasure")?);
        let work = run(self.shared.clone(), calls, Bytes::copy_from_slice(key));
        Ok(Operation::new(self.shared.router.cluster.spawn(work), Code::APPEND_OUTCOME_UNKNOWN))
    }
}

async fn run(store: Arc<Shared>, calls: (Call, Call), key: Bytes) -> Result<Erasure> {
    let (reading, mut writing) = calls;
    check_erasable(&mut writing).await?;
    let Derived { topics, sinks } = Derived::fetch(&writing).await?;

    let version = read::run(store.clone(), reading, key.clone(), ReadOptions::default().last(0));
    let is_denial = |e: &Error| e.code == Code::TOPIC_AUTHORIZATION_FAILED;
    let read =
        version.await.map_err(|e| if is_denial(&e) { denial(&store.router.topic) } else { e });
    let existed = read?.version.offset().is_some();
    Append::erasure(store, &key)?.run(writing).await?;
    Ok(Erasure { existed, derived_topics: topics, sinks })
}

async fn check_erasable(call: &mut Call) -> Result<()> {
    let layout = loop {
        match call.current_layout().await {
            Ok(layout) => break layout,
            Err(e) => call.retry_after(e).await?,
        }
    };
    let (code, reason) = match layout.index {
        KeyIndex::Partitioned(_) => return Ok(()),
        KeyIndex::Unsupported => (Code::UNSUPPORTED_FEATURE, "its broker has no key index"),
        KeyIndex::Disabled => (Code::KEY_INDEX_DISABLED, "it lacks wellhead.key.index=true"),
        KeyIndex::Unpartitioned => {
            (Code::KEY_PARTITIONER_REQUIRED, "it lacks wellhead.key.partitioner")
        }
    };
    let topic = &layout.topic.name;
    Err(Error::new(code, format!("cannot erase a key of topic {topic}: {reason}")))
}

pub(super) fn denial(topic: &str) -> Error {
    let reason = format!(
        "cannot erase a key of topic {topic}: the user needs the ACLs Delete, Read and Write on \
         that topic"
    );
    Error::new(Code::TOPIC_AUTHORIZATION_FAILED, reason)
}

impl Derived {
    /// None if the body is another request.
    pub fn requested_topic(body: &[u8]) -> Option<&str> {
        str::from_utf8(body.strip_prefix(DERIVED_REQUEST.as_bytes())?).ok()
    }

    /// A line with the topics, and one for each sink.
    pub fn encode(&self) -> Vec<u8> {
        [&[self.topics.join(" ")], &self.sinks[..]].concat().join("\n").into_bytes()
    }

    fn decode(body: &[u8]) -> Derived {
        let text = String::from_utf8_lossy(body);
        let mut lines = text.lines();
        let topics = lines.next().unwrap_or_default().split_whitespace().map(str::to_owned);
        Derived { topics: topics.collect(), sinks: lines.map(str::to_owned).collect() }
    }

    async fn fetch(call: &Call) -> Result<Derived> {
        let topic = &call.router.topic;
        let body = format!("{DERIVED_REQUEST}{topic}").into_bytes();
        match call.deadline.clone().retry(|call| extension::send(call, body.clone())).await {
            Ok(response) => Ok(Derived::decode(&response)),
            // The broker stores no queries, or is too old for the erasure that follows.
            Err(e) if matches!(e.code, Code::UNSUPPORTED_FEATURE | Code::INVALID_REQUEST) => {
                Ok(Derived::default())
            }
            Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => Err(denial(topic)),
            Err(e) => Err(e),
        }
    }
}
