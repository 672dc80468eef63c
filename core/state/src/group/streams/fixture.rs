//! A coordinator with its log and metadata, and a model of Kafka Streams' client.

use super::{Role, StreamsHeartbeat, TaskSet, task_lists, tasks_of};
use crate::group::*;
use crate::image::{CreateTopics, MetadataImage, NewTopic, Record, Resource};
use std::sync::Arc;
use wellhead_base::Error;
use wellhead_base::env::Rng;
use wellhead_wire::messages::streams_group_heartbeat_request::{
    Endpoint, Subtopology, TaskIds, TopicInfo, Topology,
};
use wellhead_wire::messages::streams_group_heartbeat_response::EndpointToPartitions;
use wellhead_wire::messages::{
    StreamsGroupHeartbeatRequest as Request, StreamsGroupHeartbeatResponse as Response,
};

pub const GROUP: &str = "app";

/// Each subtopology is a list of `source`, `<repartition source`, `>repartition sink` and
/// `+changelog`.
pub fn topology(subtopologies: &[&str]) -> Topology {
    let parse = |(text, id): (&&str, u8)| {
        let mut s = Subtopology { subtopology_id: id.to_string(), ..Subtopology::default() };
        for word in text.split_whitespace() {
            let topic = TopicInfo { name: word[1..].into(), ..TopicInfo::default() };
            match &word[..1] {
                "<" => s.repartition_source_topics.push(topic),
                ">" => s.repartition_sink_topics.push(topic.name),
                "+" => s.state_changelog_topics.push(topic),
                _ => s.source_topics.push(word.into()),
            }
        }
        s
    };
    Topology { epoch: 0, subtopologies: subtopologies.iter().zip(0..).map(parse).collect() }
}

pub struct Coordinator {
    pub groups: GroupMetadataManager,
    pub now: Now,
    /// Compacted: the last value of each key, in the order of writing.
    pub log: Vec<KeyValue>,
    pub creates_topics: bool,
}

impl Coordinator {
    pub fn new() -> Self {
        let groups = GroupMetadataManager::new(GroupConfig::default());
        let mut this = Self {
            groups,
            now: Now { mono_ms: 0, wall_ms: 0 },
            log: Vec::new(),
            creates_topics: true,
        };
        this.configure("streams.initial.rebalance.delay.ms", 0);
        this
    }

    pub fn image(&self) -> &MetadataImage {
        &self.groups.snapshot.image
    }

    pub fn apply(&mut self, records: &[Record]) {
        let snapshot = &mut self.groups.snapshot;
        snapshot.version += 1;
        records.iter().for_each(|r| Arc::make_mut(&mut snapshot.image).replay(r).unwrap());
    }

    pub fn configure(&mut self, name: &str, value: u64) {
        self.apply(&[Record::Config {
            resource: Resource::Group(GROUP.into()),
            name: name.into(),
            value: Some(value.to_string()),
        }]);
    }

    pub fn create(&mut self, name: &str, num_partitions: i32) {
        let topics = vec![NewTopic {
            name: name.into(),
            num_partitions,
            replication_factor: 1,
            ..NewTopic::default()
        }];
        let mut rng = Rng::seeded(self.groups.snapshot.version);
        let decision =
            self.image().create_topics(&CreateTopics { topics, validate_only: false }, &mut rng);
        self.apply(&decision.records);
    }

    /// Runs an event, and makes its records durable.
    pub fn run<T>(
        &mut self,
        event: impl FnOnce(&mut GroupMetadataManager, Now, &mut Effects) -> T,
    ) -> (T, Vec<(Token, Reply)>) {
        let mut fx = Effects::default();
        let result = event(&mut self.groups, self.now, &mut fx);
        for append in std::mem::take(&mut fx.appends) {
            for (key, value) in append.records {
                self.log.retain(|record| record.0 != key);
                self.log.extend(value.is_some().then_some((key, value)));
            }
            self.groups.on_appended(self.now, GROUP, append.after, Ok(()), &mut fx);
        }
        (result, fx.replies)
    }

    pub fn heartbeat(&mut self, request: Request) -> Result<Response, Error> {
        let input = StreamsHeartbeat::new(request, MemberClient::default())?;
        let result = self.run(|groups, now, fx| groups.streams_heartbeat(now, &input, fx)).0?;
        if self.creates_topics {
            result.missing_topics.iter().for_each(|t| self.create(&t.name, t.num_partitions));
        }
        Ok(result.response)
    }

    pub fn advance(&mut self, ms: i64) {
        self.now.mono_ms += ms;
        if self.groups.wake_at(GROUP).is_some_and(|at| at <= self.now.mono_ms) {
            self.run(|groups, now, fx| groups.on_time(now, GROUP, fx));
        }
    }

    pub fn fail_over(&mut self) {
        let old =
            std::mem::replace(&mut self.groups, GroupMetadataManager::new(GroupConfig::default()));
        self.groups.set_image(old.snapshot);
        for (key, value) in &self.log {
            self.groups.replay(self.now, decode(key, value.as_deref()).unwrap(), None);
        }
        assert!(self.run(GroupMetadataManager::loaded).0.is_empty());
    }

    pub fn state(&self) -> String {
        self.groups.describe_streams_group(GROUP).unwrap().group_state
    }

    pub fn settle(&mut self, threads: &mut [Thread]) {
        for _ in 0..8 {
            self.advance(1_000);
            for thread in &mut *threads {
                let response = self.heartbeat(thread.request());
                thread.receive(response);
                thread.reconcile();
            }
        }
    }
}

/// A stream thread. Its process number is also the port of its endpoint.
///
/// It opens tasks at once and closes them late. The protocol cannot tell a task that is not open
/// yet from one that was given up; a test in `tests` covers that case.
#[derive(Debug, Default)]
pub struct Thread {
    pub id: String,
    pub process: u16,
    pub epoch: i32,
    pub topology: Topology,
    pub assigned: TaskSet,
    pub owned: TaskSet,
    /// None makes the next request a full one.
    pub reported: Option<TaskSet>,
    pub endpoints: Vec<EndpointToPartitions>,
    endpoints_epoch: i32,
    pub status: Vec<i8>,
}

impl Thread {
    /// Runs a word count: a stateless subtopology, a repartition, and a stateful one.
    pub fn new(id: u64, process: u16) -> Self {
        Self {
            id: format!("m{id}"),
            process,
            topology: topology(&["in >words", "<words +counts"]),
            ..Self::default()
        }
    }

    pub fn request(&mut self) -> Request {
        let is_joining = self.epoch == 0;
        let has_news =
            self.reported.replace(self.owned.clone()).as_ref() != Some(&self.owned) || is_joining;
        let lists = |role| {
            task_lists(&self.owned, role, |subtopology_id, partitions| TaskIds {
                subtopology_id,
                partitions,
            })
        };
        Request {
            group_id: GROUP.into(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            endpoint_information_epoch: self.endpoints_epoch,
            rebalance_timeout_ms: if is_joining { 20_000 } else { -1 },
            topology: is_joining.then(|| self.topology.clone()),
            process_id: is_joining.then(|| self.process.to_string()),
            user_endpoint: is_joining.then(|| Endpoint { host: "h".into(), port: self.process }),
            active_tasks: has_news.then(|| lists(Role::Active)),
            standby_tasks: has_news.then(|| lists(Role::Standby)),
            warmup_tasks: has_news.then(Vec::new),
            ..Request::default()
        }
    }

    /// Closes the revoked tasks.
    pub fn reconcile(&mut self) {
        self.owned.clone_from(&self.assigned);
    }

    pub fn receive(&mut self, response: Result<Response, Error>) {
        let Ok(response) = response else {
            (self.epoch, self.assigned, self.owned) = Default::default();
            return;
        };
        (self.epoch, self.endpoints_epoch) =
            (response.member_epoch, response.endpoint_information_epoch);
        self.status = response.status.expect("KAFKA-19978").iter().map(|s| s.status_code).collect();
        if let Some(endpoints) = response.partitions_by_user_endpoint {
            self.endpoints = endpoints;
        }
        if let Some((active, standby)) = response.active_tasks.zip(response.standby_tasks) {
            let lists = active
                .iter()
                .map(|l| (Role::Active, l))
                .chain(standby.iter().map(|l| (Role::Standby, l)));
            let assigned: TaskSet = lists
                .flat_map(|(role, l)| tasks_of(role, &l.subtopology_id, &l.partitions))
                .collect();
            self.owned.extend(assigned.iter().cloned());
            self.assigned = assigned;
        }
    }
}
