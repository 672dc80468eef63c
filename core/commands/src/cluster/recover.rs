//! `wellhead cluster recover`: shows what a recovery may lose, and runs it with `--execute`.

use crate::args::Doctor;
use crate::args::recover::Recover;
use crate::fail::{CommandResult, Failure};
use crate::output::Out;
use crate::serve::{self, Plan};
use serde_json::json;
use wellhead::repair::{self, Outcome, RecoveryOptions, RecoveryReport};
use wellhead::streams::calendar;
use wellhead_sys::ext::MetadataExt;

/// The text names this many partitions of each kind; `--json` names all.
const NAMED_MAX: usize = 20;
const DRY_RUN: &str = "Nothing was changed; add --execute to do it.";

pub fn run(out: &mut Out, args: Recover) -> CommandResult {
    let Recover { data, config, broker_property, keep, new_cluster, rejoin, execute } = args;
    let plan =
        serve::plan(&Doctor { data, config, broker_property, ..Doctor::default() }.as_serve())?;
    if execute
        && wellhead_sys::user_id() == 0
        && let Ok(owner @ 1..) = plan.data.metadata().map(|m| m.uid())
    {
        let why = format!(
            "{} belongs to user {owner}, who could not use root's files",
            plan.data.display()
        );
        return Err(Failure::new(why).hint(format!("Run the command with: sudo -u '#{owner}'")));
    }

    if rejoin {
        return run_rejoin(out, &plan, execute);
    }

    let options = RecoveryOptions { keep, new_cluster, execute };
    let report = repair::recover(&plan.data, &plan.properties, &options)?;
    if out.json {
        return out.value(&json!({
            "executed": execute,
            "cluster": report.cluster_id,
            "node": report.node_id,
            "metadata_offset": report.metadata_offset,
            "metadata_timestamp_ms": report.metadata_timestamp_ms,
            "removed_nodes": report.removed_nodes,
            "in_sync": partitions(&report, Outcome::InSync),
            "out_of_sync": partitions(&report, Outcome::OutOfSync),
            "lost": partitions(&report, Outcome::Lost),
            "unknown_folders": report.unknown_folders,
        }));
    }

    describe(out, &report)?;
    out.line("Tiered topics, if there are any, upload nothing until `wellhead cluster claim`.")?;
    if !execute {
        if !new_cluster {
            out.line("The removed nodes must never run again. For a copy, add --new-cluster.")?;
        }
        return out.line(DRY_RUN);
    }

    out.line("Recovered. The old token is void: `wellhead cluster token` prints the new one.")?;
    if !options.keep.is_empty() {
        out.line("On each kept node, run `wellhead cluster recover --rejoin` with the new token.")?;
    }
    out.line("Start this node, then let the other nodes join it (docs/guides/recovery.md).")
}

fn run_rejoin(out: &mut Out, plan: &Plan, execute: bool) -> CommandResult {
    let token = std::env::var("WELLHEAD_TOKEN").map_err(|_| {
        Failure::new("--rejoin needs the recovered cluster's token in WELLHEAD_TOKEN")
            .hint("`wellhead cluster token --data DIR` prints it on the recovered node.")
    })?;
    let node = repair::rejoin(&plan.data, &plan.properties, &token, execute)?;
    if out.json {
        return out.value(&json!({ "executed": execute, "node": node }));
    }
    out.line(&format!(
        "Node {node} replaces its metadata with that of the recovered cluster. It keeps its \
         replicas if --keep named it; otherwise they are set aside."
    ))?;
    out.line(if execute {
        "Start it with --join and the recovered node's address."
    } else {
        DRY_RUN
    })
}

fn describe(out: &mut Out, report: &RecoveryReport) -> CommandResult {
    let mut written = Vec::new();
    calendar::write(report.metadata_timestamp_ms, &mut written);
    out.line(&format!(
        "Node {} becomes the only voter of cluster {}. Nodes removed: {:?}.",
        report.node_id, report.cluster_id, report.removed_nodes
    ))?;
    out.line(&format!(
        "Its metadata ends at offset {}, written {}. Later changes to topics, settings, users and \
         ACLs are lost, and so are records that were written while the survivors were down.",
        report.metadata_offset,
        String::from_utf8_lossy(&written)
    ))?;
    let in_sync = partitions(report, Outcome::InSync).len();
    out.line(&format!("{in_sync} partition(s) had a surviving replica in sync at that point."))?;
    for (names, what) in [
        (
            partitions(report, Outcome::OutOfSync),
            "were out of sync and may lose their newest records",
        ),
        (partitions(report, Outcome::Lost), "have no surviving replica and lose ALL records"),
        (report.unknown_folders.clone(), "on this disk are not in the metadata and are set aside"),
    ] {
        if !names.is_empty() {
            let more = if names.len() > NAMED_MAX { ", ... (--json lists all)" } else { "" };
            let shown = names[..names.len().min(NAMED_MAX)].join(", ");
            out.line(&format!("{} partition(s) {what}: {shown}{more}", names.len()))?;
        }
    }
    Ok(())
}

/// The user's topics come before the internal ones.
fn partitions(report: &RecoveryReport, outcome: Outcome) -> Vec<String> {
    let matching = report.partitions.iter().filter(|(_, o)| *o == outcome);
    let mut names: Vec<String> = matching.map(|(name, _)| name.clone()).collect();
    names.sort_by_key(|name| name.starts_with('_'));
    names
}
