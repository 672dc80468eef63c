//! A seeded simulation of members against a model of the KIP-848 coordinator, with lost requests
//! and responses, slow callbacks, late metadata and expired sessions.
//!
//! No two registered members ever use one partition, only an expired member is fenced, and once the
//! faults end, every member reaches its target.

use super::*;
use std::collections::BTreeMap;
use wellhead_base::env::Rng;

const MEMBERS: usize = 3;
const BACKOFF: Backoff = Backoff { first_ms: 10, max_ms: 50 };

/// Bugs of a driver, which the simulation must detect.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    ClaimsOnlyOwned,
    ReleasesBeforeRevoking,
    RetriesWithoutAllFields,
}

#[derive(Default)]
struct Registration {
    epoch: i32,
    previous_epoch: i32,
    assigned: Assignment,
    revoking: Assignment,
}

#[derive(Default)]
struct Coordinator {
    epoch: i32,
    members: BTreeMap<usize, Registration>,
}

impl Coordinator {
    fn target(&self, id: usize) -> Assignment {
        let owners = self.members.keys().cycle().skip(self.epoch as usize);
        (0..5).zip(owners).filter(|(_, o)| **o == id).map(|(p, _)| (TopicId::METADATA, p)).collect()
    }

    fn heartbeat(&mut self, id: usize, request: &Heartbeat) -> Result<HeartbeatReply> {
        if request.epoch == 0 {
            assert!(request.topics.is_some() && request.owned == Some(Assignment::new()));
            self.epoch += 1;
            self.members.insert(id, Registration::default());
        }
        let mut target = self.target(id);
        for (_, other) in self.members.iter().filter(|(other, _)| **other != id) {
            target.retain(|p| !other.assigned.contains(p) && !other.revoking.contains(p));
        }
        let m = self.members.get_mut(&id).ok_or(Code::UNKNOWN_MEMBER_ID)?;
        let owned = request.owned.as_ref();
        let lost_response =
            request.epoch == m.previous_epoch && owned.is_some_and(|o| o.is_subset(&m.assigned));
        if request.epoch != m.epoch && !lost_response {
            return Err(Code::FENCED_MEMBER_EPOCH.into());
        }
        let before = m.assigned.clone();
        m.revoking.extend(before.difference(&target));
        m.assigned.retain(|p| target.contains(p));
        if m.revoking.is_empty() || owned.is_some_and(|o| o.is_disjoint(&m.revoking)) {
            (m.assigned, m.revoking, m.epoch) = (target, Assignment::new(), self.epoch);
        }
        m.previous_epoch = request.epoch;
        let assignment = (request.full || m.assigned != before).then(|| m.assigned.clone());
        Ok(HeartbeatReply { epoch: m.epoch, interval_ms: 100, assignment })
    }
}

struct Client {
    member: GroupMember,
    response: Option<Result<HeartbeatReply>>,
    consuming: Assignment,
    revoking: Vec<PartitionId>,
}

fn subscribed() -> GroupMember {
    let mut member = GroupMember::new(BACKOFF);
    member.set_topics(vec!["t".into()]);
    member
}

fn run(seed: u64, fault: Option<Fault>) -> Result<(), &'static str> {
    let (mut rng, mut coordinator) = (Rng::seeded(seed), Coordinator::default());
    let mut clients: [Client; MEMBERS] = std::array::from_fn(|_| Client {
        member: subscribed(),
        response: None,
        consuming: Assignment::new(),
        revoking: Vec::new(),
    });

    for step in 0..3_000 {
        let (now, faulty, id) = (step * 10, step < 400, rng.below(MEMBERS as u64) as usize);
        let c = &mut clients[id];
        match rng.below(20) {
            0 if faulty => {
                coordinator.epoch += 1;
                if rng.below(3) == 0 {
                    coordinator.members.remove(&id);
                }
            }

            1..=7 if c.response.is_none() && c.member.delay(now).is_zero() => {
                let mut request = c.member.next_request();
                match fault {
                    Some(Fault::ClaimsOnlyOwned) => request.owned = Some(c.member.owned.clone()),
                    Some(Fault::RetriesWithoutAllFields) => request.full = false,
                    _ => {}
                }
                let mut lost = || faulty && rng.below(6) == 0;
                let response = (!lost()).then(|| coordinator.heartbeat(id, &request));
                // Kafka also fences a member that lost a response just before a revocation.
                if response.as_ref().is_some_and(Result::is_err)
                    && let Some(m) = coordinator.members.remove(&id)
                {
                    coordinator.epoch += 1;
                    if m.revoking.is_empty() {
                        return Err("a healthy member was fenced");
                    }
                }
                c.response =
                    Some(response.filter(|_| !lost()).unwrap_or(Err(Code::TRANSPORT.into())));
            }

            8..=14 => {
                let outcome = c.response.take().map(|r| c.member.on_response(r, now));
                if outcome == Some(HeartbeatOutcome::Fenced) {
                    (c.consuming, c.revoking) = Default::default();
                    c.member.reset();
                }
            }

            15.. if c.revoking.is_empty() => {
                c.revoking = c.member.to_revoke();
                if fault == Some(Fault::ReleasesBeforeRevoking) {
                    c.member.release(|p| c.revoking.contains(p));
                }
                let known = c.revoking.is_empty() && rng.below(2) == 0;
                c.consuming.extend(c.member.acquire(|_| known));
            }
            18.. => {
                let revoked = std::mem::take(&mut c.revoking);
                c.consuming.retain(|p| !revoked.contains(p));
                c.member.release(|p| revoked.contains(p));
            }
            _ => {}
        }

        let mut used = Assignment::new();
        let mut all = coordinator.members.keys().flat_map(|id| &clients[*id].consuming);
        if !all.all(|p| used.insert(*p)) {
            return Err("a partition has two owners");
        }
        let settled = |id: usize| clients[id].consuming == coordinator.target(id);
        if !faulty && coordinator.members.len() == MEMBERS && (0..MEMBERS).all(settled) {
            return Ok(());
        }
    }

    Err("the group does not converge")
}

#[test]
fn a_partition_has_one_owner_and_the_group_converges() {
    for seed in wellhead_base::testing::seeds(0..200) {
        assert_eq!(run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn planted_bugs_are_detected() {
    for fault in
        [Fault::ClaimsOnlyOwned, Fault::ReleasesBeforeRevoking, Fault::RetriesWithoutAllFields]
    {
        assert!((0..2_000).any(|seed| run(seed, Some(fault)).is_err()), "{fault:?}");
    }
}

#[test]
fn an_error_is_fatal_only_if_a_retry_cannot_help() {
    let last_outcome = |codes: &[Code]| {
        let mut member = subscribed();
        codes
            .iter()
            .fold(HeartbeatOutcome::Unchanged, |_, c| member.on_response(Err((*c).into()), 0))
    };
    for (code, advice) in [
        (Code::UNSUPPORTED_FEATURE, "group.protocol=classic"),
        (Code::UNSUPPORTED_VERSION, "group.protocol=classic"),
        (Code::UNRELEASED_INSTANCE_ID, "group.instance.id"),
    ] {
        assert!(
            matches!(last_outcome(&[code]), HeartbeatOutcome::Fatal(e) if e.message().contains(advice))
        );
    }
    let own_session = last_outcome(&[Code::TRANSPORT, Code::UNRELEASED_INSTANCE_ID]);
    assert!(matches!(own_session, HeartbeatOutcome::Report(_)));
    let denied = Code::GROUP_AUTHORIZATION_FAILED;
    assert!(matches!(last_outcome(&[denied]), HeartbeatOutcome::Report(_)));
    assert_eq!(last_outcome(&[denied, denied]), HeartbeatOutcome::Unchanged);
}
