//! Keeps this node from running beside one of a release before 0.5.
//!
//! A registration shows only what a node last ran, and a killed node stays unfenced for a session.
//! So this node asks the process at that address, and shuts down only if it is an older one.
//!
//! Under Apache Kafka's controllers, no node reports `wellhead.version`. There, a starting node
//! stays fenced until the older ones are.

use super::Cluster;
use crate::inter_broker::links::{Lane, NodeAddress};
use crate::local::LocalNode;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_state::image::{BASE_LEVEL, WELLHEAD_VERSION};
use wellhead_wire::messages::ApiVersionsRequest;

/// Short, because it delays the next heartbeat.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
/// The first version whose response has the features.
const API_VERSIONS: i16 = 3;

/// Fails if this node must not send its next heartbeat.
pub(super) async fn check(local: &LocalNode, cluster: &Cluster, is_fenced: bool) -> Result<()> {
    let (older, is_under_kafka) = {
        let image = local.metadata.image();
        let others = image.nodes().filter(|b| b.id != cluster.node_id && !b.fenced);
        let older = others.filter(|b| b.is_older_release()).map(NodeAddress::of_broker);
        (older.collect::<Vec<_>>(), image.has_kraft_registrations())
    };

    for peer in older {
        if is_under_kafka && is_fenced {
            return Err(refusal(cluster.node_id, peer.node));
        }
        if !is_under_kafka && answers_as_older(cluster, &peer).await {
            local.fail(refusal(cluster.node_id, peer.node));
            return Err(refusal(cluster.node_id, peer.node));
        }
    }
    Ok(())
}

async fn answers_as_older(cluster: &Cluster, peer: &NodeAddress) -> bool {
    let request = ApiVersionsRequest {
        client_software_name: "wellhead".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
    };
    let response =
        cluster.links.request(peer, Lane::Pings, &request, API_VERSIONS, REQUEST_TIMEOUT);
    response.await.is_ok_and(|response| {
        let mut features = response.supported_features.iter();
        response.error_code == 0
            && !features.any(|f| f.name == WELLHEAD_VERSION.0 && f.max_version >= BASE_LEVEL)
    })
}

fn refusal(own: i32, older: i32) -> Error {
    let why = format!(
        "node {own} cannot run beside node {older}, which runs a release before 0.5. Stop all \
         nodes of the cluster, and then start them all with this release \
         (docs/guides/upgrading.md)"
    );
    Error::new(Code::UNSUPPORTED_VERSION, why)
}
