//! How a node becomes a broker under Apache Kafka's controllers: an empty directory takes on the
//! cluster's id, which they tell. Owns: what is refused. Does not own: the registration
//! (`cluster::life`), the metadata (`observer`).

use super::CONTROLLERS;
use crate::config::Config;
use crate::contact::links::{Lane, Links, Place};
use crate::identity::{MEMBER_FORMAT, data_format};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};
use wellhead_base::env::Disk;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Address;
use wellhead_wire::messages::DescribeClusterRequest;

/// So that all may be started at once.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(250);
const ANSWER: Duration = Duration::from_secs(2);
/// `DescribeClusterRequest.endpoint_type` of who asks a controller.
const OF_CONTROLLERS: i8 = 2;

/// Before the node opens its directory, whose properties are `meta`. Blocks.
pub(crate) fn prepare(
    dir: &Path,
    meta: &BTreeMap<String, String>,
    disk: &dyn Disk,
    config: &mut Config,
    runtime: &Handle,
) -> Result<()> {
    let no = |why: String| Err(Error::invalid_arg(why));
    if !config.join.is_empty() {
        return no(format!(
            "{CONTROLLERS} and wellhead.join are for two different clusters: name one of them"
        ));
    }
    if config.given("node.id").is_none() {
        return no(format!(
            "{CONTROLLERS} needs a node.id that no other node of that cluster has: Apache Kafka \
             gives none"
        ));
    }
    if data_format(dir, meta)? == MEMBER_FORMAT {
        if dir.join("cluster.secret").exists() {
            return no(format!(
                "the data directory {} belongs to a cluster of Wellhead's own controllers",
                dir.display()
            ));
        }
        return Ok(());
    }
    if meta.contains_key("cluster.id")
        || disk.read_dir(dir).is_ok_and(|all| all.iter().any(|(_, is_dir)| *is_dir))
    {
        return no(format!(
            "the data directory {} has topics or an identity of its own: choose an empty one",
            dir.display()
        ));
    }
    let at = config.kafka_controllers.clone();
    let (done, wait) = std::sync::mpsc::sync_channel(1);
    runtime.spawn(async move {
        let _ = done.send(cluster_id(&at).await);
    });
    config.joins =
        Some(wait.recv().map_err(|_| Error::new(Code::FAIL, "the runtime ended meanwhile"))??);
    Ok(())
}

async fn cluster_id(controllers: &[Address]) -> Result<String> {
    let links = Links::to_kafka()?;
    let request = DescribeClusterRequest {
        endpoint_type: OF_CONTROLLERS,
        ..DescribeClusterRequest::default()
    };
    let until = Instant::now() + PATIENCE;
    loop {
        let mut why = String::new();
        for address in controllers {
            // No node has such an id.
            let place = Place { node: -2, addresses: vec![address.clone()] };
            match links.ask(&place, Lane::Control, &request, 1, ANSWER).await {
                Ok(told) if told.error_code == 0 && !told.cluster_id.is_empty() => {
                    return Ok(told.cluster_id);
                }
                Ok(told) => {
                    why = format!(
                        "{address}: {}",
                        told.error_message.unwrap_or_else(|| Code(told.error_code).to_string())
                    );
                }
                Err(e) => why = e.to_string(),
            }
            links.forget(place.node);
        }
        if Instant::now() >= until {
            return Err(Error::new(
                Code::TRANSPORT,
                format!(
                    "none of Apache Kafka's controllers in {CONTROLLERS} tells its cluster: {why}"
                ),
            ));
        }
        sleep(PAUSE).await;
    }
}
