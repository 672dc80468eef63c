//! The health of tiered storage, which `cluster status` and `doctor` collect from all nodes.

use serde_json::{Value, json};
use std::time::Duration;
use wellhead::{Admin, Metadata};
use wellhead_broker::restore::{NodeHealth, PointStatus, Request};

/// How long an upload may take after its interval.
const DELAY_MAX_MS: i64 = 60_000;
/// Bounds the request to each node, which may be frozen.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// By node id. A node that has not responded has none.
pub struct TierHealth(Vec<(i32, Option<NodeHealth>)>);

pub struct Finding {
    /// Otherwise it may be intended, or pass by itself.
    pub is_failure: bool,
    pub what: String,
    pub advice: &'static str,
}

impl TierHealth {
    /// None if the cluster has no tiered storage, or does not describe it to this user.
    pub fn fetch(admin: &Admin, metadata: &Metadata, timeout: Duration) -> Option<TierHealth> {
        let request = serde_json::to_vec(&Request::Health).ok()?;
        let ask = |node| {
            let response = admin.tier_request(node, &request, timeout.min(NODE_TIMEOUT)).ok()?;
            serde_json::from_slice::<NodeHealth>(&response).ok()
        };
        ask(None).filter(|health| health.is_used)?;
        Some(TierHealth(metadata.brokers.iter().map(|b| (b.id, ask(Some(b.id)))).collect()))
    }

    /// Empty if all is well.
    pub fn findings(&self) -> Vec<Finding> {
        let mut found = Vec::new();
        let mut add = |is_failure, what: &str, nodes: Vec<i32>, advice| {
            if !nodes.is_empty() {
                let what = format!("{what} on node {}", crate::output::some_of(nodes));
                found.push(Finding { is_failure, what, advice });
            }
        };
        add(true, "cannot use its bucket", self.failing(), "The node's log names the cause.");
        add(
            false,
            "is read-only",
            self.read_only(),
            "Nothing is uploaded. Unless this is a copy, run `wellhead cluster claim`.",
        );
        add(
            false,
            &format!("is {} s late with its uploads", self.upload_delay_ms() / 1000),
            self.nodes(|health| !health.is_read_only && health.upload_delay_ms > DELAY_MAX_MS),
            "A slow bucket or an open transaction can cause that.",
        );
        add(
            false,
            "cannot delete objects",
            self.nodes(|health| health.cannot_delete),
            "The bucket keeps growing. Give the connection the permission to delete.",
        );
        add(
            false,
            "cannot remove erased events from old versions of objects",
            self.nodes(|health| health.keeps_versions),
            "Check for Object Lock, and for the permission s3:DeleteObjectVersion.",
        );
        add(false, "has not reported its state", self.silent(), "The node may be overloaded.");

        if let Some(point) = self.point().filter(|point| point.delay_ms > DELAY_MAX_MS) {
            let (seconds, obstacle) = (point.delay_ms / 1000, point.obstacle.as_deref());
            let cause = obstacle.map_or_default(|obstacle| format!(": {obstacle}"));
            let what = format!("is {seconds} s late with its restore point{cause}");
            found.push(Finding {
                is_failure: false,
                what,
                advice: "A restore would repeat more work.",
            });
        }
        found
    }

    /// None without a point, or without the controller's response.
    pub fn point_age_ms(&self) -> Option<i64> {
        self.point()?.age_ms
    }

    fn point(&self) -> Option<&PointStatus> {
        self.0.iter().find_map(|(_, health)| health.as_ref()?.point.as_ref())
    }

    pub fn to_json(&self) -> Value {
        json!({
            "failing_nodes": self.failing(),
            "read_only_nodes": self.read_only(),
            "unresponsive_nodes": self.silent(),
            "upload_delay_ms": self.upload_delay_ms(),
            "restore_point_age_ms": self.point_age_ms(),
        })
    }

    fn failing(&self) -> Vec<i32> {
        self.nodes(|health| health.is_setup_failing || health.failing_partitions > 0)
    }

    fn read_only(&self) -> Vec<i32> {
        self.nodes(|health| health.is_read_only)
    }

    fn silent(&self) -> Vec<i32> {
        self.0.iter().filter(|(_, health)| health.is_none()).map(|(id, _)| *id).collect()
    }

    fn upload_delay_ms(&self) -> i64 {
        let known = self.0.iter().filter_map(|(_, health)| health.as_ref());
        known.map(|health| health.upload_delay_ms).max().unwrap_or(0)
    }

    fn nodes(&self, is_selected: fn(&NodeHealth) -> bool) -> Vec<i32> {
        let selected = self.0.iter().filter(|(_, health)| health.as_ref().is_some_and(is_selected));
        selected.map(|(id, _)| *id).collect()
    }
}
