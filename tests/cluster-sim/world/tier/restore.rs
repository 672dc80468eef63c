//! Restores a copy of the bucket into a new node, as if the cluster had lost all its disks at this
//! moment. The cluster stands still meanwhile.

use crate::machine::Machine;
use crate::plan::Plan;
use crate::seeds::lock;
use crate::tier::Tier;
use crate::tier::archives;
use crate::tier::bucket::{Bucket, Event};
use crate::tier::points::{self, Point};
use crate::world::{Step, World};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wellhead_base::env::Rng;
use wellhead_broker::restore::{Options, Request, Status};
use wellhead_broker::{Node, TierEnv};

const STEP_MS: i64 = 5;
const RESTORE_MS_MAX: i64 = 60_000;

/// The folders of the new archives, by topic id and partition.
type Folders = BTreeMap<(String, i32), String>;

impl World {
    pub(super) fn rehearse_restore(&mut self) -> Step {
        let (seed, wall_ms, plan) = (self.seed, self.machines[0].wall_ms(), self.plan.clone());
        let Tier { bucket, archives, clients } = self.tier();
        let history = clients.history.borrow();
        let Some((folder, point)) = Point::newest(&bucket.objects)? else { return Ok(()) };
        point.check_pins(folder, &bucket.objects, &history)?;

        let (mut copy, mut machine) = (bucket.copy(seed), Machine::new(0));
        machine.tier = Some(TierEnv { bucket: copy.connect(0), limits: clients.options.limits });
        machine.leap(wall_ms - machine.wall_ms());
        let folders = run(&mut machine, &mut copy, Plan { nodes: 1, ..plan }, seed);
        machine.end(None);
        let folders = folders.map_err(|e| format!("R-RESTORE {e}"))?;

        let mut ends = Vec::new();
        for partition in history.partitions.values().filter(|p| p.generation == 0) {
            let (cut, key) =
                (point.end_of(partition), (partition.topic_id.to_string(), partition.name.1));
            let Some(folder) = folders.get(&key) else {
                // The snapshot may not have a new topic or partition yet, or it is being deleted.
                if cut > Some(0) && !history.deleted_topics.contains_key(&key.0) {
                    return Err(format!("R-RESTORE {} is missing", partition.name));
                }
                continue;
            };
            let (offsets, records) = archives::read(&copy.objects, folder, 0)?;

            // A rewrite beyond the point leaves only the point's own manifest.
            let uploaded = archives.of(partition).filter(|_| !partition.policy.is_compacted);
            let uploaded = uploaded.map_or(0, |archive| archive.manifest.end);
            let end_min = cut.map_or(0, |cut| points::end_min(partition, cut, uploaded));
            if offsets.end < end_min {
                return Err(format!(
                    "R-RESTORE {} has {offsets:?}, not up to {end_min}",
                    partition.name
                ));
            }
            // DeleteRecords or retention may have passed the point.
            ends.extend(cut.filter(|cut| offsets.start <= *cut).map(|_| (partition, offsets.end)));
            let checked = points::check_records(partition, offsets, records, cut.is_none());
            checked.map_err(|e| format!("R-RESTORE {} has {e}", partition.name))?;
        }
        points::check_transactions(ends.into_iter()).map_err(|e| format!("R-RESTORE {e}"))?;

        drop(history);
        self.mark("restores");
        Ok(())
    }
}

/// Runs the new node until it has restored the cluster.
fn run(machine: &mut Machine, bucket: &mut Bucket, plan: Plan, seed: u64) -> Step<Folders> {
    machine.start(seed, u64::MAX, None, &plan, &Arc::default(), &mut Rng::seeded(!seed))?;
    let (outcome, mut is_requested) = (Arc::new(Mutex::new(None)), false);
    let mut folders = Folders::new();

    for now_ms in (0..RESTORE_MS_MAX).step_by(STEP_MS as usize) {
        machine.step(STEP_MS, now_ms)?;
        bucket.step(now_ms, &mut |_, event| {
            if let Event::Applied(call) = event {
                folders.extend(
                    archives::created(call).map(|(id, index, folder)| ((id, index), folder)),
                );
            }
            Ok(())
        })?;
        if let Some(node) = machine.node().filter(|_| !is_requested).cloned() {
            let outcome = outcome.clone();
            machine.spawn(async move {
                let result = request(&node).await.map_err(|e| e.to_string());
                *lock(&outcome) = Some(result);
            });
            is_requested = true;
        }
        if let Some(result) = lock(&outcome).take() {
            return result.map(|()| folders);
        }
    }
    Err("the restore does not end".into())
}

/// The requests of `wellhead cluster restore --execute`.
async fn request(node: &Node) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let options = Box::new(Options { execute: true, ..Options::default() });
    let job = serde_json::from_slice(&node.handle_restore(Request::Start(options)).await?)?;
    node.handle_restore(Request::Create { job }).await?;
    loop {
        let status = node.handle_restore(Request::Poll { job, needs_plan: false }).await?;
        if serde_json::from_slice::<Status>(&status)?.is_finished {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
