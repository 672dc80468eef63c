//! Damages the disk of one machine per seed, again and again, between a stop and a start.
//!
//! A fault strikes only while every partition has another replica in sync. So an intact copy
//! exists, and the usual checks apply: nothing acknowledged is lost, and replication is restored.
//!
//! No other fault follows changed or restored files for three seconds, because some losses show
//! only by comparison. `meta.properties`, `cluster.secret`, and the offsets and leader epochs of
//! batches are not damaged.
use super::{Step, World};
use crate::machine::{DATA, Machine};
use std::io;
use std::path::{Path, PathBuf};
use wellhead_base::env::{OpenMode, Rng};
use wellhead_log::sim::SimDisk;
use wellhead_record::Batches;

/// Files that merely went back in time can be recognized only by comparison with the other nodes.
/// No other fault occurs for this long, so that these can be reached (see docs/guides/cluster.md).
const COMPARISON_MS: i64 = 3_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Truncate,
    FlipBit,
    LoseFolder,
    RestoreFolder,
    Restore,
    Wipe,
    PowerCut,
}

const KINDS: [(Kind, &str); 7] = [
    (Kind::Truncate, "truncated files"),
    (Kind::FlipBit, "flipped bits"),
    (Kind::LoseFolder, "lost folders"),
    (Kind::RestoreFolder, "restored folders"),
    (Kind::Restore, "restored directories"),
    (Kind::Wipe, "wiped disks"),
    (Kind::PowerCut, "lost page caches"),
];

type Backup = Vec<(PathBuf, Vec<u8>)>;

#[derive(Default)]
pub(super) struct DiskFaults {
    victim: usize,
    backup: Backup,
    /// The victim was ended for a fault, which strikes before its next start.
    pending: bool,
    hit: bool,
    calm_until: i64,
    /// The newest metadata offset that any node applied, and whether the victim was dispensable.
    newest: (i64, bool),
}

impl DiskFaults {
    pub fn new(victim: usize) -> Self {
        Self { victim, ..Self::default() }
    }
    pub fn cancel(&mut self) {
        self.pending = false;
    }
    pub fn has_hit(&self, slot: usize) -> bool {
        self.hit && slot == self.victim
    }
}

impl World {
    /// Takes backups and ends the victim. False while no other fault may occur.
    pub(super) fn damage_disks(&mut self) -> bool {
        if self.plan.disk_faults == 0 {
            return true;
        }
        self.observe_redundancy();
        let chance = self.plan.disk_faults * self.plan.step_ms.div_ceil(2);
        let faults = &mut self.disk_faults;
        let (victim, calm) = (faults.victim, self.now_ms < faults.calm_until);
        if faults.backup.is_empty() || self.rng.below(1_000_000) < chance {
            faults.backup = back_up(&self.machines[victim].disk);
        }
        if !calm && faults.newest.1 && !faults.pending && self.rng.below(1_000_000) < chance {
            faults.pending = true;
            match self.rng.below(3) {
                0 => self.machines[victim].stop(),
                1 => self.end(victim, false),
                _ => (0..self.machines.len()).for_each(|slot| self.end(slot, false)),
            }
        }
        !calm
    }

    fn observe_redundancy(&mut self) {
        let faults = &mut self.disk_faults;
        let id = faults.victim as i32 + 1;
        for node in self.machines.iter().filter_map(Machine::node) {
            let Some(cluster) = node.cluster().filter(|c| c.applied() >= faults.newest.0) else {
                continue;
            };
            let (image, quorum) = (node.metadata.image(), cluster.quorum.status());
            let mut partitions = image.topics().flat_map(|t| &t.partitions);
            let copied = partitions.all(|p| p.isr.iter().any(|b| *b != id));
            let voters = quorum.voters.len() >= 3 && !quorum.changing;
            faults.newest = (cluster.applied(), copied && voters);
        }
    }

    /// Called before each start of a machine.
    pub(super) fn apply_disk_fault(&mut self, slot: usize) -> Step {
        if slot != self.disk_faults.victim || !std::mem::take(&mut self.disk_faults.pending) {
            return Ok(());
        }
        self.observe_redundancy();
        if !self.disk_faults.newest.1 {
            return Ok(());
        }
        let (kind, mark) = KINDS[self.rng.below(KINDS.len() as u64) as usize];
        let (faults, machine) = (&mut self.disk_faults, &mut self.machines[slot]);
        let struck = strike(kind, &machine.disk, &faults.backup, &mut self.rng);
        let path = struck.map_err(|e| format!("{kind:?}: {e}"))?;
        faults.hit = true;
        if kind == Kind::Wipe {
            faults.backup.clear();
            machine.trust()?;
        } else if kind != Kind::PowerCut {
            faults.calm_until = self.now_ms + COMPARISON_MS;
            self.end_faults();
        }
        self.disturbed_at = self.now_ms;
        self.mark(mark);
        self.trace.line(|| format!("{} disk of {slot}: {kind:?} {}", self.now_ms, path.display()));
        Ok(())
    }
}

/// Returns the file or folder that it changed.
fn strike(kind: Kind, disk: &SimDisk, backup: &Backup, rng: &mut Rng) -> io::Result<PathBuf> {
    let mut files = back_up(disk);
    // Identity and secret are the operator's to restore; without them a node refuses to start.
    let of_operator = |p: &Path| p.ends_with("meta.properties") || p.ends_with("cluster.secret");
    let segments = rng.below(3) > 0 || matches!(kind, Kind::LoseFolder | Kind::RestoreFolder);
    files.retain(|(p, bytes)| !bytes.is_empty() && !of_operator(p) && is_segment(p) == segments);
    let Some((file, bytes)) = files.get(rng.below(files.len().max(1) as u64) as usize) else {
        return Ok(PathBuf::new());
    };
    let (root, mut at) = (Path::new(DATA), rng.below(bytes.len() as u64) as usize);
    let folder = file.parent().unwrap_or(root);
    match kind {
        Kind::Truncate => disk.damage(file, |bytes| bytes.truncate(at)),
        Kind::FlipBit => {
            if segments {
                at = checked_position(bytes, at);
            }
            disk.damage(file, |bytes| bytes[at] ^= 1 << rng.below(8));
        }
        Kind::LoseFolder => return restore(disk, folder, &Backup::new()),
        Kind::RestoreFolder => return restore(disk, folder, backup),
        Kind::Restore => return restore(disk, root, backup),
        Kind::Wipe => return restore(disk, root, &Backup::new()),
        Kind::PowerCut => disk.power_cut(rng.next_u64()),
    }
    Ok(file.clone())
}

fn is_segment(path: &Path) -> bool {
    path.extension().is_some_and(|e| e == "log")
}

/// Moves a position out of a batch's base offset and leader epoch, which Kafka's format leaves
/// without a checksum.
fn checked_position(segment: &[u8], at: usize) -> usize {
    let mut start = 0;
    for batch in Batches::new(segment).map_while(Result::ok) {
        if matches!(at.checked_sub(start), Some(0..8 | 12..16)) {
            return at + 16;
        }
        start += batch.len();
    }
    at
}

fn back_up(disk: &SimDisk) -> Backup {
    disk.files().into_iter().filter_map(|p| disk.content(&p).map(|bytes| (p, bytes))).collect()
}

/// Replaces `folder` with what the backup has of it, durably.
fn restore(disk: &SimDisk, folder: &Path, backup: &Backup) -> io::Result<PathBuf> {
    let disk = disk.disk();
    let sync_above = |path: &Path| path.ancestors().skip(1).try_for_each(|d| disk.sync_dir(d));
    disk.remove_dir_all(folder)?;
    sync_above(folder)?;
    for (path, bytes) in backup.iter().filter(|(path, _)| path.starts_with(folder)) {
        disk.create_dir_all(path.parent().unwrap_or(folder))?;
        let file = disk.open(path, OpenMode::Create)?;
        file.write_all_at(bytes, 0)?;
        file.sync_data()?;
        sync_above(path)?;
    }
    Ok(folder.to_owned())
}
