//! `wellhead cluster status`: the nodes, the metadata quorum, replication, tiered storage and
//! applications.

use super::finalize;
use super::plan::Layout;
use crate::application_health::ApplicationHealth;
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure};
use crate::output::{Out, some_of};
use crate::tier_health::TierHealth;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wellhead::{Admin, Code, Metadata, TopicMetadata};

/// Bounds each request to the controller: without a majority there is none.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(5);

pub fn run(cluster: &Cluster, admin: &Admin, out: &mut Out) -> CommandResult {
    let metadata = admin.metadata(None, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    let quorum = match admin.describe_quorum(cluster.timeout.min(CONTROLLER_TIMEOUT)) {
        // Kafka's dedicated controllers are not brokers, so their liveness is unknown here.
        Ok((voters, _)) if voters.iter().all(|v| metadata.brokers.iter().all(|b| b.id != *v)) => {
            Some(Default::default())
        }
        Ok(quorum) => Some(quorum),
        // The cluster is too old to support this request.
        Err(e) if e.code == Code::UNSUPPORTED_FEATURE => Some(Default::default()),
        // The controller is up, but this client cannot authenticate to it.
        Err(e) if matches!(e.code, Code::SSL | Code::AUTHENTICATION) => {
            return Err(cluster.failure(&e));
        }
        Err(_) => None,
    };
    let mut layout = Layout { metadata, ..Layout::default() };
    let (mut levels, mut tier, mut applications) = (None, None, None);
    if !lacks_quorum(&layout.metadata, quorum.as_ref().map(|(voters, _)| voters.as_slice())) {
        // The rest of the report holds without these, which need further ACLs.
        let timeout = cluster.timeout.min(CONTROLLER_TIMEOUT);
        levels = admin.feature_levels(finalize::FEATURE, timeout).unwrap_or_default();
        layout.wanted = admin.wanted_state(timeout).unwrap_or_default();
        let moves = admin.list_reassignments(timeout).unwrap_or_default();
        layout.moving = moves.into_iter().map(|m| (m.partition.clone(), m)).collect();
        tier = TierHealth::fetch(admin, &layout.metadata, timeout);
        applications = Some(ApplicationHealth::fetch(admin, timeout));
    }

    let status = Status {
        layout: &layout,
        voters: quorum.as_ref().map(|(voters, _)| voters.as_slice()),
        counts: replica_counts(&layout, quorum.as_ref()),
        levels,
        tier: tier.as_ref(),
        applications: applications.as_ref(),
    };
    if out.json { status.print_json(out) } else { status.print_text(out) }
}

struct Status<'a> {
    layout: &'a Layout,
    /// None if the controller did not respond.
    voters: Option<&'a [i32]>,
    /// How many partitions each node leads, hosts, and is behind in.
    counts: BTreeMap<i32, [usize; 3]>,
    /// The finalized and the newest supported level of `wellhead.version`.
    levels: Option<(i16, i16)>,
    tier: Option<&'a TierHealth>,
    applications: Option<&'a ApplicationHealth>,
}

impl Status<'_> {
    /// None if the node is down.
    fn address(&self, id: i32) -> Option<String> {
        let broker = self.layout.metadata.brokers.iter().find(|b| b.id == id)?;
        Some(format!("{}:{}", broker.host, broker.port))
    }

    fn print_json(&self, out: &mut Out) -> CommandResult {
        let &Self { layout, voters, ref counts, levels, tier, applications } = self;
        let (metadata, leaving) = (&layout.metadata, layout.decommissioning());
        let (safety, pending) = (ReplicationHealth::of(metadata), Pending::of(layout));
        let racks = layout.nodes();

        let node = |(id, [leads, replicas, behind]): (&i32, &[usize; 3])| {
            json!({
                "node": id,
                "address": self.address(*id),
                "leads": leads,
                "replicas": replicas,
                "behind": behind,
                "rack": racks.get(id).cloned().flatten(),
                "decommissioning": leaving.contains(id),
            })
        };
        let nodes: Vec<Value> = counts.iter().map(node).collect();
        out.value(&json!({
            "cluster": metadata.cluster_id,
            "controller": metadata.controller_id,
            "nodes": nodes,
            "voters": voters,
            "partitions": safety.partitions,
            "one_copy": safety.single_isr,
            "behind": safety.under_replicated,
            "without_leader": safety.leaderless,
            "reassigning": pending.reassigning,
            "missing_replicas": pending.missing_replicas,
            "rack_violations": pending.rack_violations,
            "wellhead_version": levels.map(|(level, _)| level),
            "wellhead_version_supported": levels.map(|(_, newest)| newest),
            "tiered_storage": tier.map(TierHealth::to_json),
            "applications": applications.map(ApplicationHealth::to_json),
        }))?;
        out.flush()?;

        // As with text output, the exit code shows whether the cluster is available.
        let works = !lacks_quorum(metadata, voters) && safety.leaderless == 0;
        if works { Ok(()) } else { Err(Failure::already_reported(1)) }
    }

    fn print_text(&self, out: &mut Out) -> CommandResult {
        let &Self { layout, voters, ref counts, levels, tier, applications } = self;
        let metadata = &layout.metadata;
        let nodes = metadata.brokers.len();
        let id = metadata.cluster_id.as_deref().unwrap_or("?");
        let no_quorum = lacks_quorum(metadata, voters);
        let leads = if no_quorum {
            "no active controller".to_owned()
        } else {
            format!("node {} is the controller", metadata.controller_id)
        };
        out.line(&format!("Cluster {id}: {nodes} node(s), {leads}"))?;
        self.print_nodes(out)?;

        if no_quorum {
            let down: Vec<String> = counts
                .keys()
                .filter(|id| metadata.brokers.iter().all(|b| b.id != **id))
                .map(i32::to_string)
                .collect();
            let down = if down.is_empty() {
                String::new()
            } else {
                format!(" Known to be down: {}.", down.join(", "))
            };
            return Err(Failure::new(
                "The metadata quorum has no reachable majority: this status may be stale, and the \
                 cluster accepts no metadata changes",
            )
            .hint(format!(
                "Start the other nodes, or check the network between them.{down} If a majority of \
                 the voters is lost for good, stop a surviving node and run `wellhead cluster \
                 recover --data DIR` (docs/guides/recovery.md)."
            )));
        }

        let (safety, pending) = (ReplicationHealth::of(metadata), Pending::of(layout));
        let alone = voters.filter(|v| v.len() == 1 && counts.len() == 2).map(|v| v[0]);
        for line in safety
            .summary(alone)
            .into_iter()
            .chain(pending.lines())
            .chain(quorum_warning(metadata, voters))
            .chain(levels.map(|levels| finalize::describe(levels, counts.len())))
            .chain(tier.into_iter().flat_map(tier_lines))
            .chain(applications.into_iter().flat_map(application_lines))
        {
            out.line(&line)?;
        }

        if safety.leaderless > 0 {
            let offline = layout.partitions().filter(|(_, p)| p.leader < 0).map(|(name, _)| name);
            return Err(Failure::new(format!(
                "{} partition(s) have no leader and take no records: {}",
                safety.leaderless,
                some_of(offline)
            ))
            .hint(if counts.keys().all(|id| layout.is_up(*id)) {
                "All nodes are up; the logs of the replicas' nodes say why none can lead."
            } else {
                "Start the nodes that are down. If one is lost for good, `wellhead cluster leave \
                 --node N` says how to continue with the other replicas."
            }));
        }
        Ok(())
    }

    fn print_nodes(&self, out: &mut Out) -> CommandResult {
        let &Self { layout, voters, ref counts, .. } = self;
        let (racks, leaving) = (layout.nodes(), layout.decommissioning());
        let row = |(id, [leads, replicas, behind]): (&i32, &[usize; 3])| {
            let at = self.address(*id).unwrap_or_else(|| "down".to_owned());
            let role = if voters.is_some_and(|all| all.contains(id)) { "voter" } else { "broker" };
            let state = if leaving.contains(id) { ", decommissioning" } else { "" };
            vec![
                id.to_string(),
                at,
                leads.to_string(),
                replicas.to_string(),
                behind.to_string(),
                racks.get(id).cloned().flatten().unwrap_or_else(|| "-".to_owned()),
                if voters.is_some() { format!("{role}{state}") } else { "?".to_owned() },
            ]
        };
        let rows: Vec<Vec<String>> = counts.iter().map(row).collect();
        out.table(&["NODE", "ADDRESS", "LEADS", "REPLICAS", "BEHIND", "RACK", "ROLE"], &rows)?;
        Ok(())
    }
}

fn tier_lines(health: &TierHealth) -> Vec<String> {
    let findings = health.findings().into_iter();
    let mut lines: Vec<String> =
        findings.map(|f| format!("Tiered storage {}. {}", f.what, f.advice)).collect();
    if lines.is_empty() {
        lines.push("Tiered storage works, and no upload is late.".to_owned());
    }
    lines.extend(
        health.point_age_ms().map(|ms| format!("The newest restore point is {} s old.", ms / 1000)),
    );
    lines
}

fn application_lines(health: &ApplicationHealth) -> Vec<String> {
    if health.checked > 0 && health.findings.is_empty() {
        return vec![format!("All {} queries, sinks and queues work.", health.checked)];
    }
    health.findings.iter().map(|f| format!("The {} {}. {}", f.subject, f.what, f.advice)).collect()
}

/// Counts of partitions whose replicas are not where they should be.
struct Pending {
    reassigning: usize,
    missing_replicas: usize,
    rack_violations: usize,
}

impl Pending {
    fn of(layout: &Layout) -> Pending {
        let placer = layout.placer(&layout.decommissioning());
        let targets = layout.partitions().map(|(name, p)| layout.target(&name, p));
        Pending {
            reassigning: layout.moving.len(),
            missing_replicas: layout.wanted.as_ref().map_or(0, |w| w.replication_factors.len()),
            rack_violations: targets.filter(|replicas| placer.violates_racks(replicas)).count(),
        }
    }

    fn lines(&self) -> impl Iterator<Item = String> {
        [
            (self.reassigning, "are being reassigned"),
            (
                self.missing_replicas,
                "are below their replication factor; available nodes refill them",
            ),
            (self.rack_violations, "could span more racks: run `wellhead cluster rebalance`"),
        ]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{count} partition(s) {what}."))
    }
}

/// For each node: how many partitions it leads, has, and has without being in sync.
fn replica_counts(
    layout: &Layout,
    quorum: Option<&(Vec<i32>, Vec<i32>)>,
) -> BTreeMap<i32, [usize; 3]> {
    // Include nodes that are down and hold no replica.
    let members = quorum.iter().flat_map(|(voters, others)| voters.iter().chain(others)).copied();
    let mut counts: BTreeMap<i32, [usize; 3]> =
        layout.nodes().into_keys().chain(members).map(|id| (id, [0; 3])).collect();
    for (_, p) in layout.partitions() {
        let count = |counts: &mut BTreeMap<i32, [usize; 3]>, id: i32, what: usize| {
            counts.entry(id).or_default()[what] += 1;
        };
        if p.leader >= 0 {
            count(&mut counts, p.leader, 0);
        }
        p.replicas.iter().for_each(|b| count(&mut counts, *b, 1));
        p.replicas.iter().filter(|b| !p.isr.contains(b)).for_each(|b| count(&mut counts, *b, 2));
    }
    counts
}

fn lacks_quorum(metadata: &Metadata, voters: Option<&[i32]>) -> bool {
    let up =
        |all: &[i32]| all.iter().filter(|v| metadata.brokers.iter().any(|b| b.id == **v)).count();
    metadata.controller_id < 0
        || voters.is_none_or(|all| !all.is_empty() && up(all) <= all.len() / 2)
}

/// A warning if the metadata quorum is at risk.
fn quorum_warning(metadata: &Metadata, voters: Option<&[i32]>) -> Option<String> {
    let voters = voters?;
    let down: Vec<String> = voters
        .iter()
        .filter(|v| metadata.brokers.iter().all(|b| b.id != **v))
        .map(i32::to_string)
        .collect();
    let (all, up) = (voters.len(), voters.len() - down.len());
    if let ([only], 3..) = (voters, metadata.brokers.len()) {
        return Some(format!(
            "Node {only} is the only voter so far. If it failed, metadata changes and leader \
             elections would stop."
        ));
    }
    if down.is_empty() || all < 3 {
        return None;
    }
    let more = up.saturating_sub(all / 2 + 1);
    let then = match more {
        0 => {
            "If one more voter failed, metadata changes and leader elections would stop".to_owned()
        }
        n => format!("The quorum tolerates {n} more failure(s)"),
    };
    Some(format!("{up} of the {all} voters are up; node {} is down. {then}.", down.join(", ")))
}

/// Counts of partitions by the size of their ISR.
#[derive(Debug, Default, PartialEq, Eq)]
struct ReplicationHealth {
    partitions: usize,
    /// Partitions whose ISR has one member, even if other replicas exist.
    single_isr: usize,
    /// Of those, the topics that have one replica by their settings.
    topics: BTreeSet<String>,
    /// Some replica lags or is down.
    under_replicated: usize,
    leaderless: usize,
}

impl ReplicationHealth {
    fn of(metadata: &Metadata) -> ReplicationHealth {
        let mut all = ReplicationHealth::default();
        for TopicMetadata { name, partitions, .. } in &metadata.topics {
            for p in partitions {
                all.partitions += 1;
                all.leaderless += usize::from(p.leader < 0);
                all.under_replicated += usize::from(p.isr.len() < p.replicas.len());
                if p.isr.len() <= 1 && p.leader >= 0 {
                    all.single_isr += 1;
                    if p.replicas.len() == 1 {
                        all.topics.insert(name.to_string());
                    }
                }
            }
        }
        all
    }

    /// `alone` is the sole voter of a two-node cluster.
    fn summary(&self, alone: Option<i32>) -> Vec<String> {
        let mut lines = Vec::new();
        match (self.single_isr, self.partitions) {
            (_, 0) => lines.push("There are no records yet.".to_owned()),
            (0, _) if self.leaderless > 0 => {}
            (0, n) => lines.push(format!(
                "If one more node died, nothing would be lost: all {n} partition(s) have further \
                 copies in sync."
            )),
            (one, n) => {
                lines.push(format!(
                    "If one more node died, up to {one} of {n} partition(s) would be lost with it: \
                     they have one copy in sync."
                ));
            }
        }
        if !self.topics.is_empty() {
            lines.push(format!("Topics with one replica: {}.", some_of(&self.topics)));
        }
        if self.under_replicated > 0 {
            lines.push(format!(
                "{} partition(s) wait for a replica that is down or catching up.",
                self.under_replicated
            ));
        }
        if let Some(first) = alone {
            lines.push(format!(
                "With two nodes, metadata cannot change while node {first} is down; add a \
                 third node."
            ));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead::PartitionMetadata;

    fn topic(name: &str, partitions: &[(i32, &[i32], &[i32])]) -> TopicMetadata {
        let partition =
            |(i, (leader, replicas, isr)): (usize, &(i32, &[i32], &[i32]))| PartitionMetadata {
                id: i as i32,
                leader: *leader,
                leader_epoch: 0,
                replicas: replicas.to_vec(),
                isr: isr.to_vec(),
                error: None,
            };
        TopicMetadata {
            name: name.into(),
            partitions: partitions.iter().enumerate().map(partition).collect(),
            id: wellhead::TopicId::ZERO,
            internal: false,
            error: None,
        }
    }

    #[test]
    fn warns_when_one_more_failure_would_stop_the_cluster() {
        let broker = |id| wellhead::BrokerMetadata { id, ..wellhead::BrokerMetadata::default() };
        let up = |ids: &[i32]| Metadata {
            brokers: ids.iter().map(|id| broker(*id)).collect(),
            ..Metadata::default()
        };
        assert_eq!(quorum_warning(&up(&[1, 2, 3]), Some(&[1, 2, 3])), None);
        assert_eq!(quorum_warning(&up(&[1]), Some(&[1])), None);
        let lines = quorum_warning(&up(&[1, 2, 3]), Some(&[1])).unwrap();
        assert!(lines.contains("Node 1 is the only voter"), "{lines}");
        let lines = quorum_warning(&up(&[1, 3, 4]), Some(&[1, 2, 3])).unwrap();
        assert!(
            lines.contains("2 of the 3")
                && lines.contains("node 2 is down")
                && lines.contains("If one more"),
            "{lines}"
        );
        let lines = quorum_warning(&up(&[1, 2, 3, 4]), Some(&[1, 2, 3, 4, 5])).unwrap();
        assert!(lines.contains("tolerates 1 more failure"), "{lines}");
        assert!(
            lacks_quorum(&up(&[1]), None)
                && lacks_quorum(&up(&[1]), Some(&[1, 2, 3]))
                && lacks_quorum(&Metadata { controller_id: -1, ..up(&[1, 2, 3]) }, Some(&[1]))
        );
        assert!(
            !lacks_quorum(&up(&[1, 2]), Some(&[1, 2, 3])) && !lacks_quorum(&up(&[1]), Some(&[]))
        );
    }

    #[test]
    fn reports_single_points_of_failure() {
        let safe = topic("safe", &[(1, &[1, 2, 3], &[1, 2, 3])]);
        let metadata = |topics: Vec<TopicMetadata>| Metadata { topics, ..Metadata::default() };
        let lines = ReplicationHealth::of(&metadata(vec![safe.clone()])).summary(None).join(" ");
        assert!(lines.contains("nothing would be lost"), "{lines}");
        let offline = vec![safe.clone(), topic("offline", &[(-1, &[1, 2, 3], &[])])];
        let lines = ReplicationHealth::of(&metadata(offline)).summary(None).join(" ");
        assert!(!lines.contains("nothing would be lost"), "{lines}");
        let all = vec![
            safe,
            topic("lone", &[(2, &[2], &[2])]),
            topic("late", &[(1, &[1, 3], &[1]), (-1, &[3], &[])]),
        ];
        let safety = ReplicationHealth::of(&metadata(all));
        assert_eq!(
            (safety.partitions, safety.single_isr, safety.under_replicated, safety.leaderless),
            (4, 2, 2, 1)
        );
        let lines = safety.summary(Some(1)).join(" ");
        assert!(
            lines.contains("2 of 4")
                && lines.contains("Topics with one replica: lone.")
                && lines.contains("third node"),
            "{lines}"
        );
    }
}
