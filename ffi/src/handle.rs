//! Handles: generation-checked indexes into a process-wide slab.
//!
//! The low half of a handle is the slot and the high half is its generation, which increases on
//! close. Double closes, use after close, zero and made-up numbers are thus detected without
//! touching freed memory. A slot whose generations are exhausted is retired.
//!
//! A forked child starts a new slab at the slot number where its parent's ended. It can open new
//! objects, and handles from before the fork are recognized.
//!
//! Each call holds a reference to its object, so a concurrent close cannot free it.

use crate::batch::Batch;
use crate::connection_handle::{Connection, Statement};
use crate::driver_handle::Driver;
use crate::json::connection::LazyConnection;
use crate::result_handle::QueryResult;
use parking_lot::{Mutex, RwLock};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use wellhead::event_store::Follower;
use wellhead::streams::run::App;
use wellhead::{Admin, Consumer, EventStore, Producer, ShareConsumer, SharedBroker, WorkerPool};
use wellhead_base::process::PerProcess;
use wellhead_base::{Code, Error, Result};

/// The object behind a handle.
#[derive(Clone)]
pub enum Object {
    Broker(Arc<Broker>),
    Producer(Producer),
    Consumer(Consumer),
    ShareConsumer(ShareConsumer),
    WorkerPool(WorkerPool),
    Admin(Arc<AdminClient>),
    EventStore(EventStore),
    Follower(Arc<Mutex<Follower>>),
    Batch(Arc<Batch>),
    Program(Arc<App>),
    Driver(Arc<Driver>),
    Connection(Arc<Connection>),
    Statement(Statement),
    Result(Arc<QueryResult>),
}

impl Object {
    fn type_name(&self) -> &'static str {
        match self {
            Object::Broker(_) => "broker",
            Object::Producer(_) => "producer",
            Object::Consumer(_) => "consumer",
            Object::ShareConsumer(_) => "share consumer",
            Object::WorkerPool(_) => "worker pool",
            Object::Admin(_) => "admin",
            Object::EventStore(_) => "event store",
            Object::Follower(_) => "follower",
            Object::Batch(_) => "batch",
            Object::Program(_) => "streams application",
            Object::Driver(_) => "test driver",
            Object::Connection(_) => "connection",
            Object::Statement(_) => "statement",
            Object::Result(_) => "result",
        }
    }
}

struct Slot {
    /// The generation of the current or next object. Starts at 1.
    generation: u32,
    object: Option<Object>,
}

#[derive(Default)]
struct Slab {
    /// The number of the first slot; those below are a parent's.
    first: u32,
    slots: Vec<Slot>,
    free: Vec<u32>,
}

static SLAB: PerProcess<RwLock<Slab>> = PerProcess::new();
/// The number of slots allocated by this process and its ancestors.
static SLOTS: AtomicU32 = AtomicU32::new(0);

fn slab() -> &'static RwLock<Slab> {
    SLAB.get_or_init(|| {
        RwLock::new(Slab { first: SLOTS.load(Ordering::SeqCst), ..Slab::default() })
    })
}

impl Slab {
    fn slot_index(&self, index: u32) -> Option<usize> {
        index.checked_sub(self.first).map(|at| at as usize)
    }
}

/// Gives `object` a handle.
pub fn insert(object: Object) -> Result<u64> {
    let mut slab = slab().write();
    let index = match slab.free.pop() {
        Some(i) => i,
        None => {
            let next = u32::try_from(slab.slots.len())
                .ok()
                .and_then(|n| slab.first.checked_add(n))
                .filter(|n| *n < u32::MAX);
            let i =
                next.ok_or_else(|| Error::new(Code::CRIT_SYS_RESOURCE, "too many open handles"))?;
            SLOTS.store(i + 1, Ordering::SeqCst);
            slab.slots.push(Slot { generation: 1, object: None });
            i
        }
    };
    let at = (index - slab.first) as usize;
    let slot = &mut slab.slots[at];
    slot.object = Some(object);
    Ok(u64::from(slot.generation) << 32 | u64::from(index))
}

/// Explains why `handle` has no object.
fn invalid_handle(slab: &Slab, handle: u64) -> Error {
    let (index, generation) = (handle as u32, (handle >> 32) as u32);
    match slab.slot_index(index).and_then(|at| slab.slots.get(at)) {
        _ if generation != 0 && index < slab.first => Error::new(
            Code::STATE,
            "the handle was opened before a fork and works only in the parent process; open a new \
             one in this process",
        ),
        _ if handle == 0 => Error::invalid_arg("the handle is null"),
        Some(s) if generation != 0 && generation <= s.generation => {
            Error::new(Code::STATE, "the handle is closed")
        }
        _ => Error::invalid_arg("this number was never a handle"),
    }
}

/// The object of `handle`.
pub fn get(handle: u64) -> Result<Object> {
    let slab = slab().read();
    let (index, generation) = (handle as u32, (handle >> 32) as u32);
    match slab.slot_index(index).and_then(|at| slab.slots.get(at)) {
        Some(Slot { generation: g, object: Some(o) }) if *g == generation => Ok(o.clone()),
        _ => Err(invalid_handle(&slab, handle)),
    }
}

/// Closes a handle and returns its object, if `wanted` accepts its type.
fn remove(handle: u64, noun: &str, wanted: impl Fn(&Object) -> bool) -> Result<Object> {
    let mut slab = slab().write();
    let (index, generation) = (handle as u32, (handle >> 32) as u32);
    let at = slab.slot_index(index).unwrap_or(usize::MAX);
    let taken = match slab.slots.get_mut(at) {
        Some(s) if s.generation == generation => match s.object.take_if(|o| wanted(o)) {
            Some(o) => o,
            None => match &s.object {
                Some(o) => return Err(wrong_type(noun, o)),
                None => return Err(invalid_handle(&slab, handle)),
            },
        },
        _ => return Err(invalid_handle(&slab, handle)),
    };
    let slot = &mut slab.slots[at];
    if let Some(next) = slot.generation.checked_add(1) {
        slot.generation = next;
        slab.free.push(index);
    }
    Ok(taken)
}

pub struct AdminClient {
    pub admin: Admin,
    #[cfg(feature = "pipelines")]
    pub queries: wellhead::pipelines::Client,
    pub(crate) connection: LazyConnection,
}

impl Object {
    /// `properties` is None for an admin that has another client's configuration.
    pub(crate) fn admin(admin: Admin, properties: Option<Vec<(String, String)>>) -> Object {
        Object::Admin(Arc::new(AdminClient {
            connection: LazyConnection::new(properties),
            #[cfg(feature = "pipelines")]
            queries: wellhead::pipelines::Client::from_admin(admin.clone()),
            admin,
        }))
    }
}

fn wrong_type(noun: &str, is: &Object) -> Error {
    Error::new(
        Code::INVALID_TYPE,
        format!("wrong handle type: got {}, expected {noun}", is.type_name()),
    )
}

macro_rules! kinds {
    ($($get:ident $take:ident $variant:ident $type:ty, $noun:literal;)*) => {$(
        #[doc = concat!("The ", $noun, " of this handle.")]
        pub fn $get(handle: u64) -> Result<$type> {
            match get(handle)? {
                Object::$variant(x) => Ok(x),
                other => Err(wrong_type($noun, &other)),
            }
        }
        #[doc = concat!("Takes the ", $noun, " out; its handle is closed.")]
        pub fn $take(handle: u64) -> Result<$type> {
            match remove(handle, $noun, |o| matches!(o, Object::$variant(_)))? {
                Object::$variant(x) => Ok(x),
                other => Err(wrong_type($noun, &other)),
            }
        }
    )*};
}
kinds! {
    broker take_broker Broker Arc<Broker>, "broker";
    producer take_producer Producer Producer, "producer";
    consumer take_consumer Consumer Consumer, "consumer";
    share_consumer take_share_consumer ShareConsumer ShareConsumer, "share consumer";
    worker_pool take_worker_pool WorkerPool WorkerPool, "worker pool";
    admin take_admin Admin Arc<AdminClient>, "admin";
    event_store take_event_store EventStore EventStore, "event store";
    follower take_follower Follower Arc<Mutex<Follower>>, "follower";
    batch take_batch Batch Arc<Batch>, "batch";
    program take_program Program Arc<App>, "streams application";
    driver take_driver Driver Arc<Driver>, "test driver";
    connection take_connection Connection Arc<Connection>, "connection";
    statement take_statement Statement Statement, "statement";
    result take_result Result Arc<QueryResult>, "result";
}

/// How many handles are open; for tests that look for leaks.
pub fn open_count() -> usize {
    slab().read().slots.iter().filter(|s| s.object.is_some()).count()
}

/// The object behind a broker handle.
pub enum Broker {
    Exclusive(wellhead::Broker),
    Shared(SharedBroker),
}

impl Broker {
    pub(crate) fn bootstrap_servers(&self) -> String {
        match self {
            Self::Exclusive(broker) => broker.bootstrap_servers(),
            Self::Shared(broker) => broker.bootstrap_servers(),
        }
    }
    pub(crate) fn registry_url(&self) -> Option<String> {
        match self {
            Self::Exclusive(broker) => broker.registry_url(),
            Self::Shared(broker) => broker.registry_url(),
        }
    }
    pub(crate) fn close(&self) -> Result<()> {
        match self {
            Self::Exclusive(broker) => broker.close(),
            Self::Shared(broker) => broker.close(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closed_handles_are_never_reused() {
        let first = insert(Object::Batch(Arc::default())).unwrap();
        assert!(batch(first).is_ok());
        assert_eq!(producer(first).err().map(|e| e.code), Some(Code::INVALID_TYPE));
        assert_eq!(take_producer(first).err().map(|e| e.code), Some(Code::INVALID_TYPE));
        take_batch(first).unwrap();
        assert_eq!(take_batch(first).err().map(|e| e.code), Some(Code::STATE));
        assert_eq!(batch(first).err().map(|e| e.code), Some(Code::STATE));
        let second = insert(Object::Batch(Arc::default())).unwrap();
        assert_ne!(first, second);
        take_batch(second).unwrap();
        for never in [0, 77, u64::MAX, 5 << 32 | 0xffff_fff0] {
            assert_eq!(batch(never).err().map(|e| e.code), Some(Code::INVALID_ARG), "{never:#x}");
        }
    }
}
