//! The parameters of one Fetch request: limits, isolation level, ACLs and quota.

use crate::api::request::RequestContext;
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use crate::security::quotas::{Quota, QuotaType};
use std::sync::Arc;
use wellhead_log::ReadUpTo;
use wellhead_wire::views::FetchRequestView;

/// The first version in which consumers can fetch from followers (KIP-392).
const ANY_REPLICA_FROM: i16 = 11;

/// Whether a consumer reads up to the high watermark or the last stable offset (KIP-98).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IsolationLevel {
    ReadUncommitted,
    ReadCommitted,
}

/// The parameters that apply to all partitions of a fetch.
pub(super) struct FetchParams {
    pub min_bytes: i64,
    pub max_bytes: i64,
    pub isolation: IsolationLevel,
    /// The follower's broker id and epoch; None for consumers.
    pub follower: Option<(i32, i64)>,
    /// The consumer supports fetching from followers.
    pub any_replica: bool,
    /// The consumer's rack, if rack-aware replica selection is enabled.
    pub rack: Option<Arc<str>>,
    pub rights: RequestAuthorizer,
    /// A consumer's `consumer_byte_rate`.
    pub quota: Option<Quota>,
    /// The connection's session expired or was revoked while the fetch waited.
    unauthenticated: bool,
}

impl FetchParams {
    pub fn of(
        node: &Arc<Node>,
        context: &RequestContext,
        view: &FetchRequestView<'_>,
    ) -> FetchParams {
        FetchParams {
            min_bytes: i64::from(view.min_bytes),
            max_bytes: i64::from(view.max_bytes.min(node.config.fetch_max_bytes)),
            isolation: if view.isolation_level == 1 {
                IsolationLevel::ReadCommitted
            } else {
                IsolationLevel::ReadUncommitted
            },
            follower: (view.replica_id >= 0).then_some((view.replica_id, view.replica_epoch)),
            any_replica: view.replica_id < 0 && context.version() >= ANY_REPLICA_FROM,
            rack: Some(view.rack_id)
                .filter(|rack| !rack.is_empty() && node.config.rack_aware)
                .map(Into::into),
            rights: context.authorizer(node),
            quota: (view.replica_id < 0).then(|| context.quota(node, QuotaType::Fetch)).flatten(),
            unauthenticated: false,
        }
    }

    /// Access can end while a fetch waits, and the client chooses how long that is.
    pub fn reauthorize(&mut self, node: &Node, context: &RequestContext) {
        let peer = &context.peer;
        self.rights = context.authorizer(node);
        self.unauthenticated =
            peer.close_reason().is_some() || !peer.is_session_valid(|| node.clock.mono_ms());
    }

    /// The bytes of records that a consumer may get now; None means not even one batch.
    pub fn allowance(&self) -> Option<i64> {
        match &self.quota {
            _ if self.unauthenticated => None,
            Some(quota) => quota.allowance().map(|bytes| self.max_bytes.min(bytes as i64)),
            None => Some(self.max_bytes),
        }
    }

    /// The end of what this fetch may read (Kafka's `FetchIsolation`).
    pub fn read_up_to(&self) -> ReadUpTo {
        match self.isolation {
            _ if self.follower.is_some() => ReadUpTo::LogEnd,
            IsolationLevel::ReadUncommitted => ReadUpTo::HighWatermark,
            IsolationLevel::ReadCommitted => ReadUpTo::LastStable,
        }
    }
}
