//! The records that consumers have seen, against which every broker is checked.

use super::network::Key;
use super::node::Node;
use crate::replica::Replica;
use std::collections::BTreeMap;

/// The records of one partition that readers have seen, which include all acknowledged ones.
#[derive(Debug, Default)]
pub(super) struct Truth {
    pub records: Vec<(i32, u64)>,
    /// The last leader epoch that began with a loss that was allowed; earlier leaders do not count
    /// any more.
    pub since: i32,
    /// The records visible before each such loss. They may reappear: a replica that still has them
    /// may lead later.
    pub before: Vec<Vec<(i32, u64)>>,
    pub broken: Option<String>,
}

/// Visible records are identical on all brokers and never change.
pub(super) fn same_visible(
    node: &mut Node,
    truths: &mut BTreeMap<Key, Truth>,
) -> Result<(), String> {
    for (key, part) in &mut node.parts {
        let (epoch, visible, leads) = match &part.replica {
            Replica::Leader(l) => (l.epoch(), l.watermark(), true),
            Replica::Follower(f) => (f.leader_epoch(), f.readable().unwrap_or(0), false),
            Replica::Idle { .. } => continue,
        };
        let (visible, truth) = (visible as usize, truths.entry(*key).or_default());
        if epoch < truth.since {
            continue;
        }

        let Some(shown) = part.log.records.get(..visible) else {
            return Err(format!(
                "broker {} shows {visible} records of {key:?} and has {}",
                node.id,
                part.log.end()
            ));
        };

        let known = visible.min(truth.records.len());
        if let Some(at) = (part.good.min(known)..known).find(|at| shown[*at] != truth.records[*at])
        {
            return Err(format!(
                "broker {} shows {:?} at {at} of {key:?}, where {:?} was read",
                node.id, shown[at], truth.records[at]
            ));
        }
        part.good = part.good.max(known);

        if visible > known {
            let returns =
                |old: &Vec<(i32, u64)>| old.get(..visible).is_some_and(|old| old == shown);
            if !leads && !truth.before.iter().any(returns) {
                return Err(format!(
                    "follower {} shows {visible} records of {key:?}, and no leader showed more \
                     than {known}",
                    node.id
                ));
            }
            truth.records.extend(&shown[known..]);
            part.good = visible;
        }
    }
    Ok(())
}
