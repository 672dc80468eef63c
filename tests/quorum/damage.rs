//! Disk faults that Raft does not expect: corrupt or missing files, and restored backups.

use crate::machine::Machine;
use std::path::PathBuf;
use wellhead_base::env::{OpenMode, Rng};
use wellhead_log::sim::SimDisk;

pub type Backup = Vec<(PathBuf, Vec<u8>)>;

pub fn back_up(disk: &SimDisk) -> Backup {
    disk.files()
        .into_iter()
        .filter_map(|path| disk.content(&path).map(|bytes| (path, bytes)))
        .collect()
}

/// Flips a bit in one of the quorum's files, truncates it, or removes it or its folder.
pub fn corrupt(mut files: Backup, rng: &mut Rng) -> Backup {
    let matters = |(path, bytes): &(PathBuf, Vec<u8>)| {
        !bytes.is_empty()
            && path.extension().is_some_and(|e| e == "log" || e == "state" || e == "checkpoint")
    };
    let targets: Vec<usize> = (0..files.len()).filter(|i| matters(&files[*i])).collect();
    let Some(&target) = targets.get(rng.below(targets.len().max(1) as u64) as usize) else {
        return files;
    };
    let (path, at) = (files[target].0.clone(), rng.below(files[target].1.len() as u64) as usize);
    match rng.below(4) {
        0 => files[target].1[at] ^= 1 << rng.below(8),
        1 => files[target].1.truncate(at),
        2 => files.retain(|(other, _)| *other != path),
        _ => files.retain(|(other, _)| other.parent() != path.parent()),
    }
    files
}

impl Machine {
    /// Replaces a stopped machine's disk with one that has these files.
    pub fn restore(&mut self, files: &Backup) {
        (self.disk, self.damaged) = (SimDisk::new(), true);
        let disk = self.disk.disk();
        let write = |(path, bytes): &(PathBuf, Vec<u8>)| {
            disk.create_dir_all(path.parent().expect("it is in a folder"))?;
            let file = disk.open(path, OpenMode::Create)?;
            file.write_all_at(bytes, 0)?;
            file.sync_data()?;
            path.ancestors().skip(1).try_for_each(|folder| disk.sync_dir(folder))
        };
        files.iter().try_for_each(write).expect("a new disk has no faults");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::lock;
    use crate::plan::Plan;
    use crate::trace::Trace;
    use crate::world::World;
    use wellhead_quorum::QuorumTiming;

    fn run(world: &mut World, ms: i64) {
        let end = world.now_ms + ms;
        while world.now_ms < end {
            world.step().unwrap();
        }
    }

    fn stop(world: &mut World, slot: usize) {
        world.end(slot, false);
        world.machines[slot].down_until = i64::MAX;
    }

    /// Three stopped voters: 0 has everything, 1 lags, and 2 has everything and an old backup.
    fn stopped_voters(seed: u64) -> (World, Backup) {
        let plan = Plan {
            propose_ms: 400,
            step_ms: 10,
            sync_ms: 10,
            ..Plan::calm(QuorumTiming::default(), 3)
        };
        let mut world = World::new(seed, plan, Trace::new(false));
        (0..3).for_each(|slot| world.start(slot, slot == 0).unwrap());
        run(&mut world, 3_000);
        stop(&mut world, 1);
        let backup = back_up(&world.machines[2].disk);
        if seed % 2 == 1 {
            // A term that the other two never see, and may use again.
            world.end(0, false);
        }
        run(&mut world, 10_000);
        stop(&mut world, 0);
        stop(&mut world, 2);
        (world, backup)
    }

    fn start_and_catch_up(world: &mut World) {
        let end = lock(&world.history).end;
        world.machines.iter_mut().for_each(|m| m.down_until = 0);
        run(world, 15_000);
        assert!(
            world
                .machines
                .iter()
                .all(|m| m.image_at() > end && !m.incarnation.as_ref().unwrap().quorum.repairing())
        );
    }

    #[test]
    fn a_restored_and_a_lagging_voter_elect_the_complete_log() {
        for seed in 0..6 {
            let (mut world, backup) = stopped_voters(seed);
            world.machines[2].restore(&backup);
            (world.machines[1].down_until, world.machines[2].down_until) = (0, 0);
            run(&mut world, 2_500);
            start_and_catch_up(&mut world);
        }
    }

    #[test]
    fn a_damaged_voter_waits_for_all_others() {
        let (mut world, _) = stopped_voters(0);
        world.machines[2].restore(&Backup::new());
        (world.machines[1].down_until, world.machines[2].down_until) = (0, 0);
        run(&mut world, 30_000);
        assert_eq!(world.leader(), None);
        start_and_catch_up(&mut world);
    }

    #[test]
    fn one_intact_copy_is_enough() {
        let (mut world, _) = stopped_voters(0);
        (1..3).for_each(|slot| world.machines[slot].restore(&Backup::new()));
        start_and_catch_up(&mut world);
    }

    #[test]
    fn a_voter_that_was_outvoted_by_a_backup_reports_the_divergence() {
        for seed in 0..4 {
            let (mut world, backup) = stopped_voters(seed);
            world.machines[2].restore(&backup);
            for (machine, delay) in world.machines.iter_mut().zip([30_000, 0, 0]) {
                machine.down_until = world.now_ms + delay;
            }
            // The history check rightly fails from here on.
            let reported = (0..10_000).any(|_| world.step().is_err_and(|e| e.contains("diverged")));
            assert!(reported, "seed {seed}");
        }
    }
}
