//! Decommissioning and the wanted state of a Wellhead cluster. Kafka has no API for them, so they
//! travel as the configs of a broker resource named `wellhead`.

use super::Admin;
use super::call::{AdminCall, outcome};
use super::reassignments::describe_quorum;
use crate::cluster::Target;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;
use wellhead_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use wellhead_wire::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

const RESOURCE_TYPE: i8 = super::ResourceType::Broker as i8;
const RESOURCE_NAME: &str = "wellhead";

/// The state on which the controller of a Wellhead cluster converges.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WantedState {
    /// Every registered node, up or down, with its rack.
    pub nodes: BTreeMap<i32, Option<String>>,
    pub decommissioning: BTreeSet<i32>,
    /// The replication factors of partitions that wait for a node to get a replica back.
    pub replication_factors: HashMap<(TopicId, i32), usize>,
}

impl Admin {
    /// The cluster's wanted state. None if it keeps none: a single node, a cluster under Apache
    /// Kafka's controllers, or one that is not fully upgraded.
    pub fn wanted_state(&self, timeout: Duration) -> Result<Option<WantedState>> {
        let described = self.run("describing the wanted state", timeout, |mut call| async move {
            call.retry(|call| async move {
                let request = |_| DescribeConfigsRequest {
                    resources: vec![DescribeConfigsResource {
                        resource_type: RESOURCE_TYPE,
                        resource_name: RESOURCE_NAME.to_owned(),
                        configuration_keys: None,
                    }],
                    ..DescribeConfigsRequest::default()
                };
                let mut response = call.request(controller(&call).await?, request).await?;
                let result = response.results.pop().ok_or_else(empty_response)?;
                outcome(result.error_code, result.error_message)?;
                let mut state = WantedState::default();
                for entry in result.configs {
                    state.read_entry(&entry.name, entry.value.unwrap_or_default());
                }
                Ok(state)
            })
            .await
        });
        match described {
            Err(e) if matches!(e.code, Code::INVALID_REQUEST | Code::UNSUPPORTED_FEATURE) => {
                Ok(None)
            }
            other => other.map(|state| (!state.nodes.is_empty()).then_some(state)),
        }
    }

    /// Starts or cancels the decommissioning of a node, which may be down. The controller moves its
    /// replicas to other nodes; [`Self::unregister_broker`] ends the state.
    pub fn set_decommissioning(&self, node: i32, on: bool, timeout: Duration) -> Result<()> {
        self.run("decommissioning a node", timeout, move |mut call| async move {
            call.retry(|call| async move {
                let request = |_| IncrementalAlterConfigsRequest {
                    resources: vec![AlterConfigsResource {
                        resource_type: RESOURCE_TYPE,
                        resource_name: RESOURCE_NAME.to_owned(),
                        configs: vec![AlterableConfig {
                            name: format!("node/{node}/decommissioning"),
                            config_operation: super::AlterOp::Set as i8,
                            value: Some(on.to_string()),
                        }],
                    }],
                    validate_only: false,
                };
                let mut response = call.request(controller(&call).await?, request).await?;
                let result = response.responses.pop().ok_or_else(empty_response)?;
                outcome(result.error_code, result.error_message)
            })
            .await
        })
    }
}

impl WantedState {
    /// None for an entry that this version does not know.
    fn read_entry(&mut self, key: &str, value: String) -> Option<()> {
        match key.split('/').collect::<Vec<_>>()[..] {
            ["node", id, "decommissioning"] => {
                let id = id.parse().ok()?;
                self.nodes.entry(id).or_default();
                self.decommissioning.extend((value == "true").then_some(id));
            }
            ["node", id, "rack"] => drop(self.nodes.insert(id.parse().ok()?, Some(value))),
            ["topic", id, partition, "replication.factor"] => {
                let key = (TopicId::parse(id)?, partition.parse().ok()?);
                self.replication_factors.insert(key, value.parse().ok()?);
            }
            _ => return None,
        }
        Some(())
    }
}

/// The quorum's leader. Metadata from an Apache Kafka broker names a random broker as controller.
async fn controller(call: &AdminCall) -> Result<Target> {
    let leader = describe_quorum(call).await?.leader_id;
    Ok(call.cluster.broker(leader).map_or(Target::Any, |_| Target::Node(leader)))
}

fn empty_response() -> Error {
    Error::new(Code::BAD_MSG, "the broker's response lacks the requested resource")
}
