//! Tests of the runtime with a minimal machine, on a real log with a manual clock and manual syncs.

pub(crate) use super::shard::LOAD_WAIT_MS;
use super::*;
use bytes::Bytes;
use wellhead_base::TopicId;
use wellhead_base::env::{Clock, ManualClock};
use wellhead_log::{AppendOrigin, CommitMode, LogConfig, LogDir, LogDirOptions, real_disk};
use wellhead_state::group::KeyValue;

pub(crate) struct Bench<S: StateMachine> {
    _dir: tempfile::TempDir,
    pub logs: LogDir,
    pub clock: Arc<ManualClock>,
    env: Arc<ShardEnv<S>>,
    partition: Arc<Partition>,
    pub shard: Shard<S>,
}

impl<S: StateMachine> Bench<S> {
    pub fn new(context: S::Context, config: RuntimeConfig) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let clock = Arc::new(ManualClock::at(1_000_000));
        let options = LogDirOptions { commit: CommitMode::Manual, ..LogDirOptions::default() };
        let logs = LogDir::open(dir.path(), real_disk(), clock.clone(), options).unwrap();
        let log = logs.partition(S::TOPIC, 0, TopicId([7; 16]), LogConfig::default()).unwrap();
        let partition = Arc::new(Partition::new(log, 0));
        let env = ShardEnv::new(context, config, clock.clone());
        let shard = Shard::new(partition.clone(), env.clone(), 1);
        Self { _dir: dir, logs, clock, env, partition, shard }
    }

    /// Assigns the partition to this node, 1, and to node 2.
    pub fn led_by(&self, leader: i32, epoch: i32) {
        let both = vec![1, 2];
        let role = image::PartitionRole {
            leader,
            leader_epoch: epoch,
            partition_epoch: epoch,
            replicas: both.clone(),
            isr: both,
            min_isr: 1,
            available: vec![(1, 1), (2, 1)],
            ..Default::default()
        };
        self.partition.assign(self.clock.mono_ms(), 1, role);
    }

    pub fn elected(&mut self, epoch: i32) {
        self.led_by(1, epoch);
        self.reload();
    }

    fn reload(&mut self) {
        self.shard.close();
        self.shard = Shard::new(self.partition.clone(), self.env.clone(), 1);
        assert!(self.shard.begin_load());
        self.shard.load();
    }

    /// Node 2 acknowledges the whole log.
    pub fn followed(&self, leader_epoch: i32, last_epoch: i32) {
        let offset = self.partition.log.offsets().unwrap().log_end;
        let fetch = wellhead_state::replica::ReplicaFetch {
            from: 2,
            broker_epoch: 1,
            leader_epoch,
            offset,
            last_epoch,
            log_start: 0,
        };
        self.partition.on_follower_fetch(self.clock.mono_ms(), &fetch).unwrap();
    }

    pub fn run<T: Send + 'static>(
        &self,
        f: impl FnOnce(&mut S) -> T + Send + 'static,
    ) -> oneshot::Receiver<CoordinatorResult<T>> {
        let (operation, receiver) = read_operation(|machine, _| f(machine));
        self.shard.submit(operation);
        receiver
    }

    pub fn ping(&self) -> oneshot::Receiver<CoordinatorResult<()>> {
        self.run(|_| ())
    }

    /// Corrupts the last record, or undoes that.
    fn flip_bit(&self) {
        let path = self.partition.log.path().join("00000000000000000000.log");
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[self.partition.log.size_bytes() as usize - 3] ^= 1;
        std::fs::write(path, bytes).unwrap();
    }
}

/// Records its events. Its timer writes the key "timer".
#[derive(Default)]
struct Recorder<const LOG_DRIVEN: bool> {
    replayed: Vec<Bytes>,
    queued: Option<&'static str>,
    completed: Vec<(&'static str, Result<(), Code>)>,
    timer: Option<i64>,
}

impl<const LOG_DRIVEN: bool> StateMachine for Recorder<LOG_DRIVEN> {
    const TOPIC: &'static str = "recorder";
    const LOG_DRIVEN: bool = LOG_DRIVEN;
    type Context = ();
    type Continuation = &'static str;

    fn new((): &(), _: i32, _: u64) -> Self {
        Self::default()
    }
    fn replay(&mut self, _: Now, entry: LogEntry<'_>) -> Result<(), String> {
        let LogEntry::Record(record) = entry else { return Err("corrupt".into()) };
        self.replayed.extend(record.key.map(Bytes::copy_from_slice));
        Ok(())
    }
    fn poll_write(&mut self) -> Option<(Vec<KeyValue>, &'static str)> {
        self.queued.take().map(|key| (vec![(key.into(), None)], key))
    }
    fn on_write_complete(&mut self, _: Now, key: &'static str, result: Result<(), Code>) {
        self.completed.push((key, result));
    }
    fn next_deadline(&self) -> Option<i64> {
        self.timer
    }
    fn on_deadline(&mut self, _: Now) {
        (self.timer, self.queued) = (None, Some("timer"));
    }
}

impl Bench<Recorder<true>> {
    /// Does not wait, so a successful append is `Uncommitted`.
    fn write(&self, keys: &[&str]) -> WriteError {
        let records: Vec<_> = keys.iter().map(|k| (Bytes::from(k.to_string()), None)).collect();
        let write = self.shard.write(&records, Instant::now());
        wellhead_net::runtime().unwrap().block_on(write).unwrap_err()
    }

    fn keys(&self) -> Result<Vec<Bytes>, String> {
        self.shard.read_committed(|machine| machine.replayed.clone())
    }
}

#[test]
fn a_timer_of_a_previous_epoch_cannot_write() {
    let mut b = Bench::<Recorder<false>>::new((), RuntimeConfig::default());
    b.elected(1);
    let at = b.clock.mono_ms() + 10;
    b.run(move |machine| machine.timer = Some(at));
    assert_eq!((b.env.wake_at.load(Ordering::SeqCst), b.shard.tick(false)), (at, Some(at)));
    b.led_by(1, 2);
    b.clock.advance(10);
    assert_eq!(b.shard.tick(false), None);
    b.shard.inspect(|m| assert_eq!(m.completed, [("timer", Err(Code::NOT_COORDINATOR))]));
    assert_eq!(b.partition.log.log_end_offset(), 0);
}

#[test]
fn a_failed_load_is_retried_with_a_new_machine() {
    let mut b = Bench::<Recorder<false>>::new((), RuntimeConfig::default());
    b.reload();
    for key in ["a", "b"] {
        b.run(move |machine| machine.queued = Some(key));
    }
    b.logs.commit_now().unwrap();
    assert!(b.shard.is_idle());
    b.shard.inspect(|m| assert_eq!(m.completed, [("a", Ok(())), ("b", Ok(()))]));
    b.flip_bit();
    b.reload();
    assert_eq!(b.ping().try_recv(), Ok(Err(Code::COORDINATOR_NOT_AVAILABLE)));
    b.flip_bit();
    assert!(b.shard.begin_load());
    b.shard.load();
    b.shard.inspect(|m| assert_eq!(m.replayed, ["a", "b"]));
}

#[test]
fn a_log_driven_machine_replays_committed_records_once_and_stops_at_corruption() {
    let b = Bench::new((), RuntimeConfig::default());
    b.write(&["a"]);
    b.logs.commit_now().unwrap();
    assert!(matches!(b.write(&["b"]), WriteError::Uncommitted(Code::REQUEST_TIMED_OUT)));
    assert_eq!(b.keys().unwrap(), ["a"]);
    b.logs.commit_now().unwrap();
    b.flip_bit();
    assert!(b.keys().is_err() && b.keys().is_err());
    b.flip_bit();
    assert_eq!(b.keys().unwrap(), ["a", "b"]);
}

#[test]
fn a_failed_write_reports_whether_anything_was_appended() {
    let b = Bench::new(
        (),
        RuntimeConfig { batch_bytes: 1, origin: AppendOrigin::Client, ..RuntimeConfig::default() },
    );
    let oversized = "x".repeat(2 << 20);
    assert!(matches!(b.write(&[&oversized, "a"]), WriteError::Rejected(_)));
    assert!(matches!(b.write(&["b", &oversized]), WriteError::Partial(_)));
    b.shard.close();
    assert!(matches!(b.write(&["c"]), WriteError::Rejected(_)));
    b.logs.commit_now().unwrap();
    assert_eq!(b.keys().unwrap(), ["b"]);
}

#[test]
fn a_new_coordinator_creates_its_topic_keeps_order_and_reloads() {
    let dir = tempfile::tempdir().unwrap();
    let broker = crate::Broker::open(dir.path(), &[]).unwrap();
    let node = broker.node();
    let runtime =
        CoordinatorRuntime::<Recorder<false>>::new(&node.membership, (), RuntimeConfig::default());
    runtime.start();
    let submit = |write: Option<&'static str>| {
        let (operation, receiver) = read_operation(move |machine: &mut Recorder<false>, _| {
            machine.queued = write;
            machine.replayed.clone()
        });
        runtime.submit("key", write.is_some(), operation);
        response(receiver)
    };
    node.runtime.block_on(async {
        assert!(submit(None).await.unwrap().is_empty() && node.topic("recorder").is_none());
        for written in ["a", "b", "c"].map(|key| submit(Some(key))) {
            written.await.unwrap();
        }
        runtime.all()[0].barrier(Instant::now() + Duration::from_secs(600)).await.unwrap();
        runtime.on_resignation(0);
        assert_eq!(submit(None).await.unwrap(), ["a", "b", "c"]);
        runtime.stop().await;
        assert_eq!(submit(None).await, Err(Code::COORDINATOR_NOT_AVAILABLE));
    });
}
