//! Drives the [`Coordinator`] on the leader of the catalog's partition.

use super::node::{Node, REQUEST_TIMEOUT};
use crate::catalog::Record;
use crate::coordinator::{Context, Coordinator};
use crate::protocol::{random_id, try_again};
use std::sync::atomic::{AtomicUsize, Ordering};
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};

/// Heartbeats keep arriving while an append stalls, and each waits on a thread of the broker.
const WAITING_MAX: usize = 16;

#[derive(Default)]
pub struct Leader {
    /// With the leader epoch in which it was loaded.
    loaded: Mutex<Option<(i32, Coordinator)>>,
    waiting: AtomicUsize,
}

impl Leader {
    /// Runs one decision at a time, including its append.
    pub fn run<T>(
        &self,
        node: &Node,
        decide: impl FnOnce(&mut Coordinator, &mut Context<'_>) -> Result<T>,
    ) -> Result<T> {
        let has_room = self.waiting.fetch_add(1, Ordering::Relaxed) < WAITING_MAX;
        let loaded = has_room.then(|| self.loaded.lock());
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        let mut loaded = loaded.ok_or_else(|| try_again("the catalog's leader is busy"))?;

        let (host, me) = (&node.host, node.host.node_id());
        let (epoch, mut machine) = match (loaded.take(), host.catalog_leader()) {
            (Some(current), leader) if leader == Some((me, current.0)) => current,
            (_, Some((leader, _))) if leader == me => load(node)?,
            _ => return Err(Error::new(Code::NOT_COORDINATOR, "the catalog's leader has changed")),
        };
        let mut is_current = true;
        let mut append = |records: &[Record]| {
            host.check_sql_enabled()?;
            let bytes = |(key, value): Record| (key, value.map(String::into_bytes));
            let batch: Vec<_> = records.iter().cloned().map(bytes).collect();
            host.write_catalog(epoch, &batch, REQUEST_TIMEOUT).inspect_err(|_| is_current = false)
        };
        let (now_ms, live_nodes) = (node.now_ms(), &host.live_nodes());
        let cx = &mut Context { now_ms, live_nodes, append: &mut append };
        // During an upgrade the catalog is only read, and follows the ACLs afterwards.
        let followed = match host.check_sql_enabled() {
            Ok(()) => host.acl_state().and_then(|acls| machine.follow_security(cx, acls)),
            Err(_) => Ok(()),
        };
        let result = followed.and_then(|()| decide(&mut machine, cx));
        *loaded = is_current.then_some((epoch, machine));
        result
    }
}

fn load(node: &Node) -> Result<(i32, Coordinator)> {
    let (epoch, stored) = node.host.load_catalog(REQUEST_TIMEOUT)?;
    let text = |value: Vec<u8>| Some(String::from_utf8_lossy(&value).into_owned());
    let records: Vec<Record> = stored.into_iter().map(|(key, value)| (key, text(value))).collect();
    Ok((epoch, Coordinator::new(&records, random_id()?, node.now_ms())))
}
