//! Which task goes next, without a look at the others.
//!
//! Owns: what is known of each task's queues, by time. The engine says how a task stands whenever
//! its queues changed (`note`); what is asked costs a search in an ordered set for each
//! subtopology, however many partitions there are. Does not own: the queues.

use super::Pace;
use super::id::TaskId;
use crate::looks::look;
use std::collections::BTreeSet;

/// How a task stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Standing {
    /// The time of the next row, also where it has to wait for others.
    pub first: Option<i64>,
    /// An input is known to have more, and nothing of it is here.
    pub expects: bool,
}

/// The tasks of one subtopology: (time, partition) of those in which rows wait.
#[derive(Default)]
struct Lane {
    all: BTreeSet<(i64, i32)>,
    /// Those that wait for no other row.
    ready: BTreeSet<(i64, i32)>,
    expecting: usize,
}

pub(super) struct Line(Vec<Lane>);

impl Line {
    pub fn new(subtopologies: usize) -> Line {
        Line((0..subtopologies).map(|_| Lane::default()).collect())
    }
    pub fn note(&mut self, id: TaskId, was: Standing, is: Standing) {
        look();
        if was == is {
            return;
        }
        let lane = &mut self.0[id.subtopology];
        if let Some(t) = was.first {
            lane.all.remove(&(t, id.partition));
            lane.ready.remove(&(t, id.partition));
        }
        if let Some(t) = is.first {
            lane.all.insert((t, id.partition));
            if !is.expects {
                lane.ready.insert((t, id.partition));
            }
        }
        lane.expecting = lane.expecting + usize::from(is.expects) - usize::from(was.expects);
    }
    /// No row waits in any queue.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|l| l.all.is_empty())
    }
    /// The same of one subtopology.
    pub fn is_idle(&self, subtopology: usize) -> bool {
        self.0[subtopology].all.is_empty()
    }
    /// Tasks in which rows wait.
    pub fn waiting(&self) -> impl Iterator<Item = TaskId> + '_ {
        let of = |(subtopology, l)| {
            let l: &Lane = l;
            l.all
                .iter()
                .inspect(|_| look())
                .map(move |(_, partition)| TaskId { subtopology, partition: *partition })
        };
        self.0.iter().enumerate().flat_map(of)
    }
    /// The task whose next row is the earliest, of those that may go on. `force`: rows wait for
    /// none that are expected.
    pub fn next(&self, pace: &[Option<Pace>], force: bool) -> Option<TaskId> {
        let waits = |s: usize| {
            !force
                && pace[s]
                    .as_ref()
                    .is_some_and(|p| p.peers.iter().any(|peer| self.0[*peer].expecting > 0))
        };
        let lanes = self.0.iter().enumerate().filter(|(s, _)| !waits(*s));
        let heads = lanes.filter_map(|(subtopology, l)| {
            let (time, partition) = *(if force { &l.all } else { &l.ready }).first()?;
            Some((time, TaskId { subtopology, partition }))
        });
        heads.min().map(|(_, id)| id)
    }
    /// Up to what time a task may work, so that it makes no row of another one late.
    pub fn until(&self, id: TaskId, pace: &[Option<Pace>]) -> i64 {
        let Some(p) = &pace[id.subtopology] else { return i64::MAX };
        let others = p.peers.iter().filter_map(|s| {
            let mut heads = self.0[*s]
                .all
                .iter()
                .filter(|(_, partition)| (*s, *partition) != (id.subtopology, id.partition));
            heads.next().map(|(time, _)| *time)
        });
        others.min().map_or(i64::MAX, |t| t.saturating_add(p.slack))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use wellhead_base::env::Rng;

    /// The same questions, answered by a look at every task.
    struct Plain(BTreeMap<TaskId, Standing>);
    impl Plain {
        fn next(&self, pace: &[Option<Pace>], force: bool) -> Option<TaskId> {
            let expected =
                |s: &usize| self.0.iter().any(|(id, t)| id.subtopology == *s && t.expects);
            let waits = |id: &TaskId| {
                !force
                    && pace[id.subtopology].as_ref().is_some_and(|p| p.peers.iter().any(expected))
            };
            let may = self.0.iter().filter(|(id, t)| !waits(id) && (force || !t.expects));
            may.filter_map(|(id, t)| Some((t.first?, *id))).min().map(|(_, id)| id)
        }
        fn until(&self, id: TaskId, pace: &[Option<Pace>]) -> i64 {
            let Some(p) = &pace[id.subtopology] else { return i64::MAX };
            let others =
                self.0.iter().filter(|(o, _)| **o != id && p.peers.contains(&o.subtopology));
            others
                .filter_map(|(_, t)| t.first)
                .min()
                .map_or(i64::MAX, |t| t.saturating_add(p.slack))
        }
    }

    #[test]
    fn the_answers_are_those_of_a_look_at_every_task() {
        for seed in 0..50 {
            let mut rng = Rng::seeded(seed);
            let peers = BTreeSet::from([0, 1]);
            let pace = [
                Some(Pace { peers: peers.clone(), slack: 5 }),
                Some(Pace { peers, slack: 0 }),
                None,
            ];
            let (mut line, mut plain) = (Line::new(3), Plain(BTreeMap::new()));
            for step in 0..300 {
                let id =
                    TaskId { subtopology: rng.below(3) as usize, partition: rng.below(4) as i32 };
                let is = Standing {
                    first: (rng.below(3) > 0).then(|| rng.below(20) as i64),
                    expects: rng.below(6) == 0,
                };
                let was = plain.0.insert(id, is).unwrap_or_default();
                line.note(id, was, is);
                for force in [false, true] {
                    let next = line.next(&pace, force);
                    assert_eq!(next, plain.next(&pace, force), "seed {seed}, step {step}");
                    if let Some(id) = next {
                        assert_eq!(
                            line.until(id, &pace),
                            plain.until(id, &pace),
                            "seed {seed}, step {step}"
                        );
                    }
                }
                assert_eq!(line.is_empty(), plain.0.values().all(|t| t.first.is_none()));
                assert_eq!(
                    line.waiting().collect::<BTreeSet<_>>().len(),
                    plain.0.values().filter(|t| t.first.is_some()).count()
                );
            }
        }
    }
}
