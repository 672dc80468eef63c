//! The controller: broker registration, heartbeats, fencing and failover (Kafka's
//! `ClusterControlManager` and `BrokerHeartbeatManager`, KIP-631).
//!
//! [`Controller`] holds the quorum leader's soft state; a new leader gives every broker a full
//! session. Replicated state is in `image`, and leader election in `image::election`.
//!
//! Each command returns a [`Decision`]: a batch of records, and the response to send once it is
//! committed. The caller replays it before the next command. A broker's partitions are found by
//! scanning the image, which costs nanoseconds per partition and needs no index.
//!
//! A broker registers as fenced, and becomes active once it has replayed its registration. In a
//! controlled shutdown its leaderships move, and it may exit when the other brokers have seen that.
//! A session timeout or a confirmed exit fences it until it has caught up again.

mod directories;
mod growth;
mod isr;
mod reassignment;
pub mod reconcile;
mod recovery;
#[cfg(test)]
mod tests;

use crate::image::{
    Broker, DataLoss, Decision, Endpoint, FeatureRange, MetadataImage, Record, api_error,
};
use std::collections::BTreeMap;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, TopicId};

pub use directories::DirAssignment;
pub use isr::{AlterPartition, AlteredPartition};
pub use reassignment::PartitionReassignment;
pub use recovery::{DamageReport, LogReport, ReplicaReportResult};

/// The session timeout for Apache Kafka's brokers, which send a heartbeat every 2 s (Kafka's
/// `broker.session.timeout.ms`).
const KAFKA_SESSION_MS: i64 = 9_000;
/// A broker without a heartbeat for this long is probed, at the same interval.
const SILENCE_MS: i64 = 1_000;
/// A shorter gap between ticks never counts as a process pause.
const PAUSE_MIN_MS: i64 = 400;
/// A partition change has 50 to 80 bytes, so this many fit in `QUORUM_BATCH_BYTES_MAX`.
const FAILOVER_PARTITIONS_MAX: usize = 100_000;
/// Limits on list and string lengths in a registration, which every node stores.
const ITEMS_MAX: usize = 256;
const TEXT_MAX: usize = 1_000;

/// The time and metadata offset at which a command is decided.
#[derive(Debug, Clone, Copy)]
pub struct DecisionContext {
    /// Monotonic time.
    pub now_ms: i64,
    /// The offset that the next record of the metadata log gets.
    pub offset: i64,
}

/// A BrokerRegistration request.
#[derive(Debug, Clone)]
pub struct BrokerRegistration {
    pub cluster_id: String,
    pub id: i32,
    pub incarnation: TopicId,
    pub endpoints: Vec<Endpoint>,
    pub features: Vec<FeatureRange>,
    pub rack: Option<String>,
    pub directories: Vec<TopicId>,
    /// The previous broker epoch after a clean shutdown, otherwise -1.
    pub previous_epoch: i64,
}

/// A BrokerHeartbeat request.
#[derive(Debug, Clone, Copy)]
pub struct BrokerHeartbeat {
    pub id: i32,
    pub epoch: i64,
    /// The last offset of the metadata log that it has replayed.
    pub offset: i64,
    pub want_fence: bool,
    pub want_stop: bool,
}

/// The response to a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeartbeatResult {
    pub fenced: bool,
    /// Whether it has read its own registration, and if it was fenced since, that too.
    pub caught_up: bool,
    /// It may stop now.
    pub stop: bool,
}

#[derive(Debug, Clone, Copy)]
struct BrokerSession {
    last_heartbeat_ms: i64,
    last_probe_ms: i64,
    offset: i64,
    /// The metadata offset that a fenced broker must reach to be unfenced.
    unfence_offset: Option<i64>,
    /// The metadata offset that the other brokers must reach before this one may exit.
    shutdown_offset: Option<i64>,
    /// The process has exited or has permission to.
    exited: bool,
}

impl BrokerSession {
    fn new(now_ms: i64) -> Self {
        Self {
            last_heartbeat_ms: now_ms,
            last_probe_ms: now_ms,
            offset: -1,
            unfence_offset: None,
            shutdown_offset: None,
            exited: false,
        }
    }
}

/// The active controller's unreplicated state.
#[derive(Debug)]
pub struct Controller {
    session_ms: i64,
    sessions: BTreeMap<i32, BrokerSession>,
    last_tick_ms: i64,
    /// Convergence state kept between ticks.
    reconciler: reconcile::Reconciler,
    recovery: recovery::Recovery,
    /// Each broker's last registration error.
    last_rejections: BTreeMap<i32, Error>,
}

impl Controller {
    /// `session_ms` is how long a broker may be silent.
    pub fn new(now_ms: i64, session_ms: i64, image: &MetadataImage) -> Self {
        let session = |b: &Broker| {
            (
                b.id,
                BrokerSession {
                    shutdown_offset: b.stopping.then_some(i64::MAX),
                    exited: b.fenced,
                    ..BrokerSession::new(now_ms)
                },
            )
        };
        Self {
            session_ms,
            sessions: image.nodes().map(session).collect_btree(),
            last_tick_ms: now_ms,
            reconciler: reconcile::Reconciler::default(),
            recovery: recovery::Recovery::default(),
            last_rejections: BTreeMap::new(),
        }
    }

    /// Handles BrokerRegistration and responds with the broker epoch.
    pub fn register(
        &mut self,
        at: DecisionContext,
        image: &MetadataImage,
        new: BrokerRegistration,
    ) -> Decision<Result<i64, Error>> {
        if let Err(e) = self.check(at, image, &new) {
            return Decision { records: Vec::new(), response: Err(e) };
        }

        let known = image.node(new.id);
        let clean_shutdown = known.is_none_or(|b| b.epoch == new.previous_epoch);
        let broker = Broker {
            id: new.id,
            incarnation: new.incarnation,
            epoch: at.offset,
            endpoints: new.endpoints,
            features: new.features,
            rack: new.rack,
            // The first node already leads all partitions and stays unfenced.
            fenced: !image.is_standalone() || new.id != image.settings().node_id,
            stopping: false,
            directories: new.directories,
        };
        if let Err(e) = check_features(image, &broker) {
            return Decision { records: Vec::new(), response: Err(e) };
        }

        if let Some(b) = known.filter(|b| b.incarnation == new.incarnation) {
            // The same process retries, or has new listeners.
            let amended =
                Broker { epoch: b.epoch, fenced: b.fenced, stopping: b.stopping, ..broker };
            let records = if amended == *b {
                Vec::new()
            } else {
                with_partition_changes(image, vec![Record::Broker(amended)], DataLoss::Nothing)
            };
            return Decision { records, response: Ok(b.epoch) };
        }

        let others = |b: &Broker| {
            !b.directories.is_empty()
                && !b.directories.iter().any(|d| broker.directories.contains(d))
        };
        let lost = match known {
            Some(b) if !broker.directories.is_empty() && others(b) => DataLoss::All(b.id),
            _ if clean_shutdown => DataLoss::Nothing,
            Some(b) if (0..b.epoch).contains(&new.previous_epoch) => DataLoss::Restored(b.id),
            _ => DataLoss::Unsynced(new.id),
        };

        let unfence_offset = broker.fenced.then_some(at.offset);
        self.sessions
            .insert(new.id, BrokerSession { unfence_offset, ..BrokerSession::new(at.now_ms) });
        self.last_rejections.remove(&new.id);
        debug_assert!(known.is_none_or(|b| b.epoch < broker.epoch), "broker epochs increase");

        let sole = known
            .filter(|_| matches!(lost, DataLoss::All(_)))
            .map(|old| directories::replaced(image, old, &broker));
        let mut records = with_partition_changes(image, vec![Record::Broker(broker)], lost);
        records.extend(sole.into_iter().flatten());
        Decision { records, response: Ok(at.offset) }
    }

    /// Whether this rejection differs from the broker's previous one, so that retries are logged
    /// once.
    pub fn is_new_rejection(&mut self, id: i32, why: &Error) -> bool {
        self.last_rejections
            .insert(id, why.clone())
            .is_none_or(|last| (last.code, last.message()) != (why.code, why.message()))
    }

    /// Validates a registration.
    fn check(
        &self,
        at: DecisionContext,
        image: &MetadataImage,
        new: &BrokerRegistration,
    ) -> Result<(), Error> {
        let reject = |code, why: String| Err(api_error(code, why));
        let id = new.id;
        if new.cluster_id != image.cluster_id() {
            let why = format!(
                "This is cluster {}, and broker {id} belongs to {}. Start it with the address \
                 of its own cluster.",
                image.cluster_id(),
                new.cluster_id
            );
            return reject(Code::INCONSISTENT_CLUSTER_ID, why);
        }

        if id < 0 {
            return reject(
                Code::INVALID_REGISTRATION,
                format!("A broker id must not be negative: {id}."),
            );
        }
        if image.is_standalone() && id != image.settings().node_id && image.partition_count() > 0 {
            let first = image.settings().node_id;
            return reject(
                Code::INVALID_REGISTRATION,
                format!("Node {first} holds all partitions and must register first."),
            );
        }

        let texts = new
            .endpoints
            .iter()
            .flat_map(|e| [&e.listener, &e.host])
            .chain(new.features.iter().map(|f| &f.feature))
            .chain(&new.rack);
        if new.endpoints.len().max(new.features.len()).max(new.directories.len()) > ITEMS_MAX
            || texts.into_iter().any(|t| t.len() > TEXT_MAX)
        {
            let why = format!(
                "Broker {id} names more than {ITEMS_MAX} addresses, features or directories, or \
                 one with more than {TEXT_MAX} bytes."
            );
            return reject(Code::INVALID_REGISTRATION, why);
        }

        let taken =
            |b: &Broker| b.id != id && b.directories.iter().any(|d| new.directories.contains(d));
        if let Some(b) = image.nodes().find(|b| taken(b)) {
            let why = format!(
                "A data directory of broker {id} belongs to broker {0}. Start it with node.id={0}, \
                 or give it an empty one.",
                b.id
            );
            return reject(Code::INVALID_REGISTRATION, why);
        }

        let Some(known) = image.node(id).filter(|b| b.incarnation != new.incarnation) else {
            return Ok(());
        };
        // Directories and addresses are exclusive, so the previous process has exited.
        let follows = known.endpoints == new.endpoints
            && known.directories.iter().any(|d| new.directories.contains(d));
        if !follows
            && self.sessions.get(&id).is_some_and(|c| {
                !c.exited && at.now_ms - c.last_heartbeat_ms <= self.session_timeout_ms(known)
            })
        {
            let why = format!(
                "Another broker with id {id} is alive. Give this one a unique node.id. If the \
                 other was killed, registration succeeds {} ms after its last heartbeat.",
                self.session_timeout_ms(known)
            );
            return reject(Code::DUPLICATE_BROKER_REGISTRATION, why);
        }

        if known.epoch >= at.offset {
            // A log that Kafka once took over from ZooKeeper may hold such epochs.
            let why = format!(
                "Broker {id} had epoch {}, but the metadata log is at offset {}, so a higher \
                 broker epoch cannot be assigned.",
                known.epoch, at.offset
            );
            return reject(Code::INVALID_REGISTRATION, why);
        }
        Ok(())
    }

    /// Handles BrokerHeartbeat. `failed` lists the broker's offline data directories.
    pub fn heartbeat(
        &mut self,
        at: DecisionContext,
        image: &MetadataImage,
        beat: BrokerHeartbeat,
        failed: &[TopicId],
    ) -> Decision<Result<HeartbeatResult, Error>> {
        let broker = match registered_broker(image, (beat.id, beat.epoch)) {
            Ok(broker) => broker,
            Err(e) => return Decision { records: Vec::new(), response: Err(e) },
        };

        let session = self.sessions.entry(beat.id).or_insert(BrokerSession::new(at.now_ms));
        (session.last_heartbeat_ms, session.offset, session.exited) =
            (at.now_ms, beat.offset, false);
        // A broker that was isolated acts as a leader until it has replayed its fencing.
        let back = broker.fenced && !broker.is_apache_kafka();
        session.unfence_offset = back.then(|| session.unfence_offset.unwrap_or(at.offset - 1));
        let caught_up = beat.offset >= session.unfence_offset.unwrap_or(0).max(broker.epoch);

        let mut result = HeartbeatResult { fenced: broker.fenced, caught_up, stop: false };
        let change = |fenced, stopping| Record::BrokerChange {
            id: beat.id,
            epoch: beat.epoch,
            fenced,
            stopping,
            directories: Vec::new(),
        };

        let mut records = Vec::new();
        if broker.fenced {
            if beat.want_stop {
                session.exited = true;
                result.stop = true;
            } else if !beat.want_fence
                && !broker.stopping
                && !broker.is_older_release()
                && result.caught_up
                && directories::has_online_dir(broker, failed)
            {
                (result.fenced, session.unfence_offset) = (false, None);
                self.reconciler.note_offline(image);
                records = with_partition_changes(
                    image,
                    vec![change(Some(false), false)],
                    DataLoss::Nothing,
                );
            }
        } else if beat.want_fence {
            result.fenced = true;
            records =
                with_partition_changes(image, vec![change(Some(true), false)], DataLoss::Nothing);
        } else if beat.want_stop && !broker.stopping {
            records = with_partition_changes(image, vec![change(None, true)], DataLoss::Nothing);
            session.shutdown_offset = Some(at.offset + records.len() as i64 - 1);
        } else if beat.want_stop {
            // A new controller does not know when the shutdown began, and uses the current offset.
            let stop_at =
                session.shutdown_offset.filter(|o| *o < i64::MAX).unwrap_or(at.offset - 1);
            session.shutdown_offset = Some(stop_at);
            let reads = |b: &Broker| self.sessions.get(&b.id).is_some_and(|c| c.offset >= stop_at);
            if image.nodes().filter(|b| b.active()).all(reads) {
                result = HeartbeatResult { fenced: true, stop: true, ..result };
                records = with_partition_changes(
                    image,
                    vec![change(Some(true), false)],
                    DataLoss::Nothing,
                );
                self.mark_exited(beat.id);
            }
        }

        if records.is_empty() && !result.fenced {
            (records, result.fenced) = directories::failed(image, broker, failed);
        }
        Decision { records, response: Ok(result) }
    }

    /// How long this broker may be silent.
    fn session_timeout_ms(&self, broker: &Broker) -> i64 {
        if broker.is_apache_kafka() {
            self.session_ms.max(KAFKA_SESSION_MS)
        } else {
            self.session_ms
        }
    }

    fn mark_exited(&mut self, id: i32) {
        if let Some(c) = self.sessions.get_mut(&id) {
            c.exited = true;
        }
    }

    /// Fences a broker whose port refuses connections, without waiting for its session timeout.
    pub fn on_broker_exit(&mut self, image: &MetadataImage, id: i32, epoch: i64) -> Decision<()> {
        let alive = image.node(id).filter(|b| b.epoch == epoch);
        if alive.is_some() {
            self.mark_exited(id);
        }
        Decision { records: fence(image, alive.into_iter()), response: () }
    }

    /// The unfenced brokers with a late heartbeat, whose ports should be probed.
    pub fn brokers_to_probe(&mut self, now_ms: i64, image: &MetadataImage) -> Vec<i32> {
        let silent =
            |c: &BrokerSession| now_ms - c.last_heartbeat_ms.max(c.last_probe_ms) > SILENCE_MS;
        let mut found = Vec::new();
        for (id, session) in self
            .sessions
            .iter_mut()
            .filter(|(id, c)| silent(c) && image.node(**id).is_some_and(|b| !b.fenced))
        {
            session.last_probe_ms = now_ms;
            found.push(*id);
        }
        found
    }

    /// AllocateProducerIds: the first id of a block, and how many it has.
    pub fn allocate_producer_ids(
        &self,
        image: &MetadataImage,
        sender: (i32, i64),
    ) -> Decision<Result<(i64, i64), Error>> {
        match registered_broker(image, sender) {
            Ok(_) => image.producer_ids_for(sender.0, sender.1),
            Err(e) => Decision { records: Vec::new(), response: Err(e) },
        }
    }

    /// When [`Self::on_time`] is due. Ticks are frequent so that controller pauses can be detected.
    pub fn wake_at(&self) -> i64 {
        self.last_tick_ms + self.session_ms / 4
    }

    /// Fences brokers whose sessions are over, and updates the feature level and agreed defaults.
    pub fn on_time(&mut self, at: DecisionContext, image: &MetadataImage) -> Decision<()> {
        // After a controller pause, heartbeats may still be unread. Extend the sessions.
        let gap = at.now_ms - self.last_tick_ms;
        if gap > (self.session_ms / 2).max(PAUSE_MIN_MS) {
            for c in self.sessions.values_mut() {
                c.last_heartbeat_ms = at.now_ms.min(c.last_heartbeat_ms + gap);
            }
        }
        self.last_tick_ms = at.now_ms;
        let silent = |b: &&Broker| {
            !b.fenced
                && self
                    .sessions
                    .get(&b.id)
                    .is_none_or(|c| at.now_ms - c.last_heartbeat_ms > self.session_timeout_ms(b))
        };
        // The quorum would reject an oversized batch at every tick. The next tick fences the rest.
        let mut replicas = 0;
        let fits = |b: &&Broker| {
            let is_first = replicas == 0;
            replicas += image.replica_count(b.id);
            is_first || replicas.min(image.partition_count()) <= FAILOVER_PARTITIONS_MAX
        };
        let mut records = fence(image, image.nodes().filter(silent).take_while(fits));
        let outdated =
            image.raise_automatically(image).is_some() || !image.agree_on_defaults().is_empty();
        if records.is_empty() && outdated {
            records = with_partition_changes(image, records, DataLoss::Nothing);
        }
        self.recovery.forget_elected(image);
        Decision { records, response: () }
    }

    /// Handles UnregisterBroker for a fenced broker without replicas.
    pub fn remove(&mut self, image: &MetadataImage, id: i32) -> Decision<Result<(), Error>> {
        let reject = |code, why: String| Decision {
            records: Vec::new(),
            response: Err(api_error(code, why)),
        };
        let Some(broker) = image.node(id) else {
            return reject(
                Code::BROKER_ID_NOT_REGISTERED,
                format!("Broker {id} is not registered."),
            );
        };
        let held = image.replica_count(id);
        if !broker.fenced || held > 0 {
            let why = format!(
                "Broker {id} holds {held} replica(s) and is {}. Move them and stop it first.",
                if broker.fenced { "stopped" } else { "running" }
            );
            return reject(Code::INVALID_REQUEST, why);
        }
        self.sessions.remove(&id);
        let removal = vec![Record::RemoveBroker { id, epoch: broker.epoch }];
        let mut records = with_partition_changes(image, removal, DataLoss::Nothing);
        let key = format!("node/{id}/decommissioning");
        if image.controller_state(&key).is_some() {
            records.push(Record::controller_state(key, None));
        }
        Decision { records, response: Ok(()) }
    }
}

/// Fails if a broker lacks what the cluster uses.
fn check_features(image: &MetadataImage, broker: &Broker) -> Result<(), Error> {
    let id = broker.id;
    let why = if broker.is_older_release() {
        format!("Node {id} runs a release before 0.5, which cannot join. Upgrade it.")
    } else if broker.is_apache_kafka() && image.archives().next().is_some() {
        format!("The cluster has tiered topics, which Apache Kafka's broker {id} cannot serve.")
    } else if let Some((feature, level)) = image.unsupported_feature(&broker.features) {
        format!(
            "The cluster uses {feature} at level {level}, which broker {id} does not support. \
             Upgrade it."
        )
    } else {
        return Ok(());
    };
    Err(api_error(Code::UNSUPPORTED_VERSION, why))
}

/// Returns the broker if it is registered with this epoch.
fn registered_broker(image: &MetadataImage, (id, epoch): (i32, i64)) -> Result<&Broker, Error> {
    match image.node(id) {
        None => Err(api_error(
            Code::BROKER_ID_NOT_REGISTERED,
            format!("Broker {id} is not registered."),
        )),
        Some(b) if b.epoch != epoch => Err(api_error(
            Code::STALE_BROKER_EPOCH,
            format!("Broker {id} has epoch {}, not {epoch}.", b.epoch),
        )),
        Some(b) => Ok(b),
    }
}

/// Extends broker records with the resulting ISR and leader changes, as one batch.
fn with_partition_changes(
    image: &MetadataImage,
    mut records: Vec<Record>,
    lost: DataLoss,
) -> Vec<Record> {
    let mut next = image.clone();
    for r in &records {
        next.replay(r).expect("a record that was made from this image fits it");
    }
    let follow_ups: [fn(&MetadataImage, &MetadataImage) -> Vec<Record>; 3] = [
        |next, before| Vec::from_iter(next.raise_automatically(before)),
        |next, _| next.agree_on_defaults(),
        growth::replicate_on_join,
    ];
    for follow_up in follow_ups {
        for r in follow_up(&next, image) {
            next.replay(&r).expect("a record that was made from this image fits it");
            records.push(r);
        }
    }
    let changes = next.partition_changes(lost);
    if crate::bugs::check_invariants() {
        assert_failed_over(next, &changes);
    }
    records.extend(changes);
    records
}

/// After `changes`, no partition depends on an unavailable replica.
fn assert_failed_over(mut image: MetadataImage, changes: &[Record]) {
    let replayed = changes.iter().try_for_each(|record| image.replay(record));
    debug_assert!(replayed.is_ok(), "{replayed:?}");
    for p in image.topics().flat_map(|topic| &topic.partitions) {
        debug_assert!(p.isr.iter().all(|b| image.replica_available(p, *b)), "stale ISR: {p:?}");
        debug_assert!(p.leader < 0 || p.isr.contains(&p.leader), "stale leader: {p:?}");
    }
}

fn fence<'a>(image: &MetadataImage, brokers: impl Iterator<Item = &'a Broker>) -> Vec<Record> {
    let change = |b: &Broker| Record::BrokerChange {
        id: b.id,
        epoch: b.epoch,
        fenced: Some(true),
        stopping: false,
        directories: Vec::new(),
    };
    let records: Vec<Record> = brokers.filter(|b| !b.fenced).map(change).collect();
    if records.is_empty() {
        records
    } else {
        with_partition_changes(image, records, DataLoss::Nothing)
    }
}
