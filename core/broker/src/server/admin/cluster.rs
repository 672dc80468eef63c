//! The cluster's health according to this node's metadata: its gauges, and whether this node can be
//! restarted safely.

use crate::node::Node;
use std::sync::atomic::Ordering;
use wellhead_state::image::{MetadataImage, Partition};

/// A gauge without labels: name, help and value.
pub type Gauge = (&'static str, &'static str, usize);

/// The cluster's gauges. A single node reports a cluster of one.
pub fn gauges(node: &Node) -> Vec<Gauge> {
    let (me, voters, has_controller) = (node.node_id(), voters(node), has_controller(node));
    let is_controller = has_controller && node.cluster().is_none_or(|c| c.is_controller());
    let damaged = node.repairs.damaged.load(Ordering::Relaxed) as usize;
    let image = node.metadata.image();
    let count = |matches: &dyn Fn(&Partition) -> bool| {
        image.topics().flat_map(|topic| &topic.partitions).filter(|p| matches(p)).count()
    };

    let (mut under_min_isr, mut missing_replicas) = (0, 0);
    for topic in image.topics() {
        let (rules, factors) = (image.rules(topic), image.remembered_factors(topic));
        for (index, p) in (0..).zip(&topic.partitions) {
            under_min_isr += usize::from(p.isr.len() < rules.min_isr_of(&p.replicas, &p.adding));
            missing_replicas +=
                usize::from(factors.get(&index).is_some_and(|n| *n > established(p)));
        }
    }

    let down = |id: i32| !image.is_standalone() && !image.active(id);
    let mut gauges = vec![
        (
            "wellhead_cluster_feature_level",
            "The finalized level of wellhead.version",
            image.feature_level().max(0) as usize,
        ),
        ("wellhead_cluster_brokers", "Registered brokers", image.nodes().len().max(1)),
        (
            "wellhead_cluster_brokers_down",
            "Registered brokers that are fenced or stopping",
            image.nodes().filter(|b| !b.active()).count(),
        ),
        (
            "wellhead_cluster_brokers_decommissioning",
            "Brokers that are being decommissioned",
            image.decommissioning_nodes().len(),
        ),
        ("wellhead_cluster_partitions", "Partitions of all topics", image.partition_count()),
        (
            "wellhead_cluster_partitions_offline",
            "Partitions without a leader",
            count(&|p| p.leader < 0),
        ),
        (
            "wellhead_cluster_partitions_under_replicated",
            "Partitions whose ISR lacks a replica, other than one that a reassignment adds",
            count(&|p| p.isr.len() < established(p)),
        ),
        (
            "wellhead_cluster_partitions_under_min_isr",
            "Partitions that refuse acks=all because their ISR is too small",
            under_min_isr,
        ),
        (
            "wellhead_cluster_partitions_missing_replicas",
            "Partitions with fewer replicas than their replication factor",
            missing_replicas,
        ),
        (
            "wellhead_cluster_partitions_reassigning",
            "Partitions with a reassignment in progress",
            count(&Partition::reassigning),
        ),
        (
            "wellhead_cluster_partitions_leader_not_preferred",
            "Partitions that are led by another replica than their first",
            count(&|p| p.leader >= 0 && p.replicas.first() != Some(&p.leader)),
        ),
        ("wellhead_controller_active", "1 on the controller", is_controller.into()),
        (
            "wellhead_controller_reachable",
            "1 while this node is in contact with a controller; else its metadata may be stale",
            has_controller.into(),
        ),
        ("wellhead_node_leaders", "Partitions that this node leads", count(&|p| p.leader == me)),
        ("wellhead_node_replicas", "Replicas on this node", count(&|p| p.replicas.contains(&me))),
        (
            "wellhead_node_replicas_out_of_sync",
            "Replicas on this node that are not in the ISR",
            count(&|p| out_of_sync(p, me)),
        ),
        ("wellhead_node_replicas_damaged", "Replicas on this node that await repair", damaged),
        (
            "wellhead_node_replicas_stalled",
            "Replicas on this node that are not in the ISR and make no progress",
            node.stalled_replicas.load(Ordering::Relaxed) as usize,
        ),
        (
            "wellhead_node_clock_trusted",
            "0 while nothing expires here because the quorum does not confirm this node's clock",
            node.clock.expiry_ms().is_some().into(),
        ),
    ];

    if !voters.is_empty() {
        let voters_down = voters.iter().filter(|id| down(**id)).count();
        gauges.push(("wellhead_cluster_voters", "Voters of the metadata quorum", voters.len()));
        gauges.push(("wellhead_cluster_voters_down", "Voters that are down", voters_down));
    }
    gauges
}

/// Why this node should not be stopped now, one reason per line.
pub fn restart_safety(node: &Node) -> Result<(), String> {
    let Some(cluster) = node.cluster() else { return Ok(()) };
    if !has_controller(node) || cluster.metadata_unsettled() {
        return Err("the node has no current metadata from a controller".to_owned());
    }
    let (me, voters) = (node.node_id(), voters(node));
    let changing = cluster.quorum.status().changing;
    let image = node.metadata.image();
    let mut reasons = partition_risks(&image, me, !node.enforces_acls());
    if !image.node(me).is_some_and(|b| b.active() && b.epoch == cluster.broker_epoch()) {
        reasons.push("the node is fenced".to_owned());
    }
    let others_up = voters.iter().filter(|id| **id != me && image.active(**id)).count();
    if changing {
        reasons.push("the voters of the quorum are being changed".to_owned());
    } else if voters.contains(&me) && image.nodes().len() > 1 && others_up <= voters.len() / 2 {
        let all = voters.len();
        reasons
            .push(format!("the quorum would be lost: {others_up} of {all} voter(s) would be up"));
    }
    if reasons.is_empty() { Ok(()) } else { Err(reasons.join("\n")) }
}

fn partition_risks(image: &MetadataImage, me: i32, may_name_topics: bool) -> Vec<String> {
    let (mut behind, mut offline, mut below_min_isr) = (Vec::new(), Vec::new(), Vec::new());
    for topic in image.topics() {
        let rules = image.rules(topic);
        for (index, p) in topic.partitions.iter().enumerate() {
            // No wait makes a restart safe for a partition with one replica.
            let relied_on = p.isr.contains(&me) && established(p) > 1;
            if out_of_sync(p, me) {
                behind.push((&topic.name, index));
            } else if relied_on && p.isr.len() == 1 {
                offline.push((&topic.name, index));
            } else if relied_on && p.isr.len() <= rules.min_isr_of(&p.replicas, &p.adding) {
                below_min_isr.push((&topic.name, index));
            }
        }
    }
    let risks = [
        (behind, "are not in sync on this node"),
        (offline, "would go offline"),
        (below_min_isr, "would be below min.insync.replicas"),
    ];
    let reasons = risks.iter().filter_map(|(partitions, risk)| {
        let (topic, index) = partitions.first()?;
        let example = may_name_topics.then(|| format!(", such as {topic}-{index}"));
        Some(format!("{} partition(s) {risk}{}", partitions.len(), example.unwrap_or_default()))
    });
    reasons.collect()
}

/// The number of replicas without those that a reassignment is adding.
fn established(p: &Partition) -> usize {
    p.replicas.len().saturating_sub(p.adding.len())
}

fn out_of_sync(p: &Partition, node: i32) -> bool {
    p.replicas.contains(&node) && !p.isr.contains(&node) && !p.removing.contains(&node)
}

fn has_controller(node: &Node) -> bool {
    let Some(cluster) = node.cluster() else { return !node.member() };
    cluster.quorum.leader().is_some() && !cluster.lease_expired() && !cluster.lost_majority()
}

/// Empty under Apache Kafka's controllers, whose health a broker does not know.
fn voters(node: &Node) -> Vec<i32> {
    match node.cluster() {
        None => vec![node.node_id()],
        Some(cluster) if cluster.quorum.is_kafka() => Vec::new(),
        Some(cluster) => cluster.quorum.status().voters.iter().map(|v| v.node_id).collect(),
    }
}
