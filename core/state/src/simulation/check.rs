//! Safety checks after each step, and liveness checks after the last fault.
//!
//! - Visible records are identical everywhere and never change. `page-cache` may lose records only
//!   if all replicas that had them lost power.
//! - Every ISR and ELR member has all visible records, on disk under `fsync`.
//! - Each leader epoch has one leader. No ISR member is fenced, stopping, on a failed disk, or
//!   admitted for progress under an earlier broker epoch.
//! - Within 30 virtual seconds of the last fault, every partition accepts writes, every ISR is
//!   full, reassignments are complete, and all images are equal.

use super::network::Key;
use super::oracle::same_visible;
use super::world::World;
use crate::image::MetadataImage;
use std::collections::BTreeMap;

impl World {
    pub fn written(&self) -> usize {
        self.truths.values().map(|t| t.records.len()).sum()
    }

    pub fn check(&mut self) -> Result<(), String> {
        self.one_leader_each()?;
        for node in self.nodes.values_mut().filter(|n| n.up) {
            same_visible(node, &mut self.truths)?;
        }
        if let Some(why) = self.truths.values_mut().find_map(|t| t.broken.take()) {
            return Err(why);
        }
        self.members_hold_all()
    }

    fn one_leader_each(&mut self) -> Result<(), String> {
        for node in self.nodes.values_mut() {
            for (key, epoch) in node.led.drain(..) {
                let first = *self.leaders.entry((key, epoch)).or_insert(node.id);
                if first != node.id {
                    return Err(format!(
                        "brokers {first} and {} both lead {key:?} in epoch {epoch}",
                        node.id
                    ));
                }
            }
        }
        Ok(())
    }

    /// Every electable replica has all records that were visible, subject to its topic's durability
    /// class; no ISR contains a fenced or stopping broker.
    fn members_hold_all(&mut self) -> Result<(), String> {
        for topic in self.image.topics() {
            let page_cache = self.image.rules(topic).page_cache;
            for (i, p) in topic.partitions.iter().enumerate() {
                let key = (topic.id, i as i32);
                if let Some(b) = p.isr.iter().find(|b| !self.image.replica_available(p, **b)) {
                    return Err(format!(
                        "broker {b} is in the ISR of {key:?} and is fenced, stopping, unknown, or \
                         has it on a disk that failed"
                    ));
                }

                let Some(truth) = self.truths.get(&key) else { continue };
                let all = truth.records.len();
                for b in p.isr.iter().chain(&p.eligible) {
                    let node = self.nodes.get_mut(b).expect("a broker");
                    // Lost pages count from the next registration on.
                    let unnoticed = page_cache
                        && node.lost_epoch.is_some()
                        && node.lost_epoch == self.image.node(*b).map(|n| n.epoch);
                    if unnoticed || all == 0 {
                        continue;
                    }

                    let missing = |has: i64| {
                        format!(
                            "broker {b} may lead {key:?} and has {has} of {all} records that were \
                             visible: {p:?}"
                        )
                    };
                    let Some(part) = node.parts.get_mut(&key) else { return Err(missing(0)) };
                    let held = part.log.ends().acknowledged(page_cache);
                    if held < all as i64 {
                        return Err(missing(held));
                    }
                    if let Some(at) = (part.good.min(all)..all)
                        .find(|at| part.log.records[*at] != truth.records[*at])
                    {
                        return Err(format!(
                            "broker {b} may lead {key:?} and has another record at {at}: {p:?}"
                        ));
                    }
                    part.good = part.good.max(all);
                }
            }
        }
        Ok(())
    }

    /// Whether every partition accepts writes, every ISR is complete and every reassignment has
    /// ended; `before` is what was visible when the faults ended.
    pub fn whole(&self, before: &BTreeMap<Key, usize>) -> Result<(), String> {
        for topic in self.image.topics() {
            for (i, p) in topic.partitions.iter().enumerate() {
                let key = (topic.id, i as i32);
                let is = format!("{} {i} is {p:?}", topic.name);
                if p.leader < 0
                    || p.isr.len() < p.replicas.len()
                    || !p.adding.is_empty()
                    || !p.removing.is_empty()
                    || p.recovering
                {
                    return Err(is);
                }
                if self.truths.get(&key).map_or(0, |t| t.records.len())
                    <= before.get(&key).copied().unwrap_or(0)
                {
                    return Err(format!("{is} and acknowledges nothing"));
                }
            }
        }
        Ok(())
    }

    /// At the same offset of the metadata log every node has the same image, also through a
    /// snapshot.
    pub fn same_images(&self) -> Result<(), String> {
        for node in self.nodes.values() {
            let mut image = node.image.clone();
            for r in &self.history[node.applied..] {
                image.replay(r).map_err(|e| e.to_string())?;
            }
            if image != self.image {
                return Err(format!("broker {} has another image", node.id));
            }
        }
        let restored =
            MetadataImage::restore(self.image.settings().clone(), &self.image.snapshot())
                .map_err(|e| e.to_string())?;
        if restored == self.image { Ok(()) } else { Err("the snapshot gives another image".into()) }
    }
}
