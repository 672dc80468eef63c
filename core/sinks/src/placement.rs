//! Detects that a table's key may be in several partitions, without state per key.
//!
//! While one hash partitioner explains the partition of every record, each key has one partition.

use serde::{Deserialize, Serialize};
use wellhead_base::env::Rng;
use wellhead_client::partitioner::Partitioner;

const PARTITIONERS: [Partitioner; 3] =
    [Partitioner::Murmur2, Partitioner::Consistent, Partitioner::Fnv1a];

/// A bit for each of the partitioners that a record has contradicted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement(u8);

impl Placement {
    pub const ARBITRARY: Placement = Placement((1 << PARTITIONERS.len()) - 1);

    pub fn of(keys: &[Option<&[u8]>], partition: i32, partitions: u32) -> Placement {
        let (mut contradicted, mut rng) = (0, Rng::seeded(0));
        for (bit, partitioner) in PARTITIONERS.iter().enumerate() {
            let mut chosen =
                keys.iter().flatten().map(|k| partitioner.choose(Some(k), partitions, &mut rng));
            contradicted |= u8::from(chosen.any(|p| p != Some(partition))) << bit;
        }
        Placement(contradicted)
    }

    pub fn and(self, other: Placement) -> Placement {
        Placement(self.0 | other.0)
    }
}
