//! The classic protocol of the model client, with eager or cooperative rebalancing.

use super::client::{Client, Kind};
use super::{Checked, G, SESSION_MS, World};
use crate::group::assignor::{Assignment, by_topic, partitions_of};
use crate::group::codec::{decode_embedded, record_value};
use crate::group::tests::heartbeats::{topic_id, topic_name};
use crate::group::{JoinContext, MemberClient, Reply, Token};
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_wire::Writer;
use wellhead_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use wellhead_wire::messages::*;

const HEARTBEAT_MS: i64 = 200;

/// The next request.
#[derive(Debug, Default)]
pub enum Phase {
    #[default]
    Join,
    Sync(Vec<SyncGroupRequestAssignment>),
    Heartbeat,
}

impl Client {
    pub fn send_classic(&mut self, w: &mut World) -> Token {
        let (token, group_id, generation_id) = (w.token(), G.to_owned(), self.epoch);
        let (member_id, group_instance_id) = (self.id.clone(), self.instance.clone());

        // A client rejoins unless its SyncGroup succeeds.
        match std::mem::take(&mut self.phase) {
            Phase::Sync(assignments) => {
                let request = SyncGroupRequest {
                    group_id,
                    generation_id,
                    member_id,
                    group_instance_id,
                    assignments,
                    ..Default::default()
                };
                w.run(|groups, now, fx| groups.sync(now, token, &request, fx));
            }
            Phase::Heartbeat
                if self.leader_version.is_none_or(|v| v == w.groups.snapshot.version) =>
            {
                let request =
                    HeartbeatRequest { group_id, generation_id, member_id, group_instance_id };
                let code = w.run(|groups, now, fx| groups.heartbeat(now, &request, fx));
                w.replies.insert(token, Reply::Done(code));
                self.phase = Phase::Heartbeat;
            }

            Phase::Join | Phase::Heartbeat => {
                if self.kind == Kind::Eager {
                    self.owned.clear();
                }
                let request = &JoinGroupRequest {
                    group_id,
                    member_id,
                    group_instance_id,
                    session_timeout_ms: SESSION_MS,
                    rebalance_timeout_ms: 10_000,
                    protocol_type: "consumer".into(),
                    protocols: vec![self.protocol()],
                    reason: None,
                };
                let (client, mut rng) = (&MemberClient::default(), Rng::seeded(w.rng.next_u64()));
                let joining =
                    JoinContext { token, request, version: 9, client, others_starting: false };
                w.run(|groups, now, fx| groups.join(now, &joining, &mut rng, fx));
            }
        }
        token
    }

    pub fn on_classic_reply(&mut self, w: &World, reply: Reply) -> Checked {
        let code = match reply {
            Reply::Join(r) if Code(r.error_code) == Code::MEMBER_ID_REQUIRED => {
                self.id = r.member_id;
                return Ok(());
            }
            Reply::Join(r) if r.error_code == 0 => {
                // A returning static leader cannot know for which metadata the assignment is.
                let version = if r.skip_assignment { 0 } else { w.groups.snapshot.version };
                self.leader_version = (r.leader == r.member_id).then_some(version);
                self.phase = Phase::Sync(assign(w, &r));
                (self.id, self.epoch) = (r.member_id, r.generation_id);
                return Ok(());
            }

            Reply::Sync(r) if r.error_code == 0 => {
                let decoded: ConsumerProtocolAssignment =
                    decode_embedded(&r.assignment).unwrap_or_default();
                let topics = decoded.assigned_partitions.iter();
                let assigned =
                    topics.flat_map(|t| partitions_of(topic_id(&t.topic), &t.partitions)).collect();
                if self.owned.is_subset(&assigned) {
                    self.phase = Phase::Heartbeat;
                }
                self.owned = assigned;
                return Ok(());
            }
            Reply::Join(r) => Code(r.error_code),
            Reply::Sync(r) => Code(r.error_code),
            Reply::Done(code) => code,
            other => panic!("{other:?}"),
        };

        match code {
            Code::NONE => self.send_at = w.now.mono_ms + HEARTBEAT_MS,
            Code::REBALANCE_IN_PROGRESS => self.phase = Phase::Join,
            // A classic group's join phase is not durable, so a failover can cause these.
            Code::UNKNOWN_MEMBER_ID | Code::ILLEGAL_GENERATION | Code::FENCED_INSTANCE_ID => {
                (self.id, self.phase) = (String::new(), Phase::Join);
                self.start_over(w.now.mono_ms);
            }
            _ => return Err(format!("G-FENCE\n{code:?} for {self:?}")),
        }
        Ok(())
    }

    pub fn leave_classic(&self, w: &mut World) {
        if self.instance.is_none() {
            let member = leave_group_request::MemberIdentity {
                member_id: self.id.clone(),
                ..Default::default()
            };
            let request = LeaveGroupRequest {
                group_id: G.into(),
                members: vec![member],
                ..Default::default()
            };
            let token = w.token();
            w.run(|groups, now, fx| groups.leave(now, token, &request, fx));
        }
    }

    fn protocol(&self) -> join_group_request::JoinGroupRequestProtocol {
        use consumer_protocol_subscription::TopicPartition;
        let owned = by_topic(&self.owned)
            .map(|(id, partitions)| TopicPartition { topic: topic_name(id), partitions });
        let subscription = ConsumerProtocolSubscription {
            topics: self.topics.chars().map(String::from).collect(),
            owned_partitions: owned.collect(),
            ..Default::default()
        };
        let mut writer = Writer::new();
        writer.i16(1);
        subscription.encode(&mut writer, 1).unwrap();
        join_group_request::JoinGroupRequestProtocol {
            name: if self.kind == Kind::Eager { "range" } else { "cooperative-sticky" }.into(),
            metadata: writer.into_bytes(),
        }
    }
}

/// The leader's round-robin assignment. It withholds what another member still owns (KIP-429).
fn assign(w: &World, joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
    use consumer_protocol_assignment::TopicPartition;
    let members: Vec<ConsumerProtocolSubscription> =
        joined.members.iter().map(|m| decode_embedded(&m.metadata).unwrap()).collect();
    let mut assignments = vec![Assignment::new(); members.len()];
    for (id, index) in w.partitions("tuv") {
        let topic = topic_name(id);
        let owns = |m: &usize| {
            members[*m]
                .owned_partitions
                .iter()
                .any(|t| t.topic == topic && t.partitions.contains(&index))
        };
        let subscribers = (0..members.len()).filter(|m| members[*m].topics.contains(&topic));
        if let Some(chosen) = subscribers.cycle().nth(index as usize)
            && (0..members.len()).filter(owns).all(|owner| owner == chosen)
        {
            assignments[chosen].insert((id, index));
        }
    }
    let encoded = joined.members.iter().zip(assignments).map(|(member, assignment)| {
        let topics = by_topic(&assignment)
            .map(|(id, partitions)| TopicPartition { topic: topic_name(id), partitions });
        let value =
            ConsumerProtocolAssignment { assigned_partitions: topics.collect(), user_data: None };
        SyncGroupRequestAssignment {
            member_id: member.member_id.clone(),
            assignment: record_value(&value),
        }
    });
    encoded.collect()
}
