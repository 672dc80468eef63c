//! Moves of replicas that a person asks for: begun, watched and told. Owns: what is printed, and
//! how long is waited. Does not own: the plan (`plan`).

use super::plan::{Layout, Moves};
use crate::connect::{Cluster, no_majority};
use crate::fail::{Done, Failure, Result};
use crate::output::Out;
use crate::tell::{note, progress};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead::{Admin, Code, Metadata, TopicPartition};

/// Between two looks at moves under way.
const LOOK: Duration = Duration::from_millis(500);
/// Lines of a plan that are shown.
const SHOWN_MAX: usize = 20;

/// What is to be changed; an error where nothing can be.
fn metadata(cluster: &Cluster, admin: &Admin) -> Result<Metadata> {
    let known = admin.metadata(None, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    if known.controller_id < 0 {
        return Err(no_majority());
    }
    Ok(known)
}

/// Partitions that another node leads than the one that is to, which could.
fn astray(known: &Metadata) -> Vec<TopicPartition> {
    let all = known.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
    let could = all.filter(|(_, p)| {
        p.leader >= 0 && p.replicas.first().is_some_and(|r| *r != p.leader && p.isr.contains(r))
    });
    could.map(|(t, p)| TopicPartition::new(t.name.clone(), p.id)).collect()
}

/// Gives each partition of the topic so many copies, and waits until they are whole.
pub fn replicate(
    cluster: &Cluster,
    admin: &Admin,
    out: &mut Out,
    topic: &str,
    factor: usize,
) -> Done {
    let moves =
        Layout::of(&metadata(cluster, admin)?).replicate(topic, factor).map_err(|nodes| {
            Failure::new(format!(
                "{factor} copies need {factor} nodes, and the cluster has {nodes}"
            ))
            .hint("`wellhead serve --join` adds one.")
        })?;
    run(cluster, admin, out, &moves)
}

pub fn rebalance(cluster: &Cluster, admin: &Admin, out: &mut Out, execute: bool) -> Done {
    let known = metadata(cluster, admin)?;
    let (moves, astray) = (Layout::of(&known).balance(), astray(&known));
    if moves.is_empty() && astray.is_empty() {
        return if out.json {
            out.value(&json!([]))
        } else {
            out.line("Replicas and leaders are spread evenly: there is nothing to move.")
        };
    }
    if out.json || !moves.is_empty() {
        show(out, &moves)?;
    }
    if !astray.is_empty() {
        note(format_args!(
            "{} partition(s) are led by another node than the first of their replicas. The first \
             one leads again with --execute, or by itself after some minutes.",
            astray.len()
        ));
    }
    if !execute {
        note("This is the plan; --execute does it.");
        return Ok(());
    }
    run(cluster, admin, out, &moves)?;
    // Where only the order has changed nothing moved, and the new first one is to lead.
    let moved: BTreeSet<TopicPartition> = moves.into_iter().map(|m| m.0).chain(astray).collect();
    let partitions: Vec<_> = moved.into_iter().collect();
    let elected = admin
        .elect_leaders(false, Some(&partitions), cluster.timeout)
        .map_err(|e| cluster.failure(&e))?;
    let failed: Vec<_> = elected
        .into_iter()
        .filter_map(|(p, r)| Some((p, r.err().filter(|e| e.code != Code::ELECTION_NOT_NEEDED)?)))
        .collect();
    match failed.first() {
        None => Ok(()),
        Some((p, e)) => Err(Failure::new(format!(
            "{} partition(s) have no new leader, {p} first: {}",
            failed.len(),
            e.message()
        ))),
    }
}

pub fn leave(cluster: &Cluster, admin: &Admin, out: &mut Out, node: i32) -> Done {
    let known = metadata(cluster, admin)?;
    let others = known.brokers.iter().filter(|b| b.id != node).count();
    let (moves, fewer) = Layout::of(&known).empty(node);
    if others == 0 {
        return Err(Failure::new("No other node is up that could take over")
            .hint("`wellhead cluster status` shows the nodes."));
    }
    let up = known.brokers.iter().any(|b| b.id == node);
    let lost = || {
        let all = known.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        all.filter(|(_, p)| !up && p.replicas.contains(&node) && !p.isr.iter().any(|b| *b != node))
            .map(|(t, p)| format!("{}-{}", t.name, p.id))
    };
    if lost().count() > 0 {
        let named: Vec<String> = lost().take(SHOWN_MAX).collect();
        return Err(Failure::new(format!(
            "{} partition(s) have their only copy on node {node}, which is down: {}",
            lost().count(),
            named.join(", ")
        ))
        .hint(
            "Start it again. If its disk is lost for good, delete those topics (`wellhead topic \
             delete`), and run this again.",
        ));
    }
    if fewer > 0 {
        note(format_args!(
            "{fewer} partition(s) have one copy less from now on: there are not enough other nodes"
        ));
    }
    run(cluster, admin, out, &moves)?;
    if up {
        let line = format!(
            "Node {node} holds nothing of yours any more. Stop it, then run this again to take it \
             out."
        );
        return if out.json {
            out.value(&json!({ "node": node, "empty": true, "gone": false }))
        } else {
            out.line(&line)
        };
    }
    admin.unregister_broker(node, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    if out.json {
        out.value(&json!({ "node": node, "empty": true, "gone": true }))
    } else {
        out.line(&format!("Node {node} is no member any more."))
    }
}

fn show(out: &mut Out, moves: &Moves) -> Done {
    let list = |replicas: &Option<Vec<i32>>| {
        replicas.iter().flatten().map(i32::to_string).collect::<Vec<_>>().join(",")
    };
    if out.json {
        let all = moves
            .iter()
            .map(|(p, r)| json!({ "topic": &*p.topic, "partition": p.partition, "replicas": r }));
        return out.value(&Value::Array(all.collect()));
    }
    let rows: Vec<Vec<String>> = moves
        .iter()
        .take(SHOWN_MAX)
        .map(|(p, r)| vec![p.topic.to_string(), p.partition.to_string(), list(r)])
        .collect();
    out.table(&["TOPIC", "PARTITION", "REPLICAS"], &rows)?;
    if moves.len() > SHOWN_MAX {
        out.line(&format!("... and {} more", moves.len() - SHOWN_MAX))
    } else {
        Ok(())
    }
}

/// Begins the moves and waits for their end, however long the records take.
fn run(cluster: &Cluster, admin: &Admin, out: &mut Out, moves: &Moves) -> Done {
    if moves.is_empty() {
        return Ok(());
    }
    out.flush()?;
    for (partition, begun) in
        admin.reassign(moves, cluster.timeout).map_err(|e| cluster.failure(&e))?
    {
        begun.map_err(|e| Failure::new(format!("{partition} cannot be moved: {}", e.message())))?;
    }
    let bar = progress("partitions", Some(moves.len() as u64));
    loop {
        let left = admin.moves(cluster.timeout).map_err(|e| cluster.failure(&e))?;
        let ours = left.iter().filter(|m| moves.iter().any(|(p, _)| *p == m.partition)).count();
        bar.set_position((moves.len() - ours) as u64);
        if ours == 0 {
            bar.finish_and_clear();
            return Ok(());
        }
        std::thread::sleep(LOOK);
    }
}
