//! Finds the readers of a topic that are not in the catalog, and that an edit cannot rebuild.

use super::node::{Node, REQUEST_TIMEOUT};
use super::session::Session;
use crate::catalog::PREFIX;
use crate::edit::impact::Impact;
use crate::edit::obstacle::Refusal;
use crate::protocol::try_again;
use std::collections::BTreeSet;
use wellhead_base::{Code, Result};
use wellhead_broker::extension::{Identity, Kind, Operation};
use wellhead_client::Admin;
use wellhead_client::admin::GroupListing;
use wellhead_streams::run::admin::Applications;

const NAMES_MAX: usize = 5;
/// A streams application has its offsets in this topic too, where they do not expire.
pub(super) const COMMITS_SUFFIX: &str = "-streams-commits";

/// Refuses an unasked refill of a topic with such readers. Returns a warning for a requested one.
pub fn check_refill(session: &Session<'_>, writers: &[&Impact]) -> Result<Option<String>, Refusal> {
    let Some(topic) = &writers[0].topic else { return Ok(None) };
    let groups = groups_of(session.node, topic)?;
    if groups.is_empty() {
        return Ok(None);
    }
    let is_visible = |group: &&String| {
        session.node.host.permits(session.caller, Operation::Describe, Kind::Group, group)
    };
    let mut names: Vec<_> = groups.iter().filter(is_visible).take(NAMES_MAX).cloned().collect();
    if names.len() < groups.len() {
        names.push(format!("{} not shown", groups.len() - names.len()));
    }
    let (name, names) = (&writers[0].object.name, names.join(", "));
    let reset = "reset those that keep totals, with `wellhead streams reset`";
    if writers.iter().any(|writer| writer.object.edit.backfill == Some(true)) {
        return Ok(Some(format!(
            "the groups that read {topic} ({names}) get its rows twice: {reset}"
        )));
    }
    Err(writers[0].refusal(format!(
        "the groups that read {topic} ({names}) would get its rows twice. To accept that, define \
         {name} WITH (backfill = true), and then {reset}"
    )))
}

pub fn groups_of(node: &Node, topic: &str) -> Result<BTreeSet<String>> {
    let client = node.admin(&Identity::node())?;
    let (groups, errors) = client.admin.list_groups(&[], &[], REQUEST_TIMEOUT)?;
    if let Some(e) = errors.first() {
        return Err(try_again(format!("cannot list the readers of {topic}: {}", e.message())));
    }
    let mut found = BTreeSet::new();
    let mut record = |group: &str, reads: Result<bool>| match reads {
        Err(e) if e.code == Code::GROUP_ID_NOT_FOUND => Ok(()),
        reads => reads.map(|reads| found.extend(reads.then(|| group.to_owned()))),
    };
    for group in groups.iter().filter(|group| !group.group_id.starts_with(PREFIX)) {
        record(&group.group_id, reads(&client.admin, group, topic))?;
    }
    let topics = client.admin.metadata(None, REQUEST_TIMEOUT)?.topics;
    for name in topics.iter().filter_map(|topic| topic.name.strip_suffix(COMMITS_SUFFIX)) {
        if !name.starts_with(PREFIX) && groups.iter().all(|group| group.group_id != name) {
            let applications = Applications::new(&client.access.properties(), REQUEST_TIMEOUT)?;
            let inputs = applications.describe(name).map(|application| application.inputs);
            record(name, inputs.map(|inputs| inputs.iter().any(|input| input.topic == topic)))?;
        }
    }
    Ok(found)
}

/// Whether the group has offsets in the topic, or a member that has yet to commit them.
fn reads(admin: &Admin, group: &GroupListing, topic: &str) -> Result<bool> {
    let id = &group.group_id;
    if group.group_type == "share" {
        let offsets = admin.list_share_group_offsets(id, REQUEST_TIMEOUT)?;
        return Ok(offsets.iter().any(|offset| *offset.partition.topic == *topic));
    }
    let offsets = admin.list_group_offsets(id, None, false, REQUEST_TIMEOUT)?;
    if offsets.iter().any(|offset| *offset.topic == *topic) {
        return Ok(true);
    }
    let described = admin.describe_groups(&[id], REQUEST_TIMEOUT)?.pop();
    let members = described.map_or(Ok(Vec::new()), |(_, group)| group.map(|g| g.members))?;
    Ok(members.iter().flat_map(|member| &member.assignment).any(|tp| *tp.topic == *topic))
}
