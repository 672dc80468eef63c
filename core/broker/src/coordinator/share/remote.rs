//! Sends a [`StateRequest`] to another node, as one of Kafka's share state APIs.

use super::StateResult;
use crate::cluster::Cluster;
use crate::inter_broker::links::Lane;
use std::time::Duration;
use wellhead_base::Code;
use wellhead_state::share::{SharePartitionKey, ShareState, StateRequest};
use wellhead_wire::Request;
use wellhead_wire::messages::{
    delete_share_group_state_request as delete, initialize_share_group_state_request as init,
    read_share_group_state_request as read, write_share_group_state_request as write,
};

pub(super) struct Coordinator<'a> {
    pub cluster: &'a Cluster,
    pub node: i32,
    pub lane: Lane,
    pub timeout: Duration,
}

impl Coordinator<'_> {
    pub async fn call(&self, key: &SharePartitionKey, request: &StateRequest) -> StateResult {
        /// The APIs share their structure, but no types. Yields the successful partition result.
        macro_rules! exchange {
            ($api:ident::{$request:ident, $topic:ident}, $version:expr, $data:expr) => {{
                let topics = vec![$api::$topic { topic_id: key.topic, partitions: vec![$data] }];
                let request = $api::$request { group_id: key.group.to_string(), topics };
                let topic = self.send(&request, $version).await?.results.pop();
                match topic.and_then(|mut topic| topic.partitions.pop()) {
                    Some(result) if result.error_code == 0 => result,
                    Some(result) => return Err(Code(result.error_code)),
                    None => return Err(Code::UNKNOWN_SERVER_ERROR),
                }
            }};
        }
        let partition = key.partition;
        match *request {
            StateRequest::Initialize { state_epoch, start_offset } => {
                let data = init::PartitionData { partition, state_epoch, start_offset };
                exchange!(init::{InitializeShareGroupStateRequest, InitializeStateData}, 0, data);
            }
            StateRequest::Read { leader_epoch } => {
                let data = read::PartitionData { partition, leader_epoch };
                let result = exchange!(read::{ReadShareGroupStateRequest, ReadStateData}, 0, data);
                return ShareState::try_from(result).map_err(|e| e.code);
            }
            StateRequest::Write(ref update) => {
                let data = write::PartitionData { partition, ..update.into() };
                exchange!(write::{WriteShareGroupStateRequest, WriteStateData}, 1, data);
            }
            StateRequest::Delete => {
                let data = delete::PartitionData { partition };
                exchange!(delete::{DeleteShareGroupStateRequest, DeleteStateData}, 0, data);
            }
        }
        Ok(ShareState::default())
    }

    async fn send<R: Request>(&self, request: &R, version: i16) -> Result<R::Response, Code> {
        let to = self.cluster.address_of(self.node).ok_or(Code::COORDINATOR_NOT_AVAILABLE)?;
        let sent = self.cluster.links.request(&to, self.lane, request, version, self.timeout);
        sent.await.map_err(|e| {
            tracing::debug!("{} failed: {e}", R::NAME);
            Code::COORDINATOR_NOT_AVAILABLE
        })
    }
}
