//! `wellhead cluster leave`: decommissions a node, waits until it is drained, and unregisters it
//! once it is stopped. Where the controller cannot decommission, the command plans the moves
//! itself.

use super::plan::Layout;
use super::reassignment::{self, POLL_INTERVAL};
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::output::{Out, some_of};
use crate::stderr::{note, progress};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use wellhead::{Admin, Code, TopicPartition};

/// Time for a clean election, and for the replicas to report their logs before an unclean one.
const ELECTION_WAIT: Duration = Duration::from_secs(3);

/// One node's departure.
pub struct Leave<'a> {
    pub cluster: &'a Cluster,
    pub admin: &'a Admin,
    pub node: i32,
}

/// The leaving node's partitions that have no leader, by what is left of them.
#[derive(Default)]
struct Offline {
    /// A replica is up, but is not known to have every acknowledged record.
    electable: Vec<TopicPartition>,
    /// Every replica is on a leaving node that is down.
    lost: Vec<TopicPartition>,
    /// A replica is on one of `awaited`, which are down and not leaving.
    waiting: Vec<TopicPartition>,
    awaited: BTreeSet<i32>,
}

impl Leave<'_> {
    pub fn run(&self, out: &mut Out, accept_data_loss: bool) -> CommandResult {
        let Self { cluster, admin, node } = *self;
        let layout = self.layout()?;
        if layout.placer(&layout.decommissioning()).available().iter().all(|id| *id == node) {
            return Err(Failure::new("No other node is up that could take over")
                .hint("`wellhead cluster status` shows the nodes."));
        }
        let recorded = self.record(&layout)?;
        self.restore_leaders(accept_data_loss, recorded)?;
        if let (_, reduced @ 1..) = layout.drain(node) {
            let remedy = if recorded {
                "They get it back when a node joins"
            } else {
                "After adding a node, restore it with `wellhead topic alter TOPIC --replicas N`"
            };
            note(format_args!(
                "too few nodes are up: {reduced} partition(s) may lose a replica. {remedy}."
            ));
        }
        if !recorded {
            reassignment::start(cluster, admin, &self.layout()?.drain(node).0, false)?;
        }
        let gone = !self.wait_until_drained(recorded)?.is_up(node);
        if gone {
            admin.unregister_broker(node, cluster.timeout).map_err(|e| cluster.failure(&e))?;
        } else if !recorded {
            note(
                "the decommissioning is not recorded (see docs/guides/scaling.md), so the node can still \
                 receive replicas: stop it before you create topics or remove another node",
            );
        }
        if out.json {
            out.value(&json!({ "node": node, "empty": true, "gone": gone }))
        } else if gone {
            out.line(&format!("Node {node} is no longer a member."))
        } else {
            out.line(&format!("Node {node} is drained. Stop it, then run this again to remove it."))
        }
    }

    pub fn cancel(&self, out: &mut Out) -> CommandResult {
        let Self { cluster, admin, node } = *self;
        if !self.layout()?.decommissioning().contains(&node) {
            return Err(Failure::new(format!("Node {node} is not being decommissioned"))
                .hint("`wellhead cluster status` shows the nodes."));
        }
        admin.set_decommissioning(node, false, cluster.timeout).map_err(|e| cluster.failure(&e))?;
        if out.json {
            return out.value(&json!({ "node": node, "decommissioning": false }));
        }
        out.line(&format!(
            "Node {node} stays. `wellhead cluster rebalance --execute` moves replicas back to it."
        ))
    }

    fn layout(&self) -> Result<Layout> {
        Layout::read(self.cluster, self.admin)
    }

    /// Records the decommissioning, if this cluster and this user can.
    fn record(&self, layout: &Layout) -> Result<bool> {
        if !layout.wanted.as_ref().is_some_and(|wanted| wanted.nodes.contains_key(&self.node)) {
            return Ok(false);
        }
        match self.admin.set_decommissioning(self.node, true, self.cluster.timeout) {
            Ok(()) => Ok(true),
            Err(e) if e.code == Code::CLUSTER_AUTHORIZATION_FAILED => Ok(false),
            Err(e) => Err(self.cluster.failure(&e)),
        }
    }

    /// A partition without a leader cannot be moved: elects one, or explains the choices.
    fn restore_leaders(&self, accept_data_loss: bool, recorded: bool) -> CommandResult {
        let Self { cluster, admin, node } = *self;
        let began = Instant::now();
        let (layout, offline) = loop {
            let layout = self.layout()?;
            let Some(offline) = Offline::of(&layout, node) else { return Ok(()) };
            if began.elapsed() >= ELECTION_WAIT {
                break (layout, offline);
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        offline.explain().for_each(note);
        if !accept_data_loss || !offline.waiting.is_empty() {
            let stays = " The node stays decommissioning; --cancel ends that.";
            return Err(Failure::new(format!(
                "Node {node} cannot be drained while partitions on it have no leader"
            ))
            .hint(format!(
                "Start the nodes that are down, which loses nothing. If their data is gone for \
                 good, run `wellhead cluster leave --node N --accept-data-loss` for each.{}",
                if recorded { stays } else { "" }
            )));
        }
        let (mut replacements, _) = layout.drain(node);
        replacements.retain(|(partition, _)| offline.lost.contains(partition));
        reassignment::start(cluster, admin, &replacements, false)?;
        reassignment::elect(cluster, admin, true, &[offline.electable, offline.lost].concat())
    }

    /// Waits as long as copying takes, but fails if nothing can proceed for the command's timeout.
    fn wait_until_drained(&self, recorded: bool) -> Result<Layout> {
        let Self { cluster, admin, node } = *self;
        let bar = progress("partitions left", None);
        let mut active_at = Instant::now();
        loop {
            let layout = self.layout()?;
            if recorded && !layout.decommissioning().contains(&node) {
                return Err(Failure::new(format!("Node {node} is no longer being decommissioned")));
            }

            // A release-2 controller puts internal topics back on a node that is up.
            let regrown = |topic: &str| {
                !recorded
                    && layout.is_up(node)
                    && ["__consumer_offsets", "_schemas"].contains(&topic)
            };
            let held = layout.partitions().filter(|(name, p)| {
                let removing = layout.moving.get(name).is_some_and(|m| m.removing.contains(&node));
                removing || (p.replicas.contains(&node) && !regrown(&name.topic))
            });
            let held: Vec<_> = held.collect();

            let voters = || admin.voters(cluster.timeout).map_err(|e| cluster.failure(&e));
            if held.is_empty() && !(recorded && layout.is_up(node) && voters()?.contains(&node)) {
                bar.finish_and_clear();
                return Ok(layout);
            }

            bar.set_position(held.len() as u64);
            let copying = held.iter().any(|(name, p)| {
                let reachable = layout.target(name, p).iter().all(|id| layout.is_up(*id));
                p.leader >= 0 && layout.moving.contains_key(name) && reachable
            });
            if copying {
                active_at = Instant::now();
            } else if active_at.elapsed() > cluster.timeout {
                let what = match held.len() {
                    0 => "is still a voter".to_owned(),
                    n => {
                        format!("still has {n} replica(s): {}", some_of(held.iter().map(|p| &p.0)))
                    }
                };
                return Err(
                    Failure::new(format!("Node {node} {what}")).hint(blockers(&layout, node))
                );
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

fn blockers(layout: &Layout, node: i32) -> String {
    let replicas = layout.partitions().flat_map(|(_, p)| p.replicas.iter().copied());
    let mut down: BTreeSet<i32> = layout.nodes().into_keys().chain(replicas).collect();
    down.retain(|id| *id != node && !layout.is_up(*id));
    if down.is_empty() {
        return "Check `wellhead cluster status`, then run this again.".to_owned();
    }
    format!(
        "It waits for nodes that are down: {}. Start them or let them leave too, then run this \
         again.",
        some_of(down)
    )
}

impl Offline {
    fn of(layout: &Layout, node: i32) -> Option<Offline> {
        let leaving = [layout.decommissioning(), vec![node]].concat();
        let mut found: Option<Offline> = None;
        let held = layout.partitions().filter(|(_, p)| p.replicas.contains(&node));
        for (name, p) in held.filter(|(_, p)| p.leader < 0) {
            let offline = found.get_or_insert_default();
            let awaited = |id: &&i32| !layout.is_up(**id) && !leaving.contains(id);
            let awaited: Vec<i32> = p.replicas.iter().filter(awaited).copied().collect();
            if !awaited.is_empty() {
                offline.waiting.push(name);
                offline.awaited.extend(awaited);
            } else if p.replicas.iter().any(|id| layout.is_up(*id)) {
                offline.electable.push(name);
            } else {
                offline.lost.push(name);
            }
        }
        found
    }

    fn explain(&self) -> impl Iterator<Item = String> {
        let electable = "have replicas on running nodes, none of them known to be complete. \
                         --accept-data-loss holds an unclean election, which keeps their \
                         records and loses any that were written after they left the ISR";
        let lost = "have no other replica. --accept-data-loss restarts them empty, at offset 0";
        let waiting = format!("may be complete on node {}, which is down", some_of(&self.awaited));
        [(&self.electable, electable.into()), (&self.lost, lost.into()), (&self.waiting, waiting)]
            .into_iter()
            .filter(|(partitions, _)| !partitions.is_empty())
            .map(|(all, what)| format!("{} partition(s) {what}: {}", all.len(), some_of(all)))
    }
}
