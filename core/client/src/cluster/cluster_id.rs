//! Keeps a client in its cluster when a broker answers with another cluster id, as a node does that
//! lost its disk and founded a new cluster at its old address.
//!
//! The client follows the new id only if no known address answers with the old one, so a program
//! may still recreate its broker.

use super::{BrokerConnection, Cluster};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::limits::CLUSTER_BROKERS_MAX;
use wellhead_wire::messages::{MetadataRequest, MetadataResponse};

/// How long the other brokers have to confirm the known cluster id.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);

impl Cluster {
    /// If `response` is from another cluster: the response of a broker of this client's cluster.
    pub(super) async fn replace_foreign_metadata(
        &self,
        from: &BrokerConnection,
        response: &MetadataResponse,
        request: impl Fn(i16) -> MetadataRequest + Sync,
    ) -> Option<(Arc<BrokerConnection>, MetadataResponse)> {
        let known =
            self.with_cache(|cache| cache.cluster_id.clone()).filter(|id| !id.is_empty())?;
        let foreign = response.cluster_id.as_ref().filter(|id| **id != known)?;
        let mut others = self.with_cache(|cache| cache.addresses());
        others.retain(|address| !self.cfg.bootstrap.contains(address));
        others.extend(self.cfg.bootstrap.iter().cloned());
        others.retain(|address| *address != from.address);
        let (request, known) = (&request, &known);
        let ask = |connection: Arc<BrokerConnection>| async move {
            let version = connection.versions.newest::<MetadataRequest>(i16::MAX).ok()?;
            let timeout = self.cfg.request_timeout;
            let (_, r) =
                self.call_on(&connection, version, timeout, &request(version)).await.ok()?;
            let ours = r.cluster_id.as_ref() == Some(known);
            (ours && r.brokers.len() <= CLUSTER_BROKERS_MAX).then_some((connection, r))
        };
        let search = tokio::time::timeout(CONFIRM_TIMEOUT, self.first_among(others, ask));
        let confirmed = search.await.ok().flatten();
        if confirmed.is_none() {
            tracing::warn!(
                "{} now belongs to cluster {foreign}, and no broker of cluster {known} answers: \
                 continuing with the new cluster",
                from.address
            );
            self.coordinators.lock().clear();
        } else if self.foreign_cluster.lock().replace(foreign.clone()).as_ref() != Some(foreign) {
            tracing::warn!(
                "{} belongs to cluster {foreign}, not to {known}: ignoring its metadata. Check \
                 bootstrap.servers and that broker's data directory",
                from.address
            );
        }
        confirmed
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{FakeBroker, answer, cluster};
    use super::*;
    use parking_lot::Mutex;

    #[test]
    fn a_client_changes_cluster_only_when_its_own_is_gone() {
        let ids = Arc::new(Mutex::new(["old", "old"]));
        let brokers = [0, 1].map(|index| {
            let ids = ids.clone();
            let handler = move |header, _| {
                let cluster_id = Some(ids.lock()[index].to_owned());
                Some(answer(&header, &MetadataResponse { cluster_id, ..Default::default() }))
            };
            FakeBroker::of_several("identity", Arc::new(handler))
        });
        let client = cluster(&format!("{},{}", brokers[0].address(), brokers[1].address()));
        let cluster_id = || {
            let (inner, timeout) = (client.clone(), Duration::from_secs(60));
            let metadata = async move { inner.metadata(Some(&[]), false, timeout).await };
            client.block_on(timeout, metadata).unwrap().cluster_id.unwrap()
        };
        assert_eq!(cluster_id(), "old");
        ids.lock()[0] = "new";
        assert_eq!(cluster_id(), "old");
        ids.lock()[1] = "new";
        assert_eq!(cluster_id(), "new");
    }
}
