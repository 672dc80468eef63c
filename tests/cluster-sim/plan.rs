//! The fault classes of one seed. Each seed enables only a few, to explore them in depth (swarm
//! testing).

use crate::tier;
use crate::transactions::Options;
use wellhead_base::env::Rng;

/// Every n-th seed adds the transactional workload.
const TRANSACTION_STRIDE: u64 = 8;
/// Every n-th seed from the first one on lasts for months, with its own workload and faults.
const MONTHS_STRIDE: u64 = 16;
const MONTHS_FIRST: u64 = 4;
/// These seeds have the clock check and the disk reserve. No regression seed is among them,
/// because the additional frames and writes would change its course.
const GUARDS_STRIDE: u64 = 9;
const GUARDS_FIRST: u64 = 5;
/// In one in this many seeds, one node has the disk of a Mac.
const MAC_STRIDE: u64 = 10;
const MAC_FIRST: u64 = 3;
/// The seeds from this one on run the event store's workload.
pub const EVENT_STORE_FIRST: u64 = 1_000_000_000;
/// The seeds from this one on have tiered topics.
pub const TIER_FIRST: u64 = 2_000_000_000;
/// Of those, every n-th has a single node, and every m-th lasts for months.
const TIER_SINGLE_STRIDE: u64 = 3;
const TIER_MONTHS_STRIDE: u64 = 5;

#[derive(Debug, Clone)]
pub struct Plan {
    pub nodes: usize,
    /// The duration of the fault phase, in milliseconds.
    pub faults_ms: i64,
    // Probabilities per second, in thousandths.
    pub kills: u64,
    pub power_cuts: u64,
    /// All nodes lose power at once.
    pub blackouts: u64,
    /// A machine stops in the middle of what it writes.
    pub crashes: u64,
    /// A process pauses.
    pub pauses: u64,
    pub isolations: u64,
    pub stuck_disks: u64,
    /// Graceful shutdowns.
    pub stops: u64,
    /// Partitions move to other nodes, and leaders to those that are preferred.
    pub moves: u64,
    /// A wall clock jumps.
    pub jumps: u64,
    /// One machine's files are damaged, lost or restored from a backup.
    pub disk_faults: u64,
    /// The first node crashes, or one of its writes fails, while the second joins it.
    pub troubled_join: bool,
    /// At the end one node accepts no connections, while its own still work.
    pub one_way: bool,
    /// The nodes' properties give the topics their durability and `min.insync.replicas`.
    pub node_defaults: bool,
    // The network, and the machines' steps.
    pub delay_ms: u64,
    /// Frames per thousand that stall their connection, so that other connections overtake it.
    pub stalls: u64,
    pub step_ms: u64,
    pub sync_ms: u64,
    // Work.
    pub producers: usize,
    pub in_flight: usize,
    /// Milliseconds from one batch of a producer to the next.
    pub batch_ms: u64,
    pub segment_bytes: u64,
    /// The topics are of that class. Then a power cut is one of the `disk_faults`.
    pub page_cache: bool,
    /// Its topics are of both classes, whatever `page_cache` says.
    pub transactions: Option<Options>,
    pub months: bool,
    pub event_store: bool,
    /// The event store's bucket, if it is tiered.
    pub store_tier: Option<tier::options::Options>,
    pub tier: Option<tier::options::Options>,
    /// The machine whose disk ignores case and needs a separate flush.
    pub mac: Option<usize>,
    pub properties: Vec<(String, String)>,
}

impl Plan {
    /// The faults of an ordinary seed, and always kills, pauses and network partitions.
    fn draw_event_store(seed: u64) -> Self {
        // Odd seeds have no workload of their own.
        let mut plan = Self::draw((seed % (EVENT_STORE_FIRST / 2)) * 2 + 1);
        let mut rng = Rng::seeded(seed);
        for (name, value) in [
            ("wellhead.key.index.memory.bytes", [4_096, 1 << 20][rng.below(2) as usize]),
            ("transaction.state.log.num.partitions", 1),
            ("log.index.interval.bytes", 100),
            ("transaction.abort.timed.out.transaction.cleanup.interval.ms", 200),
        ] {
            plan.properties.push((name.into(), value.to_string()));
        }
        plan.properties.retain(|(name, _)| name != "log.cleaner.backoff.ms");
        plan.properties.push(("log.cleaner.backoff.ms".into(), "400".into()));

        let store_tier = seed.is_multiple_of(3).then(|| {
            let mut options =
                tier::options::Options::draw(&mut rng, false, false, &mut plan.properties);
            // An erasure passes over an object that stays unreadable, as over a lost one.
            options.faults.unreadable_objects = 0;
            options
        });
        if store_tier.is_some() {
            plan.jumps = 0;
            plan.properties.retain(|(name, _)| name != "wellhead.tier.chunk.bytes");
            plan.properties.push(("wellhead.tier.chunk.bytes".into(), "3000".into()));
        }
        Self {
            event_store: true,
            store_tier,
            faults_ms: 6_000,
            kills: plan.kills.max(100),
            pauses: plan.pauses.max(200),
            isolations: plan.isolations.max(400),
            stalls: [0, 10][rng.below(2) as usize],
            moves: 0,
            troubled_join: false,
            ..plan
        }
    }

    /// The faults of an ordinary seed, on clocks that agree, and always kills.
    fn draw_tier(seed: u64) -> Self {
        let index = (seed - TIER_FIRST) % (EVENT_STORE_FIRST / 2);
        let mut plan = Self::draw(index * 2 + 1);
        let lasts_months = index % TIER_MONTHS_STRIDE == 1;
        let (rng, properties) = (&mut Rng::seeded(seed), &mut plan.properties);
        let tier = tier::options::Options::draw(rng, lasts_months, plan.page_cache, properties);
        if index % TIER_SINGLE_STRIDE == 2 {
            (plan.nodes, plan.isolations, plan.disk_faults, plan.mac) = (1, 0, 0, None);
        }
        Self {
            tier: Some(tier),
            faults_ms: if lasts_months { 2_500 } else { 7_000 },
            kills: plan.kills.max(100),
            step_ms: plan.step_ms.max(8),
            moves: 0,
            jumps: 0,
            troubled_join: false,
            ..plan
        }
    }

    pub fn draw(seed: u64) -> Self {
        if seed >= TIER_FIRST {
            return Self::draw_tier(seed);
        }
        if seed >= EVENT_STORE_FIRST {
            return Self::draw_event_store(seed);
        }

        let mut rng = Rng::seeded(seed ^ 0xc1a5_7e12);
        let mut rate = |percent: u64, most: u64| {
            if rng.below(100) < percent { 1 + rng.below(most) } else { 0 }
        };
        let mut plan = Self {
            nodes: 3,
            faults_ms: 8_000,
            kills: rate(50, 500),
            power_cuts: rate(50, 500),
            blackouts: rate(40, 300),
            crashes: rate(40, 400),
            pauses: rate(35, 400),
            isolations: rate(50, 500),
            stuck_disks: rate(30, 300),
            stops: rate(40, 400),
            moves: rate(40, 800),
            jumps: rate(20, 300),
            disk_faults: rate(50, 1_500),
            troubled_join: rate(25, 1) > 0,
            one_way: rate(6, 1) > 0,
            node_defaults: rate(30, 1) > 0,
            delay_ms: 1 + rate(60, 12),
            stalls: 0,
            step_ms: 2 + rate(80, 6),
            sync_ms: 1 + rate(60, 12),
            producers: 3,
            in_flight: 1,
            batch_ms: 5 + rate(80, 60),
            segment_bytes: 2_000,
            page_cache: false,
            transactions: None,
            months: seed % MONTHS_STRIDE == MONTHS_FIRST,
            event_store: false,
            store_tier: None,
            tier: None,
            mac: (seed % MAC_STRIDE == MAC_FIRST).then_some((seed / MAC_STRIDE % 3) as usize),
            properties: Vec::new(),
        };

        if plan.months {
            let properties = crate::months::properties();
            return Self { troubled_join: false, step_ms: 12, properties, ..plan };
        }

        let has_guards = seed % GUARDS_STRIDE == GUARDS_FIRST;
        if !has_guards {
            plan.properties.push(("wellhead.clock.skew.max.ms".into(), "-1".into()));
        }
        let reserve_bytes = if has_guards { "131072" } else { "0" };
        plan.properties.push(("wellhead.disk.reserve.bytes".into(), reserve_bytes.into()));

        plan.nodes += usize::from(rng.below(5) == 0);
        plan.producers += rng.below(4) as usize;
        plan.in_flight += rng.below(4) as usize;
        plan.segment_bytes = [1_500, 20_000, 1 << 20][rng.below(3) as usize];
        if rng.below(4) == 0 {
            plan.page_cache = true;
            (plan.power_cuts, plan.blackouts, plan.crashes) = (0, 0, 0);
            plan.kills += 200;
        }

        let mut set = |k: &str, v: u64| plan.properties.push((k.to_owned(), v.to_string()));
        set("offsets.topic.num.partitions", 1 + rng.below(2));
        set("broker.session.timeout.ms", 400 + rng.below(600));
        set("broker.heartbeat.interval.ms", 60 + rng.below(100));
        // As with the defaults, a firewalled leader is fenced before it drops its followers.
        let lag_ms = if plan.one_way { 10_000 } else { 500 };
        set("replica.lag.time.max.ms", lag_ms + rng.below(1_500));
        set("replica.fetch.wait.max.ms", 50 + rng.below(300));
        set("replica.socket.timeout.ms", 500 + rng.below(1_000));
        set("wellhead.journal.bytes", [0, 131_072, 4 << 20][rng.below(3) as usize]);
        set("num.recovery.threads.per.data.dir", 1);
        set("wellhead.scrub.interval.ms", 1_000 + rng.below(4_000));
        if plan.node_defaults {
            set("min.insync.replicas", 2);
            let class = if plan.page_cache { "page-cache" } else { "fsync" };
            plan.properties.push(("wellhead.durability".into(), class.into()));
        }

        if seed.is_multiple_of(TRANSACTION_STRIDE) {
            plan.transactions = Some(Options::draw(seed, &mut rng, &mut plan.properties));
            plan.stalls = [0, 5, 20][rng.below(3) as usize];
            // Leaves most of the run time to the transactions.
            plan.batch_ms += 100;
        }
        plan
    }
}
