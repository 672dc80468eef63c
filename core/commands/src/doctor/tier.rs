//! Checks that tiered partitions reach their bucket.

use super::report::Findings;
use crate::tier_health::{Finding, TierHealth};
use std::time::Duration;
use wellhead::{Admin, Metadata};
use wellhead_broker::restore::Request;

const ABOUT: &str = "tiered storage";
/// The controller reads the stored queries from the bucket, which may hang.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(5);

pub fn check(found: &mut Findings, admin: &Admin, metadata: &Metadata, timeout: Duration) {
    let Some(health) = TierHealth::fetch(admin, metadata, timeout) else { return };
    let findings = health.findings();
    if findings.is_empty() {
        found.ok(ABOUT, "no upload is late");
    }
    for Finding { is_failure, what, advice } in findings {
        let report = if is_failure { Findings::problem } else { Findings::warning };
        report(found, ABOUT, format!("it {what}"), advice);
    }

    // A failing bucket is reported above, and an earlier release does not know the request.
    for sentence in untiered_needs(admin, timeout).unwrap_or_default() {
        let advice = "A restore would create them empty. Set remote.storage.enable=true on them, \
                      or remove log.remote.storage.enable=false from the cluster.";
        found.warning(ABOUT, sentence.trim_end_matches('.').replacen("Not", "not", 1), advice);
    }
}

fn untiered_needs(admin: &Admin, timeout: Duration) -> Option<Vec<String>> {
    let request = serde_json::to_vec(&Request::Untiered).ok()?;
    serde_json::from_slice(&admin.tier_request(None, &request, timeout.min(BUCKET_TIMEOUT)).ok()?)
        .ok()
}
