//! What a fetch brought of one partition becomes something that waits for the application, or a
//! reason to wait. Pure.
//!
//! What waiting does not cure (damaged records, a refusal) is told once for its place. It is asked
//! for again all the same, ever more seldom: a repaired disk or another leader has it whole.

use super::State;
use super::faults::Fault;
use crate::config::{ConsumerConfig, Reset};
use crate::consumer::cursor::{Cursor, Place, Start};
use crate::consumer::queue::{Item, Load, Queue};
use crate::consumer::records::{Damage, Extent, Fetched};
use crate::types::TopicPartition;
use wellhead_base::{Code, Error};

/// What a fetch brought of one partition.
#[derive(Debug)]
pub(crate) struct Answer {
    pub code: Code,
    pub high: i64,
    pub last_stable: i64,
    pub low: i64,
    /// Who answered, and the leader epoch that it was asked with.
    pub node: i32,
    pub leader_epoch: i32,
    /// A replica that is nearer to this reader; -1: none.
    pub nearer: i32,
    pub fetched: Fetched,
}

/// What the driver is to do about an answer.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Todo {
    pub wake: bool,
    pub refresh_metadata: bool,
    /// Another broker is to be asked.
    pub moved: bool,
}

/// An error of a place, which comes behind the records before it: its offset, and where to go on
/// behind it.
type Told = (i64, Option<i64>, Error);

impl State {
    /// The one that was asked has named another leader: that one is asked without a pause.
    pub fn leader_named(&mut self, tp: &TopicPartition) {
        if let Some(c) = self.cursors.get_mut(tp).filter(|c| c.halt.is_none()) {
            c.retry_at_ms = 0;
        }
    }

    /// Takes one partition's share of a fetch that asked for `asked`.
    pub fn fetched(
        &mut self,
        tp: &TopicPartition,
        asked: i64,
        answer: Answer,
        cfg: &ConsumerConfig,
        now_ms: i64,
    ) -> Todo {
        let mut todo = Todo::default();
        let stores = self.has(Fault::StoresWhatIsQueued);
        let Some(c) = self.cursors.get_mut(tp).filter(|c| c.place == Place::At(asked) && c.flows())
        else {
            return todo;
        };
        if answer.leader_epoch < c.proven {
            // Of a leader that another one has followed, whose log may have other records there.
            return todo;
        }
        if !answer.code.is_ok() && Self::leaves_near(c, answer.node, cfg, now_ms) {
            return Todo {
                moved: true,
                refresh_metadata: answer.code != Code::OFFSET_NOT_AVAILABLE,
                ..todo
            };
        }
        if answer.code.is_ok() && answer.nearer >= 0 && answer.nearer != answer.node {
            Self::moves_near(c, answer.nearer, cfg, now_ms);
            return Todo { moved: true, ..todo };
        }
        let mut told = None;
        match answer.code {
            Code::NO_ERROR => {
                (c.high, c.low, c.last_stable) = (answer.high, answer.low, answer.last_stable);
                c.refused = None;
                // Whether damaged records are whole again shows when they are read.
                c.halt = c.halt.filter(|h| h.code == Code::BAD_MSG);
                let fetched = answer.fetched;
                match fetched.extent() {
                    Ok(Some(extent)) if extent.offset_next > asked => {
                        let load = Load::new(tp.clone(), c.version, extent, fetched);
                        c.place = Place::At(extent.offset_next);
                        c.trail.passed(extent.leader_epoch, extent.epoch_from);
                        if stores {
                            c.stored = Some((extent.offset_next, -1, None));
                        }
                        c.queued_records += load.records;
                        c.queued_bytes += load.bytes;
                        c.received += load.bytes as u64;
                        self.received += load.bytes as u64;
                        self.queue.push(Item::Load(load));
                        todo.wake = true;
                    }
                    Ok(extent) => told = useless(tp, asked, extent, &fetched),
                    Err(d) => told = Some((d.at, d.behind, d.error)),
                }
                if cfg.eof
                    && told.is_none()
                    && let Some(offset) = newly_at_end(c, cfg.read_committed)
                {
                    self.queue.push(Item::Eof { tp: tp.clone(), version: c.version, offset });
                    todo.wake = true;
                }
            }
            Code::OFFSET_OUT_OF_RANGE => {
                todo.wake = true;
                c.place = out_of_range(tp, asked, cfg.reset, &mut self.queue);
            }
            code => {
                c.retry_at_ms = now_ms + cfg.fetch_error_backoff_ms;
                let replaced =
                    matches!(code, Code::NOT_LEADER_FOR_PARTITION | Code::FENCED_LEADER_EPOCH);
                c.refused = replaced.then_some(answer.leader_epoch);
                todo.refresh_metadata = code.retriable()
                    || code == Code::UNKNOWN_TOPIC_OR_PART
                    || code == Code::UNKNOWN_TOPIC_ID;
                told = refusal(tp, code, asked, todo.refresh_metadata);
            }
        }
        if let Some((at, behind, e)) = told
            && c.halts(at, behind, e.code, now_ms, cfg.fetch_error_backoff_ms)
        {
            self.queue.push(Item::Error(e.at(tp.topic.clone(), tp.partition, at)));
            todo.wake = true;
        }
        todo
    }
}

/// What is wrong with an answer that has nothing from `asked` on, unless it is simply empty.
fn useless(
    tp: &TopicPartition,
    asked: i64,
    extent: Option<Extent>,
    fetched: &Fetched,
) -> Option<Told> {
    let error = match extent {
        // Asking again at once would get the same answer.
        Some(extent) => {
            let why = format!(
                "{tp}: the broker gave records up to offset {} where {asked} was asked for",
                extent.offset_next
            );
            Error::new(Code::BAD_MSG, why)
        }
        None if fetched.records.is_empty() => return None,
        None => {
            let why = format!(
                "{tp}: the batch at offset {asked} came cut off; raise fetch.message.max.bytes"
            );
            Error::new(Code::MSG_SIZE_TOO_LARGE, why)
        }
    };
    Some((asked, None, error))
}

/// The partition's end, once for each time that it is reached. It is told with the last records: a
/// fetch session leaves a partition out in which nothing changed, so the next answer may never
/// mention it.
fn newly_at_end(c: &mut Cursor, read_committed: bool) -> Option<i64> {
    let end = if read_committed && c.last_stable >= 0 { c.last_stable } else { c.high };
    match c.place {
        Place::At(next) if next >= end && c.eof_at != next => {
            c.eof_at = next;
            Some(next)
        }
        _ => None,
    }
}

/// Where a partition goes on whose log does not have `asked`.
fn out_of_range(tp: &TopicPartition, asked: i64, reset: Reset, queue: &mut Queue) -> Place {
    match reset {
        Reset::Earliest => Place::Find(Start::Earliest),
        Reset::Latest => Place::Find(Start::Latest),
        Reset::Error => {
            let why =
                format!("{tp}: offset {asked} is out of range and auto.offset.reset is error");
            let e = Error::new(Code::AUTO_OFFSET_RESET, why);
            queue.push(Item::Error(e.at(tp.topic.clone(), tp.partition, asked)));
            Place::Nowhere
        }
    }
}

/// What the application hears of a broker's error. `passing`: new metadata may cure it.
fn refusal(tp: &TopicPartition, code: Code, asked: i64, passing: bool) -> Option<Told> {
    if code == Code::INVALID_MSG {
        // The broker found the damage itself.
        let d = Damage::new(&tp.topic, tp.partition, asked, None, "it is damaged on the broker");
        return Some((asked, None, d.error));
    }
    (!passing).then(|| (asked, None, Error::new(code, format!("{tp}: {}", code.description()))))
}
