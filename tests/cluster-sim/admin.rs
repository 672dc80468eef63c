//! The simulated admin client: creates topics, reassigns partitions, elects leaders, and repeatedly
//! creates and deletes one topic.

use crate::connection::{ClientConnection, Received, decode};
use crate::world::World;
use wellhead_base::Code;
use wellhead_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use wellhead_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use wellhead_wire::messages::delete_topics_request::DeleteTopicState;
use wellhead_wire::messages::{
    AlterPartitionReassignmentsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    ElectLeadersRequest,
};

const CREATE: i16 = 7;
const MOVE: i16 = 0;
const ELECT: i16 = 2;
const DELETE: i16 = 6;

/// Name, partitions, `min.insync.replicas`.
pub const TOPICS: [(&str, i32, &str); 2] = [("a", 2, "2"), ("b", 1, "1")];

/// Repeatedly created and deleted, and never written to.
const PASSING: &str = "passing";

fn topic(name: &str, partitions: i32, configs: Vec<CreatableTopicConfig>) -> CreateTopicsRequest {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: 3,
        assignments: Vec::new(),
        configs,
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 2_000, validate_only: false }
}

#[derive(Default)]
pub struct Admin {
    line: Option<ClientConnection>,
    asked: bool,
    made: usize,
}

impl Admin {
    pub fn ready(&self) -> bool {
        self.made == TOPICS.len()
    }

    /// Creates the topics in turn, retrying indefinitely.
    pub fn create(&mut self, world: &mut World) -> Result<(), String> {
        let Some((name, partitions, min_isr)) = TOPICS.get(self.made) else { return Ok(()) };
        if self.line.is_none() {
            let slot = world.rng.below(world.machines.len() as u64) as usize;
            (self.line, self.asked) = (world.line(slot), false);
        }
        let Some(line) = &mut self.line else { return Ok(()) };
        if !self.asked {
            let config = |name: &str, value: String| CreatableTopicConfig {
                name: name.into(),
                value: Some(value),
            };
            let class = if world.plan.page_cache { "page-cache" } else { "fsync" };
            let mut configs = vec![
                config("min.insync.replicas", (*min_isr).into()),
                config("segment.bytes", world.plan.segment_bytes.to_string()),
                config("wellhead.durability", class.into()),
            ];
            let inherited =
                |name: &str, value| world.plan.properties.contains(&(name.into(), value));
            configs.retain(|c| !inherited(&c.name, c.value.clone().unwrap_or_default()));
            self.asked = line.send(CREATE, &topic(name, *partitions, configs))?;
            return Ok(());
        }
        match line.answer()? {
            Received::Nothing => {}
            Received::Closed => self.line = None,
            Received::Response(bytes) => {
                let r = decode::<CreateTopicsRequest>(&bytes, CREATE)?;
                let code = r.topics.first().map_or(Code::FAIL, |t| Code(t.error_code));
                if matches!(code, Code::NO_ERROR | Code::TOPIC_ALREADY_EXISTS) {
                    self.made += 1;
                }
                let now = world.now_ms;
                world.trace.line(|| format!("{now} topic {name}: {code:?}"));
                self.line = None;
            }
        }
        Ok(())
    }

    /// Requests a reassignment, a preferred leader election, or a topic creation or deletion. The
    /// outcome is checked at the end of the run.
    pub fn disturb(&mut self, world: &mut World) -> Result<(), String> {
        let nodes = world.machines.len() as u64;
        let slot = world.rng.below(nodes) as usize;
        let part = world.rng.below(world.parts.len() as u64) as usize;
        let mut replicas: Vec<i32> = (1..=nodes as i32).collect();
        replicas.rotate_left(world.rng.below(nodes) as usize);
        replicas.truncate(2 + world.rng.below(2) as usize);
        if world.rng.below(2) == 0 {
            replicas.reverse();
        }
        let elects = world.rng.below(3) == 0;
        let (name, index, now) =
            (world.parts[part].topic.clone(), world.parts[part].index, world.now_ms);
        let passes = world.rng.below(4) == 0;
        let comes = world.rng.below(2) == 0;

        let Some(mut line) = world.line(slot) else { return Ok(()) };
        if passes {
            world.mark("topics that come and go");
            world.trace.line(|| format!("{now} {PASSING} comes: {comes}"));
            if comes {
                line.send(CREATE, &topic(PASSING, 2, Vec::new()))?;
            } else {
                let gone = DeleteTopicState { name: Some(PASSING.into()), ..Default::default() };
                line.send(
                    DELETE,
                    &DeleteTopicsRequest {
                        topics: vec![gone],
                        topic_names: Vec::new(),
                        timeout_ms: 1_000,
                    },
                )?;
            }
            self.line = Some(line);
            return Ok(());
        }

        world.trace.line(|| format!("{now} {name}-{index} to {replicas:?}, elects {elects}"));
        if elects {
            line.send(
                ELECT,
                &ElectLeadersRequest {
                    election_type: 0,
                    topic_partitions: None,
                    timeout_ms: 1_000,
                },
            )?;
        } else {
            world.mark("moves asked for");
            let partitions =
                vec![ReassignablePartition { partition_index: index, replicas: Some(replicas) }];
            let topics = vec![ReassignableTopic { name, partitions }];
            line.send(
                MOVE,
                &AlterPartitionReassignmentsRequest {
                    timeout_ms: 1_000,
                    topics,
                    ..Default::default()
                },
            )?;
        }

        // Kept, as the request would else go with its connection.
        self.line = Some(line);
        Ok(())
    }
}
