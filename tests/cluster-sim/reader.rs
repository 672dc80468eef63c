//! A consumer that reads one partition sequentially from its leader. An offset that it has read
//! must never be out of range.

use crate::connection::{ClientConnection, Received, decode};
use crate::history::read;
use crate::world::World;
use wellhead_base::Code;
use wellhead_wire::messages::FetchRequest;
use wellhead_wire::messages::fetch_request::{FetchPartition, FetchTopic};

const FETCH: i16 = 12;
const PATIENCE_MS: i64 = 1_500;

pub struct Reader {
    part: usize,
    pub position: i64,
    line: Option<ClientConnection>,
    asked_at: Option<i64>,
}

impl Reader {
    pub fn new(part: usize) -> Self {
        Self { part, position: 0, line: None, asked_at: None }
    }
    fn again(&mut self) {
        (self.line, self.asked_at) = (None, None);
    }

    pub fn turn(&mut self, world: &mut World) -> Result<(), String> {
        if self.line.is_none() {
            if world.rng.below(5) > 0 {
                return Ok(());
            }
            self.line = world.line_to_leader(self.part);
        }

        let Some(line) = &mut self.line else { return Ok(()) };
        let Some(since) = self.asked_at else {
            let part = &world.parts[self.part];
            let bytes = [1, 300, 1 << 20][world.rng.below(3) as usize];
            let p = FetchPartition {
                partition: part.index,
                fetch_offset: self.position,
                partition_max_bytes: bytes,
                ..Default::default()
            };
            let topic =
                FetchTopic { topic: part.topic.clone(), partitions: vec![p], ..Default::default() };
            let wait_ms = world.rng.below(100) as i32;
            let request = FetchRequest {
                max_wait_ms: wait_ms,
                min_bytes: 1,
                max_bytes: 1 << 20,
                session_epoch: -1,
                topics: vec![topic],
                ..Default::default()
            };
            if line.send(FETCH, &request)? {
                self.asked_at = Some(world.now_ms);
            } else {
                self.again();
            }
            return Ok(());
        };

        match line.answer()? {
            Received::Nothing if world.now_ms <= since + PATIENCE_MS => Ok(()),
            Received::Nothing | Received::Closed => {
                self.again();
                Ok(())
            }
            Received::Response(bytes) => {
                self.asked_at = None;
                let slot = line.slot;
                let r = decode::<FetchRequest>(&bytes, FETCH)?;
                let Some(p) = r.responses.into_iter().flat_map(|t| t.partitions).next() else {
                    self.again();
                    return Ok(());
                };

                match Code(p.error_code) {
                    Code::NO_ERROR => {}
                    Code::OFFSET_OUT_OF_RANGE => {
                        let name = world.parts[self.part].name();
                        return Err(format!(
                            "{name}: all before {} was read, and machine {slot} says that it is out of range",
                            self.position
                        ));
                    }
                    _ => {
                        self.again();
                        return Ok(());
                    }
                }

                let (records, next) = read(&p.records.unwrap_or_default())?;
                let (now, at) = (world.now_ms, self.position);
                world.trace.line(|| {
                    format!(
                        "{now} reader {} at {at}: {} records of machine {slot}, watermark {}",
                        self.part,
                        records.len(),
                        p.high_watermark
                    )
                });

                for (offset, id) in records {
                    if offset >= p.high_watermark {
                        return Err(format!(
                            "{}: machine {slot} serves offset {offset} above its watermark",
                            world.parts[self.part].name()
                        ));
                    }
                    world.parts[self.part].observe(
                        &format!("machine {slot}, asked by a reader,"),
                        offset,
                        id,
                    )?;
                }

                self.position = next.unwrap_or(self.position).max(self.position);
                world.mark("pages read");
                Ok(())
            }
        }
    }
}
