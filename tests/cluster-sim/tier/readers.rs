//! Consumers and lookups by time, each compared with the history. Compacted topics are never read
//! from the bucket, so they are left out.

use super::history::{Batch, Kind, Partition, Record, decode};
use super::{Clients, Target};
use crate::transactions::requests;
use crate::world::Step;
use std::collections::BTreeSet;
use std::rc::Rc;
use wellhead_base::Code;
use wellhead_log::LogOffsets;
use wellhead_wire::messages::fetch_response::PartitionData;

const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
/// The first version with topic ids.
const FETCH_VERSION: i16 = 13;

/// Reads a few responses from the start or from a random offset, again and again.
pub async fn run_consumer(clients: Rc<Clients>) -> Step {
    let client = &clients.client;
    loop {
        client.sleep_up_to(60).await;
        let Some(target) = clients.pick_readable() else { continue };
        let end = clients.partition(target).map_or(0, |partition| partition.end());
        let offset = if client.chance(25) { 0 } else { client.below(end as u64 + 1) as i64 };
        let mut position = Position { offset, last_epoch: -1, is_committed: client.chance(50) };
        for _ in 0..client.below(12) {
            let slot =
                if client.chance(10) { client.any_slot() } else { client.leader(target.name) };
            let max_bytes = client.pick(&[1, 300, 1 << 20]);
            clients.fetch(target, slot, &mut position, max_bytes).await?;
        }
    }
}

pub async fn run_lookups(clients: Rc<Clients>) -> Step {
    let client = &clients.client;
    loop {
        client.sleep_up_to(80).await;
        let Some(target) = clients.pick_readable() else { continue };
        let near = clients.partition(target).and_then(|partition| {
            let batch =
                partition.batches.get(client.below(partition.end() as u64 / 2 + 1) as usize);
            batch.map(|batch| batch.max_timestamp + client.below(3) as i64 - 1)
        });
        let near = near.unwrap_or(0);
        let timestamp = client.pick(&[EARLIEST, MAX_TIMESTAMP, near, near, near]);
        let is_committed = timestamp != MAX_TIMESTAMP && client.chance(50);
        clients.look_up(target, timestamp, is_committed).await?;
    }
}

pub struct Position {
    pub offset: i64,
    pub last_epoch: i32,
    pub is_committed: bool,
}

/// What a leader had before a request was sent to it.
struct LeaderView {
    offsets: LogOffsets,
    /// It must not serve the records below this offset.
    deleted: i64,
}

impl Clients {
    fn pick_readable(&self) -> Option<Target> {
        self.pick(|partition| self.is_reading.get() && !partition.policy.is_compacted)
    }

    /// Reads a partition from its start to its end.
    pub async fn read_all(&self, target: Target, is_committed: bool) -> Step {
        let mut position = Position { offset: -1, last_epoch: -1, is_committed };
        while self.partition(target).is_some_and(|partition| position.offset < partition.end()) {
            if position.offset < 0 {
                position.offset = self.look_up(target, EARLIEST, is_committed).await?.unwrap_or(-1);
                continue;
            }
            let slot = self.client.leader(target.name);
            if self.fetch(target, slot, &mut position, 1 << 20).await? == Code::OFFSET_OUT_OF_RANGE
            {
                (position.offset, position.last_epoch) = (-1, -1);
            }
        }
        Ok(())
    }

    /// Advances `position`.
    pub async fn fetch(
        &self,
        target: Target,
        slot: usize,
        position: &mut Position,
        max_bytes: i32,
    ) -> Step<Code> {
        let mut request = requests::fetch(target.name, position.offset, max_bytes).1;
        (request.isolation_level, request.max_wait_ms) = (position.is_committed.into(), 100);
        request.topics[0].topic_id = target.topic_id;
        request.topics[0].partitions[0].last_fetched_epoch = position.last_epoch;

        let view = self.leader_view(target, slot);
        let response = self.client.call(slot, (FETCH_VERSION, request)).await?;
        let data = response.and_then(|mut r| r.responses.pop()?.partitions.pop());
        let (Some(data), Some(partition)) = (data, self.partition(target)) else {
            self.client.sleep_up_to(20).await;
            return Ok(Code::REQUEST_TIMED_OUT);
        };

        let (offset, code) = (position.offset, Code(data.error_code));
        let is_cold = view.as_ref().is_some_and(|view| offset < view.offsets.log_start);
        let batches = match decode(data.records.as_deref().unwrap_or_default()) {
            // The damage of a disk is visible to consumers until the replica is repaired.
            Err(_) if !is_cold && self.damaged_slot.get() == Some(slot) => Ok(Vec::new()),
            batches => batches,
        };
        let checked = batches.and_then(|batches| {
            check_fetch(&partition, position, view.as_ref(), &data, &batches).map(|()| batches)
        });
        let batches = checked.map_err(|e| {
            format!("{e} (a fetch of {} at {offset} from machine {slot})", target.name)
        })?;

        if let Some(last) = batches.last() {
            (position.offset, position.last_epoch) = (last.offsets.end, last.leader_epoch);
        }
        if is_cold && (!batches.is_empty() || code == Code::KAFKA_STORAGE_ERROR) {
            self.client.mark(if code.is_ok() { "cold fetches" } else { "failed cold fetches" });
        }
        self.client.trace(format_args!(
            "fetched {} on {slot}: {offset}..{}, {code:?}",
            target.name, position.offset
        ));
        Ok(code)
    }

    /// Returns the offset, if the request succeeded.
    async fn look_up(
        &self,
        target: Target,
        timestamp: i64,
        is_committed: bool,
    ) -> Step<Option<i64>> {
        let mut request = requests::latest_offset(target.name);
        request.1.isolation_level = is_committed.into();
        request.1.topics[0].partitions[0].timestamp = timestamp;
        let slot = self.client.leader(target.name);
        let view = self.leader_view(target, slot);
        let response = self.client.call(slot, request).await?;
        let found = response.and_then(|mut r| r.topics.pop()?.partitions.pop());
        let found = found.filter(|found| found.error_code == 0);
        let (Some(found), Some(view), Some(partition)) = (found, view, self.partition(target))
        else {
            self.client.sleep_up_to(20).await;
            return Ok(None);
        };
        if timestamp != EARLIEST && (0..view.offsets.log_start).contains(&found.offset) {
            self.client.mark("lookups in the bucket");
        }
        check_lookup(&partition, &view, timestamp, is_committed, found.offset).map_err(|e| {
            format!(
                "{e} (a lookup of {timestamp} in {} on machine {slot}, read_committed: \
                 {is_committed}, gave {})",
                target.name, found.offset
            )
        })?;
        Ok(Some(found.offset))
    }

    fn leader_view(&self, target: Target, slot: usize) -> Option<LeaderView> {
        let replica = self.client.node(slot)?.partitions.get(target.topic_id, target.name.1)?;
        let state = Some(replica.leader_state()).filter(|state| state.is_leader())?;
        let (offset, epoch) = self.partition(target)?.deleted;
        let deleted = if state.leader_epoch() >= epoch { offset } else { 0 };
        Some(LeaderView { offsets: replica.log.offsets().ok()?, deleted })
    }
}

fn check_fetch(
    partition: &Partition,
    position: &Position,
    view: Option<&LeaderView>,
    data: &PartitionData,
    batches: &[Batch],
) -> Step {
    let is_out_of_range = Code(data.error_code) == Code::OFFSET_OUT_OF_RANGE;
    if is_out_of_range && position.offset >= partition.deletable
        || data.log_start_offset > partition.deletable
    {
        return Err(format!(
            "R-RANGE {:?} with the start {}, but only {} may be deleted",
            Code(data.error_code),
            data.log_start_offset,
            partition.deletable
        ));
    }
    // A deposed leader may lack the consumer's epoch.
    if data.diverging_epoch.end_offset >= 0
        && view.is_some_and(|view| position.offset <= view.offsets.high_watermark)
    {
        return Err(format!("R-READ {:?} after {}", data.diverging_epoch, position.last_epoch));
    }
    // A leader can commit a batch and lose its replica before the history has seen it.
    let Some(last) = batches.last().filter(|last| last.offsets.end <= partition.end()) else {
        return Ok(());
    };
    if let Some(view) = view.filter(|view| position.offset < view.deleted) {
        return Err(format!("R-GONE the records below {} were deleted", view.deleted));
    }
    let limit = if position.is_committed { data.last_stable_offset } else { data.high_watermark };
    if last.offsets.start >= limit {
        return Err(format!("R-READ {:?} is served beyond {limit}", last.offsets));
    }
    let known = partition.compare(position.offset, batches).map_err(|e| format!("R-READ {e}"))?;
    if position.is_committed { check_aborted(data, known) } else { Ok(()) }
}

/// Filters the batches as a `read_committed` consumer does.
fn check_aborted(data: &PartitionData, batches: &[Batch]) -> Step {
    let mut listed = data.aborted_transactions.clone().unwrap_or_default();
    let mut aborting = BTreeSet::new();
    for batch in batches {
        let begun = listed.extract_if(.., |a| a.first_offset < batch.offsets.end);
        aborting.extend(begun.map(|a| a.producer_id));
        match batch.kind {
            Kind::Marker { commit: false } => drop(aborting.remove(&batch.producer_id)),
            Kind::Marker { .. } => {}
            _ if batch.agrees(aborting.contains(&batch.producer_id)) => {}
            _ => return Err(format!("R-READ {batch:?} with {:?}", data.aborted_transactions)),
        }
    }
    Ok(())
}

fn check_lookup(
    partition: &Partition,
    view: &LeaderView,
    timestamp: i64,
    is_committed: bool,
    found: i64,
) -> Step {
    if (0..view.deleted).contains(&found) {
        return Err(format!("R-GONE the records below {} were deleted", view.deleted));
    }
    if timestamp == EARLIEST && found > partition.deletable {
        return Err(format!("R-RANGE only {} may be deleted", partition.deletable));
    }
    if timestamp == EARLIEST || found >= partition.end() {
        return Ok(());
    }
    let records = |offsets: std::ops::Range<i64>| {
        let batches = partition.within(offsets.clone()).iter();
        let batches = batches.filter(|batch| !is_committed || batch.kind != Kind::Aborted);
        batches.flat_map(|batch| &batch.records).filter(move |r| offsets.contains(&r.offset))
    };
    let result = records(found..found + 1).next();
    if found >= 0 && result.is_none_or(|result| result.timestamp < timestamp) {
        return Err(format!("R-TIME the result is {result:?}"));
    }
    let is_better = |other: &&Record| match (timestamp, result) {
        (MAX_TIMESTAMP, Some(result)) => {
            (other.timestamp, found) > (result.timestamp, other.offset)
        }
        _ => other.timestamp >= timestamp && (found < 0 || other.offset < found),
    };
    let end = if is_committed { view.offsets.last_stable } else { view.offsets.high_watermark };
    match records(partition.deletable..end).find(is_better) {
        Some(better) => Err(format!("R-TIME {better:?} is missed, with {:?}", view.offsets)),
        None => Ok(()),
    }
}
