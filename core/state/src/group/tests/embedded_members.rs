//! Members that cannot be alive after a restart, since they shared the broker's process.

use super::*;

/// A group of one member from `before` and one from `after`, as a restart finds it.
fn restarted(instance: Option<&'static str>, other: bool) -> (World, Vec<String>) {
    let mut w = World::new();
    w.host = "/embedded";
    let mut ids = Vec::new();
    let version = if instance.is_some() { 9 } else { 3 };
    let t = w.join(Join { instance, version, ..Join::default() });
    let first = w.joined(t);
    ids.push(first.member_id.clone());
    let mut generation = first.generation_id;
    if other {
        w.host = "/10.0.0.7";
        let t = w.join(Join { version: 3, ..Join::default() });
        let again = w.join(Join { member: &ids[0], instance, version, ..Join::default() });
        generation = w.joined(again).generation_id;
        ids.push(w.joined(t).member_id);
    }
    let t = w.sync_as(&ids[0], instance, generation, &[(&ids[0], "all")]);
    assert_eq!(w.synced(t), Ok("all".into()));
    w.groups = w.restarted();
    let mut fx = Effects::default();
    w.groups.loaded(w.now, &mut fx);
    w.groups.evict_hosts(&|host| host == "/embedded", w.now, &mut fx);
    w.absorb(fx);
    (w, ids)
}

/// A program with its broker inside was killed and begun again: its group waited out the session of
/// the dead member.
#[test]
fn embedded_members_are_evicted_after_a_restart() {
    for instance in [None, Some("static")] {
        let (mut w, _) = restarted(instance, false);
        assert_eq!(w.state(), GroupState::Empty);
        assert_eq!(World::view(&w.restarted()), World::view(&w.groups), "the log knows it, too");
        w.host = "/embedded";
        let t = w.join(Join { version: 3, ..Join::default() });
        assert_eq!(w.joined(t).error_code, 0, "at once");
    }
}

#[test]
fn remote_members_stay_and_rebalance() {
    let (mut w, ids) = restarted(None, true);
    assert_eq!(w.state(), GroupState::PreparingRebalance);
    assert_eq!(w.beat(&ids[0], w.generation()), Code::UNKNOWN_MEMBER_ID);
    assert_eq!(w.beat(&ids[1], w.generation()), Code::REBALANCE_IN_PROGRESS);
    let t = w.join(Join { member: &ids[1], version: 3, ..Join::default() });
    let joined = w.joined(t);
    assert_eq!((joined.error_code, joined.members.len()), (0, 1));
}
