//! Finds queries that releases up to 0.3.0 started. They left no record but their group, which for
//! an INSERT does not even name the target.

use crate::LOCAL_PREFIX as PREFIX;
use crate::identity::local::{Candidate, Resolver, is_denied};
use crate::identity::plan_topics::{sink, sources};
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_streams::plan::Plan;

impl Resolver<'_> {
    /// The unrecorded applications that may have run the statement of this plan.
    pub(crate) fn legacy_candidates(&self, plan: &Plan, creates: bool) -> Result<Vec<Candidate>> {
        let (target, sources, timeout) = (sink(plan), sources(plan), self.cluster.timeout);
        let is_stateful = plan.check()?.nodes.iter().any(|node| node.store.is_some());
        let (mut groups, errors) = self.cluster.admin.list_groups(&[], &[], timeout)?;
        errors.into_iter().next().map_or(Ok(()), Err)?;
        groups
            .retain(|g| g.group_id.starts_with(PREFIX) && !self.records.contains_key(&g.group_id));

        let mut candidates = Vec::new();
        for group in groups {
            let application = group.group_id;
            let offsets =
                match self.cluster.admin.list_group_offsets(&application, None, false, timeout) {
                    Err(e) if is_denied(&e) => continue,
                    offsets => offsets?,
                };

            let topics: BTreeSet<String> = offsets.iter().map(|o| o.topic.to_string()).collect();
            let read: BTreeSet<String> =
                topics.iter().filter(|t| !t.starts_with(&application)).cloned().collect();
            let metadata = |name: &str| {
                let texts = offsets.iter().filter_map(|o| o.metadata.as_deref());
                texts.flat_map(|text| text.split(' ')).find_map(|entry| entry.strip_prefix(name))
            };
            let target_id = self.topic_ids.get(&target).filter(|_| creates);
            if read.is_empty()
                || !read.is_subset(&sources)
                || metadata("into=") != target_id.map(String::as_str)
            {
                continue;
            }

            let topology = self.describe(&application)?.and_then(|found| found.topology);
            if topology.as_ref().is_some_and(|text| !text.contains(&format!(" sink {target} "))) {
                continue;
            }

            // The planner has changed since 0.2.0, whose commits have no first offset.
            let is_replanned = topology.is_none() && metadata("from=").is_none();
            // Many queries read the same topic, but few join or aggregate the same ones.
            let is_specific = creates || is_stateful && topics.len() > 1 && read == sources;
            let is_likely = is_replanned && is_specific && group.state == "Empty";
            let conflicts = creates || is_replanned && is_specific;
            candidates.push(Candidate { application, is_likely, conflicts });
        }
        Ok(candidates)
    }
}
