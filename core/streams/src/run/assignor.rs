//! Assignment of active and standby tasks, with warm-up before a task moves (KIP-441).
//!
//! The unit is a partition number, which stands for its tasks in all subtopologies. The group's
//! strategy remains `copartitioned`, and everything else travels as user data. A member without
//! user data gets active tasks only; such a leader assigns no standby tasks.
//!
//! A new process first gets standbys. Tasks move to it in a second rebalance, once those are less
//! than 5 s behind. There are no standbys while members read different topics.

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_client::assignor::{Assignor, CustomAssignor, Member, Partition};

/// The state that a member holds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SubscriptionData {
    pub active: BTreeSet<i32>,
    /// The changelog lag of each standby in offsets; 0 if it has caught up.
    pub lags: BTreeMap<i32, u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AssignmentData {
    pub standby: BTreeSet<i32>,
    /// The standbys that are to become active. The member rejoins once they have caught up.
    pub warmup: BTreeSet<i32>,
}

/// Shared by the worker and its consumer's group task.
#[derive(Debug, Default)]
pub struct StandbyAssignor {
    pub replicas: usize,
    pub subscription: Mutex<SubscriptionData>,
    pub assignment: Mutex<AssignmentData>,
}

impl CustomAssignor for StandbyAssignor {
    fn subscription_data(&self) -> Bytes {
        encode(&*self.subscription.lock())
    }

    fn assign(
        &self,
        members: &[(Member, Bytes)],
        counts: &BTreeMap<String, i32>,
    ) -> Vec<(Vec<Partition>, Bytes)> {
        if members.iter().any(|(m, _)| m.topics != members[0].0.topics) {
            // The members run different topologies.
            let members: Vec<Member> = members.iter().map(|(m, _)| m.clone()).collect();
            let mut assigned = Assignor::Copartitioned.assign(&members, counts);
            let of = |m: &Member| (assigned.remove(&m.id).unwrap_or_default(), Bytes::new());
            return members.iter().map(of).collect();
        }
        let candidates: Vec<Candidate> =
            members.iter().map(|(m, data)| Candidate::new(m, data)).collect();
        let partitions = counts.values().copied().max().unwrap_or(0);
        let (active, standbys) = place(&candidates, partitions, self.replicas);
        let mut out: Vec<_> = standbys.iter().map(|data| (Vec::new(), encode(data))).collect();
        for (topic, count) in counts {
            for (partition, member) in (0..*count).zip(&active) {
                out[*member].0.push((topic.clone(), partition));
            }
        }
        out
    }

    fn on_assignment(&self, user_data: Bytes) {
        *self.assignment.lock() = serde_json::from_slice(&user_data).unwrap_or_default();
    }
}

fn encode(data: &impl Serialize) -> Bytes {
    serde_json::to_vec(data).expect("user data is plain data").into()
}

/// The lag of a member without a standby.
const NO_STATE: u64 = u64::MAX;

#[derive(Clone, Debug, Default)]
struct Candidate {
    state: SubscriptionData,
    generation: i32,
    active_only: bool,
}

impl Candidate {
    fn new(member: &Member, user_data: &[u8]) -> Candidate {
        let state = serde_json::from_slice(user_data);
        let active_only = state.is_err();
        let state = state.unwrap_or_else(|_| SubscriptionData {
            active: member.owned.iter().map(|(_, partition)| *partition).collect_btree(),
            lags: BTreeMap::new(),
        });
        Candidate { state, generation: member.generation, active_only }
    }

    fn lag(&self, partition: i32) -> u64 {
        self.state.lags.get(&partition).copied().unwrap_or(NO_STATE)
    }
}

/// Returns the active member of each partition, and the standbys of each member.
fn place(
    members: &[Candidate],
    partitions: i32,
    replicas: usize,
) -> (Vec<usize>, Vec<AssignmentData>) {
    let (mut active, mut load) = nearest_owners(members, partitions);
    let mut target = active.clone();
    while let Some((p, to)) = balancing_move(members, &target, &load) {
        load[target[p as usize]] -= 1;
        load[to] += 1;
        target[p as usize] = to;
        let from = &members[active[p as usize]];
        let lag = if from.state.active.contains(&p) { 0 } else { from.lag(p) };
        if members[to].active_only || members[to].lag(p) <= lag {
            active[p as usize] = to;
        }
    }
    let mut out = vec![AssignmentData::default(); members.len()];
    // Spreading one member's standbys over the others keeps the load even after its failure.
    let mut pairs: BTreeMap<(usize, usize), usize> = BTreeMap::new();
    for (p, (&owner, &target)) in (0..).zip(active.iter().zip(&target)) {
        let mut others: Vec<usize> =
            (0..members.len()).filter(|m| *m != owner && !members[*m].active_only).collect();
        others.sort_by_key(|&m| {
            (members[m].lag(p), m != target, pairs.get(&(owner, m)).copied(), load[m])
        });
        for m in others.into_iter().take(replicas) {
            out[m].standby.insert(p);
            load[m] += 1;
            *pairs.entry((owner, m)).or_default() += 1;
        }
        if target != owner {
            out[target].standby.insert(p);
            out[target].warmup.insert(p);
        }
    }
    (active, out)
}

/// Gives each partition to its previous owner, or else to the member with the least to restore.
/// Also returns the number of partitions of each member.
fn nearest_owners(members: &[Candidate], partitions: i32) -> (Vec<usize>, Vec<usize>) {
    let (all, mut load) = (|| 0..members.len(), vec![0; members.len()]);
    let previous = |p: i32| {
        all()
            .filter(|m| members[*m].state.active.contains(&p))
            .max_by_key(|m| members[*m].generation)
    };
    let mut owners: Vec<Option<usize>> = (0..partitions).map(previous).collect();
    owners.iter().flatten().for_each(|m| load[*m] += 1);
    for (p, owner) in (0..).zip(&mut owners).filter(|(_, owner)| owner.is_none()) {
        *owner = all().min_by_key(|m| (members[*m].lag(p), load[*m])).inspect(|m| load[*m] += 1);
    }
    (owners.into_iter().flatten().collect(), load)
}

/// The cheapest move of a partition to a member that has at least two fewer than its owner. Each
/// move lowers the sum of the squared loads, so the moves end.
fn balancing_move(members: &[Candidate], owners: &[usize], load: &[usize]) -> Option<(i32, usize)> {
    let least = (0..members.len()).min_by_key(|m| load[*m])?;
    let to_least = (0..owners.len() as i32).map(|p| (p, least));
    let to_standbys =
        members.iter().enumerate().flat_map(|(to, m)| m.state.lags.keys().map(move |p| (*p, to)));
    let gap =
        |p: i32, to: usize| owners.get(p as usize).map_or(0, |m| load[*m].saturating_sub(load[to]));
    to_least
        .chain(to_standbys)
        .filter(|&(p, to)| gap(p, to) >= 2)
        .min_by_key(|&(p, to)| (members[to].lag(p), Reverse(gap(p, to))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::env::Rng;

    /// Rebalances until no member warms up, and checks that no task waits for a restore.
    fn converge(members: &mut [Candidate], partitions: i32, replicas: usize) {
        for _ in 0..8 {
            let (active, standbys) = place(members, partitions, replicas);
            for (p, owner) in (0..).zip(&active) {
                let warm = |m: &Candidate| m.state.active.contains(&p) || m.lag(p) == 0;
                let owner = &members[*owner];
                assert!(warm(owner) || owner.active_only || !members.iter().any(warm));
                let hosts = members.iter().filter(|m| !m.active_only).count()
                    - usize::from(!owner.active_only);
                let copies = standbys.iter().filter(|s| s.standby.contains(&p)).count();
                assert!((replicas.min(hosts)..=replicas + 1).contains(&copies));
            }
            for (m, (member, data)) in members.iter_mut().zip(&standbys).enumerate() {
                member.state.active =
                    (0..partitions).filter(|p| active[*p as usize] == m).collect();
                member.state.lags = data.standby.iter().map(|p| (*p, 0)).collect();
                assert!(member.state.active.is_disjoint(&data.standby));
                assert!(!member.active_only || data.standby.is_empty());
            }
            if standbys.iter().all(|s| s.warmup.is_empty()) {
                let loads = || members.iter().map(|m| m.state.active.len());
                assert!(loads().max().unwrap() - loads().min().unwrap() <= 1);
                assert_eq!(place(members, partitions, replicas), (active, standbys), "stable");
                return;
            }
        }
        panic!("the rebalances do not end: {members:?}");
    }

    #[test]
    fn tasks_move_only_to_warm_members_and_end_up_balanced() {
        for seed in 0..100 {
            let mut rng = Rng::seeded(seed);
            let (partitions, replicas) = (1 + rng.below(24) as i32, 1 + rng.below(2) as usize);
            let mut members: Vec<Candidate> = Vec::new();
            for _ in 0..12 {
                if members.len() > 1 && rng.below(2) == 0 {
                    members.remove(rng.below(members.len() as u64) as usize);
                } else {
                    for _ in 0..=rng.below(2) {
                        members.push(Candidate {
                            active_only: rng.below(6) == 0,
                            ..Candidate::default()
                        });
                    }
                }
                converge(&mut members, partitions, replicas);
            }
        }
    }

    #[test]
    fn invalid_user_data_leaves_every_partition_assigned() {
        let data = ["", "\0", r#"{"active":[-1,99],"lags":{"-7":0,"99":0},"later":1}"#];
        let members = data.map(|data| (Member::default(), Bytes::from(data)));
        let assigned = StandbyAssignor::default().assign(&members, &[("t".to_owned(), 6)].into());
        assert!(assigned.iter().all(|(partitions, _)| partitions.len() == 2));
    }
}
