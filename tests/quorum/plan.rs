//! The fault classes of one seed. Each seed enables only a few, to explore them in depth (swarm
//! testing).

use wellhead_base::env::Rng;
use wellhead_quorum::QuorumTiming;

#[derive(Debug, Clone)]
pub struct Plan {
    /// The duration of the fault phase, in milliseconds.
    pub faults_ms: i64,
    /// Machines; the first `voters` of them vote at the beginning, the others learn.
    pub machines: usize,
    pub voters: usize,
    // Probabilities per second, in thousandths.
    pub kills: u64,
    pub power_cuts: u64,
    /// All machines lose power at once.
    pub blackouts: u64,
    /// A machine stops in the middle of what it writes.
    pub crashes: u64,
    pub pauses: u64,
    pub isolations: u64,
    pub stuck_disks: u64,
    pub wipes: u64,
    /// A stopped machine's files are damaged, or restored from a backup.
    pub damages: u64,
    pub changes: u64,
    pub hand_overs: u64,
    /// A machine comes back under another address.
    pub moves: u64,
    // The network, in parts of a thousand messages, and milliseconds.
    pub lost: u64,
    pub doubled: u64,
    pub delay_ms: u64,
    /// Whether a dead process refuses connections instead of timing out.
    pub refuses: bool,
    // Work.
    pub step_ms: u64,
    pub sync_ms: u64,
    /// Milliseconds from one proposal to the next.
    pub propose_ms: u64,
    /// Each proposal is decided on the image as it is, as a controller does it.
    pub decides: bool,
    /// Bytes that a snapshot has at least.
    pub snapshot_bytes: usize,
    /// Metadata records that the first node had before there was a quorum.
    pub released_records: u64,
    pub times: QuorumTiming,
}

impl Plan {
    pub fn draw(seed: u64) -> Self {
        let mut rng = Rng::seeded(seed ^ 0x51ca_77e1);
        let mut rate = |percent: u64, most: u64| {
            if rng.below(100) < percent { 1 + rng.below(most) } else { 0 }
        };
        let mut plan = Self {
            faults_ms: 10_000,
            machines: 3,
            voters: 3,
            kills: rate(60, 800),
            power_cuts: rate(60, 800),
            blackouts: rate(50, 600),
            crashes: rate(50, 600),
            pauses: rate(40, 500),
            isolations: rate(60, 700),
            stuck_disks: rate(30, 300),
            wipes: rate(30, 400),
            damages: 0,
            changes: rate(40, 400),
            hand_overs: rate(20, 400),
            moves: rate(20, 400),
            lost: rate(50, 150),
            doubled: rate(40, 100),
            delay_ms: 1 + rate(60, 15),
            refuses: rate(50, 1) > 0,
            step_ms: 2 + rate(80, 6),
            sync_ms: 1 + rate(70, 15),
            propose_ms: 5 + rate(80, 60),
            decides: rate(50, 1) > 0,
            snapshot_bytes: 100,
            released_records: rate(30, 20),
            times: QuorumTiming {
                heartbeat_ms: 50,
                election_ms_min: 200,
                election_ms_max: 400,
                disk_ms: 400,
                snapshot_piece_ms: 400,
                snapshot_entries: 10,
                ..QuorumTiming::default()
            },
        };

        plan.voters += 2 * usize::from(rng.below(4) == 0);
        plan.machines = plan.voters + rng.below(3) as usize;
        plan.times.snapshot_entries += rng.below(100);
        if rng.below(20) == 0 {
            // It takes more than one message.
            plan.snapshot_bytes = 1_200_000;
        }
        if rng.below(3) == 0 {
            plan.damages = 500 + rng.below(3_000);
        }
        if rng.below(5) == 0 {
            plan.times.snapshot_bytes = 500 + rng.below(3_000);
        }
        plan
    }

    /// Nothing goes wrong but what the caller does: for measuring.
    pub fn calm(times: QuorumTiming, voters: usize) -> Self {
        Self {
            kills: 0,
            power_cuts: 0,
            blackouts: 0,
            crashes: 0,
            pauses: 0,
            isolations: 0,
            stuck_disks: 0,
            wipes: 0,
            damages: 0,
            changes: 0,
            hand_overs: 0,
            moves: 0,
            lost: 0,
            doubled: 0,
            delay_ms: 1,
            step_ms: 1,
            sync_ms: 2,
            propose_ms: 5,
            decides: false,
            machines: voters,
            voters,
            released_records: 0,
            snapshot_bytes: 100,
            times,
            ..Self::draw(0)
        }
    }
}
