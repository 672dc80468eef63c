//! Worker pools that use the queue protocol. They return jobs unprocessed, lose responses, pause,
//! reclaim their locks from new leaders, and crash when a poison job ends.

use super::*;
use crate::share::AcknowledgeType::{Accept, Release, Renew};
use wellhead_wire::messages::share_fetch_response::{AcquiredRecords, LostRecords};

const THREADS: usize = 3;
/// A confirmed lock lasts at least this long, despite disconnects, failovers and clock jumps.
const LEASE_MS: i64 = 2_000;

/// What the pools have done with one job.
#[derive(Debug, Default, Clone)]
pub(super) struct History {
    pub is_poison: bool,
    was_acquired: bool,
    failures: i16,
    crashes: i16,
    /// A pool has kept the job beyond its lease.
    was_overdue: bool,
    /// That happened in an attempt that counts.
    timed_out: bool,
}

#[derive(Default)]
pub(super) struct Pool {
    member: Arc<str>,
    jobs: BTreeMap<i64, Job>,
    /// Of the leader that the pool talks to.
    epoch: i32,
    has_session: bool,
    request: Option<Request>,
    paused_until_ms: i64,
}

struct Job {
    phase: Phase,
    isolated: bool,
    lease_ms: i64,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Suspect,
    Running,
    Succeeded,
    Failed,
    Unprocessed,
}

struct Request {
    write: WriteTicket,
    lease_ms: i64,
    lost: Vec<LostRecords>,
    acquired: Vec<AcquiredRecords>,
}

impl History {
    pub fn new(is_poison: bool) -> Self {
        Self { is_poison, ..Self::default() }
    }

    pub fn may_be_dead(&self, limit: i16) -> bool {
        self.crashes > 0 || self.failures >= limit || self.timed_out
    }
}

impl World {
    pub(super) fn note_overdue_jobs(&mut self) {
        let jobs = self.pools.iter().flat_map(|pool| &pool.jobs);
        for (offset, job) in jobs.filter(|(_, job)| job.lease_ms <= self.now.mono_ms) {
            let history = &mut self.log[*offset as usize].history;
            history.was_overdue = true;
            history.timed_out |= job.isolated || job.phase == Phase::Failed;
        }
    }

    pub(super) fn step_pool(&mut self, epoch: i32, machine: &mut SharePartition) -> Checked {
        let index = self.below(self.pools.len());
        let mut pool = std::mem::take(&mut self.pools[index]);
        if pool.member.is_empty() {
            pool.member = self.now.mono_ms.to_string().into();
        }
        if self.fault(500) {
            pool.paused_until_ms = self.now.mono_ms + self.below(8_000) as i64;
        }
        if epoch >= pool.epoch && pool.paused_until_ms <= self.now.mono_ms {
            if epoch > pool.epoch {
                (pool.epoch, pool.has_session, pool.request) = (epoch, false, None);
            } else if self.fault(60) {
                machine.release_member(self.now, &pool.member, SessionEnd::Disconnected);
                (pool.has_session, pool.request) = (false, None);
            } else if let Some(request) = pool.request.take_if(|r| machine.is_durable(r.write)) {
                self.receive(&mut pool, &request)?;
            } else if pool.request.is_none() {
                if self.run_jobs(&mut pool)? {
                    pool.request = Some(self.send(&pool, machine)?);
                } else {
                    machine.release_member(self.now, &pool.member, SessionEnd::Disconnected);
                    pool = Pool::default();
                }
            }
        }
        self.pools[index] = pool;
        self.note_overdue_jobs();
        Ok(())
    }

    /// Returns false if the process has crashed.
    fn run_jobs(&mut self, pool: &mut Pool) -> Result<bool, String> {
        let (is_alone, limit) = (pool.jobs.len() == 1, self.settings.share.delivery_count_limit);
        for (offset, job) in &mut pool.jobs {
            job.isolated |= is_alone && job.phase == Phase::Suspect;
            if job.phase != Phase::Running || self.below(3) > 0 {
                continue;
            }
            let fails = self.below(5) == 0;
            let Record { history, accepted, .. } = &mut self.log[*offset as usize];
            if history.is_poison {
                history.crashes += 1;
                ensure!(history.crashes <= limit.max(2) || history.was_overdue, "Q-LIMIT {offset}");
                return Ok(false);
            }
            history.failures += i16::from(fails);
            *accepted |= !fails;
            job.phase = if fails { Phase::Failed } else { Phase::Succeeded };
        }
        Ok(true)
    }

    fn send(&mut self, pool: &Pool, machine: &mut SharePartition) -> Result<Request, String> {
        let holder = Holder { member: pool.member.clone(), scope: LockScope::Member };
        let mut all = Acknowledgements { reclaim: !pool.has_session, ..Default::default() };
        for (&offset, job) in &pool.jobs {
            let kind = match job.phase {
                Phase::Suspect | Phase::Running => Renew,
                Phase::Succeeded => Accept,
                Phase::Failed | Phase::Unprocessed => Release,
            };
            let (isolated, unprocessed) = (job.isolated, job.phase == Phase::Unprocessed);
            let flags = AcknowledgeFlags { isolated, unprocessed, interrupted: false };
            all.push(offset..=offset, &[kind as i8], None, flags, true).expect("they ascend");
        }
        let Acknowledged { write, lost } =
            machine.acknowledge(self.now, &holder, all).map_err(|e| e.to_string())?;

        let is_draining = pool.jobs.values().any(|job| job.isolated || job.phase == Phase::Suspect);
        // An acknowledgement that is sent again must not meet a new lock of the same job.
        let fetches = !is_draining && pool.jobs.values().all(|job| job.phase == Phase::Running);
        let mut fetch = Acquisition {
            holder,
            suspects: [SuspectMode::Confirm, SuspectMode::Skip][usize::from(self.fault(4))],
            records_left: if fetches { (THREADS - pool.jobs.len()) as i64 } else { 0 },
            strict: true,
            ..Default::default()
        };
        self.read_log(machine, &mut fetch);

        let is_current = pool.epoch == self.epoch;
        for offset in fetch.acquired.iter().flat_map(|a| a.first_offset..=a.last_offset) {
            let record = &mut self.log[offset as usize];
            record.history.was_acquired = true;
            let mut copies = self.pools.iter().chain([pool]).filter_map(|p| p.jobs.get(&offset));
            let runs = copies.any(|j| j.phase == Phase::Running && j.lease_ms > self.now.mono_ms);
            ensure!(!runs || !is_current, "Q-RUNNING {offset}");
            ensure!(record.confirmed_in.is_none_or(|e| e > pool.epoch), "S-ONCE {offset}");
            ensure!(record.due_wall_ms <= self.wall_ms_max, "S-EARLY {offset}");
        }

        let stats = machine.stats(self.end());
        let locks = (stats.in_flight + stats.dead_letter_pending) as usize;
        if fetch.records_left > 0 && locks < self.settings.share.record_locks_max {
            let is_ready = |r: &&Record| !r.is_marker && r.due_wall_ms <= self.now.wall_ms;
            let mut ready = self.log[self.log_start as usize..].iter().filter(is_ready);
            ensure!(ready.all(|record| record.history.was_acquired), "Q-READY");
        }

        let lease_ms = if is_current { self.now.mono_ms + LEASE_MS } else { 0 };
        let write = fetch.write.unwrap_or(write);
        Ok(Request { write, lease_ms, lost, acquired: fetch.acquired })
    }

    fn receive(&mut self, pool: &mut Pool, request: &Request) -> Checked {
        pool.has_session = true;
        for (offset, mut job) in std::mem::take(&mut pool.jobs) {
            let lost =
                request.lost.iter().find(|l| (l.first_offset..=l.last_offset).contains(&offset));
            let record = &mut self.log[offset as usize];
            match (job.phase, lost) {
                (Phase::Failed | Phase::Unprocessed, _) => {}
                (Phase::Succeeded, None) => {
                    ensure!(record.confirmed_in.replace(pool.epoch).is_none(), "S-ONCE {offset}");
                }
                (Phase::Succeeded, Some(lost)) if lost.finished => {}
                (_, Some(_)) => {
                    ensure!(record.history.was_overdue, "Q-RUNNING {offset} lost its lock");
                }
                (_, None) => {
                    job.lease_ms = job.lease_ms.max(request.lease_ms);
                    job.phase = if job.isolated { Phase::Running } else { job.phase };
                    pool.jobs.insert(offset, job);
                }
            }
        }
        for range in &request.acquired {
            for offset in range.first_offset..=range.last_offset {
                let phase = match range.suspect {
                    _ if self.fault(5) => Phase::Unprocessed,
                    true => Phase::Suspect,
                    false => Phase::Running,
                };
                pool.jobs
                    .insert(offset, Job { phase, isolated: false, lease_ms: request.lease_ms });
            }
        }
        Ok(())
    }
}
