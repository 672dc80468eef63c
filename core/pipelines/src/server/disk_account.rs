//! Checks a query's writes against the volumes that will store them, on every node with a replica.

use super::volume::Volume;
use crate::catalog::Object;
use crate::protocol::{NodeRequest, decode, encode};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use wellhead_base::Result;
use wellhead_base::lock::Mutex;
use wellhead_broker::extension::Host;
use wellhead_streams::run::{DiskGuard, DiskWrite};

/// Producers fill the volumes too.
const CREDIT_LIFETIME: Duration = Duration::from_secs(5);
const MEASURE_TIMEOUT: Duration = Duration::from_millis(500);

pub struct DiskAccount {
    host: Host,
    internal_prefix: String,
    outputs: BTreeSet<String>,
    log: Mutex<Balance>,
    spill: Mutex<Balance>,
    snapshots: Mutex<Balance>,
}

#[derive(Default)]
struct Balance {
    /// What may be written without measuring again, and since when.
    credit: Option<(u64, Instant)>,
    /// What was written since a volume became low. None while none is.
    low_bytes: Option<u64>,
    written_bytes: u64,
    /// The write that ended the last run.
    refused_bytes: Option<u64>,
}

impl DiskAccount {
    pub fn new(host: Host, object: &Object) -> DiskAccount {
        let outputs = object.job.iter().flat_map(|job| job.writes.clone()).collect();
        let (internal_prefix, (log, spill, snapshots)) =
            (object.topic_prefix(), Default::default());
        DiskAccount { host, internal_prefix, outputs, log, spill, snapshots }
    }

    pub fn has_refused_spill(&self) -> bool {
        self.spill.lock().refused_bytes.is_some()
    }

    /// Fails while a new run would be refused like the last one, after restoring its state in vain.
    /// `spills_less`: the new run has smaller steps.
    pub fn begin_run(&self, spills_less: bool) -> Result<()> {
        let (log, spill) = (&mut *self.log.lock(), &mut *self.spill.lock());
        if let Some(bytes) = log.refused_bytes {
            self.measure(DiskWrite::Log, log, bytes)?;
        }
        if let Some(bytes) = spill.refused_bytes.filter(|_| !spills_less) {
            let needed = (spill.written_bytes + bytes) / 4 * 5;
            self.measure(DiskWrite::Spill, &mut Balance::default(), needed)?;
        }
        (log.refused_bytes, *spill) = (None, Balance::default());
        Ok(())
    }

    /// Returns the credit that is left after a write.
    fn measure(&self, write: DiskWrite, balance: &mut Balance, bytes: u64) -> Result<u64> {
        let volumes = self.volumes(write);
        let is_low = volumes.iter().any(|(_, volume)| volume.is_low_after(bytes));
        balance.low_bytes = is_low.then(|| balance.low_bytes.unwrap_or(0));
        // A query can do without snapshots, so they have no share.
        let used = if write == DiskWrite::Snapshot { Some(u64::MAX) } else { balance.low_bytes };
        volumes.into_iter().try_fold(u64::MAX, |credit, (node, volume)| {
            Ok(credit.min(volume.admit(node, bytes, used.unwrap_or(0))?))
        })
    }

    /// Omits a node that is down, or whose release does not know the request.
    fn volumes(&self, write: DiskWrite) -> Vec<(i32, Volume)> {
        let host = &self.host;
        if write != DiskWrite::Log {
            return Vec::from_iter(Volume::of(&host.directory()).map(|v| (host.node_id(), v)));
        }
        let nodes = host.replica_nodes(&|topic| {
            topic.starts_with(&self.internal_prefix) || self.outputs.contains(topic)
        });
        let of_node = |node| {
            let response = host.call(node, &encode(&NodeRequest::Volumes), MEASURE_TIMEOUT);
            let volumes: Vec<Volume> = response.and_then(|body| decode(&body)).unwrap_or_default();
            volumes.into_iter().map(move |volume| (node, volume))
        };
        nodes.into_iter().flat_map(of_node).collect()
    }
}

impl DiskGuard for DiskAccount {
    fn admit(&self, write: DiskWrite, bytes: u64) -> Result<()> {
        let balance = &mut *match write {
            DiskWrite::Log => self.log.lock(),
            DiskWrite::Snapshot => self.snapshots.lock(),
            _ => self.spill.lock(),
        };
        balance.credit = Some(match balance.credit.take() {
            Some((credit, since)) if bytes <= credit && since.elapsed() < CREDIT_LIFETIME => {
                (credit - bytes, since)
            }
            _ => {
                let credit = self.measure(write, balance, bytes);
                (credit.inspect_err(|_| balance.refused_bytes = Some(bytes))?, Instant::now())
            }
        });
        balance.low_bytes = balance.low_bytes.map(|used| used + bytes);
        balance.written_bytes += bytes;
        Ok(())
    }
}
