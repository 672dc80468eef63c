//! Reports damaged replicas to the controller and repairs them.
use super::{Cluster, Membership};
use bytes::Bytes;
use std::sync::Arc;
use tokio::task::JoinHandle;

pub(super) fn spawn(membership: &Arc<Membership>) -> JoinHandle<()> {
    membership.local.runtime.spawn(async {})
}

impl Cluster {
    pub(crate) async fn receive_report(self: Arc<Self>, _from: i32, _message: Bytes) -> Bytes {
        Bytes::new()
    }
}
