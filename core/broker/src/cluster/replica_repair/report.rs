//! The message in which a node reports its replicas, and the controller's handler for it. JSON,
//! like the other rare messages between nodes.
use crate::cluster::Cluster;
use crate::inter_broker::links::{Lane, RpcKind};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::TopicId;
use wellhead_state::controller::{DamageReport, LogReport};

const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    pub broker_epoch: i64,
    pub damaged: Vec<Damaged>,
    pub logs: Vec<Log>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Damaged(#[serde(with = "DamageFields")] pub DamageReport);

#[derive(Serialize, Deserialize)]
pub(super) struct Log(#[serde(with = "LogFields")] pub LogReport);

#[derive(Serialize, Deserialize)]
pub(super) struct Response {
    /// For each damaged replica: it may truncate once the node has applied `metadata_offset`.
    pub released: Vec<bool>,
    pub metadata_offset: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TopicId")]
struct IdBytes([u8; 16]);

#[derive(Serialize, Deserialize)]
#[serde(remote = "DamageReport")]
struct DamageFields {
    #[serde(with = "IdBytes")]
    topic: TopicId,
    partition: i32,
    readable: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "LogReport")]
struct LogFields {
    #[serde(with = "IdBytes")]
    topic: TopicId,
    partition: i32,
    leader_epoch: i32,
    end: i64,
    high_watermark: i64,
    epochs: Vec<(i32, i64)>,
    verified: bool,
    damaged: bool,
}

impl Report {
    pub async fn send(&self, cluster: &Cluster) -> Result<Response, String> {
        let controller = cluster.controller().ok_or("there is no controller")?;
        let request = serde_json::to_vec(self).map_err(|e| e.to_string())?.into();
        let sent = cluster.links.send_internal(
            RpcKind::ReplicaReport,
            &controller,
            Lane::Control,
            request,
            TIMEOUT,
        );
        serde_json::from_slice(&sent.await.map_err(|e| e.to_string())?)
            .map_err(|e| e.to_string())?
    }
}

impl Cluster {
    pub(crate) async fn receive_report(self: Arc<Self>, from: i32, message: Bytes) -> Bytes {
        serde_json::to_vec(&self.decide_report(from, &message).await).unwrap_or_default().into()
    }

    async fn decide_report(
        self: &Arc<Self>,
        from: i32,
        message: &[u8],
    ) -> Result<Response, String> {
        let report: Report = serde_json::from_slice(message).map_err(|e| e.to_string())?;
        let damaged: Vec<_> = report.damaged.into_iter().map(|d| d.0).collect();
        let logs = report.logs.into_iter().map(|l| l.0).collect();
        let sender = (from, report.broker_epoch);
        let decided = self
            .decide(move |c, at, image, _| c.report_replicas(at, image, sender, &damaged, logs));
        let done = decided.await.and_then(|r| r).map_err(|e| e.to_string())?;
        for warning in done.warnings {
            tracing::warn!("{warning}");
        }
        Ok(Response { released: done.released, metadata_offset: self.applied() })
    }
}
