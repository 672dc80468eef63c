//! Keeps a restarted cluster member from deciding access with stale users and ACLs.
//!
//! The node has caught up once its image holds the registration of this process: every change that
//! was committed before the process started precedes that record.
//!
//! A node without authentication or stored ACLs may have missed the first ACL. It waits too, but
//! only briefly, because an unsecured cluster must stay usable without a quorum.
//!
//! It serves no records or groups until it has caught up.

use super::Node;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// After this the client is disconnected, so that it tries another node.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// How long an unsecured node waits once it notices that a controller is sending it metadata.
const UNSECURED_WAIT_MS: i64 = 2_000;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The node did not catch up in time. Clients must see a retriable failure.
pub(crate) struct StaleMetadata;

impl StaleMetadata {
    pub(crate) const MESSAGE: &str = "this node has not caught up with the cluster's users and \
        ACLs since it started. Check that a majority of the voters is up. To serve clients from \
        the stored copy instead, set wellhead.auth.allow.stale.metadata=true";
}

impl Node {
    /// Costs one atomic load once the node has caught up.
    pub(crate) fn can_decide_access(&self) -> bool {
        if self.caught_up.load(Ordering::Acquire) {
            return true;
        }
        if self.membership.starting() {
            return false;
        }
        if self.is_current(&self.metadata.image())
            || self.config.bool("wellhead.auth.allow.stale.metadata")
        {
            self.caught_up.store(true, Ordering::Release);
            return true;
        }
        !self.enforces_acls() && !self.may_catch_up_soon()
    }

    /// True right after a restart, and after the first contact with a controller. Under Kafka's
    /// controllers, a node fetches all metadata before it starts.
    fn may_catch_up_soon(&self) -> bool {
        let Some(cluster) = self.cluster().filter(|c| !c.quorum.is_kafka()) else { return false };
        let now_ms = self.clock.mono_ms();
        let in_contact = cluster.quorum.leader_messages().is_some_and(|count| count > 0);
        in_contact && now_ms < self.first_contact_ms.get_or_init(|| now_ms) + UNSECURED_WAIT_MS
            || cluster.metadata_unsettled()
    }

    /// Waits until [`Self::can_decide_access`].
    pub(crate) async fn catch_up(&self) -> Result<(), StaleMetadata> {
        let deadline = Instant::now() + WAIT_MAX;
        while !self.can_decide_access() {
            if self.stopping() || Instant::now() >= deadline {
                return Err(StaleMetadata);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{AdvertisedEndpoint, TcpDialer};
    use crate::config::Config;
    use crate::node::NodeService;
    use crate::{Blocking, Broker, Env};
    use std::net::SocketAddr;
    use std::sync::Arc;
    use wellhead_auth::acl::{Acl, CLUSTER, Kind, Operation, Pattern, Permission};
    use wellhead_base::Code;
    use wellhead_base::env::{ManualClock, Rng};
    use wellhead_log::{CommitMode, real_disk};
    use wellhead_net::{Endpoint, Peer, Server, ServerOptions, ServiceReply};
    use wellhead_wire::headers::{decode_response, encode_request};
    use wellhead_wire::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};

    const ANY_PORT: (&str, &str) = ("listeners", "127.0.0.1:0");

    /// Restarts an unsecured member that has missed the first ACL, dispatches an anonymous request,
    /// and calls `then`. The controller cannot find the node's new port until it starts.
    fn request_after_restart(then: impl FnOnce(&Arc<Node>, &ManualClock)) -> Code {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let controller = Broker::start(&dirs[0], [ANY_PORT]).unwrap();
        let (seed, token) =
            (controller.bootstrap_servers(), Broker::cluster_token(dirs[0].path()).unwrap());
        let properties = [
            ANY_PORT,
            ("node.id", "2"),
            ("wellhead.join", &seed),
            ("wellhead.cluster.token", &token),
        ];
        Broker::start(&dirs[1], properties).unwrap().close().unwrap();

        let acl = Acl {
            kind: Kind::Cluster,
            name: CLUSTER.into(),
            pattern: Pattern::Literal,
            principal: "User:admin".into(),
            host: "*".into(),
            operation: Operation::All,
            permission: Permission::Allow,
        };
        let (runtime, clock) = (controller.node().runtime.clone(), Arc::new(ManualClock::at(1)));
        let created = controller.node().command(|image, rng| image.create_acls(vec![Ok(acl)], rng));
        runtime.block_on(created).unwrap().remove(0).unwrap();

        let env = Env {
            process: None,
            disk: real_disk(),
            clock: clock.clone(),
            rng: Rng::seeded(1),
            runtime: runtime.clone(),
            blocking: Blocking::Threads,
            commit: CommitMode::Thread,
            open_files: 1024,
            dial: Arc::new(TcpDialer),
            tier: None,
        };
        let node = Node::open(dirs[1].path(), Config::read(properties).unwrap(), env).unwrap();
        let service = Arc::new(NodeService(node.clone()));
        let server = Server::new(service, ServerOptions::default(), runtime.clone());
        let address = server.listen_tcp_as(0, SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let endpoint = AdvertisedEndpoint::of(0, &node.config.listeners[0], address);

        runtime.block_on(async {
            node.listens("restarted", vec![endpoint]).await.unwrap();
            assert!(!node.membership.starting() && !node.metadata.has_acls());
            let peer = Arc::new(Peer::new(1, Endpoint::Tcp(address), Endpoint::Tcp(address), 0));
            let request = encode_request(&ListConfigResourcesRequest::default(), 1, 1, None);
            let mut reply = crate::api::dispatch(&node, &peer, request.unwrap().into());
            then(&node, &clock);

            let decidable = async {
                while !node.can_decide_access() {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            };
            tokio::time::timeout(Duration::from_secs(120), decidable).await.unwrap();
            while let ServiceReply::Exclusive(next) = reply {
                reply = next.await;
            }
            let ServiceReply::Now(frame) = reply else { panic!("no response") };

            node.begin_stop();
            server.stop(Duration::ZERO).await;
            node.close(&[]).await.unwrap();
            let response =
                decode_response::<ListConfigResourcesResponse>(&frame.into_bytes().unwrap(), 1);
            Code(response.unwrap().1.error_code)
        })
    }

    #[test]
    fn a_restarted_node_enforces_a_first_acl_that_it_missed() {
        let code = request_after_restart(|node, _| node.cluster().unwrap().start());
        assert_eq!(code, Code::CLUSTER_AUTHORIZATION_FAILED);
    }

    #[test]
    fn an_unsecured_node_without_a_controller_serves_after_two_seconds() {
        assert_eq!(request_after_restart(|_, clock| clock.advance(2_000)), Code::NONE);
    }
}
