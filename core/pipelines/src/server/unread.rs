//! Tells retention how far the stored queries, sinks and streams programs have read their input.
//!
//! A program is known by its commit topic, so a reset, which deletes that, releases its input.

use super::node::{Node, PrincipalAdmin};
use super::readers::COMMITS_SUFFIX;
use crate::catalog::{Job, Object, PREFIX};
use crate::protocol::{QueryState, Status};
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_broker::extension::{FirstUnread, Identity};
use wellhead_client::Admin;
use wellhead_streams::run::admin::Applications;

/// Retention of all topics waits for this, and so does the node's shutdown.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);

/// The next offset to read, by topic and partition. A partition that its topic lacks is unread.
type Positions = BTreeMap<String, BTreeMap<i32, i64>>;

/// Lowers each offset to the position of the partition's slowest reader.
pub fn lower(node: &Node, offsets: &mut FirstUnread) -> Result<()> {
    let synced = node.sync(None)?;
    let mut jobs: Vec<_> = synced.catalog.jobs().collect();
    jobs.retain(|(_, job)| job.reads.iter().any(|topic| offsets.contains_key(topic)));
    let topics = node.host.topics_with_prefix("");
    let applications = topics.iter().filter_map(|topic| topic.strip_suffix(COMMITS_SUFFIX));
    let is_adopted = |name: &str| synced.catalog.all().any(|o| o.adopted() == Some(name));
    let programs: Vec<_> =
        applications.filter(|name| !name.starts_with(PREFIX) && !is_adopted(name)).collect();
    if jobs.is_empty() && programs.is_empty() {
        return Ok(());
    }

    let (client, mut readers) = (node.admin(&Identity::node())?, Vec::new());
    for (object, job) in jobs {
        let status = synced.statuses.get(&object.id).cloned().unwrap_or_default();
        readers.push(job_positions(&client.admin, object, job, &status)?);
    }
    for program in programs {
        readers.push(program_positions(&client, program)?);
    }
    for (topic, positions) in readers.iter().flatten() {
        for (partition, first) in offsets.get_mut(topic).into_iter().flatten() {
            *first = positions.get(partition).copied().unwrap_or(0).min(*first);
        }
    }
    Ok(())
}

fn job_positions(admin: &Admin, object: &Object, job: &Job, status: &Status) -> Result<Positions> {
    if object.is_sink() {
        // A sink's offsets are in its target, so only a sink that reads them can tell them.
        let is_active = matches!(status.state, QueryState::Running | QueryState::Waiting);
        let offsets = status.offsets.iter().filter(|_| is_active).map(|(p, offset)| (*p, *offset));
        return Ok(job.reads.iter().map(|t| (t.clone(), offsets.clone().collect())).collect());
    }
    let mut positions = group_positions(admin, &object.application())?;
    positions.retain(|topic, _| job.reads.contains(topic));
    // A query commits no offsets for a global table.
    if status.state != QueryState::Running || status.is_behind {
        job.reads.iter().for_each(|topic| _ = positions.entry(topic.clone()).or_default());
    }
    Ok(positions)
}

fn program_positions(client: &PrincipalAdmin, application: &str) -> Result<Positions> {
    let mut positions = group_positions(&client.admin, application)?;
    // The offsets of a stopped program expire as early as its input would.
    if positions.is_empty() {
        // A reset may delete the commit topic during the read.
        let applications = Applications::new(&client.access.properties(), OFFSETS_TIMEOUT)?
            .with_stall_timeout(OFFSETS_TIMEOUT);
        positions = match applications.recorded_offsets(application) {
            // Such a program cannot start either until it is reset.
            Err(e) if e.code == Code::BAD_MSG => Positions::new(),
            recorded => recorded?,
        };
    }
    positions.retain(|topic, _| !(topic.starts_with(application) && topic.ends_with("-changelog")));
    Ok(positions)
}

fn group_positions(admin: &Admin, group: &str) -> Result<Positions> {
    let mut positions = Positions::new();
    for at in admin.list_group_offsets(group, None, false, OFFSETS_TIMEOUT)? {
        if at.offset >= 0 {
            positions.entry(at.topic.to_string()).or_default().insert(at.partition, at.offset);
        }
    }
    Ok(positions)
}
