//! When a damaged replica may truncate its log: only once no election can count on it.

use crate::image::Partition;

/// The pause after an attempt that did not remove the damage.
const RETRY_MS: i64 = 30_000;

/// The repair of one damaged replica.
#[derive(Debug, Clone, Copy)]
pub struct Repair {
    found_ms: i64,
    /// The metadata offset from which the replica may truncate.
    released_at: Option<i64>,
    retry_ms: i64,
}

/// The node's current view.
#[derive(Debug, Clone, Copy)]
pub struct RepairInput<'a> {
    pub now_ms: i64,
    pub node_id: i32,
    /// At least as new as `metadata_offset`.
    pub partition: &'a Partition,
    pub metadata_offset: i64,
    /// False under Apache Kafka's controllers and at feature level 0.
    pub controller_takes_reports: bool,
    /// A log that does not load has never fetched in this process.
    pub log_loads: bool,
    /// `replica.lag.time.max.ms`.
    pub lag_ms: i64,
}

/// The driver's next action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairStep {
    Wait,
    /// Report the damage, and call [`Repair::on_released`] if the controller agrees.
    Report,
    /// Call [`Repair::on_started`] and repair the log.
    Begin,
}

impl Repair {
    /// `previous` is an attempt that left the replica damaged; its backoff still applies.
    pub fn new(now_ms: i64, previous: Option<Self>) -> Self {
        Self {
            found_ms: now_ms,
            released_at: None,
            retry_ms: previous.map_or(now_ms, |p| p.retry_ms),
        }
    }

    pub fn step(&mut self, input: &RepairInput<'_>) -> RepairStep {
        let needed = input.partition.counts_on(input.node_id);
        let safe = if *input.partition.replicas == [input.node_id] {
            true
        } else if input.controller_takes_reports {
            // A forced election has chosen it since.
            self.released_at.take_if(|at| input.metadata_offset >= *at && needed);
            let Some(released_at) = self.released_at else { return RepairStep::Report };
            input.metadata_offset >= released_at
        } else {
            // Until the lag time is over, the leader may add it to the ISR for an earlier fetch.
            let lagged = input.now_ms - self.found_ms > input.lag_ms;
            input.partition.leader >= 0 && !needed && (lagged || !input.log_loads)
        };
        if safe && input.now_ms >= self.retry_ms { RepairStep::Begin } else { RepairStep::Wait }
    }

    pub fn on_released(&mut self, metadata_offset: i64) {
        self.released_at = Some(metadata_offset);
    }

    pub fn on_started(&mut self, now_ms: i64) {
        self.retry_ms = now_ms + RETRY_MS;
    }

    /// A released replica is about to truncate, so it must not be elected for its current log.
    pub fn is_released(&self) -> bool {
        self.released_at.is_some()
    }
}

/// Whether a damaged leader leaves the ISR under a controller that takes no damage reports. Below
/// `min_isr` it would stay an eligible leader, and block writes without being repaired, so one
/// that is still readable does not go that far.
pub fn damaged_leader_resigns(partition: &Partition, min_isr: usize, readable: bool) -> bool {
    partition.isr.len() > if readable { min_isr } else { 1 }
}
