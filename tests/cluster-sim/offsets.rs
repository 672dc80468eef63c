//! A group without members that commits and fetches increasing offsets. An acknowledged commit must
//! survive every coordinator failover.

use crate::connection::{ClientConnection, Received, decode};
use crate::world::World;
use wellhead_base::{Code, TopicId};
use wellhead_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wellhead_wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use wellhead_wire::messages::{FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest};

const FIND: i16 = 3;
const COMMIT: i16 = 8;
const FETCH: i16 = 7;
const GROUP: &str = "g";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PendingRequest {
    Nothing,
    FindCoordinator,
    Commit(i64),
    /// With what was acknowledged then.
    Fetch(i64),
}

pub struct Offsets {
    line: Option<ClientConnection>,
    pending: PendingRequest,
    coordinator: Option<usize>,
    tried: i64,
    pub acknowledged: i64,
}

impl Offsets {
    pub fn new() -> Self {
        Self {
            line: None,
            pending: PendingRequest::Nothing,
            coordinator: None,
            tried: 0,
            acknowledged: -1,
        }
    }
    fn again(&mut self) {
        (self.line, self.pending, self.coordinator) = (None, PendingRequest::Nothing, None);
    }

    /// Requests never time out, since an abandoned commit could be written after a later one.
    pub fn turn(&mut self, world: &mut World) -> Result<(), String> {
        let topic = world.parts[0].topic.clone();
        if self.pending != PendingRequest::Nothing {
            return self.handle_responses(world);
        }
        if world.rng.below(4) > 0 {
            return Ok(());
        }

        if self.line.is_none() {
            let slot = self
                .coordinator
                .unwrap_or_else(|| world.rng.below(world.machines.len() as u64) as usize);
            self.line = world.line(slot);
        }
        let Some(line) = &mut self.line else {
            self.coordinator = None;
            return Ok(());
        };

        let taken = if self.coordinator != Some(line.slot) {
            self.pending = PendingRequest::FindCoordinator;
            line.send(FIND, &FindCoordinatorRequest { key: GROUP.into(), ..Default::default() })?
        } else if world.rng.below(3) > 0 {
            self.tried += 1;
            self.pending = PendingRequest::Commit(self.tried);
            let p = OffsetCommitRequestPartition {
                partition_index: 0,
                committed_offset: self.tried,
                committed_leader_epoch: -1,
                committed_metadata: None,
            };
            let topics = vec![OffsetCommitRequestTopic {
                name: topic,
                topic_id: TopicId::ZERO,
                partitions: vec![p],
            }];
            let request = OffsetCommitRequest {
                group_id: GROUP.into(),
                generation_id_or_member_epoch: -1,
                topics,
                ..Default::default()
            };
            line.send(COMMIT, &request)?
        } else {
            self.pending = PendingRequest::Fetch(self.acknowledged);
            let topics =
                Some(vec![OffsetFetchRequestTopic { name: topic, partition_indexes: vec![0] }]);
            line.send(
                FETCH,
                &OffsetFetchRequest { group_id: GROUP.into(), topics, ..Default::default() },
            )?
        };

        if !taken {
            self.again();
        }
        Ok(())
    }

    fn handle_responses(&mut self, world: &mut World) -> Result<(), String> {
        let Some(line) = &mut self.line else { return Ok(()) };
        let bytes = match line.answer()? {
            Received::Nothing => return Ok(()),
            Received::Closed => {
                self.again();
                return Ok(());
            }
            Received::Response(bytes) => bytes,
        };

        let slot = line.slot;
        let (now, asked) = (world.now_ms, self.pending);
        world.trace.line(|| format!("{now} offsets {asked:?} by {slot}: {} bytes", bytes.len()));
        match std::mem::replace(&mut self.pending, PendingRequest::Nothing) {
            PendingRequest::Nothing => {}
            PendingRequest::FindCoordinator => {
                let r = decode::<FindCoordinatorRequest>(&bytes, FIND)?;
                self.again();
                self.coordinator =
                    usize::try_from(r.node_id - 1).ok().filter(|_| r.error_code == 0);
            }

            PendingRequest::Commit(offset) => {
                let r = decode::<OffsetCommitRequest>(&bytes, COMMIT)?;
                let code = r
                    .topics
                    .first()
                    .and_then(|t| t.partitions.first())
                    .map_or(Code::FAIL, |p| Code(p.error_code));
                if code == Code::NO_ERROR {
                    self.acknowledged = self.acknowledged.max(offset);
                    world.mark("offsets committed");
                } else {
                    self.again();
                }
            }

            PendingRequest::Fetch(known) => {
                let r = decode::<OffsetFetchRequest>(&bytes, FETCH)?;
                let p = r.topics.first().and_then(|t| t.partitions.first());
                let Some(p) = p.filter(|p| r.error_code == 0 && p.error_code == 0) else {
                    self.again();
                    return Ok(());
                };

                // An isolated or paused node may not know yet that the coordinator has moved.
                if p.committed_offset < known && world.calm() {
                    return Err(format!(
                        "offset {known} was committed, and machine {slot} says {}",
                        p.committed_offset
                    ));
                }
                if p.committed_offset > self.tried {
                    return Err(format!(
                        "machine {slot} says that offset {} was committed, and nobody did",
                        p.committed_offset
                    ));
                }
                world.mark("offsets read");
            }
        }
        Ok(())
    }
}
