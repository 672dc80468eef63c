//! StreamsGroupHeartbeat.

use super::endpoints::Endpoints;
use super::layout::{Layout, StatusCode};
use super::protocol::{ROLES, TOPOLOGY_RECORD};
use super::{Role, Streams, StreamsGroup, Task, TaskSet, Topology, assignor, task_lists, tasks_of};
use crate::group::classic::MemberClient;
use crate::group::effects::{Effects, Now};
use crate::group::heartbeat::{Context, Heartbeat, require};
use crate::group::manager::GroupMetadataManager;
use crate::image::NewTopic;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::Hasher;
use wellhead_base::fnv::Fnv;
use wellhead_base::limits::TOPIC_NAME_LEN_MAX;
use wellhead_base::{Code, Error};
use wellhead_wire::messages::streams_group_heartbeat_response::{Status, TaskIds};
use wellhead_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use wellhead_wire::records::streams_group_member_metadata_value::{Endpoint, KeyValue};

const CLIENT_TAGS_BYTES_MAX: usize = 16 * 1024;
const CREATION_BACKOFF_MS: i64 = 5_000;
/// Kafka's default interval. Kafka Streams waits two intervals for missing source topics.
const MISSING_SOURCE_INTERVAL_MS: i32 = 5_000;
/// Kafka's defaults. Clients need valid values, although there are no warm-up tasks.
const ACCEPTABLE_RECOVERY_LAG: i32 = 10_000;
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;

/// A request that has passed the checks that need no group.
#[derive(Debug)]
pub struct StreamsHeartbeat {
    request: StreamsGroupHeartbeatRequest,
    client: MemberClient,
    topology: Option<Topology>,
}

#[derive(Debug)]
pub struct StreamsHeartbeatResult {
    pub response: StreamsGroupHeartbeatResponse,
    /// The caller creates these with the member's rights, and passes a failure to
    /// [`GroupMetadataManager::on_streams_topics_failed`].
    pub missing_topics: Vec<NewTopic>,
}

impl StreamsHeartbeat {
    pub fn new(
        mut request: StreamsGroupHeartbeatRequest,
        client: MemberClient,
    ) -> Result<Self, Error> {
        let topology = request.topology.take().map(Topology::from_request).transpose()?;
        let this = Self { request, client, topology };
        let request = &this.request;
        this.identity().validate(&request.group_id)?;
        let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
        let are_uniform = lists.iter().all(|list| list.is_some() == lists[0].is_some());
        require(are_uniform, "The three task lists must all be set or all be null.")?;
        let owned = || lists.into_iter().flatten().flatten();
        require(
            owned().all(|l| l.subtopology_id.len() <= TOPIC_NAME_LEN_MAX),
            "A subtopology id is too long.",
        )?;
        require(
            request.rack_id.as_ref().is_none_or(|r| !r.trim().is_empty()),
            "RackId can't be empty.",
        )?;
        let tags = request.client_tags.iter().flatten().map(|t| t.key.len() + t.value.len() + 3);
        require(tags.sum::<usize>() <= CLIENT_TAGS_BYTES_MAX, "ClientTags exceed 16 KiB.")?;
        let is_joining = request.member_epoch == 0;
        require(
            is_joining == this.topology.is_some(),
            "Topology must be sent when joining, and only then.",
        )?;
        if is_joining {
            require(
                request.rebalance_timeout_ms >= 0,
                "RebalanceTimeoutMs must be set when joining.",
            )?;
            require(
                lists[0].is_some() && owned().next().is_none(),
                "The task lists must be empty when joining.",
            )?;
        }
        Ok(this)
    }

    /// The topics that the member must be allowed to describe.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.topology.iter().flat_map(Topology::topics)
    }

    fn identity(&self) -> Heartbeat<'_, (Role, Task)> {
        let StreamsGroupHeartbeatRequest { member_id, member_epoch, instance_id, .. } =
            &self.request;
        Heartbeat {
            member_id,
            member_epoch: *member_epoch,
            instance_id: instance_id.as_deref(),
            owned: None,
        }
    }

    fn owned(&self) -> Option<TaskSet> {
        let (request, mut owned) = (&self.request, TaskSet::new());
        for (role, lists) in ROLES.into_iter().zip([
            &request.active_tasks,
            &request.standby_tasks,
            &request.warmup_tasks,
        ]) {
            owned.extend(
                lists
                    .as_ref()?
                    .iter()
                    .flat_map(|l| tasks_of(role, &l.subtopology_id, &l.partitions)),
            );
        }
        Some(owned)
    }
}

impl GroupMetadataManager {
    /// The caller responds once the group's records are durable.
    pub fn streams_heartbeat(
        &mut self,
        now: Now,
        heartbeat: &StreamsHeartbeat,
        fx: &mut Effects,
    ) -> Result<StreamsHeartbeatResult, Error> {
        let (id, create) = (&heartbeat.request.group_id, heartbeat.request.member_epoch == 0);
        self.update_group(now, id, create, fx, |group, cx| serve(group, cx, heartbeat))
    }

    /// Adds the reason to the status that the members get.
    pub fn on_streams_topics_failed(&mut self, group: &str, reason: String) {
        if let Some(group) =
            self.groups.get_mut(group).and_then(|g| g.downcast_mut::<StreamsGroup>())
        {
            group.protocol.creation_error = Some(reason);
        }
    }
}

fn serve(
    group: &mut StreamsGroup,
    cx: &Context<'_>,
    input: &StreamsHeartbeat,
) -> Result<StreamsHeartbeatResult, Error> {
    let (request, id) = (&input.request, input.request.member_id.as_str());
    let heartbeat = Heartbeat { owned: input.owned(), ..input.identity() };
    let is_leaving = request.member_epoch < 0;
    if is_leaving {
        group.leave(cx.now, &heartbeat)?;
    } else {
        admit(group, cx, &heartbeat, input.topology.as_ref())?;
    }
    if request.shutdown_application {
        group.protocol.shutdown_by.get_or_insert_with(|| id.to_owned());
    }
    let mut response = StreamsGroupHeartbeatResponse {
        member_id: id.to_owned(),
        member_epoch: request.member_epoch,
        acceptable_recovery_lag: ACCEPTABLE_RECOVERY_LAG,
        task_offset_interval_ms: TASK_OFFSET_INTERVAL_MS,
        status: Some(Vec::new()),
        ..StreamsGroupHeartbeatResponse::default()
    };
    if is_leaving {
        return Ok(StreamsHeartbeatResult { response, missing_topics: Vec::new() });
    }
    update_member(group, input);
    update_layout(group, cx);
    if cx.now.mono_ms >= group.protocol.assign_from_ms && group.is_assignment_due(cx) {
        let members = group.members().values().map(|m| (m.metadata.process_id.as_str(), &m.target));
        let standbys = cx.settings.streams.standby_replicas;
        let targets =
            assignor::assign(&members.collect::<Vec<_>>(), &group.protocol.tasks(), standbys);
        group.set_target(cx.now, targets);
    }
    let changed = group.reconcile(cx, &heartbeat);
    let current = &group.members()[id].current;
    response.member_epoch = current.epoch;
    // After a lost response the member reports its tasks. Even if they and its epoch match, it may
    // be about to open one that the lost response revoked.
    if changed || heartbeat.owned.is_some() {
        let lists = |role| {
            task_lists(current.assigned.keys(), role, |subtopology_id, partitions| TaskIds {
                subtopology_id,
                partitions,
            })
        };
        response.active_tasks = Some(lists(Role::Active));
        response.standby_tasks = Some(lists(Role::Standby));
        response.warmup_tasks = Some(Vec::new());
    }
    let cached = group.protocol.endpoints.take().filter(|_| !changed);
    let endpoints = cached.unwrap_or_else(|| Endpoints::new(group));
    response.endpoint_information_epoch = endpoints.epoch;
    if request.endpoint_information_epoch != endpoints.epoch {
        response.partitions_by_user_endpoint = Some(endpoints.list.clone());
    }
    group.protocol.endpoints = Some(endpoints);

    let status = group.protocol.status(cx.now);
    response.heartbeat_interval_ms =
        if status.iter().any(|s| StatusCode::MissingSourceTopics.matches(s)) {
            MISSING_SOURCE_INTERVAL_MS
                .min(cx.config.session_timeout_ms / 3)
                .max(cx.config.heartbeat_interval_ms)
        } else {
            group.heartbeat_interval_ms(cx, id)
        };
    response.status = Some(status);
    Ok(StreamsHeartbeatResult { response, missing_topics: group.protocol.topics_to_create(cx.now) })
}

/// Checks the member and its topology. The first member of an empty group sets the topology.
fn admit(
    group: &mut StreamsGroup,
    cx: &Context<'_>,
    heartbeat: &Heartbeat<'_, (Role, Task)>,
    topology: Option<&Topology>,
) -> Result<(), Error> {
    let was_empty = group.members().is_empty();
    match (topology, &group.protocol.topology) {
        (None, None) => {
            let message = "The group's topology was lost. The member must rejoin.";
            return Err(Error::new(Code::UNKNOWN_MEMBER_ID, message));
        }
        (Some(new), Some(current)) if new != current && !was_empty => {
            let code = match new.value.epoch.cmp(&current.value.epoch) {
                Ordering::Less => Code::STREAMS_TOPOLOGY_FENCED,
                _ => Code::STREAMS_INVALID_TOPOLOGY_EPOCH,
            };
            let message = "The group's members run another topology. Stop all of them and wait until \
                           the group is empty, or use another application.id.";
            return Err(Error::new(code, message));
        }
        _ => group.admit(cx, heartbeat)?,
    }
    if let Some(topology) = topology.filter(|t| Some(*t) != group.protocol.topology.as_ref()) {
        group.write(TOPOLOGY_RECORD, None, Some(&topology.value));
        group.protocol = Streams { topology: Some(topology.clone()), ..Streams::default() };
    }
    if was_empty {
        group.protocol.shutdown_by = None;
        group.protocol.assign_from_ms =
            cx.now.mono_ms + i64::from(cx.settings.streams.initial_delay_ms);
    }
    Ok(())
}

/// A null field is unchanged, unless the member is joining.
fn update_member(group: &mut StreamsGroup, input: &StreamsHeartbeat) {
    let StreamsHeartbeat { request, client, topology } = input;
    let old = &group.members()[request.member_id.as_str()].metadata;
    let mut new = old.clone();
    if let Some(topology) = topology {
        new.topology_epoch = topology.value.epoch;
        new.instance_id.clone_from(&request.instance_id);
        (new.rack_id, new.user_endpoint) = (None, None);
        // Without a process id, the member is a process of its own.
        new.process_id.clone_from(&request.member_id);
    }
    (new.client_id, new.client_host) = (client.id.clone(), client.host.clone());
    new.rack_id = request.rack_id.clone().or(new.rack_id);
    new.process_id = request.process_id.clone().unwrap_or(new.process_id);
    if request.rebalance_timeout_ms >= 0 {
        new.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if let Some(endpoint) = &request.user_endpoint {
        new.user_endpoint = Some(Endpoint { host: endpoint.host.clone(), port: endpoint.port });
    }
    if let Some(tags) = &request.client_tags {
        new.client_tags =
            tags.iter().map(|t| KeyValue { key: t.key.clone(), value: t.value.clone() }).collect();
    }
    if new.process_id != old.process_id {
        group.bump_epoch();
    }
    if group.set_metadata(&request.member_id, new) {
        group.protocol.endpoints = None;
    }
}

/// Applies changes of topics and configs.
fn update_layout(group: &mut StreamsGroup, cx: &Context<'_>) {
    let state = &mut group.protocol;
    let Some(topology) =
        state.topology.as_ref().filter(|_| state.image_version != cx.image_version)
    else {
        return;
    };
    state.layout = Layout::new(topology, cx.image);
    (state.image_version, state.endpoints) = (cx.image_version, None);
    state.is_ready = state.layout.problem.is_none();
    if state.is_ready {
        (state.create_from_ms, state.creation_error) = (0, None);
    }
    let standbys = cx.settings.streams.standby_replicas;
    let hash = input_hash(state.is_ready, &state.layout.partitions, standbys);
    if std::mem::replace(&mut state.input_hash, hash) != hash {
        group.bump_epoch();
    }
}

impl Streams {
    fn tasks(&self) -> Vec<(Task, bool)> {
        self.topology.as_ref().map_or_default(|topology| self.layout.tasks(topology))
    }

    fn status(&self, now: Now) -> Vec<Status> {
        let mut status = Vec::from_iter(self.layout.problem.clone());
        if let (Some(missing), Some(reason)) = (status.first_mut(), &self.creation_error)
            && StatusCode::MissingInternalTopics.matches(missing)
        {
            *missing = StatusCode::MissingInternalTopics
                .with(&format!("{reason}. {}", missing.status_detail));
        }
        if let Some(member) = &self.shutdown_by {
            let detail =
                format!("Member {member} has failed, and asked the application to shut down.");
            status.push(StatusCode::ShutdownApplication.with(&detail));
        }
        if now.mono_ms < self.assign_from_ms {
            let detail = "The assignment waits for streams.initial.rebalance.delay.ms.";
            status.push(StatusCode::AssignmentDelayed.with(detail));
        }
        status
    }

    fn topics_to_create(&mut self, now: Now) -> Vec<NewTopic> {
        if self.layout.missing.is_empty() || now.mono_ms < self.create_from_ms {
            return Vec::new();
        }
        self.create_from_ms = now.mono_ms + CREATION_BACKOFF_MS;
        self.layout.missing.clone()
    }
}

/// Identifies the assignor's inputs. The group's record stores it, so that the next coordinator
/// need not assign again.
fn input_hash(is_ready: bool, partitions: &BTreeMap<String, i32>, standbys: usize) -> i64 {
    let mut hash = Fnv::default();
    hash.write(&[u8::from(is_ready)]);
    hash.write(&(partitions.len() as u64).to_le_bytes());
    for (topic, count) in partitions {
        [topic.as_bytes(), &[0xff], &count.to_le_bytes()].iter().for_each(|part| hash.write(part));
    }
    hash.write(&(standbys as u64).to_le_bytes());
    hash.finish() as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_input_hash_does_not_change() {
        let partitions = BTreeMap::from([("a".to_owned(), 3), ("bc".to_owned(), 12)]);
        assert_eq!(input_hash(true, &partitions, 1), -2_427_458_322_259_970_662);
    }
}
