//! An idempotent producer that writes to one partition with acks=all and never gives up: each batch
//! goes out again until it is acknowledged, in order.

use crate::connection::{ClientConnection, Received, decode};
use crate::history::Sent;
use crate::world::World;
use std::collections::VecDeque;
use wellhead_base::{Code, TopicId};
use wellhead_record::{BatchBuilder, BuilderOptions};
use wellhead_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wellhead_wire::messages::{InitProducerIdRequest, ProduceRequest};

const PRODUCE: i16 = 9;
const INIT: i16 = 4;
/// It looks for another node after this time without an answer.
const PATIENCE_MS: i64 = 1_500;

struct Batch {
    ids: Vec<u64>,
    bytes: Vec<u8>,
}

pub struct Producer {
    me: usize,
    part: usize,
    /// -1 before it has one.
    id: i64,
    next_sequence: i32,
    next_index: u64,
    next_at: i64,
    /// Not acknowledged yet, in order; the first `flying` of them are under way.
    open: VecDeque<Batch>,
    flying: usize,
    line: Option<ClientConnection>,
    asks_id: bool,
    since: i64,
    /// One of its batches was acknowledged.
    known: bool,
    pub acknowledged: u64,
}

impl Producer {
    pub fn new(me: usize, part: usize) -> Self {
        Self {
            me,
            part,
            id: -1,
            next_sequence: 0,
            next_index: 0,
            next_at: 0,
            open: VecDeque::new(),
            flying: 0,
            line: None,
            asks_id: false,
            since: 0,
            known: false,
            acknowledged: 0,
        }
    }
    pub fn idle(&self) -> bool {
        self.open.is_empty()
    }

    /// What was under way may have been written or not: all of it goes out again, by another
    /// connection.
    fn again(&mut self) {
        (self.line, self.flying, self.asks_id) = (None, 0, false);
    }

    /// `quiet`: it makes up nothing new.
    pub fn turn(&mut self, world: &mut World, quiet: bool) -> Result<(), String> {
        let now = world.now_ms;
        self.handle_responses(world)?;
        if self.line.is_some()
            && (self.flying > 0 || self.asks_id)
            && now > self.since + PATIENCE_MS
        {
            world.mark("connections given up");
            self.again();
        }
        if !quiet && self.id >= 0 && now >= self.next_at {
            // The first batch goes alone: a broker takes any sequence of a producer that it does
            // not know.
            let room = if self.known { world.plan.in_flight } else { 1 };
            if self.open.len() < room {
                self.make(world);
            }
            self.next_at = now + 1 + world.rng.below(world.plan.batch_ms) as i64;
        }
        if self.line.is_none() && (self.id < 0 || !self.open.is_empty()) && world.rng.below(4) == 0
        {
            self.line = world.line_to_leader(self.part);
            self.since = now;
        }
        self.send(world)
    }

    fn make(&mut self, world: &mut World) {
        let mut b = BatchBuilder::new(BuilderOptions::default());
        b.set_producer(self.id, 0, self.next_sequence);
        let mut ids = Vec::new();
        for _ in 0..=world.rng.below(4) {
            let id = world.sent.len() as u64;
            world.sent.push(Sent { producer: self.me, index: self.next_index });
            b.append(world.wall_ms(), None, Some(&id.to_be_bytes()), wellhead_record::NO_HEADERS)
                .expect("it is small");
            self.next_index += 1;
            ids.push(id);
        }
        let (now, sequence) = (world.now_ms, self.next_sequence);
        world.trace.line(|| {
            format!("{now} producer {} on {}: {ids:?} from sequence {sequence}", self.me, self.part)
        });
        self.next_sequence += ids.len() as i32;
        self.open.push_back(Batch { ids, bytes: b.finish().expect("it has records") });
    }

    fn send(&mut self, world: &World) -> Result<(), String> {
        let Some(line) = &mut self.line else { return Ok(()) };
        let mut taken = true;
        if self.id < 0 {
            if !self.asks_id {
                self.asks_id = true;
                taken = line.send(
                    INIT,
                    &InitProducerIdRequest {
                        transactional_id: None,
                        transaction_timeout_ms: 1000,
                        ..Default::default()
                    },
                )?;
            }
        } else {
            while taken && self.flying < self.open.len() {
                if self.flying == 0 {
                    self.since = world.now_ms;
                }

                let part = &world.parts[self.part];
                let data = PartitionProduceData {
                    index: part.index,
                    records: Some(self.open[self.flying].bytes.clone().into()),
                };
                let topic = TopicProduceData {
                    name: part.topic.clone(),
                    topic_id: TopicId::ZERO,
                    partition_data: vec![data],
                };
                let request = ProduceRequest {
                    transactional_id: None,
                    acks: -1,
                    timeout_ms: 1_000,
                    topic_data: vec![topic],
                };
                taken = line.send(PRODUCE, &request)?;
                self.flying += 1;
            }
        }

        if !taken {
            self.again();
        }
        Ok(())
    }

    fn handle_responses(&mut self, world: &mut World) -> Result<(), String> {
        while let Some(line) = &mut self.line {
            match line.answer()? {
                Received::Nothing => return Ok(()),
                Received::Closed => self.again(),
                Received::Response(bytes) if self.asks_id => {
                    let r = decode::<InitProducerIdRequest>(&bytes, INIT)?;
                    if r.error_code == 0 {
                        (self.id, self.asks_id) = (world.new_producer(r.producer_id)?, false);
                    } else {
                        self.again();
                    }
                }

                Received::Response(bytes) => {
                    self.since = world.now_ms;
                    let r = decode::<ProduceRequest>(&bytes, PRODUCE)?;
                    let Some(p) = r.responses.first().and_then(|t| t.partition_responses.first())
                    else {
                        return Err("a produce response leaves out its partition".into());
                    };

                    let code = Code(p.error_code);
                    let (part, now) = (self.part, world.now_ms);
                    world.trace.line(|| {
                        format!(
                            "{now} producer {} on {part}: {code:?} at {}",
                            self.me, p.base_offset
                        )
                    });

                    if code == Code::NO_ERROR {
                        let batch = self.open.pop_front().ok_or("an answer to nothing")?;
                        self.flying -= 1;
                        self.known = true;
                        self.acknowledged += 1;
                        world.mark("batches acknowledged");
                        world.parts[part].acknowledge(p.base_offset, &batch.ids)?;
                    } else {
                        world.mark("batches refused");
                        self.again();
                    }
                }
            }
        }
        Ok(())
    }
}
