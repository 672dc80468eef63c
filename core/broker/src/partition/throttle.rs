//! Replication quotas (KIP-73): `*.replication.throttled.rate` limits the replicas in a topic's
//! `*.replication.throttled.replicas`. Kafka's reassignment tool sets both.
//!
//! An ISR member is never throttled, since producers and consumers wait for it.

use parking_lot::Mutex;
use std::time::Duration;
use wellhead_base::TopicId;
use wellhead_state::image::MetadataImage;

/// No rate is set.
const UNLIMITED: i64 = i64::MAX;
/// The longest delay, since the rate may change.
const RECHECK_MS: i64 = 1_000;

/// The side of replication that a quota limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThrottleSide {
    Leader,
    Follower,
}

impl ThrottleSide {
    pub fn rate(self) -> &'static str {
        match self {
            ThrottleSide::Leader => "leader.replication.throttled.rate",
            ThrottleSide::Follower => "follower.replication.throttled.rate",
        }
    }
    fn replicas(self) -> &'static str {
        match self {
            ThrottleSide::Leader => "leader.replication.throttled.replicas",
            ThrottleSide::Follower => "follower.replication.throttled.replicas",
        }
    }
}

/// Holds up to one second of bytes. A batch is never split; the excess becomes debt.
#[derive(Debug)]
struct TokenBucket {
    /// Bytes per second.
    rate: i64,
    /// In thousandths of a byte, so that each millisecond adds `rate`.
    left: i128,
    at_ms: i64,
}

impl TokenBucket {
    fn new() -> TokenBucket {
        TokenBucket { rate: UNLIMITED, left: 0, at_ms: 0 }
    }
    fn set(&mut self, rate: i64) {
        if self.rate != rate {
            self.rate = rate;
            self.left = self.left.clamp(0, i128::from(rate) * 1_000);
        }
    }
    /// The available bytes, or the milliseconds to wait.
    fn available(&mut self, now_ms: i64) -> Result<i64, i64> {
        if self.rate == UNLIMITED {
            return Ok(UNLIMITED);
        }
        let (rate, passed) = (i128::from(self.rate), i128::from((now_ms - self.at_ms).max(0)));
        self.at_ms = now_ms;
        self.left = (self.left + rate * passed).min(rate * 1_000);
        if self.left >= 1_000 {
            return Ok(i64::try_from(self.left / 1_000).unwrap_or(i64::MAX));
        }
        let wait = if rate == 0 { i128::from(RECHECK_MS) } else { (1_000 - self.left) / rate + 1 };
        Err(i64::try_from(wait).unwrap_or(RECHECK_MS).min(RECHECK_MS))
    }
    fn record(&mut self, bytes: usize) {
        if self.rate != UNLIMITED {
            self.left -= bytes as i128 * 1_000;
        }
    }
}

/// A node's two quotas.
#[derive(Debug)]
pub struct ReplicationThrottles {
    leader: Mutex<TokenBucket>,
    follower: Mutex<TokenBucket>,
}

impl Default for ReplicationThrottles {
    fn default() -> ReplicationThrottles {
        ReplicationThrottles {
            leader: Mutex::new(TokenBucket::new()),
            follower: Mutex::new(TokenBucket::new()),
        }
    }
}

impl ReplicationThrottles {
    fn quota(&self, side: ThrottleSide) -> &Mutex<TokenBucket> {
        match side {
            ThrottleSide::Leader => &self.leader,
            ThrottleSide::Follower => &self.follower,
        }
    }
    /// In bytes per second.
    pub fn set(&self, side: ThrottleSide, rate: i64) {
        self.quota(side).lock().set(rate);
    }
    pub fn is_limited(&self, side: ThrottleSide) -> bool {
        self.quota(side).lock().rate != UNLIMITED
    }
    /// The available bytes, or the time to wait.
    pub fn available(&self, side: ThrottleSide, now_ms: i64) -> Result<i64, Duration> {
        self.quota(side)
            .lock()
            .available(now_ms)
            .map_err(|ms| Duration::from_millis(ms.max(1) as u64))
    }
    pub fn record(&self, side: ThrottleSide, bytes: usize) {
        self.quota(side).lock().record(bytes);
    }
}

/// Whether node `me` throttles the replication of this partition to `follower`.
pub fn is_throttled(
    image: &MetadataImage,
    side: ThrottleSide,
    (topic, partition): (TopicId, i32),
    me: i32,
    follower: i32,
) -> bool {
    let Some(topic) = image.topic_by_id(topic) else { return false };
    let Some(p) = usize::try_from(partition).ok().and_then(|i| topic.partitions.get(i)) else {
        return false;
    };
    let pair = format!("{partition}:{me}");
    let named = |list: &String| list == "*" || list.split(',').any(|one| one == pair);
    !p.isr.contains(&follower) && topic.configs.get(side.replicas()).is_some_and(named)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Copies as fast as it may for so long, in pieces of this size at most.
    fn copied(q: &mut TokenBucket, piece: i64, from_ms: i64, to_ms: i64) -> i64 {
        let (mut now, mut all) = (from_ms, 0);
        while now < to_ms {
            match q.available(now) {
                Ok(room) => {
                    let bytes = if room < piece { piece } else { room.min(piece * 3) };
                    q.record(bytes as usize);
                    all += bytes;
                }
                Err(wait) => now += wait,
            }
        }
        all
    }

    #[test]
    fn a_rate_is_kept_whatever_the_size_of_a_batch() {
        for (rate, piece) in [(1_000, 10), (1_000, 5_000), (7, 1), (50_000_000, 1_000_000)] {
            let mut q = TokenBucket::new();
            q.set(rate);
            let all = copied(&mut q, piece, 0, 100_000);
            assert!((rate * 98..=rate * 102 + piece * 3).contains(&all), "{rate} {piece}: {all}");
        }
    }

    #[test]
    fn no_rate_holds_nothing_back_and_0_everything() {
        let mut q = TokenBucket::new();
        q.record(usize::MAX);
        assert_eq!(q.available(5), Ok(UNLIMITED));
        q.set(0);
        assert_eq!(
            (q.available(1_000_000), q.available(2_000_000)),
            (Err(RECHECK_MS), Err(RECHECK_MS))
        );
        // The debt of a rate that was too low is forgotten with it.
        q.set(10);
        q.record(1_000_000);
        q.set(1_000);
        assert!(q.available(2_001_000).is_ok());
    }
}
