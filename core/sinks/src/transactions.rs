//! Finds offsets, one in each partition of a topic, that divide no transaction.
//!
//! The last stable offsets (LSOs) are not enough. The markers of a commit reach its partitions at
//! different times, and an open transaction hides the later commits in its partitions only.
//!
//! So the LSOs are read first, then the producers whose transactions are ongoing, and then the high
//! watermarks. A transaction with a record below an LSO was decided before the second step, so all
//! its records are below the high watermarks. If one of them is above an LSO, then either its
//! marker follows it, or its producer has not begun another transaction. The LSOs are a boundary if
//! the batches between the two offsets show neither.

use crate::source::REQUEST_TIMEOUT;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Admin, TopicPartition};

/// A coordinator that does not respond matters only to its own transactions.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub enum Boundary {
    /// By partition.
    At(Vec<i64>),
    /// A transaction that is open from this offset may hide a part of a committed one.
    Blocked { partition: i32, offset: i64 },
}

pub fn find_boundary(admin: &Admin, partitions: &[TopicPartition]) -> Result<Boundary> {
    let latest: Vec<_> = partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
    let ends = |read_committed| -> Result<Vec<i64>> {
        let listed = admin.list_offsets(&latest, read_committed, REQUEST_TIMEOUT)?;
        listed.into_iter().map(|(_, end)| Ok(end?.offset)).collect()
    };
    let stable = ends(true)?;
    if ends(false)? == stable {
        return Ok(Boundary::At(stable));
    }

    let (ongoing, _) = admin.list_transactions(&["Ongoing"], &[], None, COORDINATOR_TIMEOUT)?;
    let ongoing: Vec<_> = ongoing.iter().map(|transaction| transaction.producer_id).collect();
    for ((tp, &offset), high) in partitions.iter().zip(&stable).zip(ends(false)?) {
        if admin.has_decided_transaction(tp.clone(), offset..high, &ongoing, REQUEST_TIMEOUT)? {
            return Ok(Boundary::Blocked { partition: tp.partition, offset });
        }
    }
    Ok(Boundary::At(stable))
}
