//! Prepares a directory for a broker under Apache Kafka's controllers. An empty one adopts their
//! cluster id.

use super::CONTROLLERS;
use crate::config::Config;
use crate::inter_broker::links::{ConnectionPool, Lane, NodeAddress};
use crate::storage::identity::data_format;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};
use wellhead_base::env::Disk;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Address;
use wellhead_net::task::Task;
use wellhead_wire::messages::DescribeClusterRequest;

/// Lets brokers and controllers start at the same time.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(250);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const CONTROLLER_ENDPOINT_TYPE: i8 = 2;

/// Before the node opens its directory, whose properties are `meta`. Blocks.
pub(crate) fn prepare(
    dir: &Path,
    meta: &BTreeMap<String, String>,
    disk: &dyn Disk,
    config: &mut Config,
    runtime: &Handle,
) -> Result<()> {
    let reject = |reason: String| Err(Error::invalid_arg(reason));
    if !config.seeds.is_empty() {
        return reject(format!(
            "{CONTROLLERS} and wellhead.join are mutually exclusive: set only one"
        ));
    }
    if config.given("node.id").is_none() {
        return reject(format!(
            "{CONTROLLERS} needs a node.id that is unique in that cluster: Apache Kafka does \
             not assign one"
        ));
    }

    if data_format(dir, meta)?.member {
        if dir.join("cluster.secret").exists() {
            return reject(format!(
                "the data directory {} belongs to a cluster of Wellhead's own controllers",
                dir.display()
            ));
        }
        return Ok(());
    }

    if meta.contains_key("cluster.id")
        || disk.read_dir(dir).is_ok_and(|all| all.iter().any(|(_, is_dir)| *is_dir))
    {
        return reject(format!(
            "the data directory {} has topics or an identity of its own: choose an empty one",
            dir.display()
        ));
    }

    let at = config.kafka_controllers.clone();
    let (done, wait) = std::sync::mpsc::sync_channel(1);
    Task::spawn_on(runtime, async move {
        let _ = done.send(cluster_id(&at).await);
    });
    config.joining_cluster_id =
        Some(wait.recv().map_err(|_| Error::new(Code::FAIL, "the runtime has shut down"))??);
    Ok(())
}

async fn cluster_id(controllers: &[Address]) -> Result<String> {
    let links = ConnectionPool::to_kafka()?;
    let request = DescribeClusterRequest {
        endpoint_type: CONTROLLER_ENDPOINT_TYPE,
        ..DescribeClusterRequest::default()
    };
    let until = Instant::now() + RETRY_TIMEOUT;
    loop {
        let mut reason = String::new();
        for address in controllers {
            // A placeholder id.
            let target = NodeAddress { node: -2, addresses: vec![address.clone()] };
            match links.request(&target, Lane::Control, &request, 1, REQUEST_TIMEOUT).await {
                Ok(response) if response.error_code == 0 && !response.cluster_id.is_empty() => {
                    return Ok(response.cluster_id);
                }
                Ok(response) => {
                    reason = format!(
                        "{address}: {}",
                        response
                            .error_message
                            .unwrap_or_else(|| Code(response.error_code).to_string())
                    );
                }
                Err(e) => reason = e.to_string(),
            }
            links.forget(target.node);
        }
        if Instant::now() >= until {
            return Err(Error::new(
                Code::TRANSPORT,
                format!("cannot get the cluster id from any controller in {CONTROLLERS}: {reason}"),
            ));
        }
        sleep(RETRY_BACKOFF).await;
    }
}
