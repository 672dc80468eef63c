//! Gateways: in-process addresses whose connections a callback opens.
//!
//! A broker registers one to give clients in its process connections to any node that are already
//! authenticated. Such clients need neither credentials nor TLS settings.

use super::Connection;
use crate::{Address, NetError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use wellhead_base::process::PerProcess;

/// A connection attempt.
pub type Connecting = Pin<Box<dyn Future<Output = Result<Connection, NetError>> + Send>>;
type Registry = Mutex<BTreeMap<u64, Arc<dyn Fn(i32) -> Connecting + Send + Sync>>>;

/// A registered gateway. Dropping it refuses new connections.
#[derive(Debug)]
pub struct Gateway(u64);

impl Gateway {
    /// `id` must be unique in the process. `connect` takes a node id.
    pub fn register(id: u64, connect: impl Fn(i32) -> Connecting + Send + Sync + 'static) -> Self {
        registry().lock().insert(id, Arc::new(connect));
        Gateway(id)
    }

    /// The address of `node` behind the gateway `id`.
    pub fn address(id: u64, node: i32) -> Address {
        Address::Embedded(format!("node-{node}@{id:x}"))
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        registry().lock().remove(&self.0);
    }
}

/// None unless `name` belongs to a gateway.
pub(super) fn connect(name: &str) -> Option<Connecting> {
    let (node, id) = name.strip_prefix("node-")?.split_once('@')?;
    let connect = registry().lock().get(&u64::from_str_radix(id, 16).ok()?)?.clone();
    Some(connect(node.parse().ok()?))
}

fn registry() -> &'static Registry {
    static REGISTRY: PerProcess<Registry> = PerProcess::new();
    REGISTRY.get_or_init(Registry::default)
}
