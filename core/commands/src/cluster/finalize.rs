//! `wellhead cluster finalize`: completes an upgrade by raising `wellhead.version`.

use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure};
use crate::output::Out;
use serde_json::json;
use wellhead::Admin;

pub const FEATURE: &str = "wellhead.version";

pub fn run(cluster: &Cluster, admin: &Admin, out: &mut Out) -> CommandResult {
    let levels = admin.feature_levels(FEATURE, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    let Some((level, newest)) = levels else {
        return Err(Failure::new(format!("The controller does not support {FEATURE}"))
            .hint("Upgrade all nodes first. Apache Kafka's controllers need no finalization."));
    };
    if newest < wellhead_broker::WELLHEAD_VERSION.1 {
        let why = format!("The controller runs an earlier release, which has only level {newest}");
        return Err(Failure::new(why).hint("Upgrade all nodes first."));
    }

    admin.upgrade_feature(FEATURE, newest, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    if out.json {
        out.value(&json!({ "wellhead_version": newest, "previous": level }))
    } else if level == newest {
        out.line(&format!("{FEATURE} is already {level}."))
    } else {
        out.line(&format!("Raised {FEATURE} from {level} to {newest}."))
    }
}

/// The line of `wellhead cluster status`.
pub fn describe((level, newest): (i16, i16), nodes: usize) -> String {
    if level == newest {
        format!("{FEATURE} is {level}.")
    } else if nodes == 1 {
        format!("{FEATURE} is {level}. A single node has all features without finalization.")
    } else {
        format!(
            "{FEATURE} is {level}. When all nodes are upgraded, `wellhead cluster finalize` raises \
             it to {newest}, which prevents a rollback."
        )
    }
}
